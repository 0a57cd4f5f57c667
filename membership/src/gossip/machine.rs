//! The gossip state machine: see [`super`].

use std::{collections::BTreeSet, fmt, iter, sync::Arc, time::Duration};

use bytes::Bytes;
use foca::Timer;
use perdure_kernel::{Random, Timestamp, random::SplitMix};

use super::{
    Input, Output, Refusal,
    alarms::Alarms,
    clocks::ClockOffsets,
    packet::{Packet, PacketBody, PacketStep, ProbeStep, SwimCodec},
    peer::Peer,
    probes::{ANYONE, Probe, Probes, Reason},
    swim::{FocaRandom, HELPERS, Swim, SwimEvents, config},
};
use crate::Member;

/// Timeout and resend interval of a probe.
const ASK_FOR: Duration = Duration::from_secs(1);
const ASK_EVERY: Duration = Duration::from_millis(250);

/// Maximum packets buffered from an unknown node until it answers a probe.
const KNOCKS_MAX: usize = 4;

/// Backoff before this node rejoins after being declared dead. It doubles each time up to the maximum, and resets after
/// twice the maximum without a rejoin.
const RETURN_AFTER: Duration = Duration::from_millis(50);
const RETURN_AFTER_MAX: Duration = Duration::from_secs(30);

/// Maximum seeds contacted at once.
const SEEDS_MAX: usize = 32;

/// Maximum addresses remembered as already reported for rejected packets.
const REPORTED_MAX: usize = 64;

/// One node's gossip state machine: see [`super`].
pub struct Gossip {
    cluster: Arc<str>,
    me: Arc<Member>,
    foca: Swim,
    random: SplitMix,
    alarms: Alarms<Alarm>,
    questions: Probes,
    /// The latest seeds, contacted again after this node is declared dead.
    seeds: Vec<Arc<Member>>,
    returns: RejoinBackoff,
    clocks: ClockOffsets,
    /// The current time by the real clock.
    clock: Timestamp,
    /// Addresses whose rejected packets have been reported.
    reported: BTreeSet<Arc<str>>,
    /// The members as last output.
    members: Vec<Arc<Member>>,
    stopped: bool,
}

enum Alarm {
    Swim(Timer<Peer>),
    Probe(u32),
    Return,
}

/// The backoff state for rejoining.
#[derive(Default)]
struct RejoinBackoff {
    last: Timestamp,
    doublings: u32,
    /// A rejoin is scheduled. Until it happens, further packets that declare this node dead count as the same event.
    is_due: bool,
}

impl RejoinBackoff {
    fn wait(&mut self, now: Timestamp) -> Duration {
        if now.since(self.last) > RETURN_AFTER_MAX * 2 {
            self.doublings = 0;
        }
        let wait = RETURN_AFTER.saturating_mul(1 << self.doublings.min(16)).min(RETURN_AFTER_MAX);
        self.doublings += 1;
        self.last = now + wait;
        wait
    }
}

impl Gossip {
    /// Creates a node that knows no peers. `cluster` is the cluster id; the same `seed` gives the same run. A member
    /// with invalid addresses ([`Member::fits`]) stays alone.
    pub fn new(cluster: Arc<str>, me: Member, seed: u64) -> Self {
        let stopped = !me.fits();
        let me = Arc::new(me);
        let mut random = SplitMix::new(seed);
        let foca_random = FocaRandom(SplitMix::new(random.next_u64()));
        Self {
            cluster,
            foca: Swim::new(Peer::new(Arc::clone(&me)), config(HELPERS), foca_random, SwimCodec::default()),
            random,
            alarms: Alarms::new(),
            questions: Probes::default(),
            seeds: Vec::new(),
            returns: RejoinBackoff::default(),
            clocks: ClockOffsets::default(),
            clock: Timestamp::EPOCH,
            reported: BTreeSet::new(),
            members: vec![Arc::clone(&me)],
            me,
            stopped,
        }
    }

    /// Handles one input and appends the resulting outputs to `out`.
    pub fn handle(&mut self, now: Timestamp, input: Input, out: &mut Vec<Output>) {
        if self.stopped {
            return;
        }
        self.clock = now;
        let now = self.alarms.wake(now);
        let mut swim_events = SwimEvents::default();
        match input {
            Input::Tick => self.tick(now, &mut swim_events, out),
            Input::Packet(packet) => self.packet(now, packet, &mut swim_events, out),
            Input::Seeds(seeds) => {
                self.seeds = seeds;
                self.ask_seeds(&mut swim_events);
            }
            Input::ConnectionBroken(address) => self.connection_lost(now, &address, out),
            Input::Leave => self.leave(&mut swim_events),
            Input::Stop => self.stop(&mut swim_events),
        }
        self.settle(now, swim_events, out);
    }

