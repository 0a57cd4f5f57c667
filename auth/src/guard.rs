//! Combines a claim mapper and an authorizer, from the configuration or an embedding program.

use std::{
    fmt,
    net::IpAddr,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use perdure_config::{
    Cause, Problem,
    static_config::{Authorization, AuthorizationProvider as Provider, Item},
};
use perdure_kernel::{Clock, Timestamp};
use perdure_tls::{Certificate, ClientSide};

use crate::{
    AuthError, AuthInfo, Authorizer, CallContext, CallTarget, ClaimMapper, Claims, Decision, External, Fetch, Keys,
    Roles, Rules, Tokens, certificates::CertificateMapper, external::client_side, permissions::Permissions,
};

/// An embedding program's replacements for the built-in components.
#[derive(Clone, Default)]
pub struct Own {
    /// Its claim mapper.
    pub claim_mapper: Option<Arc<dyn ClaimMapper>>,
    /// Its authorizer.
    pub authorizer: Option<Arc<dyn Authorizer>>,
}

/// Authenticates and authorizes every call.
pub struct Guard {
    mapper: Arc<dyn ClaimMapper>,
    /// Without one, every caller with a valid token has full access.
    authorizer: Option<Arc<dyn Authorizer>>,
    token_header: String,
    extra_header: String,
    keys: Option<Arc<Keys>>,
    keys_refreshed: Duration,
    rules: Option<Arc<Rules>>,
    authorizer_tls: Option<Arc<ClientSide>>,
}

/// The remote end of a connection.
#[derive(Debug, Default)]
pub struct Visitor {
    certificate: Option<Certificate>,
    /// It connected through a cluster-internal listener.
    trusted: bool,
    known: Mutex<Option<CachedClaims>>,
}

/// The cached claims of the last call.
#[derive(Debug)]
struct CachedClaims {
    token: Option<String>,
    extra: Option<String>,
    until: Timestamp,
    claims: Arc<Claims>,
}

/// A denied call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The reason given to the client, usually none.
    pub reason: Option<String>,
    /// The cause, for the operator's log.
    pub cause: String,
    /// True if the call was denied because no decision could be made.
    pub failed: bool,
}

impl Refusal {
    fn failed(error: AuthError) -> Self {
        Self { reason: None, cause: error.0, failed: true }
    }
}

impl Visitor {
    /// A peer with its client certificate, if it presented one.
    pub fn new(certificate: Option<Certificate>) -> Self {
        Self { certificate, ..Self::default() }
    }

    /// A cluster-internal peer, which has full access.
    pub fn trusted() -> Self {
        Self { trusted: true, ..Self::default() }
    }

    /// Whether the peer has full access.
    pub fn is_trusted(&self) -> bool {
        self.trusted
    }
}

impl Guard {
    /// Builds the guard from the configuration and the embedder's components; `None` if authorization is off.
    ///
    /// # Errors
    ///
    /// A regular expression, a file or an address cannot be used.
    pub fn new(
        config: &Authorization,
        own: Own,
        fetch: Arc<dyn Fetch>,
        clock: &Arc<dyn Clock>,
    ) -> Result<Option<Self>, Problem> {
        let Own { claim_mapper, authorizer } = own;
        if claim_mapper.is_none() && authorizer.is_none() {
            if let Some(problem) = without_roles(config) {
                return Err(problem);
            }
            if config.authorizer.is_none() && config.claim_mapper.is_none() {
                return Ok(None);
            }
        }
        let mut keys = None;
        let mapper = match claim_mapper {
            Some(own) => own,
            None if config.claim_mapper.is_some() => {
                let sources = config.jwt_key_provider.key_source_uris.iter().filter(|source| !source.is_empty());
                let sources = sources.map(|source| source.value.clone()).collect();
                let found = keys.insert(Arc::new(Keys::new(sources, fetch)));
                Arc::new(Tokens::new(config, Arc::clone(found), Arc::clone(clock))?)
            }
            None => Arc::new(CertificateMapper) as Arc<dyn ClaimMapper>,
        };
        let (token_header, extra_header) =
            (config.auth_header_name.to_lowercase(), config.auth_extra_header_name.to_lowercase());
        let (mut rules, mut authorizer_tls) = (None, None);
        let authorizer = match (authorizer, *config.authorizer) {
            (Some(own), _) => Some(own),
            (None, None) => None,
            (None, Some(Provider::Default)) => Some(Arc::new(Roles) as Arc<dyn Authorizer>),
            (None, Some(Provider::Rules)) => Some(Arc::clone(rules.insert(read_rules(config)?)) as _),
            (None, Some(Provider::External)) => {
                let service = External::new(&config.external, Arc::clone(clock));
                let service = service.map_err(|why| wrong(config, &config.external.address, why))?;
                authorizer_tls = service.tls();
                Some(Arc::new(service.withholding(vec![token_header.clone(), extra_header.clone()])) as _)
            }
        };
        Ok(Some(Self {
            mapper,
            authorizer,
            token_header,
            extra_header,
            keys,
            keys_refreshed: *config.jwt_key_provider.refresh_interval,
            rules,
            authorizer_tls,
        }))
    }

    /// The keys that verify tokens, and their refresh interval; zero disables refreshing.
    pub fn keys(&self) -> Option<(&Arc<Keys>, Duration)> {
        self.keys.as_ref().map(|keys| (keys, self.keys_refreshed))
    }

