//! The access level that each RPC requires, as in Temporal's default authorizer.

use std::{collections::HashMap, sync::LazyLock};

/// Access levels, from lowest to highest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// Requires no role.
    Free,
    /// Reads.
    Read,
    /// Changes executions.
    Write,
    /// Changes namespaces or the cluster.
    Admin,
}

/// The permission that a call requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Needed {
    /// The access level.
    pub access: Access,
    /// Whether it requires a system-wide role rather than a namespace role.
    pub of_cluster: bool,
}

static TABLE: LazyLock<HashMap<&'static str, Needed>> = LazyLock::new(|| {
    let lines = include_str!("access.tsv").lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(row).collect()
});

fn row(line: &'static str) -> Option<(&'static str, Needed)> {
    let mut cells = line.split('\t');
    let (api, scope) = (cells.next()?, cells.next()?);
    let access = match cells.next()? {
        "free" => Access::Free,
        "read" => Access::Read,
        "write" => Access::Write,
        _ => Access::Admin,
    };
    Some((api, Needed { access, of_cluster: scope != "namespace" }))
}

/// The requirement of a method, by its full name; `None` if no role allows it. Cluster-internal services require a
/// system administrator.
pub fn needed(api: &str) -> Option<Needed> {
    let name = api.rsplit_once('.').map_or(api, |(_package, name)| name);
    if let Some(needed) = TABLE.get(name) {
        return Some(*needed);
    }
    match name.split_once('/')? {
        ("Health", _) => Some(Needed { access: Access::Free, of_cluster: true }),
        ("AdminService" | "ServerReflection", _) => Some(Needed { access: Access::Admin, of_cluster: true }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use perdure_proto::RPCS;

    use super::*;

    #[test]
    fn every_call_has_its_row() {
        let missing: Vec<_> =
            RPCS.iter().filter(|(service, rpc)| needed(&format!("/a.v1.{service}/{rpc}")).is_none()).collect();
        assert!(missing.is_empty(), "access.tsv has no row for {missing:?}");
        for rpc in perdure_kernel::actor_api::RPCS {
            let access =
                if rpc.starts_with("Describe") || rpc.starts_with("List") { Access::Read } else { Access::Write };
            assert_eq!(needed(&format!("/a.v1.ActorService/{rpc}")), Some(Needed { access, of_cluster: false }));
        }
        let own = needed("/perdure.admin.v1.AdminService/DescribeShard");
        assert_eq!(own, Some(Needed { access: Access::Admin, of_cluster: true }));
        assert_eq!(needed("/elsewhere.v1.Service/Call"), None);
    }
}
