//! Aggregated traffic between the nodes of a simulation.

use std::{
    collections::BTreeMap,
    rc::Rc,
    sync::{Arc, Mutex},
    time::Duration,
};

use perdure_rpc::transport::{Network, Passage};
use perdure_runtime::lock;
use tokio::time::Instant;

use super::host::Host;
use crate::page::Transfer;

/// Traffic within one interval of this length is recorded as one message.
const TICK: Duration = Duration::from_millis(100);

/// Bytes by tick, sending host, receiving host and whether they arrived.
type ByteCounts = BTreeMap<(u32, usize, usize, bool), u64>;

/// A recorder of the traffic between nodes.
pub(super) struct Traffic {
    sums: Arc<Mutex<ByteCounts>>,
    names: Vec<String>,
}

impl Traffic {
    /// Starts recording the traffic between these hosts.
    pub(super) fn watch(network: &Network, hosts: &[Rc<Host>]) -> Self {
        let (sums, began) = (Arc::<Mutex<ByteCounts>>::default(), Instant::now());
        let addresses: Vec<String> = hosts.iter().map(|host| host.internal.clone()).collect();
        network.watch({
            let sums = Arc::clone(&sums);
            move |from, to, passage| {
                let number = |of: &str| addresses.iter().position(|address| address == of);
                // Client traffic is skipped: client calls are counted elsewhere.
                let (Some(from), Some(to)) = (number(from), number(to)) else { return };
                let (arrived, bytes) = match passage {
                    Passage::Arrived(bytes) => (true, bytes),
                    Passage::Held(bytes) => (false, bytes),
                    Passage::Refused => (false, 0),
                };
                let tick = u32::try_from(began.elapsed().as_millis() / TICK.as_millis()).unwrap_or(u32::MAX);
                *lock(&sums).entry((tick, from, to, arrived)).or_default() += bytes as u64;
            }
        });
        Self { sums, names: hosts.iter().map(|host| host.name.clone()).collect() }
    }

    /// Takes the recorded messages.
    pub(super) fn taken(&self) -> Vec<Transfer> {
        let message = |((tick, from, to, arrived), bytes)| {
            let (from, to): (usize, usize) = (from, to);
            Transfer { at: TICK * tick, from: self.names[from].clone(), to: self.names[to].clone(), bytes, arrived }
        };
        std::mem::take(&mut *lock(&self.sums)).into_iter().map(message).collect()
    }
}
