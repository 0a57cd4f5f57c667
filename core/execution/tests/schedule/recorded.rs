//! Compares specs with the responses of a Temporal server, recorded by `record.py`.

use perdure_execution::schedule::spec::{Spec, canonical};
use perdure_kernel::Timestamp;
use perdure_proto::{
    Duration,
    api::schedule::{CalendarSpec, IntervalSpec, Range, ScheduleSpec, StructuredCalendarSpec},
};
use serde_json::Value;

const RECORDED: &str = include_str!("recorded.json");

fn text(value: &Value, name: &str) -> String {
    value[name].as_str().unwrap_or_default().to_owned()
}

fn list<T>(value: &Value, name: &str, read: impl Fn(&Value) -> T) -> Vec<T> {
    value[name].as_array().map(|list| list.iter().map(read).collect()).unwrap_or_default()
}

fn number(value: &Value, name: &str) -> i32 {
    i32::try_from(value[name].as_i64().unwrap_or_default()).unwrap()
}

/// Parses a JSON duration such as `1.5s`.
fn duration(value: &Value, name: &str) -> Option<Duration> {
    let seconds = value[name].as_str()?.strip_suffix('s')?;
    let (whole, part) = seconds.split_once('.').unwrap_or((seconds, ""));
    let nanos: i32 = format!("{part:0<9}").parse().unwrap();
    let nanos = if whole.starts_with('-') { -nanos } else { nanos };
    Some(Duration { seconds: whole.parse().unwrap(), nanos })
}

fn instant(text: &str) -> Timestamp {
    Timestamp::from_rfc3339(text).unwrap()
}

fn calendar(value: &Value) -> CalendarSpec {
    CalendarSpec {
        second: text(value, "second"),
        minute: text(value, "minute"),
        hour: text(value, "hour"),
        day_of_month: text(value, "dayOfMonth"),
        month: text(value, "month"),
        year: text(value, "year"),
        day_of_week: text(value, "dayOfWeek"),
        comment: text(value, "comment"),
    }
}

fn structured(value: &Value) -> StructuredCalendarSpec {
    let ranges = |name| {
        let range = |value: &Value| Range {
            start: number(value, "start"),
            end: number(value, "end"),
            step: number(value, "step"),
        };
        list(value, name, range)
    };
    StructuredCalendarSpec {
        second: ranges("second"),
        minute: ranges("minute"),
        hour: ranges("hour"),
        day_of_month: ranges("dayOfMonth"),
        month: ranges("month"),
        year: ranges("year"),
        day_of_week: ranges("dayOfWeek"),
        comment: text(value, "comment"),
    }
}

#[expect(deprecated, reason = "clients may still send excluded calendars as texts")]
fn spec(value: &Value) -> ScheduleSpec {
    let time = |name| value[name].as_str().map(|text| instant(text).to_proto());
    ScheduleSpec {
        structured_calendar: list(value, "structuredCalendar", structured),
        cron_string: list(value, "cronString", |text| text.as_str().unwrap().to_owned()),
        calendar: list(value, "calendar", calendar),
        interval: list(value, "interval", |value| IntervalSpec {
            interval: duration(value, "interval"),
            phase: duration(value, "phase"),
        }),
        exclude_calendar: list(value, "excludeCalendar", calendar),
        exclude_structured_calendar: list(value, "excludeStructuredCalendar", structured),
        start_time: time("startTime"),
        end_time: time("endTime"),
        jitter: duration(value, "jitter"),
        timezone_name: text(value, "timezoneName"),
        // The recorded data is not valid TZif, so its exact bytes do not matter.
        timezone_data: text(value, "timezoneData").into(),
    }
}

#[test]
fn specs_mean_what_they_do_for_temporal() {
    let recorded: Value = serde_json::from_str(RECORDED).unwrap();
    let mut wrong = Vec::new();
    for answer in recorded["answers"].as_array().unwrap() {
        let asked = &answer["spec"];
        let ours = canonical(spec(asked));
        if let Some(error) = answer["error"].as_str() {
            let ours = ours.map_err(|problem| format!("Invalid schedule spec: {problem}"));
            if ours.as_ref().err().map(String::as_str) != Some(error) {
                wrong.push(format!("{asked}\n  theirs: {error}\n  ours:   {ours:?}"));
            }
            continue;
        }
        let ours = match ours {
            Ok(ours) => ours,
            Err(problem) => {
                wrong.push(format!("{asked}\n  ours: {problem}"));
                continue;
            }
        };
        let theirs = spec(&answer["canonical"]);
        if ours != theirs {
            wrong.push(format!("{asked}\n  theirs: {theirs:?}\n  ours:   {ours:?}"));
        }
        assert_eq!(canonical(ours.clone()).unwrap(), ours, "the canonical form is its own");
        let seed = format!("{}-{}", recorded["namespace_id"].as_str().unwrap(), answer["schedule"].as_str().unwrap());
        let ready = Spec::new(&ours, seed).unwrap();
        for window in answer["times"].as_array().unwrap() {
            let from = instant(window["from"].as_str().unwrap());
            let days = window["days"].as_u64().unwrap();
            let times = ready.between(from, from + std::time::Duration::from_secs(days * 86_400)).unwrap();
            let theirs: Vec<Timestamp> = list(window, "times", |time| instant(time.as_str().unwrap()));
            let count = usize::try_from(window["count"].as_u64().unwrap()).unwrap();
            if times.len() != count || !times.starts_with(&theirs) {
                wrong.push(format!("{asked} {window}\n  ours: {} {:?}", times.len(), &times[..times.len().min(12)]));
            }
        }
    }
    assert!(wrong.is_empty(), "{} differ:\n{}", wrong.len(), wrong.join("\n"));
}
