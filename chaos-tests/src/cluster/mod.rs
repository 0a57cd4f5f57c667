//! The same workload on a real cluster: processes of this program that are started for it, or a cluster of the user's.
//!
//! A [`Plan`] is data: what befalls the cluster and what it has to do meanwhile. Nothing is touched that was not started
//! here (`hosts`, `database`, `nodes`), but for the cluster that its owner names. What happens is told at once and is a
//! [page](crate::page) at the end.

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
mod story;
mod wires;

pub use hosts::enter;
pub use plan::Plan;
pub use run::{Cluster, Ended, Options, run};
pub use samples::SAMPLES;
pub use story::Say;

use std::rc::Rc;

use tokio::sync::Mutex;

/// A cluster that was made for a plan.
struct Own {
    hosts: hosts::Hosts,
    /// If the plan has to do with them.
    certificates: Option<certificates::Certificates>,
    /// Likewise.
    clocks: Option<clocks::Clocks>,
    /// Unless its one node has a file.
    database: Option<database::Database>,
    /// Whoever does something to the database has it for that time.
    database_turn: Mutex<()>,
    /// In front of the database, if the plan has a fault for it.
    pooler: Option<pooler::Pooler>,
    /// Likewise.
    drill: Option<drill::Drill>,
    nodes: Vec<Rc<nodes::Node>>,
}
