//! Requests to non-workflow executions. Turns the verdicts of their state machines into commits and responses. The
//! state machines come from the registry, so this module is independent of any archetype.

mod commit;
mod schedules;
mod standalone;
mod waits;

use std::sync::Arc;

use perdure_execution::{
    Env,
    archetype::{AnyMachine, AnyState, AnyValue, Verdict},
    workflow::NewTask,
};
use perdure_kernel::{BusinessKey, ErrorKind, ServiceResult, Timestamp};
use perdure_rpc::{Ask, history::Acted};
use perdure_runtime::Ctx;

use super::{
    Shard,
    calls::reads::LONG_POLL_TAIL,
    commit::AfterCommit,
    context::{CallContext, unregistered},
    memory::{executions::Executions, job::ActAsk},
};

pub(super) use self::waits::Waits;

impl Shard {
    /// Runs an execution's state machine and applies the verdict. `until` is the wait deadline of a retried request.
    pub(in crate::shard) fn act(
        &mut self,
        at: CallContext<'_>,
        ask: ActAsk,
        until: Option<Timestamp>,
        ctx: &Ctx<Self>,
    ) {
        let CallContext { key, executions, found, .. } = at;
        let Some(machine) = self.machine(key) else { return ask.refuse(unregistered(key)) };
        let namespace = Arc::clone(&ask.caller.namespace);
        let mut env = Env { now: ctx.time_of_day(), namespace: &namespace, random: &mut self.random };
        let run = found.map(|index| &executions.archetype_runs[index].state);
        let verdict = machine.decide(key, run, &ask.request.input, &mut env);
        if let Some(actor_type) = self.parts.archetypes.custom_name(key.archetype) {
            count_input(&namespace.name, actor_type, key, &verdict);
        }
        let verdict = match verdict {
            Ok(verdict) => verdict,
            Err(error) => return ask.refuse(error),
        };
        let changes = matches!(verdict, Verdict::Change(..) | Verdict::Begin(..) | Verdict::Remove(_));
        if let Some(refusal) = self.lifecycle.read_only_error().filter(|_| changes) {
            return ask.refuse(refusal);
        }
        match (verdict, found) {
            (Verdict::Change(transition, reply), Some(index)) => {
                self.change_archetype_run(key, executions, index, transition, answer_after(ask, reply));
            }
            (Verdict::Begin(run, reply), _) => self.begin_archetype_run(key, executions, run, answer_after(ask, reply)),
            (Verdict::Remove(reply), Some(index)) => {
                self.stage_delete(key, executions, index, answer_after(ask, reply));
            }
            (Verdict::Wait { until: longest, otherwise }, Some(index)) => {
                let longest = ctx.at_time_of_day(longest);
                let latest = ask.caller.deadline.map_or(longest, |deadline| longest.min(deadline - LONG_POLL_TAIL));
                let until = until.unwrap_or(latest);
                self.waits.add(key, &mut executions.archetype_runs[index], until, ask, otherwise);
            }
            // This may acknowledge a duplicate. A long poll that a commit has just woken cannot be one.
            (Verdict::Reply(reply), _) if until.is_none() => self.respond_after_lease_check(ask.reply, Acted(reply)),
            // A state machine cannot change or wait for a run that does not exist.
            (
                Verdict::Reply(reply)
                | Verdict::Change(_, reply)
                | Verdict::Remove(reply)
                | Verdict::Wait { otherwise: reply, .. },
                _,
            ) => ask.reply.send(Ok(Acted(reply))),
        }
    }

    /// Whether a run's task still has to be delivered to a worker.
    pub(in crate::shard) fn archetype_run_awaits_worker(
        &self,
        key: &BusinessKey,
        executions: &Executions,
        index: usize,
        task: &NewTask,
    ) -> bool {
        let run = executions.archetype_runs.get(index);
        self.machine(key).zip(run).is_some_and(|(machine, run)| machine.awaits_worker(&run.state, task))
    }

    /// The state machine for a business id's archetype.
    pub(in crate::shard) fn machine(&self, key: &BusinessKey) -> Option<Arc<dyn AnyMachine>> {
        self.parts.archetypes.machine(key.archetype).cloned()
    }
}

/// Returns a callback that responds once the commit has ended.
fn answer_after(ask: ActAsk, answer: AnyValue) -> AfterCommit {
    let Ask { reply, permit, .. } = ask;
    Box::new(move |_, result, _| {
        let _permit = permit;
        reply.send(result.map(|()| Acted(answer)));
    })
}

/// Counts an input of a user's archetype by its result, and logs a failure of the user's code.
fn count_input(
    namespace: &str,
    actor_type: &str,
    key: &BusinessKey,
    verdict: &ServiceResult<Verdict<AnyState, AnyValue>>,
) {
    let result = match verdict {
        Ok(Verdict::Reply(_) | Verdict::Wait { .. }) => "read",
        Ok(Verdict::Change(..) | Verdict::Begin(..) | Verdict::Remove(_)) => "write",
        Err(error) if error.kind == ErrorKind::Internal => {
            let actor_id = &*key.business_id;
            tracing::error!(namespace, actor_type, actor_id, %error, throttled = true, "an actor's handler failed");
            "failed"
        }
        Err(_) => "rejected",
    };
    let (namespace, actor_type) = (namespace.to_owned(), actor_type.to_owned());
    metrics::counter!("durable_actor_inputs", "namespace" => namespace, "actor_type" => actor_type, "result" => result)
        .increment(1);
}
