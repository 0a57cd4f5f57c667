//! Ids and names.

use perdure_kernel::{Limits, NamespaceId, ServiceResult, random};
use perdure_proto::api::common::WorkflowExecution;
use perdure_rpc::Address;

use super::invalid;

/// Validates a workflow id with an optional run id.
pub(crate) fn execution(execution: Option<&WorkflowExecution>) -> ServiceResult<&WorkflowExecution> {
    let execution = execution.ok_or_else(|| invalid("Execution is not set on request."))?;
    workflow_and_run(&execution.workflow_id, &execution.run_id)?;
    Ok(execution)
}

/// Validates a required workflow id and an optional run id.
pub(crate) fn workflow_and_run(workflow_id: &str, run_id: &str) -> ServiceResult<()> {
    if workflow_id.is_empty() {
        return Err(invalid("WorkflowId is not set on request."));
    }
    if !run_id.is_empty() && !is_uuid(run_id) {
        return Err(invalid("Invalid RunId."));
    }
    Ok(())
}

/// The address of a run, validated with the errors of Temporal's history service.
pub(crate) fn address_of_run(namespace: &NamespaceId, workflow_id: &str, run_id: &str) -> ServiceResult<Address> {
    if workflow_id.is_empty() {
        return Err(invalid("Can't load workflow execution.  WorkflowId not set."));
    }
    if !run_id.is_empty() && !is_uuid(run_id) {
        return Err(invalid("RunId is not valid UUID."));
    }
    Ok(Address::workflow(namespace, workflow_id, run_id))
}

/// Validates the text fields of a pause or unpause request.
pub(crate) fn pause_texts(reason: &str, request_id: &str, identity: &str, limits: &Limits) -> ServiceResult<()> {
    for (field, value) in [("reason", reason), ("request id", request_id), ("identity", identity)] {
        if value.len() > limits.id_length_max {
            return Err(invalid(format!("{field} is too long.")));
        }
    }
    Ok(())
}

/// The id of a workflow that is to start.
pub(crate) fn new_workflow_id(workflow_id: &str, limits: &Limits) -> ServiceResult<()> {
    if workflow_id.is_empty() {
        return Err(invalid("WorkflowId is not set on request."));
    }
    let (length, max) = (workflow_id.len(), limits.id_length_max);
    if length > max {
        return Err(invalid(format!("WorkflowId exceeds maximum allowed length ({length}/{max})")));
    }
    Ok(())
}

/// The name of a signal to an existing workflow.
pub(crate) fn signal_name(name: &str, limits: &Limits) -> ServiceResult<()> {
    if name.is_empty() {
        return Err(invalid("SignalName is not set on request."));
    }
    if name.len() > limits.id_length_max {
        return Err(invalid("SignalName length exceeds limit."));
    }
    Ok(())
}

/// Validates a caller's identity.
pub(crate) fn identity(identity: &str, limits: &Limits) -> ServiceResult<()> {
    if identity.len() > limits.id_length_max {
        return Err(invalid("Identity length exceeds limit."));
    }
    Ok(())
}

/// Validates a request id, which deduplicates retries.
pub(crate) fn request_id(request_id: &str, limits: &Limits) -> ServiceResult<()> {
    if request_id.len() > limits.id_length_max {
        return Err(invalid("RequestId length exceeds limit."));
    }
    Ok(())
}

/// Whether `text` is a UUID in one of the forms that Temporal takes: plain, in braces, as a URN, or without
/// hyphens.
pub(crate) fn is_uuid(text: &str) -> bool {
    let plain = match text.len() {
        32 => return text.bytes().all(|byte| byte.is_ascii_hexdigit()),
        38 => text.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')),
        45 => text.split_at_checked(9).and_then(|(urn, rest)| urn.eq_ignore_ascii_case("urn:uuid:").then_some(rest)),
        _other => Some(text),
    };
    plain.is_some_and(random::is_uuid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn knows_uuids() {
        let plain = "2f1d4d1c-6a0e-4d4f-9a52-0f3f3c1f9a11";
        for good in [plain.to_owned(), format!("{{{plain}}}"), format!("URN:uuid:{plain}"), plain.replace('-', "")] {
            assert!(is_uuid(&good), "{good}");
        }
        for bad in [
            "",
            "x",
            "2f1d4d1c-6a0e-4d4f-9a52-0f3f3c1f9a1g",
            "2f1d4d1c06a0e-4d4f-9a52-0f3f3c1f9a11",
            "ééééééééééééééééée-é",
        ] {
            assert!(!is_uuid(bad), "{bad}");
        }
        assert!(!is_uuid(&"é".repeat(18)));
        assert!(!is_uuid(&format!("({plain})")));
        assert!(!is_uuid(&format!("urn:uuix:{plain}")));
    }
}
