//! The file that `authorizer: rules` decides by: who may call what in which namespace.

use perdure_api::RPCS;

use crate::{
    keys::nearest,
    node::Node,
    problem::{Cause, Position, Problem, Problems},
    static_config::{
        Item,
        read::{Reader, section},
    },
};

section! {
    /// Rules that each allow something. What none allows is refused.
    pub struct AccessRules {
        /// The rules.
        "rules" rules: Vec<AccessRule>,
    }
}

section! {
    /// Allows callers something. Of each kind of who is given, the caller must have one.
    pub struct AccessRule {
        /// What it is called in explanations.
        "name" name: Item<String>,
        /// Who calls, as tokens or certificates name them; patterns with `*`, as below.
        "subjects" subjects: Vec<Item<String>>,
        /// Groups that a token lists.
        "groups" groups: Vec<Item<String>>,
        /// Roles that the caller has in the namespace: `reader`, `writer`, `worker`, `admin`.
        "roles" roles: Vec<Item<String>>,
        /// Names in the client's certificate.
        "certificates" certificates: Vec<Item<String>>,
        /// Everybody, also without a token or a certificate.
        "anybody" anybody: Item<bool>,
        /// Calls by name, such as `StartWorkflowExecution` or `Describe*`, or all that `read`, `write` or `admin`.
        "apis" apis: Vec<Item<String>>,
        /// Namespaces. `*` is all of them, and what belongs to none.
        "namespaces" namespaces: Vec<Item<String>>,
    }
}

/// Kinds of calls that a rule may name in place of calls. `write` has `read` in it, `admin` everything.
pub const ACCESS: [&str; 3] = ["read", "write", "admin"];

/// Roles that a caller may have.
const ROLES: [&str; 4] = ["reader", "writer", "worker", "admin"];

impl AccessRules {
    /// Reads a file, and tells everything that is wrong with it.
    pub fn read(text: &str) -> (Self, Vec<Problem>) {
        let (mut rules, mut reader) = (Self::default(), Reader::default());
        if let Some(node) = Node::parse(text, 0, &mut reader.problems) {
            reader.file(&mut rules, &node);
            rules.check(&mut reader.problems);
        }
        (rules, reader.problems.into_sorted())
    }

    fn check(&self, problems: &mut Problems) {
        if self.rules.is_empty() && !self.origin.refused {
            problems.missing(Position::default(), "rules", "a list of rules; without one nobody may do anything");
        }
        self.rules.iter().for_each(|rule| rule.check(problems));
    }
}

impl AccessRule {
    /// Whether a list of callers is written and empty, as after its last entry was removed. Nobody is in it, so the rule
    /// allows nothing.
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
            let write = "subjects, groups, roles or certificates; anybody: true lets everybody in";
            problems.missing(self.origin.at, format!("{path}: who is meant"), write);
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
            // Refusing a file whose last entry was removed would leave the former, wider one in force.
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
        if RPCS.iter().any(|(_, name)| *name == api.as_str()) {
            return;
        }
        let names: Vec<&'static str> = RPCS.iter().map(|(_, name)| *name).collect();
        let meant = nearest(api, &names).map(|name| format!("; did you mean {name}?"));
        problems.contradiction(
            api.place(&self.origin),
            format!("{} names {:?}, which is no call{}", self.origin.key("apis"), api.value, meant.unwrap_or_default()),
        );
    }
}
