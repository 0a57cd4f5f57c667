//! The requests that a batch sends to its targets.

use perdure_execution::{
    activity,
    batch::{OperationKind, ResetPoint, TargetRequest, UnresolvedReset},
};
use perdure_proto::{
    api::{
        batch::{BatchOperationCancelActivities, BatchOperationReset, BatchOperationSignal, BatchOperationTermination},
        common::{Header, Payloads, ResetOptions, reset_options::Target},
        workflowservice::{StartBatchOperationRequest, start_batch_operation_request::Operation},
    },
    records::BatchTarget,
};

use crate::kit::{Kit, by_query};

fn call(operation: Operation) -> TargetRequest {
    let kit = Kit::with(StartBatchOperationRequest { operation: Some(operation), ..by_query() });
    let target = BatchTarget { business_id: "w".to_owned(), run_id: "r".to_owned() };
    let call = kit.batch().call(&target, "space").unwrap();
    assert_eq!(Some(call.clone()), kit.batch().call(&target, "space"), "the same is asked again");
    call
}

#[test]
fn requests_carry_identity_and_reason() {
    let details = Some(Payloads::default());
    let identity = "me".to_owned();
    let operation = BatchOperationTermination { details: details.clone(), identity: identity.clone() };
    let TargetRequest::Terminate(request) = call(Operation::TerminationOperation(operation)) else { panic!() };
    assert_eq!((&*request.identity, &*request.reason, request.details), ("me", "why", details));
    assert_eq!(request.workflow_execution.unwrap().run_id, "r");

    let header = Some(Header::default());
    let operation =
        BatchOperationSignal { signal: "s".to_owned(), input: None, header: header.clone(), identity: String::new() };
    let TargetRequest::Signal(request) = call(Operation::SignalOperation(operation)) else { panic!() };
    assert_eq!((&*request.signal_name, request.header, &*request.identity), ("s", header, "batch-operation"));
    assert!(!request.request_id.is_empty());

    let operation = BatchOperationCancelActivities { identity, reason: "its own".to_owned() };
    let TargetRequest::Activity(input) = call(Operation::CancelActivitiesOperation(operation)) else { panic!() };
    let activity::Input::RequestCancel(request) = *input else { panic!() };
    assert_eq!((&*request.activity_id, &*request.reason), ("w", "its own"));
}

#[test]
fn a_reset_carries_its_reset_point() {
    let target = Some(Target::BuildId("b".to_owned()));
    let options = Some(ResetOptions { target, current_run_only: true, ..Default::default() });
    let operation = BatchOperationReset { options, ..Default::default() };
    let TargetRequest::Reset(reset) = call(Operation::ResetOperation(operation)) else { panic!() };
    let UnresolvedReset { request, point } = *reset;
    assert_eq!(point, ResetPoint::Build { id: "b".to_owned(), current_run_only: true });
    assert_eq!(request.reason, "why");
    assert_eq!(ResetPoint::of(&BatchOperationReset::default()), None);
}

#[test]
fn kinds_are_found_by_their_names() {
    for name in ["terminate", "update_options", "delete_activities"] {
        assert_eq!(OperationKind::from_name(name).unwrap().name(), name);
    }
    assert_eq!(OperationKind::from_name("other"), None);
}
