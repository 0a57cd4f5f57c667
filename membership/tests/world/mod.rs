//! A simulated network, member table and processes.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use perdure_kernel::{Random, Timestamp, random::SplitMix};
use perdure_membership::{
    Member, Services,
    gossip::{Gossip, Input, Output, PACKET_MAX, Refusal},
};

/// How often each node reads the table.
const READ_EVERY: Duration = Duration::from_secs(10);

/// How long a dead node's row stays in it.
const ROW_STAYS: Duration = Duration::from_secs(30);

pub(crate) fn address(node: usize) -> Arc<str> {
    format!("10.0.0.{node:02}:6933").into()
}

struct Node {
    gossip: Gossip,
    cluster: Arc<str>,
    member: Arc<Member>,
    refusals: Vec<Refusal>,
    leaving: bool,
    frozen_until: Timestamp,
}

enum Event {
    Told(Arc<str>, Input),
    ReadsTable(Arc<str>, u64),
    RowGoes(Arc<str>, u64),
}

pub(crate) struct World {
    now: Timestamp,
    random: SplitMix,
    /// Packet loss in percent.
    loss: u64,
    nodes: BTreeMap<Arc<str>, Node>,
    /// Rows, with the cluster that each belongs to.
    table: BTreeMap<Arc<str>, (Arc<str>, Arc<Member>)>,
    mixed: bool,
    /// Pending events, in order.
    coming: BTreeMap<(Timestamp, u64), Event>,
    count: u64,
    /// The nodes on one side of a partition. No packet crosses it in either direction.
    part: BTreeSet<Arc<str>>,
    ways_cut: BTreeSet<(Arc<str>, Arc<str>)>,
    /// Addresses whose process has ended while its host is up. Connections to them are refused.
    refusing: BTreeSet<Arc<str>>,
    sent_to: BTreeMap<Arc<str>, u64>,
    /// Packets sent.
    pub(crate) sent: u64,
    /// The number of member list changes on all nodes.
    pub(crate) changes: u64,
    /// The number of rejoins on all nodes after being declared dead.
    pub(crate) returns: u64,
}

impl World {
    pub(crate) fn new(seed: usize, loss: u64) -> Self {
        Self {
            now: Timestamp::from_nanos(1_700_000_000_000_000_000),
            random: SplitMix::new(seed as u64),
            loss,
            nodes: BTreeMap::new(),
            table: BTreeMap::new(),
            mixed: false,
            coming: BTreeMap::new(),
            count: 0,
            part: BTreeSet::new(),
            ways_cut: BTreeSet::new(),
            refusing: BTreeSet::new(),
            sent_to: BTreeMap::new(),
            sent: 0,
            changes: 0,
            returns: 0,
        }
    }

    /// A cluster that has converged.
    pub(crate) fn settled(nodes: usize, loss: u64) -> Self {
        Self::settled_by(nodes, nodes, loss)
    }

    pub(crate) fn settled_by(seed: usize, nodes: usize, loss: u64) -> Self {
        let mut world = Self::new(seed, loss);
        for node in 0..nodes {
            world.start(node);
        }
        world.until(Duration::from_secs(60), Self::agrees);
        world.run(Duration::from_secs(5));
        world
    }

    pub(crate) fn start(&mut self, node: usize) {
        self.start_in(node, "one");
    }

    pub(crate) fn start_in(&mut self, node: usize, cluster: &str) {
        let generation = u64::try_from(self.now.as_nanos() / 1_000_000).unwrap();
        self.start_as(node, cluster.into(), generation);
    }

    pub(crate) fn start_older(&mut self, node: usize) {
        self.start_as(node, "one".into(), 1);
    }

