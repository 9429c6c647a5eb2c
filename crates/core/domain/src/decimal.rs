//! [`Decimal`]: exact decimal numbers for quantities and prices. They are never converted to floating point
//! on the way from a bot to a venue.
//!
//! A number keeps its trailing zeros, so that it is sent as it was submitted. Comparisons and the digest
//! treat `1.0` and `1.00` as equal.
//!
//! The API, the venue adapters and `wire` parse them from text. The API refuses a request with an invalid
//! number, and names the field. A result that is too large is `None` or the greatest number, as each function
//! documents.

use std::fmt;
use std::str::FromStr;

use crate::digest::Hasher;
use crate::limits::{DECIMAL_DIGITS_MAX, DECIMAL_SCALE_MAX};

/// Powers of ten by their exponent, up to [`DECIMAL_SCALE_MAX`].
const POWERS_OF_TEN: [u64; DECIMAL_SCALE_MAX + 1] = {
    let mut powers = [1; DECIMAL_SCALE_MAX + 1];
    let mut exponent = 1;
    while exponent <= DECIMAL_SCALE_MAX {
        powers[exponent] = 10 * powers[exponent - 1];
        exponent += 1;
    }
    powers
};

/// Exact decimal number. Parsed numbers have at most [`DECIMAL_DIGITS_MAX`] digits; sums and products have up
/// to 28.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Decimal(rust_decimal::Decimal);

/// Error for a text that is not a valid decimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvalidDecimal {
    /// The text is not a sequence of digits with at most one decimal point between them and an optional
    /// leading minus.
    Grammar,
    /// The number has more than [`DECIMAL_DIGITS_MAX`] digits, or more than [`DECIMAL_SCALE_MAX`] decimal
    /// places.
    TooLong,
}

impl fmt::Display for InvalidDecimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Grammar => {
                f.write_str("invalid decimal: use digits and at most one decimal point, as in 0.015")
            }
            Self::TooLong => write!(
                f,
                "too many digits: at most {DECIMAL_DIGITS_MAX} are allowed, and {DECIMAL_SCALE_MAX} decimal places"
            ),
        }
    }
}

impl std::error::Error for InvalidDecimal {}

impl Decimal {
    pub const ZERO: Self = Self(rust_decimal::Decimal::ZERO);
    pub const ONE: Self = Self(rust_decimal::Decimal::ONE);

    /// Returns the least positive number with so many decimal places: 0.01 for two.
    pub(crate) const fn unit(places: u32) -> Self {
        Self(rust_decimal::Decimal::from_parts(1, 0, 0, false, places))
    }

    pub fn is_zero(self) -> bool {
        self.0.is_zero()
    }

    pub fn is_positive(self) -> bool {
        self > Self::ZERO
    }

    /// Returns whether two numbers are equal, and have the same trailing zeros.
    pub(crate) fn is_identical_to(self, other: Self) -> bool {
        self.0.scale() == other.0.scale() && self == other
    }

    /// Parses the output of `Display`. Sums and products can have more digits than [`FromStr`] accepts.
    ///
    /// Returns [`InvalidDecimal::TooLong`] if the digits exceed 96 bits.
    pub fn exact(text: &str) -> Result<Self, InvalidDecimal> {
        digits(text)?;
        rust_decimal::Decimal::from_str_exact(text).map(Self).map_err(|_| InvalidDecimal::TooLong)
    }

    /// Adds two numbers. Returns `None` on overflow (96 bits).
    pub fn plus(self, other: Self) -> Option<Self> {
        self.0.checked_add(other.0).map(Self)
    }

    /// Adds two numbers. Returns `None` if the sum does not fit with all their decimal places.
    pub(crate) fn plus_unrounded(self, other: Self) -> Option<Self> {
        let sum = self.plus(other)?;
        if sum.is_zero() {
            return Some(Self::ZERO);
        }

        // `rust_decimal` rounds a sum that does not fit, which shows as fewer decimal places.
        (sum.0.scale() >= self.0.scale().max(other.0.scale())).then_some(sum)
    }

