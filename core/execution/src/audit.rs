//! Consistency checks of a stored run, used to check a whole database.
//!
//! A check derives from a run's record and items ([`expect`]) what else must be stored: the current-run pointer, the
//! history, the wake-up timer and the visibility record. It then compares that with what it finds
//! ([`Expected::compare`]). The reads are not atomic, so on a running server a mismatch counts only if the record's
//! version is the same before and after them.

use std::{fmt, time::Duration};

use bytes::Bytes;
use perdure_kernel::{Archetype, ExecutionKey, Timestamp, VisibilityRecord};
use perdure_proto::{api::enums::WorkflowExecutionStatus, records};
use prost::Message;

use crate::{
    archetype::{ItemName, Registry},
    items,
    workflow::{NewTask, visibility_record},
};

/// The data that a run's record implies must also be stored.
#[derive(Clone, Debug, PartialEq)]
pub struct Expected {
    /// Whether the run is open; `None` if its archetype does not report a status.
    pub is_open: Option<bool>,
    /// Id of the last event of its history; `None` for archetypes without one.
    pub last_event_id: Option<i64>,
    /// The visibility record; `None` for archetypes without one.
    pub shown: Option<VisibilityRecord>,
    /// The next deadline, if any.
    pub due: Option<Timestamp>,
    /// The key of the wake-up timer in the timer queue, according to the record.
    pub wake: Option<(Timestamp, i64)>,
}

/// The data that was actually found for a run.
#[derive(Clone, Debug, PartialEq)]
pub struct StoredFacts {
    /// The id's current run.
    pub current: Option<String>,
    /// First and last event ids of the history's batches, in order; `None` when it was not read.
    pub history: Option<Vec<(i64, i64)>>,
    /// The visibility record.
    pub shown: Option<VisibilityRecord>,
    /// Whether the timer queue contains the wake-up timer that the record names.
    pub wake_is_there: bool,
}

/// An inconsistency in a stored run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Inconsistency {
    /// The record or an item cannot be read.
    Unreadable(String),
    /// The server does not know the run's archetype.
    UnknownArchetype(u16),
    /// The run is open but is not its id's current run.
    NotCurrent {
        /// The current run, if there is one.
        current: Option<String>,
    },
    /// An event id is missing or duplicated.
    HistoryBroken {
        /// The expected next event id.
        expected: i64,
        /// The actual next event id.
        found: i64,
    },
    /// The history ends too early or too late.
    HistoryEnd {
        /// Id of the last event according to the record.
        expected: i64,
        /// Id of the last stored event; 0 for none.
        found: i64,
    },
    /// The visibility record is missing.
    NotShown,
    /// The visibility record does not match the run.
    ShownWrongly {
        /// The first field that differs.
        field: &'static str,
    },
    /// A visibility record exists although the archetype has none.
    ShownInVain,
    /// The run has a deadline but no wake-up timer.
    NotWoken,
}

impl Inconsistency {
    /// A name for metrics and scripts: lower case with underscores.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Unreadable(_) => "unreadable",
            Self::UnknownArchetype(_) => "unknown_archetype",
            Self::NotCurrent { .. } => "not_current",
            Self::HistoryBroken { .. } => "history_broken",
            Self::HistoryEnd { .. } => "history_end",
            Self::NotShown => "not_shown",
            Self::ShownWrongly { .. } => "shown_wrongly",
            Self::ShownInVain => "shown_in_vain",
            Self::NotWoken => "not_woken",
        }
    }

    /// Whether the run's shard can repair the problem from the record.
    pub fn is_repairable(&self) -> bool {
        match self {
            Self::NotShown | Self::ShownWrongly { .. } | Self::NotWoken => true,
            Self::Unreadable(_)
            | Self::UnknownArchetype(_)
            | Self::NotCurrent { .. }
            | Self::HistoryBroken { .. }
            | Self::HistoryEnd { .. }
            | Self::ShownInVain => false,
        }
    }
}

