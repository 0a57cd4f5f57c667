//! Why a dynamic configuration key of Temporal has no effect here.

/// Lower-case fragments of key names, and the reason for keys that contain one. The first match wins.
const REASONS: &[(&[&str], &str)] = &[
    (
        &["namespacemaxqps"],
        "one commit holds the changes of many namespaces; limit a namespace with frontend.namespaceRPS",
    ),
    (
        &["replicat", "standby", "xdc", "autoforwarding", "minretentionglobal", "migrationtask"],
        "this server has no replication between clusters",
    ),
    (&["nexus", "limit.endpoint"], "this server has no Nexus operations"),
    (
        &["deployment", "versioning", "buildid", "reachability", ".wv.", "maxversions", "targetversion"],
        "this server has no worker versioning",
    ),
    (
        &["history.rps", "history.namespacerps", "matching.rps", "matching.namespacerps", "internal-frontend."],
        "only frontends limit requests; see frontend.rps and frontend.namespaceRPS",
    ),
    (&["businessidreuse"], "see history.enableWorkflowIdReuseStartTimeValidation for a limit per workflow id"),
    (&["shutdowndrainduration"], "a stopping node hands its shards and task queues over, and needs no fixed wait"),
    (&["enablefairness", "usenewmatcher", "autoenablev2"], "priorities and fairness are always on"),
    (&["maxcallbacksper"], "callback.maxPerExecution is the limit"),
    (&["request.timeout", "circuitbreaker"], "the timeout and the circuit breaker of callbacks are fixed"),
    (&[".warn"], "this server enforces the .error limits and logs no warning before them"),
    (&["metrics."], "the labels of this server's metrics are fixed"),
];

/// The reason, as the end of a sentence.
pub(crate) fn reason(key: &str) -> &'static str {
    let key = key.to_ascii_lowercase();
    let found = REASONS.iter().find(|(fragments, _)| fragments.iter().any(|fragment| key.contains(fragment)));
    found.map_or("this server does not act on it", |(_, reason)| reason)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{keys::known_keys, served};

    #[test]
    fn every_fragment_explains_a_key() {
        let unserved =
            known_keys().filter(|key| served::slot(key.name).or(served::fixed(key.name).and(Some(0))).is_none());
        let unserved: Vec<_> = unserved.map(|key| key.name).collect();
        for (fragments, why) in REASONS {
            for fragment in *fragments {
                let explained = |key: &&str| key.to_ascii_lowercase().contains(fragment) && reason(key) == *why;
                assert!(unserved.iter().any(explained), "{fragment}");
            }
        }
    }
}
