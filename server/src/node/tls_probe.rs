//! Distinguishes a peer with mismatched TLS settings from one that is down or behind a firewall.
//!
//! A failed connection does not say which it is: a node without TLS sees only a broken HTTP/2 stream, and under TLS 1.3 a
//! client learns after the handshake that its certificate was rejected. So the probe connects again and reads the first bytes.

use std::{io, sync::Arc, time::Duration};

use perdure_member::TlsProbe;
use perdure_rpc::transport::NodeTls;
use perdure_tls::{ClientSide, dial, reason, speaks_no_tls};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};

/// How long a probe may take.
const PROBE_WITHIN: Duration = Duration::from_secs(2);

/// What every HTTP/2 client sends first.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The first two bytes of a TLS alert record.
const ALERT: u8 = 21;
const TLS_MAJOR_VERSION: u8 = 3;

/// The type of the frame that every HTTP/2 server sends first. It follows three bytes of length.
const SETTINGS: u8 = 4;

/// The probe of a node with these settings.
pub(super) fn new(tls: NodeTls) -> TlsProbe {
    Arc::new(move |address| {
        let tls = tls.clone();
        Box::pin(async move { timeout(PROBE_WITHIN, mismatch(&address, &tls)).await.ok().flatten() })
    })
}

/// Describes the mismatch, if any. A closed connection is not evidence of one: the peer may be stopping.
async fn mismatch(address: &str, tls: &NodeTls) -> Option<String> {
    let Some(client) = tls.client.as_deref() else {
        let expects_tls = matches!(first_bytes(address, None).await, Ok([ALERT, TLS_MAJOR_VERSION, ..]));
        return expects_tls.then(|| "it requires TLS, and this node has none".to_owned());
    };
    let error = first_bytes(address, Some(client)).await.err()?;
    if speaks_no_tls(&error) {
        let is_plain = !tls.plain_too && matches!(first_bytes(address, None).await, Ok([.., SETTINGS]));
        is_plain.then(|| "it has no TLS, and this node requires it".to_owned())
    } else {
        (error.kind() == io::ErrorKind::InvalidData).then(|| reason(&error))
    }
}

async fn first_bytes(address: &str, tls: Option<&ClientSide>) -> io::Result<[u8; 4]> {
    let mut stream = dial(address, tls).await?;
    // A peer that has sent an alert may have closed the connection already. The alert can still be read.
    let _ = stream.write_all(PREFACE).await;
    let mut first = [0; 4];
    stream.read_exact(&mut first).await?;
    Ok(first)
}
