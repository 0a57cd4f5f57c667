//! Tests of plan parsing and validation.

#![allow(clippy::unwrap_used)]

use super::*;

const GOOD: &str = "\
# A plan.
name: Two faults
nodes: 4

lasts: 1m30s
workflows: 100
faults:
  - at: 10
    do: kill
    on: 2
    every: 20s

  - {do: delay, by: 100ms, from: 1, on: 3}
";

fn wrong(text: &str) -> String {
    Plan::read(text).unwrap_err()
}

/// A plan with one fault, on line 2.
fn fault(text: &str) -> String {
    wrong(&format!("faults:\n  - {{{text}}}\n"))
}

#[test]
fn a_plan_is_read() {
    let plan = Plan::read(GOOD).unwrap();
    let seconds = Duration::from_secs;
    let kill = Fault {
        at: seconds(10),
        every: Some(seconds(20)),
        lasts: seconds(2),
        what: FaultAction::Node(ToNode::Kill, Target::One(2)),
    };
    let delay = FaultAction::Network(ToNetwork::Delay(Duration::from_millis(100)), Target::One(3), From::One(1));
    let delay = Fault { at: Duration::ZERO, every: None, lasts: seconds(10), what: delay };
    assert_eq!((plan.name.as_str(), plan.nodes, plan.lasts), ("Two faults", 4, seconds(90)));
    assert_eq!((plan.workflows, plan.workers), (100, 4));
    assert_eq!(plan.faults, [kill, delay]);
    assert_eq!(plan.needs_hosts(), Some("network faults"));
}

#[test]
fn a_fault_brings_the_pooler_or_the_host_that_it_needs() {
    for (fault, needs) in [
        ("kill-pooler", (true, 3)),
        ("hold-pooler", (true, 3)),
        ("restore-drill", (false, 4)),
        ("lossy-failover", (false, 3)),
    ] {
        let faults = format!("faults: [{{do: {fault}}}]\n");
        let plan = Plan::read(&faults).unwrap();
        assert_eq!((plan.needs_pooler(), plan.host_count()), needs, "{fault}");
        assert!(plan.fits(true).is_err(), "{fault} must not be done to a user's cluster");
        assert!(wrong(&format!("database: file\nnodes: 1\n{faults}")).contains("does not support"));
    }
}

#[test]
fn clocks_are_set_either_way() {
    let by = Duration::from_secs(5);
    for (text, shift) in [("5s", ClockSkew::Ahead(by)), ("+5s", ClockSkew::Ahead(by)), ("-5", ClockSkew::Behind(by))] {
        let plan = Plan::read(&format!("faults: [{{do: set-clock, by: {text}}}]\n")).unwrap();
        assert_eq!(plan.faults[0].what, FaultAction::Node(ToNode::SetClock(shift), Target::Any));
    }
}

#[test]
fn a_bom_and_crlf_are_accepted() {
    let saved = format!("\u{feff}\r\n{}\r\n", GOOD.replace('\n', "\r\n"));
    assert_eq!(Plan::read(&perdure_config::decode(saved.into_bytes()).unwrap()), Plan::read(GOOD));
}

#[test]
fn errors_name_their_lines() {
    for (text, reported) in [
        ("", "it is empty"),
        ("# nothing\r\n\r\n", "it is empty"),
        ("nodes: 3\nfautls: []\n", "fautls"),
        ("nodes: 3\nfautls: []\n", "line 2"),
        ("nodes: 3\nfautls: []\n", "faults"),
        ("nodes: 10\n", "line 1: nodes: takes 1 to 9"),
        ("nodes: 0\n", "nodes: takes 1 to 9"),
        ("\nworkers: 1000\n", "line 2: workers: takes 1 to 64"),
        ("lasts: 2h\n", "lasts: takes more than 0s and 3600s at most"),
        ("lasts: soon\n", "a duration such as 10s"),
        ("lasts: 10s\nworkflows: 600\n", "the limit is 1 to 500 in 10s"),
        ("workflows: 0\nactivities: 0\n", "the limit is 1 to"),
        ("hosts: local\nfaults: [{do: part}]\n", "hosts: local does not support network faults"),
        ("nodes: 1\nfaults: [{do: part}]\n", "needs at least two nodes"),
        ("database: file\nnodes: 2\n", "line 2: database: file supports one node only"),
        ("database: file\nnodes: 1\nfaults: [{do: hold-database}]\n", "does not support a database fault"),
        ("database: oracle\n", "postgresql"),
    ] {
        assert!(wrong(text).contains(reported), "{text:?}: {}", wrong(text));
    }
}