    /// When to send [`Input::Tick`] if nothing else happens before.
    pub fn next_wake(&self) -> Option<Timestamp> {
        self.alarms.next()
    }

    /// The members in the last [`Output::Members`]; initially only this node.
    pub fn members(&self) -> &[Arc<Member>] {
        &self.members
    }

    /// Returns true if this exact process is a member, or was one within the last minute.
    pub fn knows(&self, member: &Member) -> bool {
        self.foca.iter_membership_state().any(|known| *known.id().member == *member)
    }

    /// Returns true if this exact process announced that it is leaving. This is remembered for a minute after it ends.
    pub fn has_left(&self, member: &Member) -> bool {
        self.foca.iter_membership_state().any(|known| known.id().leaving && *known.id().member == *member)
    }

    /// How many nanoseconds another member's clock is behind this node's; negative if it is ahead. `None` until its
    /// packets have been measured for ten seconds. The estimate includes network latency.
    pub fn behind(&self, address: &str) -> Option<i64> {
        self.clocks.behind(address)
    }

    fn tick(&mut self, now: Timestamp, swim_events: &mut SwimEvents, out: &mut Vec<Output>) {
        while let Some(alarm) = self.alarms.take_due(now) {
            match alarm {
                Alarm::Swim(timer) => {
                    let handled = self.foca.handle_timer(timer, &mut *swim_events);
                    debug_assert!(handled.is_ok(), "{handled:?}");
                }
                Alarm::Probe(number) => self.retry_probe(now, number, swim_events, out),
                Alarm::Return => self.rejoin(swim_events),
            }
        }
    }

    fn packet(&mut self, now: Timestamp, packet: Bytes, swim_events: &mut SwimEvents, out: &mut Vec<Output>) {
        let Ok(packet) = Packet::read(packet) else {
            out.push(Output::Refused(Refusal::Unreadable));
            return;
        };
        if packet.cluster != self.cluster {
            let Packet { cluster, from: address, .. } = packet;
            self.refuse(Arc::clone(&address), Refusal::OtherCluster { address, cluster }, out);
        } else if packet.from == self.me.address {
            self.refuse(packet.from, Refusal::OwnAddress, out);
        } else {
            self.clocks.observe(&packet.from, packet.sent, self.clock);
            match packet.body {
                PacketBody::ProbeStep(probe_step) => self.probe_step(&packet.from, probe_step, swim_events, out),
                PacketBody::Swim(body) => self.swim(now, packet.from, body, swim_events, out),
            }
        }
    }

    fn refuse(&mut self, address: Arc<str>, refusal: Refusal, out: &mut Vec<Output>) {
        if self.reported.len() < REPORTED_MAX && self.reported.insert(address) {
            out.push(Output::Refused(refusal));
        }
    }

    fn ask_seeds(&mut self, swim_events: &mut SwimEvents) {
        let known: BTreeSet<Arc<str>> =
            self.foca.iter_members().map(|member| Arc::clone(&member.id().member.address)).collect();
        let missing =
            |seed: &&Arc<Member>| seed.address != self.me.address && !known.contains(&seed.address) && seed.fits();
        for seed in self.seeds.iter().filter(missing).take(SEEDS_MAX) {
            let asked = self.foca.announce(Peer::new(Arc::clone(seed)), &mut *swim_events);
            debug_assert!(asked.is_ok(), "{asked:?}");
        }
    }

    /// Handles a SWIM packet. An unknown node is accepted only after it answers a probe at its announced address,
    /// because a node that others cannot reach would flap forever.
    fn swim(
        &mut self,
        now: Timestamp,
        from: Arc<str>,
        body: Bytes,
        swim_events: &mut SwimEvents,
        out: &mut Vec<Output>,
    ) {
        if self.active(&from).is_some() {
            self.handle_swim(&body, swim_events, out);
        } else if let Some(question) = self.questions.about(&from) {
            if let Reason::Stranger(knocks) = &mut question.reason
                && knocks.len() < KNOCKS_MAX
            {
                knocks.push(body);
            }
        } else {
            // A node that has just died or left is probed only once: its last packets may arrive late.
            let until = if self.is_remembered(&from) { now } else { now + ASK_FOR };
            self.ask(now, Probe { target: from, generation: ANYONE, until, reason: Reason::Stranger(vec![body]) }, out);
        }
    }

