//! Callbacks over HTTP/1.1 and HTTP/2, with and without TLS.

use async_trait::async_trait;
use bytes::Bytes;
use http::{Request, header::CONTENT_TYPE};
use perdure_execution::archetype::HttpPost;
use perdure_kernel::callback_url::{INTERNAL_URL, SYSTEM_URL};

use crate::{CallbackRequest, CallbackSender, Undelivered, answer, clients::Clients, proxy::Proxies, request};

/// Delivers callbacks over HTTP.
#[derive(Clone, Debug)]
pub struct HttpSender(Clients);

impl HttpSender {
    /// A sender that trusts the certificates that the system trusts, and goes through these proxies.
    pub fn new(proxies: Proxies) -> Self {
        Self(Clients::new(proxies))
    }

    async fn deliver(&self, request: &CallbackRequest) -> Result<(), Undelivered> {
        let url = &request.callback.url;
        let http = request::build(&request.callback, &request.completion)?;
        let answer = self.0.send(http).await;
        let answer = answer.map_err(|why| Undelivered::retryable(format!("Post {url:?}: {why}")))?;
        answer::read(answer.status(), answer.headers(), answer.body())
    }
}

#[async_trait]
impl CallbackSender for HttpSender {
    async fn send(&self, request: CallbackRequest) -> Result<(), Undelivered> {
        match request.callback.url.as_str() {
            // Both URLs refer to Nexus operations in this cluster, which has none.
            SYSTEM_URL => return Err(Undelivered::for_good("handler error (BAD_REQUEST): invalid callback token")),
            INTERNAL_URL => return Err(Undelivered::for_good("internal error: no operation waits for this callback")),
            _ => {}
        }
        let late = || Undelivered::retryable(format!("Post {:?}: context deadline exceeded", request.callback.url));
        tokio::time::timeout(request.timeout, self.deliver(&request)).await.unwrap_or_else(|_| Err(late()))
    }

    async fn post(
        &self,
        HttpPost { url, idempotency_key, body, timeout }: HttpPost,
    ) -> Result<(u16, Bytes), Undelivered> {
        let request = Request::post(url).header(CONTENT_TYPE, "application/json");
        let request = request.header("idempotency-key", idempotency_key).body(body);
        let request = request.map_err(|error| Undelivered::for_good(error.to_string()))?;
        let response = tokio::time::timeout(timeout, self.0.send(request)).await;
        let response = response.map_err(|_elapsed| Undelivered::retryable("the request timed out"))?;
        response.map(|response| (response.status().as_u16(), response.into_body())).map_err(Undelivered::retryable)
    }
}
