//! Span export to a collector with TLS, and to one that hangs.
#![allow(clippy::unwrap_used)]

use std::{net::SocketAddr, path::Path, sync::Arc, time::Duration};

use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
    trace_service_server::{TraceService, TraceServiceServer},
};
use perdure_config::static_config::{GroupTls, ServerTls};
use perdure_kernel::Timestamp;
use perdure_rpc::trace::SpanSink;
use perdure_tls::{Authority, Issued, Purpose, ServerSide};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::mpsc,
    time::timeout,
};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};

use super::{collector::SpanReceiver, tests::span};
use crate::traces::settings::TraceSettings;

/// A timeout far above the expected duration.
const PATIENCE: Duration = Duration::from_secs(30);

/// Reports the number of spans in each export.
struct Collector(mpsc::UnboundedSender<usize>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let scopes = request.into_inner().resource_spans.into_iter().flat_map(|of_service| of_service.scope_spans);
        self.0.send(scopes.map(|scope| scope.spans.len()).sum()).unwrap();
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

/// A collector behind a listener that speaks TLS.
async fn collector(tls: ServerSide) -> (SocketAddr, mpsc::UnboundedReceiver<usize>) {
    let plain = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let behind = plain.local_addr().unwrap();
    let (spans, taken) = mpsc::unbounded_channel();
    let server = tonic::transport::Server::builder().add_service(TraceServiceServer::new(Collector(spans)));
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(plain)));

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let tls = Arc::new(tls);
    tokio::spawn(async move {
        while let Ok((io, _)) = listener.accept().await {
            let tls = Arc::clone(&tls);
            tokio::spawn(async move {
                let Ok(mut secured) = tls.accept(io).await else { return };
                let mut collector = TcpStream::connect(behind).await.unwrap();
                // Ends when either side closes.
                let _ = copy_bidirectional(&mut secured.io, &mut collector).await;
            });
        }
    });
    (address, taken)
}

/// Certificates in a folder.
struct Certificates {
    folder: tempfile::TempDir,
    now: Timestamp,
}

impl Certificates {
    fn new() -> Self {
        let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
        let now = Timestamp::from_nanos(i64::try_from(since.as_nanos()).unwrap());
        Self { folder: tempfile::tempdir().unwrap(), now }
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_str().unwrap().to_owned()
    }

    fn keep(&self, name: &str, issued: &Issued) {
        let write = |ending: &str, text: &str| std::fs::write(Path::new(&self.path(&format!("{name}{ending}"))), text);
        write(".pem", &issued.certificate).unwrap();
        write(".key", &issued.key).unwrap();
    }

    /// Creates a CA, a certificate for a local collector and one for a client.
    fn authority(&self, name: &str) {
        let day = Duration::from_secs(86_400);
        let authority = Authority::new(name, self.now, day).unwrap();
        let sign =
            |name: &str, purpose| authority.sign(name, &["127.0.0.1".to_owned()], purpose, self.now, day).unwrap();
        self.keep(name, &authority.issued());
        self.keep(&format!("{name}-collector"), &sign("collector", Purpose::Node));
        self.keep(&format!("{name}-client"), &sign("client", Purpose::Client));
    }

    /// A collector's TLS. If `strict`, it requires client certificates from the same CA.
    fn of_collector(&self, authority: &str, strict: bool) -> ServerSide {
        let mut server = ServerTls {
            cert_file: self.path(&format!("{authority}-collector.pem")).into(),
            key_file: self.path(&format!("{authority}-collector.key")).into(),
            ..ServerTls::default()
        };
        if strict {
            server.require_client_auth = true.into();
            server.client_ca_files = vec![self.path(&format!("{authority}.pem")).into()];
        }
        ServerSide::new(&GroupTls { server, ..GroupTls::default() }).unwrap().unwrap()
    }
}

/// An exporter that is configured by environment variables.
fn receiver(collector: SocketAddr, variables: &[(&str, String)]) -> (super::collector::SpanSender, SpanReceiver) {
    let variable = |name: &str| match name {
        "OTEL_TRACES_EXPORTER" => Some("otlp".to_owned()),
        "OTEL_EXPORTER_OTLP_ENDPOINT" => Some(format!("https://{collector}")),
        name => variables.iter().find(|(known, _)| name.ends_with(known)).map(|(_, value)| value.clone()),
    };
    SpanReceiver::new(TraceSettings::read(&Default::default(), &variable).unwrap().unwrap()).unwrap()
}

#[tokio::test]
async fn spans_go_to_a_collector_with_certificates() {
    let certificates = Certificates::new();
    certificates.authority("ours");
    certificates.authority("theirs");
    let trusts = |authority: &str| ("OTLP_CERTIFICATE", certificates.path(&format!("{authority}.pem")));
    let shows = |client: &str| {
        [
            ("OTLP_CLIENT_CERTIFICATE", certificates.path(&format!("{client}-client.pem"))),
            ("OTLP_CLIENT_KEY", certificates.path(&format!("{client}-client.key"))),
        ]
    };

    for strict in [false, true] {
        let (address, mut taken) = collector(certificates.of_collector("ours", strict)).await;
        let [certificate, key] = shows("ours");
        let (sender, receiver) = receiver(address, &[trusts("ours"), certificate, key]);
        sender.take(Box::new(span(1)));
        let sending = tokio::spawn(receiver.run());
        assert_eq!(timeout(PATIENCE, taken.recv()).await.unwrap(), Some(1), "strict: {strict}");
        sending.abort();
    }

    let (address, mut taken) = collector(certificates.of_collector("ours", true)).await;
    let [certificate, key] = shows("theirs");
    for (variables, expected) in [
        (vec![trusts("theirs")], "signed by a CA that is not trusted here"),
        (vec![trusts("ours")], "CertificateRequired"),
        (vec![trusts("ours"), certificate, key], "UnknownCA"),
    ] {
        let (_inlet, mut receiver) = receiver(address, &variables);
        let (reason, again) = receiver.try_once(vec![span(1)]).await.unwrap_err();
        assert!(reason.contains(expected), "{reason}");
        assert!(again, "certificates are renewed while servers run");
    }
    assert!(taken.try_recv().is_err());
}

/// The collector accepts connections and never responds. The export must time out.
#[tokio::test(start_paused = true)]
async fn a_collector_that_hangs_is_given_up() {
    let certificates = Certificates::new();
    certificates.authority("ours");
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let variables = [("OTLP_CERTIFICATE", certificates.path("ours.pem"))];
    let (_inlet, mut receiver) = receiver(silent.local_addr().unwrap(), &variables);
    let (reason, again) = timeout(PATIENCE, receiver.try_once(vec![span(1)])).await.unwrap().unwrap_err();
    assert!(again && reason.contains("timed out"), "{reason}");
}