    fn handle_swim(&mut self, body: &[u8], swim_events: &mut SwimEvents, out: &mut Vec<Output>) {
        if self.foca.handle_data(body, swim_events).is_err() {
            out.push(Output::Refused(Refusal::Unreadable));
        }
    }

    fn connection_lost(&mut self, now: Timestamp, address: &str, out: &mut Vec<Output>) {
        if self.questions.about(address).is_none()
            && let Some(peer) = self.active(address).cloned()
        {
            let (target, generation) = (Arc::clone(&peer.member.address), peer.member.generation);
            let question = Probe { target, generation, until: now + ASK_FOR, reason: Reason::ConnectionBroken(peer) };
            self.ask(now, question, out);
        }
    }

    fn ask(&mut self, now: Timestamp, question: Probe, out: &mut Vec<Output>) {
        if let Some(number) = self.questions.add(question) {
            self.probe_indirectly(now, number, out);
        }
    }

    fn retry_probe(&mut self, now: Timestamp, number: u32, swim_events: &mut SwimEvents, out: &mut Vec<Output>) {
        if self.questions.get(number).is_some_and(|question| now < question.until) {
            return self.probe_indirectly(now, number, out);
        }
        match self.questions.remove(number) {
            Some(Probe { reason: Reason::ConnectionBroken(peer), .. }) => {
                let dead = iter::once(foca::Member::down(peer));
                let applied = self.foca.apply_many(dead, true, &mut *swim_events);
                debug_assert!(applied.is_ok(), "{applied:?}");
            }
            Some(Probe { reason: Reason::Stranger(_), target: address, .. }) if !self.is_remembered(&address) => {
                self.refuse(Arc::clone(&address), Refusal::OutOfReach { address }, out);
            }
            Some(Probe { reason: Reason::Stranger(_), .. }) | None => {}
        }
    }

    /// Probes the node directly. If its connection broke, also probes it indirectly through other members.
    fn probe_indirectly(&mut self, now: Timestamp, number: u32, out: &mut Vec<Output>) {
        let Some(question) = self.questions.get(number) else { return };
        let target = Arc::clone(&question.target);
        let probe_step = |step| {
            let (origin, target) = (Arc::clone(&self.me.address), Arc::clone(&target));
            PacketBody::ProbeStep(ProbeStep { step, origin, target, generation: question.generation, number })
        };
        let mut helpers: Vec<Arc<str>> = Vec::new();
        if matches!(question.reason, Reason::ConnectionBroken(_)) {
            helpers.extend(self.foca.iter_members().map(|member| Arc::clone(&member.id().member.address)));
            helpers.retain(|address| *address != target);
        }
        let (look, ask) = (probe_step(PacketStep::Look), probe_step(PacketStep::Ask));
        self.send(target, look, out);
        for _ in 0..HELPERS.min(helpers.len()) {
            let chosen = usize::try_from(self.random.below(helpers.len() as u64)).unwrap_or(0);
            self.send(helpers.swap_remove(chosen), ask.clone(), out);
        }
        self.alarms.set(now + ASK_EVERY, Alarm::Probe(number));
    }

    /// Handles a probe message. Probes are forwarded only to members, whatever the packet requests.
    fn probe_step(
        &mut self,
        from: &Arc<str>,
        probe_step: ProbeStep,
        swim_events: &mut SwimEvents,
        out: &mut Vec<Output>,
    ) {
        let me = &self.me;
        match probe_step.step {
            PacketStep::Ask | PacketStep::Look if probe_step.target == me.address => {
                if probe_step.generation == ANYONE || probe_step.generation == me.generation {
                    self.send(
                        Arc::clone(from),
                        PacketBody::ProbeStep(ProbeStep { step: PacketStep::Here, ..probe_step }),
                        out,
                    );
                }
            }
            PacketStep::Here if probe_step.origin == me.address => self.answered(&probe_step, swim_events, out),
            PacketStep::Ask => {
                self.relay(Arc::clone(&probe_step.target), ProbeStep { step: PacketStep::Look, ..probe_step }, out)
            }
            PacketStep::Here => self.relay(Arc::clone(&probe_step.origin), probe_step, out),
            PacketStep::Look => {}
        }
    }

    fn relay(&self, to: Arc<str>, probe_step: ProbeStep, out: &mut Vec<Output>) {
        if self.active(&to).is_some() {
            self.send(to, PacketBody::ProbeStep(probe_step), out);
        }
    }