impl fmt::Display for Inconsistency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreadable(why) => write!(f, "its stored state cannot be read: {why}"),
            Self::UnknownArchetype(number) => write!(f, "archetype {number} is not known to this server"),
            Self::NotCurrent { current: None } => write!(f, "it is open, but its id has no current run"),
            Self::NotCurrent { current: Some(run_id) } => write!(f, "it is open, but the current run is {run_id}"),
            Self::HistoryBroken { expected, found } => {
                write!(f, "its history is not contiguous: expected event {expected}, found {found}")
            }
            Self::HistoryEnd { expected, found } => {
                write!(f, "its history ends at event {found}, but its state expects event {expected}")
            }
            Self::NotShown => write!(f, "its visibility record is missing"),
            Self::ShownWrongly { field } => write!(f, "its visibility record has the wrong {field}"),
            Self::ShownInVain => write!(f, "it has a visibility record, but its archetype uses none"),
            Self::NotWoken => write!(f, "it has a deadline, but no timer to wake it"),
        }
    }
}

/// Grace period for a wake-up that is due. During it, the timer row may be not yet written or already deleted.
const WAKE_GRACE: Duration = Duration::from_secs(60);

/// Derives from a stored run what else must be stored.
///
/// # Errors
///
/// The record is unreadable or its archetype is unknown.
pub fn expect(
    registry: &Registry,
    key: &ExecutionKey,
    record: &Bytes,
    items: Vec<(ItemName, Bytes)>,
) -> Result<Expected, Inconsistency> {
    let archetype = key.business.archetype;
    if archetype == Archetype::WORKFLOW {
        let state = items::decode(key.clone(), record, items)
            .map_err(|damage| Inconsistency::Unreadable(damage.to_string()))?;
        let run = &state.volatile.run;
        return Ok(Expected {
            is_open: Some(state.is_open()),
            last_event_id: Some(state.next_event_id() - 1),
            shown: Some(visibility_record(&state)),
            due: state.next_deadline().map(|(at, _)| at),
            wake: row(run.wake_at, run.wake_id),
        });
    }
    let machine = registry.machine(archetype).ok_or(Inconsistency::UnknownArchetype(archetype.0))?;
    let actor = records::Actor::decode(record.clone()).map_err(|error| Inconsistency::Unreadable(error.to_string()))?;
    let state = machine
        .restore(key.clone(), actor.record, items)
        .map_err(|damage| Inconsistency::Unreadable(damage.to_string()))?;
    let shown = machine.visibility(&state);
    Ok(Expected {
        is_open: shown.as_ref().map(|shown| shown.status == WorkflowExecutionStatus::Running),
        last_event_id: None,
        due: machine.wake_at(&state),
        wake: row(actor.wake_at, actor.wake_id),
        shown,
    })
}

/// The tasks that a stored run has enqueued and no worker has taken; none for a run that cannot be read.
pub fn undelivered_tasks(
    registry: &Registry,
    key: &ExecutionKey,
    record: &Bytes,
    items: Vec<(ItemName, Bytes)>,
) -> Vec<NewTask> {
    if key.business.archetype == Archetype::WORKFLOW {
        return items::decode(key.clone(), record, items).map(|state| state.undelivered_tasks()).unwrap_or_default();
    }
    let stored = registry.machine(key.business.archetype).zip(records::Actor::decode(record.clone()).ok());
    let tasks = stored.and_then(|(machine, actor)| {
        Some(machine.undelivered_tasks(&machine.restore(key.clone(), actor.record, items).ok()?))
    });
    tasks.unwrap_or_default()
}

fn row(at: i64, id: i64) -> Option<(Timestamp, i64)> {
    (at != 0).then(|| (Timestamp::from_nanos(at), id))
}

