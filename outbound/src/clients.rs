//! HTTP and HTTPS clients with connection pooling. Redirects are not followed, because they could lead to a disallowed
//! address.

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

use crate::proxy::{Proxies, ProxyConnector};

/// Maximum response size in bytes. A longer response is an error.
const ANSWER_MAX: usize = 2 * 1024 * 1024;

/// Idle connections kept for each destination.
const IDLE_PER_HOST_MAX: usize = 8;

/// Sends HTTP requests, through proxies if configured.
#[derive(Clone, Debug)]
pub struct Clients {
    plain: Client<ProxyConnector, Full<Bytes>>,
    /// Built on first use: loading the system's CAs takes milliseconds, and most servers never need them.
    secure: Arc<OnceLock<HttpsClient>>,
    proxies: Proxies,
    /// Replaces the system's CAs.
    tls: Option<Arc<ClientSide>>,
}

/// The HTTPS client, or why it could not be built: a machine may have no trusted CAs.
type HttpsClient = Result<Client<HttpsConnector<ProxyConnector>, Full<Bytes>>, String>;

impl Clients {
    /// Like [`Self::new`], with these CAs and this client certificate.
    pub fn with_tls(proxies: Proxies, tls: Option<Arc<ClientSide>>) -> Self {
        Self { tls, ..Self::new(proxies) }
    }

    /// Trusts the certificates that the system trusts.
    pub fn new(proxies: Proxies) -> Self {
        Self { plain: client().build(ProxyConnector::new(proxies.clone())), secure: Arc::default(), proxies, tls: None }
    }

    fn secure(&self) -> &HttpsClient {
        self.secure.get_or_init(|| {
            let config = self
                .tls
                .as_ref()
                .map_or_else(trust::by_system, |tls| Ok(tls.for_http()))
                .map_err(|error| format!("tls: the system's trusted certificates cannot be read: {error}"))?;
            let connector = HttpsConnectorBuilder::new().with_tls_config(config).https_only();
            let connector =
                connector.enable_http1().enable_http2().wrap_connector(ProxyConnector::new(self.proxies.clone()));
            Ok(client().build(connector))
        })
    }

    /// Sends a request and reads the whole response.
    ///
    /// # Errors
    ///
    /// No complete response arrived. The text is the root cause, because the outer errors only describe internals.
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
