//! Validates time-skipping options.

use perdure_kernel::{ErrorKind, Limits, ServiceError, ServiceResult};
use perdure_proto::api::common::{FastForwardConfig, TimeSkippingConfig};

use super::invalid;

/// Rejects time skipping if it is disabled.
pub(crate) fn require_enabled(limits: &Limits) -> ServiceResult<()> {
    if limits.time_skipping {
        return Ok(());
    }
    let text = "The Time-Skipping feature is not enabled for namespace.";
    Err(ServiceError::new(ErrorKind::Unimplemented, text))
}

/// Checks a configuration and fills in its number of skips; none is fine.
pub(crate) fn check(config: Option<&mut TimeSkippingConfig>, limits: &Limits) -> ServiceResult<()> {
    let Some(config) = config else { return Ok(()) };
    require_enabled(limits)?;
    if config.max_session_skip_count <= 0 {
        config.max_session_skip_count = i32::try_from(limits.time_skips_max).unwrap_or(i32::MAX).max(1);
    }
    let Some(forward) = &config.fast_forward_config else { return Ok(()) };
    if !is_positive(forward) {
        return Err(invalid("Time skipping config invalid: fast_forward duration must be positive"));
    }
    fast_forward_id(&forward.id)?;
    if !config.enabled {
        return Err(invalid("time_skipping_config: cannot set fast_forward when enabled is false"));
    }
    Ok(())
}

/// Rejects a fast-forward without an id.
pub(crate) fn fast_forward_id(id: &str) -> ServiceResult<()> {
    if id.trim().is_empty() {
        return Err(invalid("Time skipping config invalid: fast_forward_id must be set"));
    }
    Ok(())
}

fn is_positive(forward: &FastForwardConfig) -> bool {
    const SECOND: i128 = 1_000_000_000;
    forward.duration.is_some_and(|span| i128::from(span.seconds) * SECOND + i128::from(span.nanos) > 0)
}
