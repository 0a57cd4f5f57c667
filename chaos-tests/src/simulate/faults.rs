//! What befalls a simulated cluster.

use std::{rc::Rc, time::Duration};

use clap::ValueEnum;
use futures::{StreamExt, stream::FuturesUnordered};
use perdure_kernel::{Random, random::SplitMix};
use perdure_runtime::lock;
use tokio::time::{Instant, sleep, sleep_until};

use super::{World, host::Host, store::StoreCondition};
use crate::workload::reached::{Reached, unreached};

/// Pause between the beginnings of two faults, in milliseconds: at least, and at most so much more.
const PAUSE_MS: (u64, u64) = (300, 6000);

/// How long a fault lasts, in milliseconds: at least, and at most so much more.
const LASTS_MS: (u64, u64) = (200, 12_000);

/// A clock is set by up to so much, in milliseconds.
const CLOCK_MS: u64 = 5000;

/// Bytes between two nodes take up to so much longer, in milliseconds.
const SLOW_MS: u64 = 1500;

/// Which faults there are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Profile {
    /// All that follow.
    #[default]
    All,
    /// None.
    Calm,
    /// Nodes die, stop and stand still; actors panic.
    Crashes,
    /// Nodes do not reach each other, or slowly, or one way only.
    Partitions,
    /// The store is slow, away or full, or fails.
    Store,
    /// Clocks are set.
    Clocks,
    /// Nodes are stopped in good order and started again.
    Restarts,
}

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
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

impl Fault {
    fn name(self) -> String {
        format!("{self:?}")
    }
}

impl Profile {
    /// What was not reached of all that simulations with these faults can reach.
    pub fn unreached(self, reached: &Reached) -> Vec<String> {
        let mut faults: Vec<String> = self.faults().into_iter().map(Fault::name).collect();
        faults.dedup();
        faults.retain(|name| !reached.contains(name));
        faults.into_iter().chain(unreached(reached)).collect()
    }

