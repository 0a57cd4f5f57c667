//! Search attributes that the server sets. They are not in history events, and workflow code cannot see them.

use std::sync::Arc;

use perdure_kernel::search_attributes::{self, keyword_list};
use perdure_proto::api::{
    common::{SearchAttributes, WorkerVersionStamp},
    enums::{TimeoutType, WorkflowTaskFailedCause},
};

use super::{draft::Draft, pause::PAUSE_ATTRIBUTE, reset_points, state::WorkflowState};

/// Maximum total size of `BuildIds` in bytes; the oldest build is evicted first. This is Temporal's
/// `frontend.searchAttributesSizeOfValueLimit` default. It is a constant, not a setting, because rebuilding the values
/// from history must be deterministic.
const BUILD_IDS_SIZE_MAX: usize = 2048;

const BUILD_IDS: &str = "BuildIds";

/// The search attribute for the binary checksums of older workers.
const CHECKSUMS: &str = "BinaryChecksums";

/// The search attribute that reports failing workflow tasks.
const PROBLEMS: &str = "TemporalReportedProblems";

/// The `BuildIds` value for unversioned workers, and the prefix of their build ids.
const UNVERSIONED: &str = "unversioned";

/// A workflow task failure that counts as a reported problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TaskProblem {
    /// A worker or the server failed the task.
    Failed(WorkflowTaskFailedCause),
    /// The task timed out.
    TimedOut,
}

/// A run's search attributes for describe and visibility: its own plus those that the server sets.
pub fn search_attributes(state: &WorkflowState) -> Arc<SearchAttributes> {
    let run = &state.volatile.run;
    let paused = state.pause_entries();
    let checksums = reset_points::checksums(state);
    let plain = paused.is_empty() && checksums.is_empty() && !run.task_problem_reported;
    if plain && state.record.build_ids.is_empty() {
        return Arc::clone(&state.search_attributes);
    }
    let mut shown = (*state.search_attributes).clone();
    set(&mut shown, PAUSE_ATTRIBUTE, &paused);
    set(&mut shown, BUILD_IDS, &state.record.build_ids);
    set(&mut shown, CHECKSUMS, &checksums);
    if run.task_problem_reported {
        let (category, cause) = if run.task_problem_timeout {
            ("WorkflowTaskTimedOut", format!("WorkflowTaskTimedOutCause{:?}", TimeoutType::StartToClose))
        } else {
            let cause = WorkflowTaskFailedCause::try_from(run.task_problem_cause).unwrap_or_default();
            ("WorkflowTaskFailed", format!("WorkflowTaskFailedCause{cause:?}"))
        };
        let problems = [format!("category={category}"), format!("cause={cause}")];
        set(&mut shown, PROBLEMS, &problems);
    }
    Arc::new(shown)
}

fn set(attributes: &mut SearchAttributes, name: &str, values: &[impl AsRef<str>]) {
    if !values.is_empty() {
        attributes.indexed_fields.insert(name.to_owned(), keyword_list(values));
    }
}

/// Whether a server-set search attribute changed.
pub(super) fn server_attributes_changed(before: &WorkflowState, after: &WorkflowState) -> bool {
    let values_of = |state: &WorkflowState| {
        let run = &state.volatile.run;
        run.task_problem_reported.then_some((run.task_problem_cause, run.task_problem_timeout))
    };
    before.record.pause != after.record.pause
        || before.volatile.run.pause_info != after.volatile.run.pause_info
        || values_of(before) != values_of(after)
        || before.record.build_ids != after.record.build_ids
        || reset_points::checksums(before) != reset_points::checksums(after)
}

/// Appends the build that completed a workflow task to `BuildIds`, after any values that the client set. First removes
/// the previous `unversioned`, `assigned:` and `pinned:` markers.
pub(super) fn record_build(state: &mut WorkflowState, worker: Option<&WorkerVersionStamp>) {
    let mut builds = std::mem::take(&mut state.record.build_ids);
    if builds.is_empty() {
        let set_by_client = state.search_attributes.indexed_fields.get(BUILD_IDS);
        builds = set_by_client.map(search_attributes::keywords).unwrap_or_default();
    }
    builds.retain(|build| build != UNVERSIONED && !build.starts_with("assigned:") && !build.starts_with("pinned:"));
    let versioned = worker.is_some_and(|worker| worker.use_versioning);
    if !versioned {
        builds.insert(0, UNVERSIONED.to_owned());
    }
    if let Some(worker) = worker.filter(|worker| !worker.build_id.is_empty()) {
        let kind = if versioned { "versioned" } else { UNVERSIONED };
        let build = format!("{kind}:{}", worker.build_id);
        if !builds.contains(&build) {
            builds.push(build);
        }
    }
    // Brackets, quotes and commas of the list.
    let size = |builds: &[String]| builds.iter().map(|build| json_length(build) + 3).sum::<usize>() + 1;
    while size(&builds) > BUILD_IDS_SIZE_MAX {
        builds.remove(usize::from(builds.len() > 1 && !versioned));
    }
    state.record.build_ids = builds;
}

/// The length of a string in JSON as Temporal encodes it, with HTML characters escaped.
fn json_length(text: &str) -> usize {
    let length = |letter: char| match letter {
        '"' | '\\' | '\n' | '\r' | '\t' => 2,
        '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => 6,
        letter if letter < ' ' => 6,
        letter => letter.len_utf8(),
    };
    text.chars().map(length).sum()
}

/// Clears the recorded builds if the workflow upserts its own `BuildIds`.
pub(super) fn replace_builds(state: &mut WorkflowState, upserted: &SearchAttributes) {
    if upserted.indexed_fields.contains_key(BUILD_IDS) {
        state.record.build_ids.clear();
    }
}

impl Draft<'_, '_> {
    /// Records the cause of a workflow task failure that was written to the history.
    pub(crate) fn note_problem(&mut self, problem: TaskProblem) {
        let run = &mut self.state.volatile.run;
        (run.task_problem_cause, run.task_problem_timeout) = match problem {
            TaskProblem::Failed(cause) => (cause.into(), false),
            TaskProblem::TimedOut => (0, true),
        };
    }

    /// Enables `TemporalReportedProblems` once consecutive workflow task failures reach the threshold.
    pub(crate) fn report_problem(&mut self) {
        let enough = self.env.limits().workflow_task_problems_to_report;
        let run = &mut self.state.volatile.run;
        let known = run.task_problem_timeout || run.task_problem_cause != 0;
        run.task_problem_reported |= known && enough > 0 && run.task_problems >= enough;
    }

    /// Clears the reported problems after a workflow task succeeds.
    pub(crate) fn forget_problems(&mut self) {
        let run = &mut self.state.volatile.run;
        run.task_problems = 0;
        run.task_problem_cause = 0;
        run.task_problem_timeout = false;
        run.task_problem_reported = false;
    }
}
