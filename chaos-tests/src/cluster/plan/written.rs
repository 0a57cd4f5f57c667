//! A plan as its file has it, and what may be wrong with that.

use std::{fmt, time::Duration};

use perdure_config::parse_duration;
use serde::{
    Deserialize, Deserializer,
    de::{Error, Visitor},
};
use serde_saphyr::Spanned;

use super::{
    DELAY_MAX, EVERY_MIN, FAULT_LASTS_MAX, FAULTS_MAX, Fault, From, Hosts, Kept, LASTS_MAX, NODES_MAX, Plan, SHIFT_MAX,
    STARTS_A_SECOND_MAX, STARTS_MAX, Shift, Target, ToDatabase, ToNetwork, ToNode, WORKERS_MAX, What,
};

/// A plan as it stands in the file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Written {
    name: String,
    nodes: Spanned<u8>,
    hosts: Option<Hosts>,
    database: Kept,
    lasts: Spanned<Span>,
    workflows: Spanned<u32>,
    activities: Spanned<u32>,
    workers: Spanned<u32>,
    faults: Vec<Spanned<WrittenFault>>,
}

impl Default for Written {
    fn default() -> Self {
        let unknown = serde_saphyr::Location::UNKNOWN;
        fn spanned<T>(value: T, at: serde_saphyr::Location) -> Spanned<T> {
            Spanned { value, referenced: at, defined: at }
        }
        Self {
            name: "Chaos".to_owned(),
            nodes: spanned(3, unknown),
            hosts: None,
            database: Kept::default(),
            lasts: spanned(Span(Duration::from_secs(60)), unknown),
            workflows: spanned(60, unknown),
            activities: spanned(15, unknown),
            workers: spanned(4, unknown),
            faults: Vec::new(),
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenFault {
    r#do: Kind,
    #[serde(default)]
    at: Option<Span>,
    #[serde(default)]
    every: Option<Span>,
    #[serde(default)]
    lasts: Option<Span>,
    #[serde(default)]
    on: Option<Word>,
    #[serde(default)]
    from: Option<Word>,
    #[serde(default)]
    by: Option<Word>,
    #[serde(default)]
    percent: Option<u8>,
    #[serde(default)]
    run: Option<String>,
    #[serde(default)]
    undo: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    Kill,
    Hold,
    Restart,
    #[serde(alias = "partition")]
    Part,
    Mute,
    Delay,
    Lose,
    RestartDatabase,
    KillDatabase,
    HoldDatabase,
    FillDisk,
    LossyFailover,
    RestoreDrill,
    KillPooler,
    HoldPooler,
    ExpireCertificate,
    #[serde(alias = "clock")]
    SetClock,
    Command,
}

/// Fields that only some kinds of faults have, and which those are.
const FIELDS: [(&str, &[Kind]); 6] = [
    (
        "on",
        &[
            Kind::Kill,
            Kind::Hold,
            Kind::Restart,
            Kind::ExpireCertificate,
            Kind::SetClock,
            Kind::Part,
            Kind::Mute,
            Kind::Delay,
            Kind::Lose,
        ],
    ),
    ("from", &[Kind::Part, Kind::Mute, Kind::Delay, Kind::Lose]),
    ("by", &[Kind::Delay, Kind::SetClock]),
    ("percent", &[Kind::Lose]),
    ("run", &[Kind::Command]),
    ("undo", &[Kind::Command]),
];

impl Written {
    pub(super) fn checked(self) -> Result<Plan, String> {
        let lasts = self.lasts.value.0;
        within(&self.nodes, "nodes", 1, NODES_MAX)?;
        within(&self.workers, "workers", 1, WORKERS_MAX)?;
        if lasts.is_zero() || lasts > LASTS_MAX {
            return Err(at(&self.lasts, &format!("lasts: takes more than 0s and {LASTS_MAX:?} at most")));
        }
        let starts = u64::from(self.workflows.value) + u64::from(self.activities.value);
        let allowed = STARTS_MAX.min(STARTS_A_SECOND_MAX * lasts.as_secs().max(1));
        if starts == 0 || starts > allowed {
            let text = format!(
                "workflows and activities: {starts} in all, and there can be 1 to {allowed} in {lasts:?} \
                 ({STARTS_A_SECOND_MAX} a second, {STARTS_MAX} in all)"
            );
            return Err(at(&self.workflows, &text));
        }
        if let Some(first_beyond) = self.faults.get(FAULTS_MAX) {
            return Err(at(first_beyond, &format!("there can be {FAULTS_MAX} faults")));
        }
        let nodes = self.nodes.value;
        let fault = |written: &Spanned<WrittenFault>| {
            written.value.checked(nodes, lasts).map_err(|problem| at(written, &problem))
        };
        let plan = Plan {
            faults: self.faults.iter().map(fault).collect::<Result<_, _>>()?,
            name: self.name,
            nodes,
            hosts: self.hosts,
            database: self.database,
            lasts,
            workflows: self.workflows.value,
            activities: self.activities.value,
            workers: self.workers.value,
        };
        if plan.database == Kept::File {
            if nodes != 1 {
                return Err(at(&self.nodes, "database: file is for one node: nodes: 1"));
            }
            if let Some(fault) = plan.needs_server() {
                return Err(format!(
                    "database: file does not go with {fault}; leave it out, and there is a PostgreSQL"
                ));
            }
        }
        match (plan.hosts, plan.needs_hosts()) {
            (Some(Hosts::Local), Some(what)) => {
                Err(format!("hosts: local has no {what}; leave it out, and each node gets a host of its own"))
            }
            (Some(Hosts::Local | Hosts::Apart) | None, _) => Ok(plan),
        }
    }
}

impl WrittenFault {
    fn checked(&self, nodes: u8, plan_lasts: Duration) -> Result<Fault, String> {
        self.has_only_its_fields()?;
        let target = |default| target(self.on.as_ref(), nodes, default);
        let network = |how, on| Ok::<_, String>(What::Network(how, on, self.other_end(how, on, nodes)?));
        let (what, lasts) = match self.r#do {
            Kind::Kill => (What::Node(ToNode::Kill, target(Target::Any)?), 2),
            Kind::Hold => (What::Node(ToNode::Hold, target(Target::Any)?), 5),
            Kind::Restart => (What::Node(ToNode::Restart, target(Target::Each)?), 0),
            Kind::ExpireCertificate => (What::Node(ToNode::Expire, target(Target::Any)?), 20),
            Kind::Part => (network(ToNetwork::Part, target(Target::Any)?)?, 10),
            Kind::Mute => (network(ToNetwork::Mute, target(Target::Any)?)?, 10),
            Kind::Delay => {
                let Word(by) = self.by.as_ref().ok_or("by: is missing: how late the network is, such as 100ms")?;
                (network(ToNetwork::Delay(amount(by, DELAY_MAX)?), target(Target::All)?)?, 10)
            }
            Kind::Lose => {
                let percent = self.percent.ok_or("percent: is missing: how many packets of a hundred get lost")?;
                if !(1..100).contains(&percent) {
                    return Err("percent: takes 1 to 99; to lose everything, do: part".to_owned());
                }
                (network(ToNetwork::Lose(percent), target(Target::All)?)?, 10)
            }
            Kind::RestartDatabase => (What::Database(ToDatabase::Restart), 2),
            Kind::KillDatabase => (What::Database(ToDatabase::Kill), 2),
            Kind::HoldDatabase => (What::Database(ToDatabase::Hold), 5),
            Kind::FillDisk => (What::Database(ToDatabase::Full), 5),
            Kind::LossyFailover => (What::Database(ToDatabase::LossyFailover), 5),
            Kind::RestoreDrill => (What::Database(ToDatabase::RestoreDrill), 30),
            Kind::KillPooler => (What::Database(ToDatabase::KillPooler), 2),
            Kind::HoldPooler => (What::Database(ToDatabase::HoldPooler), 5),
            Kind::Command => {
                let run = self.run.clone().filter(|run| !run.trim().is_empty());
                let run = run.ok_or("run: is missing: what a shell is given, such as kubectl delete pod perdure-0")?;
                (What::Command(run, self.undo.clone()), 0)
            }
            Kind::SetClock => {
                let Word(by) = self.by.as_ref().ok_or("by: is missing: how wrong the clock is, such as 5s or -5s")?;
                let shift = match by.strip_prefix('-') {
                    Some(by) => Shift::Behind(amount(by, SHIFT_MAX)?),
                    None => Shift::Ahead(amount(by.trim_start_matches('+'), SHIFT_MAX)?),
                };
                (What::Node(ToNode::SetClock(shift), target(Target::Any)?), 10)
            }
        };
        let (at, every) = (self.at.map_or(Duration::ZERO, |at| at.0), self.every.map(|every| every.0));
        let lasts = self.lasts.map_or(Duration::from_secs(lasts), |lasts| lasts.0);
        if at >= plan_lasts {
            return Err(format!("at: {at:?} is after the end of the plan, which lasts {plan_lasts:?}"));
        }
        if lasts > FAULT_LASTS_MAX {
            return Err(format!("lasts: takes {FAULT_LASTS_MAX:?} at most"));
        }
        if every.is_some_and(|every| every < EVERY_MIN) {
            return Err(format!("every: takes {EVERY_MIN:?} at least"));
        }
        Ok(Fault { at, every, lasts, what })
    }

    fn has_only_its_fields(&self) -> Result<(), String> {
        let given = [
            self.on.is_some(),
            self.from.is_some(),
            self.by.is_some(),
            self.percent.is_some(),
            self.run.is_some(),
            self.undo.is_some(),
        ];
        match FIELDS.iter().zip(given).find(|((_, kinds), given)| *given && !kinds.contains(&self.r#do)) {
            Some(((field, _), _)) => Err(format!("{field}: means nothing to this fault")),
            None => Ok(()),
        }
    }

    fn other_end(&self, how: ToNetwork, on: Target, nodes: u8) -> Result<From, String> {
        let from = match &self.from {
            None if nodes < 2 => return Err("it takes two nodes to have a network".to_owned()),
            None => From::Others,
            Some(Word(word)) if word == "database" => match how {
                ToNetwork::Part => From::Database,
                ToNetwork::Mute | ToNetwork::Delay(_) | ToNetwork::Lose(_) => {
                    return Err("from: database goes with do: part".to_owned());
                }
            },
            Some(word) => match target(Some(word), nodes, Target::Any)? {
                Target::One(number) => From::One(number),
                Target::Any | Target::Each | Target::All => {
                    return Err("from: takes the number of a node, or database; without it all others".to_owned());
                }
            },
        };
        match (on, from) {
            (Target::One(one), From::One(other)) if one == other => Err("on: and from: are the same node".to_owned()),
            _ => Ok(from),
        }
    }
}

/// What `by:` says.
fn amount(text: &str, max: Duration) -> Result<Duration, String> {
    let by = parse_duration(text).map_err(|form| format!("by: {text:?}: it takes {form}"))?;
    if by.is_zero() || by > max {
        return Err(format!("by: takes more than 0s and {max:?} at most"));
    }
    Ok(by)
}

fn target(word: Option<&Word>, nodes: u8, default: Target) -> Result<Target, String> {
    let Some(Word(word)) = word else { return Ok(default) };
    match word.as_str() {
        "any" => Ok(Target::Any),
        "each" => Ok(Target::Each),
        "all" => Ok(Target::All),
        number => {
            let number = number.parse().ok().filter(|number| (1..=nodes).contains(number));
            let number = number.ok_or_else(|| {
                format!("{word:?} is no node: there are 1 to {nodes}, any, each (by turns) and all (at once)")
            })?;
            Ok(Target::One(number))
        }
    }
}

fn within<T: PartialOrd + fmt::Display + Copy>(value: &Spanned<T>, name: &str, min: T, max: T) -> Result<(), String> {
    if value.value < min || value.value > max {
        return Err(at(value, &format!("{name}: takes {min} to {max}")));
    }
    Ok(())
}

/// The problem with its line, if the file has one.
fn at<T>(value: &Spanned<T>, problem: &str) -> String {
    match value.referenced.line() {
        0 => problem.to_owned(),
        line => format!("line {line}: {problem}"),
    }
}

/// A duration as configuration files write it: `90s`, `1m30s`, or a number of seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Span(Duration);

/// A word or a number.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Word(String);

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Word(text) = Word::deserialize(deserializer)?;
        parse_duration(&text).map(Self).map_err(|form| D::Error::custom(format!("{text:?}: it takes {form}")))
    }
}

impl<'de> Deserialize<'de> for Word {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(WordVisitor)
    }
}

struct WordVisitor;

impl Visitor<'_> for WordVisitor {
    type Value = Word;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a word or a number")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Word, E> {
        Ok(Word(text.to_owned()))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<Word, E> {
        Ok(Word(number.to_string()))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<Word, E> {
        Ok(Word(number.to_string()))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<Word, E> {
        Ok(Word(number.to_string()))
    }
}