    /// The name of the token header, in lower case.
    pub(crate) fn token_header(&self) -> &str {
        &self.token_header
    }

    /// The rules, whose file is to be reloaded.
    pub fn rules(&self) -> Option<&Arc<Rules>> {
        self.rules.as_ref()
    }

    /// TLS towards the external authorizer, whose files are to be reloaded.
    pub fn authorizer_tls(&self) -> Option<&Arc<ClientSide>> {
        self.authorizer_tls.as_ref()
    }

    /// The context of a call from `address`, with those of its headers that the authorizer reads. Names are in lower case.
    pub fn context<'a>(
        &self,
        address: Option<IpAddr>,
        headers: impl IntoIterator<Item = (&'a str, &'a [u8])>,
    ) -> CallContext {
        let is_read = |name| self.authorizer.as_ref().is_some_and(|authorizer| authorizer.reads_header(name));
        CallContext::new(address, headers.into_iter().filter(|(name, _)| is_read(*name)))
    }

    /// Authenticates a call. `header` looks up a request header by its lower-case name.
    ///
    /// # Errors
    ///
    /// The credentials are invalid.
    pub async fn claims<'a>(
        &self,
        visitor: &Visitor,
        header: impl Fn(&str) -> Option<&'a str>,
        now: Timestamp,
    ) -> Result<Option<Arc<Claims>>, Refusal> {
        let (token, extra) = (header(&self.token_header), header(&self.extra_header));
        if token.is_none() && visitor.certificate.is_none() && !self.mapper.maps_strangers() {
            return Ok(None);
        }
        let holds_for = self.mapper.holds_for();
        if !holds_for.is_zero()
            && let Some(known) = &*visitor.known.lock().unwrap_or_else(PoisonError::into_inner)
            && (known.token.as_deref(), known.extra.as_deref()) == (token, extra)
            && now < known.until
        {
            return Ok(Some(Arc::clone(&known.claims)));
        }
        let info = AuthInfo { token, extra, certificate: visitor.certificate.as_ref() };
        let claims = self.mapper.claims(&info).await.map_err(Refusal::failed)?;
        if !holds_for.is_zero() {
            let known = CachedClaims {
                token: token.map(str::to_owned),
                extra: extra.map(str::to_owned),
                until: now + holds_for,
                claims: Arc::clone(&claims),
            };
            *visitor.known.lock().unwrap_or_else(PoisonError::into_inner) = Some(known);
        }
        Ok(Some(claims))
    }

    /// Authorizes a call by a caller with these claims.
    ///
    /// # Errors
    ///
    /// The call is denied, or the authorizer failed.
    pub async fn decide(&self, claims: Option<&Claims>, target: &CallTarget<'_>) -> Result<(), Refusal> {
        self.decide_in_context(claims, target, &CallContext::default()).await
    }

    /// Like [`Guard::decide`], with the call's [context](Guard::context).
    ///
    /// # Errors
    ///
    /// As for [`Guard::decide`].
    pub async fn decide_in_context(
        &self,
        claims: Option<&Claims>,
        target: &CallTarget<'_>,
        context: &CallContext,
    ) -> Result<(), Refusal> {
        let Some(authorizer) = &self.authorizer else { return Ok(()) };
        match authorizer.decide_in_context(claims, target, context).await.map_err(Refusal::failed)? {
            Decision::Allow => Ok(()),
            Decision::Deny { reason } => {
                let who = claims.map_or("a stranger", |claims| match claims.subject.as_str() {
                    "" => "an unnamed caller",
                    subject => subject,
                });
                let place = if target.namespace.is_empty() { "the cluster" } else { target.namespace };
                Err(Refusal { reason, cause: format!("{who} may not call {} in {place}", target.api), failed: false })
            }
        }
    }
}

impl fmt::Debug for Guard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Guard")
    }
}

fn wrong(config: &Authorization, item: &Item<String>, text: String) -> Problem {
    Problem { at: item.place(&config.origin), cause: Cause::Contradiction(text) }
}

/// Reports a role-based authorizer without a claim mapper. Temporal allows every call in that case, although the
/// configuration appears to deny them all.
fn without_roles(config: &Authorization) -> Option<Problem> {
    (*config.authorizer == Some(Provider::Default) && config.claim_mapper.is_none()).then(|| {
        let key = config.origin.key("authorizer");
        let text =
            format!("{key} decides by roles, which no caller has without claimMapper; write claimMapper: default");
        Problem { at: config.authorizer.place(&config.origin), cause: Cause::Contradiction(text) }
    })
}

fn read_rules(config: &Authorization) -> Result<Arc<Rules>, Problem> {
    Rules::read(&config.rules_file).map(Arc::new).map_err(|text| wrong(config, &config.rules_file, text))
}

/// Validates what the configuration refers to: its regular expression, permissions, rules file and the external
/// authorizer's certificates.
pub fn check(config: &Authorization) -> Vec<Problem> {
    let permissions = Permissions::new(config).err();
    let rules = (*config.authorizer == Some(Provider::Rules) && !config.rules_file.is_empty())
        .then(|| read_rules(config).err())
        .flatten();
    let tls = (*config.authorizer == Some(Provider::External)).then(|| client_side(&config.external).err()).flatten();
    permissions.into_iter().chain(rules).chain(tls).chain(without_roles(config)).collect()
}
