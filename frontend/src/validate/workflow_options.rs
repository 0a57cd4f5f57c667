//! Validates option updates for an existing workflow.

use perdure_kernel::{Limits, ServiceResult, field_mask};
use perdure_proto::{FieldMask, api::workflow::WorkflowExecutionOptions};

use super::{invalid, priorities, time_skipping};

/// Validates the options and their update mask, and fills in defaults.
pub(crate) fn check(options: &mut WorkflowExecutionOptions, mask: &FieldMask, limits: &Limits) -> ServiceResult<()> {
    field_mask::check_workflow_options(mask).map_err(|why| invalid(format!("error parsing UpdateMask: {why}")))?;
    priorities::check(options.priority.as_ref())?;
    time_skipping::check(options.time_skipping_config.as_mut(), limits)
}
