//! Explains the authorization decision for a hypothetical call.

use std::net::IpAddr;

use perdure_kernel::Timestamp;
use perdure_kernel::actor_api;
use perdure_proto::RPCS;

use crate::{Access, CallTarget, Claims, Guard, Visitor, needed};

/// A decision and its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// Whether the call would be allowed.
    pub allowed: bool,
    /// The caller's identity and the reason for the decision.
    pub text: String,
}

/// The full method name of an RPC.
///
/// # Errors
///
/// No RPC has this name.
pub fn method(name: &str) -> Result<String, String> {
    if name.starts_with('/') {
        return Ok(name.to_owned());
    }
    if let Some(rpc) = actor_api::RPCS.iter().find(|rpc| rpc.eq_ignore_ascii_case(name)) {
        return Ok(format!("/{}/{rpc}", actor_api::SERVICE));
    }
    let found = RPCS.iter().find(|(_, rpc)| rpc.eq_ignore_ascii_case(name));
    let (service, rpc) = found
        .ok_or_else(|| format!("there is no call {name:?}; `temporal` names them, such as StartWorkflowExecution"))?;
    Ok(format!("/temporal.api.{}.v1.{service}/{rpc}", service.to_lowercase()))
}

/// Decides as for a call with this token, from this address and with these headers, whose names are in lower case.
pub async fn explained(
    guard: &Guard,
    visitor: &Visitor,
    token: Option<&str>,
    (address, headers): (Option<IpAddr>, &[(String, String)]),
    target: &CallTarget<'_>,
    now: Timestamp,
) -> Explanation {
    let headers = headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let headers: Vec<_> = token.map(|token| (guard.token_header(), token)).into_iter().chain(headers).collect();
    let header = |name: &str| headers.iter().find(|(given, _)| *given == name).map(|(_, value)| *value);
    let context = guard.context(address, headers.iter().map(|(name, value)| (*name, value.as_bytes())));
    let claims = match guard.claims(visitor, header, now).await {
        Ok(claims) => claims,
        Err(refusal) => return Explanation { allowed: false, text: format!("refused: {}", refusal.cause) },
    };
    let who = claims
        .as_deref()
        .map_or_else(|| "an anonymous caller, without token or certificate".to_owned(), |it| who(it, target));
    let decision = guard.decide_in_context(claims.as_deref(), target, &context).await;
    let why = match (&decision, guard.rules()) {
        (Err(refusal), _) if refusal.failed => refusal.cause.clone(),
        (_, Some(rules)) => match rules.explain(claims.as_deref(), target) {
            Some(rule) => format!("{rule} allows it"),
            None if decision.is_ok() => "any caller may call it".to_owned(),
            None => "no rule allows it".to_owned(),
        },
        _ => need(target),
    };
    let verdict = if decision.is_ok() { "allowed" } else { "refused" };
    Explanation { allowed: decision.is_ok(), text: format!("{who}\n{verdict}: {why}") }
}

fn who(claims: &Claims, target: &CallTarget<'_>) -> String {
    let list = |what: &str, names: &[String]| match names {
        [] => String::new(),
        names => format!("; {what} {}", names.join(", ")),
    };
    let roles: Vec<&str> = claims.role_in(target.namespace).names().collect();
    let roles = if roles.is_empty() { "no role".to_owned() } else { roles.join(" and ") };
    let place = if target.namespace.is_empty() { "the cluster" } else { target.namespace };
    let subject = if claims.subject.is_empty() { "an unnamed caller" } else { &claims.subject };
    format!(
        "{subject}: {roles} in {place}{}{}",
        list("groups", &claims.groups),
        list("certificate", &claims.certificate)
    )
}

fn need(target: &CallTarget<'_>) -> String {
    let Some(needed) = needed(target.api) else { return "no caller may call it".to_owned() };
    let role = match needed.access {
        Access::Free => return "any caller may call it".to_owned(),
        Access::Read => "reader",
        Access::Write => "writer",
        Access::Admin => "admin",
    };
    let place = if needed.of_cluster || target.namespace.is_empty() {
        "the whole cluster (temporal-system)"
    } else {
        target.namespace
    };
    format!("it requires the role {role} in {place}")
}
