//! Measures a listener's handshake cost against plain `rustls`.
//!
//! Both sides present a certificate and no session is resumed. The measure is the CPU time of the listening thread. Run
//! `cargo bench --profile quick -p perdure-tls --bench handshake`.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a benchmark that cannot go on has failed")]
#![allow(missing_docs, reason = "criterion's macros")]

use std::{
    fs,
    net::{SocketAddr, TcpListener as Listener},
    sync::{
        Arc,
        mpsc::{Receiver, SyncSender, sync_channel},
    },
    thread,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use criterion::{Criterion, criterion_group, criterion_main};
use perdure_config::static_config::StaticConfig;
use perdure_kernel::Timestamp;
use perdure_tls::{Authority, Issued, Purpose, ServerSide};
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    client::Resumption,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
    server::WebPkiClientVerifier,
};
use tokio::{
    io::AsyncReadExt,
    net::{TcpListener, TcpStream},
    runtime::{Builder, Runtime},
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// A CA certificate, and the node and client certificates that it signed.
struct Certificates {
    authority: Issued,
    node: Issued,
    client: Issued,
}

impl Certificates {
    fn new() -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let now = Timestamp::from_nanos(i64::try_from(now.as_nanos()).unwrap());
        let authority = Authority::new("authority", now, YEAR).unwrap();
        let node = authority.sign("node", &["localhost".to_owned()], Purpose::Node, now, YEAR).unwrap();
        let client = authority.sign("client", &[], Purpose::Client, now, YEAR).unwrap();
        Self { authority: authority.issued(), node, client }
    }

    fn roots(&self) -> RootCertStore {
        let mut roots = RootCertStore::empty();
        roots.add(certificate(&self.authority)).unwrap();
        roots
    }

    /// The listener, built from a configuration.
    fn server_side(&self) -> ServerSide {
        let folder = tempfile::tempdir().unwrap();
        let written = |name: &str, text: &str| {
            let path = folder.path().join(name);
            fs::write(&path, text).unwrap();
            path.display().to_string()
        };
        let (shown, key) = (written("node.pem", &self.node.certificate), written("node.key", &self.node.key));
        let authority = written("ca.pem", &self.authority.certificate);
        let yaml = format!(
            "global: {{tls: {{frontend: {{server: {{certFile: {shown}, keyFile: {key}, requireClientAuth: true, \
             clientCaFiles: [{authority}]}}}}}}}}"
        );
        let (config, _) = StaticConfig::read(&[&yaml]);
        ServerSide::new(&config.global.tls.frontend).unwrap().unwrap()
    }

    /// The same, by `rustls` alone.
    fn rustls(&self) -> TlsAcceptor {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let clients =
            WebPkiClientVerifier::builder_with_provider(Arc::new(self.roots()), Arc::clone(&provider)).build();
        let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        let builder = builder.with_client_cert_verifier(clients.unwrap());
        let mut config = builder.with_single_cert(vec![certificate(&self.node)], key(&self.node)).unwrap();
        config.alpn_protocols = vec![b"h2".to_vec()];
        TlsAcceptor::from(Arc::new(config))
    }

    fn connector(&self) -> TlsConnector {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        let builder = builder.with_root_certificates(self.roots());
        let mut config = builder.with_client_auth_cert(vec![certificate(&self.client)], key(&self.client)).unwrap();
        config.alpn_protocols = vec![b"h2".to_vec()];
        config.resumption = Resumption::disabled();
        TlsConnector::from(Arc::new(config))
    }
}

fn certificate(issued: &Issued) -> CertificateDer<'static> {
    CertificateDer::from_pem_slice(issued.certificate.as_bytes()).unwrap()
}

fn key(issued: &Issued) -> PrivateKeyDer<'static> {
    PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).unwrap()
}

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

/// Makes as many connections as it is asked for, one after the other, on a thread of its own.
fn client(address: SocketAddr, connector: TlsConnector) -> SyncSender<u64> {
    let (ask, asked): (_, Receiver<u64>) = sync_channel(1);
    thread::spawn(move || {
        let runtime = runtime();
        for connections in asked {
            runtime.block_on(async {
                for _ in 0..connections {
                    let io = TcpStream::connect(address).await.unwrap();
                    let mut io = connector.connect(ServerName::try_from("localhost").unwrap(), io).await.unwrap();
                    // Wait until the listener closes the connection.
                    let _ = io.read(&mut [0]).await;
                }
            });
        }
    });
    ask
}

/// The CPU time that this thread has used.
fn taken() -> Duration {
    let text = fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    Duration::from_nanos(text.split(' ').next().unwrap().parse().unwrap())
}

fn handshakes(criterion: &mut Criterion) {
    let certificates = Certificates::new();
    let (ours, theirs) = (certificates.server_side(), certificates.rustls());
    let listener = Listener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let ask = client(listener.local_addr().unwrap(), certificates.connector());
    let runtime = runtime();
    let listener = runtime.block_on(async { TcpListener::from_std(listener) }).unwrap();
    let measure = |connections: u64, accept: &dyn Fn(TcpStream)| {
        let before = taken();
        ask.send(connections).unwrap();
        for _ in 0..connections {
            let (io, _) = runtime.block_on(listener.accept()).unwrap();
            accept(io);
        }
        taken() - before
    };
    let mut group = criterion.benchmark_group("handshake");
    group.bench_function("rustls alone", |bencher| {
        bencher
            .iter_custom(|connections| measure(connections, &|io| drop(runtime.block_on(theirs.accept(io)).unwrap())));
    });
    group.bench_function("a listener", |bencher| {
        bencher.iter_custom(|connections| measure(connections, &|io| drop(runtime.block_on(ours.accept(io)).unwrap())));
    });
    group.finish();
}

criterion_group!(benches, handshakes);
criterion_main!(benches);
