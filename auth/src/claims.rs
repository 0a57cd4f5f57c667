//! A caller's identity and roles.

use std::{any::Any, collections::BTreeMap, fmt, ops::BitOr, sync::Arc};

use perdure_tls::Certificate;

use crate::{Access, access::Needed};

/// A set of roles, in one namespace or system-wide.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Role(u8);

impl Role {
    /// Nothing.
    pub const NONE: Self = Self(0);
    /// Nothing by itself: workers need [`Role::WRITER`], as with Temporal.
    pub const WORKER: Self = Self(1);
    /// Read-only access.
    pub const READER: Self = Self(2);
    /// Start and change executions, and work on them.
    pub const WRITER: Self = Self(4);
    /// Everything.
    pub const ADMIN: Self = Self(8);

    const NAMES: [(Self, &'static str); 4] =
        [(Self::READER, "reader"), (Self::WRITER, "writer"), (Self::WORKER, "worker"), (Self::ADMIN, "admin")];

    /// Whether the role is enough.
    pub fn allows(self, access: Access) -> bool {
        let least = match access {
            Access::Free => Self::NONE,
            Access::Read => Self::READER,
            Access::Write => Self::WRITER,
            Access::Admin => Self::ADMIN,
        };
        self.0 >= least.0
    }

    /// The names of the roles in this set.
    pub fn names(self) -> impl Iterator<Item = &'static str> {
        Self::NAMES.into_iter().filter(move |(role, _)| self.0 & role.0 != 0).map(|(_, name)| name)
    }
}

impl BitOr for Role {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl fmt::Debug for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names().collect::<Vec<_>>().join("+"))
    }
}

/// A caller's identity and roles.
#[derive(Clone, Debug, Default)]
pub struct Claims {
    /// The caller's name.
    pub subject: String,
    /// The system-wide role, which applies in every namespace and to cluster-level calls.
    pub system: Role,
    /// Roles by namespace name.
    pub namespaces: BTreeMap<String, Role>,
    /// The caller's groups.
    pub groups: Vec<String>,
    /// The names in the caller's certificate, common name first.
    pub certificate: Vec<String>,
    /// Custom data from an embedder's claim mapper for its authorizer.
    pub extensions: Option<Arc<dyn Any + Send + Sync>>,
}

impl Claims {
    /// Adds a certificate's names. The certificate also supplies the subject if no token did.
    pub(crate) fn show(&mut self, certificate: Option<&Certificate>) {
        let Some(certificate) = certificate else { return };
        let names = [&certificate.common_name].into_iter().chain(&certificate.names);
        self.certificate = names.filter(|name| !name.is_empty()).cloned().collect();
        if self.subject.is_empty() {
            self.subject.clone_from(&certificate.common_name);
        }
    }

    /// The effective role in a namespace.
    pub fn role_in(&self, namespace: &str) -> Role {
        self.system | self.namespaces.get(namespace).copied().unwrap_or_default()
    }

    /// Whether the roles are enough for a call about this namespace.
    pub(crate) fn allow(&self, needed: Needed, namespace: &str) -> bool {
        let role = if needed.of_cluster { self.system } else { self.role_in(namespace) };
        role.allows(needed.access)
    }
}
