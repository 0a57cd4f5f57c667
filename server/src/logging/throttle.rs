//! Rate-limits log lines that every request can trigger. In a database outage they would bury the line with the cause.

use std::{
    collections::HashMap,
    sync::Mutex,
    time::{Duration, Instant},
};

use perdure_runtime::lock;
use tracing::{Event, Subscriber, callsite::Identifier};
use tracing_subscriber::layer::{Context, Layer};

/// The field that opts a line in. It also shows the reader that similar lines may have been dropped.
const MARK: &str = "throttled";

/// Lines per call site within [`WINDOW`].
const LINES_MAX: u32 = 20;
const WINDOW: Duration = Duration::from_secs(60);

/// Drops lines with [`MARK`] that exceed the limit.
#[derive(Default)]
pub(super) struct Throttle {
    windows: Mutex<HashMap<Identifier, ThrottleWindow>>,
}

struct ThrottleWindow {
    began: Instant,
    lines: u32,
}

impl ThrottleWindow {
    fn admits(&mut self, now: Instant) -> bool {
        if now.duration_since(self.began) >= WINDOW {
            *self = Self { began: now, lines: 0 };
        }
        self.lines = self.lines.saturating_add(1);
        self.lines <= LINES_MAX
    }
}

// Not a per-layer filter: those keep state that becomes inconsistent when an event is dropped this late.
impl<S: Subscriber> Layer<S> for Throttle {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let place = event.metadata();
        if place.fields().field(MARK).is_none() {
            return true;
        }
        let now = Instant::now();
        lock(&self.windows).entry(place.callsite()).or_insert(ThrottleWindow { began: now, lines: 0 }).admits(now)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use tracing_subscriber::{fmt, layer::SubscriberExt};

    use super::*;

    #[test]
    fn only_marked_lines_are_left_out_and_each_place_has_its_own_bound() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lines = fmt::layer().with_writer(file.reopen().unwrap());
        tracing::subscriber::with_default(tracing_subscriber::registry().with(lines).with(Throttle::default()), || {
            for _ in 0..50 {
                tracing::warn!(throttled = true, "first");
                tracing::warn!(throttled = true, "second");
                tracing::warn_span!("span").in_scope(|| tracing::warn!("plain"));
            }
        });
        let log = std::fs::read_to_string(file.path()).unwrap();
        assert_eq!(["first", "second", "plain"].map(|word| log.matches(word).count()), [20, 20, 50]);
    }

    #[test]
    fn the_limit_resets_in_the_next_window() {
        let began = Instant::now();
        let mut window = ThrottleWindow { began, lines: LINES_MAX };
        assert!(!window.admits(began + WINDOW / 2));
        assert!(window.admits(began + WINDOW));
    }
}
