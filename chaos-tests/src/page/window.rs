//! The time window of a chart, and the mapping from time to pixels.

/// Width of a chart in pixels.
pub(super) const WIDTH: f64 = 1350.0;

/// Where the time axis starts. Lane names are left of it.
pub(super) const LEFT: f64 = 130.0;

/// Where the time axis ends.
pub(super) const RIGHT: f64 = WIDTH - 12.0;

/// Height of the axis labels.
pub(super) const AXIS: f64 = 20.0;

/// The most labels on the axis.
const NAMED_MAX: f64 = 14.0;

/// Round step sizes, in seconds.
const STEPS: [f64; 18] =
    [0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 30.0, 60.0, 120.0, 300.0, 600.0, 1800.0, 3600.0];

/// A time range in seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct TimeRange {
    pub(super) from: f64,
    pub(super) to: f64,
}

impl TimeRange {
    /// The x coordinate of a time, clamped to the window.
    pub(super) fn x(self, at: f64) -> f64 {
        let share = (at - self.from) / (self.to - self.from);
        LEFT + share.clamp(0.0, 1.0) * (RIGHT - LEFT)
    }

    /// True if a time range overlaps the window.
    pub(super) fn shows(self, from: f64, to: f64) -> bool {
        from < self.to && to >= self.from
    }

    /// Splits the window into `count` equal parts.
    pub(super) fn parts(self, count: usize) -> impl Iterator<Item = Self> {
        let length = (self.to - self.from) / count as f64;
        (0..count).map(move |number| {
            let from = self.from + number as f64 * length;
            Self { from, to: from + length }
        })
    }

    /// The smallest round step that divides the window into at most `most` steps.
    pub(super) fn step(self, most: f64) -> f64 {
        let length = self.to - self.from;
        STEPS.into_iter().find(|step| length / step <= most).unwrap_or(length / most)
    }

    /// Draws the axis labels, each with a grid line.
    pub(super) fn axis(self, height: f64) -> String {
        let step = self.step(NAMED_MAX);
        let first = (self.from / step).ceil() * step;
        let instants = (0..).map(|number| first + f64::from(number) * step).take_while(|at| *at <= self.to);
        let named = |at: f64| {
            let (x, name) = (self.x(at), clock(at));
            format!(
                "<path class=\"grid\" d=\"M{x:.1} 16V{height:.1}\"/>\
                 <text class=\"faint\" x=\"{x:.1}\" y=\"11\" text-anchor=\"middle\">{name}</text>"
            )
        };
        instants.map(named).collect()
    }
}

/// Formats a time: `12.5 s`, `3:05`, `1:00:00`.
pub(super) fn clock(seconds: f64) -> String {
    if seconds < 59.995 {
        return format!("{} s", (seconds * 100.0).round() / 100.0);
    }
    let whole = seconds.round();
    let (hours, minutes, seconds) = ((whole / 3600.0).floor(), (whole / 60.0).floor() % 60.0, whole % 60.0);
    if hours > 0.0 { format!("{hours}:{minutes:02}:{seconds:02}") } else { format!("{minutes}:{seconds:02}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_formatted() {
        let instants = [0.0, 0.30000000000000004, 59.0, 59.999, 61.0, 3599.9, 3725.0];
        assert_eq!(instants.map(clock), ["0 s", "0.3 s", "59 s", "1:00", "1:01", "1:00:00", "1:02:05"]);
    }

    #[test]
    fn an_axis_has_few_labels_however_long_it_is() {
        for length in [0.1, 1.0, 59.0, 3600.0, 1e6, 1e9] {
            let named = TimeRange { from: length / 3.0, to: length }.axis(10.0).matches("<text").count();
            assert!((2..=15).contains(&named), "{length}: {named}");
        }
    }
}