    /// Subtracts `other`. Returns `None` on overflow (96 bits).
    pub fn minus(self, other: Self) -> Option<Self> {
        self.0.checked_sub(other.0).map(Self)
    }

    /// Multiplies two numbers. Returns `None` if the integer part exceeds 96 bits. Decimal places that do not
    /// fit are rounded, half to even.
    pub fn times(self, other: Self) -> Option<Self> {
        self.0.checked_mul(other.0).map(Self)
    }

    /// Adds two numbers. Returns the greatest or smallest number on overflow.
    #[must_use]
    pub fn saturating_plus(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }

    /// Subtracts `other`. Returns the greatest or smallest number on overflow.
    #[must_use]
    pub fn saturating_minus(self, other: Self) -> Self {
        Self(self.0.saturating_sub(other.0))
    }

    /// Divides by `other`. Returns `None` for a division by zero and on overflow. Decimal places that do not
    /// fit are rounded, half to even.
    pub fn divided_by(self, other: Self) -> Option<Self> {
        self.0.checked_div(other.0).map(Self)
    }

    #[must_use]
    pub fn negated(self) -> Self {
        Self(-self.0)
    }

    #[must_use]
    pub fn absolute(self) -> Self {
        Self(self.0.abs())
    }

    /// Whether the number is a multiple of `step`. False unless `step` is positive.
    pub fn is_multiple_of(self, step: Self) -> bool {
        step.is_positive() && self.0.checked_rem(step.0).is_some_and(|rest| rest.is_zero())
    }

    /// Returns the multiple of `step` that is next to this number towards zero.
    #[must_use]
    pub fn rounded_down_to(self, step: Self) -> Self {
        self.saturating_minus(Self(self.0.checked_rem(step.0).unwrap_or_default()))
    }

    /// Returns `bps` basis points of the number, without trailing zeros: 10,050 bps of 100 are 100.5. Returns
    /// `None` on overflow.
    pub(crate) fn basis_points(self, bps: u64) -> Option<Self> {
        let part = self.times(Self(rust_decimal::Decimal::from_i128_with_scale(bps.into(), 4)))?;
        Some(part.shortest())
    }

    /// Returns the bound that `other` exceeds, if it is more than `bps` basis points away from this number:
    /// for 100 and 500 bps, the bounds are 95 and 105. A bound that overflows does not apply.
    pub fn bound(self, other: Self, bps: u32) -> Option<Self> {
        let bps = u64::from(bps);
        let upper = self.basis_points(10_000 + bps).filter(|upper| other > *upper);
        let lower = || 10_000_u64.checked_sub(bps).and_then(|bps| self.basis_points(bps));
        upper.or_else(|| lower().filter(|lower| other < *lower))
    }

    /// Splits the number into the next lower integer and the rest in units of 10^-18 ([`DECIMAL_SCALE_MAX`]),
    /// rounded up. Example: -1.5 gives -2 and 5 × 10^17.
    pub(crate) fn split(self) -> (i128, u64) {
        let scale = self.0.scale() as usize;
        let missing_places = DECIMAL_SCALE_MAX.checked_sub(scale);

        // Nearly all quantities and prices fit into 64 bits, whose division is much cheaper.
        let (Ok(mantissa), Some(missing_places)) = (i64::try_from(self.0.mantissa()), missing_places) else {
            return self.split_wide();
        };
        let one = POWERS_OF_TEN[scale].cast_signed();
        let rest = mantissa.rem_euclid(one).cast_unsigned();
        (mantissa.div_euclid(one).into(), rest * POWERS_OF_TEN[missing_places])
    }

