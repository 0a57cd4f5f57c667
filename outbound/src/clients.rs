//! HTTP clients with and without TLS. Connections are kept and shared; redirects are not followed, for they could lead to
//! an address that is not allowed.

use std::{
    error::Error,
    sync::{Arc, OnceLock},
};

use bytes::Bytes;
use http::{Request, Response, header::PROXY_AUTHORIZATION};
use http_body_util::{BodyExt, Full, Limited};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::{
    client::legacy::{Builder, Client},
    rt::{TokioExecutor, TokioTimer},
};
use perdure_tls::{ClientSide, trust};

use crate::proxy::{Connector, Proxies};

/// Bytes of an answer that are read; a longer one counts as broken.
const ANSWER_MAX: usize = 2 * 1024 * 1024;

/// Idle connections kept for each destination.
const IDLE_PER_HOST_MAX: usize = 8;

/// Sends requests to whom their addresses name, through proxies where there are any.
#[derive(Clone, Debug)]
pub struct Clients {
    plain: Client<Connector, Full<Bytes>>,
    /// Made when it is needed: it takes milliseconds to read what the system trusts, and most servers never ask.
    secure: Arc<OnceLock<Secure>>,
    proxies: Proxies,
    /// In place of what the system trusts.
    tls: Option<Arc<ClientSide>>,
}

/// Or why there is none: a machine may have no certificates that it trusts.
type Secure = Result<Client<HttpsConnector<Connector>, Full<Bytes>>, String>;

impl Clients {
    /// Like [`Self::new`], with these CAs and this client certificate.
    pub fn with_tls(proxies: Proxies, tls: Option<Arc<ClientSide>>) -> Self {
        Self { tls, ..Self::new(proxies) }
    }

    /// Trusts the certificates that the system trusts.
    pub fn new(proxies: Proxies) -> Self {
        Self { plain: client().build(Connector::new(proxies.clone())), secure: Arc::default(), proxies, tls: None }
    }

    fn secure(&self) -> &Secure {
        self.secure.get_or_init(|| {
            let config = self
                .tls
                .as_ref()
                .map_or_else(trust::by_system, |tls| Ok(tls.for_http()))
                .map_err(|error| format!("tls: the system's trusted certificates cannot be read: {error}"))?;
            let connector = HttpsConnectorBuilder::new().with_tls_config(config).https_only();
            let connector =
                connector.enable_http1().enable_http2().wrap_connector(Connector::new(self.proxies.clone()));
            Ok(client().build(connector))
        })
    }

    /// Sends a request and reads the whole answer.
    ///
    /// # Errors
    ///
    /// There is no whole answer. The text is the innermost cause: what the outer ones add is about this program.
    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, String> {
        let mut request = request.map(Full::new);
        if let Some(authorization) = self.proxies.authorization(request.uri()) {
            request.headers_mut().insert(PROXY_AUTHORIZATION, authorization);
        }
        let answer = if request.uri().scheme_str() == Some("http") {
            self.plain.request(request)
        } else {
            self.secure().as_ref().map_err(String::clone)?.request(request)
        };
        let (head, body) = answer.await.map_err(|error| reason(&error))?.into_parts();
        let body = Limited::new(body, ANSWER_MAX).collect().await.map_err(|error| reason(error.as_ref()))?;
        Ok(Response::from_parts(head, body.to_bytes()))
    }
}

fn client() -> Builder {
    let mut client = Client::builder(TokioExecutor::new());
    client.pool_timer(TokioTimer::new()).pool_max_idle_per_host(IDLE_PER_HOST_MAX);
    client
}

fn reason(error: &(dyn Error + 'static)) -> String {
    let mut innermost = error;
    while let Some(cause) = innermost.source() {
        innermost = cause;
    }
    innermost.to_string()
}
