//! The faults of a simulated cluster.

use std::{rc::Rc, time::Duration};

use clap::ValueEnum;
use futures::{StreamExt, stream::FuturesUnordered};
use perdure_kernel::{Random, invariants::Invariant, random::SplitMix};
use perdure_runtime::lock;
use tokio::time::{Instant, sleep, sleep_until};

use super::{World, host::Host, store::StoreCondition};
use crate::workload::{
    Workload,
    coverage::{Coverage, unreached},
};

/// Interval between the starts of two faults, in milliseconds: the minimum and the random range above it.
const PAUSE_MS: (u64, u64) = (300, 6000);

/// Duration of a fault, in milliseconds: the minimum and the random range above it.
const LASTS_MS: (u64, u64) = (200, 12_000);

/// The largest clock step, in milliseconds.
const CLOCK_MS: u64 = 5000;

/// The largest delay between two nodes, in milliseconds.
const SLOW_MS: u64 = 1500;

/// A set of faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Profile {
    /// All of the faults below.
    #[default]
    All,
    /// No faults.
    Calm,
    /// Nodes are killed, stopped and paused; actors panic.
    Crashes,
    /// Full and one-way partitions, delays and dropped connections.
    Partitions,
    /// The store is slow, unavailable or full, or returns errors.
    Store,
    /// Clocks jump forward and back.
    Clocks,
    /// Nodes are stopped gracefully and restarted.
    Restarts,
}

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FaultKind {
    Kill,
    Stop,
    Hold,
    Panic,
    Part,
    PartOneWay,
    Isolate,
    Slow,
    Cut,
    CutClients,
    StoreFails,
    StoreSlow,
    StoreAway,
    StoreFull,
    SetClock,
}

impl FaultKind {
    fn name(self) -> String {
        format!("{self:?}")
    }
}

impl Profile {
    /// The faults, transitions and error codes that this profile can cover but that are not in `reached`.
    pub fn unreached(self, reached: &Coverage) -> Vec<String> {
        let mut faults: Vec<String> = self.faults().into_iter().map(FaultKind::name).collect();
        faults.dedup();
        faults.retain(|name| !reached.contains(name));
        faults.into_iter().chain(unreached(reached)).collect()
    }

    /// The invariants that a simulation with these faults checks.
    pub fn checked(self) -> Vec<Invariant> {
        let is_checked = |invariant: &Invariant| *invariant != Invariant::TasksAreGivenOnce || self.is_graceful();
        Invariant::ALL.into_iter().filter(is_checked).collect()
    }

    /// True if shards and task queues move only by graceful handover.
    pub(super) fn is_graceful(self) -> bool {
        matches!(self, Self::Calm | Self::Restarts)
    }

    fn faults(self) -> Vec<FaultKind> {
        use FaultKind as F;
        let crashes = [F::Kill, F::Kill, F::Stop, F::Hold, F::Panic];
        let partitions = [F::Part, F::PartOneWay, F::Isolate, F::Slow, F::Cut, F::CutClients];
        let store = [F::StoreFails, F::StoreSlow, F::StoreAway, F::StoreFull];
        match self {
            Self::All => [&crashes[..], &partitions, &store, &[F::SetClock]].concat(),
            Self::Calm => Vec::new(),
            Self::Crashes => crashes.into(),
            Self::Partitions => partitions.into(),
            Self::Store => store.into(),
            Self::Clocks => vec![F::SetClock],
            Self::Restarts => vec![F::Stop],
        }
    }
}

/// Injects faults until `until`, and returns when all are reverted. Returns the names of those that took effect.
pub(super) async fn inject(
    world: &Rc<World>,
    workload: &Workload,
    profile: Profile,
    mut random: SplitMix,
    until: Instant,
) -> Coverage {
    let (faults, mut reached) = (profile.faults(), Coverage::new());
    if faults.is_empty() {
        sleep_until(until).await;
        return reached;
    }
    let mut in_flight = FuturesUnordered::new();
    loop {
        let pause = Duration::from_millis(PAUSE_MS.0 + random.below(PAUSE_MS.1));
        let next = Instant::now() + pause;
        if next >= until {
            break;
        }
        // Faults overlap: drive those in flight while waiting for the next.
        while let Ok(Some(ended)) = tokio::time::timeout_at(next, in_flight.next()).await {
            reached.extend(ended);
        }
        sleep_until(next).await;
        let fault = faults[usize::try_from(random.below(faults.len() as u64)).unwrap_or(0)];
        let lasts = Duration::from_millis(LASTS_MS.0 + random.below(LASTS_MS.1));
        let end = (Instant::now() + lasts).min(until);
        in_flight.push(inject_one(world, workload, fault, SplitMix::new(random.next_u64()), end));
    }
    while let Some(ended) = in_flight.next().await {
        reached.extend(ended);
    }
    reached
}

