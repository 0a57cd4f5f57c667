//! `claimMapper: default`: verifies JSON Web Tokens (JWTs).

use std::{fmt, sync::Arc, time::Duration};

use async_trait::async_trait;
use jsonwebtoken::{Algorithm, AlgorithmFamily, Validation};
use perdure_config::{Problem, static_config::Authorization};
use perdure_kernel::{Clock, Timestamp};
use serde_json::Value;

use crate::{AuthError, AuthInfo, ClaimMapper, Claims, Keys, permissions::Permissions};

/// The allowed clock skew of identity providers.
const LEEWAY: Duration = Duration::from_secs(60);

/// How long a verified token is cached on its connection.
const BELIEVED: Duration = Duration::from_secs(10);

/// Verifies tokens signed by an identity provider.
pub struct Tokens {
    permissions: Permissions,
    audience: String,
    issuer: String,
    keys: Arc<Keys>,
    clock: Arc<dyn Clock>,
}

impl Tokens {
    /// Tokens signed with one of the keys, with the audience and the issuer that `config` requires, if any.
    pub(crate) fn new(config: &Authorization, keys: Arc<Keys>, clock: Arc<dyn Clock>) -> Result<Self, Problem> {
        let (audience, issuer) = (config.audience.value.clone(), config.issuer().value);
        Ok(Self { permissions: Permissions::new(config)?, audience, issuer, keys, clock })
    }

    async fn read(&self, header: &str) -> Result<Claims, AuthError> {
        let refused = |why: &str| Err(AuthError(why.to_owned()));
        let Some((_, token)) = header.split_once(' ').filter(|(word, _)| word.eq_ignore_ascii_case("bearer")) else {
            return refused("the header of the token is not of the form `Bearer TOKEN`");
        };
        let now = self.clock.time_of_day();
        let wrong = |error: jsonwebtoken::errors::Error| AuthError(format!("the token cannot be used: {error}"));
        let head = jsonwebtoken::decode_header(token).map_err(wrong)?;
        let Some(id) = head.kid else { return refused("the token does not name its key (kid)") };
        let Some(key) = self.keys.find(&id, head.alg.family(), now).await else {
            return Err(AuthError(format!("the token is signed with the key {id:?}, which no key source has")));
        };
        // Reject HMAC: a published key is not a secret.
        if head.alg.family() == AlgorithmFamily::Hmac {
            return refused("the token is signed with a secret in place of a key");
        }
        let token: Value = jsonwebtoken::decode(token, &key, &signature_alone(head.alg)).map_err(wrong)?.claims;
        in_time(&token, now)?;
        if !self.audience.is_empty() && !is_for(&token, &self.audience) {
            return Err(AuthError(format!("the token is not for the audience {:?}", self.audience)));
        }
        // Compared exactly, as RFC 7519 demands. The claim is logged because a trailing slash is the usual difference.
        let issuer = token.get("iss").and_then(Value::as_str).unwrap_or_default();
        if !self.issuer.is_empty() && issuer != self.issuer {
            return Err(AuthError(format!("the token's issuer is {issuer:?}, not {:?}", self.issuer)));
        }
        self.permissions.claims(&token)
    }
}

impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Tokens({:?})", self.keys)
    }
}

#[async_trait]
impl ClaimMapper for Tokens {
    async fn claims(&self, info: &AuthInfo<'_>) -> Result<Arc<Claims>, AuthError> {
        let mut claims = match info.token {
            Some(header) if !header.is_empty() => self.read(header).await?,
            Some(_) | None => Claims::default(),
        };
        claims.show(info.certificate);
        Ok(Arc::new(claims))
    }

    fn holds_for(&self) -> Duration {
        BELIEVED
    }
}

/// Makes the library check only the signature. Times and audience are checked here, because Temporal's rules differ
/// from the library's and the clock is injected.
fn signature_alone(algorithm: Algorithm) -> Validation {
    let mut validation = Validation::new(algorithm);
    validation.required_spec_claims.clear();
    validation.validate_exp = false;
    validation.validate_nbf = false;
    validation.validate_aud = false;
    validation
}

fn in_time(token: &Value, now: Timestamp) -> Result<(), AuthError> {
    let now = now.as_nanos() as f64 / 1e9;
    let leeway = LEEWAY.as_secs_f64();
    let time = |name| match token.get(name) {
        None | Some(Value::Null) => Ok(None),
        Some(value) => {
            value.as_f64().map(Some).ok_or_else(|| AuthError(format!("the token's claim {name} is not a timestamp")))
        }
    };
    if time("exp")?.is_some_and(|until| until + leeway < now) {
        return Err(AuthError("the token has expired".to_owned()));
    }
    for name in ["nbf", "iat"] {
        if time(name)?.is_some_and(|from| from - leeway > now) {
            return Err(AuthError(format!("the token is not valid yet ({name}); check for clock skew")));
        }
    }
    Ok(())
}

fn is_for(token: &Value, audience: &str) -> bool {
    match token.get("aud") {
        Some(Value::String(one)) => one == audience,
        Some(Value::Array(all)) => all.iter().any(|one| one == audience),
        _ => false,
    }
}
