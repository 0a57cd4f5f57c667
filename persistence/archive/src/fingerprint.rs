//! FarmHash's `Fingerprint64`, by which Temporal names archived files.

const K0: u64 = 0xc3a5_c85c_97cb_3127;
const K1: u64 = 0xb492_b66f_be98_f273;
const K2: u64 = 0x9ae1_6a3b_2f90_404f;

/// Block size for long inputs, in bytes.
const BLOCK: usize = 64;

/// The input to hash. Reads past its end return 0, but none of the cases below does that.
#[derive(Clone, Copy)]
struct HashInput<'a>(&'a [u8]);

impl HashInput<'_> {
    fn long(self, at: usize) -> u64 {
        self.0.get(at..at + 8).and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_le_bytes)
    }

    fn short(self, at: usize) -> u64 {
        self.0.get(at..at + 4).and_then(|bytes| bytes.try_into().ok()).map_or(0, u32::from_le_bytes).into()
    }

    fn byte(self, at: usize) -> u64 {
        self.0.get(at).copied().unwrap_or(0).into()
    }
}

/// The fingerprint of a text.
pub(crate) fn fingerprint(text: &str) -> u64 {
    let (text, length) = (HashInput(text.as_bytes()), text.len());
    match length {
        0..=16 => up_to_16(text, length),
        17..=32 => up_to_32(text, length),
        33..=64 => up_to_64(text, length),
        _ => longer(text, length),
    }
}

fn shift_mix(value: u64) -> u64 {
    value ^ (value >> 47)
}

fn mix(one: u64, other: u64, factor: u64) -> u64 {
    let first = shift_mix((one ^ other).wrapping_mul(factor));
    shift_mix((other ^ first).wrapping_mul(factor)).wrapping_mul(factor)
}

/// A factor that depends on the length.
fn factor(length: usize) -> u64 {
    K2.wrapping_add(length as u64 * 2)
}

fn up_to_16(text: HashInput<'_>, length: usize) -> u64 {
    if length >= 8 {
        let factor = factor(length);
        let first = text.long(0).wrapping_add(K2);
        let last = text.long(length - 8);
        let one = last.rotate_right(37).wrapping_mul(factor).wrapping_add(first);
        let other = first.rotate_right(25).wrapping_add(last).wrapping_mul(factor);
        return mix(one, other, factor);
    }
    if length >= 4 {
        return mix((length as u64).wrapping_add(text.short(0) << 3), text.short(length - 4), factor(length));
    }
    if length == 0 {
        return K2;
    }
    let one = text.byte(0).wrapping_add(text.byte(length / 2) << 8);
    let other = (length as u64).wrapping_add(text.byte(length - 1) << 2);
    shift_mix(one.wrapping_mul(K2) ^ other.wrapping_mul(K0)).wrapping_mul(K2)
}

fn up_to_32(text: HashInput<'_>, length: usize) -> u64 {
    let factor = factor(length);
    let (a, b) = (text.long(0).wrapping_mul(K1), text.long(8));
    let (c, d) = (text.long(length - 8).wrapping_mul(factor), text.long(length - 16).wrapping_mul(K2));
    let one = a.wrapping_add(b).rotate_right(43).wrapping_add(c.rotate_right(30)).wrapping_add(d);
    let other = a.wrapping_add(b.wrapping_add(K2).rotate_right(18)).wrapping_add(c);
    mix(one, other, factor)
}

fn up_to_64(text: HashInput<'_>, length: usize) -> u64 {
    let factor = factor(length);
    let (a, b) = (text.long(0).wrapping_mul(K2), text.long(8));
    let (c, d) = (text.long(length - 8).wrapping_mul(factor), text.long(length - 16).wrapping_mul(K2));
    let y = a.wrapping_add(b).rotate_right(43).wrapping_add(c.rotate_right(30)).wrapping_add(d);
    let z = mix(y, a.wrapping_add(b.wrapping_add(K2).rotate_right(18)).wrapping_add(c), factor);
    let (e, f) = (text.long(16).wrapping_mul(factor), text.long(24));
    let g = y.wrapping_add(text.long(length - 32)).wrapping_mul(factor);
    let h = z.wrapping_add(text.long(length - 24)).wrapping_mul(factor);
    let one = e.wrapping_add(f).rotate_right(43).wrapping_add(g.rotate_right(30)).wrapping_add(h);
    let other = e.wrapping_add(f.wrapping_add(a).rotate_right(18)).wrapping_add(g);
    mix(one, other, factor)
}

