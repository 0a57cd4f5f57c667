//! Finds the next instant whose local time matches a schedule.

use jiff::tz::TimeZone;

use super::fields::CronFields;
use super::{NANOS_PER_SECOND, whole_seconds};
use crate::Timestamp;

/// How many years after the current one are searched before a schedule counts as never firing.
const YEARS_SEARCHED: i16 = 5;

/// See [`super::CronSchedule::next_after`].
///
/// The UTC offset is constant between two zone transitions, so each such span needs only calendar arithmetic. A match
/// beyond the end of the span is discarded, and the search continues in the next span.
pub(super) fn next_after(fields: &CronFields, zone: &TimeZone, after: Timestamp) -> Option<Timestamp> {
    let mut from = jiff::Timestamp::from_second(whole_seconds(after) + 1).ok()?;
    let last_year = zone.to_datetime(from).year() + YEARS_SEARCHED;
    loop {
        let offset = zone.to_offset(from);
        let stretch_end = zone.following(from).next().map(|transition| transition.timestamp());
        if let Some(local) = fields.first_match(offset.to_datetime(from), last_year) {
            let instant = offset.to_timestamp(local).ok()?;
            if stretch_end.is_none_or(|end| instant < end) {
                return instant.as_second().checked_mul(NANOS_PER_SECOND).map(Timestamp::from_nanos);
            }
        }
        from = stretch_end.filter(|end| zone.to_datetime(*end).year() <= last_year)?;
    }
}
