//! `perdure simulate`: deterministic simulation of a cluster on one thread, driven by a seed.

mod client;
mod relay;
mod served;

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use clap::{Args, ValueEnum};
use futures::future::LocalBoxFuture;
use perdure_chaos::{
    simulate::{NAMESPACE, NodeSlot, Options, Outcome, Profile, Program, Report, Running, Seeds},
    summary::{Summary, seconds, violation_json},
};
use perdure_execution::archetype::Registry;
use perdure_kernel::invariants::{Invariant, InvariantViolation};
use perdure_membership::Services;
use perdure_runtime::Placement;
use serde_json::{Value, json};
use tonic::transport::Channel;

pub use self::client::ActorClient;
use crate::{
    DurableActor, Node, StartError,
    chaos::{log_to_stderr, say},
    node::{ClientEndpoint, ClusterParts, Parts, PeerParts, PeerTransport, Platform, Security, Stores},
};

/// How many of a seed's last events are printed.
const EVENTS_SHOWN: usize = 40;

/// Seeds between two progress lines: about a minute.
const SEEDS_A_LINE: u64 = 500;

/// The most failed seeds that the JSON output lists.
const FAILURES_MAX: usize = 1000;

pub(crate) const EXAMPLES: &str = "\
Examples:
  Simulate a thousand clusters, each with different faults:
      perdure simulate --seeds 1000
  Reproduce one of them, with the logs of its nodes:
      perdure simulate --seed 42 --log-level debug
  Write its timeline as an HTML page:
      perdure simulate --seed 42 --trace 42.html

Exit codes:
  0  no invariant was violated
  1  an invariant was violated; the seed is printed
  2  bad flag or flag value";

/// The options of `perdure simulate`.
#[derive(Args, Debug, PartialEq)]
pub struct SimulateOptions {
    /// The first seed. By default a random seed is chosen and printed.
    #[arg(long)]
    pub seed: Option<u64>,
    /// Number of consecutive seeds to simulate.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    pub seeds: u64,
    /// Stop at the first seed that violates an invariant.
    #[arg(long)]
    pub until_broken: bool,
    /// The faults to inject. --profile is an alias.
    #[arg(long, value_enum, default_value = "all")]
    pub faults: Profile,
    /// Number of nodes.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=16))]
    pub nodes: u8,
    /// Write a timeline of nodes, messages and faults to this HTML file. With several seeds, it shows the first one
    /// found to violate an invariant.
    #[arg(long, value_name = "FILE")]
    pub trace: Option<PathBuf>,
}

impl SimulateOptions {
    /// Takes the fault profile from the global `--profile` flag.
    pub(crate) fn with_profile(self, profile: Option<&str>) -> Result<Self, StartError> {
        let Some(profile) = profile else { return Ok(self) };
        let faults = Profile::from_str(profile, false).map_err(|_| {
            let known: Vec<String> = Profile::value_variants().iter().copied().map(name_of).collect();
            StartError::Usage(format!("invalid --profile {profile:?}: it takes {}", known.join(", ")))
        })?;
        Ok(Self { faults, ..self })
    }
}

/// The name of a profile on the command line.
fn name_of(profile: Profile) -> String {
    profile.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
}

/// Runs the simulations and prints the results and the verdict.
///
/// # Errors
///
/// An invariant was violated, or the trace file cannot be written.
pub fn run(options: &SimulateOptions) -> Result<(), StartError> {
    run_with(options, false)
}

/// Like [`run`]. With `json`, stdout gets one JSON object and progress goes to stderr.
///
/// # Errors
///
/// As for [`run`].
pub fn run_with(options: &SimulateOptions, json: bool) -> Result<(), StartError> {
    run_program(options, json, Registry::default())
}

