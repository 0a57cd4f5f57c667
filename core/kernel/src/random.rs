//! Injectable randomness.

use crate::Timestamp;

/// A stream of random numbers. Actors hold a seeded one, so the same seed reproduces the same run.
pub trait Random {
    /// The next 64 random bits.
    fn next_u64(&mut self) -> u64;

    /// A fresh id: a version 4 UUID in its lower-case hyphenated form.
    fn uuid(&mut self) -> String {
        uuid_of((u128::from(self.next_u64()) << 64) | u128::from(self.next_u64()), 4)
    }

    /// A fresh id that begins with the time in milliseconds: a version 7 UUID.
    fn timed_uuid(&mut self, now: Timestamp) -> String {
        let millis = u128::from(u64::try_from(now.as_nanos() / 1_000_000).unwrap_or(0));
        let random = (u128::from(self.next_u64()) << 64) | u128::from(self.next_u64());
        uuid_of((millis << 80) | (random >> 48), 7)
    }

    /// A number in `0..bound`; 0 when `bound` is 0.
    fn below(&mut self, bound: u64) -> u64 {
        // Take the high half of a 128-bit product to avoid modulo bias.
        u64::try_from((u128::from(self.next_u64()) * u128::from(bound)) >> 64).unwrap_or(0)
    }
}

/// Formats `bits` as a lower-case hyphenated UUID of the given version.
fn uuid_of(bits: u128, version: u128) -> String {
    let bits = bits & !(0xf << 76) & !(0x3 << 62) | (version << 76) | (0x2 << 62);
    let hex = format!("{bits:032x}");
    format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}

/// True if `text` is a hyphenated UUID.
pub fn is_uuid(text: &str) -> bool {
    let fits = |(index, byte): (usize, u8)| match index {
        8 | 13 | 18 | 23 => byte == b'-',
        _digit => byte.is_ascii_hexdigit(),
    };
    text.len() == 36 && text.bytes().enumerate().all(fits)
}

/// SplitMix64 (Steele, Lea, Flood 2014): small, fast, seedable; not for secrets.
#[derive(Clone, Debug)]
pub struct SplitMix(u64);

impl SplitMix {
    /// A stream that is fully determined by `seed`.
    pub const fn new(seed: u64) -> Self {
        Self(seed)
    }
}

impl Random for SplitMix {
    fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uuids_are_version_4_and_repeat_by_seed() {
        let id = SplitMix::new(7).uuid();
        assert_eq!(id, SplitMix::new(7).uuid());
        assert_eq!((id.len(), &id[14..15]), (36, "4"));
        assert!("89ab".contains(&id[19..20]));
    }

    #[test]
    fn timed_uuids_are_version_7_and_in_order_of_time() {
        let mut random = SplitMix::new(7);
        let start = Timestamp::from_nanos(1_700_000_000_000_000_000);
        let ids: Vec<String> =
            (0..100).map(|n| random.timed_uuid(start + std::time::Duration::from_millis(n))).collect();
        assert!(ids.is_sorted());
        assert_eq!((ids[0].len(), &ids[0][..14], &ids[0][14..15]), (36, "018bcfe5-6800-", "7"));
        assert!(ids.iter().all(|id| "89ab".contains(&id[19..20])));
    }

    #[test]
    fn below_stays_below() {
        let mut random = SplitMix::new(1);
        assert!((0..1000).all(|_| random.below(10) < 10));
        assert_eq!(random.below(0), 0);
    }
}
