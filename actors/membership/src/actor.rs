//! The actor that runs the gossip state machine and polls the member table.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use bytes::Bytes;
use perdure_kernel::{Random, ServiceError, ServiceResult, Timestamp, random::SplitMix};
use perdure_membership::{
    Member, Service, View,
    gossip::{self, Gossip, Input, Output},
};
use perdure_persistence::{StoreError, StoreResult};
use perdure_rpc::ViewsSender;
use perdure_runtime::{Actor, Ctx, Drained, Reply};

use crate::{
    ClusterProblem, Options, TlsProbe,
    admission::{HeldPacket, PeerAdmission},
    joining::{JoinStep, Joining, TlsProbes},
    problems::ClusterProblems,
    table::{self, MemberRow, OwnRow, Table, TableRead},
};

/// Interval and jitter of a round, in which a node rewrites its own row (its heartbeat) and reads the others.
pub(crate) const ROUND_EVERY: Duration = Duration::from_secs(10);
pub(crate) const ROUND_JITTER: Duration = Duration::from_secs(2);

/// Delay and jitter of an early round. One follows startup, and one follows the loss of a member that did not leave,
/// because this node may be the one that is partitioned.
const EARLY_ROUND_DELAY: Duration = Duration::from_millis(200);
const EARLY_ROUND_JITTER: Duration = Duration::from_millis(800);

/// Early rounds after startup. Nodes that start together may miss each other's rows or packets.
const STARTUP_ROUNDS: u32 = 3;

/// Delay before a restarted actor retries reading the table.
const ENTER_RETRY_DELAY: Duration = Duration::from_secs(1);

/// State that survives restarts of the actor.
pub(crate) struct Shared {
    options: Options,
    probe: Option<TlsProbe>,
    views: ViewsSender,
    problems: Arc<ArcSwap<Vec<ClusterProblem>>>,
    /// True if the node has joined and not left. A restarted actor then rejoins.
    takes_part: AtomicBool,
    incarnations: AtomicU64,
}

impl Shared {
    pub(crate) fn new(
        options: Options,
        probe: Option<TlsProbe>,
        views: ViewsSender,
        problems: Arc<ArcSwap<Vec<ClusterProblem>>>,
    ) -> Self {
        Self { options, probe, views, problems, takes_part: false.into(), incarnations: 0.into() }
    }
}

pub(crate) enum MemberMsg {
    Join(Reply<ServiceResult<()>>),
    /// The node has written its row and read the table.
    Entered(StoreResult<(Member, TableRead)>),
    Packet(Bytes),
    /// The table was read to verify the unknown senders of these packets.
    Checked(Vec<HeldPacket>, StoreResult<Vec<MemberRow>>),
    ConnectionBroken(Arc<str>),
    /// The TLS probe of an address finished.
    Probed(Arc<str>, Option<String>),
    /// The table was read while joining.
    Watched(StoreResult<Vec<MemberRow>>),
    /// A round finished.
    Read(StoreResult<TableRead>),
    Leave(Reply<()>),
    /// The attempt to delete this node's row finished.
    Removed,
}

pub(crate) struct MemberActor {
    shared: Arc<Shared>,
    random: SplitMix,
    problems: ClusterProblems,
    /// Callers waiting for the join to complete.
    joining: Vec<Reply<ServiceResult<()>>>,
    entering: bool,
    /// Set once the node has written its row.
    joined: Option<JoinedState>,
    ending: bool,
}

/// The state of a node that has a row in the table.
struct JoinedState {
    me: Arc<Member>,
    gossip: Gossip,
    /// How many times this node may have lost its leases unnoticed: it was declared dead, or the database changed.
    deaths: u64,
    /// The database server's identity, as last read.
    server: Option<String>,
    table: Table,
    admission: PeerAdmission,
    own: OwnRow,
    stage: MemberStage,
    /// A store call is in flight.
    busy: bool,
    /// When the next regular round is due, and the next early one.
    round_at: Timestamp,
    look_at: Option<Timestamp>,
    /// Early rounds remaining after startup.
    looks_left: u32,
    /// Whether the current round is a regular one.
    regular: bool,
    /// Nodes to which connections broke or were refused since the last regular round.
    refused: BTreeSet<Arc<str>>,
    /// TLS probes of the nodes in `refused`.
    probes: TlsProbes,
}