    /// Does the work of [`Decimal::split`] for a number of any size.
    fn split_wide(self) -> (i128, u64) {
        // The number is `mantissa / 10^scale`. Euclidean division keeps the rest positive.
        let mantissa = self.0.mantissa();
        let scale = self.0.scale();
        let one = 10_i128.pow(scale);
        let whole = mantissa.div_euclid(one);
        let rest = mantissa.rem_euclid(one);

        // Scale the rest to 18 places. A product can have more, and is then divided, rounding up.
        let digits = DECIMAL_SCALE_MAX as u32;
        let fraction = match digits.checked_sub(scale) {
            Some(missing_places) => rest * 10_i128.pow(missing_places),
            None => (rest + 10_i128.pow(scale - digits) - 1) / 10_i128.pow(scale - digits),
        };

        let units = 10_i128.pow(digits);
        // Rounding up can give a whole unit.
        (whole + fraction / units, (fraction % units) as u64)
    }

    /// Reverses [`Decimal::split`], without trailing zeros. Returns the greatest or smallest number on
    /// overflow.
    pub(crate) fn join(whole: i128, fraction: u64) -> Self {
        // A whole part of 32 bits leaves room for every decimal place, so nothing is rounded.
        if i32::try_from(whole).is_err() {
            return Self::join_wide(whole, fraction);
        }

        let (fraction, scale) = without_trailing_zeros(fraction, DECIMAL_SCALE_MAX as u32);
        let mantissa = whole * i128::from(POWERS_OF_TEN[scale as usize]) + i128::from(fraction);
        Self(rust_decimal::Decimal::from_i128_with_scale(mantissa, scale))
    }

    /// Does the work of [`Decimal::join`] for a number of any size.
    fn join_wide(whole: i128, fraction: u64) -> Self {
        let saturated = if whole < 0 { rust_decimal::Decimal::MIN } else { rust_decimal::Decimal::MAX };
        let fraction = rust_decimal::Decimal::from_i128_with_scale(fraction.into(), DECIMAL_SCALE_MAX as u32);
        let whole = rust_decimal::Decimal::try_from_i128_with_scale(whole, 0);
        let sum = whole.ok().and_then(|whole| whole.checked_add(fraction));
        Self(sum.unwrap_or(saturated).normalize())
    }

    /// Removes trailing zeros: `1.00` becomes `1`.
    pub(crate) fn shortest(self) -> Self {
        // `normalize` divides 96 bits once for each zero, and exchanges send up to eight of them.
        let mantissa = self.0.mantissa();
        let Ok(digits) = u64::try_from(mantissa.unsigned_abs()) else { return Self(self.0.normalize()) };

        let (digits, scale) = without_trailing_zeros(digits, self.0.scale());
        Self(rust_decimal::Decimal::from_i128_with_scale(mantissa.signum() * i128::from(digits), scale))
    }

    /// Adds an optional number to a digest, so that `None` differs from zero.
    pub(crate) fn feed_option(number: Option<Self>, hasher: &mut Hasher) {
        hasher.u64(number.is_some().into());
        number.unwrap_or_default().feed(hasher);
    }

    pub(crate) fn feed(self, hasher: &mut Hasher) {
        // Equal numbers must give equal bytes, and zero has no sign.
        let number = self.shortest().0;
        hasher.u128(number.mantissa().cast_unsigned()).u64(number.scale().into());
    }
}

/// Removes the trailing zeros among the last `scale` digits. Returns the remaining digits and their scale.
fn without_trailing_zeros(mut digits: u64, mut scale: u32) -> (u64, u32) {
    // These steps add up to any number of zeros below 32, and a scale is at most 28.
    for zeros in [16_u32, 8, 4, 2, 1] {
        let power = POWERS_OF_TEN[zeros as usize];
        if zeros <= scale && digits.is_multiple_of(power) {
            digits /= power;
            scale -= zeros;
        }
    }
    (digits, scale)
}

impl FromStr for Decimal {
    type Err = InvalidDecimal;

    fn from_str(text: &str) -> Result<Self, InvalidDecimal> {
        // People leave out the zero of 0.01.
        if let Some((sign @ ("" | "-"), fraction)) = text.split_once('.') {
            return format!("{sign}0.{fraction}").parse();
        }
        let (whole, scale) = digits(text)?;
        if whole + scale > DECIMAL_DIGITS_MAX || scale > DECIMAL_SCALE_MAX {
            return Err(InvalidDecimal::TooLong);
        }
        Self::exact(text)
    }
}

