//! Parses and validates a plan file.
//!
//! Values are first read as plain scalars, so that one bad value does not hide the errors after it. Only invalid YAML,
//! or a value of the wrong shape such as a list in place of a number, stops at the first error.

use std::{collections::BTreeMap, fmt, str::FromStr, time::Duration};

use perdure_config::parse_duration;
use serde::{
    Deserialize, Deserializer,
    de::{DeserializeOwned, Error, IgnoredAny, Visitor, value},
};
use serde_saphyr::Spanned;

use super::{
    ClockSkew, DELAY_MAX, DatabaseKind, EVERY_MIN, FAULT_LASTS_MAX, FAULTS_MAX, Fault, FaultAction, From, Hosts,
    LASTS_MAX, NODES_MAX, Plan, SHIFT_MAX, STARTS_A_SECOND_MAX, STARTS_MAX, Target, ToDatabase, ToNetwork, ToNode,
    WORKERS_MAX,
};

/// The keys of [`RawPlan`].
const PLAN_KEYS: [&str; 9] =
    ["name", "nodes", "hosts", "database", "lasts", "workflows", "activities", "workers", "faults"];

/// The keys of [`RawFault`].
const FAULT_KEYS: [&str; 10] = ["do", "at", "every", "lasts", "on", "from", "by", "percent", "run", "undo"];

/// A plan before validation.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct RawPlan {
    name: Option<String>,
    nodes: Option<Spanned<ScalarText>>,
    hosts: Option<Spanned<ScalarText>>,
    database: Option<Spanned<ScalarText>>,
    lasts: Option<Spanned<ScalarText>>,
    workflows: Option<Spanned<ScalarText>>,
    activities: Option<Spanned<ScalarText>>,
    workers: Option<Spanned<ScalarText>>,
    faults: Vec<Spanned<RawFault>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct RawFault {
    r#do: Option<ScalarText>,
    at: Option<ScalarText>,
    every: Option<ScalarText>,
    lasts: Option<ScalarText>,
    on: Option<ScalarText>,
    from: Option<ScalarText>,
    by: Option<ScalarText>,
    percent: Option<ScalarText>,
    run: Option<String>,
    undo: Option<String>,
}

/// The keys of a mapping, with the position of each value.
type MappingKeys = BTreeMap<String, Spanned<IgnoredAny>>;

/// The keys of each fault.
#[derive(Default, Deserialize)]
#[serde(default)]
struct FaultKeys {
    faults: Vec<MappingKeys>,
}

/// The errors found so far, each with its line, or 0 if it has none.
#[derive(Default)]
struct PlanErrors(Vec<(u64, String)>);

impl PlanErrors {
    fn add(&mut self, line: u64, problem: impl Into<String>) {
        self.0.push((line, problem.into()));
    }

    /// The value of `result`. Its error is recorded instead.
    fn take<T>(&mut self, line: u64, result: Result<T, String>) -> Option<T> {
        result.map_err(|problem| self.add(line, problem)).ok()
    }

