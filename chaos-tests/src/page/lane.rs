//! One lane of the timeline: faults as bars and events as ticks, each with a label if it fits.

use std::collections::BTreeSet;

use super::{
    escaped,
    window::{RIGHT, TimeRange, clock},
};

/// The most rows in a lane.
const ROWS_MAX: usize = 7;

/// The most items of a lane that are placed in rows.
const PLACED_MAX: usize = 500;

/// Height of a row in pixels.
const ROW: f64 = 17.0;

/// Height of the strip of ticks for items that fit in no row.
const TICKS: f64 = 9.0;

/// Approximate width of a character.
const LETTER: f64 = 6.2;

/// The most characters in a label.
const LETTERS_MAX: usize = 64;

/// The most characters in a tooltip.
const POINTED_AT_MAX: usize = 300;

/// An item of a lane, with times in seconds. An item without an end is a point event.
#[derive(Clone, Copy, Debug)]
pub(super) struct LaneItem<'a> {
    pub(super) from: f64,
    pub(super) to: Option<f64>,
    pub(super) text: &'a str,
    /// True if it mentions the subject of a violation.
    pub(super) broken: bool,
}

/// Which labels are drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LabelMode {
    /// All that fit.
    Texts,
    /// Only those that mention the subject of a violation.
    ViolationsOnly,
}

/// A rendered lane.
pub(super) struct Lane {
    pub(super) drawn: String,
    pub(super) height: f64,
    /// The number of items whose label did not fit.
    pub(super) unwritten: usize,
}

/// The horizontal position of an item.
struct ItemLayout {
    /// The start of the bar or tick.
    from: f64,
    to: f64,
    /// Where the label starts, or where it ends if it is left of the item.
    text: f64,
    before: bool,
    /// The range that no other item may overlap.
    taken: (f64, f64),
}

/// Draws a lane at `y`.
pub(super) fn draw(name: &str, items: &[LaneItem<'_>], window: TimeRange, y: f64, writing: LabelMode) -> Lane {
    let mut seen: Vec<&LaneItem<'_>> = items.iter().filter(|item| window.shows(item.from, item.end())).collect();
    // Place the most important items first: violations, then faults.
    seen.sort_by(|a, b| (!a.broken, a.to.is_none()).cmp(&(!b.broken, b.to.is_none())).then(a.from.total_cmp(&b.from)));
    let (mut rows, mut ticks) = (Vec::<Vec<(f64, f64)>>::new(), BTreeSet::new());
    let (mut drawn, mut unwritten) = (String::new(), 0);
    for (number, item) in seen.into_iter().enumerate() {
        let text = if item.broken || writing == LabelMode::Texts { shortened(item.text) } else { String::new() };
        let placement = item.placement(text.chars().count(), window);
        match (number < PLACED_MAX).then(|| row(&mut rows, placement.taken)).flatten() {
            Some(row) => drawn.push_str(&item.drawn(&placement, &text, y + 3.0 + row as f64 * ROW)),
            None => {
                unwritten += 1;
                ticks.insert(placement.from.round() as i64);
            }
        }
    }
    let height = rows.len().max(1) as f64 * ROW + 6.0 + if ticks.is_empty() { 0.0 } else { TICKS };
    for x in ticks {
        drawn.push_str(&format!("<path class=\"tick\" d=\"M{x} {:.1}v6\"/>", y + height - TICKS));
    }
    let name = escaped(&shortened(name));
    drawn.push_str(&format!("<text class=\"name\" x=\"4\" y=\"{:.1}\">{name}</text>", y + 15.0));
    if unwritten > 0 {
        let more = format!("and {unwritten} more, see below");
        drawn.push_str(&format!("<text class=\"faint\" x=\"4\" y=\"{:.1}\">{more}</text>", y + height - 3.0));
    }
    Lane { drawn, height, unwritten }
}

/// Reserves the range in the first row where it is free, if there is one.
fn row(rows: &mut Vec<Vec<(f64, f64)>>, (from, to): (f64, f64)) -> Option<usize> {
    let free = |row: &Vec<(f64, f64)>| row.iter().all(|taken| to <= taken.0 || from >= taken.1);
    let row = rows.iter().position(free).unwrap_or(rows.len());
    if row == ROWS_MAX {
        return None;
    }
    if row == rows.len() {
        rows.push(Vec::new());
    }
    rows[row].push((from, to));
    Some(row)
}

impl LaneItem<'_> {
    fn end(&self) -> f64 {
        self.to.unwrap_or(self.from)
    }

    fn placement(&self, letters: usize, window: TimeRange) -> ItemLayout {
        let (from, to) = (window.x(self.from), window.x(self.end()));
        let long = if letters == 0 { 0.0 } else { letters as f64 * LETTER + 6.0 };
        if from + long <= RIGHT {
            return ItemLayout { from, to, text: from + 4.0, before: false, taken: (from, to.max(from + long) + 2.0) };
        }
        // Near the right edge, the label goes left of the item.
        ItemLayout { from, to, text: from - 4.0, before: true, taken: (from - long, to + 2.0) }
    }

    fn drawn(&self, placement: &ItemLayout, text: &str, y: f64) -> String {
        let (from, high, bad) = (placement.from, ROW - 3.0, if self.broken { " bad" } else { "" });
        let until = self.to.map_or_else(String::new, |to| format!(" to {}", clock(to)));
        let all: String = self.text.chars().take(POINTED_AT_MAX).collect();
        let mut drawn = format!("<g><title>{}{until}: {}</title>", clock(self.from), escaped(&all));
        if self.to.is_some() {
            let to = placement.to.max(from + 2.0);
            drawn.push_str(&format!("<path class=\"fault\" d=\"M{from:.1} {y:.1}H{to:.1}v{high}H{from:.1}\"/>"));
        }
        drawn.push_str(&format!("<path class=\"tick{bad}\" d=\"M{from:.1} {y:.1}v{high}\"/>"));
        if !text.is_empty() {
            let (x, y, text) = (placement.text, y + 11.0, escaped(text));
            let anchor = if placement.before { " text-anchor=\"end\"" } else { "" };
            drawn.push_str(&format!("<text class=\"said{bad}\" x=\"{x:.1}\" y=\"{y:.1}\"{anchor}>{text}</text>"));
        }
        drawn + "</g>"
    }
}