impl Expected {
    /// Returns every mismatch between the expected and the found data.
    pub fn compare(&self, found: &StoredFacts, run_id: &str, now: Timestamp) -> Vec<Inconsistency> {
        let mut problems = Vec::new();
        if self.is_open == Some(true) && found.current.as_deref() != Some(run_id) {
            problems.push(Inconsistency::NotCurrent { current: found.current.clone() });
        }
        if let (Some(last), Some(batches)) = (self.last_event_id, &found.history) {
            problems.extend(history_problem(last, batches));
        }
        problems.extend(match (&self.shown, &found.shown) {
            (None, None) => None,
            (None, Some(_)) => Some(Inconsistency::ShownInVain),
            (Some(_), None) => Some(Inconsistency::NotShown),
            (Some(expected), Some(found)) => {
                differing_field(expected, found).map(|field| Inconsistency::ShownWrongly { field })
            }
        });
        // A deadline that just passed may be in progress: the record is written only afterwards.
        let is_settled = |at: Timestamp| at > now || at + WAKE_GRACE < now;
        if let Some(due) = self.due.filter(|due| is_settled(*due)) {
            let is_woken = match self.wake {
                Some((at, _)) if at <= due => found.wake_is_there || !is_settled(at),
                Some(_) | None => false,
            };
            if !is_woken {
                problems.push(Inconsistency::NotWoken);
            }
        }
        problems
    }
}

fn history_problem(last: i64, batches: &[(i64, i64)]) -> Option<Inconsistency> {
    let mut next = 1;
    for (first, end) in batches {
        if *first != next {
            return Some(Inconsistency::HistoryBroken { expected: next, found: *first });
        }
        next = end + 1;
    }
    (next != last + 1).then_some(Inconsistency::HistoryEnd { expected: last, found: next - 1 })
}

