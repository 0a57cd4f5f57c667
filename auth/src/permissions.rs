//! From the claims of a token to roles. Pure.

use std::collections::BTreeMap;

use perdure_config::{Cause, Problem, static_config::Authorization};
use regex::Regex;
use serde_json::Value;

use crate::{AuthError, Claims, Role};

/// The namespace that stands for all of them in permissions.
const SYSTEM: &str = "temporal-system";

/// How permissions are found in a token, and what they mean.
#[derive(Debug)]
pub(crate) struct Permissions {
    permissions_claim: String,
    subject_claim: String,
    groups_claim: String,
    form: Option<Regex>,
    of_groups: BTreeMap<String, Vec<String>>,
}

impl Permissions {
    /// Builds the mapping from the configuration.
    pub(crate) fn new(config: &Authorization) -> Result<Self, Problem> {
        let text = |item: &str, usual: &str| if item.is_empty() { usual.to_owned() } else { item.to_owned() };
        let of_groups = config.group_permissions.iter();
        let permissions = Self {
            permissions_claim: text(&config.permissions_claim_name, "permissions"),
            subject_claim: text(&config.subject_claim_name, "sub"),
            groups_claim: text(&config.groups_claim_name, "groups"),
            form: form(config)?,
            of_groups: of_groups.map(|(group, given)| (group.clone(), texts(given))).collect(),
        };
        for (group, given) in &config.group_permissions {
            for entry in given {
                if permissions.role(entry).is_none() {
                    let key = config.origin.key("groupPermissions");
                    let text = format!(
                        "{key}.{group} has {:?}, which is not a permission; write namespace:role, such as \
                         billing:write, or {SYSTEM}:read for all namespaces",
                        entry.value
                    );
                    return Err(Problem { at: entry.place(&config.origin), cause: Cause::Contradiction(text) });
                }
            }
        }
        Ok(permissions)
    }

    /// Maps a token's payload to claims.
    pub(crate) fn claims(&self, token: &Value) -> Result<Claims, AuthError> {
        let subject = claim(token, &self.subject_claim).and_then(Value::as_str).filter(|subject| !subject.is_empty());
        let subject = subject.ok_or_else(|| AuthError(format!("the token has no claim {}", self.subject_claim)))?;
        let groups = names(claim(token, &self.groups_claim));
        let mut claims = Claims { subject: subject.to_owned(), groups, ..Claims::default() };
        let own = entries(claim(token, &self.permissions_claim));
        let of_groups = claims.groups.iter().filter_map(|group| self.of_groups.get(group)).flatten();
        let permissions: Vec<(String, Role)> =
            own.iter().chain(of_groups).filter_map(|entry| self.role(entry)).collect();
        for (namespace, role) in permissions {
            let known =
                if namespace == SYSTEM { &mut claims.system } else { claims.namespaces.entry(namespace).or_default() };
            *known = *known | role;
        }
        Ok(claims)
    }

    /// Parses one permission. Returns `None` for other formats, because identity providers mix in unrelated entries.
    fn role(&self, entry: &str) -> Option<(String, Role)> {
        let (namespace, role) = match &self.form {
            Some(form) => {
                let found = form.captures(entry)?;
                (found.name("namespace")?.as_str(), found.name("role")?.as_str())
            }
            None => entry.split_once(':')?,
        };
        let role = match role.to_lowercase().as_str() {
            "read" => Role::READER,
            "write" => Role::WRITER,
            "worker" => Role::WORKER,
            "admin" => Role::ADMIN,
            _ => return None,
        };
        // An empty namespace would match cluster-level calls.
        (!namespace.is_empty()).then(|| (namespace.to_owned(), role))
    }
}

fn texts(items: &[perdure_config::static_config::Item<String>]) -> Vec<String> {
    items.iter().map(|item| item.value.clone()).collect()
}

fn form(config: &Authorization) -> Result<Option<Regex>, Problem> {
    let given = &config.permissions_regex;
    if given.is_empty() {
        return Ok(None);
    }
    let key = config.origin.key("permissionsRegex");
    let wrong = |text: String| Problem { at: given.place(&config.origin), cause: Cause::Contradiction(text) };
    // The last line of the text says what is wrong, those before it show where.
    let last = |error: regex::Error| error.to_string().lines().last().unwrap_or_default().trim().to_owned();
    let form =
        Regex::new(given).map_err(|error| wrong(format!("{key} is not a regular expression: {}", last(error))))?;
    for group in ["namespace", "role"] {
        if !form.capture_names().flatten().any(|name| name == group) {
            return Err(wrong(format!("{key} has no group {group}; write (?P<{group}>...) around what stands for it")));
        }
    }
    Ok(Some(form))
}

