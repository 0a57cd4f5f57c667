//! Evaluates `ListWorkers` filters.

use perdure_kernel::{
    Timestamp,
    where_clause::{Comparison, Expr, Operand, QueryError, parse},
};
use perdure_proto::api::{
    enums::WorkerStatus,
    worker::{WorkerHeartbeat, WorkerHostInfo},
};

/// A filter over worker heartbeats.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct WorkerFilter(Option<Expr>);

/// A condition that cannot be evaluated. As in Temporal, it matches no worker.
struct EvaluationError;

impl WorkerFilter {
    /// Parses a filter. The empty filter matches every worker.
    pub fn parse(query: &str) -> Result<Self, QueryError> {
        if query.is_empty() { Ok(Self(None)) } else { parse(query).map(|expr| Self(Some(expr))) }
    }

    /// True if the worker matches.
    pub fn matches(&self, worker: &WorkerHeartbeat) -> bool {
        self.0.as_ref().is_none_or(|expr| answer(expr, worker).unwrap_or(false))
    }
}

fn answer(expr: &Expr, worker: &WorkerHeartbeat) -> Result<bool, EvaluationError> {
    match expr {
        Expr::All(parts) => parts.iter().try_fold(true, |all, part| Ok(all && answer(part, worker)?)),
        Expr::Any(parts) => parts.iter().try_fold(false, |any, part| Ok(any || answer(part, worker)?)),
        Expr::Compare { left, comparison, right } => match column(left, worker)? {
            WorkerField::Text(found) => {
                let Operand::Text(wanted) = right else { return Err(EvaluationError) };
                compare_text(&found, *comparison, wanted)
            }
            WorkerField::Time(found) => compare_time(found.unwrap_or(Timestamp::EPOCH), *comparison, instant(right)?),
        },
        Expr::Between { left, negated, from, to } => {
            let WorkerField::Time(found) = column(left, worker)? else { return Err(EvaluationError) };
            let (from, to) = (instant(from)?, instant(to)?);
            Ok(found.is_some_and(|found| (from <= found && found <= to) != *negated))
        }
        Expr::IsNull { left, negated } => {
            let null = match column(left, worker)? {
                WorkerField::Text(found) => found.is_empty(),
                WorkerField::Time(found) => found.is_none(),
            };
            Ok(null != *negated)
        }
        Expr::Unsupported => Err(EvaluationError),
    }
}

enum WorkerField<'a> {
    Text(std::borrow::Cow<'a, str>),
    Time(Option<Timestamp>),
}

fn column<'a>(operand: &Operand, worker: &'a WorkerHeartbeat) -> Result<WorkerField<'a>, EvaluationError> {
    let Operand::Column(name) = operand else { return Err(EvaluationError) };
    let deployment = || worker.deployment_version.as_ref();
    let text = match name.as_str() {
        "WorkerInstanceKey" => &*worker.worker_instance_key,
        "WorkerIdentity" => &*worker.worker_identity,
        "HostName" => worker.host_info.as_ref().map_or("", |host: &WorkerHostInfo| &*host.host_name),
        "TaskQueue" => &*worker.task_queue,
        "DeploymentName" => deployment().map_or("", |version| &*version.deployment_name),
        "BuildId" => deployment().map_or("", |version| &*version.build_id),
        "SdkName" => &*worker.sdk_name,
        "SdkVersion" => &*worker.sdk_version,
        "WorkerStatus" | "status" => return Ok(WorkerField::Text(status_name(worker.status).into())),
        "StartTime" => return Ok(WorkerField::Time(worker.start_time.as_ref().map(Timestamp::from_proto))),
        "HeartbeatTime" => return Ok(WorkerField::Time(worker.heartbeat_time.as_ref().map(Timestamp::from_proto))),
        _unknown => return Err(EvaluationError),
    };
    Ok(WorkerField::Text(text.into()))
}

/// A status as Temporal's Go code prints it.
fn status_name(status: i32) -> String {
    match WorkerStatus::try_from(status) {
        Ok(WorkerStatus::Unspecified) => "Unspecified".to_owned(),
        Ok(WorkerStatus::Running) => "Running".to_owned(),
        Ok(WorkerStatus::ShuttingDown) => "ShuttingDown".to_owned(),
        Ok(WorkerStatus::Shutdown) => "Shutdown".to_owned(),
        Err(_) => status.to_string(),
    }
}

fn compare_text(found: &str, comparison: Comparison, wanted: &str) -> Result<bool, EvaluationError> {
    if wanted.is_empty() {
        return Err(EvaluationError);
    }
    match comparison {
        Comparison::Equal => Ok(found == wanted),
        Comparison::NotEqual => Ok(found != wanted),
        Comparison::StartsWith => Ok(found.starts_with(wanted)),
        Comparison::NotStartsWith => Ok(!found.starts_with(wanted)),
        Comparison::Less | Comparison::LessOrEqual | Comparison::Greater | Comparison::GreaterOrEqual => {
            Err(EvaluationError)
        }
    }
}

fn compare_time(found: Timestamp, comparison: Comparison, wanted: Timestamp) -> Result<bool, EvaluationError> {
    match comparison {
        Comparison::Equal => Ok(found == wanted),
        Comparison::NotEqual => Ok(found != wanted),
        Comparison::Less => Ok(found < wanted),
        Comparison::LessOrEqual => Ok(found <= wanted),
        Comparison::Greater => Ok(found > wanted),
        Comparison::GreaterOrEqual => Ok(found >= wanted),
        Comparison::StartsWith | Comparison::NotStartsWith => Err(EvaluationError),
    }
}

/// A number of nanoseconds, or an RFC 3339 text.
fn instant(operand: &Operand) -> Result<Timestamp, EvaluationError> {
    match operand {
        Operand::Number(nanos) => nanos.parse().map(Timestamp::from_nanos).map_err(|_| EvaluationError),
        Operand::Text(text) => Timestamp::from_rfc3339(text).ok_or(EvaluationError),
        Operand::Column(_) | Operand::Other => Err(EvaluationError),
    }
}
