//! Deterministic jitter, identical to Temporal's.

use std::time::Duration;

/// Seconds from the year 1 to 1970.
const YEAR_ONE: i64 = 62_135_596_800;

/// The jitter to add to `second`. Always less than `max`.
pub(super) fn of(second: i64, max: Duration, seed: &str) -> Duration {
    let max = u64::from(u32::try_from(max.as_millis()).unwrap_or(u32::MAX));
    let mut bytes = Vec::with_capacity(15 + seed.len());
    bytes.push(1);
    bytes.extend(second.saturating_add(YEAR_ONE).to_be_bytes());
    // Zero nanoseconds, and UTC.
    bytes.extend([0, 0, 0, 0, 0xff, 0xff]);
    bytes.extend(seed.as_bytes());
    Duration::from_millis((u64::from(fingerprint(&bytes)) * max) >> 32)
}

const C1: u32 = 0xcc9e_2d51;
const C2: u32 = 0x1b87_3593;
const C3: u32 = 0xe654_6b64;

/// FarmHash's 32-bit fingerprint, for inputs over 24 bytes only. The seed always contains a 36-byte namespace id.
fn fingerprint(bytes: &[u8]) -> u32 {
    let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    let word =
        |at: usize| bytes.get(at..at + 4).map_or(0, |four| u32::from_le_bytes([four[0], four[1], four[2], four[3]]));
    let from_end = |back: usize| mixed(word(bytes.len().saturating_sub(back)));
    let scaled = C1.wrapping_mul(length);
    let mut h = rotate_mix(rotate_mix(length ^ from_end(4)) ^ from_end(16));
    let mut g = rotate_mix(rotate_mix(scaled ^ from_end(8)) ^ from_end(12));
    let mut f = scaled.wrapping_add(from_end(20)).rotate_right(19).wrapping_add(113);
    for block in 0..bytes.len().saturating_sub(1) / 20 {
        let [a, b, c, d, e] = [0, 4, 8, 12, 16].map(|at| word(block * 20 + at));
        h = h.wrapping_add(a);
        g = g.wrapping_add(b);
        f = f.wrapping_add(c);
        h = murmur_step(d, h).wrapping_add(e);
        g = murmur_step(c, g).wrapping_add(a);
        f = murmur_step(b.wrapping_add(e.wrapping_mul(C1)), f).wrapping_add(d);
        f = f.wrapping_add(g);
        g = g.wrapping_add(f);
    }
    let ended = |x: u32| x.rotate_right(11).wrapping_mul(C1).rotate_right(17).wrapping_mul(C1);
    let joined = |h: u32, x: u32| rotate_mix(h.wrapping_add(x)).rotate_right(17).wrapping_mul(C1);
    joined(joined(h, ended(g)), ended(f))
}

fn mixed(x: u32) -> u32 {
    x.wrapping_mul(C1).rotate_right(17).wrapping_mul(C2)
}

fn rotate_mix(x: u32) -> u32 {
    x.rotate_right(19).wrapping_mul(5).wrapping_add(C3)
}

fn murmur_step(a: u32, h: u32) -> u32 {
    rotate_mix(h ^ mixed(a))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jitter_is_that_of_temporal() {
        let seed = "01a28512-84ae-7bb6-afd1-a04872bdacd5-jit";
        // From 2026-01-01T01:00:00Z on, every hour.
        let hours = [0, 1, 2].map(|hour| 1_767_229_200 + hour * 3600);
        let jitter = hours.map(|second| of(second, Duration::from_secs(600), seed).as_millis());
        assert_eq!(jitter, [288_356, 20_491, 326_983]);
    }
}
