//! Counts the externally stored payloads that a history refers to, and their size.

use perdure_proto::api::{
    common::{Header, Memo, Payload, Payloads},
    failure::{Failure, failure::FailureInfo},
    history::{HistoryEvent, history_event::Attributes},
    update::{Outcome, Request, outcome},
};

/// Count and total size of external payloads, excluding search attributes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ExternalPayloadStats {
    pub(super) count: i64,
    pub(super) bytes: i64,
}

impl ExternalPayloadStats {
    /// Counts an event's external payloads.
    pub(super) fn of(event: &HistoryEvent) -> Self {
        let mut external = Self::default();
        if let Some(metadata) = &event.user_metadata {
            metadata.summary.iter().chain(&metadata.details).for_each(|payload| external.add(payload));
        }
        if let Some(attributes) = &event.attributes {
            external.add_attributes(attributes);
        }
        external
    }

    fn add(&mut self, payload: &Payload) {
        for details in &payload.external_payloads {
            self.count += 1;
            self.bytes += details.size_bytes;
        }
    }

    fn all(&mut self, payloads: Option<&Payloads>) {
        payloads.into_iter().flat_map(|payloads| &payloads.payloads).for_each(|payload| self.add(payload));
    }

    fn memo(&mut self, memo: Option<&Memo>) {
        memo.into_iter().flat_map(|memo| memo.fields.values()).for_each(|payload| self.add(payload));
    }

    fn header(&mut self, header: Option<&Header>) {
        header.into_iter().flat_map(|header| header.fields.values()).for_each(|payload| self.add(payload));
    }

    fn failure(&mut self, failure: Option<&Failure>) {
        let mut next = failure;
        while let Some(failure) = next {
            failure.encoded_attributes.iter().for_each(|payload| self.add(payload));
            match &failure.failure_info {
                Some(FailureInfo::ApplicationFailureInfo(info)) => self.all(info.details.as_ref()),
                Some(FailureInfo::TimeoutFailureInfo(info)) => self.all(info.last_heartbeat_details.as_ref()),
                Some(FailureInfo::CanceledFailureInfo(info)) => self.all(info.details.as_ref()),
                Some(FailureInfo::ResetWorkflowFailureInfo(info)) => self.all(info.last_heartbeat_details.as_ref()),
                // The other kinds have no payloads.
                _ => {}
            }
            next = failure.cause.as_deref();
        }
    }

    fn request(&mut self, request: Option<&Request>) {
        if let Some(input) = request.and_then(|request| request.input.as_ref()) {
            self.all(input.args.as_ref());
            self.header(input.header.as_ref());
        }
    }

    fn outcome(&mut self, outcome: Option<&Outcome>) {
        match outcome.and_then(|outcome| outcome.value.as_ref()) {
            Some(outcome::Value::Success(payloads)) => self.all(Some(payloads)),
            Some(outcome::Value::Failure(failure)) => self.failure(Some(failure)),
            None => {}
        }
    }