/// Returns the number of digits before and after the decimal point.
fn digits(text: &str) -> Result<(usize, usize), InvalidDecimal> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = match digits.split_once('.') {
        Some((whole, fraction)) => (whole, Some(fraction)),
        None => (digits, None),
    };
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    if is_digits(whole) && fraction.is_none_or(is_digits) {
        Ok((whole.len(), fraction.map_or(0, str::len)))
    } else {
        Err(InvalidDecimal::Grammar)
    }
}

impl From<u64> for Decimal {
    fn from(number: u64) -> Self {
        Self(number.into())
    }
}

/// Formats the number as it was submitted, with trailing zeros.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decimal(text: &str) -> Decimal {
        text.parse().unwrap()
    }

    fn digest_of(number: Decimal) -> u128 {
        let mut hasher = Hasher::new("decimal");
        number.feed(&mut hasher);
        hasher.finish()
    }

    #[test]
    fn exact_reads_back_long_results() {
        // Results of arithmetic have more digits than `parse` accepts, and must still be read back.
        let long = decimal("99999999999999999999").times(decimal("99999999.9")).unwrap();
        for number in [long, long.negated(), decimal("1").divided_by(decimal("3")).unwrap()] {
            let text = number.to_string();
            assert_eq!(text.parse::<Decimal>(), Err(InvalidDecimal::TooLong), "{text}");
            assert_eq!(Decimal::exact(&text).map(|parsed| parsed.to_string()), Ok(text));
        }

        // More than 96 bits, and more than 28 decimal places.
        for text in [&"9".repeat(30), &format!("0.{}", "1".repeat(29))] {
            assert_eq!(Decimal::exact(text), Err(InvalidDecimal::TooLong), "{text}");
        }

        for text in ["", "+1", "1e3", "1_000", ".5", "1."] {
            assert_eq!(Decimal::exact(text), Err(InvalidDecimal::Grammar), "{text}");
        }
    }

    #[test]
    fn trailing_zeros_are_kept_but_not_compared() {
        assert_eq!(decimal("1.00").to_string(), "1.00");
        assert_eq!(decimal("1.00"), decimal("1.0"));
        let others = ["1.00", "1.0", "1.01"].map(decimal);
        assert_eq!(others.map(|other| other.is_identical_to(decimal("1.00"))), [true, false, false]);
        assert_eq!(digest_of(decimal("1.00")), digest_of(decimal("1")));
        assert_eq!(digest_of(decimal("-0.0")), digest_of(Decimal::ZERO));
        assert_ne!(digest_of(decimal("10")), digest_of(decimal("1")));
        assert_ne!(digest_of(decimal("-1")), digest_of(decimal("1")));
        assert_eq!(decimal("0.1").plus(decimal("0.2")), Some(decimal("0.3")));
    }

    #[test]
    fn zero_before_point_is_optional() {
        assert_eq!([".01", "-.50"].map(|text| decimal(text).to_string()), ["0.01", "-0.50"]);
    }

    #[test]
    fn invalid_numbers_are_rejected() {
        for text in ["", "-", ".", "1.", "..5", "+1", "1e3", "1,5", " 1", "1.2.3", "NaN", "٣"] {
            assert_eq!(text.parse::<Decimal>(), Err(InvalidDecimal::Grammar), "{text}");
        }
        for text in ["123456789012345678901", "0.1234567890123456789"] {
            assert_eq!(text.parse::<Decimal>(), Err(InvalidDecimal::TooLong), "{text}");
        }
        assert_eq!(decimal("99999999999999999999").to_string(), "99999999999999999999");
    }

    #[test]
    fn arithmetic_detects_overflow() {
        let greatest_parsed = decimal("99999999999999999999");
        assert_eq!(greatest_parsed.times(greatest_parsed), None);
        assert!(greatest_parsed.plus(greatest_parsed).is_some());

        // Double the number until the next sum would overflow.
        let mut sum = greatest_parsed;
        while let Some(more) = sum.plus(sum) {
            sum = more;
        }
        assert_eq!(sum.minus(sum.negated()), None);
        let saturated = sum.saturating_plus(sum);
        assert_eq!(saturated.saturating_plus(Decimal::ONE), saturated);
        assert_eq!(saturated.negated().saturating_minus(Decimal::ONE), saturated.negated());

        assert_eq!(decimal("1").divided_by(decimal("8")), Some(decimal("0.125")));
        assert_eq!(Decimal::ONE.divided_by(Decimal::ZERO), None);
    }

    #[test]
    fn join_reverses_split() {
        for text in
            ["0", "1.5", "-1.5", "-0.000000000000000001", "99999999999999999999", "12.345678901234567891"]
        {
            let (whole, fraction) = decimal(text).split();
            assert_eq!(Decimal::join(whole, fraction), decimal(text), "{text}");
        }
        assert_eq!(decimal("-1.5").split(), (-2, 500_000_000_000_000_000));

        // Products have more than the 18 places of a fraction.
        let least = decimal("0.000000000000000001");
        assert_eq!(least.times(least).unwrap().split(), (0, 0), "a product has no more than 28 digits");
        let tenth = least.times(decimal("0.1")).unwrap();
        assert_eq!((tenth.split(), tenth.negated().split()), ((0, 1), (0, 0)), "rounded up");

        assert!(Decimal::join(i128::MAX, 0) > decimal("99999999999999999999"));
        assert!(Decimal::join(i128::MIN, 0) < decimal("-99999999999999999999"));
    }

    #[test]
    fn small_numbers_split_like_wide_ones() {
        let greatest = i128::from(i64::MAX);
        for mantissa in [0, 1, 15, 1_000_000, 123_456_789_012_345_678, greatest, greatest + 1] {
            for scale in 0..=28 {
                let number = Decimal(rust_decimal::Decimal::from_i128_with_scale(mantissa, scale));
                assert_eq!(number.split(), number.split_wide(), "{number}");
                assert_eq!(number.negated().split(), number.negated().split_wide(), "-{number}");
            }
        }
    }

    /// The results are compared as bytes, because equal numbers can differ in scale and in the sign of zero.
    #[test]
    fn small_numbers_join_like_wide_ones() {
        let least = i128::from(i32::MIN);
        let greatest = i128::from(i32::MAX);
        for whole in [least - 1, least, -100, -1, 0, 1, 100, greatest, greatest + 1] {
            for power in &POWERS_OF_TEN[..DECIMAL_SCALE_MAX] {
                for fraction in [0, *power, 9 * power, POWERS_OF_TEN[DECIMAL_SCALE_MAX] - power] {
                    let expected = Decimal::join_wide(whole, fraction);
                    assert_eq!(
                        Decimal::join(whole, fraction).0.serialize(),
                        expected.0.serialize(),
                        "{expected}"
                    );
                }
            }
        }
    }

    #[test]
    fn shortest_equals_normalized_number() {
        for digits in [0, 1, 25, 1_001] {
            for zeros in 0..=24 {
                for scale in 0..=28 {
                    let size =
                        rust_decimal::Decimal::from_i128_with_scale(digits * 10_i128.pow(zeros), scale);
                    for number in [size, -size] {
                        let expected = number.normalize().serialize();
                        assert_eq!(Decimal(number).shortest().0.serialize(), expected, "{number}");
                    }
                }
            }
        }
    }

    #[test]
    fn basis_points_are_exact() {
        assert_eq!(decimal("100").basis_points(10_050), Some(decimal("100.5")));
        let long = decimal("12.345678901234567891");
        assert_eq!(long.basis_points(10_000), Some(long), "exactly");
    }

    #[test]
    fn is_multiple_of_checks_steps() {
        assert!(decimal("0.015").is_multiple_of(decimal("0.001")));
        assert!(decimal("0.0150").is_multiple_of(decimal("0.005")));
        assert!(!decimal("0.0151").is_multiple_of(decimal("0.001")));
        assert!(!decimal("1").is_multiple_of(Decimal::ZERO));
    }
}