enum MemberStage {
    Joining(Joining),
    Joined,
    /// The node owns nothing. Its row has been or will be deleted.
    Left {
        removed: bool,
    },
}

impl MemberActor {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        let incarnation = shared.incarnations.fetch_add(1, Ordering::AcqRel);
        Self {
            random: SplitMix::new(shared.options.seed.wrapping_add(incarnation)),
            problems: ClusterProblems::new(Arc::clone(&shared.problems)),
            shared,
            joining: Vec::new(),
            entering: false,
            joined: None,
            ending: false,
        }
    }

    fn jittered(&mut self, wait: Duration, jitter: Duration) -> Duration {
        let most = u64::try_from(jitter.as_nanos()).unwrap_or(0);
        wait + Duration::from_nanos(self.random.below(most))
    }

    fn join(&mut self, reply: Reply<ServiceResult<()>>, ctx: &mut Ctx<Self>) {
        match self.joined.as_ref().map(|joined| &joined.stage) {
            None | Some(MemberStage::Joining(_)) => self.joining.push(reply),
            Some(MemberStage::Joined) => return reply.send(Ok(())),
            Some(MemberStage::Left { .. }) => {
                return reply.send(Err(ServiceError::failed_precondition("this node has left its cluster")));
            }
        }
        self.enter(ctx);
    }

    fn enter(&mut self, ctx: &mut Ctx<Self>) {
        if !self.entering && self.joined.is_none() {
            self.entering = true;
            let (store, me) = (Arc::clone(&self.shared.options.store), self.shared.options.me.clone());
            ctx.spawn_io(table::enter(store, me), MemberMsg::Entered);
        }
    }

    fn entered(&mut self, result: StoreResult<(Member, TableRead)>, ctx: &mut Ctx<Self>) {
        self.entering = false;
        let (me, reading) = match result {
            Ok(entered) => entered,
            Err(error) => {
                let refusal = ServiceError::unavailable(format!("the member table cannot be used: {error}"));
                for waiting in self.joining.drain(..) {
                    waiting.send(Err(refusal.clone()));
                }
                return ctx.set_timer(ctx.now() + ENTER_RETRY_DELAY);
            }
        };
        let now = ctx.now();
        let gossip = Gossip::new(Arc::clone(&self.shared.options.cluster), me.clone(), self.random.next_u64());
        let others = reading.rows.iter().filter(|row| row.member.address != me.address).cloned().collect();
        let round_at = now + self.jittered(ROUND_EVERY, ROUND_JITTER);
        self.joined = Some(JoinedState {
            me: Arc::new(me),
            gossip,
            deaths: 0,
            server: reading.server.clone(),
            table: Table::default(),
            admission: PeerAdmission::default(),
            own: OwnRow::Beat(None),
            stage: MemberStage::Joining(Joining::new(others, now)),
            busy: false,
            round_at,
            look_at: None,
            looks_left: STARTUP_ROUNDS,
            regular: true,
            refused: BTreeSet::new(),
            probes: TlsProbes::default(),
        });
        self.schedule_startup_round(now);
        self.apply_table(reading, now);
        self.has_joined(ctx);
    }

    /// Schedules an early round, unless one is already scheduled.
    fn schedule_early_round(&mut self, now: Timestamp) {
        let at = now + self.jittered(EARLY_ROUND_DELAY, EARLY_ROUND_JITTER);
        if let Some(joined) = &mut self.joined {
            joined.look_at.get_or_insert(at);
        }
    }

    fn schedule_startup_round(&mut self, now: Timestamp) {
        if let Some(joined) = self.joined.as_mut().filter(|joined| joined.looks_left > 0) {
            joined.looks_left -= 1;
            self.schedule_early_round(now);
        }
    }

    /// Advances the join: keeps waiting, reads the table, completes it or rejects it.
    fn has_joined(&mut self, ctx: &mut Ctx<Self>) {
        let Some(joined) = &mut self.joined else { return };
        let MemberStage::Joining(joining) = &mut joined.stage else { return };
        match joining.decide(joined.gossip.members(), &joined.probes, ctx.now()) {
            JoinStep::Wait => {}
            JoinStep::Read => {
                let store = Arc::clone(&self.shared.options.store);
                ctx.spawn_io(async move { table::read(&store).await }, MemberMsg::Watched);
            }
            // A restarted actor belongs to a running node, so there is no startup to fail.
            JoinStep::Reject(problem) if !self.joining.is_empty() => self.reject(&problem, ctx),
            JoinStep::Join | JoinStep::Reject(_) => {
                joined.stage = MemberStage::Joined;
                self.shared.takes_part.store(true, Ordering::Release);
                self.publish();
                for waiting in self.joining.drain(..) {
                    waiting.send(Ok(()));
                }
            }
        }
    }

    /// Fails this node's startup.
    fn reject(&mut self, problem: &ClusterProblem, ctx: &mut Ctx<Self>) {
        self.leave(ctx);
        for waiting in self.joining.drain(..) {
            waiting.send(Err(ServiceError::failed_precondition(problem.to_string())));
        }
    }

    fn watched(&mut self, rows: StoreResult<Vec<MemberRow>>, ctx: &mut Ctx<Self>) {
        let Some(JoinedState { stage: MemberStage::Joining(joining), .. }) = &mut self.joined else { return };
        match rows {
            Ok(rows) => joining.read(&rows, ctx.now()),
            Err(error) if !self.joining.is_empty() => {
                self.reject(&ClusterProblem::Database { error: error.to_string() }, ctx)
            }
            Err(_) => joining.read(&[], ctx.now()),
        }
        self.has_joined(ctx);
    }

    fn connection_lost(&mut self, address: Arc<str>, ctx: &mut Ctx<Self>) {
        let Some(joined) = &mut self.joined else { return };
        if let MemberStage::Joining(joining) = &mut joined.stage {
            joining.unreachable(&address);
        }
        // Each address is probed once a round.
        if joined.refused.insert(Arc::clone(&address))
            && let Some(probe) = &self.shared.probe
            && joined.probes.in_flight.insert(Arc::clone(&address))
        {
            let address = Arc::clone(&address);
            ctx.spawn_io(probe(Arc::clone(&address)), |reason| MemberMsg::Probed(address, reason));
        }
        self.tell(Input::ConnectionBroken(address), ctx.now());
        self.has_joined(ctx);
    }

    fn probed(&mut self, address: Arc<str>, reason: Option<String>, ctx: &mut Ctx<Self>) {
        let Some(JoinedState { probes, .. }) = &mut self.joined else { return };
        probes.in_flight.remove(&address);
        match reason {
            Some(reason) => probes.mismatches.insert(address, reason),
            None => probes.mismatches.remove(&address),
        };
        self.has_joined(ctx);
    }

    /// Passes a packet to gossip, or holds it if its sender is unknown.
    fn receive(&mut self, packet: Bytes, ctx: &mut Ctx<Self>) {
        let Some(joined) = &mut self.joined else { return };
        let is_known = |sender: &Member| sender.address == joined.me.address || joined.gossip.knows(sender);
        match gossip::parties(&self.shared.options.cluster, &packet).filter(|(sender, _)| !is_known(sender)) {
            // A database copy has the sender's row too. Only knowing our generation proves that it uses this database.
            Some((_, receiver)) if receiver.generation != joined.me.generation => {}
            Some((sender, _)) if !joined.table.has(&sender) => joined.admission.hold(sender, packet),
            Some(_) | None => self.tell(Input::Packet(packet), ctx.now()),
        }
        self.check_senders(ctx);
    }

    fn check_senders(&mut self, ctx: &mut Ctx<Self>) {
        let Some(packets) = self.joined.as_mut().and_then(|joined| joined.admission.begin_reading()) else { return };
        let store = Arc::clone(&self.shared.options.store);
        ctx.spawn_io(async move { table::read(&store).await }, |rows| MemberMsg::Checked(packets, rows));
    }

    fn senders_checked(&mut self, packets: Vec<HeldPacket>, rows: Option<&[MemberRow]>, ctx: &mut Ctx<Self>) {
        let Some(joined) = &mut self.joined else { return };
        let verdicts = joined.admission.end_reading(packets, rows);
        for address in verdicts.foreign {
            self.problems.add_transient(ClusterProblem::OtherDatabase { address });
        }
        for packet in verdicts.admitted {
            self.tell(Input::Packet(packet), ctx.now());
        }
        self.check_senders(ctx);
    }

    /// Feeds an input to the gossip state machine and executes its outputs.
    fn tell(&mut self, input: Input, now: Timestamp) {
        let Some(joined) = &mut self.joined else { return };
        let before = joined.gossip.members().to_vec();
        let mut out = Vec::new();
        joined.gossip.handle(now, input, &mut out);
        let mut changed = false;
        for output in out {
            match output {
                Output::Send { to, packet } => self.shared.options.wire.send(&to, packet),
                Output::Members(_) => changed = true,
                Output::CameBack => {
                    joined.deaths += 1;
                    changed = true;
                }
                Output::Refused(refusal) => self.problems.refused(&joined.me.address, refusal),
            }
        }
        if changed {
            let gone: Vec<_> = before.iter().filter(|member| !joined.gossip.members().contains(member)).collect();
            for member in gone.iter().filter(|member| member.address != joined.me.address) {
                let peer = &*member.address;
                if joined.gossip.has_left(member) {
                    tracing::info!(peer, "a node has left the cluster");
                } else if !matches!(joined.stage, MemberStage::Left { .. }) {
                    // A stopping node closes its port first and then gets no responses, so it does not warn.
                    tracing::warn!(peer, "a node was lost without notice: it was killed, has crashed or is cut off");
                }
            }
            if !gone.is_empty() {
                self.schedule_early_round(now);
            }
            self.publish();
        }
    }

    /// Publishes the membership view to the rest of the node.
    fn publish(&self) {
        let Some(joined) = self.joined.as_ref().filter(|joined| !matches!(joined.stage, MemberStage::Joining(_)))
        else {
            return;
        };
        let gossip_members = joined.gossip.members();
        let mut members = joined.table.larger_side(gossip_members).unwrap_or_else(|| gossip_members.to_vec());
        if joined.own == OwnRow::Taken {
            members.retain(|member| member.address != joined.me.address);
        }
        let view = View::new(Arc::clone(&joined.me.address), members, &self.shared.options.shards);
        let view = view.after_deaths(joined.deaths);
        let before = self.shared.views.current();
        for service in Service::ALL {
            let those = |view: &View| view.members().iter().filter(|member| member.runs(service)).cloned().collect();
            let (then, now): (Vec<_>, Vec<_>) = (those(&before), those(&view));
            if then != now {
                metrics::counter!("membership_changed_count", "service_name" => service.name()).increment(1);
            }
        }
        if *before != view {
            let members = view.members().iter().map(|member| &*member.address).collect::<Vec<_>>().join(", ");
            tracing::info!(members, owns = view.shards_of(view.me()).count(), "the cluster has changed");
            metrics::gauge!("membership_members").set(view.members().len() as f64);
        }
        self.shared.views.send(view);
    }

    /// Applies a read of the table.
    fn apply_table(&mut self, reading: TableRead, now: Timestamp) {
        let Some(joined) = &mut self.joined else { return };
        let TableRead { beat, rows, server } = reading;
        if joined.server != server {
            tracing::error!(before = joined.server, now = server, "{}", ClusterProblem::DatabaseChanged);
            self.problems.add_transient(ClusterProblem::DatabaseChanged);
            joined.server = server;
            // The store has revoked all leases. The new view makes shards and queues check their leases and reload.
            joined.deaths += 1;
        }
        let (own, others): (Vec<_>, Vec<_>) = rows.into_iter().partition(|row| row.member.address == joined.me.address);
        joined.own = match (beat, own.first()) {
            (Some(version), _) => OwnRow::Beat(Some(version)),
            (None, None) => OwnRow::Beat(None),
            (None, Some(row)) if row.member.generation <= joined.me.generation => OwnRow::Beat(Some(row.version)),
            (None, Some(_)) => OwnRow::Taken,
        };
        let gossip_members: BTreeSet<_> =
            joined.gossip.members().iter().map(|member| Arc::clone(&member.address)).collect();
        joined.table.read(others, |address| gossip_members.contains(address), joined.regular);
        let seeds = joined.table.seeds();
        self.tell(Input::Seeds(seeds), now);
        self.publish();
    }

    /// Starts a round if one is due.
    fn round(&mut self, ctx: &mut Ctx<Self>) {
        let now = ctx.now();
        let next = now + self.jittered(ROUND_EVERY, ROUND_JITTER);
        let Some(joined) = &mut self.joined else { return };
        let regular = joined.round_at <= now;
        let is_due = regular || joined.look_at.is_some_and(|at| at <= now);
        if joined.busy || !is_due || !matches!(joined.stage, MemberStage::Joined) {
            return;
        }
        if regular {
            joined.round_at = next;
        }
        joined.regular = regular;
        joined.look_at = None;
        joined.busy = true;
        let side = joined.gossip.members().first().unwrap_or(&joined.me);
        let round = table::round(
            Arc::clone(&self.shared.options.store),
            Arc::clone(&joined.me),
            Arc::clone(&side.address),
            joined.own,
            joined.table.gone(),
        );
        ctx.spawn_io(round, MemberMsg::Read);
    }

    fn read(&mut self, result: StoreResult<TableRead>, now: Timestamp) {
        self.schedule_startup_round(now);
        let Some(joined) = &mut self.joined else { return };
        joined.busy = false;
        let failed = match result {
            Ok(reading) => {
                self.apply_table(reading, now);
                None
            }
            Err(error) => {
                // After a failover the first round fails on a connection to the old server.
                if joined.regular {
                    self.schedule_early_round(now);
                }
                Some(error)
            }
        };
        self.update_problems(failed);
    }

    fn update_problems(&mut self, failed: Option<StoreError>) {
        let Some(joined) = &mut self.joined else { return };
        if matches!(joined.stage, MemberStage::Left { .. }) {
            return self.problems.set(Vec::new());
        }
        let mut found: Vec<_> =
            failed.map(|error| ClusterProblem::Database { error: error.to_string() }).into_iter().collect();
        let address = &joined.me.address;
        let taken = joined.own == OwnRow::Taken;
        if taken {
            found.push(ClusterProblem::AddressTaken { address: Arc::clone(address) });
        }
        let mut unreachable_rows = Vec::new();
        for address in joined.table.unreachable_rows().map(|row| Arc::clone(&row.member.address)) {
            match joined.probes.mismatches.get(&address) {
                Some(reason) => found.push(ClusterProblem::Tls { address, reason: reason.clone() }),
                None => unreachable_rows.push(address),
            }
        }
        if taken {
            // Packets for this node go to the other node at its address.
        } else if joined.gossip.members().len() == 1 && !unreachable_rows.is_empty() {
            let answered = unreachable_rows.iter().any(|other| !joined.refused.contains(other));
            found.push(ClusterProblem::Alone { address: Arc::clone(address), others: unreachable_rows, answered });
        } else {
            found.extend(unreachable_rows.into_iter().map(|address| ClusterProblem::Apart { address }));
        }
        let others = joined.gossip.members().iter().map(|member| &member.address);
        found.extend(others.filter_map(|other| ClusterProblem::clock(other, joined.gossip.behind(other)?)));
        // Check the winning side's view. A partitioned node has reported its own problem above.
        let view = self.shared.views.current();
        let is_missing = |service: &Service| !view.members().iter().any(|member| member.runs(*service));
        if !view.members().is_empty() {
            found
                .extend(Service::ALL.into_iter().filter(is_missing).map(|service| ClusterProblem::Missing { service }));
        }
        if joined.regular {
            joined.probes.mismatches.retain(|address, _| joined.refused.contains(address));
            joined.refused.clear();
        }
        self.problems.set(found);
    }

    fn leave(&mut self, ctx: &mut Ctx<Self>) {
        self.shared.takes_part.store(false, Ordering::Release);
        self.tell(Input::Leave, ctx.now());
        if let Some(joined) = &mut self.joined
            && !matches!(joined.stage, MemberStage::Left { .. })
        {
            joined.stage = MemberStage::Left { removed: false };
            self.publish();
        }
        self.delete_own_row(ctx);
    }

    /// After the node has left, deletes its row once no write is in flight. Stops the actor if it is draining.
    fn delete_own_row(&mut self, ctx: &mut Ctx<Self>) {
        let Some(joined) = &mut self.joined else { return };
        if joined.busy {
            return;
        }
        match (&mut joined.stage, joined.own) {
            (MemberStage::Left { removed }, OwnRow::Beat(Some(version))) if !*removed => {
                *removed = true;
                joined.busy = true;
                let (store, address) = (Arc::clone(&self.shared.options.store), Arc::clone(&joined.me.address));
                ctx.spawn_io(table::remove(store, address, version), |()| MemberMsg::Removed);
            }
            (MemberStage::Left { .. }, _) if self.ending => ctx.stop(),
            (MemberStage::Joining(_) | MemberStage::Joined | MemberStage::Left { .. }, _) => {}
        }
    }

    fn plan(&self, ctx: &mut Ctx<Self>) {
        let Some(joined) = &self.joined else { return };
        let rounds = match &joined.stage {
            MemberStage::Joining(joining) => joining.next_wake(),
            MemberStage::Joined if joined.busy => None,
            MemberStage::Joined => Some(joined.look_at.map_or(joined.round_at, |at| at.min(joined.round_at))),
            MemberStage::Left { .. } => None,
        };
        if let Some(at) = rounds.into_iter().chain(joined.gossip.next_wake()).min() {
            ctx.set_timer(at);
        }
    }
}

