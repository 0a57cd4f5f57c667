//! Traffic between lanes: one strip for each direction, darker for more bytes and blank for none.

use std::collections::BTreeMap;

use super::{LaneName, Transfer, escaped, window::TimeRange};

/// The most strips that are drawn. With more pairs than this, there is one strip for each sender.
const STRIPS_MAX: usize = 12;

/// The most cells in a strip.
const CELLS_MAX: f64 = 160.0;

/// Height of a strip in pixels.
const HIGH: f64 = 15.0;

/// The traffic in one time bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Cell {
    bytes: u64,
    failed: bool,
}

/// By sender, and by receiver unless there are too many.
type Strips<'a> = BTreeMap<(LaneName<'a>, Option<LaneName<'a>>), Vec<Cell>>;

/// Draws the strips at `y`. Returns the SVG and its height.
pub(super) fn draw(messages: &[Transfer], window: TimeRange, y: f64) -> (String, f64) {
    let step = window.step(CELLS_MAX);
    let mut strips = summed(messages, window, step, true);
    if strips.len() > STRIPS_MAX {
        strips = summed(messages, window, step, false);
    }
    let most = strips.values().flatten().map(|cell| cell.bytes).max().unwrap_or(0).max(2) as f64;
    let mut drawn = format!("<text class=\"name\" x=\"4\" y=\"{:.1}\">messages</text>", y + 12.0);
    for (number, ((from, to), cells)) in strips.iter().take(STRIPS_MAX).enumerate() {
        let y = y + (number + 1) as f64 * HIGH + 3.0;
        let (from, to) = (escaped(from.whole), to.map_or_else(|| "all".to_owned(), |to| escaped(to.whole)));
        drawn.push_str(&format!("<text class=\"faint\" x=\"4\" y=\"{:.1}\">{from} → {to}</text>", y + 10.0));
        let shades: Vec<&str> = cells.iter().map(|cell| cell.shade(most)).collect();
        let mut first = 0;
        // Merge adjacent cells of the same shade.
        for alike in shades.chunk_by(|a, b| a == b) {
            let from = window.x(window.from + first as f64 * step);
            first += alike.len();
            let to = window.x(window.from + first as f64 * step);
            if !alike[0].is_empty() {
                let (class, high) = (alike[0], HIGH - 4.0);
                drawn.push_str(&format!("<path class=\"{class}\" d=\"M{from:.1} {y:.1}H{to:.1}v{high}H{from:.1}\"/>"));
            }
        }
    }
    let count = strips.len().min(STRIPS_MAX);
    (drawn, (count + 1) as f64 * HIGH + 6.0)
}

fn summed(messages: &[Transfer], window: TimeRange, step: f64, by_receiver: bool) -> Strips<'_> {
    let count = ((window.to - window.from) / step).ceil() as usize;
    let mut strips = Strips::new();
    for message in messages {
        let to = by_receiver.then(|| LaneName::of(&message.to));
        // Keep a strip that is empty in this window, to show that there was no traffic.
        let cells = strips.entry((LaneName::of(&message.from), to)).or_insert_with(|| vec![Cell::default(); count]);
        let at = message.at.as_secs_f64();
        if window.shows(at, at)
            && let Some(cell) = cells.get_mut(((at - window.from) / step) as usize)
        {
            cell.failed |= !message.arrived;
            cell.bytes = cell.bytes.saturating_add(if message.arrived { message.bytes } else { 0 });
        }
    }
    strips
}

impl Cell {
    fn shade(self, most: f64) -> &'static str {
        if self.failed {
            return "bad";
        }
        if self.bytes == 0 {
            return "";
        }
        // The scale is logarithmic: most cells hold a hundredth of the maximum.
        match (self.bytes as f64).ln() / most.ln() {
            share if share < 0.5 => "sent few",
            share if share < 0.7 => "sent some",
            share if share < 0.85 => "sent many",
            _ => "sent",
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn message(at: u64, to: &str, bytes: u64, arrived: bool) -> Transfer {
        Transfer { at: Duration::from_secs(at), from: "node-1".to_owned(), to: to.to_owned(), bytes, arrived }
    }

    #[test]
    fn a_strip_sums_up_what_arrived() {
        let messages =
            [message(0, "b", 5, true), message(0, "b", 6, true), message(2, "b", 7, false), message(1, "c", 1, true)];
        let window = TimeRange { from: 0.0, to: 3.0 };
        let cell = |bytes, failed| Cell { bytes, failed };
        let pairs: Vec<_> = summed(&messages, window, 1.0, true).into_values().collect();
        assert_eq!(pairs[0], [cell(11, false), cell(0, false), cell(0, true)]);
        assert_eq!(pairs[1], [cell(0, false), cell(1, false), cell(0, false)]);
        let senders: Vec<_> = summed(&messages, window, 1.0, false).into_values().collect();
        assert_eq!(senders, [[cell(11, false), cell(1, false), cell(0, true)]]);
    }

    #[test]
    fn many_pairs_share_strips() {
        let names: Vec<String> = (0..20).map(|number| format!("node-{number}")).collect();
        let messages: Vec<Transfer> = names.iter().map(|to| message(0, to, 1, true)).collect();
        let (drawn, _) = draw(&messages, TimeRange { from: 0.0, to: 3.0 }, 0.0);
        assert_eq!(drawn.matches('→').count(), 1);
        assert!(drawn.contains("node-1 → all"));
    }
}
