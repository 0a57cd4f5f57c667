//! When a certificate counts as expiring.

use std::time::Duration;

use perdure_config::static_config::ExpirationChecks;
use perdure_tls::{Authority, Certificate, Expiry, ExpiryWindows};

use crate::{YEAR, now};

const DAY: u64 = 24;

#[test]
fn windows_shrink_for_short_lived_certificates() {
    let hours = |hours: u64| Duration::from_secs(hours * 3600);
    let default = ExpiryWindows::new(&ExpirationChecks::default());
    let configured = ExpiryWindows::new(&ExpirationChecks {
        warning_window: hours(30 * DAY).into(),
        error_window: hours(7 * DAY).into(),
        check_interval: hours(1).into(),
        ..ExpirationChecks::default()
    });
    let any = Certificate::read_pem(&Authority::new("a", now(), YEAR).unwrap().issued().certificate).unwrap();
    for case @ (windows, lifetime, age, expected) in [
        (default, DAY, 0, Expiry::Distant),
        (default, DAY, 17, Expiry::Distant),
        (default, DAY, 19, Expiry::Near),
        (default, DAY, 22, Expiry::Imminent),
        (default, DAY, 25, Expiry::Past),
        (default, 365 * DAY, 350 * DAY, Expiry::Distant),
        (default, 365 * DAY, 352 * DAY, Expiry::Near),
        (default, 365 * DAY, 363 * DAY, Expiry::Imminent),
        (configured, 90 * DAY, 59 * DAY, Expiry::Distant),
        (configured, 90 * DAY, 61 * DAY, Expiry::Near),
        (configured, 90 * DAY, 84 * DAY, Expiry::Imminent),
        (configured, 30 * DAY + 1, 2, Expiry::Distant),
        (configured, DAY, 0, Expiry::Distant),
        (configured, DAY, 19, Expiry::Near),
    ] {
        let certificate = Certificate { until: any.from + hours(lifetime), ..any.clone() };
        assert_eq!(windows.expiry(&certificate, any.from + hours(age)), expected, "{case:?}");
    }
}
