//! The state of a schedule and its storage encoding.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use imbl::OrdMap;
use perdure_kernel::{ExecutionKey, Timestamp, time::span};
use perdure_proto::{
    api::{
        common::{Memo, SearchAttributes},
        enums::ScheduleOverlapPolicy,
        schedule::{Schedule, SchedulePolicies, ScheduleSpec, schedule_action::Action},
        workflow::NewWorkflowExecutionInfo,
    },
    records::{self, ScheduledActionPhase},
};
use prost::Message;

use super::spec::Spec;
use crate::{archetype::ItemName, items::Damaged};

/// A schedule. Cheap to clone: large fields are shared.
#[derive(Clone, Debug, PartialEq)]
pub struct ScheduleState {
    /// The schedule's key.
    pub key: ExecutionKey,
    /// Small fields, including notes, the paused flag and remaining actions.
    pub record: records::Schedule,
    /// Spec, action and policies.
    pub definition: Arc<Schedule>,
    /// The user's memo.
    pub memo: Arc<Memo>,
    /// The user's search attributes.
    pub search_attributes: Arc<SearchAttributes>,
    /// The last result and failure, which are passed to the next run.
    pub outcome: Arc<records::ScheduleOutcome>,
    /// The recent actions.
    pub recent: Arc<records::ScheduleRecent>,
    /// Actions that are buffered, starting, or running while others must wait for them, by id.
    pub actions: OrdMap<i64, Arc<records::ScheduledAction>>,
    /// Pending backfills, by id.
    pub backfills: OrdMap<i64, Arc<records::ScheduleBackfill>>,
    /// The compiled spec, or the error from compiling it.
    pub spec: Arc<Result<Spec, String>>,
}

/// Kinds of stored items. Never reuse a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Item {
    Definition = 1,
    Memo = 2,
    SearchAttributes = 3,
    Outcome = 4,
    Recent = 5,
    Action = 6,
    Backfill = 7,
}

impl Item {
    /// The kinds that have exactly one item.
    const SINGLE: [Self; 5] = [Self::Definition, Self::Memo, Self::SearchAttributes, Self::Outcome, Self::Recent];

    /// The item's name in the store.
    pub(super) fn name(self) -> ItemName {
        (self as u16, String::new())
    }

    /// The name of an item of a kind that has several.
    pub(super) fn numbered(self, number: i64) -> ItemName {
        (self as u16, number.to_string())
    }
}

impl ScheduleState {
    /// A new, empty schedule.
    pub(super) fn empty(key: ExecutionKey) -> Self {
        let definition = Schedule::default();
        let spec = Arc::new(ready(&key, &definition));
        Self {
            key,
            record: records::Schedule::default(),
            definition: Arc::new(definition),
            memo: Arc::default(),
            search_attributes: Arc::default(),
            outcome: Arc::default(),
            recent: Arc::default(),
            actions: OrdMap::new(),
            backfills: OrdMap::new(),
            spec,
        }
    }

    /// The schedule id.
    pub fn schedule_id(&self) -> &str {
        &self.key.business.business_id
    }

    /// Sets the spec, action and policies.
    pub(super) fn define(&mut self, definition: Schedule) {
        self.spec = Arc::new(ready(&self.key, &definition));
        self.definition = Arc::new(definition);
    }

    /// The workflow that it starts.
    pub(super) fn action(&self) -> Option<&NewWorkflowExecutionInfo> {
        match self.definition.action.as_ref()?.action.as_ref()? {
            Action::StartWorkflow(workflow) => Some(workflow),
        }
    }

    fn policies(&self) -> SchedulePolicies {
        self.definition.policies.unwrap_or_default()
    }

    /// The effective overlap policy of an action.
    pub(super) fn overlap_policy(&self, action: &records::ScheduledAction) -> ScheduleOverlapPolicy {
        match action.overlap_policy() {
            ScheduleOverlapPolicy::Unspecified => match self.policies().overlap_policy() {
                ScheduleOverlapPolicy::Unspecified => ScheduleOverlapPolicy::Skip,
                own => own,
            },
            given => given,
        }
    }

    /// How late a start may be.
    pub(super) fn catchup_window(&self) -> Duration {
        span(self.policies().catchup_window.as_ref())
    }

    /// Whether a failed run pauses it.
    pub(super) fn pauses_on_failure(&self) -> bool {
        self.policies().pause_on_failure
    }

    /// Notes, the paused flag and remaining actions.
    pub(super) fn switches(&self) -> &perdure_proto::api::schedule::ScheduleState {
        static NONE: perdure_proto::api::schedule::ScheduleState = perdure_proto::api::schedule::ScheduleState {
            notes: String::new(),
            paused: false,
            limited_actions: false,
            remaining_actions: 0,
        };
        self.record.state.as_ref().unwrap_or(&NONE)
    }

