//! When a certificate counts as expiring.

use std::time::Duration;

use perdure_config::static_config::ExpirationChecks;
use perdure_kernel::Timestamp;

use crate::Certificate;

const DEFAULT_WARNING: Duration = Duration::from_secs(14 * 24 * 3600);
const DEFAULT_ERROR: Duration = Duration::from_secs(3 * 24 * 3600);

/// The windows of a short-lived certificate are its lifetime divided by these. Tools that renew certificates usually do
/// so with a half or a third left, so a quarter means that a renewal is overdue.
const WARNING_DIVISOR: u32 = 4;
const ERROR_DIVISOR: u32 = 10;

/// How near a certificate is to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// Outside both windows.
    Distant,
    /// Within the warning window.
    Near,
    /// Within the error window.
    Imminent,
    /// It has expired.
    Past,
}

/// How long before its end a certificate is reported.
#[derive(Clone, Copy, Debug, Default)]
pub struct ExpiryWindows {
    /// The warning window and the error window, where the configuration sets them.
    configured: Option<(Duration, Duration)>,
}

impl ExpiryWindows {
    /// The configured windows, or the defaults without a `checkInterval`.
    pub fn new(checks: &ExpirationChecks) -> Self {
        Self { configured: (!checks.check_interval.is_zero()).then(|| (*checks.warning_window, *checks.error_window)) }
    }

    /// Where `certificate` stands at `now`.
    pub fn expiry(&self, certificate: &Certificate, now: Timestamp) -> Expiry {
        let lifetime = certificate.until.since(certificate.from);
        let (short_warning, short_error) = (lifetime / WARNING_DIVISOR, lifetime / ERROR_DIVISOR);
        // A configured window is kept unless a fresh certificate is already within it. CAs backdate certificates, so
        // the first tenth of the lifetime counts as fresh.
        let kept = |window: Duration, short| if window < lifetime - lifetime / 10 { window } else { short };
        let (warning, error) = match self.configured {
            Some((warning, error)) => (kept(warning, short_warning), kept(error, short_error)),
            None => (DEFAULT_WARNING.min(short_warning), DEFAULT_ERROR.min(short_error)),
        };
        match certificate.until.since(now) {
            _ if certificate.has_expired(now) => Expiry::Past,
            left if left < error => Expiry::Imminent,
            left if left < warning => Expiry::Near,
            _ => Expiry::Distant,
        }
    }
}