    fn answered(&mut self, probe_step: &ProbeStep, swim_events: &mut SwimEvents, out: &mut Vec<Output>) {
        if self.questions.get(probe_step.number).is_none_or(|question| question.target != probe_step.target) {
            return;
        }
        if let Some(Probe { reason: Reason::Stranger(knocks), target, .. }) = self.questions.remove(probe_step.number) {
            self.reported.remove(&target);
            for knock in knocks {
                self.handle_swim(&knock, swim_events, out);
            }
        }
    }

    fn leave(&mut self, swim_events: &mut SwimEvents) {
        if !self.foca.identity().leaving {
            self.renew_identity(Peer { leaving: true, ..self.foca.identity().renewed() }, swim_events);
        }
    }

    /// Rejoins after this node was declared dead.
    fn rejoin(&mut self, swim_events: &mut SwimEvents) {
        self.returns.is_due = false;
        swim_events.came_back = true;
        self.renew_identity(self.foca.identity().renewed(), swim_events);
        self.ask_seeds(swim_events);
    }

    /// Switches to a new identity and announces it to every member. They may have changed identity at the same time,
    /// and any other message to their old identity is dropped.
    fn renew_identity(&mut self, next: Peer, swim_events: &mut SwimEvents) {
        let members: Vec<Peer> = self.foca.iter_members().map(|member| member.id().clone()).collect();
        let mut done = self.foca.change_identity(next, &mut *swim_events);
        for member in members {
            done = done.and_then(|()| self.foca.announce(member, &mut *swim_events));
        }
        // Otherwise `foca` would stay idle until it receives a packet, although it knows members.
        done = done.and_then(|()| self.foca.apply_many(iter::empty(), false, &mut *swim_events));
        debug_assert!(done.is_ok(), "{done:?}");
        swim_events.changed = true;
    }

    /// Announces the stop to all members. By default `foca` would tell only a few.
    fn stop(&mut self, swim_events: &mut SwimEvents) {
        let everyone = config(self.foca.num_members());
        let result = self.foca.set_config(everyone).and_then(|()| self.foca.leave_cluster(&mut *swim_events));
        debug_assert!(result.is_ok(), "{result:?}");
        self.stopped = true;
    }

    /// Executes the actions that `foca` requested.
    fn settle(&mut self, now: Timestamp, mut swim_events: SwimEvents, out: &mut Vec<Output>) {
        if swim_events.dead && self.returns.is_due {
            // Two nodes that consider each other dead would exchange "you are dead" until one of them rejoins.
            swim_events.packets.clear();
        }
        for (peer, body) in swim_events.packets {
            self.send(Arc::clone(&peer.member.address), PacketBody::Swim(body), out);
        }
        if self.stopped {
            self.alarms.clear();
            return;
        }
        for (after, timer) in swim_events.timers {
            self.alarms.set(now + after, Alarm::Swim(timer));
        }
        if swim_events.came_back {
            out.push(Output::CameBack);
        }
        if swim_events.dead && !self.returns.is_due {
            self.returns.is_due = true;
            let wait = self.returns.wait(now);
            self.alarms.set(now + wait, Alarm::Return);
        }
        if swim_events.changed {
            let members = self.present();
            if members != self.members {
                self.clocks.retain(|address| members.iter().any(|member| *member.address == *address));
                self.members.clone_from(&members);
                out.push(Output::Members(members));
            }
        }
    }

    fn present(&self) -> Vec<Arc<Member>> {
        let others = self.foca.iter_members().map(foca::Member::id);
        let all = others.chain(iter::once(self.foca.identity()));
        let mut members: Vec<_> = all.filter(|peer| !peer.leaving).map(|peer| Arc::clone(&peer.member)).collect();
        members.sort();
        members
    }

    fn active(&self, address: &str) -> Option<&Peer> {
        self.foca.iter_members().map(foca::Member::id).find(|peer| *peer.member.address == *address)
    }

    /// Returns true if the address belongs to a member, or did within the last minute.
    fn is_remembered(&self, address: &str) -> bool {
        self.foca.iter_membership_state().any(|member| *member.id().member.address == *address)
    }

    fn send(&self, to: Arc<str>, body: PacketBody, out: &mut Vec<Output>) {
        let (cluster, from) = (Arc::clone(&self.cluster), Arc::clone(&self.me.address));
        let packet = Packet { cluster, from, sent: self.clock, body };
        out.push(Output::Send { to, packet: packet.write() });
    }
}

impl fmt::Debug for Gossip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Gossip({} among {})", self.me.address, self.members.len())
    }
}