/// Injects and reverts one fault. Returns its name, or `None` if its node was down or already had a fault.
async fn inject_one(
    world: &Rc<World>,
    workload: &Workload,
    fault: FaultKind,
    mut random: SplitMix,
    until: Instant,
) -> Option<String> {
    let pick = |random: &mut SplitMix| {
        let index = random.below(world.hosts.len() as u64);
        Rc::clone(&world.hosts[usize::try_from(index).unwrap_or(0)])
    };
    let (one, other) = (pick(&mut random), pick(&mut random));
    match fault {
        FaultKind::Kill | FaultKind::Stop | FaultKind::Hold | FaultKind::Panic => {
            if !one.serves() || one.busy.replace(true) {
                return None;
            }
            if world.hosts.iter().all(|host| Rc::ptr_eq(host, &one) || host.busy.get() || !host.serves()) {
                // With no node to hand over to, the next owner cannot tell a graceful stop from a crash.
                workload.allow_repeats_of_dispatched_tasks();
            }
            to_process(world, fault, &one, &mut random, until).await;
            one.busy.set(false);
        }
        FaultKind::Part | FaultKind::PartOneWay | FaultKind::Isolate | FaultKind::Slow | FaultKind::Cut => {
            between(world, fault, (&one, &other), &mut random, until).await;
        }
        FaultKind::CutClients => {
            world.trace.log("client", format!("loses its connections to {}", one.name));
            world.network.cut(super::CLIENT, &one.public);
        }
        FaultKind::StoreFails | FaultKind::StoreSlow | FaultKind::StoreAway | FaultKind::StoreFull => {
            to_store(world, fault, &mut random, until).await;
        }
        FaultKind::SetClock => {
            let by = i64::try_from(random.below(2 * CLOCK_MS)).unwrap_or(0) - i64::try_from(CLOCK_MS).unwrap_or(0);
            world.trace.log(&one.name, format!("clock jumps by {by} ms"));
            one.wall.set(by * 1_000_000);
        }
    }
    Some(fault.name())
}

async fn to_process(world: &World, fault: FaultKind, host: &Host, random: &mut SplitMix, until: Instant) {
    match fault {
        FaultKind::Stop => {
            world.trace.log(&host.name, "stops gracefully");
            host.want(false);
            host.stop().await;
            sleep_until(until).await;
            host.want(true);
        }
        FaultKind::Hold => {
            let still = world.trace.begin(&host.name, "paused");
            host.hold(true);
            sleep_until(until).await;
            host.hold(false);
            world.trace.end(still, &host.name, "resumed");
        }
        FaultKind::Panic => {
            world.trace.log(&host.name, "one of its actors will panic");
            host.panic_after(random.below(200));
        }
        _ => {
            host.want(false);
            host.kill();
            sleep_until(until).await;
            host.want(true);
        }
    }
}

async fn between(world: &World, fault: FaultKind, (one, other): (&Host, &Host), random: &mut SplitMix, until: Instant) {
    let network = &world.network;
    let (a, b) = (one.internal.as_str(), other.internal.as_str());
    match fault {
        FaultKind::Isolate => {
            let alone = world.trace.begin(&one.name, "is isolated");
            let others = || world.hosts.iter().filter(|host| host.internal != a);
            others().for_each(|host| network.part(a, &host.internal, true));
            sleep_until(until).await;
            others().for_each(|host| network.part(a, &host.internal, false));
            world.trace.end(alone, &one.name, "is no longer isolated");
        }
        _ if a == b => {}
        FaultKind::PartOneWay => {
            let muted = world.trace.begin(&one.name, format!("cannot send to {}", other.name));
            network.mute(a, b, true);
            sleep_until(until).await;
            network.mute(a, b, false);
            world.trace.end(muted, &one.name, format!("can send to {} again", other.name));
        }
        FaultKind::Slow => {
            let delay = Duration::from_millis(random.below(SLOW_MS));
            let far = world.trace.begin(&one.name, format!("has {delay:?} of latency to {}", other.name));
            network.delay(a, b, delay);
            sleep_until(until).await;
            network.delay(a, b, super::NEAR);
            world.trace.end(far, &one.name, format!("has normal latency to {}", other.name));
        }
        FaultKind::Cut => {
            world.trace.log(&one.name, format!("loses its connections to {}", other.name));
            network.cut(a, b);
        }
        _ => {
            let parted = world.trace.begin(&one.name, format!("is partitioned from {}", other.name));
            network.part(a, b, true);
            sleep_until(until).await;
            network.part(a, b, false);
            world.trace.end(parted, &one.name, format!("is no longer partitioned from {}", other.name));
        }
    }
}

async fn to_store(world: &World, fault: FaultKind, random: &mut SplitMix, until: Instant) {
    let fair = StoreCondition::FAIR;
    let (text, store_condition) = match fault {
        FaultKind::StoreSlow => {
            let delay = Duration::from_millis(random.below(800));
            (format!("takes up to {delay:?} each way"), StoreCondition { delay, ..fair })
        }
        FaultKind::StoreAway => ("is unavailable".to_owned(), StoreCondition { away: true, ..fair }),
        FaultKind::StoreFull => {
            let full = 500 + random.below(501);
            (format!("is full for {full} of 1000 writes"), StoreCondition { full, ..fair })
        }
        _ => {
            let failing = 1 + random.below(200);
            (format!("fails {failing} of 1000 calls"), StoreCondition { failing, ..fair })
        }
    };
    let degraded = world.trace.begin("store", text);
    *lock(&world.store_condition) = store_condition;
    // Limit the duration, because nothing makes progress meanwhile.
    sleep_until(until.min(Instant::now() + Duration::from_secs(5))).await;
    *lock(&world.store_condition) = fair;
    sleep(Duration::ZERO).await;
    world.trace.end(degraded, "store", "recovered");
}