/// Finds a claim by its name or dotted path. Names may themselves contain dots.
fn claim<'a>(token: &'a Value, path: &str) -> Option<&'a Value> {
    token
        .get(path)
        .or_else(|| path.match_indices('.').find_map(|(dot, _)| claim(token.get(&path[..dot])?, &path[dot + 1..])))
}

/// A list of names, or one name. Group names may contain spaces and commas, so they are not split.
fn names(claim: Option<&Value>) -> Vec<String> {
    match claim {
        Some(Value::Array(items)) => items.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
        Some(Value::String(name)) if !name.is_empty() => vec![name.clone()],
        _ => Vec::new(),
    }
}

/// A list of permissions, or one string separated by spaces or commas, like the `scope` claim.
fn entries(claim: Option<&Value>) -> Vec<String> {
    match claim {
        Some(Value::String(text)) => {
            text.split([' ', ',']).filter(|entry| !entry.is_empty()).map(str::to_owned).collect()
        }
        list => names(list),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use perdure_config::static_config::StaticConfig;
    use serde_json::json;

    use super::*;

    fn permissions(keys: &str) -> Result<Permissions, String> {
        let (config, _) = StaticConfig::read(&[&format!("global: {{authorization: {{{keys}}}}}")]);
        Permissions::new(&config.global.authorization).map_err(|problem| problem.cause.to_string())
    }

    fn shown(keys: &str, token: Value) -> String {
        match permissions(keys).unwrap().claims(&token) {
            Ok(claims) => format!("{} {:?} {:?}", claims.subject, claims.system, claims.namespaces),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn permissions_are_found_where_providers_put_them() {
        for (keys, token, expected) in [
            (
                "",
                json!({"sub": "a", "permissions": ["b:read", "b:Write", "c:admin"]}),
                "a  {\"b\": reader+writer, \"c\": admin}",
            ),
            ("", json!({"sub": "a", "permissions": ["temporal-system:read", "b:worker"]}), "a reader {\"b\": worker}"),
            // One text, in place of a list.
            ("", json!({"sub": "a", "permissions": "b:read c:read"}), "a  {\"b\": reader, \"c\": reader}"),
            ("", json!({"sub": "a", "permissions": ["profile", ":admin", "b:boss", 7]}), "a  {}"),
            ("", json!({"sub": "a"}), "a  {}"),
            ("", json!({"permissions": ["b:read"]}), "the token has no claim sub"),
            ("subjectClaimName: client_id", json!({"client_id": "a"}), "a  {}"),
            (
                "permissionsClaimName: realm_access.roles",
                json!({"sub": "a", "realm_access": {"roles": ["b:read"]}}),
                "a  {\"b\": reader}",
            ),
            (
                "permissionsClaimName: 'https://a.example/roles'",
                json!({"sub": "a", "https://a.example/roles": ["b:read"]}),
                "a  {\"b\": reader}",
            ),
            (
                "permissionsRegex: '^temporal-(?P<role>\\w+)@(?P<namespace>.+)$'",
                json!({"sub": "a", "permissions": ["temporal-write@b", "b:read"]}),
                "a  {\"b\": writer}",
            ),
            (
                "groupsClaimName: memberOf, groupPermissions: {finance: [billing:write], all: [temporal-system:read]}",
                json!({"sub": "a", "memberOf": ["finance", "all", "other"], "permissions": ["billing:read"]}),
                "a reader {\"billing\": reader+writer}",
            ),
        ] {
            assert_eq!(shown(keys, token.clone()), expected, "{keys} {token}");
        }
    }

    #[test]
    fn one_text_is_one_group() {
        let keys = "groupPermissions: {Admins: [b:admin], Former Admins: [b:read]}";
        for (groups, expected) in
            [("Admins", "a  {\"b\": admin}"), ("Former Admins", "a  {\"b\": reader}"), ("Guests,Admins", "a  {}")]
        {
            assert_eq!(shown(keys, json!({"sub": "a", "groups": groups})), expected, "{groups}");
        }
    }

    #[test]
    fn what_would_grant_nothing_is_refused() {
        for (keys, expected) in [
            (
                "permissionsRegex: '(?P<namespace>.*'",
                "permissionsRegex is not a regular expression: error: unclosed group",
            ),
            ("permissionsRegex: '(?P<role>.*)'", "permissionsRegex has no group namespace"),
            ("groupPermissions: {a: [billing]}", "groupPermissions.a has \"billing\", which is not a permission"),
        ] {
            let error = permissions(keys).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