/// Tests an actor type in simulated clusters of three nodes under all faults, one for each seed from 1 to `seeds`.
/// `scenario` runs once in each, and returns an error if the actors behave wrongly.
///
/// # Errors
///
/// The scenario fails or does not finish, or an invariant is violated. The text has the seed and its last events.
pub fn actor<A: DurableActor>(
    seeds: u64,
    scenario: impl AsyncFn(ActorClient) -> Result<(), String> + Clone + Send + Sync + 'static,
) -> Result<(), String> {
    actors(Registry::default().with_durable::<A>().map_err(|error| error.to_string())?, seeds, scenario)
}

/// Like [`actor`], for all types in a registry.
///
/// # Errors
///
/// As for [`actor`].
pub fn actors(
    archetypes: Registry,
    seeds: u64,
    scenario: impl AsyncFn(ActorClient) -> Result<(), String> + Clone + Send + Sync + 'static,
) -> Result<(), String> {
    let clients = move |client, _seed| -> LocalBoxFuture<'static, _> {
        let scenario = scenario.clone();
        Box::pin(async move {
            let failed = |found| InvariantViolation {
                invariant: Invariant::ResultsCountOnce,
                about: "the scenario".to_owned(),
                found,
            };
            scenario(client).await.err().into_iter().map(failed).collect()
        })
    };
    let program: Arc<dyn Program> = Arc::new(ThisProgram { archetypes, clients: Box::new(clients) });
    let mut failure = None;
    let seen = |outcome: &Outcome, _: &Report| {
        if !outcome.broken.is_empty() {
            failure.get_or_insert_with(|| last_events(outcome).join("\n"));
        }
    };
    let seeds = Seeds { first: 1, count: seeds, until_broken: true };
    seeds.simulate(&Options::default(), &program, seen).map_err(|error| error.to_string())?;
    failure.map_or(Ok(()), Err)
}

/// Like [`run_with`], for a program that has archetypes of its own.
pub(crate) fn run_program(options: &SimulateOptions, json: bool, archetypes: Registry) -> Result<(), StartError> {
    let first = options.seed.unwrap_or_else(|| u64::from(rand::random::<u32>()));
    let simulated = Options {
        profile: options.faults,
        nodes: usize::from(options.nodes),
        recorded: options.trace.is_some(),
        ..Options::default()
    };
    let program: Arc<dyn Program> = Arc::new(ThisProgram::with_relays(archetypes)?);
    let began = Instant::now();
    let progress: fn(&str) = if json { log_to_stderr } else { say };
    if options.seeds > 1 {
        progress(&format!("simulating {} seeds, starting at {first}", options.seeds));
    }
    let seeds = Seeds { first, count: options.seeds, until_broken: options.until_broken };
    let summary = Summary { checked: options.faults.checked(), ..Summary::default() };
    let (mut drawn, mut violated, mut failures) = (None, BTreeSet::new(), Vec::new());
    let seen = |outcome: &Outcome, so_far: &Report| {
        violated.extend(outcome.broken.iter().map(|broken| broken.invariant));
        if !outcome.broken.is_empty() && failures.len() < FAILURES_MAX {
            failures.push(failure_json(outcome, options));
        }
        if !outcome.broken.is_empty() || options.seeds == 1 {
            progress(&describe(outcome, options));
            if let (Some(file), None) = (&options.trace, &drawn) {
                drawn = Some(draw(outcome, options, &summary, file));
            }
        }
        if so_far.seeds.is_multiple_of(SEEDS_A_LINE) && so_far.seeds < options.seeds {
            progress(&format!(
                "{} of {} seeds done, {} violated an invariant",
                so_far.seeds, options.seeds, so_far.failed
            ));
        }
    };
    let report = seeds.simulate(&simulated, &program, seen).map_err(|error| StartError::Failed(error.to_string()))?;
    let drawn = drawn.transpose()?;
    if let Some(file) = &options.trace {
        progress(&drawn.clone().unwrap_or_else(|| format!("no seed failed, so {} was not written", file.display())));
    }
    tracing::debug!(calls = ?report.calls, "calls by clients and workers");
    let (took, verdict) = (began.elapsed(), summary.verdict(violated));
    if json {
        let result = json!({
            "firstSeed": first,
            "seeds": report.seeds,
            "failedSeeds": report.failed,
            "profile": name_of(options.faults),
            "nodes": options.nodes,
            "passed": report.failed == 0,
            "verdict": verdict,
            "checked": summary.checked.iter().map(|invariant| invariant.name()).collect::<Vec<_>>(),
            "failures": failures,
            "calls": report.calls,
            "uncalled": served::uncalled(&report.calls),
            "unreached": options.faults.unreached(&report.reached),
            "fingerprint": format!("{:x}", report.fingerprint),
            "simulatedSeconds": report.seconds.round(),
            "elapsedSeconds": seconds(took),
            "trace": drawn.and(options.trace.as_ref()).map(|file| file.display().to_string()),
        });
        say(&format!("{result:#}"));
    } else {
        say(&format!("{:.0} s simulated in {:.1} s", report.seconds, took.as_secs_f64()));
        // A single seed is not expected to cover everything.
        if options.seeds > 1 {
            say(&totals(&report, options.faults));
        }
        say(&summary.checked_line().unwrap_or_default());
        say(&verdict);
    }
    match report.failed {
        0 => Ok(()),
        failed => Err(StartError::Failed(format!("{failed} of {} seeds violated an invariant", report.seeds))),
    }
}

