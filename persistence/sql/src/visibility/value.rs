//! Order-preserving encoding of values, short enough for an index.

use perdure_visibility::Scalar;

use crate::key::digest;

/// Maximum indexed bytes of a text. PostgreSQL limits index entries to 2,704 bytes and MySQL to 3,072, and the other
/// columns need some of that.
const TEXT_MAX: usize = 1_900;

/// Maximum bytes of a scope or an attribute name.
const NAME_MAX: usize = 300;

/// Maximum bytes of a run id used to break ties, including the terminator.
const ORDER_MAX: usize = 200;

/// The digest is hexadecimal, so that the value is still text.
const DIGEST_LEN: usize = 32;

/// Encodes a text for a column or an attribute value. A text too long for an index is stored as its prefix and a
/// digest, so equality still works. Ids are that long only if `limit.maxIDLength` was raised.
pub(crate) fn text(text: &[u8]) -> Vec<u8> {
    shortened(text, TEXT_MAX)
}

/// A scope, or the name of an attribute.
pub(crate) fn name(name: &[u8]) -> Vec<u8> {
    shortened(name, NAME_MAX)
}

fn shortened(bytes: &[u8], max: usize) -> Vec<u8> {
    if bytes.len() <= max {
        return bytes.to_vec();
    }
    let is_within_letter = |at: &usize| bytes[*at] & 0b1100_0000 == 0b1000_0000;
    let end = (0..=max - DIGEST_LEN).rev().find(|at| !is_within_letter(at)).unwrap_or(0);
    let mut short = bytes[..end].to_vec();
    short.extend(format!("{:032x}", digest(bytes)).bytes());
    short
}

/// Encodes a search attribute value. Order is preserved within a type, and each type has its own field.
pub(crate) fn attribute(value: &Scalar) -> Vec<u8> {
    const SIGN: u64 = 1 << 63;
    match value {
        Scalar::Keyword(keyword) => text(keyword.as_bytes()),
        Scalar::Int(int) => (int.cast_unsigned() ^ SIGN).to_be_bytes().to_vec(),
        Scalar::Double(double) => {
            // There are two zeros, and they are equal.
            let bits = if *double == 0.0 { 0 } else { double.to_bits() };
            let sorted = if bits & SIGN == 0 { bits | SIGN } else { !bits };
            sorted.to_be_bytes().to_vec()
        }
        Scalar::Bool(bool) => vec![u8::from(*bool)],
    }
}

/// Encodes a run id so that the bytes sort in reverse order.
pub(crate) fn run_order(run_id: &str) -> Vec<u8> {
    // The terminator is greater than any other byte, so a prefix of another id sorts last.
    run_id.bytes().take(ORDER_MAX - 1).map(|byte| !byte).chain([u8::MAX]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_compare_as_their_bytes() {
        let ints = [i64::MIN, -257, -256, -1, 0, 1, 255, 256, i64::MAX].map(Scalar::Int);
        let doubles = [f64::NEG_INFINITY, f64::MIN, -1.5, -f64::MIN_POSITIVE, 0.0, 5e-324, 1.5, 2.0, f64::INFINITY];
        let keywords = ["", "\0", "a", "a\0", "ab", "b", "é", "日本"].map(|text| Scalar::Keyword(text.to_owned()));
        let bools = [false, true].map(Scalar::Bool);
        for values in [&ints[..], &doubles.map(Scalar::Double), &keywords, &bools] {
            let bytes: Vec<Vec<u8>> = values.iter().map(attribute).collect();
            assert!(bytes.windows(2).all(|pair| pair[0] < pair[1]), "{values:?}: {bytes:?}");
        }
        assert_eq!(attribute(&Scalar::Double(-0.0)), attribute(&Scalar::Double(0.0)));
    }

    #[test]
    fn run_ids_sort_in_reverse() {
        let ids = ["", "a", "ab", "b", "b0", "日本"];
        assert!(ids.windows(2).all(|pair| run_order(pair[0]) > run_order(pair[1])));
    }

    #[test]
    fn long_texts_fit_and_stay_apart() {
        let long = "x".repeat(TEXT_MAX + 1);
        let other = format!("{}y", &long[1..]);
        assert_eq!(text(long.as_bytes()).len(), TEXT_MAX);
        assert_ne!(text(long.as_bytes()), text(other.as_bytes()));
        assert_eq!(text(&long.as_bytes()[1..]), long.as_bytes()[1..]);
        let letters = "é".repeat(TEXT_MAX);
        assert!(String::from_utf8(text(letters.as_bytes())).is_ok());
    }

    /// Stored rows are found by these values. They come from an independent implementation.
    #[test]
    fn the_short_form_of_a_long_value_never_changes() {
        assert_eq!(text(&[b'a'; 2_000]), [&[b'a'; 1_868][..], b"62dc414150ece13f274e8b58b5d7c05d"].concat());
        assert_eq!(name(&[b'a'; 301]), [&[b'a'; 268][..], b"9d81e893c6453dd44929ea42addb2e68"].concat());
    }
}
