//! JSON web tokens, from the sources of their keys to a decision.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use async_trait::async_trait;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use jsonwebtoken::{Algorithm, EncodingKey, Header, jwk::Jwk};
use perdure_auth::{CallTarget, Fetch, Guard, Own, Visitor};
use perdure_config::static_config::StaticConfig;
use perdure_kernel::{Clock, Timestamp, clock::ManualClock};
use serde_json::{Value, json};

const START: i64 = 1_800_000_000;

/// An identity provider: its documents by address, and how often they were read.
#[derive(Default)]
struct Provider(Mutex<(BTreeMap<String, String>, usize)>);

impl Provider {
    fn publish(&self, uri: &str, document: impl ToString) {
        self.0.lock().unwrap().0.insert(uri.to_owned(), document.to_string());
    }

    fn reads(&self) -> usize {
        self.0.lock().unwrap().1
    }
}

#[async_trait]
impl Fetch for Provider {
    async fn fetch(&self, uri: &str) -> Result<Vec<u8>, String> {
        let mut provider = self.0.lock().unwrap();
        provider.1 += 1;
        provider.0.get(uri).cloned().map(Into::into).ok_or_else(|| "it is away".to_owned())
    }
}

/// Bytes before the RSA key itself in PKCS #8.
const PKCS8_HEAD: usize = 26;

