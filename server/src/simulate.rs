//! `perdure simulate`: a cluster of this program on one thread, whose fate follows from a seed.

mod served;

use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use clap::{Args, ValueEnum};
use futures::future::LocalBoxFuture;
use perdure_chaos::simulate::{NAMESPACE, NodeSlot, Options, Outcome, Profile, Program, Report, Running, Seeds};
use perdure_execution::archetype::Registry;
use perdure_membership::Services;
use perdure_runtime::Placement;

use crate::{
    Node, StartError,
    node::{Between, ClusterParts, Entry, Machine, Parts, PeerParts, Security, Stores},
};

/// Events that are shown of a seed in which a promise was broken: the last ones.
const EVENTS_SHOWN: usize = 40;

/// Seeds between two lines on how it goes: about a minute.
const SEEDS_A_LINE: u64 = 500;

pub(crate) const EXAMPLES: &str = "\
Examples:
  A thousand clusters, each with a fate of its own:
      perdure simulate --seeds 1000
  One of them again, with all that its nodes log:
      perdure simulate --seed 42 --log-level debug
  A picture of what befell it, for a browser:
      perdure simulate --seed 42 --trace 42.html

Exit codes:
  0  every promise was kept
  1  one was broken; its seed is named
  2  bad flag or flag value";

/// What to simulate.
#[derive(Args, Debug, PartialEq)]
pub struct SimulateOptions {
    /// The seed, or the first of them. Drawn and printed unless it is given.
    #[arg(long)]
    pub seed: Option<u64>,
    /// How many seeds.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub seeds: u64,
    /// Stop at the first seed that breaks a promise.
    #[arg(long)]
    pub until_broken: bool,
    /// Which faults there are. Also as --profile.
    #[arg(long, value_enum, default_value = "all")]
    pub faults: Profile,
    /// How many nodes.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=16))]
    pub nodes: u8,
    /// Draws nodes, messages and faults over time into this HTML file. Of several seeds it is the first that is found to
    /// break a promise.
    #[arg(long, value_name = "FILE")]
    pub trace: Option<PathBuf>,
}

impl SimulateOptions {
    /// With the faults that `--profile` names, which is a flag of all commands.
    pub(crate) fn with_profile(self, profile: Option<&str>) -> Result<Self, StartError> {
        let Some(profile) = profile else { return Ok(self) };
        let faults = Profile::from_str(profile, false).map_err(|_| {
            let known: Vec<String> = Profile::value_variants().iter().copied().map(name_of).collect();
            StartError::Usage(format!("invalid --profile {profile:?}: it takes {}", known.join(", ")))
        })?;
        Ok(Self { faults, ..self })
    }
}

/// As the command line has it.
fn name_of(profile: Profile) -> String {
    profile.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
}

/// Simulates, and prints what was found to stdout.
///
/// # Errors
///
/// A promise was broken, or the picture cannot be written.
pub fn run(options: &SimulateOptions) -> Result<(), StartError> {
    let first = options.seed.unwrap_or_else(|| u64::from(rand::random::<u32>()));
    let simulated = Options {
        profile: options.faults,
        nodes: usize::from(options.nodes),
        recorded: options.trace.is_some(),
        ..Options::default()
    };
    let program: Arc<dyn Program> = Arc::new(ThisProgram);
    let (began, mut out) = (Instant::now(), io::stdout().lock());
    let mut say = |text: &str| {
        // A reader that has gone is no failure.
        let _ = writeln!(out, "{text}").and_then(|()| out.flush());
    };
    if options.seeds > 1 {
        say(&format!("{} seeds from {first} on", options.seeds));
    }
    let seeds = Seeds { first, count: options.seeds, until_broken: options.until_broken };
    let mut drawn = None;
    let seen = |outcome: &Outcome, so_far: &Report| {
        if !outcome.broken.is_empty() || options.seeds == 1 {
            say(&told(outcome, options));
            if let (Some(file), None) = (&options.trace, &drawn) {
                drawn = Some(draw(outcome, options, file));
            }
        }
        if so_far.seeds.is_multiple_of(SEEDS_A_LINE) && so_far.seeds < options.seeds {
            say(&format!("{} of {} seeds are through, {} broke a promise", so_far.seeds, options.seeds, so_far.failed));
        }
    };
    let report = seeds.simulate(&simulated, &program, seen).map_err(|error| StartError::Failed(error.to_string()))?;
    if let Some(file) = &options.trace {
        say(&drawn
            .transpose()?
            .unwrap_or_else(|| format!("no seed broke a promise: {} is not written", file.display())));
    }
    tracing::debug!(calls = ?report.calls, "what clients and workers have called");
    let took = began.elapsed().as_secs_f64();
    say(&format!("{:.0} s simulated in {took:.1} s", report.seconds));
    // One seed does not have to reach everything.
    if options.seeds > 1 {
        say(&summed_up(&report, options.faults));
    }
    match report.failed {
        0 => Ok(()),
        failed => Err(StartError::Failed(format!("{failed} of {} seeds broke a promise", report.seeds))),
    }
}