    /// The parsed value of a key, or `default` if the key is absent. `None` if the value is invalid.
    fn value<T>(
        &mut self,
        word: Option<&Spanned<ScalarText>>,
        default: T,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Option<T> {
        match word {
            Some(word) => self.take(word.referenced.line(), parse(&word.value.0)),
            None => Some(default),
        }
    }

    fn unknown_keys(&mut self, keys: &MappingKeys, known: &[&str]) {
        for (key, value) in keys.iter().filter(|(key, _)| !known.contains(&key.as_str())) {
            self.add(value.referenced.line(), format!("unknown key {key:?}; expected one of {}", known.join(", ")));
        }
    }

    /// One message for each error, in the order of the file.
    fn messages(mut self) -> Vec<String> {
        self.0.sort_by_key(|(line, _)| *line);
        let message = |(line, problem)| if line == 0 { problem } else { format!("line {line}: {problem}") };
        self.0.into_iter().map(message).collect()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum FaultKind {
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

/// The fields that apply only to some kinds of fault, with those kinds.
const FIELDS: [(&str, &[FaultKind]); 6] = [
    (
        "on",
        &[
            FaultKind::Kill,
            FaultKind::Hold,
            FaultKind::Restart,
            FaultKind::ExpireCertificate,
            FaultKind::SetClock,
            FaultKind::Part,
            FaultKind::Mute,
            FaultKind::Delay,
            FaultKind::Lose,
        ],
    ),
    ("from", &[FaultKind::Part, FaultKind::Mute, FaultKind::Delay, FaultKind::Lose]),
    ("by", &[FaultKind::Delay, FaultKind::SetClock]),
    ("percent", &[FaultKind::Lose]),
    ("run", &[FaultKind::Command]),
    ("undo", &[FaultKind::Command]),
];

impl RawPlan {
    /// Parses and validates a plan, or returns all its errors.
    pub(super) fn read(text: &str) -> Result<Plan, Vec<String>> {
        let written: Self = yaml(text)?;
        let mut problems = PlanErrors::default();
        problems.unknown_keys(&yaml(text)?, &PLAN_KEYS);
        for keys in &yaml::<FaultKeys>(text)?.faults {
            problems.unknown_keys(keys, &FAULT_KEYS);
        }
        let plan = written.checked(&mut problems);
        if problems.0.is_empty() { Ok(plan) } else { Err(problems.messages()) }
    }

    /// An invalid value is replaced by the most permissive one, so that it causes no follow-up errors.
    fn checked(self, problems: &mut PlanErrors) -> Plan {
        let line = |word: &Option<Spanned<ScalarText>>| word.as_ref().map_or(0, |word| word.referenced.line());
        let nodes = problems.value(self.nodes.as_ref(), 3, |text| within(text, "nodes", 1, NODES_MAX));
        let workers = problems.value(self.workers.as_ref(), 4, |text| within(text, "workers", 1, WORKERS_MAX));
        let lasts =
            problems.value(self.lasts.as_ref(), Duration::from_secs(60), |text| positive(text, "lasts", LASTS_MAX));
        let lasts = lasts.unwrap_or(LASTS_MAX);
        let hosts = problems.value(self.hosts.as_ref(), None, |text| variant(text, "hosts").map(Some)).flatten();
        let database =
            problems.value(self.database.as_ref(), DatabaseKind::default(), |text| variant(text, "database"));
        let mut count = |word: &Option<Spanned<ScalarText>>, name: &str, default: u32| {
            let parse = |text: &str| text.parse().map_err(|_| format!("{name}: takes 0 to {STARTS_MAX}"));
            problems.value(word.as_ref(), default, parse)
        };
        let (workflows, activities) =
            (count(&self.workflows, "workflows", 60), count(&self.activities, "activities", 15));
        if let Some((workflows, activities)) = workflows.zip(activities) {
            let starts = u64::from(workflows) + u64::from(activities);
            let allowed = STARTS_MAX.min(STARTS_A_SECOND_MAX * lasts.as_secs().max(1));
            if starts == 0 || starts > allowed {
                let text = format!(
                    "workflows and activities: {starts} in total, but the limit is 1 to {allowed} in {lasts:?} \
                     ({STARTS_A_SECOND_MAX} a second, {STARTS_MAX} in total)"
                );
                problems.add(line(&self.workflows), text);
            }
        }
        if let Some(first_beyond) = self.faults.get(FAULTS_MAX) {
            problems.add(first_beyond.referenced.line(), format!("a plan can have at most {FAULTS_MAX} faults"));
        }
        let fault = |written: &Spanned<RawFault>| {
            written.value.checked(nodes.unwrap_or(NODES_MAX), lasts, written.referenced.line(), problems)
        };
        let plan = Plan {
            faults: self.faults.iter().take(FAULTS_MAX).filter_map(fault).collect(),
            name: self.name.unwrap_or_else(|| "Chaos".to_owned()),
            nodes: nodes.unwrap_or(NODES_MAX),
            hosts,
            database: database.unwrap_or_default(),
            lasts,
            workflows: workflows.unwrap_or_default(),
            activities: activities.unwrap_or_default(),
            workers: workers.unwrap_or(WORKERS_MAX),
        };
        if plan.database == DatabaseKind::File {
            if nodes.is_some_and(|nodes| nodes != 1) {
                problems.add(line(&self.nodes), "database: file supports one node only; set nodes: 1");
            }
            if let Some(fault) = plan.needs_server() {
                let text = format!("database: file does not support {fault}; remove it to use PostgreSQL");
                problems.add(line(&self.database), text);
            }
        }
        if let (Some(Hosts::Local), Some(what)) = (plan.hosts, plan.needs_hosts()) {
            let text = format!("hosts: local does not support {what}; remove it to give each node its own host");
            problems.add(line(&self.hosts), text);
        }
        plan
    }
}

impl RawFault {
    /// The fault, unless its kind or the parameters of that kind are invalid. All errors are recorded for `line`.
    fn checked(&self, nodes: u8, plan_lasts: Duration, line: u64, problems: &mut PlanErrors) -> Option<Fault> {
        let mut optional = |word: &Option<ScalarText>, name: &str| {
            word.as_ref().and_then(|ScalarText(text)| problems.take(line, duration(text, name)))
        };
        let (at, every) = (optional(&self.at, "at").unwrap_or_default(), optional(&self.every, "every"));
        let lasts = optional(&self.lasts, "lasts");
        if at >= plan_lasts {
            problems.add(line, format!("at: {at:?} is after the end of the plan, which lasts {plan_lasts:?}"));
        }
        if lasts.is_some_and(|lasts| lasts > FAULT_LASTS_MAX) {
            problems.add(line, format!("lasts: takes {FAULT_LASTS_MAX:?} at most"));
        }
        if every.is_some_and(|every| every < EVERY_MIN) {
            problems.add(line, format!("every: takes {EVERY_MIN:?} at least"));
        }
        let kind = self.r#do.as_ref().ok_or_else(|| "do: is missing: the kind of fault, such as kill".to_owned());
        let kind = problems.take(line, kind.and_then(|ScalarText(text)| variant(text, "do")))?;
        for field in self.foreign_fields(kind) {
            problems.add(line, format!("{field}: does not apply to this kind of fault"));
        }
        let on = self.on.as_ref().and_then(|on| problems.take(line, target(on, nodes)));
        let (what, default_seconds) = problems.take(line, self.what(kind, on, nodes))?;
        Some(Fault { at, every, lasts: lasts.unwrap_or(Duration::from_secs(default_seconds)), what })
    }

    /// What the fault does, and for how many seconds by default.
    fn what(&self, kind: FaultKind, on: Option<Target>, nodes: u8) -> Result<(FaultAction, u64), String> {
        let target = |default| on.unwrap_or(default);
        let network = |how, on| Ok::<_, String>(FaultAction::Network(how, on, self.other_end(how, on, nodes)?));
        Ok(match kind {
            FaultKind::Kill => (FaultAction::Node(ToNode::Kill, target(Target::Any)), 2),
            FaultKind::Hold => (FaultAction::Node(ToNode::Hold, target(Target::Any)), 5),
            FaultKind::Restart => (FaultAction::Node(ToNode::Restart, target(Target::Each)), 0),
            FaultKind::ExpireCertificate => (FaultAction::Node(ToNode::Expire, target(Target::Any)), 20),
            FaultKind::Part => (network(ToNetwork::Part, target(Target::Any))?, 10),
            FaultKind::Mute => (network(ToNetwork::Mute, target(Target::Any))?, 10),
            FaultKind::Delay => {
                let ScalarText(by) = self.by.as_ref().ok_or("by: is missing: the added latency, such as 100ms")?;
                (network(ToNetwork::Delay(positive(by, "by", DELAY_MAX)?), target(Target::All))?, 10)
            }
            FaultKind::Lose => {
                let ScalarText(percent) =
                    self.percent.as_ref().ok_or("percent: is missing: the packet loss, such as 5")?;
                let percent = within(percent, "percent", 1, 99)
                    .map_err(|problem| problem + "; to drop every packet, use do: part")?;
                (network(ToNetwork::Lose(percent), target(Target::All))?, 10)
            }
            FaultKind::RestartDatabase => (FaultAction::Database(ToDatabase::Restart), 2),
            FaultKind::KillDatabase => (FaultAction::Database(ToDatabase::Kill), 2),
            FaultKind::HoldDatabase => (FaultAction::Database(ToDatabase::Hold), 5),
            FaultKind::FillDisk => (FaultAction::Database(ToDatabase::Full), 5),
            FaultKind::LossyFailover => (FaultAction::Database(ToDatabase::LossyFailover), 5),
            FaultKind::RestoreDrill => (FaultAction::Database(ToDatabase::RestoreDrill), 30),
            FaultKind::KillPooler => (FaultAction::Database(ToDatabase::KillPooler), 2),
            FaultKind::HoldPooler => (FaultAction::Database(ToDatabase::HoldPooler), 5),
            FaultKind::Command => {
                let run = self.run.clone().filter(|run| !run.trim().is_empty());
                let run = run.ok_or("run: is missing: a shell command, such as kubectl delete pod perdure-0")?;
                (FaultAction::Command(run, self.undo.clone()), 0)
            }
            FaultKind::SetClock => {
                let ScalarText(by) = self.by.as_ref().ok_or("by: is missing: the clock skew, such as 5s or -5s")?;
                let shift = match by.strip_prefix('-') {
                    Some(by) => ClockSkew::Behind(positive(by, "by", SHIFT_MAX)?),
                    None => ClockSkew::Ahead(positive(by.trim_start_matches('+'), "by", SHIFT_MAX)?),
                };
                (FaultAction::Node(ToNode::SetClock(shift), target(Target::Any)), 10)
            }
        })
    }

    /// The fields that are set but do not apply to `kind`.
    fn foreign_fields(&self, kind: FaultKind) -> Vec<&'static str> {
        let given = [
            self.on.is_some(),
            self.from.is_some(),
            self.by.is_some(),
            self.percent.is_some(),
            self.run.is_some(),
            self.undo.is_some(),
        ];
        let foreign = FIELDS.iter().zip(given).filter(|((_, kinds), given)| *given && !kinds.contains(&kind));
        foreign.map(|((field, _), _)| *field).collect()
    }

    fn other_end(&self, how: ToNetwork, on: Target, nodes: u8) -> Result<From, String> {
        let from = match &self.from {
            None if nodes < 2 => return Err("a network fault needs at least two nodes".to_owned()),
            None => From::Others,
            Some(ScalarText(word)) if word == "database" => match how {
                ToNetwork::Part => From::Database,
                ToNetwork::Mute | ToNetwork::Delay(_) | ToNetwork::Lose(_) => {
                    return Err("from: database requires do: part".to_owned());
                }
            },
            Some(word) => match target(word, nodes)? {
                Target::One(number) => From::One(number),
                Target::Any | Target::Each | Target::All => {
                    return Err(
                        "from: takes the number of a node, or database; the default is all other nodes".to_owned()
                    );
                }
            },
        };
        match (on, from) {
            (Target::One(one), From::One(other)) if one == other => Err("on: and from: are the same node".to_owned()),
            _ => Ok(from),
        }
    }
}

fn yaml<T: DeserializeOwned>(text: &str) -> Result<T, Vec<String>> {
    serde_saphyr::from_str(text).map_err(|error| vec![error.without_snippet().to_string().replace('\n', " ")])
}

/// The variant of an enum that the value of the key `name` names.
fn variant<T: DeserializeOwned>(text: &str, name: &str) -> Result<T, String> {
    let parsed = T::deserialize(value::StrDeserializer::<value::Error>::new(text));
    parsed.map_err(|error| format!("{name}: {error}").replace('\n', " "))
}

/// A duration as in configuration files: `90s`, `1m30s`, or a number of seconds.
fn duration(text: &str, name: &str) -> Result<Duration, String> {
    parse_duration(text).map_err(|form| format!("{name}: {text:?}: it takes {form}"))
}

/// A duration above zero and up to `max`.
fn positive(text: &str, name: &str, max: Duration) -> Result<Duration, String> {
    let value = duration(text, name)?;
    if value.is_zero() || value > max {
        return Err(format!("{name}: takes more than 0s and {max:?} at most"));
    }
    Ok(value)
}

fn target(ScalarText(word): &ScalarText, nodes: u8) -> Result<Target, String> {
    match word.as_str() {
        "any" => Ok(Target::Any),
        "each" => Ok(Target::Each),
        "all" => Ok(Target::All),
        number => {
            let number = number.parse().ok().filter(|number| (1..=nodes).contains(number));
            let number = number.ok_or_else(|| {
                format!("{word:?} is not a node: use 1 to {nodes}, any, each (in turn) or all (at once)")
            })?;
            Ok(Target::One(number))
        }
    }
}

fn within<T: FromStr + PartialOrd + fmt::Display>(text: &str, name: &str, min: T, max: T) -> Result<T, String> {
    let value = text.parse::<T>().ok().filter(|value| *value >= min && *value <= max);
    value.ok_or_else(|| format!("{name}: takes {min} to {max}"))
}

/// A scalar, as text.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ScalarText(String);

impl<'de> Deserialize<'de> for ScalarText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ScalarVisitor)
    }
}

struct ScalarVisitor;

impl Visitor<'_> for ScalarVisitor {
    type Value = ScalarText;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a word or a number")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<ScalarText, E> {
        Ok(ScalarText(text.to_owned()))
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<ScalarText, E> {
        Ok(ScalarText(value.to_string()))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<ScalarText, E> {
        Ok(ScalarText(number.to_string()))
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<ScalarText, E> {
        Ok(ScalarText(number.to_string()))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<ScalarText, E> {
        Ok(ScalarText(number.to_string()))
    }
}