    fn start_as(&mut self, node: usize, cluster: Arc<str>, generation: u64) {
        let address = address(node);
        let public = format!("10.0.0.{node:02}:7233").into();
        let member = Member { address: Arc::clone(&address), generation, services: Services::all(), public };
        let gossip = Gossip::new(Arc::clone(&cluster), member.clone(), self.random.next_u64());
        let member = Arc::new(member);
        self.table.insert(Arc::clone(&address), (Arc::clone(&cluster), Arc::clone(&member)));
        self.refusing.remove(&address);
        let frozen_until = Timestamp::EPOCH;
        let node = Node { gossip, cluster, member, refusals: Vec::new(), leaving: false, frozen_until };
        self.nodes.insert(Arc::clone(&address), node);
        self.later(Duration::ZERO, Event::ReadsTable(address, generation));
    }

    /// Fails the host silently: no connection breaks.
    pub(crate) fn vanish(&mut self, node: usize) {
        let address = address(node);
        let generation = self.nodes.remove(&address).unwrap().member.generation;
        self.later(ROW_STAYS, Event::RowGoes(address, generation));
    }

    /// Kills the process: connections to it break.
    pub(crate) fn kill(&mut self, node: usize) {
        self.vanish(node);
        self.refusing.insert(address(node));
        for other in self.nodes.keys().cloned().collect::<Vec<_>>() {
            self.later(Duration::from_millis(1), Event::Told(other, Input::ConnectionBroken(address(node))));
        }
    }

    pub(crate) fn leave(&mut self, node: usize) {
        let address = address(node);
        self.nodes.get_mut(&address).unwrap().leaving = true;
        self.table.remove(&address);
        self.tell(node, Input::Leave);
    }

    pub(crate) fn stop(&mut self, node: usize) {
        self.tell(node, Input::Stop);
        assert_eq!(self.nodes.remove(&address(node)).unwrap().gossip.next_wake(), None);
    }

    /// Pauses the process. Packets to it are queued.
    pub(crate) fn freeze(&mut self, node: usize, time: Duration) {
        self.nodes.get_mut(&address(node)).unwrap().frozen_until = self.now + time;
    }

    pub(crate) fn part(&mut self, some: BTreeSet<Arc<str>>) {
        self.part = some;
    }

    pub(crate) fn heal(&mut self) {
        self.part.clear();
    }

    pub(crate) fn cut_link(&mut self, one: usize, other: usize) {
        self.cut_way(one, other);
        self.cut_way(other, one);
    }

    pub(crate) fn cut_way(&mut self, from: usize, to: usize) {
        self.ways_cut.insert((address(from), address(to)));
    }

    /// From now on nodes read the rows of other clusters too.
    pub(crate) fn mix_seeds(&mut self) {
        self.mixed = true;
    }

    pub(crate) fn members(&self, node: usize) -> Vec<Arc<str>> {
        self.nodes[&address(node)].gossip.members().iter().map(|member| Arc::clone(&member.address)).collect()
    }

    pub(crate) fn refusals(&self, node: usize) -> Vec<Refusal> {
        let mut refusals = self.nodes[&address(node)].refusals.clone();
        refusals.sort_by_key(|refusal| format!("{refusal:?}"));
        refusals
    }

    pub(crate) fn sent_to(&self, node: usize) -> u64 {
        self.sent_to.get(&address(node)).copied().unwrap_or(0)
    }

    /// Whether every node sees exactly those that run and are not leaving.
    pub(crate) fn agrees(&self) -> bool {
        self.all_see(|_, _| true)
    }

    /// Like [`Self::agrees`], but each node sees only its side of the partition.
    pub(crate) fn agrees_within_parts(&self) -> bool {
        self.all_see(|one, other| self.part.contains(one) == self.part.contains(other))
    }

    fn all_see(&self, sees: impl Fn(&Arc<str>, &Arc<str>) -> bool) -> bool {
        self.nodes.iter().all(|(address, node)| {
            let there = self.nodes.iter().filter(|(other, node)| !node.leaving && sees(address, other));
            there.map(|(_, node)| &node.member).eq(node.gossip.members())
        })
    }

