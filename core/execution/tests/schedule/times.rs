//! Compares a spec's times with a brute-force reference that tests every second.

use std::time::Duration;

use jiff::{civil::DateTime, tz::TimeZone};
use perdure_execution::schedule::spec::{Spec, canonical};
use perdure_kernel::Timestamp;
use perdure_proto::api::schedule::{IntervalSpec, Range, ScheduleSpec, StructuredCalendarSpec};
use proptest::prelude::*;

/// The number of seconds that the reference searches.
const WINDOW: i64 = 86_400;

/// Instants near a daylight saving transition or a calendar boundary.
const EDGES: [i64; 6] =
    // New York in March and November, Lord Howe in April and October 2026, a leap day, the end of a year.
    [1_772_953_200, 1_793_509_200, 1_775_314_800, 1_791_041_400, 1_835_395_200, 1_798_761_600];

const ZONES: [&str; 5] = ["", "America/New_York", "Australia/Lord_Howe", "Asia/Kathmandu", "Europe/Dublin"];

fn field(min: i32, max: i32) -> impl Strategy<Value = Vec<Range>> {
    let range = (min..=max, min..=max, 1..=9).prop_map(|(one, other, step)| Range {
        start: one.min(other),
        end: one.max(other),
        step,
    });
    let all = Just(vec![Range { start: min, end: max, step: 1 }]);
    prop_oneof![2 => all, 3 => prop::collection::vec(range, 1..3)]
}

fn calendar() -> impl Strategy<Value = StructuredCalendarSpec> {
    let fields = (field(0, 59), field(0, 59), field(0, 23), field(1, 31), field(1, 12), field(0, 6));
    fields.prop_map(|(second, minute, hour, day_of_month, month, day_of_week)| StructuredCalendarSpec {
        second,
        minute,
        hour,
        day_of_month,
        month,
        day_of_week,
        ..Default::default()
    })
}

fn specs() -> impl Strategy<Value = ScheduleSpec> {
    let seconds = |seconds| Some(perdure_proto::Duration { seconds, nanos: 0 });
    let interval = (60_i64..200_000, 0_i64..60)
        .prop_map(move |(interval, phase)| IntervalSpec { interval: seconds(interval), phase: seconds(phase) });
    let parts = (
        prop::collection::vec(calendar(), 0..3),
        prop::collection::vec(interval, 0..2),
        prop::collection::vec(calendar(), 0..3),
        prop::sample::select(ZONES.to_vec()),
    );
    parts.prop_map(|(structured_calendar, interval, exclude_structured_calendar, zone)| ScheduleSpec {
        structured_calendar,
        interval,
        exclude_structured_calendar,
        timezone_name: zone.to_owned(),
        ..Default::default()
    })
}

fn allows(ranges: &[Range], value: i8) -> bool {
    let value = i32::from(value);
    ranges.iter().any(|range| (range.start..=range.end).contains(&value) && (value - range.start) % range.step == 0)
}

fn matches(calendar: &StructuredCalendarSpec, local: DateTime) -> bool {
    allows(&calendar.second, local.second())
        && allows(&calendar.minute, local.minute())
        && allows(&calendar.hour, local.hour())
        && allows(&calendar.day_of_month, local.day())
        && allows(&calendar.month, local.month())
        && allows(&calendar.day_of_week, local.weekday().to_sunday_zero_offset())
}

/// The first matching time after `second`, if it is within `WINDOW`.
fn slowly(spec: &ScheduleSpec, second: i64) -> Option<i64> {
    let zone = if spec.timezone_name.is_empty() { TimeZone::UTC } else { TimeZone::get(&spec.timezone_name).unwrap() };
    (second + 1..=second + WINDOW).find(|second| {
        let local = zone.to_datetime(jiff::Timestamp::from_second(*second).unwrap());
        let in_step = |interval: &IntervalSpec| {
            (second - interval.phase.unwrap().seconds).rem_euclid(interval.interval.unwrap().seconds) == 0
        };
        let named = spec.interval.iter().any(in_step)
            || spec.structured_calendar.iter().any(|calendar| matches(calendar, local));
        named && !spec.exclude_structured_calendar.iter().any(|calendar| matches(calendar, local))
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_next_time_is_the_first_second_that_matches(
        spec in specs(),
        edge in prop::sample::select(EDGES.to_vec()),
        before in 0_i64..150_000,
    ) {
        let second = edge - before;
        let ready = Spec::new(&canonical(spec.clone()).unwrap(), "seed".to_owned()).unwrap();
        let next = ready.next_after(Timestamp::from_nanos(second * 1_000_000_000 + 5));
        let next = next.unwrap().map(|due| due.at.as_nanos() / 1_000_000_000);
        match slowly(&spec, second) {
            Some(expected) => prop_assert_eq!(next, Some(expected)),
            None => prop_assert!(next.is_none_or(|next| next > second + WINDOW), "{next:?}"),
        }
    }

    #[test]
    fn jitter_keeps_the_order_and_is_always_the_same(spec in specs(), jitter in 1_i64..100_000) {
        let jittered = ScheduleSpec { jitter: Some(perdure_proto::Duration { seconds: jitter, nanos: 0 }), ..spec };
        let ready = Spec::new(&jittered, "01a28512-84ae-7bb6-afd1-a04872bdacd5-x".to_owned()).unwrap();
        let start = Timestamp::from_nanos(EDGES[0] * 1_000_000_000);
        let mut last = start;
        for _ in 0..50 {
            let Some(due) = ready.next_after(last).unwrap() else { break };
            prop_assert!(due.at > last && due.at >= due.nominal);
            prop_assert!(due.at < due.nominal + Duration::from_secs(jitter.unsigned_abs()));
            prop_assert_eq!(ready.next_after(due.nominal - Duration::from_nanos(1)).unwrap(), Some(due));
            last = due.at;
        }
    }
}

#[test]
fn what_excludes_everything_never_comes() {
    let every_second = IntervalSpec { interval: Some(perdure_proto::Duration { seconds: 1, nanos: 0 }), phase: None };
    let all = |min, max| vec![Range { start: min, end: max, step: 1 }];
    let always = StructuredCalendarSpec {
        second: all(0, 59),
        minute: all(0, 59),
        hour: all(0, 23),
        day_of_month: all(1, 31),
        month: all(1, 12),
        day_of_week: all(0, 6),
        ..Default::default()
    };
    let spec = |excluded| ScheduleSpec {
        interval: vec![every_second],
        exclude_structured_calendar: vec![excluded],
        ..Default::default()
    };
    let next = |excluded| Spec::new(&spec(excluded), String::new()).unwrap().next_after(Timestamp::from_nanos(1));
    assert_eq!(next(always.clone()), Ok(None), "up to the end of all years");
    let almost = StructuredCalendarSpec { second: all(0, 58), ..always };
    assert_eq!(next(almost).unwrap().unwrap().at, Timestamp::from_nanos(59_000_000_000));
}
