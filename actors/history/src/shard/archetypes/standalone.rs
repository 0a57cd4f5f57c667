//! Worker calls to standalone activities, through the API that workflow activities also use.

use perdure_execution::{
    activity::{FromReply, Input, Reply, TaskStart},
    archetype::AnyValue,
};
use perdure_kernel::{ErrorKind, ServiceError, ServiceResult};
use perdure_rpc::{
    Ask, Caller, HistoryCall,
    history::{Act, Acted},
};
use perdure_runtime::Ctx;

use crate::shard::{Shard, calls::outcome_of, context::CallContext, memory::job::ActAsk};

impl Shard {
    /// Passes a call to the activity's state machine.
    pub(in crate::shard) fn call_activity(&mut self, at: CallContext<'_>, call: HistoryCall, ctx: &Ctx<Self>) {
        let ask = match call {
            HistoryCall::StartActivityTask(ask) => as_act(ask, |start, caller| {
                let sdk_name = caller.client_name.clone();
                Input::StartTask(Box::new(TaskStart {
                    task: start.task,
                    request_id: start.request_id,
                    poll: start.poll,
                    sdk_name,
                }))
            }),
            HistoryCall::ActivityOutcome(ask) => as_act(ask, |reported, _| {
                let (outcome, reporter) = outcome_of(reported.request);
                Input::Report(reported.token, outcome, reporter)
            }),
            HistoryCall::ActivityHeartbeat(ask) => {
                as_act(ask, |beat, _| Input::Heartbeat(beat.token, beat.request.details))
            }
            other => {
                return other
                    .refuse(ServiceError::new(ErrorKind::Internal, "standalone activities do not support this call"));
            }
        };
        self.act(at, ask, None, ctx);
    }
}

/// Converts a call to a state machine input, and the reply back to the caller's response type.
fn as_act<Q, R>(ask: Ask<Q, R>, input: impl FnOnce(Q, &Caller) -> Input) -> ActAsk
where
    R: FromReply + Send + 'static,
{
    let Ask { caller, request, reply, permit } = ask;
    let input: AnyValue = Box::new(input(request, &caller));
    let act = Box::new(Act { input });
    let answer = move |result: ServiceResult<Acted>| {
        let foreign = |_| ServiceError::new(ErrorKind::Internal, "an activity call got another archetype's reply");
        let answer = result.and_then(|Acted(reply)| reply.downcast::<Reply>().map_err(foreign));
        reply.send(answer.and_then(|reply| R::from_reply(*reply)));
    };
    Ask { permit, ..Ask::with_callback(caller, act, answer) }
}
