//! Exact sums of decimals, for positions and notionals. The result does not depend on the order of the
//! summands, because reports arrive in any order. A sum saturates instead of overflowing: it must never
//! panic.

use std::fmt;
use std::str::FromStr;

use crate::Decimal;
use crate::decimal::InvalidDecimal;
use crate::digest::Hasher;
use crate::limits::DECIMAL_SCALE_MAX;

/// Number of units of the last decimal place in 1.
const UNITS: u64 = 10_u64.pow(DECIMAL_SCALE_MAX as u32);

/// Sum of decimals. Numbers with at most [`DECIMAL_SCALE_MAX`] digits behind the point are added and
/// subtracted exactly, in any order, where a sum of floating scale would round. It has room for 10^18 of the
/// largest numbers, and saturates beyond that.
///
/// Invariant: `fraction` is less than one. So the order of the fields is that of the numbers.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Total {
    /// Whole part, rounded down.
    whole: i128,
    /// Fraction, in units of the last digit.
    fraction: u64,
}

impl Total {
    pub const ZERO: Self = Self { whole: 0, fraction: 0 };

    /// Stands for a product that is too large for a decimal: greater than any limit, and small enough to be
    /// summed.
    pub const TOO_LARGE: Self = Self { whole: 10_i128.pow(29), fraction: 0 };

    pub fn is_zero(self) -> bool {
        self == Self::ZERO
    }

    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        let fraction = self.fraction + other.fraction;
        let carry = i128::from(fraction / UNITS);
        let whole = self.whole.saturating_add(other.whole).saturating_add(carry);
        Self { whole, fraction: fraction % UNITS }
    }

    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        self.plus(other.negated())
    }

    #[must_use]
    pub fn negated(self) -> Self {
        match self.fraction {
            0 => Self { whole: self.whole.saturating_neg(), fraction: 0 },
            // -(w + f) = (-w - 1) + (1 - f). In two's complement `!w` is -w - 1, and cannot overflow.
            fraction => Self { whole: !self.whole, fraction: UNITS - fraction },
        }
    }

    #[must_use]
    pub fn absolute(self) -> Self {
        self.max(self.negated())
    }

    /// Returns the product, rounded up to the last digit; [`Total::TOO_LARGE`] with its sign if it is too
    /// large for a decimal.
    #[must_use]
    pub fn times(self, factor: Decimal) -> Self {
        if self.is_zero() {
            return Self::ZERO;
        }

        let is_negative = (self < Self::ZERO) != (factor < Decimal::ZERO);
        let too_large = if is_negative { Self::TOO_LARGE.negated() } else { Self::TOO_LARGE };
        self.decimal().times(factor).map_or(too_large, Self::from)
    }

    /// Returns the sum as a decimal, for people and for answers. A sum that is too large becomes the greatest
    /// decimal of its sign.
    pub fn decimal(self) -> Decimal {
        Decimal::join(self.whole, self.fraction)
    }

    pub(crate) fn feed(self, hasher: &mut Hasher) {
        hasher.u128(self.whole.cast_unsigned()).u64(self.fraction);
    }
}

/// Exact, or rounded up to the last digit of a sum.
impl From<Decimal> for Total {
    fn from(number: Decimal) -> Self {
        let (whole, fraction) = number.split();
        Self { whole, fraction }
    }
}

impl std::iter::Sum for Total {
    fn sum<I: Iterator<Item = Self>>(totals: I) -> Self {
        totals.fold(Self::ZERO, Self::plus)
    }
}

/// Writes every digit without trailing zeros: the text parses to the same sum.
impl fmt::Display for Total {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_negative = self.whole < 0;
        // The whole part is rounded down, so -1.5 is stored as -2 + 0.5. The digits are those of the absolute
        // value.
        let size = if is_negative { self.negated() } else { *self };
        let sign = if is_negative { "-" } else { "" };
        write!(f, "{sign}{}", size.whole)?;
        if size.fraction == 0 {
            return Ok(());
        }

        let mut digits = size.fraction;
        let mut places = DECIMAL_SCALE_MAX;
        while digits.is_multiple_of(10) {
            digits /= 10;
            places -= 1;
        }
        write!(f, ".{digits:0places$}")
    }
}

impl fmt::Debug for Total {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Parses the text that `Display` writes.
impl FromStr for Total {
    type Err = InvalidDecimal;

    fn from_str(text: &str) -> Result<Self, InvalidDecimal> {
        let digits = text.strip_prefix('-').unwrap_or(text);
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, "0"));

        let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        if !is_digits(whole) || !is_digits(fraction) {
            return Err(InvalidDecimal::Grammar);
        }
        if fraction.len() > DECIMAL_SCALE_MAX {
            return Err(InvalidDecimal::TooLong);
        }

        // Zeros on the right turn the digits into units of the last decimal place.
        let padded = format!("{fraction:0<width$}", width = DECIMAL_SCALE_MAX);
        let whole = whole.parse().map_err(|_| InvalidDecimal::TooLong)?;
        let size = Self { whole, fraction: padded.parse().map_err(|_| InvalidDecimal::TooLong)? };

        let is_negative = digits.len() < text.len();
        Ok(if is_negative { size.negated() } else { size })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn total(text: &str) -> Total {
        text.parse().unwrap()
    }

    #[test]
    fn sum_round_trips_as_text() {
        for text in ["0", "1.5", "-1.5", "-0.000000000000000001", "-7", "123456789012345678901234567890.25"] {
            assert_eq!(total(text).to_string(), text);
        }
    }

    #[test]
    fn malformed_text_is_rejected() {
        for text in ["", "-", "1.", ".5", "--1", "1.0000000000000000001"] {
            assert!(text.parse::<Total>().is_err(), "{text}");
        }
    }

    #[test]
    fn sum_saturates_without_overflow() {
        let greatest = Total { whole: i128::MAX, fraction: UNITS - 1 };
        assert!(greatest.plus(greatest) > Total::TOO_LARGE);
        assert!(greatest.negated().minus(greatest) < Total::TOO_LARGE.negated());
        assert_eq!(greatest.negated().negated(), greatest);
        assert!(greatest.decimal() > "99999999999999999999".parse().unwrap());
    }

    proptest! {
        #[test]
        fn sum_is_independent_of_order(
            numbers in prop::collection::vec((any::<i64>(), 0_usize..=DECIMAL_SCALE_MAX), 1..20),
            seed in any::<usize>(),
        ) {
            // Each number is its digits with the point `scale` places from the right.
            let texts = numbers.iter().map(|(digits, scale)| {
                let sign = if *digits < 0 { "-" } else { "" };
                let size = format!("{:019}", digits.unsigned_abs());
                let (whole, fraction) = size.split_at(size.len() - scale);
                format!("{sign}{whole}.{fraction}0")
            });
            let totals: Vec<Total> = texts.map(|text| total(text.trim_end_matches('0').trim_end_matches('.'))).collect();
            let sum = totals.iter().fold(Total::ZERO, |sum, total| sum.plus(*total));

            // The same sum in another order; zero after all are subtracted again; the same after a round trip
            // as text.
            let mut reordered = totals.clone();
            reordered.rotate_left(seed % totals.len());
            reordered.reverse();
            prop_assert_eq!(reordered.iter().fold(Total::ZERO, |sum, total| sum.plus(*total)), sum);
            prop_assert_eq!(totals.iter().fold(sum, |sum, total| sum.minus(*total)), Total::ZERO);
            prop_assert_eq!(sum.to_string().parse(), Ok(sum));
        }
    }
}
