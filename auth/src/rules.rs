//! `authorizer: rules`: decides by a file.

use std::{fmt, fs, sync::Arc};

use arc_swap::ArcSwap;
use async_trait::async_trait;
use perdure_config::{AccessRule, AccessRules, Problem, static_config::Item};

use crate::{Access, AuthError, Authorizer, CallTarget, Claims, Decision, needed, pattern::fits};

/// Decides by a file of allow rules, which can be reloaded.
pub struct Rules {
    path: String,
    current: ArcSwap<LoadedRules>,
}

struct LoadedRules {
    text: String,
    rules: AccessRules,
}

impl Rules {
    /// Reads the file.
    ///
    /// # Errors
    ///
    /// The file is unreadable or invalid. The text has one line per problem.
    pub fn read(path: &str) -> Result<Self, String> {
        let current = LoadedRules::read(path)?;
        Ok(Self { path: path.to_owned(), current: ArcSwap::from_pointee(current) })
    }

    /// Reloads the file, and returns whether it changed.
    ///
    /// # Errors
    ///
    /// As for [`Rules::read`]. The previous rules stay in effect.
    pub fn renew(&self) -> Result<bool, String> {
        let fresh = LoadedRules::read(&self.path)?;
        let changed = fresh.text != self.current.load().text;
        if changed {
            self.current.store(Arc::new(fresh));
        }
        Ok(changed)
    }

    /// The name or position of the rule that allows a call; `None` if no rule does.
    pub fn explain(&self, claims: Option<&Claims>, target: &CallTarget<'_>) -> Option<String> {
        let current = self.current.load();
        let mut rules = current.rules.rules.iter().enumerate();
        let (place, rule) = rules.find(|(_, rule)| allows(rule, claims, target))?;
        Some(if rule.name.is_empty() { format!("rule {}", place + 1) } else { format!("rule {:?}", rule.name.value) })
    }
}

impl LoadedRules {
    fn read(path: &str) -> Result<Self, String> {
        let unreadable = |error: &dyn fmt::Display| format!("the rules {path} cannot be read: {error}");
        let bytes = fs::read(path).map_err(|error| unreadable(&error))?;
        let text = perdure_config::decode(bytes).map_err(|error| unreadable(&error))?;
        let (rules, problems) = AccessRules::read(&text);
        if problems.is_empty() {
            return Ok(Self { text, rules });
        }
        let line = |Problem { at, cause }: &Problem| format!("{path}:{}:{}: {cause}", at.line, at.column);
        Err(problems.iter().map(line).collect::<Vec<_>>().join("\n"))
    }
}

impl fmt::Debug for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Rules({})", self.path)
    }
}

#[async_trait]
impl Authorizer for Rules {
    async fn decide(&self, claims: Option<&Claims>, target: &CallTarget<'_>) -> Result<Decision, AuthError> {
        let free = needed(target.api).is_some_and(|needed| needed.access == Access::Free);
        Ok(if free || self.explain(claims, target).is_some() { Decision::Allow } else { Decision::deny() })
    }
}

fn allows(rule: &AccessRule, claims: Option<&Claims>, target: &CallTarget<'_>) -> bool {
    any_matches(&rule.namespaces, target.namespace)
        && names(rule, target.api)
        && applies_to(rule, claims, target.namespace)
}

/// Whether the rule matches this RPC.
fn names(rule: &AccessRule, api: &str) -> bool {
    let Some(needed) = needed(api) else { return false };
    let (service, call) = api.rsplit_once('/').unwrap_or(("", api));
    rule.apis.iter().any(|given| match given.as_str() {
        "read" => needed.access <= Access::Read,
        "write" => needed.access <= Access::Write,
        "admin" | "*" => true,
        // Its RPCs share names with the public API's, but expose every namespace.
        _ if service.ends_with(".AdminService") => false,
        pattern => fits(pattern, call),
    })
}

/// Whether the rule matches this caller: it must match one entry of each selector that the rule sets.
fn applies_to(rule: &AccessRule, claims: Option<&Claims>, namespace: &str) -> bool {
    if *rule.anybody {
        return true;
    }
    let Some(claims) = claims.filter(|_| !rule.names_nobody()) else { return false };
    let role = claims.role_in(namespace);
    let has = |given: &[Item<String>], mut own: Box<dyn Iterator<Item = &str> + '_>| {
        given.is_empty() || own.any(|name| any_matches(given, name))
    };
    has(&rule.subjects, Box::new([claims.subject.as_str()].into_iter().filter(|subject| !subject.is_empty())))
        && has(&rule.groups, Box::new(claims.groups.iter().map(String::as_str)))
        && has(&rule.roles, Box::new(role.names()))
        && has(&rule.certificates, Box::new(claims.certificate.iter().map(String::as_str)))
}

