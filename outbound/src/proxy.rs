//! Connects to a destination, directly or through the proxy in the environment. The variables are interpreted as in Go,
//! and so as in Temporal's server. The matcher of `hyper-util` follows curl instead: it has no ports in `NO_PROXY`, and
//! treats `.example.com` like `example.com`.

use std::{
    io,
    net::IpAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use http::{HeaderValue, Uri, uri::Authority, uri::Scheme};
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::{
    client::legacy::connect::{Connected, Connection, HttpConnector},
    rt::TokioIo,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tower::Service;

use crate::request::without_credentials;

/// Maximum size of a proxy's response to `CONNECT`, in bytes.
const ANSWER_MAX: usize = 8 * 1024;

/// Proxies for HTTP requests, by scheme and host of their destination. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Proxies(Arc<ProxyEntry>);

#[derive(Debug, Default)]
struct ProxyEntry {
    http: Option<Proxy>,
    https: Option<Proxy>,
    without: Vec<Exempt>,
}

#[derive(Clone, Debug)]
struct Proxy {
    address: Uri,
    /// The `Proxy-Authorization` value.
    authorization: Option<HeaderValue>,
}

/// Destinations that need no proxy, on one port or on all.
#[derive(Debug)]
struct Exempt {
    hosts: HostPattern,
    port: Option<u16>,
}

#[derive(Debug)]
enum HostPattern {
    All,
    /// An IP network and its prefix length.
    Network(IpAddr, u32),
    /// Hosts with this suffix, which starts with a dot, and optionally the domain itself.
    Domain {
        end: String,
        itself: bool,
    },
}

impl Proxies {
    /// Reads `HTTP_PROXY`, `HTTPS_PROXY` and `NO_PROXY`, in upper or lower case.
    pub fn from_environment(environment: &dyn Fn(&str) -> Option<String>) -> Self {
        let given = |name: &str| {
            let values = [environment(name), environment(&name.to_lowercase())];
            values.into_iter().flatten().find(|value| !value.is_empty()).unwrap_or_default()
        };
        let without =
            given("NO_PROXY").split(',').filter_map(|part| Exempt::read(&part.trim().to_lowercase())).collect();
        Self(Arc::new(ProxyEntry {
            http: Proxy::read(&given("HTTP_PROXY")),
            https: Proxy::read(&given("HTTPS_PROXY")),
            without,
        }))
    }

    /// The proxy for a destination. Loopback destinations never use one.
    fn of(&self, to: &Uri) -> Option<&Proxy> {
        let is_http = to.scheme() == Some(&Scheme::HTTP);
        let proxy = if is_http { &self.0.http } else { &self.0.https }.as_ref()?;
        let host = to.host()?.trim_matches(['[', ']']).to_lowercase();
        let port = to.port_u16().unwrap_or(if is_http { 80 } else { 443 });
        let is_here = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
        (!is_here && !self.0.without.iter().any(|exempt| exempt.has(&host, port))).then_some(proxy)
    }

    /// The `Proxy-Authorization` value for a request that the proxy relays. A tunnel sends it with `CONNECT` instead.
    pub(crate) fn authorization(&self, to: &Uri) -> Option<HeaderValue> {
        self.of(to).filter(|_| to.scheme() == Some(&Scheme::HTTP))?.authorization.clone()
    }
}

impl Proxy {
    fn read(text: &str) -> Option<Self> {
        let url = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
        let (url, credentials) = without_credentials(&url);
        let authorization = credentials.and_then(|credentials| {
            let mut value = HeaderValue::try_from(format!("Basic {}", STANDARD.encode(credentials))).ok()?;
            value.set_sensitive(true);
            Some(value)
        });
        let address: Uri = url.parse().ok()?;
        address.host().filter(|host| !host.is_empty())?;
        Some(Self { address, authorization })
    }

    /// Opens a `CONNECT` tunnel to the destination.
    async fn tunnel(&self, mut stream: TcpStream, to: &Uri) -> io::Result<TcpStream> {
        let place = format!("{}:{}", to.host().unwrap_or_default(), to.port_u16().unwrap_or(443));
        let mut ask = format!("CONNECT {place} HTTP/1.1\r\nHost: {place}\r\n").into_bytes();
        if let Some(authorization) = &self.authorization {
            ask.extend([b"Proxy-Authorization: ", authorization.as_bytes(), b"\r\n"].concat());
        }
        ask.extend(b"\r\n");
        stream.write_all(&ask).await?;
        // The destination does not send first, so nothing follows the response head.
        let mut answer = Vec::new();
        while !answer.ends_with(b"\r\n\r\n") {
            if answer.len() >= ANSWER_MAX || stream.read_buf(&mut answer).await? == 0 {
                return Err(io::Error::other("the proxy sent an invalid response"));
            }
        }
        let answer = String::from_utf8_lossy(&answer);
        let status = answer.lines().next().and_then(|line| line.split_once(' ')).map_or("", |(_, status)| status);
        match status.split_once(' ') {
            _ if status.starts_with("200") => Ok(stream),
            Some((_, text)) => Err(io::Error::other(text.to_owned())),
            None => Err(io::Error::other("unknown status code")),
        }
    }
}

impl Exempt {
    fn read(text: &str) -> Option<Self> {
        if text == "*" {
            return Some(Self { hosts: HostPattern::All, port: None });
        }
        if let Some((address, bits)) = text.split_once('/') {
            return Some(Self { hosts: HostPattern::Network(address.parse().ok()?, bits.parse().ok()?), port: None });
        }
        let whole = |address: IpAddr| HostPattern::Network(address, if address.is_ipv4() { 32 } else { 128 });
        if let Ok(address) = text.parse() {
            return Some(Self { hosts: whole(address), port: None });
        }
        let place: Authority = text.strip_prefix('*').unwrap_or(text).parse().ok()?;
        let (host, port) = (place.host().trim_matches(['[', ']']), place.port_u16());
        let hosts = match host.parse() {
            Ok(address) => whole(address),
            Err(_) if host.starts_with('.') => HostPattern::Domain { end: host.to_owned(), itself: false },
            Err(_) => HostPattern::Domain { end: format!(".{host}"), itself: true },
        };
        Some(Self { hosts, port })
    }

    fn has(&self, host: &str, port: u16) -> bool {
        let is_host = match &self.hosts {
            HostPattern::All => true,
            HostPattern::Network(network, bits) => match (network, host.parse()) {
                (IpAddr::V4(network), Ok(IpAddr::V4(address))) => {
                    (network.to_bits() ^ address.to_bits()).checked_shr(32_u32.saturating_sub(*bits)).unwrap_or(0) == 0
                }
                (IpAddr::V6(network), Ok(IpAddr::V6(address))) => {
                    (network.to_bits() ^ address.to_bits()).checked_shr(128_u32.saturating_sub(*bits)).unwrap_or(0) == 0
                }
                _ => false,
            },
            HostPattern::Domain { end, itself } => host.ends_with(end.as_str()) || (*itself && host == &end[1..]),
        };
        is_host && self.port.is_none_or(|own| own == port)
    }
}

/// Connects to destinations.
#[derive(Clone, Debug)]
pub(crate) struct ProxyConnector {
    straight: HttpConnector,
    proxies: Proxies,
}

impl ProxyConnector {
    pub(crate) fn new(proxies: Proxies) -> Self {
        let mut straight = HttpConnector::new();
        // An outer connector handles TLS.
        straight.enforce_http(false);
        Self { straight, proxies }
    }
}

type ConnectError = Box<dyn std::error::Error + Send + Sync>;

impl Service<Uri> for ProxyConnector {
    type Response = ProxyStream;
    type Error = ConnectError;
    type Future = Pin<Box<dyn Future<Output = Result<ProxyStream, ConnectError>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), ConnectError>> {
        self.straight.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, to: Uri) -> Self::Future {
        let (mut straight, proxy) = (self.straight.clone(), self.proxies.of(&to).cloned());
        Box::pin(async move {
            let Some(proxy) = proxy else {
                return Ok(ProxyStream { stream: straight.call(to).await?, relayed: false });
            };
            if proxy.address.scheme() != Some(&Scheme::HTTP) {
                let scheme = proxy.address.scheme_str().unwrap_or_default();
                return Err(io::Error::other(format!("a proxy at {scheme}:// is not used; name one at http://")).into());
            }
            let stream = straight.call(proxy.address.clone()).await?;
            if to.scheme() == Some(&Scheme::HTTP) {
                return Ok(ProxyStream { stream, relayed: true });
            }
            let stream = TokioIo::new(proxy.tunnel(stream.into_inner(), &to).await?);
            Ok(ProxyStream { stream, relayed: false })
        })
    }
}

/// A connection to a destination, or to a proxy that relays requests.
#[derive(Debug)]
pub(crate) struct ProxyStream {
    stream: TokioIo<TcpStream>,
    /// Requests go to the proxy itself, which needs their absolute URI.
    relayed: bool,
}

impl Connection for ProxyStream {
    fn connected(&self) -> Connected {
        self.stream.connected().proxy(self.relayed)
    }
}

impl Read for ProxyStream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: ReadBufCursor<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl Write for ProxyStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::disallowed_methods)]
    use std::time::Duration;

    use perdure_execution::completion::{Completion, Outcome, Source};
    use perdure_kernel::Timestamp;
    use perdure_proto::api::common::{callback, link};
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
        sync::mpsc,
    };

    use super::*;
    use crate::{CallbackRequest, CallbackSender, HttpSender};

    /// Not a valid DNS name, as its first label is too long, so only a proxy ever receives it.
    const FAR: &str = "a-callback-of-somebody-who-has-very-much-to-say-about-their-own-host.invalid";

    /// A mock proxy that always sends `answer`, and reports the head of each request.
    async fn proxy(answer: &'static str) -> (String, mpsc::UnboundedReceiver<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (tell, heads) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(stream.read_u8().await.unwrap());
                }
                stream.write_all(answer.as_bytes()).await.unwrap();
                tell.send(String::from_utf8(head).unwrap()).unwrap();
            }
        });
        (address, heads)
    }

    async fn send(url: &str, variables: &[(&str, &str)]) -> Result<(), String> {
        let environment =
            |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
        let request = CallbackRequest {
            callback: callback::Nexus { url: url.to_owned(), ..Default::default() },
            completion: Completion {
                outcome: Outcome::Succeeded(None),
                start_time: Timestamp::EPOCH,
                close_time: Timestamp::EPOCH,
                link: Source::Workflow(link::WorkflowEvent::default()),
            },
            timeout: Duration::from_secs(30),
        };
        let sender = HttpSender::new(Proxies::from_environment(&environment));
        sender.send(request).await.map_err(|refused| refused.text)
    }

    #[tokio::test]
    async fn a_proxy_is_told_where_to() {
        let (address, mut heads) = proxy("HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n").await;
        let named = format!("http://me:secret@{address}");
        send(&format!("http://{FAR}/done"), &[("HTTP_PROXY", &named)]).await.unwrap();
        let head = heads.recv().await.unwrap().to_lowercase();
        assert!(head.starts_with(&format!("post http://{FAR}/done http/1.1\r\n")), "{head}");
        assert!(head.contains("proxy-authorization: basic bwu6c2vjcmv0\r\n"), "{head}");
    }

    #[tokio::test]
    async fn tls_goes_through_a_tunnel() {
        let (address, mut heads) = proxy("HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n").await;
        // Without a scheme, and in lower case.
        let proxies = Proxies::from_environment(&|name| (name == "https_proxy").then(|| address.clone()));
        let refused =
            ProxyConnector::new(proxies).call(format!("https://{FAR}/done").parse().unwrap()).await.unwrap_err();
        assert_eq!(refused.to_string(), "Forbidden");
        let head = heads.recv().await.unwrap();
        assert!(head.starts_with(&format!("CONNECT {FAR}:443 HTTP/1.1\r\n")), "{head}");
    }

    #[tokio::test]
    async fn some_destinations_need_no_proxy() {
        let (address, mut heads) = proxy("HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n").await;
        let (unused, _) = proxy("HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n").await;
        send(&format!("http://{address}/here"), &[("HTTP_PROXY", &unused)]).await.unwrap();
        assert!(heads.recv().await.unwrap().starts_with("POST /here HTTP/1.1\r\n"));
        let some = Proxies::from_environment(&|name| match name {
            "HTTP_PROXY" => Some(address.clone()),
            "NO_PROXY" => Some("other.invalid,.callbacks.invalid,10.0.0.0/8".to_owned()),
            _ => None,
        });
        for (url, proxied) in [
            ("http://callbacks.example/", true),
            ("http://a.callbacks.invalid/", false),
            ("http://10.1.2.3:80/", false),
            ("http://localhost:80/", false),
            ("http://[::1]:80/", false),
            ("https://callbacks.example/", false),
        ] {
            assert_eq!(some.of(&url.parse().unwrap()).is_some(), proxied, "{url}");
        }
        let refused =
            send(&format!("http://{FAR}/"), &[("HTTP_PROXY", &format!("socks5://{unused}"))]).await.unwrap_err();
        assert!(refused.ends_with("a proxy at socks5:// is not used; name one at http://"), "{refused}");
    }
}
