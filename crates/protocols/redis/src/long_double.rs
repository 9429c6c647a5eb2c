//! Extended-precision numbers of `INCRBYFLOAT` and `HINCRBYFLOAT`: the `long double` of Redis's usual
//! machine, with a mantissa of 64 bits. They are computed with integers, so every node and every machine gets
//! the same result.
//!
//! Both commands parse two numbers, add them, and format the sum with at most 17 digits after the point.
//! Example: the sum of 0.3 and 10.5e3 is 10500.29999999999999982, as in Redis. For a text that is no number,
//! or a sum that is not finite, the client gets an error and the key stays unchanged.

pub(crate) mod hexadecimal;

use std::cmp::Ordering;

use num_bigint::BigUint;

use hexadecimal::{Hexadecimal, power};

/// Digits after the point: Redis's own figure.
const FRACTION_DIGITS: usize = 17;

/// Longest text that Redis parses as a number: its own figure.
const TEXT_BYTES_MAX: usize = 5 * 1024 - 1;

/// Exponent of the lowest bit that a number can have, and one more than that of the highest, in the x87
/// 80-bit format.
const PLACE_MIN: i64 = -16_445;
const PLACE_END: i64 = 16_384;

/// Decimal exponent beyond which a text is certainly out of range, with a margin.
const TENS_MAX: i64 = 5_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LongDouble {
    is_negative: bool,
    magnitude: Magnitude,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Magnitude {
    /// `Finite(bits, place)` is the number `bits × 2^place`.
    Finite(u64, i64),
    Infinite,
}

impl LongDouble {
    pub(crate) const ZERO: Self = Self { is_negative: false, magnitude: Magnitude::Finite(0, 0) };

    /// Parses a decimal or hexadecimal number or an infinity, without anything around it. Returns `None` if
    /// the number is too large or too small.
    pub(crate) fn read(text: &[u8]) -> Option<Self> {
        if text.len() > TEXT_BYTES_MAX {
            return None;
        }

        let (is_negative, text) = sign(text);
        let is_infinite = [&b"inf"[..], b"infinity"].iter().any(|word| text.eq_ignore_ascii_case(word));
        let magnitude = match text {
            _ if is_infinite => Magnitude::Infinite,
            text if Hexadecimal::is_meant(text) => nearest(&Hexadecimal::read(text)?)?,
            text => Decimal::read(text)?.magnitude()?,
        };
        Some(Self { is_negative, magnitude })
    }

    pub(crate) fn is_finite(self) -> bool {
        self.magnitude != Magnitude::Infinite
    }

    /// Returns the sum, or `None` if it is not finite.
    pub(crate) fn plus(self, other: Self) -> Option<Self> {
        let Magnitude::Finite(left_bits, left_place) = self.magnitude else { return None };
        let Magnitude::Finite(right_bits, right_place) = other.magnitude else { return None };

        // At the lower exponent both are integers, so the sum is exact and is rounded only once.
        let place = left_place.min(right_place);
        let left = BigUint::from(left_bits) << (left_place - place);
        let right = BigUint::from(right_bits) << (right_place - place);

        // With different signs the greater magnitude gives the sign.
        let (is_negative, sum) = if self.is_negative == other.is_negative {
            (self.is_negative, left + right)
        } else if left < right {
            (other.is_negative, right - left)
        } else {
            (self.is_negative, left - right)
        };

        let sum = Self { is_negative, magnitude: rounded(&sum, place, false) };
        sum.is_finite().then_some(sum)
    }

    /// Formats the number as Redis does for people: no exponent, no trailing zeros.
    pub(crate) fn text(self) -> String {
        let Magnitude::Finite(bits, place) = self.magnitude else {
            return if self.is_negative { "-inf" } else { "inf" }.to_owned();
        };
        let text = match place {
            ..0 => fraction(bits, place.unsigned_abs()),
            0.. => (BigUint::from(bits) << place).to_string(),
        };

        // As in Redis, a negative number that rounds to zero has no sign.
        if self.is_negative && text != "0" { format!("-{text}") } else { text }
    }
}

/// Returns whether the text begins with `-`, and the text after its sign.
fn sign(text: &[u8]) -> (bool, &[u8]) {
    match text {
        [b'-', text @ ..] => (true, text),
        [b'+', text @ ..] => (false, text),
        text => (false, text),
    }
}

/// Formats `bits × 2^-shift` with [`FRACTION_DIGITS`] digits after the point, less its trailing zeros. A tie
/// rounds to the even digit.
fn fraction(bits: u64, shift: u64) -> String {
    // 10^17 has 57 bits, so the product has at most 121.
    let scaled = u128::from(bits) * 10_u128.pow(FRACTION_DIGITS as u32);

    // Divide by 2^shift, and compare the remainder with half of the divisor.
    let divisor = u32::try_from(shift).ok().and_then(|shift| 1_u128.checked_shl(shift));
    let (quotient, remainder_to_half) = match divisor {
        Some(divisor) => (scaled >> shift, (scaled & (divisor - 1)).cmp(&(divisor >> 1))),
        // The divisor does not fit into 128 bits, so the number rounds to 0.
        None => (0, Ordering::Less),
    };
    let rounds_up = match remainder_to_half {
        Ordering::Less => false,
        Ordering::Equal => quotient % 2 == 1,
        Ordering::Greater => true,
    };
    let rounded = quotient + u128::from(rounds_up);

    // The padding leaves at least one digit before the point.
    let digits = format!("{rounded:0width$}", width = FRACTION_DIGITS + 1);
    let (whole, fraction) = digits.split_at(digits.len() - FRACTION_DIGITS);
    format!("{whole}.{fraction}").trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// A parsed decimal number: its digits, and the power of ten of the last one.
struct Decimal {
    digits: Vec<u8>,
    tens: i64,
}

impl Decimal {
    /// Parses digits with at most one point, and perhaps `e` with a power of ten.
    fn read(text: &[u8]) -> Option<Self> {
        let mut parts = text.splitn(2, |byte| matches!(byte, b'e' | b'E'));
        let mantissa = parts.next()?;
        let exponent = parts.next();

        let mut parts = mantissa.splitn(2, |byte| *byte == b'.');
        let whole = parts.next()?;
        let fractional = parts.next().unwrap_or_default();
        let digits = [whole, fractional].concat();
        if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
            return None;
        }

        // Leading zeros are removed, so that the number of digits gives the order of magnitude.
        let tens = exponent.map_or(Some(0), power)?.saturating_sub(fractional.len() as i64);
        let zeros = digits.iter().take_while(|digit| **digit == b'0').count();
        Some(Self { digits: digits[zeros..].to_vec(), tens })
    }

    /// Returns the nearest representable number; a tie rounds to even. Returns `None` on overflow, and if a
    /// number other than 0 rounds to 0.
    fn magnitude(&self) -> Option<Magnitude> {
        let Self { digits, tens } = self;
        if digits.is_empty() {
            return Some(Magnitude::Finite(0, 0));
        }

        // This keeps a huge exponent from making the power of ten below huge too.
        if tens.saturating_add(digits.len() as i64).abs() > TENS_MAX {
            return None;
        }

        // The exact value as a fraction.
        let power_of_ten = |tens: i64| BigUint::from(10_u8).pow(tens.unsigned_abs() as u32);
        let numerator = BigUint::parse_bytes(digits, 10)? * power_of_ten((*tens).max(0));
        let denominator = power_of_ten((*tens).min(0));
        match divided(&numerator, &denominator) {
            Magnitude::Finite(0, _) | Magnitude::Infinite => None,
            magnitude => Some(magnitude),
        }
    }
}

/// Like [`Decimal::magnitude`], for a hexadecimal number.
fn nearest(number: &Hexadecimal) -> Option<Magnitude> {
    match rounded(&number.digits, number.place, false) {
        Magnitude::Finite(0, _) if !number.is_zero() => None,
        Magnitude::Infinite => None,
        magnitude => Some(magnitude),
    }
}

/// Returns the representable number nearest to `numerator / denominator`; a tie rounds to even.
fn divided(numerator: &BigUint, denominator: &BigUint) -> Magnitude {
    // The quotient gets at least 66 bits: two more than the result keeps, for rounding.
    let shift = (66 + bits(denominator) - bits(numerator)).max(0);
    let scaled = numerator << shift;
    let quotient = &scaled / denominator;
    let is_inexact = &scaled % denominator != BigUint::ZERO;
    rounded(&quotient, -shift, is_inexact)
}

/// Rounds `whole × 2^place` to 64 bits; a tie rounds to even. With `is_inexact` the exact value is a little
/// greater, so there is no tie.
fn rounded(whole: &BigUint, place: i64, is_inexact: bool) -> Magnitude {
    // Bits are dropped beyond 64, and also below `PLACE_MIN`: a subnormal number keeps fewer.
    let dropped = (bits(whole) - 64).max(PLACE_MIN - place).max(0);
    let kept = u64::try_from(whole >> dropped).expect("no more than 64 bits are left");
    let rounds_up = match compare_with_half(whole, dropped.unsigned_abs()) {
        Ordering::Less => false,
        Ordering::Equal => is_inexact || kept % 2 == 1,
        Ordering::Greater => true,
    };

    let (kept, place) = match kept.checked_add(rounds_up.into()) {
        Some(kept) => (kept, place + dropped),
        // Rounding has carried into a 65th bit: 2^64 is 2^63 at the next exponent.
        None => (1 << 63, place + dropped + 1),
    };

    // One more than the exponent of the highest bit that is set.
    let end = place + i64::from(64 - kept.leading_zeros());
    if kept > 0 && end > PLACE_END { Magnitude::Infinite } else { Magnitude::Finite(kept, place) }
}

/// Compares the lowest `dropped` bits with half of the bit above them.
fn compare_with_half(whole: &BigUint, dropped: u64) -> Ordering {
    let Some(half_bit) = dropped.checked_sub(1) else { return Ordering::Less };
    if !whole.bit(half_bit) {
        return Ordering::Less;
    }
    if whole.trailing_zeros() == Some(half_bit) { Ordering::Equal } else { Ordering::Greater }
}

fn bits(whole: &BigUint) -> i64 {
    whole.bits().cast_signed()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sums that redis-server 7.0.15 computed.
    const SUMS: &str = include_str!("long_double.txt");

    #[test]
    fn sums_match_redis() {
        for line in SUMS.lines().filter(|line| !line.starts_with('#')) {
            let [one, other, expected] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
            let read = |text: &str| LongDouble::read(text.as_bytes());
            let sum = match (read(one), read(other)) {
                (Some(one), Some(other)) => one.plus(other).map_or("infinite".to_owned(), LongDouble::text),
                _ => "none".to_owned(),
            };
            assert_eq!(sum, expected, "{one} {other}");
        }
    }
}
