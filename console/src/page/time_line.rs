//! An execution's timeline. Bars are positioned with SVG attributes, because the Content Security Policy forbids inline
//! styles.

use maud::{Markup, html};
use perdure_kernel::Timestamp;

use crate::{
    display,
    effects::OperationOutcome,
    spans::{Scale, TimelineSpan},
};

/// Minimum width of a bar in percent, so that short operations stay visible.
const WIDTH_MIN: f64 = 0.5;

/// Intervals on the time axis.
const MARKS: u32 = 4;

/// Renders `spans` as bars on an axis from `first` to `last`.
pub(crate) fn bars(spans: &[TimelineSpan], (first, last): (Timestamp, Timestamp), now: Timestamp) -> Markup {
    let scale = Scale::of(spans, first, last);
    html! {
        div.scale aria-hidden="true" {
            span {}
            svg.marks {
                @for mark in 0..=MARKS {
                    @let place = f64::from(mark) * 100.0 / f64::from(MARKS);
                    line x1=(percent(place)) x2=(percent(place)) y1="70%" y2="100%" {}
                    text.between[mark % MARKS > 0] x=(percent(place)) y="55%" text-anchor=(anchor(mark)) {
                        "+" (display::duration(scale.whole() * mark / MARKS))
                    }
                }
            }
            span {}
        }
        ol.spans tabindex="0" aria-label="Timeline" {
            @for span in spans { (bar(span, &scale, now)) }
        }
    }
}

fn anchor(mark: u32) -> &'static str {
    match mark {
        0 => "start",
        MARKS => "end",
        _ => "middle",
    }
}

fn percent(value: f64) -> String {
    format!("{value:.2}%")
}

fn bar(span: &TimelineSpan, scale: &Scale, now: Timestamp) -> Markup {
    let from = scale.place(span.from);
    let until = span.until.map_or(100.0, |until| scale.place(until));
    let width = (until - from).max(WIDTH_MIN);
    let from = from.min(100.0 - width);
    let is_moment = span.until == Some(span.from);
    let duration_or_age = match (span.until, span.due) {
        _ if is_moment => String::new(),
        (Some(until), _) => display::duration(until.since(span.from)),
        (None, Some(due)) if due > now => display::relative(due, now),
        (None, _) => format!("{} so far", display::duration(now.since(span.from))),
    };
    let (class, end) = match span.end {
        OperationOutcome::Open => ("open", "pending"),
        OperationOutcome::Completed => ("well", "completed"),
        OperationOutcome::Badly => ("badly", "failed"),
        OperationOutcome::GivenUp => ("given-up", "canceled"),
    };
    let attempts = if span.attempt > 1 { format!(", attempt {}", span.attempt) } else { String::new() };
    html! {
        li.(span.kind.class()).(class) {
            a href={ "#e" (span.event) } title=(span.label) { (span.label) }
            svg role="img" aria-label={ (end) (attempts) } {
                title { (span.label) ": " (end) (attempts) }
                @if is_moment {
                    circle cx=(percent(scale.place(span.from).clamp(0.8, 99.2))) cy="50%" r="5" {}
                } @else {
                    rect x=(percent(from)) y="18%" width=(percent(width)) height="64%" rx="3" {}
                }
            }
            span.took { (duration_or_age) @if span.attempt > 1 { " " span.attempts { "×" (span.attempt) } } }
        }
    }
}