/// What all seeds came to, and what none of them did.
fn summed_up(report: &Report, faults: Profile) -> String {
    let calls: u64 = report.calls.values().sum();
    let mut lines = vec![format!("{} seeds, {calls} calls ({:x})", report.seeds, report.fingerprint)];
    let left_out = served::left_out(&report.calls);
    if !left_out.is_empty() {
        lines.push(format!("served, and called by no seed: {}", left_out.join(", ")));
    }
    let unreached = faults.unreached(&report.reached);
    if !unreached.is_empty() {
        lines.push(format!("reached by no seed: {}", unreached.join(", ")));
    }
    lines.join("\n")
}

/// What happened, which promises were broken, and how to see it again.
fn told(outcome: &Outcome, options: &SimulateOptions) -> String {
    let skipped = outcome.events.len().saturating_sub(EVENTS_SHOWN);
    let mut lines: Vec<String> = vec![format!("seed {} ({:x})", outcome.seed, outcome.fingerprint)];
    lines.extend((skipped > 0).then(|| format!("  ({skipped} events before)")));
    lines.extend(outcome.events[skipped..].iter().map(|event| format!("  {event}")));
    lines.extend(outcome.broken.iter().map(|broken| format!("  BROKEN {broken}")));
    if !outcome.broken.is_empty() {
        lines.push(format!("  again: {}", again(outcome, options)));
    }
    lines.join("\n")
}

/// The command that simulates a seed once more.
fn again(outcome: &Outcome, options: &SimulateOptions) -> String {
    let faults = name_of(options.faults);
    format!("perdure simulate --seed {} --faults {faults} --nodes {}", outcome.seed, options.nodes)
}

/// Writes the picture of a seed, and says where it is.
fn draw(outcome: &Outcome, options: &SimulateOptions, file: &Path) -> Result<String, StartError> {
    let mut page = outcome.page();
    page.facts.push(("again".to_owned(), again(outcome, options)));
    let (seed, name) = (outcome.seed, file.display());
    fs::write(file, page.html()).map_err(|error| StartError::Failed(format!("{name} cannot be written: {error}")))?;
    Ok(format!("seed {seed} is drawn in {name}"))
}

/// Nodes as `perdure start` makes them.
struct ThisProgram;

struct Started(Node);

impl Program for ThisProgram {
    fn start(&self, seat: NodeSlot) -> LocalBoxFuture<'static, Result<Box<dyn Running>, String>> {
        Box::pin(async move {
            let node = start(seat).await.map_err(|error| error.to_string())?;
            Ok(Box::new(Started(node)) as _)
        })
    }
}

impl Running for Started {
    fn stop(self: Box<Self>, limit: Duration) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move { drop(self.0.stop(limit).await) })
    }
}

async fn start(seat: NodeSlot) -> Result<Node, StartError> {
    let NodeSlot { system, store, internal, peers, public, clients, shards, seed } = seat;
    let mut incoming = clients.listen().map_err(|error| StartError::Failed(error.to_string()))?;
    let node = Node::assemble(Parts {
        stores: Stores { main: store, lists: None },
        entry: Entry::InProcess,
        internal: None,
        security: Security::default(),
        peers: Some(PeerParts {
            network: Between::Simulated(peers),
            address: internal,
            public,
            services: Services::all(),
        }),
        archives: Arc::new(perdure_archive::Archives::none()),
        cluster: ClusterParts::alone(shards),
        config: served::config()?,
        namespaces: vec![(NAMESPACE.to_owned(), None)],
        search_attributes: Vec::new(),
        machine: Machine::Simulated(system.clone()),
        archetypes: Registry::default(),
        time_skipping: None,
        seed,
    })
    .await?;
    if let Some(frontend) = node.frontend().cloned() {
        let serving = system.clone();
        system.spawn_task(Placement::Thread(0), "clients", move || async move {
            while let Ok(open) = incoming.accept().await {
                let (frontend, opened) = (frontend.clone(), open());
                serving.spawn_task(Placement::Thread(0), "client", move || async move {
                    if let Ok(connection) = opened {
                        frontend.connection(connection).await;
                    }
                });
            }
        });
    }
    Ok(node)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::{Mutex, Weak};

    use perdure_chaos::simulate::simulate;
    use perdure_kernel::Clock;

    use super::*;

    /// Remembers the clock of each process, which nearly all of its parts lead to.
    #[derive(Default)]
    struct Watched(Mutex<Vec<Weak<dyn Clock>>>);

    impl Program for Watched {
        fn start(&self, seat: NodeSlot) -> LocalBoxFuture<'static, Result<Box<dyn Running>, String>> {
            self.0.lock().unwrap().push(Arc::downgrade(seat.system.clock()));
            ThisProgram.start(seat)
        }
    }

    #[test]
    fn a_simulation_leaves_none_of_its_nodes_in_memory() {
        let (watched, options) =
            (Arc::<Watched>::default(), Options { profile: Profile::Crashes, ..Options::default() });
        simulate(1, &options, Arc::clone(&watched) as _).unwrap();
        let left: Vec<usize> = watched.0.lock().unwrap().iter().map(Weak::strong_count).collect();
        assert!(left.len() > options.nodes, "no node was started again");
        assert_eq!(left, vec![0; left.len()]);
    }
}