/// A key that signs tokens.
struct Signer(&'static str, EncodingKey);

impl Signer {
    fn new(id: &'static str) -> Self {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        Self(id, EncodingKey::from_ec_der(key.serialized_der()))
    }

    fn published(&self) -> Value {
        let mut key = Jwk::from_encoding_key(&self.1, Algorithm::ES256).unwrap();
        key.common.key_id = Some(self.0.to_owned());
        serde_json::to_value(key).unwrap()
    }

    fn sign(&self, claims: Value) -> String {
        let header = Header { kid: Some(self.0.to_owned()), ..Header::new(Algorithm::ES256) };
        format!("Bearer {}", jsonwebtoken::encode(&header, &claims, &self.1).unwrap())
    }
}

struct World {
    provider: Arc<Provider>,
    clock: Arc<ManualClock>,
    guard: Guard,
}

impl World {
    fn new(keys: &str) -> Self {
        let text = format!(
            "global: {{authorization: {{authorizer: default, claimMapper: default, \
             jwtKeyProvider: {{keySourceURIs: ['https://a', 'https://b']}}, {keys}}}}}"
        );
        let (config, _) = StaticConfig::read(&[&text]);
        let provider = Arc::<Provider>::default();
        let clock = Arc::new(ManualClock::new(Timestamp::from_nanos(START * 1_000_000_000)));
        let time: Arc<dyn Clock> = Arc::clone(&clock) as _;
        let guard = Guard::new(&config.global.authorization, Own::default(), Arc::clone(&provider) as _, &time);
        Self { provider, clock, guard: guard.unwrap().unwrap() }
    }

    /// Why the token may not start workflows in `billing`; `None` if it may.
    async fn refusal(&self, token: &str) -> Option<String> {
        let header = |name: &str| (name == "authorization").then_some(token);
        // Use a new connection, so no claims are cached.
        let claims = self.guard.claims(&Visitor::default(), header, self.clock.now()).await;
        let api = "/temporal.api.workflowservice.v1.WorkflowService/StartWorkflowExecution";
        let target = CallTarget { api, namespace: "billing", request: &() };
        match claims {
            Ok(claims) => self.guard.decide(claims.as_deref(), &target).await.err().map(|refusal| refusal.cause),
            Err(refusal) => Some(refusal.cause),
        }
    }
}

#[tokio::test]
async fn only_a_fully_valid_token_is_accepted() {
    let world = World::new("audience: perdure");
    let (signer, other) = (Signer::new("k1"), Signer::new("k1"));
    world.provider.publish("https://a", json!({"keys": [{"kty": "unheard of"}, signer.published()]}));
    let claims = |more: Value| {
        let mut claims = json!({"sub": "worker", "aud": ["web", "perdure"], "permissions": ["billing:write"]});
        claims.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        claims
    };
    for (more, expected) in [
        (json!({}), None),
        (json!({"exp": START + 10, "nbf": START, "iat": START}), None),
        // Clocks differ.
        (json!({"exp": START - 30, "iat": START + 30}), None),
        (json!({"exp": START - 90}), Some("the token has expired")),
        (json!({"nbf": START + 90}), Some("not valid yet (nbf)")),
        (json!({"exp": "soon"}), Some("exp is not a timestamp")),
        (json!({"aud": "web"}), Some("not for the audience \"perdure\"")),
        (json!({"permissions": ["billing:read"]}), Some("worker may not call")),
        (json!({"permissions": ["orders:admin"]}), Some("worker may not call")),
    ] {
        let said = world.refusal(&signer.sign(claims(more.clone()))).await;
        assert_eq!(said.is_none(), expected.is_none(), "{more}: {said:?}");
        assert!(said.unwrap_or_default().contains(expected.unwrap_or_default()), "{more}");
    }
    let good = signer.sign(claims(json!({})));
    assert_eq!(world.refusal(&good.replace("Bearer", "bEARER")).await, None);
    let secret = EncodingKey::from_secret(b"public").unwrap();
    let header = Header { kid: Some("k1".to_owned()), ..Header::new(Algorithm::HS256) };
    let shared = format!("Bearer {}", jsonwebtoken::encode(&header, &claims(json!({})), &secret).unwrap());
    for (token, expected) in [
        (other.sign(claims(json!({}))), "InvalidSignature"),
        (shared, "signed with a secret"),
        ("Bearer".to_owned(), "not of the form"),
        (good.replace("Bearer ", "Basic "), "not of the form"),
        ("Bearer a.b.c".to_owned(), "the token cannot be used"),
    ] {
        let said = world.refusal(&token).await.unwrap_or_default();
        assert!(said.contains(expected), "{expected}: {said}");
    }
}

#[tokio::test]
async fn keys_are_read_as_providers_publish_them() {
    let private = rcgen::KeyPair::generate_for(&rcgen::PKCS_RSA_SHA256).unwrap();
    let rsa = EncodingKey::from_rsa_der(&private.serialized_der()[PKCS8_HEAD..]);
    let mut signed_modulus = serde_json::to_value(Jwk::from_encoding_key(&rsa, Algorithm::RS256).unwrap()).unwrap();
    let modulus = URL_SAFE_NO_PAD.decode(signed_modulus["n"].as_str().unwrap()).unwrap();
    signed_modulus["n"] = URL_SAFE_NO_PAD.encode([&[0], &modulus[..]].concat()).into();
    signed_modulus["kid"] = "shared".into();
    let (signer, encrypter) = (Signer::new("shared"), Signer::new("other"));
    let mut for_encryption = encrypter.published();
    for_encryption["use"] = "enc".into();
    let world = World::new("");
    world.provider.publish("https://a", json!({"keys": [signed_modulus, signer.published(), for_encryption]}));

    let claims = json!({"sub": "worker", "permissions": ["billing:write"]});
    let header = Header { kid: Some("shared".to_owned()), ..Header::new(Algorithm::RS256) };
    let by_rsa = format!("Bearer {}", jsonwebtoken::encode(&header, &claims, &rsa).unwrap());
    assert_eq!(world.refusal(&by_rsa).await, None);
    assert_eq!(world.refusal(&signer.sign(claims.clone())).await, None);
    assert!(world.refusal(&encrypter.sign(claims)).await.unwrap().contains("which no key source has"));
}

#[tokio::test]
async fn keys_change_without_a_refused_token() {
    let world = World::new("audience: ''");
    let (old, new, second) = (Signer::new("old"), Signer::new("new"), Signer::new("second"));
    let token = |signer: &Signer| signer.sign(json!({"sub": "a", "permissions": ["billing:write"]}));
    world.provider.publish("https://a", json!({"keys": [old.published()]}));
    world.provider.publish("https://b", json!({"keys": [second.published()]}));
    assert_eq!((world.refusal(&token(&old)).await, world.refusal(&token(&second)).await), (None, None));
    assert_eq!(world.provider.reads(), 2);

    // The provider signs with a key that it has just published.
    world.provider.publish("https://a", json!({"keys": [old.published(), new.published()]}));
    world.clock.advance(Duration::from_secs(11));
    assert_eq!(world.refusal(&token(&new)).await, None);
    assert_eq!(world.provider.reads(), 4);

    // An unknown key does not trigger a refresh on every call.
    let stranger = Signer::new("stranger");
    for _ in 0..3 {
        assert!(world.refusal(&token(&stranger)).await.unwrap().contains("which no key source has"));
    }
    assert_eq!(world.provider.reads(), 4);

    // A failing or empty source keeps its previous keys.
    for broken in ["<html>502</html>", "{\"keys\": []}", "{\"issuer\": \"a\"}"] {
        world.provider.publish("https://a", broken);
        let (keys, _) = world.guard.keys().unwrap();
        let failures = keys.refresh(world.clock.now()).await;
        assert!(failures.len() == 1 && failures[0].starts_with("https://a: it "), "{failures:?}");
        assert_eq!(world.refusal(&token(&new)).await, None);
    }
    world.provider.publish("https://a", json!({"keys": [new.published()]}));
    assert_eq!(world.guard.keys().unwrap().0.refresh(world.clock.now()).await, Vec::<String>::new());
    assert!(world.refusal(&token(&old)).await.is_some());
}

#[tokio::test]
async fn the_issuer_is_checked_where_one_is_configured() {
    let signer = Signer::new("k1");
    for (keys, issuer, accepted) in [
        ("issuer: 'https://id.example/a'", json!("https://id.example/a"), true),
        ("issuer: 'https://id.example/a'", json!("https://id.example/a/"), false),
        ("issuer: 'https://id.example/a'", json!("https://id.example/A"), false),
        ("issuer: 'https://id.example/a'", json!(["https://id.example/a"]), false),
        ("issuer: 'https://id.example/a'", Value::Null, false),
        ("", json!("https://id.example/b"), true),
    ] {
        let world = World::new(keys);
        world.provider.publish("https://a", json!({"keys": [signer.published()]}));
        let said =
            world.refusal(&signer.sign(json!({"sub": "a", "iss": issuer, "permissions": ["billing:write"]}))).await;
        assert_eq!(said.is_none(), accepted, "{keys}, {issuer}: {said:?}");
        assert!(said.is_none_or(|said| said.contains("the token's issuer is")));
    }
}

#[tokio::test]
async fn the_external_authorizer_gets_credentials_only_by_name() {
    let sent = [
        ("authorization", "a"),
        ("grpcgateway-cookie", "b"),
        ("x-token", "c"),
        ("grpc-timeout", "1S"),
        ("traceparent", "d"),
        ("grpc-trace-bin", "e"),
        ("temporal-principal-name", "f"),
        ("client-name", "g"),
        ("x-team", "h"),
        ("x-team", "i"),
    ];
    for (keys, expected) in [
        ("", "client-name=g x-team=h,i"),
        ("headers: []", ""),
        ("headers: ['X-*', 'auth*']", "x-team=h,i"),
        ("headers: ['*', X-Token, traceparent]", "client-name=g traceparent=d x-team=h,i x-token=c"),
    ] {
        let text = format!(
            "global: {{authorization: {{authorizer: external, authHeaderName: X-Token, \
             external: {{address: 'http://127.0.0.1:1', {keys}}}}}}}"
        );
        let config = StaticConfig::read(&[&text]).0.global.authorization;
        let clock: Arc<dyn Clock> = Arc::new(ManualClock::new(Timestamp::EPOCH));
        let guard = Guard::new(&config, Own::default(), Arc::<Provider>::default(), &clock).unwrap().unwrap();
        let context =
            guard.context("::ffff:127.0.0.1".parse().ok(), sent.map(|(name, value)| (name, value.as_bytes())));
        let headers: Vec<String> = context.headers.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!((headers.join(" ").as_str(), context.address), (expected, Some([127, 0, 0, 1].into())), "{keys}");
    }
}
