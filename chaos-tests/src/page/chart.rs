//! The load and latency charts.

use super::{
    ClientCall,
    window::{LEFT, RIGHT, TimeRange},
};

/// The most bars in a chart.
const BARS_MAX: f64 = 160.0;

/// Height of a chart in pixels.
const HIGH: f64 = 46.0;

/// Pixels between the two charts.
const BETWEEN: f64 = 12.0;

/// The bottom of the logarithmic latency axis, in seconds.
const FASTEST: f64 = 0.001;

/// The calls of one bar.
#[derive(Default)]
struct Bar {
    /// Latencies in seconds.
    took: Vec<f64>,
    failed: usize,
}

/// Draws both charts at `y`. Returns the SVG and its height.
pub(super) fn draw(calls: &[ClientCall], window: TimeRange, y: f64) -> (String, f64) {
    let step = window.step(BARS_MAX);
    let bars = bars(calls, window, step);
    let place = |number: usize| {
        let from = window.from + number as f64 * step;
        (window.x(from), (window.x(from + step) - 0.5).max(window.x(from)))
    };
    let drawn = load(&bars, place, step, y) + &latency(&bars, place, y + HIGH + BETWEEN);
    (drawn, 2.0 * HIGH + BETWEEN)
}

fn bars(calls: &[ClientCall], window: TimeRange, step: f64) -> Vec<Bar> {
    let count = ((window.to - window.from) / step).ceil() as usize;
    let mut bars: Vec<Bar> = (0..count).map(|_| Bar::default()).collect();
    for call in calls {
        let at = call.at.as_secs_f64();
        if window.shows(at, at)
            && let Some(bar) = bars.get_mut(((at - window.from) / step) as usize)
        {
            bar.took.push(call.took.as_secs_f64());
            bar.failed += usize::from(!call.ok);
        }
    }
    bars.iter_mut().for_each(|bar| bar.took.sort_by(f64::total_cmp));
    bars
}

fn load(bars: &[Bar], place: impl Fn(usize) -> (f64, f64), step: f64, y: f64) -> String {
    let most = bars.iter().map(|bar| bar.took.len()).max().unwrap_or(0).max(1) as f64;
    let mut drawn = named("calls", "per second", y) + &scale(&short(most / step), y + 8.0) + &scale("0", y + HIGH);
    let bottom = y + HIGH;
    for (number, bar) in bars.iter().enumerate() {
        let (from, to) = place(number);
        for (class, count) in [("calls", bar.took.len()), ("bad", bar.failed)] {
            if count > 0 {
                let top = bottom - count as f64 / most * HIGH;
                drawn.push_str(&format!(
                    "<path class=\"{class}\" d=\"M{from:.1} {bottom:.1}V{top:.1}H{to:.1}V{bottom:.1}\"/>"
                ));
            }
        }
    }
    drawn
}

fn latency(bars: &[Bar], place: impl Fn(usize) -> (f64, f64), y: f64) -> String {
    let slowest = bars.iter().filter_map(|bar| bar.took.last()).copied().fold(FASTEST, f64::max);
    let powers = (slowest / FASTEST).log10().ceil().max(1.0);
    let bottom = y + HIGH;
    let height = |took: f64| bottom - (took.max(FASTEST) / FASTEST).log10() / powers * HIGH;
    let top = duration(FASTEST * 10_f64.powf(powers));
    let mut drawn = named("latency", "median, slowest", y) + &scale(&top, y + 8.0) + &scale(&duration(FASTEST), bottom);
    for power in 0..=powers as u32 {
        let y = bottom - f64::from(power) / powers * HIGH;
        drawn.push_str(&format!("<path class=\"grid\" d=\"M{LEFT} {y:.1}H{RIGHT}\"/>"));
    }
    for (number, bar) in bars.iter().enumerate() {
        let ((from, to), median) = (place(number), bar.took.get(bar.took.len() / 2));
        if let (Some(slowest), Some(median)) = (bar.took.last(), median) {
            let (top, median) = (height(*slowest), height(*median) - 1.0);
            drawn.push_str(&format!(
                "<path class=\"slow\" d=\"M{from:.1} {bottom:.1}V{top:.1}H{to:.1}V{bottom:.1}\"/>\
                 <path class=\"calls\" d=\"M{from:.1} {median:.1}H{to:.1}v2.5H{from:.1}\"/>"
            ));
        }
    }
    drawn
}

fn named(name: &str, unit: &str, y: f64) -> String {
    format!(
        "<text class=\"name\" x=\"4\" y=\"{:.1}\">{name}</text><text class=\"faint\" x=\"4\" y=\"{:.1}\">{unit}</text>",
        y + 15.0,
        y + 29.0
    )
}

fn scale(value: &str, y: f64) -> String {
    format!("<text class=\"faint\" x=\"{:.1}\" y=\"{y:.1}\" text-anchor=\"end\">{value}</text>", LEFT - 5.0)
}

fn short(rate: f64) -> String {
    if rate < 10.0 { format!("{rate:.1}") } else { format!("{rate:.0}") }
}

fn duration(seconds: f64) -> String {
    if seconds < 0.999 { format!("{:.0} ms", seconds * 1000.0) } else { format!("{seconds:.0} s") }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn calls_are_bucketed_by_start_time() {
        let call = |at: f64, took: u64, ok| ClientCall {
            at: Duration::from_secs_f64(at),
            lane: String::new(),
            took: Duration::from_secs(took),
            ok,
        };
        let calls =
            [call(0.1, 3, true), call(0.9, 1, false), call(0.2, 2, true), call(2.0, 9, true), call(9.0, 1, true)];
        let bars = bars(&calls, TimeRange { from: 0.0, to: 3.0 }, 1.0);
        let bars: Vec<_> = bars.into_iter().map(|bar| (bar.took, bar.failed)).collect();
        assert_eq!(bars, [(vec![1.0, 2.0, 3.0], 1), (vec![], 0), (vec![9.0], 0)]);
    }
}