    fn faults(self) -> Vec<Fault> {
        use Fault as F;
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

/// Lets faults loose until `until`. When it returns everything is whole again. Gives the names of those that took effect.
pub(super) async fn rage(world: &Rc<World>, profile: Profile, mut random: SplitMix, until: Instant) -> Reached {
    let (faults, mut reached) = (profile.faults(), Reached::new());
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
        // They end while others begin.
        while let Ok(Some(ended)) = tokio::time::timeout_at(next, in_flight.next()).await {
            reached.extend(ended);
        }
        sleep_until(next).await;
        let fault = faults[usize::try_from(random.below(faults.len() as u64)).unwrap_or(0)];
        let lasts = Duration::from_millis(LASTS_MS.0 + random.below(LASTS_MS.1));
        let end = (Instant::now() + lasts).min(until);
        in_flight.push(suffer(world, fault, SplitMix::new(random.next_u64()), end));
    }
    while let Some(ended) = in_flight.next().await {
        reached.extend(ended);
    }
    reached
}

/// Brings a fault about, and mends it. Gives its name, unless it came at a node that suffers already.
async fn suffer(world: &Rc<World>, fault: Fault, mut random: SplitMix, until: Instant) -> Option<String> {
    let pick = |random: &mut SplitMix| {
        let index = random.below(world.hosts.len() as u64);
        Rc::clone(&world.hosts[usize::try_from(index).unwrap_or(0)])
    };
    let (one, other) = (pick(&mut random), pick(&mut random));
    match fault {
        Fault::Kill | Fault::Stop | Fault::Hold | Fault::Panic => {
            if !one.serves() || one.busy.replace(true) {
                return None;
            }
            to_process(world, fault, &one, &mut random, until).await;
            one.busy.set(false);
        }
        Fault::Part | Fault::PartOneWay | Fault::Isolate | Fault::Slow | Fault::Cut => {
            between(world, fault, (&one, &other), &mut random, until).await;
        }
        Fault::CutClients => {
            world.trace.say("client", format!("loses its connections to {}", one.name));
            world.network.cut(super::CLIENT, &one.public);
        }
        Fault::StoreFails | Fault::StoreSlow | Fault::StoreAway | Fault::StoreFull => {
            to_store(world, fault, &mut random, until).await;
        }
        Fault::SetClock => {
            let by = i64::try_from(random.below(2 * CLOCK_MS)).unwrap_or(0) - i64::try_from(CLOCK_MS).unwrap_or(0);
            world.trace.say(&one.name, format!("its clock is set by {by} ms"));
            one.wall.set(by * 1_000_000);
        }
    }
    Some(fault.name())
}

async fn to_process(world: &World, fault: Fault, host: &Host, random: &mut SplitMix, until: Instant) {
    match fault {
        Fault::Stop => {
            world.trace.say(&host.name, "is asked to stop");
            host.want(false);
            host.stop().await;
            sleep_until(until).await;
            host.want(true);
        }
        Fault::Hold => {
            let still = world.trace.begin(&host.name, "stands still");
            host.hold(true);
            sleep_until(until).await;
            host.hold(false);
            world.trace.end(still, &host.name, "goes on");
        }
        Fault::Panic => {
            world.trace.say(&host.name, "one of its actors will panic");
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

async fn between(world: &World, fault: Fault, (one, other): (&Host, &Host), random: &mut SplitMix, until: Instant) {
    let network = &world.network;
    let (a, b) = (one.internal.as_str(), other.internal.as_str());
    match fault {
        Fault::Isolate => {
            let alone = world.trace.begin(&one.name, "reaches no other node");
            let others = || world.hosts.iter().filter(|host| host.internal != a);
            others().for_each(|host| network.part(a, &host.internal, true));
            sleep_until(until).await;
            others().for_each(|host| network.part(a, &host.internal, false));
            world.trace.end(alone, &one.name, "reaches other nodes");
        }
        _ if a == b => {}
        Fault::PartOneWay => {
            let unheard = world.trace.begin(&one.name, format!("is not heard by {}", other.name));
            network.mute(a, b, true);
            sleep_until(until).await;
            network.mute(a, b, false);
            world.trace.end(unheard, &one.name, format!("is heard by {}", other.name));
        }
        Fault::Slow => {
            let delay = Duration::from_millis(random.below(SLOW_MS));
            let far = world.trace.begin(&one.name, format!("is {delay:?} from {}", other.name));
            network.delay(a, b, delay);
            sleep_until(until).await;
            network.delay(a, b, super::NEAR);
            world.trace.end(far, &one.name, format!("is near {}", other.name));
        }
        Fault::Cut => {
            world.trace.say(&one.name, format!("loses its connections to {}", other.name));
            network.cut(a, b);
        }
        _ => {
            let parted = world.trace.begin(&one.name, format!("and {} do not reach each other", other.name));
            network.part(a, b, true);
            sleep_until(until).await;
            network.part(a, b, false);
            world.trace.end(parted, &one.name, format!("and {} reach each other", other.name));
        }
    }
}

async fn to_store(world: &World, fault: Fault, random: &mut SplitMix, until: Instant) {
    let fair = StoreCondition::FAIR;
    let (text, store_condition) = match fault {
        Fault::StoreSlow => {
            let delay = Duration::from_millis(random.below(800));
            (format!("takes up to {delay:?} each way"), StoreCondition { delay, ..fair })
        }
        Fault::StoreAway => ("is away".to_owned(), StoreCondition { away: true, ..fair }),
        Fault::StoreFull => {
            let full = 500 + random.below(501);
            (format!("has no room for {full} of 1000 writes"), StoreCondition { full, ..fair })
        }
        _ => {
            let failing = 1 + random.below(200);
            (format!("fails {failing} of 1000 times"), StoreCondition { failing, ..fair })
        }
    };
    let unwell = world.trace.begin("store", text);
    *lock(&world.store_condition) = store_condition;
    // Nobody could work if it lasted.
    sleep_until(until.min(Instant::now() + Duration::from_secs(5))).await;
    *lock(&world.store_condition) = fair;
    sleep(Duration::ZERO).await;
    world.trace.end(unwell, "store", "is well");
}
