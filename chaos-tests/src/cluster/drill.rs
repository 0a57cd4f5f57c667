//! A restore drill: an extra node runs on a copy of the database, in the network of the live cluster.
//!
//! The copy has the cluster's id and its member table, so the node finds the live nodes. Neither side may admit the
//! other.

use std::{rc::Rc, time::Duration};

use futures::future::join_all;
use tokio::{
    sync::Mutex,
    time::{Instant, sleep},
};

use super::{
    TemporaryCluster,
    database::TestDatabase,
    nodes::{ClusterNode, STARTS_WITHIN},
    timeline::Timeline,
};
use crate::operators::{check_database, view};

/// The database that the dump is restored into.
pub(super) const COPY: &str = "drill";

/// Interval between two comparisons of the membership views.
const COMPARED_EVERY: Duration = Duration::from_millis(500);

pub(super) struct Drill {
    /// Configured for [`COPY`]. It runs only during a drill, and no client or worker uses it.
    pub(super) node: ClusterNode,
}

impl Drill {
    /// Restores a dump, and runs the node on it for `lasts`.
    ///
    /// # Errors
    ///
    /// The node and the live cluster have joined, or the copy cannot be served or fails `perdure db check`.
    pub(super) async fn run(
        &self,
        own: &TemporaryCluster,
        database: &TestDatabase,
        lasts: Duration,
        timeline: &Timeline,
    ) -> Result<(), String> {
        let Self { node } = self;
        let _turn = node.turn.lock().await;
        let _running = timeline.begin(&node.name, "runs on a restored dump");
        restore(database, &own.database_turn).await?;
        node.start_once(Instant::now() + STARTS_WITHIN).await?;
        timeline.mark(&node.name, "serves the copy");
        let address = format!("{}:", own.hosts.address(node.number));
        let until = Instant::now() + lasts;
        loop {
            self.is_isolated(&address, &own.nodes).await?;
            if Instant::now() >= until {
                break;
            }
            sleep(COMPARED_EVERY).await;
        }
        let _database = own.database_turn.lock().await;
        if let Some(violation) = check_database(node.channel.clone()).await.first() {
            return Err(format!("the restored dump fails its check: {violation}"));
        }
        if !node.stop().await {
            return Err(format!("{} did not stop in time", node.name));
        }
        timeline.mark(&node.name, "has stayed out of the cluster, and stops");
        Ok(())
    }

    /// Checks that the drill's node and the live nodes have not joined. `address` is the prefix of the internal address
    /// of the drill's node. A node that is down is skipped.
    async fn is_isolated(&self, address: &str, live: &[Rc<ClusterNode>]) -> Result<(), String> {
        if let Some(end) = self.node.failed() {
            return Err(format!("{} {end}", self.node.name));
        }
        let members = view(&self.node.channel).await.unwrap_or_default();
        if let Some(other) = members.keys().find(|member| !member.starts_with(address)) {
            return Err(format!("the node on the copy has joined the live node at {other}"));
        }
        let views = join_all(live.iter().map(|node| view(&node.channel))).await;
        for (node, members) in live.iter().zip(views) {
            if members.unwrap_or_default().keys().any(|member| member.starts_with(address)) {
                return Err(format!("{} has admitted the node on the copy", node.name));
            }
        }
        Ok(())
    }
}

/// Restores a dump. Other database faults wait meanwhile, because they would fail the dump.
async fn restore(database: &TestDatabase, turn: &Mutex<()>) -> Result<(), String> {
    let _turn = turn.lock().await;
    database.restore_as(COPY).await
}
