//! A raw HTTP/1.1 client that can send requests no library would.

use std::time::Duration;

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

/// Timeout for any response.
const HANG: Duration = Duration::from_secs(40);

/// A response.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    /// The headers as one string, with lowercase names.
    pub(crate) head: String,
    pub(crate) body: String,
}

/// Sends a request on a new connection. Each of `headers` ends with a line break.
pub(crate) async fn ask(address: &str, line: &str, headers: &str, body: &str) -> Answer {
    let length = body.len();
    let request = format!("{line} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n{headers}");
    let request = match length {
        0 => format!("{request}\r\n"),
        _ => format!("{request}content-length: {length}\r\n\r\n{body}"),
    };
    read(send(address, request.as_bytes()).await).await
}

/// Connects and sends these bytes.
pub(crate) async fn send(address: &str, bytes: &[u8]) -> TcpStream {
    let mut connection = TcpStream::connect(address).await.unwrap();
    // The server may reject the request early and close the connection.
    let _ = connection.write_all(bytes).await;
    connection
}

/// Reads the response until the connection closes.
pub(crate) async fn read(mut connection: TcpStream) -> Answer {
    let mut bytes = Vec::new();
    // Treat a reset after the response as EOF.
    let _ = timeout(HANG, connection.read_to_end(&mut bytes)).await.unwrap();
    let text = String::from_utf8(bytes).unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or(0);
    let head = head.to_lowercase();
    let body = if head.contains("transfer-encoding: chunked") { joined(body) } else { body.to_owned() };
    Answer { status, head, body }
}

/// Decodes a chunked body.
fn joined(mut chunks: &str) -> String {
    let mut body = String::new();
    while let Some((length, rest)) = chunks.split_once("\r\n") {
        let (chunk, after) = rest.split_at(usize::from_str_radix(length, 16).unwrap());
        body.push_str(chunk);
        chunks = after.strip_prefix("\r\n").unwrap_or_default();
    }
    body
}