    fn add_attributes(&mut self, attributes: &Attributes) {
        match attributes {
            Attributes::WorkflowExecutionStartedEventAttributes(event) => {
                self.all(event.input.as_ref());
                self.failure(event.continued_failure.as_ref());
                self.all(event.last_completion_result.as_ref());
                self.memo(event.memo.as_ref());
                self.header(event.header.as_ref());
            }
            Attributes::WorkflowExecutionCompletedEventAttributes(event) => self.all(event.result.as_ref()),
            Attributes::WorkflowExecutionFailedEventAttributes(event) => self.failure(event.failure.as_ref()),
            Attributes::WorkflowExecutionCanceledEventAttributes(event) => self.all(event.details.as_ref()),
            Attributes::WorkflowExecutionTerminatedEventAttributes(event) => self.all(event.details.as_ref()),
            Attributes::WorkflowExecutionContinuedAsNewEventAttributes(event) => {
                self.all(event.input.as_ref());
                self.failure(event.failure.as_ref());
                self.all(event.last_completion_result.as_ref());
                self.header(event.header.as_ref());
                self.memo(event.memo.as_ref());
            }
            Attributes::WorkflowTaskFailedEventAttributes(event) => self.failure(event.failure.as_ref()),
            Attributes::ActivityTaskScheduledEventAttributes(event) => {
                self.header(event.header.as_ref());
                self.all(event.input.as_ref());
            }
            Attributes::ActivityTaskStartedEventAttributes(event) => self.failure(event.last_failure.as_ref()),
            Attributes::ActivityTaskCompletedEventAttributes(event) => self.all(event.result.as_ref()),
            Attributes::ActivityTaskFailedEventAttributes(event) => self.failure(event.failure.as_ref()),
            Attributes::ActivityTaskTimedOutEventAttributes(event) => self.failure(event.failure.as_ref()),
            Attributes::ActivityTaskCanceledEventAttributes(event) => self.all(event.details.as_ref()),
            Attributes::MarkerRecordedEventAttributes(event) => {
                event.details.values().for_each(|payloads| self.all(Some(payloads)));
                self.header(event.header.as_ref());
                self.failure(event.failure.as_ref());
            }
            Attributes::WorkflowExecutionSignaledEventAttributes(event) => {
                self.all(event.input.as_ref());
                self.header(event.header.as_ref());
            }
            Attributes::SignalExternalWorkflowExecutionInitiatedEventAttributes(event) => {
                self.all(event.input.as_ref());
                self.header(event.header.as_ref());
            }
            Attributes::WorkflowPropertiesModifiedEventAttributes(event) => self.memo(event.upserted_memo.as_ref()),
            Attributes::StartChildWorkflowExecutionInitiatedEventAttributes(event) => {
                self.all(event.input.as_ref());
                self.header(event.header.as_ref());
                self.memo(event.memo.as_ref());
            }
            Attributes::ChildWorkflowExecutionStartedEventAttributes(event) => self.header(event.header.as_ref()),
            Attributes::ChildWorkflowExecutionCompletedEventAttributes(event) => self.all(event.result.as_ref()),
            Attributes::ChildWorkflowExecutionFailedEventAttributes(event) => self.failure(event.failure.as_ref()),
            Attributes::ChildWorkflowExecutionCanceledEventAttributes(event) => self.all(event.details.as_ref()),
            Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(event) => self.request(event.request.as_ref()),
            Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(event) => {
                self.request(event.accepted_request.as_ref());
            }
            Attributes::WorkflowExecutionUpdateCompletedEventAttributes(event) => self.outcome(event.outcome.as_ref()),
            // No other event that is written carries payloads.
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use perdure_proto::api::{
        common::payload::ExternalPayloadDetails,
        failure::ApplicationFailureInfo,
        history::{
            ActivityTaskFailedEventAttributes, MarkerRecordedEventAttributes, WorkflowExecutionStartedEventAttributes,
        },
    };

    use super::*;

    fn kept_elsewhere() -> Payload {
        let details = |size_bytes| ExternalPayloadDetails { size_bytes };
        Payload { external_payloads: vec![details(1000), details(500)], ..Payload::default() }
    }

    fn counted(attributes: Attributes) -> (i64, i64) {
        let external =
            ExternalPayloadStats::of(&HistoryEvent { attributes: Some(attributes), ..HistoryEvent::default() });
        (external.count, external.bytes)
    }

    #[test]
    fn payloads_are_found_wherever_they_are() {
        let payloads = || Some(Payloads { payloads: vec![Payload::default(), kept_elsewhere()] });
        let start = WorkflowExecutionStartedEventAttributes {
            input: payloads(),
            memo: Some(Memo { fields: [("memo".to_owned(), kept_elsewhere())].into() }),
            header: Some(Header { fields: [("header".to_owned(), kept_elsewhere())].into() }),
            ..Default::default()
        };
        assert_eq!(counted(Attributes::WorkflowExecutionStartedEventAttributes(Box::new(start))), (6, 4500));

        let info = ApplicationFailureInfo { details: payloads(), ..Default::default() };
        let cause = Failure { failure_info: Some(FailureInfo::ApplicationFailureInfo(info)), ..Failure::default() };
        let failure =
            Failure { cause: Some(Box::new(cause)), encoded_attributes: Some(kept_elsewhere()), ..Failure::default() };
        let failed = ActivityTaskFailedEventAttributes { failure: Some(failure), ..Default::default() };
        assert_eq!(counted(Attributes::ActivityTaskFailedEventAttributes(failed)), (4, 3000));

        let marker = MarkerRecordedEventAttributes {
            details: [("one".to_owned(), payloads().unwrap_or_default())].into(),
            ..Default::default()
        };
        assert_eq!(counted(Attributes::MarkerRecordedEventAttributes(marker)), (2, 1500));
    }
}