#[test]
fn errors_in_faults_name_their_lines() {
    for (text, reported) in [
        ("do: kil", "kil"),
        ("on: 1", "do"),
        ("do: kill, on: 4", "line 2: \"4\" is not a node: use 1 to 3"),
        ("do: kill, by: 1s", "line 2: by: does not apply"),
        ("do: delay", "by: is missing"),
        ("do: delay, by: 1m", "by: takes more than 0s and 5s at most"),
        ("do: lose, percent: 100", "percent: takes 1 to 99"),
        ("do: part, on: 1, from: 1", "the same node"),
        ("do: lose, percent: 5, from: database", "requires do: part"),
        ("do: kill, at: 60s", "after the end of the plan"),
        ("do: kill, lasts: 3m", "lasts: takes 120s at most"),
        ("do: kill, every: 10ms", "every: takes 1s at least"),
        ("do: command", "run: is missing"),
        ("do: set-clock", "by: is missing"),
        ("do: set-clock, by: -1h", "by: takes more than 0s and 30s at most"),
        ("do: set-clock, by: back", "a duration such as 10s"),
    ] {
        assert!(fault(text).contains(reported), "{text:?}: {}", fault(text));
    }
    let many = format!("faults:\n{}", "  - do: kill\n".repeat(FAULTS_MAX + 1));
    assert_eq!(wrong(&many), "line 102: a plan can have at most 100 faults");
}

#[test]
fn an_existing_cluster_allows_only_commands() {
    let [kill, command] = ["do: kill", "do: command, run: \"true\""]
        .map(|fault| Plan::read(&format!("faults: [{{{fault}}}]\n")).unwrap());
    assert_eq!((kill.fits(false), command.fits(true)), (Ok(()), Ok(())));
    assert!(kill.fits(true).unwrap_err().contains("killing a node needs a cluster that this command starts"));
    assert!(command.fits(false).unwrap_err().contains("--i-own-this-cluster"));
}

#[test]
fn all_errors_are_reported_at_once_without_follow_up_errors() {
    let text = "\
nodes: many
wrokers: 2
lasts: soon
faults:
  - {do: kil, at: later}
  - {do: kill, on: 5, at: 10m}
  - {do: delay, on: 12, colour: red, lasts: 3m}
";
    let expected = [
        "line 1: nodes: takes 1 to 9",
        "line 2: unknown key \"wrokers\"",
        "line 3: lasts: \"soon\"",
        "line 5: at: \"later\"",
        "line 5: do: unknown variant `kil`",
        "line 7: unknown key \"colour\"",
        "line 7: lasts: takes 120s at most",
        "line 7: \"12\" is not a node",
        "line 7: by: is missing",
    ];
    let found = wrong(text);
    assert_eq!(found.lines().count(), expected.len(), "{found}");
    assert!(found.lines().zip(expected).all(|(line, start)| line.starts_with(start)), "{found}");
}

#[test]
fn every_fault_that_does_not_fit_the_cluster_is_reported() {
    let plan = Plan::read("faults: [{do: kill}, {do: command, run: date}, {do: part}]").unwrap();
    let found = plan.fits(true).unwrap_err();
    assert_eq!(found.lines().map(|line| &line[..7]).collect::<Vec<_>>(), ["fault 1", "fault 3"]);
}
