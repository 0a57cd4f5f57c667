//! Token signing keys, fetched from an identity provider's JWKS endpoints.

use std::{collections::HashMap, fmt, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::{AlgorithmFamily, DecodingKey, jwk::Jwk};
use perdure_kernel::Timestamp;
use serde_json::Value;
use tokio::sync::Mutex;

/// Minimum interval between refreshes triggered by an unknown key id.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum keys per source. Providers publish only a few.
const KEYS_MAX: usize = 1_000;

/// Fetches JWKS documents.
#[async_trait]
pub trait Fetch: Send + Sync + 'static {
    /// The document at `uri`: `https://`, `http://` or `file://`.
    ///
    /// # Errors
    ///
    /// The fetch failed or timed out.
    async fn fetch(&self, uri: &str) -> Result<Vec<u8>, String>;
}

/// Keys by id. Keys of different algorithm families may share an id.
type KeySet = HashMap<String, Vec<Arc<DecodingKey>>>;

/// The keys of all sources. A source's last good keys stay in effect until it returns new ones.
pub struct Keys {
    sources: Vec<String>,
    fetch: Arc<dyn Fetch>,
    all: ArcSwap<KeySet>,
    read: Mutex<FetchedKeys>,
}

struct FetchedKeys {
    of_sources: Vec<KeySet>,
    /// When the sources were last fetched.
    at: Option<Timestamp>,
}

impl Keys {
    /// Keys of these sources; none before the first [`Keys::refresh`].
    pub fn new(sources: Vec<String>, fetch: Arc<dyn Fetch>) -> Self {
        let read = Mutex::new(FetchedKeys { of_sources: vec![KeySet::new(); sources.len()], at: None });
        Self { sources, fetch, all: ArcSwap::default(), read }
    }

    /// Refetches all sources. Returns an error message for each that gave no keys.
    pub async fn refresh(&self, now: Timestamp) -> Vec<String> {
        let mut read = self.read.lock().await;
        self.read_again(&mut read, now).await
    }

    /// The key with this id. An unknown id triggers a rate-limited refresh, because providers sign with a new key
    /// before every server has fetched it.
    pub(crate) async fn find(&self, id: &str, family: AlgorithmFamily, now: Timestamp) -> Option<Arc<DecodingKey>> {
        let known = || {
            let all = self.all.load();
            let keys = all.get(id)?;
            // Falling back to a key of another family gives the clearest error.
            keys.iter().rfind(|key| key.family() == family).or(keys.last()).map(Arc::clone)
        };
        if let Some(key) = known() {
            return Some(key);
        }
        let mut read = self.read.lock().await;
        // Another task may have refreshed the keys meanwhile.
        if known().is_none() && read.at.is_none_or(|at| now.since(at) >= RELOAD_INTERVAL) {
            for failure in self.read_again(&mut read, now).await {
                tracing::warn!(failure, "failed to refresh token signing keys; keeping the previous keys");
            }
        }
        known()
    }

    async fn read_again(&self, read: &mut FetchedKeys, now: Timestamp) -> Vec<String> {
        read.at = Some(now);
        let mut failures = Vec::new();
        for (source, known) in self.sources.iter().zip(&mut read.of_sources) {
            match self.fetch.fetch(source).await.and_then(|document| key_set(&document)) {
                Ok(keys) => *known = keys,
                Err(why) => failures.push(format!("{source}: {why}")),
            }
        }
        let mut all = KeySet::new();
        for (id, keys) in read.of_sources.iter().flatten() {
            all.entry(id.clone()).or_default().extend(keys.iter().cloned());
        }
        self.all.store(Arc::new(all));
        failures
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keys({} of {:?})", self.all.load().len(), self.sources)
    }
}

/// Parses a JWKS document, skipping keys that cannot verify tokens.
fn key_set(document: &[u8]) -> Result<KeySet, String> {
    let document: Value = serde_json::from_slice(document).map_err(|error| format!("it is not JSON: {error}"))?;
    let listed = document.get("keys").and_then(Value::as_array);
    let listed = listed.ok_or("it has no list of keys; name the address of the keys themselves (jwks_uri)")?;
    let mut keys = KeySet::new();
    for (id, key) in listed.iter().take(KEYS_MAX).filter_map(key) {
        keys.entry(id).or_default().push(key);
    }
    if keys.is_empty() { Err("it has no key that can be used".to_owned()) } else { Ok(keys) }
}

fn key(listed: &Value) -> Option<(String, Arc<DecodingKey>)> {
    if listed.get("use").is_some_and(|purpose| purpose == "enc") {
        return None;
    }
    let mut listed = listed.clone();
    // Java writes a sign byte before the modulus, which RFC 7518 forbids and Go ignores.
    if let Some(Value::String(modulus)) = listed.get_mut("n") {
        let bytes = URL_SAFE_NO_PAD.decode(modulus.trim_end_matches('=')).ok()?;
        *modulus = URL_SAFE_NO_PAD.encode(&bytes[bytes.iter().take_while(|byte| **byte == 0).count()..]);
    }
    let key: Jwk = serde_json::from_value(listed).ok()?;
    let decoding = DecodingKey::from_jwk(&key).ok()?;
    Some((key.common.key_id?, Arc::new(decoding)))
}
