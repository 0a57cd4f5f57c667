//! Runs the workload against a real cluster: a temporary one made of processes of this program, or an existing one.
//!
//! A [`Plan`] describes the faults and the load. Only resources that were created here (`hosts`, `database`, `nodes`)
//! are touched, apart from an existing cluster that the user names. Events are printed as they happen and collected in
//! a [page](crate::page) at the end.

mod certificates;
mod clocks;
mod database;
mod drill;
mod faults;
mod hosts;
mod nodes;
pub mod plan;
mod pooler;
mod process;
mod run;
mod samples;
mod timeline;
mod wires;

pub use hosts::enter;
pub use plan::Plan;
pub use run::{Options, RunResult, TargetCluster, run};
pub use samples::SAMPLES;
pub use timeline::ProgressFn;

use std::rc::Rc;

use tokio::sync::Mutex;

/// A temporary cluster, created for a plan.
struct TemporaryCluster {
    hosts: hosts::NetworkNamespaces,
    /// Present if the plan expires certificates.
    certificates: Option<certificates::ClusterCertificates>,
    /// Present if the plan sets clocks.
    clocks: Option<clocks::Clocks>,
    /// Absent if the single node uses SQLite.
    database: Option<database::TestDatabase>,
    /// Held for the duration of a database fault.
    database_turn: Mutex<()>,
    /// In front of the database, if the plan has a fault for it.
    pooler: Option<pooler::Pooler>,
    /// Present if the plan has a restore drill.
    drill: Option<drill::Drill>,
    nodes: Vec<Rc<nodes::ClusterNode>>,
}
