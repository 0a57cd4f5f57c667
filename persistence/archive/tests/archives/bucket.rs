//! A minimal mock object store for both S3 and Google Cloud Storage, whose protocols are alike.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
};

/// Objects by their path, with the bucket: `/bucket/key`.
pub(crate) type Objects = Arc<Mutex<BTreeMap<String, Vec<u8>>>>;

/// Maximum keys per page. S3 may return fewer than requested and report that more follow.
const PAGE_MAX: usize = 1;

/// Serves the bucket `archive` at the returned address. The bucket `closed` denies all access. Under `seaweed/`,
/// backslashes in object keys become slashes, as in SeaweedFS.
pub(crate) async fn serve() -> (SocketAddr, Objects) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let objects = Objects::default();
    let kept = Arc::clone(&objects);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(connection(stream, Arc::clone(&kept)));
        }
    });
    (address, objects)
}

async fn connection(stream: TcpStream, objects: Objects) {
    let mut stream = BufReader::new(stream);
    loop {
        let (mut first, mut length, mut signed, mut summed) = (String::new(), 0, false, false);
        if stream.read_line(&mut first).await.unwrap_or(0) == 0 {
            return;
        }
        loop {
            let mut line = String::new();
            stream.read_line(&mut line).await.unwrap();
            let line = line.trim().to_ascii_lowercase();
            if line.is_empty() {
                break;
            }
            signed |= line.starts_with("authorization: aws4");
            summed |= line.starts_with("x-amz-checksum-sha256:");
            if let Some(given) = line.strip_prefix("content-length:") {
                length = given.trim().parse().unwrap();
            }
        }
        let mut body = vec![0; length];
        stream.read_exact(&mut body).await.unwrap();
        let mut words = first.split(' ');
        let (method, target) = (words.next().unwrap(), words.next().unwrap());
        let (status, content) = if method == "PUT" && signed && !summed {
            // As a bucket with Object Lock does.
            ("400 Bad Request", b"<Error><Code>InvalidRequest</Code></Error>".to_vec())
        } else {
            answer(method, target, body, &objects)
        };
        let head = format!(
            "HTTP/1.1 {status}\r\nContent-Length: {}\r\nETag: \"1\"\r\nLast-Modified: Tue, 22 Dec 2026 21:30:58 GMT\r\n\r\n",
            content.len()
        );
        let content = if method == "HEAD" { Vec::new() } else { content };
        stream.write_all(&[head.as_bytes(), &content].concat()).await.unwrap();
    }
}

fn answer(method: &str, target: &str, body: Vec<u8>, objects: &Objects) -> (&'static str, Vec<u8>) {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let mut path = unescape(path);
    if path.starts_with("/archive/seaweed/") {
        path = path.replace('\\', "/").replace("//", "/");
    }
    let bucket = path.trim_start_matches('/').split('/').next().unwrap();
    let mut objects = objects.lock().unwrap();
    match (bucket, method) {
        ("closed", _) => ("403 Forbidden", b"<Error><Code>AccessDenied</Code></Error>".to_vec()),
        ("archive", "PUT") => {
            objects.insert(path, body);
            ("200 OK", Vec::new())
        }
        ("archive", "GET") if query.contains("list-type=2") => ("200 OK", list(&objects, query).into_bytes()),
        ("archive", "GET" | "HEAD") => match objects.get(&path) {
            Some(content) => ("200 OK", content.clone()),
            None => ("404 Not Found", b"<Error><Code>NoSuchKey</Code></Error>".to_vec()),
        },
        _ => ("404 Not Found", b"<Error><Code>NoSuchBucket</Code></Error>".to_vec()),
    }
}

fn list(objects: &BTreeMap<String, Vec<u8>>, query: &str) -> String {
    let parameter = |name: &str| {
        let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        pairs.find(|(key, _)| *key == name).map(|(_, value)| unescape(&value.replace('+', " "))).unwrap_or_default()
    };
    let (prefix, after) = (parameter("prefix"), parameter("start-after").max(parameter("continuation-token")));
    let limit = PAGE_MAX.min(parameter("max-keys").parse().unwrap());
    let keys = objects.keys().filter_map(|path| path.strip_prefix("/archive/"));
    let found: Vec<&str> = keys.filter(|key| key.starts_with(&prefix) && **key > *after).collect();
    let mut xml = "<ListBucketResult>".to_owned();
    if found.len() > limit {
        let last = found[limit - 1];
        write!(xml, "<IsTruncated>true</IsTruncated><NextContinuationToken>{last}</NextContinuationToken>").unwrap();
    }
    for key in found.into_iter().take(limit) {
        write!(
            xml,
            "<Contents><Key>{key}</Key><Size>1</Size><LastModified>2026-12-22T21:30:58Z</LastModified></Contents>"
        )
        .unwrap();
    }
    xml + "</ListBucketResult>"
}

fn unescape(text: &str) -> String {
    let mut bytes = Vec::new();
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        bytes.push(if byte == b'%' {
            let digits = [rest.next().unwrap(), rest.next().unwrap()];
            u8::from_str_radix(std::str::from_utf8(&digits).unwrap(), 16).unwrap()
        } else {
            byte
        });
    }
    String::from_utf8(bytes).unwrap()
}