    /// Whether the spec starts actions: the schedule is not paused and has actions remaining.
    pub(super) fn acts(&self) -> bool {
        let state = self.switches();
        !state.paused && (!state.limited_actions || state.remaining_actions > 0)
    }

    /// Buffered starts, oldest first.
    pub(super) fn waiting(&self) -> impl Iterator<Item = &Arc<records::ScheduledAction>> {
        self.actions.values().filter(|action| action.phase() == ScheduledActionPhase::Waiting)
    }

    /// The number of starts in flight.
    pub(super) fn starting(&self) -> usize {
        self.actions.values().filter(|action| action.phase() == ScheduledActionPhase::Starting).count()
    }

    /// The action that others must wait for, if any.
    pub(super) fn running(&self) -> Option<&Arc<records::ScheduledAction>> {
        self.actions.values().find(|action| match action.phase() {
            ScheduledActionPhase::Starting | ScheduledActionPhase::Running => action.followed,
            ScheduledActionPhase::Waiting | ScheduledActionPhase::Unspecified => false,
        })
    }

    /// Approximate size in bytes.
    pub fn size(&self) -> usize {
        let single = Item::SINGLE.iter().filter_map(|item| encode_item(self, &item.name()));
        let actions = self.actions.values().map(|action| action.encoded_len());
        let backfills = self.backfills.values().map(|backfill| backfill.encoded_len());
        self.record.encoded_len()
            + single.map(|item| item.len()).sum::<usize>()
            + actions.chain(backfills).sum::<usize>()
    }

    /// The names of all of its items.
    pub(super) fn items(&self) -> BTreeSet<ItemName> {
        let actions = self.actions.keys().map(|id| Item::Action.numbered(*id));
        let backfills = self.backfills.keys().map(|id| Item::Backfill.numbered(*id));
        Item::SINGLE.iter().map(|item| item.name()).chain(actions).chain(backfills).collect()
    }
}

/// Compiles the spec. The seed gives schedules with the same spec different jitter.
fn ready(key: &ExecutionKey, definition: &Schedule) -> Result<Spec, String> {
    let seed = format!("{}-{}", key.business.namespace_id, key.business.business_id);
    Spec::new(definition.spec.as_ref().unwrap_or(&ScheduleSpec::default()), seed)
}

/// The current encoding of a stored item; `None` if it is empty or absent.
pub(super) fn encode_item(state: &ScheduleState, (kind, name): &ItemName) -> Option<Bytes> {
    let whole = |message: Vec<u8>| (!message.is_empty()).then(|| Bytes::from(message));
    let is = |item: Item| *kind == item as u16;
    if is(Item::Definition) {
        whole(state.definition.encode_to_vec())
    } else if is(Item::Memo) {
        whole(state.memo.encode_to_vec())
    } else if is(Item::SearchAttributes) {
        whole(state.search_attributes.encode_to_vec())
    } else if is(Item::Outcome) {
        whole(state.outcome.encode_to_vec())
    } else if is(Item::Recent) {
        whole(state.recent.encode_to_vec())
    } else {
        let number: i64 = name.parse().ok()?;
        if is(Item::Action) {
            state.actions.get(&number).map(|action| action.encode_to_vec().into())
        } else {
            state.backfills.get(&number).map(|backfill| backfill.encode_to_vec().into())
        }
    }
}

/// Decodes a schedule from its stored record and items.
pub(super) fn decode(
    key: ExecutionKey,
    record: Bytes,
    items: Vec<(ItemName, Bytes)>,
) -> Result<ScheduleState, Damaged> {
    let mut state = ScheduleState { record: records::Schedule::decode(record)?, ..ScheduleState::empty(key) };
    for ((kind, _), bytes) in items {
        let is = |item: Item| kind == item as u16;
        if is(Item::Definition) {
            state.define(Schedule::decode(bytes)?);
        } else if is(Item::Memo) {
            state.memo = Arc::new(Memo::decode(bytes)?);
        } else if is(Item::SearchAttributes) {
            state.search_attributes = Arc::new(SearchAttributes::decode(bytes)?);
        } else if is(Item::Outcome) {
            state.outcome = Arc::new(records::ScheduleOutcome::decode(bytes)?);
        } else if is(Item::Recent) {
            state.recent = Arc::new(records::ScheduleRecent::decode(bytes)?);
        } else if is(Item::Action) {
            let action = records::ScheduledAction::decode(bytes)?;
            state.actions.insert(action.id, Arc::new(action));
        } else if is(Item::Backfill) {
            let backfill = records::ScheduleBackfill::decode(bytes)?;
            state.backfills.insert(backfill.id, Arc::new(backfill));
        } else {
            return Err(Damaged::UnknownItem(kind));
        }
    }
    Ok(state)
}

/// Converts stored nanoseconds to a timestamp.
pub(super) fn at(nanos: i64) -> Timestamp {
    Timestamp::from_nanos(nanos)
}
