//! Decides which durable actors subscribe to a workflow's start or close. Their notices are tasks in the same commit.

use std::{collections::BTreeMap, sync::Arc};

use perdure_execution::{
    archetype::Registry,
    workflow::{NewTask, visibility_record},
};
use perdure_kernel::{Namespace, NamespaceId};
use perdure_proto::records::{RunEffect, WorkflowNotice};
use perdure_rpc::NamespaceSnapshots;
use perdure_visibility::{Field, Filter, Names, Query, evaluate};

use super::{listed::listed, memory::run::Run};

/// Maximum namespaces whose parsed filters a shard keeps.
const NAMESPACES_MAX: usize = 256;

/// The subscriptions' filters, parsed with each namespace's search attributes. `None` if one is invalid there.
#[derive(Default)]
pub(super) struct Subscriptions(BTreeMap<NamespaceId, (Arc<Namespace>, Vec<Option<Filter>>)>);

impl Subscriptions {
    /// The notices for a run's unsaved changes.
    pub(super) fn notices(
        &mut self,
        run: &Run,
        registry: &Registry,
        namespaces: &dyn NamespaceSnapshots,
    ) -> Vec<NewTask> {
        if registry.subscriptions().is_empty() {
            return Vec::new();
        }
        let close_event = run.state.record.close_event_id;
        let closes = !run.state.is_open() && run.unsaved.events.iter().any(|event| event.event_id == close_event);
        let changes = [(run.version == 0).then_some(false), closes.then_some(true)];
        let namespace = || namespaces.by_id(&run.state.key.business.namespace_id);
        let Some(namespace) = changes.iter().any(Option::is_some).then(namespace).flatten() else { return Vec::new() };
        let record = listed(visibility_record(&run.state), namespaces);
        let mut notices = Vec::new();
        for (subscription, filter) in registry.subscriptions().iter().zip(self.filters(registry, &namespace)) {
            if !filter.as_ref().is_some_and(|filter| evaluate::matches(filter, &record)) {
                continue;
            }
            for closed in changes.into_iter().flatten() {
                let mut notice = WorkflowNotice {
                    actor_type: subscription.actor_type.to_owned(),
                    actor_id: String::new(),
                    closed,
                    workflow_id: run.state.workflow_id().to_owned(),
                    run_id: run.run_id.to_string(),
                    workflow_type: record.type_name.clone(),
                    task_queue: record.task_queue.clone(),
                    status: record.status.into(),
                    time: record.close_time().filter(|_| closed).unwrap_or(record.start_time).as_nanos(),
                };
                match subscription.subscriber(&notice, namespace.limits.id_length_max) {
                    Ok(id) => notice.actor_id = id,
                    Err(error) => {
                        let (actor_type, workflow_id) = (subscription.actor_type, run.state.workflow_id());
                        tracing::error!(actor_type, workflow_id, %error, throttled = true, "a workflow event has no subscriber");
                        continue;
                    }
                }
                let task = RunEffect { is_message: true, notice: Some(notice), ..Default::default() };
                notices.push(NewTask::Effect(Box::new(task)));
            }
        }
        notices
    }

    fn filters(&mut self, registry: &Registry, namespace: &Arc<Namespace>) -> &[Option<Filter>] {
        let is_current = self.0.get(&namespace.id).is_some_and(|(parsed_for, _)| Arc::ptr_eq(parsed_for, namespace));
        if !is_current {
            if self.0.len() >= NAMESPACES_MAX {
                self.0.clear();
            }
            let names = Names { custom: &namespace.search_attributes, archetype: None };
            let parse = |actor_type: &str, text| {
                let query = Query::parse(text, &names).inspect_err(|error| {
                    let namespace = &namespace.name;
                    tracing::warn!(actor_type, namespace, %error, throttled = true, "a subscription matches nothing in this namespace");
                });
                // No workflow has a division, so the second filter matches all.
                Some(query.ok()?.filter.unwrap_or(Filter::IsNull { field: Field::division(), negated: false }))
            };
            let filters = registry.subscriptions().iter().map(|it| parse(it.actor_type, it.filter)).collect();
            self.0.insert(namespace.id.clone(), (Arc::clone(namespace), filters));
        }
        self.0.get(&namespace.id).map_or(&[], |(_, filters)| filters)
    }
}
