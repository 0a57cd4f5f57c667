//! Value ranges, converted for queries on numeric fields.

use std::ops::Bound::{self, Excluded, Included, Unbounded};

use perdure_visibility::{Comparison, Scalar};

/// Values between two ends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ValueRange<'a> {
    pub(crate) low: Bound<&'a Scalar>,
    pub(crate) high: Bound<&'a Scalar>,
}

/// Floating-point numbers between two ends.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct DoubleRange {
    pub(crate) low: Bound<f64>,
    pub(crate) high: Bound<f64>,
}

impl<'a> ValueRange<'a> {
    /// One value.
    pub(crate) fn at(value: &'a Scalar) -> Self {
        Self { low: Included(value), high: Included(value) }
    }

    /// The range for a comparison, and whether the comparison matches its complement instead.
    pub(crate) fn of(comparison: Comparison, value: &'a Scalar) -> (Self, bool) {
        let range = match comparison {
            Comparison::Equal | Comparison::NotEqual => Self::at(value),
            Comparison::Less => Self { low: Unbounded, high: Excluded(value) },
            Comparison::LessOrEqual => Self { low: Unbounded, high: Included(value) },
            Comparison::Greater => Self { low: Excluded(value), high: Unbounded },
            Comparison::GreaterOrEqual => Self { low: Included(value), high: Unbounded },
        };
        (range, comparison == Comparison::NotEqual)
    }

    /// The first and last integer in the range. The first exceeds the last if the range has none. `None` if a bound is
    /// not a number, which makes the comparison unknown.
    pub(crate) fn integers(self) -> Option<(i128, i128)> {
        let first = match self.low {
            Unbounded => i128::MIN,
            Included(end) => ceiling(end)?,
            Excluded(end) => floor(end)?.saturating_add(1),
        };
        let last = match self.high {
            Unbounded => i128::MAX,
            Included(end) => floor(end)?,
            Excluded(end) => ceiling(end)?.saturating_sub(1),
        };
        Some((first, last))
    }

    /// The floating-point bounds that enclose exactly the same floating-point numbers. `None` if a bound is not a
    /// number.
    pub(crate) fn doubles(self) -> Option<DoubleRange> {
        // The float nearest to a bound is in the range or not, depending on which side of the bound it lies.
        let end = |end: Bound<&Scalar>, inwards: std::cmp::Ordering| {
            let (scalar, included) = match end {
                Unbounded => return Some(Unbounded),
                Included(scalar) => (scalar, true),
                Excluded(scalar) => (scalar, false),
            };
            let (nearest, is_within) = match scalar {
                Scalar::Double(double) => (*double, included),
                Scalar::Int(int) => {
                    let nearest = *int as f64;
                    let side = (nearest as i128).cmp(&i128::from(*int));
                    (nearest, if side.is_eq() { included } else { side == inwards })
                }
                Scalar::Keyword(_) | Scalar::Bool(_) => return None,
            };
            // Normalize negative zero.
            let nearest = nearest + 0.0;
            Some(if is_within { Included(nearest) } else { Excluded(nearest) })
        };
        Some(DoubleRange {
            low: end(self.low, std::cmp::Ordering::Greater)?,
            high: end(self.high, std::cmp::Ordering::Less)?,
        })
    }
}

/// The least integer that is not below the number.
fn ceiling(scalar: &Scalar) -> Option<i128> {
    whole(scalar, f64::ceil)
}

/// The greatest integer that is not above the number.
fn floor(scalar: &Scalar) -> Option<i128> {
    whole(scalar, f64::floor)
}

fn whole(scalar: &Scalar, round: fn(f64) -> f64) -> Option<i128> {
    match scalar {
        Scalar::Int(int) => Some(i128::from(*int)),
        Scalar::Bool(bool) => Some(i128::from(*bool)),
        // A value outside the 64-bit range stays outside it.
        Scalar::Double(double) => Some(round(*double) as i128),
        Scalar::Keyword(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_numbers_of_a_range() {
        use Comparison::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual};
        let (min, max) = (i128::MIN, i128::MAX);
        for (comparison, value, expected) in [
            (Equal, Scalar::Int(2), (2, 2)),
            (Equal, Scalar::Double(2.0), (2, 2)),
            (Equal, Scalar::Double(2.5), (3, 2)),
            (Less, Scalar::Double(2.5), (min, 2)),
            (Less, Scalar::Double(2.0), (min, 1)),
            (LessOrEqual, Scalar::Double(-1.5), (min, -2)),
            (Greater, Scalar::Double(-1.5), (-1, max)),
            (GreaterOrEqual, Scalar::Int(i64::MAX), (i64::MAX.into(), max)),
            (Greater, Scalar::Int(i64::MAX), (i128::from(i64::MAX) + 1, max)),
            (Less, Scalar::Bool(true), (min, 0)),
        ] {
            assert_eq!(ValueRange::of(comparison, &value).0.integers(), Some(expected), "{comparison:?} {value:?}");
        }
        assert_eq!(ValueRange::at(&Scalar::Keyword(String::new())).integers(), None);
    }

    /// 2^53 + 1 has no floating-point form: 2^53 and 2^53 + 2 lie beside it.
    #[test]
    fn floating_point_numbers_of_a_range() {
        let odd = (1_i64 << 53) + 1;
        let below = (1_i64 << 53) as f64;
        for (value, low, high) in [
            (Scalar::Int(1), Included(1.0), Included(1.0)),
            (Scalar::Double(-0.0), Included(0.0), Included(0.0)),
            (Scalar::Int(odd), Excluded(below), Included(below)),
            (Scalar::Int(odd + 2), Included(below + 4.0), Excluded(below + 4.0)),
        ] {
            let found = ValueRange::at(&value).doubles();
            assert_eq!(found, Some(DoubleRange { low, high }), "{value:?}");
        }
        assert_eq!(ValueRange::at(&Scalar::Bool(true)).doubles(), None);
    }
}
