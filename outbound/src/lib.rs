//! Outbound HTTP requests: completion callbacks, and fetching external documents.
//!
//! A callback is sent as a Nexus completion request, as Temporal sends it. The caller passes a [`CallbackRequest`] and
//! learns whether it was delivered, or else why not and whether to retry. Retries, backoff and circuit breakers are the
//! caller's responsibility.

mod answer;
mod clients;
mod documents;
mod failure_json;
mod http_sender;
mod payload;
mod proxy;
mod request;

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use perdure_execution::{archetype::HttpPost, completion::Completion};
use perdure_proto::api::common::callback;

pub use clients::Clients;
pub use documents::Documents;
pub use http_sender::HttpSender;
pub use proxy::Proxies;

/// A completion callback to deliver.
#[derive(Clone, Debug, PartialEq)]
pub struct CallbackRequest {
    /// The URL and headers.
    pub callback: callback::Nexus,
    /// The completion to report.
    pub completion: Completion,
    /// Timeout for the response.
    pub timeout: Duration,
}

/// Why a callback was not delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undelivered {
    /// The error text, shown when the callback is described.
    pub text: String,
    /// Whether a retry may succeed.
    pub retryable: bool,
}

impl Undelivered {
    /// A retryable failure.
    pub fn retryable(text: impl Into<String>) -> Self {
        Self { text: text.into(), retryable: true }
    }

    /// A non-retryable failure.
    pub fn for_good(text: impl Into<String>) -> Self {
        Self { text: text.into(), retryable: false }
    }
}

/// Delivers completion callbacks.
#[async_trait]
pub trait CallbackSender: Send + Sync + 'static {
    /// Makes one delivery attempt. If the future is dropped, the callback may still have been delivered.
    async fn send(&self, request: CallbackRequest) -> Result<(), Undelivered>;

    /// Makes one attempt at an execution's HTTP request, and returns the response's status code and body.
    async fn post(&self, _request: HttpPost) -> Result<(u16, Bytes), Undelivered> {
        Err(Undelivered::for_good("this server makes no HTTP requests"))
    }
}