/// A failed seed as `-o json` prints it.
fn failure_json(outcome: &Outcome, options: &SimulateOptions) -> Value {
    let violations: Vec<Value> = outcome.broken.iter().map(violation_json).collect();
    json!({ "seed": outcome.seed, "violations": violations, "reproduce": reproduce_command(outcome, options) })
}

/// Totals over all seeds, and what no seed covered.
fn totals(report: &Report, faults: Profile) -> String {
    let calls: u64 = report.calls.values().sum();
    let mut lines = vec![format!("{} seeds, {calls} calls ({:x})", report.seeds, report.fingerprint)];
    let uncalled = served::uncalled(&report.calls);
    if !uncalled.is_empty() {
        lines.push(format!("RPCs called by no seed: {}", uncalled.join(", ")));
    }
    let unreached = faults.unreached(&report.reached);
    if !unreached.is_empty() {
        lines.push(format!("reached by no seed: {}", unreached.join(", ")));
    }
    lines.join("\n")
}

/// A seed's last events and its violations.
fn last_events(outcome: &Outcome) -> Vec<String> {
    let skipped = outcome.events.len().saturating_sub(EVENTS_SHOWN);
    let mut lines: Vec<String> = vec![format!("seed {} ({:x})", outcome.seed, outcome.fingerprint)];
    lines.extend((skipped > 0).then(|| format!("  ({skipped} earlier events)")));
    lines.extend(outcome.events[skipped..].iter().map(|event| format!("  {event}")));
    lines.extend(outcome.broken.iter().map(|broken| format!("  VIOLATED {broken}")));
    lines
}

/// A seed's last events, its violations, and the command that reproduces it.
fn describe(outcome: &Outcome, options: &SimulateOptions) -> String {
    let mut lines = last_events(outcome);
    if !outcome.broken.is_empty() {
        lines.push(format!("  reproduce: {}", reproduce_command(outcome, options)));
    }
    lines.join("\n")
}

/// The command that reproduces a seed.
fn reproduce_command(outcome: &Outcome, options: &SimulateOptions) -> String {
    let faults = name_of(options.faults);
    format!("perdure simulate --seed {} --faults {faults} --nodes {}", outcome.seed, options.nodes)
}

