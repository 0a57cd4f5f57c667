//! Fetches external documents, such as an identity provider's keys.

use std::time::Duration;

use bytes::Bytes;
use http::{
    Request, Uri,
    header::{LOCATION, USER_AGENT},
};

use crate::{clients::Clients, proxy::Proxies};

/// Timeout for fetching a document.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Redirects that are followed for one document.
const REDIRECTS_MAX: usize = 10;

/// Some firewalls reject requests without a `User-Agent`.
const AGENT: &str = concat!("perdure/", env!("CARGO_PKG_VERSION"));

/// Reads documents over HTTP.
#[derive(Clone, Debug)]
pub struct Documents(Clients);

impl Documents {
    /// Trusts the certificates that the system trusts, and goes through these proxies.
    pub fn new(proxies: Proxies) -> Self {
        Self(Clients::new(proxies))
    }

    /// Fetches the document at `url`.
    ///
    /// # Errors
    ///
    /// The fetch failed or timed out.
    pub async fn get(&self, url: &str) -> Result<Bytes, String> {
        let late = |_elapsed| format!("no response within {} s", TIMEOUT.as_secs());
        tokio::time::timeout(TIMEOUT, self.follow(url.to_owned())).await.map_err(late)?
    }

    async fn follow(&self, mut url: String) -> Result<Bytes, String> {
        for _ in 0..=REDIRECTS_MAX {
            let request = Request::get(&url).header(USER_AGENT, AGENT).body(Bytes::new());
            let request = request.map_err(|error| error.to_string())?;
            let from = request.uri().clone();
            let answer = self.0.send(request).await?;
            let location = answer.headers().get(LOCATION).and_then(|location| location.to_str().ok());
            url = match location.filter(|_| answer.status().is_redirection()) {
                Some(location) => redirected(&from, location)?,
                None if answer.status().is_success() => return Ok(answer.into_body()),
                None => return Err(format!("the response status is {}", answer.status())),
            };
        }
        Err(format!("it redirects more than {REDIRECTS_MAX} times"))
    }
}

/// Resolves a `Location` header. A downgrade from HTTPS is rejected: an attacker that can replace keys in transit can
/// sign tokens.
fn redirected(from: &Uri, location: &str) -> Result<String, String> {
    let (scheme, host) = (from.scheme_str().unwrap_or("http"), from.authority().map_or("", |host| host.as_str()));
    let folder = from.path().rsplit_once('/').map_or("", |(folder, _)| folder);
    match location.split_once("://").map(|(scheme, _)| scheme).filter(|scheme| !scheme.contains(['/', '?'])) {
        Some(other) if other == scheme || other == "https" => Ok(location.to_owned()),
        Some(_) => Err(format!("it redirects to {location}, which is not as secure")),
        None if location.starts_with("//") => Ok(format!("{scheme}:{location}")),
        None if location.starts_with('/') => Ok(format!("{scheme}://{host}{location}")),
        None => Ok(format!("{scheme}://{host}{folder}/{location}")),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::disallowed_methods)]
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    use super::*;

    #[test]
    fn redirects_stay_within_tls() {
        let to = |location| redirected(&Uri::from_static("https://a/b/keys"), location);
        assert_eq!(to("https://c/keys").unwrap(), "https://c/keys");
        assert_eq!(to("//c/keys").unwrap(), "https://c/keys");
        assert_eq!(to("/keys?for=http://a").unwrap(), "https://a/keys?for=http://a");
        assert_eq!(to("new").unwrap(), "https://a/b/new");
        assert!(to("http://a/keys").is_err() && to("file:///keys").is_err());
    }

    #[tokio::test]
    async fn a_provider_may_redirect_and_want_an_agent() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((mut io, _)) = listener.accept().await {
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(io.read_u8().await.unwrap());
                }
                let head = String::from_utf8(head).unwrap();
                let answer = match head.split(' ').nth(1).unwrap() {
                    _ if !head.contains("user-agent: perdure/") => "403 Forbidden",
                    "/old" => "302 Found\r\nlocation: /new",
                    "/new" => "200 OK",
                    _ => "302 Found\r\nlocation: /round",
                };
                let answer = format!("HTTP/1.1 {answer}\r\nconnection: close\r\ncontent-length: 4\r\n\r\nkeys");
                io.write_all(answer.as_bytes()).await.unwrap();
            }
        });
        let documents = Documents::new(Proxies::from_environment(&|_| None));
        assert_eq!(documents.get(&format!("http://{address}/old")).await.unwrap(), "keys");
        let endless = documents.get(&format!("http://{address}/round")).await;
        assert_eq!(endless.unwrap_err(), "it redirects more than 10 times");
    }
}