/// Truncates a text to a one-line label.
fn shortened(text: &str) -> String {
    let begins: String = text.chars().take(LETTERS_MAX + 1).map(|a| if a.is_whitespace() { ' ' } else { a }).collect();
    match begins.char_indices().nth(LETTERS_MAX - 1) {
        Some((last, letter)) if last + letter.len_utf8() < begins.len() => format!("{}…", &begins[..last]),
        _ => begins,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: TimeRange = TimeRange { from: 0.0, to: 60.0 };

    fn event(from: f64) -> LaneItem<'static> {
        LaneItem { from, to: None, text: "serves", broken: false }
    }

    #[test]
    fn texts_share_a_row_until_they_would_overlap() {
        let apart = draw("node-1", &[event(1.0), event(30.0)], MINUTE, 0.0, LabelMode::Texts);
        let close = draw("node-1", &[event(1.0), event(1.5)], MINUTE, 0.0, LabelMode::Texts);
        assert_eq!((apart.unwritten, close.unwritten), (0, 0));
        assert!(close.height > apart.height);
    }

    #[test]
    fn items_that_fit_in_no_row_become_ticks() {
        let mut items = vec![event(1.0); ROWS_MAX + 3];
        items.push(LaneItem { broken: true, ..event(1.0) });
        let lane = draw("node-1", &items, MINUTE, 0.0, LabelMode::Texts);
        assert_eq!(lane.unwritten, 4);
        assert!(lane.drawn.contains("and 4 more"));
        assert!(lane.drawn.contains("said bad"), "a violation is placed first");
    }

    #[test]
    fn long_texts_are_cut_between_letters() {
        assert_eq!(shortened("a\nb"), "a b");
        let (just, more) = ("ü".repeat(LETTERS_MAX), "ü".repeat(LETTERS_MAX + 1));
        assert_eq!(shortened(&just), just);
        assert_eq!(shortened(&more), "ü".repeat(LETTERS_MAX - 1) + "…");
    }
}