/// Writes a seed's timeline to `file`. Returns the message to print.
fn draw(outcome: &Outcome, options: &SimulateOptions, summary: &Summary, file: &Path) -> Result<String, StartError> {
    let mut page = outcome.page();
    page.facts.push(("Reproduce".to_owned(), reproduce_command(outcome, options)));
    let (seed, name) = (outcome.seed, file.display());
    fs::write(file, page.html(summary))
        .map_err(|error| StartError::Failed(format!("{name} cannot be written: {error}")))?;
    Ok(format!("the timeline of seed {seed} is in {name}"))
}

/// Starts nodes the way `perdure start` does.
struct ThisProgram {
    archetypes: Registry,
    clients: Box<Clients>,
}

/// The clients of a program's actors, given a seed.
type Clients = dyn Fn(ActorClient, u64) -> LocalBoxFuture<'static, Vec<InvariantViolation>> + Send + Sync;

impl ThisProgram {
    /// Adds the simulator's own actors and their clients.
    fn with_relays(archetypes: Registry) -> Result<Self, StartError> {
        let archetypes =
            archetypes.with_durable::<relay::Relay>().and_then(Registry::with_durable::<relay::Subscriber>);
        let archetypes = archetypes.map_err(|error| StartError::Usage(error.to_string()))?;
        Ok(Self { archetypes, clients: Box::new(|client, seed| Box::pin(relay::clients(client, seed))) })
    }
}

struct SimulatedNode(Node);

impl Program for ThisProgram {
    fn start(&self, slot: NodeSlot) -> LocalBoxFuture<'static, Result<Box<dyn Running>, String>> {
        let archetypes = self.archetypes.clone();
        Box::pin(async move {
            let node = start(slot, archetypes).await.map_err(|error| error.to_string())?;
            Ok(Box::new(SimulatedNode(node)) as _)
        })
    }

    fn clients(&self, channels: Vec<Channel>, seed: u64) -> LocalBoxFuture<'static, Vec<InvariantViolation>> {
        (self.clients)(ActorClient::new(channels), seed)
    }
}

impl Running for SimulatedNode {
    fn stop(self: Box<Self>, limit: Duration) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move { drop(self.0.stop(limit).await) })
    }
}

async fn start(slot: NodeSlot, archetypes: Registry) -> Result<Node, StartError> {
    let NodeSlot { system, store, internal, peers, public, clients, shards, seed } = slot;
    let mut incoming = clients.listen().map_err(|error| StartError::Failed(error.to_string()))?;
    let node = Node::assemble(Parts {
        stores: Stores { main: store, visibility_store: None },
        entry: ClientEndpoint::InProcess,
        internal: None,
        security: Security::default(),
        peers: Some(PeerParts {
            network: PeerTransport::Simulated(peers),
            address: internal,
            public,
            services: Services::all(),
        }),
        archives: Arc::new(perdure_archive::Archives::none()),
        cluster: ClusterParts::alone(shards),
        config: served::config()?,
        namespaces: vec![(NAMESPACE.to_owned(), None)],
        search_attributes: Vec::new(),
        machine: Platform::Simulated(system.clone()),
        archetypes,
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

    /// Keeps a weak reference to each process's clock, which nearly every part of a node holds.
    #[derive(Default)]
    struct Watched(Mutex<Vec<Weak<dyn Clock>>>);

    impl Program for Watched {
        fn start(&self, slot: NodeSlot) -> LocalBoxFuture<'static, Result<Box<dyn Running>, String>> {
            self.0.lock().unwrap().push(Arc::downgrade(slot.system.clock()));
            ThisProgram::with_relays(Registry::default()).unwrap().start(slot)
        }
    }

    #[test]
    fn a_simulation_leaves_none_of_its_nodes_in_memory() {
        let (watched, options) =
            (Arc::<Watched>::default(), Options { profile: Profile::Crashes, ..Options::default() });
        simulate(1, &options, Arc::clone(&watched) as _).unwrap();
        let left: Vec<usize> = watched.0.lock().unwrap().iter().map(Weak::strong_count).collect();
        assert!(left.len() > options.nodes, "no node was restarted");
        assert_eq!(left, vec![0; left.len()]);
    }
}
