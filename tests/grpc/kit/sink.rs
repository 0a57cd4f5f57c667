//! An HTTP server that receives callbacks and posts.

use std::{collections::BTreeMap, time::Duration};

use perdure_proto::api::common::{Callback, callback};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
    sync::mpsc,
};

/// A received request: path, headers by lowercase name, and body.
pub(crate) struct Seen {
    pub(crate) path: String,
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: String,
}

/// A callback receiver that sends the given responses in order, then repeats the last.
pub(crate) struct Sink {
    pub(crate) address: String,
    seen: mpsc::UnboundedReceiver<Seen>,
}

impl Sink {
    pub(crate) async fn new(answers: &'static [&'static str]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let (tell, seen) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            let mut answers = answers.iter();
            let mut answer = "";
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                answer = answers.next().unwrap_or(&answer);
                let _ = tell.send(serve(stream, answer).await);
            }
        });
        Self { address, seen }
    }

    pub(crate) fn callback(&self, path: &str) -> Callback {
        let header = [("X-My".to_owned(), "mine".to_owned())].into();
        let nexus = callback::Nexus { url: format!("{}{path}", self.address), header };
        Callback { variant: Some(callback::Variant::Nexus(nexus)), ..Default::default() }
    }

    pub(crate) async fn next(&mut self) -> Seen {
        tokio::time::timeout(Duration::from_secs(20), self.seen.recv()).await.unwrap().unwrap()
    }
}

async fn serve(stream: TcpStream, answer: &str) -> Seen {
    let mut stream = BufReader::new(stream);
    let mut line = String::new();
    stream.read_line(&mut line).await.unwrap();
    let path = line.strip_prefix("POST ").unwrap().split(' ').next().unwrap().to_owned();
    let mut headers = BTreeMap::new();
    loop {
        let mut line = String::new();
        stream.read_line(&mut line).await.unwrap();
        let Some((name, value)) = line.trim_end().split_once(": ") else { break };
        headers.insert(name.to_lowercase(), value.to_owned());
    }
    let mut body = Vec::new();
    match headers.get("content-length") {
        Some(length) => {
            body.resize(length.parse().unwrap(), 0);
            stream.read_exact(&mut body).await.unwrap();
        }
        // Temporal sends failures with chunked encoding.
        None => loop {
            let mut size = String::new();
            stream.read_line(&mut size).await.unwrap();
            let size = usize::from_str_radix(size.trim(), 16).unwrap();
            let mut chunk = vec![0; size + 2];
            stream.read_exact(&mut chunk).await.unwrap();
            if size == 0 {
                break;
            }
            body.extend(&chunk[..size]);
        },
    }
    stream.write_all(format!("HTTP/1.1 {answer}\r\n\r\n").as_bytes()).await.unwrap();
    stream.shutdown().await.unwrap();
    Seen { path, headers, body: String::from_utf8(body).unwrap() }
}
