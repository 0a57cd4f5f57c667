//! The rules file of `authorizer: rules`: which callers may call which APIs in which namespaces.

use perdure_api::RPCS;

use crate::{
    keys::nearest,
    node::YamlNode,
    problem::{Cause, Position, Problem, Problems},
    static_config::{
        Item,
        read::{ConfigReader, section},
    },
};

section! {
    /// A list of allow rules. A call that no rule allows is denied.
    pub struct AccessRules {
        /// The rules.
        "rules" rules: Vec<AccessRule>,
    }
}

section! {
    /// An allow rule. The caller must match one entry in each of the caller lists that are set.
    pub struct AccessRule {
        /// The rule's name in explanations of decisions.
        "name" name: Item<String>,
        /// Caller identities from tokens or certificates. Here and below, `*` is a wildcard.
        "subjects" subjects: Vec<Item<String>>,
        /// Groups that a token lists.
        "groups" groups: Vec<Item<String>>,
        /// Roles that the caller has in the namespace: `reader`, `writer`, `worker`, `admin`.
        "roles" roles: Vec<Item<String>>,
        /// Names in the client's certificate.
        "certificates" certificates: Vec<Item<String>>,
        /// Matches every caller, even one without a token or certificate.
        "anybody" anybody: Item<bool>,
        /// API names such as `StartWorkflowExecution` or `Describe*`, or the access levels `read`, `write` and `admin`.
        "apis" apis: Vec<Item<String>>,
        /// Namespaces. `*` matches all of them, and calls that have no namespace.
        "namespaces" namespaces: Vec<Item<String>>,
    }
}

/// Access levels that a rule may list instead of API names. `write` includes `read`, and `admin` includes everything.
pub const ACCESS: [&str; 3] = ["read", "write", "admin"];

/// Roles that a caller may have.
const ROLES: [&str; 4] = ["reader", "writer", "worker", "admin"];

impl AccessRules {
    /// Parses a rules file and reports all its problems.
    pub fn read(text: &str) -> (Self, Vec<Problem>) {
        let (mut rules, mut reader) = (Self::default(), ConfigReader::default());
        if let Some(node) = YamlNode::parse(text, 0, &mut reader.problems) {
            reader.file(&mut rules, &node);
            rules.check(&mut reader.problems);
        }
        (rules, reader.problems.into_sorted())
    }

    fn check(&self, problems: &mut Problems) {
        if self.rules.is_empty() && !self.origin.refused {
            problems.missing(Position::default(), "rules", "a list of rules; without one every call is denied");
        }
        self.rules.iter().for_each(|rule| rule.check(problems));
    }
}

impl AccessRule {
    /// True if a caller list is present but empty, for example after its last entry was removed. Such a rule allows
    /// nothing.
    pub fn names_nobody(&self) -> bool {
        ["subjects", "groups", "roles", "certificates"].into_iter().any(|key| self.is_emptied(key))
    }

    fn is_emptied(&self, key: &str) -> bool {
        self.origin.empty.iter().any(|empty| empty == key)
    }

    fn check(&self, problems: &mut Problems) {
        let path = &self.origin.path;
        let who = [&self.subjects, &self.groups, &self.roles, &self.certificates];
        let named = who.iter().any(|names| !names.is_empty()) || self.names_nobody();
        if !named && !*self.anybody {
            let write = "subjects, groups, roles or certificates; anybody: true allows every caller";
            problems.missing(self.origin.at, format!("{path}: the list of callers"), write);
        }
        if named && *self.anybody {
            problems.contradiction(
                self.anybody.place(&self.origin),
                format!("{path}.anybody and the callers that the rule names exclude each other; remove one of them"),
            );
        }
        for (names, key, write) in [
            (&self.apis, "apis", "a list such as [read, StartWorkflowExecution]"),
            (&self.namespaces, "namespaces", "a list such as [billing, 'orders-*'], or ['*'] for all"),
        ] {
            // Rejecting a file whose last entry was removed would leave the previous, more permissive one in effect.
            if names.is_empty() && !self.is_emptied(key) {
                problems.missing(self.origin.at, self.origin.key(key), write);
            }
        }
        for role in self.roles.iter().filter(|role| !ROLES.contains(&role.as_str())) {
            let (key, takes) = (self.origin.key("roles"), ROLES.join(", "));
            problems.add(role.place(&self.origin), Cause::Value { key, takes, given: format!("{:?}", role.value) });
        }
        for api in self.apis.iter().filter(|api| !api.contains('*') && !ACCESS.contains(&api.as_str())) {
            self.check_api(api, problems);
        }
    }

    fn check_api(&self, api: &Item<String>, problems: &mut Problems) {
        let names: Vec<&'static str> =
            RPCS.iter().map(|(_, name)| *name).chain(perdure_kernel::actor_api::RPCS).collect();
        if names.contains(&api.as_str()) {
            return;
        }
        let meant = nearest(api, &names).map(|name| format!("; did you mean {name}?"));
        problems.contradiction(
            api.place(&self.origin),
            format!(
                "{} names {:?}, which is not an API method{}",
                self.origin.key("apis"),
                api.value,
                meant.unwrap_or_default()
            ),
        );
    }
}
