//! Built-in plans, to run as they are or to use as templates.

/// The name and YAML text of each built-in plan.
pub const SAMPLES: [(&str, &str); 13] = [
    ("kill-nodes", include_str!("../../plans/kill-nodes.yaml")),
    ("kill-server", include_str!("../../plans/kill-server.yaml")),
    ("rolling-restart", include_str!("../../plans/rolling-restart.yaml")),
    ("partition", include_str!("../../plans/partition.yaml")),
    ("slow-network", include_str!("../../plans/slow-network.yaml")),
    ("database", include_str!("../../plans/database.yaml")),
    ("pooler", include_str!("../../plans/pooler.yaml")),
    ("lossy-failover", include_str!("../../plans/lossy-failover.yaml")),
    ("restore-drill", include_str!("../../plans/restore-drill.yaml")),
    ("full-disk", include_str!("../../plans/full-disk.yaml")),
    ("certificates", include_str!("../../plans/certificates.yaml")),
    ("clocks", include_str!("../../plans/clocks.yaml")),
    ("own-cluster", include_str!("../../plans/own-cluster.yaml")),
];

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use crate::cluster::Plan;

    #[test]
    fn all_built_in_plans_are_valid() {
        for (name, text) in super::SAMPLES {
            let plan = Plan::read(text).unwrap_or_else(|problem| panic!("{name}: {problem}"));
            assert!(!plan.is_calm());
            plan.fits(name == "own-cluster").unwrap();
        }
    }
}
