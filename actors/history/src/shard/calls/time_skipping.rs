//! Long polls for the end of a workflow's fast-forward. A poll follows the workflow from run to run.

use perdure_execution::workflow::calls::poll_time_skipping::{PollResult, decide, not_yet};
use perdure_proto::api::{common::TimeSkippingFastForwardInfo, workflowservice as ws};
use perdure_rpc::{Ask, HistoryCall};
use perdure_runtime::Ctx;

use super::{reads::end_of_wait, watch::PollCondition};
use crate::shard::{
    Shard,
    context::{CallContext, RunContext},
    memory::{
        job::{Job, Selector},
        run::Run,
    },
};

type TimeSkippingPollAsk =
    Ask<ws::PollWorkflowExecutionTimeSkippingRequest, ws::PollWorkflowExecutionTimeSkippingResponse>;

/// A caller that waits for the end of a fast-forward.
pub(in crate::shard) struct FastForwardWait {
    pub(super) ask: TimeSkippingPollAsk,
    /// The fast-forward as it was when the wait began.
    awaited: TimeSkippingFastForwardInfo,
}

impl FastForwardWait {
    /// Responds if the fast-forward has ended or the poll has `expired`. Otherwise returns the wait.
    pub(super) fn answer(self: Box<Self>, run: &Run, expired: bool) -> Option<Box<Self>> {
        match decide(&run.state, &self.ask.request.fast_forward_id, Some(&self.awaited)) {
            PollResult::Over(answer) => self.ask.reply.send(Ok(*answer)),
            PollResult::Pending(_) if expired => self.answer_nothing(),
            PollResult::Pending(_) => return (!self.ask.reply.is_closed()).then_some(self),
        }
        None
    }

    /// Ends the wait with no result. The caller polls again.
    pub(super) fn answer_nothing(self) {
        self.ask.reply.send(Ok(not_yet(self.awaited)));
    }
}

impl Shard {
    pub(super) fn poll_time_skipping(&mut self, at: CallContext<'_>, ask: TimeSkippingPollAsk, ctx: &Ctx<Self>) {
        let Some((RunContext { key, executions, index, asked }, ask)) = at.run_for(ask) else { return };
        let state = &executions.runs[index].state;
        if state.is_continued() && *asked != Selector::Current {
            let job = Job::Call(HistoryCall::PollTimeSkipping(ask));
            return executions.waiting.push_front((Selector::Current, job));
        }
        match decide(state, &ask.request.fast_forward_id, None) {
            PollResult::Over(answer) => ask.reply.send(Ok(*answer)),
            PollResult::Pending(awaited) => {
                let until = end_of_wait(&ask.caller, ctx.now());
                let wait = PollCondition::FastForward(Box::new(FastForwardWait { ask, awaited }));
                self.watchers.add(key, executions, index, until, wait);
            }
        }
    }
}