fn any_matches(patterns: &[Item<String>], name: &str) -> bool {
    patterns.iter().any(|pattern| fits(pattern, name))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::collections::BTreeMap;

    use super::*;
    use crate::Role;

    const FILE: &str = "
rules:
  - {name: workers, certificates: ['*.workers.example'], apis: [write], namespaces: ['billing-*']}
  - {groups: [support], roles: [reader], apis: [read, TerminateWorkflowExecution], namespaces: ['*']}
  - {name: everybody, anybody: true, apis: [GetClusterInfo], namespaces: ['*']}
  - {subjects: [root], apis: [admin], namespaces: ['*']}
";

    fn allowed(rule: &str, api: &str) -> bool {
        let (rules, problems) = AccessRules::read(&format!("rules: [{{{rule}}}]"));
        assert!(problems.is_empty(), "{rule}: {problems:?}");
        let claims = Claims { subject: "a".to_owned(), groups: vec!["g".to_owned()], ..Claims::default() };
        allows(&rules.rules[0], Some(&claims), &CallTarget { api, namespace: "", request: &() })
    }

    #[test]
    fn an_empty_list_allows_nothing() {
        for (rule, expected) in [
            ("subjects: [a], groups: [g], apis: [read], namespaces: ['*']", true),
            ("subjects: [], groups: [g], apis: [read], namespaces: ['*']", false),
            ("subjects: null, groups: [g], apis: [read], namespaces: ['*']", false),
            ("subjects: [a], certificates: [], apis: [read], namespaces: ['*']", false),
            ("subjects: [], apis: [read], namespaces: ['*']", false),
            ("subjects: [a], apis: [], namespaces: ['*']", false),
            ("subjects: [a], apis: [read], namespaces: []", false),
        ] {
            assert_eq!(allowed(rule, "/a.v1.WorkflowService/DescribeNamespace"), expected, "{rule}");
        }
    }

    #[test]
    fn names_of_calls_do_not_open_the_admin_service() {
        for (apis, expected) in [("'Describe*'", false), ("write", false), ("admin", true), ("'*'", true)] {
            let rule = format!("subjects: [a], apis: [{apis}], namespaces: ['*']");
            assert!(allowed(&rule, "/a.v1.WorkflowService/DescribeNamespace"), "{apis}");
            assert_eq!(allowed(&rule, "/perdure.admin.v1.AdminService/DescribeShard"), expected, "{apis}");
        }
    }

    #[test]
    fn a_call_needs_a_rule() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), FILE).unwrap();
        let rules = Rules::read(file.path().to_str().unwrap()).unwrap();
        let worker = Claims { certificate: vec!["a.workers.example".to_owned()], ..Claims::default() };
        let namespaces = BTreeMap::from([("orders".to_owned(), Role::READER)]);
        let support = Claims { groups: vec!["support".to_owned()], namespaces, ..Claims::default() };
        let root = Claims { subject: "root".to_owned(), ..Claims::default() };
        for (claims, call, namespace, expected) in [
            (Some(&worker), "PollWorkflowTaskQueue", "billing-eu", Some("rule \"workers\"")),
            (Some(&worker), "DescribeNamespace", "billing-eu", Some("rule \"workers\"")),
            (Some(&worker), "PollWorkflowTaskQueue", "orders", None),
            (Some(&worker), "UpdateNamespace", "billing-eu", None),
            (Some(&support), "ListWorkflowExecutions", "orders", Some("rule 2")),
            (Some(&support), "TerminateWorkflowExecution", "orders", Some("rule 2")),
            (Some(&support), "ListWorkflowExecutions", "billing-eu", None),
            (None, "GetClusterInfo", "", Some("rule \"everybody\"")),
            (None, "ListNamespaces", "", None),
            (Some(&root), "RegisterNamespace", "new", Some("rule 4")),
            (Some(&root), "ListNamespaces", "", Some("rule 4")),
        ] {
            let api = format!("/temporal.api.workflowservice.v1.WorkflowService/{call}");
            let target = CallTarget { api: &api, namespace, request: &() };
            assert_eq!(rules.explain(claims, &target).as_deref(), expected, "{call} in {namespace:?}");
        }

        assert_eq!(rules.renew(), Ok(false));
        fs::write(file.path(), "rules: [{apis: [read]}]").unwrap();
        let problems = rules.renew().unwrap_err();
        assert!(problems.contains(":1:9: rules[0].namespaces is missing"), "{problems}");
        fs::write(file.path(), "rules: [{subjects: [nobody], apis: [read], namespaces: [a]}]").unwrap();
        assert_eq!(rules.renew(), Ok(true));
        let target = CallTarget { api: "/a.v1.WorkflowService/ListNamespaces", namespace: "", request: &() };
        assert_eq!(rules.explain(Some(&root), &target), None);
    }
}
