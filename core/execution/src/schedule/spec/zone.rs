//! The time zone of a spec.

use jiff::tz::TimeZone;
use perdure_kernel::time_zones;

/// Loads a time zone from TZif data if given, or else by name.
pub(super) fn load(name: &str, data: &[u8]) -> Result<TimeZone, String> {
    if !data.is_empty() {
        return TimeZone::tzif(name, data).map_err(|_| "malformed time zone information".to_owned());
    }
    if matches!(name, "" | "UTC" | "Local") {
        return Ok(TimeZone::UTC);
    }
    if name.contains("..") || name.starts_with(['/', '\\']) {
        return Err("time: invalid location name".to_owned());
    }
    time_zones::time_zone(name).ok_or_else(|| format!("unknown time zone {name}"))
}
