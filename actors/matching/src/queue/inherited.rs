//! Tasks that a previous owner of the queue stored.
//!
//! Finished tasks are deleted in batches, so a crashed owner leaves some behind. They are at the head of the backlog,
//! and without a worker they would be counted forever. The queue therefore checks them against their runs.

use std::time::Duration;

use perdure_proto::peer::AwaitsWorker;
use perdure_rpc::{Address, Caller, HistoryClient, TaskType};
use perdure_runtime::Ctx;
use perdure_task_queue::{Input, Position, StoredTask};
use tokio::time::timeout;

use super::{QueueMsg, TaskQueue};

/// Tasks checked per round. If none of them is finished, the tasks behind them are not either.
const CHECKS_PER_ROUND: usize = 50;

/// Timeout for a run's response.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// A task's backlog position, its run, and the request that checks it.
type TaskCheck = (Position, Address, AwaitsWorker);

async fn find_done(history: HistoryClient, caller: Caller, questions: Vec<TaskCheck>) -> Vec<Position> {
    let mut done = Vec::new();
    let mut questions = questions.into_iter().peekable();
    while questions.peek().is_some() {
        let before = done.len();
        for (place, run, question) in questions.by_ref().take(CHECKS_PER_ROUND) {
            match timeout(CHECK_TIMEOUT, history.ask(run, caller.clone(), question, None)).await {
                Ok(Ok(false)) => done.push(place),
                Ok(Ok(true)) => {}
                // The next poll finds out whether the task is stale.
                Ok(Err(_)) | Err(_) => return done,
            }
        }
        if done.len() == before {
            break;
        }
    }
    done
}

impl TaskQueue {
    /// Whether the backlog is loaded and its inherited tasks are checked.
    pub(super) fn knows_its_backlog(&self) -> bool {
        self.machine.is_loaded() && self.inherited.is_empty()
    }

    /// Checks the tasks in a level's first page against their runs.
    pub(super) fn check_inherited(&mut self, level: usize, tasks: &[StoredTask], ctx: &mut Ctx<Self>) {
        let questions: Vec<TaskCheck> = tasks
            .iter()
            // The next start takes over a start that has not reached its worker.
            .filter(|stored| stored.task.start_request_id.is_empty())
            .filter_map(|stored| {
                let is_workflow_task = self.name.task_type == TaskType::Workflow;
                let question = AwaitsWorker { task: Some((*stored.task).clone()), is_workflow_task };
                Some((stored.place, self.address_of(&stored.task)?, question))
            })
            .collect();
        let Some(caller) = self.caller.clone().filter(|_| !questions.is_empty()) else {
            self.inherited.remove(&level);
            return;
        };
        let done = find_done(self.shared.history.clone(), caller, questions);
        ctx.spawn_io(done, move |done| QueueMsg::FoundDone(level, done));
    }

    pub(super) fn found_done(&mut self, level: usize, done: Vec<Position>, ctx: &mut Ctx<Self>) {
        self.inherited.remove(&level);
        self.feed(Input::FoundDone(done), ctx);
    }
}