/// The hash state for a long input.
struct HashState {
    x: u64,
    y: u64,
    z: u64,
    v: (u64, u64),
    w: (u64, u64),
}

/// Mixes in half a block.
fn half(text: HashInput<'_>, at: usize, a: u64, b: u64) -> (u64, u64) {
    let last = text.long(at + 24);
    let a = a.wrapping_add(text.long(at));
    let b = b.wrapping_add(a).wrapping_add(last).rotate_right(21);
    let sum = a.wrapping_add(text.long(at + 8)).wrapping_add(text.long(at + 16));
    (sum.wrapping_add(last), b.wrapping_add(sum.rotate_right(44)).wrapping_add(a))
}

impl HashState {
    /// Mixes in a block. The last block uses a different factor and weight.
    fn take(&mut self, text: HashInput<'_>, at: usize, factor: u64, weight: u64) {
        let Self { x, y, z, v, w } = self;
        *x = x.wrapping_add(*y).wrapping_add(v.0).wrapping_add(text.long(at + 8)).rotate_right(37).wrapping_mul(factor);
        *y = y.wrapping_add(v.1).wrapping_add(text.long(at + 48)).rotate_right(42).wrapping_mul(factor);
        *x ^= w.1.wrapping_mul(weight);
        *y = y.wrapping_add(v.0.wrapping_mul(weight)).wrapping_add(text.long(at + 40));
        *z = z.wrapping_add(w.0).rotate_right(33).wrapping_mul(factor);
        *v = half(text, at, v.1.wrapping_mul(factor), x.wrapping_add(w.0));
        *w = half(text, at + 32, z.wrapping_add(w.1), y.wrapping_add(text.long(at + 16)));
        std::mem::swap(z, x);
    }
}

fn longer(text: HashInput<'_>, length: usize) -> u64 {
    const SEED: u64 = 81;
    let y = SEED.wrapping_mul(K1).wrapping_add(113);
    let z = shift_mix(y.wrapping_mul(K2).wrapping_add(113)).wrapping_mul(K2);
    let x = SEED.wrapping_mul(K2).wrapping_add(text.long(0));
    let mut state = HashState { x, y, z, v: (0, 0), w: (0, 0) };
    let last = length - 1;
    (0..last / BLOCK).for_each(|block| state.take(text, block * BLOCK, K1, 1));
    let factor = K1.wrapping_add((state.z & 0xff) << 1);
    state.w.0 = state.w.0.wrapping_add((last % BLOCK) as u64);
    state.v.0 = state.v.0.wrapping_add(state.w.0);
    state.w.0 = state.w.0.wrapping_add(state.v.0);
    state.take(text, length - BLOCK, factor, 9);
    let HashState { x, y, z, v, w } = state;
    let one = mix(v.0, w.0, factor).wrapping_add(shift_mix(y).wrapping_mul(K0)).wrapping_add(z);
    mix(one, mix(v.1, w.1, factor).wrapping_add(x), factor)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Values of the library that Temporal uses.
    #[test]
    fn fingerprints_match_temporal() {
        let text = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ".repeat(4);
        for (length, expected) in EXPECTED {
            assert_eq!(fingerprint(&text[..length]), expected, "{length}");
        }
    }

    const EXPECTED: [(usize, u64); 17] = [
        (0, 11160318154034397263),
        (1, 15198969275252572735),
        (3, 8347415407982900060),
        (4, 9483116683405768327),
        (7, 2092326130583504517),
        (8, 7926118692302350582),
        (16, 6105018409752412263),
        (17, 12024047538191061578),
        (32, 5309998426329684901),
        (33, 11705224861392408063),
        (36, 17272634879252420813),
        (64, 11111125404389606878),
        (65, 12074326879596325386),
        (127, 935832825011635724),
        (128, 5681380189886656196),
        (129, 3364475784301857081),
        (200, 6713477033813978336),
    ];
}