/// The first field of a visibility record that differs. The state transition count is not compared, because callbacks
/// increase it after the close without rewriting the record.
fn differing_field(expected: &VisibilityRecord, found: &VisibilityRecord) -> Option<&'static str> {
    let closed = |record: &VisibilityRecord| {
        record.closed.map(|closed| (closed.close_time, closed.history_length, closed.execution_duration))
    };
    [
        ("key", expected.key != found.key),
        ("type", expected.type_name != found.type_name),
        ("status", expected.status != found.status),
        ("start time", expected.start_time != found.start_time),
        ("execution time", expected.execution_time != found.execution_time),
        ("task queue", expected.task_queue != found.task_queue),
        ("end", closed(expected) != closed(found)),
        ("parent", expected.parent != found.parent),
        ("root", expected.root != found.root),
        ("memo", expected.memo != found.memo),
        ("set of search attributes", expected.search_attributes != found.search_attributes),
    ]
    .into_iter()
    .find_map(|(field, differs)| differs.then_some(field))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::Arc;

    use perdure_kernel::{ClosedRecord, NamespaceId};
    use perdure_proto::api::common::{Memo, Payload};

    use super::*;

    const NOW: Timestamp = Timestamp::from_nanos(1_700_000_000_000_000_000);

    fn shown() -> VisibilityRecord {
        VisibilityRecord {
            key: ExecutionKey::workflow(&NamespaceId::from("ns"), "order", "run"),
            type_name: "Order".to_owned(),
            status: WorkflowExecutionStatus::Running,
            start_time: NOW,
            execution_time: NOW,
            task_queue: "queue".to_owned(),
            closed: None,
            parent: None,
            root: None,
            memo: Arc::default(),
            search_attributes: Arc::default(),
        }
    }

    /// A consistent open run with a deadline in one minute.
    fn whole() -> (Expected, StoredFacts) {
        let due = NOW + Duration::from_secs(60);
        let expected = Expected {
            is_open: Some(true),
            last_event_id: Some(5),
            shown: Some(shown()),
            due: Some(due),
            wake: Some((due, 7)),
        };
        let found = StoredFacts {
            current: Some("run".to_owned()),
            history: Some(vec![(1, 2), (3, 5)]),
            shown: Some(shown()),
            wake_is_there: true,
        };
        (expected, found)
    }

    #[track_caller]
    fn check(change: impl FnOnce(&mut Expected, &mut StoredFacts), problems: &[Inconsistency]) {
        let (mut expected, mut found) = whole();
        change(&mut expected, &mut found);
        assert_eq!(expected.compare(&found, "run", NOW), problems);
    }

    #[test]
    fn a_consistent_run_has_no_problems() {
        check(|_, _| {}, &[]);
        check(|_, found| found.history = None, &[]);
        check(|expected, found| (expected.is_open, found.current) = (Some(false), None), &[]);
    }

    #[test]
    fn an_open_run_must_be_current() {
        let current = Some("other".to_owned());
        check(|_, found| found.current = None, &[Inconsistency::NotCurrent { current: None }]);
        check(|_, found| found.current.clone_from(&current), &[Inconsistency::NotCurrent { current: current.clone() }]);
    }

    #[test]
    fn histories_have_every_event_once() {
        let violation = |expected, found| Inconsistency::HistoryBroken { expected, found };
        for (batches, problem) in [
            (vec![(1, 2), (4, 5)], violation(3, 4)),
            (vec![(1, 2), (2, 5)], violation(3, 2)),
            (vec![(2, 5)], violation(1, 2)),
            (vec![(1, 2)], Inconsistency::HistoryEnd { expected: 5, found: 2 }),
            (vec![(1, 6)], Inconsistency::HistoryEnd { expected: 5, found: 6 }),
            (vec![], Inconsistency::HistoryEnd { expected: 5, found: 0 }),
        ] {
            check(|_, found| found.history = Some(batches), &[problem]);
        }
    }

    #[test]
    fn the_visibility_record_must_match_the_run() {
        check(|_, found| found.shown = None, &[Inconsistency::NotShown]);
        check(|expected, _| expected.shown = None, &[Inconsistency::ShownInVain]);
        let wrong = |change: fn(&mut VisibilityRecord), field| {
            check(|_, found| change(found.shown.as_mut().unwrap()), &[Inconsistency::ShownWrongly { field }]);
        };
        wrong(|row| row.status = WorkflowExecutionStatus::Completed, "status");
        wrong(|row| row.task_queue.clear(), "task queue");
        wrong(|row| row.parent = Some(("p".to_owned(), "r".to_owned())), "parent");
        wrong(
            |row| {
                row.memo = Arc::new(Memo { fields: [("a".to_owned(), Payload::default())].into() });
            },
            "memo",
        );
        // Transitions after the close do not rewrite the visibility record.
        let closed = |transitions| ClosedRecord {
            close_time: NOW,
            history_length: 5,
            history_size_bytes: 9,
            execution_duration: 0,
            state_transition_count: transitions,
        };
        check(
            |expected, found| {
                expected.shown.as_mut().unwrap().closed = Some(closed(3));
                found.shown.as_mut().unwrap().closed = Some(closed(4));
            },
            &[],
        );
    }

    #[test]
    fn every_deadline_needs_a_timer() {
        let wrong = [Inconsistency::NotWoken];
        check(|_, found| found.wake_is_there = false, &wrong);
        check(|expected, _| expected.wake = None, &wrong);
        check(|expected, _| expected.wake = Some((NOW + Duration::from_secs(61), 7)), &wrong);
        // An earlier timer is fine: the run re-arms it when it fires.
        check(|expected, _| expected.wake = Some((NOW + Duration::from_secs(1), 7)), &[]);
        // A deadline that just passed may be in progress; a long overdue one is a problem.
        let at_work = |seconds| {
            move |expected: &mut Expected, found: &mut StoredFacts| {
                let due = NOW - Duration::from_secs(seconds);
                (expected.due, expected.wake, found.wake_is_there) = (Some(due), Some((due, 7)), false);
            }
        };
        check(at_work(1), &[]);
        check(at_work(61), &wrong);
        check(|expected, _| (expected.due, expected.wake) = (None, None), &[]);
    }
}
