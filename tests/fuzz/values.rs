//! Fuzzes short strings in requests and settings: schedules, durations, addresses.

use perdure_config::{Assignment, format_duration, parse_duration};
use perdure_kernel::{
    CallbackUrl, Timestamp,
    cron::{CronSchedule, cron_backoff, first_cron_backoff},
    go_duration,
};
use perdure_tests::fuzz::Fuzz;

const SCHEDULES: Fuzz<'_> = Fuzz {
    name: "schedules",
    corpus: include_str!("corpus/schedules.txt"),
    words: &[
        "*",
        "/",
        "-",
        ",",
        "?",
        " ",
        "@every ",
        "@daily",
        "CRON_TZ=",
        "TZ=Europe/Paris ",
        "JAN",
        "sun",
        "1h",
        "µs",
    ],
    message_at: None,
    steps: 10_000,
};

const VALUES: Fuzz<'_> = Fuzz {
    name: "values",
    corpus: include_str!("corpus/values.txt"),
    words: &[
        "h", "m", "ms", "µs", "d", "+", "-", ".", "://", "@", ":", "[::1]", "%", "?", "#", "={", "}", "[", "\"", "null",
    ],
    message_at: None,
    steps: 50_000,
};

#[test]
fn schedules() {
    // Half an hour before a European DST change, and the extreme timestamps.
    let instants = [0, 1_743_296_400_000_000_000, i64::MIN, i64::MAX].map(Timestamp::from_nanos);
    SCHEDULES.run(|input| {
        let text = String::from_utf8_lossy(input);
        let schedule = match CronSchedule::parse(&text) {
            Ok(schedule) => schedule,
            Err(error) => return format!("{error:?}"),
        };
        let next = instants.map(|instant| {
            let next = schedule.next_after(instant);
            assert!(next.is_none_or(|next| next > instant), "{next:?} is not after {instant:?}");
            let _ = (first_cron_backoff(&schedule, instant), cron_backoff(&schedule, instants[0], instant));
            next.is_some()
        });
        format!("{next:?}")
    });
}

#[test]
fn values() {
    VALUES.run(|input| {
        let text = String::from_utf8_lossy(input);
        let duration = parse_duration(&text);
        if let Ok(duration) = duration {
            assert_eq!(parse_duration(&format_duration(duration)), Ok(duration));
        }
        let url = CallbackUrl::parse(&text).map(|url| url.destination());
        let flag = Assignment::from_flag(&text);
        let (go, days) = (go_duration::parse(&text).is_some(), go_duration::parse_with_days(&text).is_some());
        format!("{:?} {:?} {go} {days} {:?}", duration.map(|_| ()), url.map(|_| ()), flag.map(|_| ()))
    });
}