    pub(crate) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        while self.step(end) {}
        self.now = end;
    }

    /// Runs until `so` holds, and returns the elapsed time.
    pub(crate) fn until(&mut self, limit: Duration, so: impl Fn(&Self) -> bool) -> Duration {
        let start = self.now;
        while !so(self) {
            assert!(self.step(start + limit), "not so within {limit:?}");
        }
        self.now.since(start)
    }

    pub(crate) fn tell(&mut self, node: usize, input: Input) {
        self.reported(&address(node), input);
    }

    fn later(&mut self, after: Duration, event: Event) {
        self.count += 1;
        self.coming.insert((self.now + after, self.count), event);
    }

    /// Handles the next event, unless it is after `end`.
    fn step(&mut self, end: Timestamp) -> bool {
        let wake = |node: &Node| Some(node.gossip.next_wake()?.max(node.frozen_until));
        let wakes = self.nodes.iter().filter_map(|(address, node)| Some((wake(node)?, address)));
        let wake = wakes.min().map(|(at, address)| (at, Arc::clone(address)));
        let event = self.coming.first_key_value().map(|((at, _), _)| *at);
        match (wake, event) {
            (Some((at, address)), event) if event.is_none_or(|event| at < event) && at <= end => {
                self.now = self.now.max(at);
                self.reported(&address, Input::Tick);
            }
            (_, Some(at)) if at <= end => {
                self.now = self.now.max(at);
                let (_, event) = self.coming.pop_first().unwrap();
                self.happens(event);
            }
            _ => return false,
        }
        true
    }

    fn happens(&mut self, event: Event) {
        match event {
            Event::Told(address, input) => self.reported(&address, input),
            Event::ReadsTable(address, generation) => {
                let Some(node) = self.nodes.get(&address) else { return };
                if node.member.generation == generation {
                    let rows = self.table.values().filter(|(cluster, _)| self.mixed || *cluster == node.cluster);
                    let seeds = Input::Seeds(rows.map(|(_, member)| Arc::clone(member)).collect());
                    self.reported(&address, seeds);
                    self.later(READ_EVERY, Event::ReadsTable(address, generation));
                }
            }
            Event::RowGoes(address, generation) => {
                if self.table.get(&address).is_some_and(|(_, member)| member.generation == generation) {
                    self.table.remove(&address);
                }
            }
        }
    }

    fn reported(&mut self, address: &Arc<str>, input: Input) {
        let Some(node) = self.nodes.get_mut(address) else { return };
        if self.now < node.frozen_until {
            let wait = node.frozen_until.since(self.now);
            return self.later(wait, Event::Told(Arc::clone(address), input));
        }
        let mut out = Vec::new();
        node.gossip.handle(self.now, input, &mut out);
        for output in out {
            match output {
                Output::Send { to, packet } => self.send(address, to, packet),
                Output::Members(_) => self.changes += 1,
                Output::CameBack => self.returns += 1,
                Output::Refused(refusal) => self.nodes.get_mut(address).unwrap().refusals.push(refusal),
            }
        }
    }

    fn send(&mut self, from: &Arc<str>, to: Arc<str>, packet: Bytes) {
        assert!(packet.len() <= PACKET_MAX);
        self.sent += 1;
        *self.sent_to.entry(Arc::clone(&to)).or_default() += 1;
        if self.refusing.contains(&to) {
            return self.later(Duration::from_millis(1), Event::Told(Arc::clone(from), Input::ConnectionBroken(to)));
        }
        let parted = self.part.contains(from) != self.part.contains(&to);
        let cut = self.ways_cut.contains(&(Arc::clone(from), Arc::clone(&to)));
        if parted || cut || self.random.below(100) < self.loss {
            return;
        }
        // Latency is 0.1 to 3 ms. One packet in fifty is delayed much longer, and so reordered.
        let late = if self.random.below(50) == 0 { 100 } else { 0 };
        let delay = Duration::from_micros(100 + self.random.below(2_900)) + Duration::from_millis(late);
        self.later(delay, Event::Told(to, Input::Packet(packet)));
    }
}