impl Actor for MemberActor {
    type Msg = MemberMsg;
    const KIND: &'static str = "membership";

    fn started(&mut self, ctx: &mut Ctx<Self>) {
        if self.shared.takes_part.load(Ordering::Acquire) {
            self.enter(ctx);
        }
    }

    fn handle(&mut self, msg: MemberMsg, ctx: &mut Ctx<Self>) {
        let now = ctx.now();
        match msg {
            MemberMsg::Join(reply) => self.join(reply, ctx),
            MemberMsg::Entered(result) => self.entered(result, ctx),
            MemberMsg::Packet(packet) => {
                self.receive(packet, ctx);
                self.has_joined(ctx);
            }
            MemberMsg::Checked(packets, rows) => {
                self.senders_checked(packets, rows.as_deref().ok(), ctx);
                self.has_joined(ctx);
            }
            MemberMsg::ConnectionBroken(address) => self.connection_lost(address, ctx),
            MemberMsg::Probed(address, reason) => self.probed(address, reason, ctx),
            MemberMsg::Watched(rows) => self.watched(rows, ctx),
            MemberMsg::Read(result) => {
                self.read(result, now);
                self.delete_own_row(ctx);
            }
            MemberMsg::Leave(reply) => {
                self.leave(ctx);
                reply.send(());
            }
            MemberMsg::Removed => {
                if let Some(joined) = &mut self.joined {
                    joined.busy = false;
                }
                self.delete_own_row(ctx);
            }
        }
        self.plan(ctx);
    }

    fn timer(&mut self, ctx: &mut Ctx<Self>) {
        if self.joined.is_none() && self.shared.takes_part.load(Ordering::Acquire) {
            self.enter(ctx);
        }
        let now = ctx.now();
        self.tell(Input::Tick, now);
        self.has_joined(ctx);
        self.round(ctx);
        self.plan(ctx);
    }

    fn drain(&mut self, ctx: &mut Ctx<Self>) -> Drained {
        if self.joined.is_none() {
            return Drained::Now;
        }
        self.ending = true;
        self.leave(ctx);
        self.tell(Input::Stop, ctx.now());
        Drained::Later
    }
}
