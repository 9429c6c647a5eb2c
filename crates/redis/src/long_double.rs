//! Extended-precision numbers of `INCRBYFLOAT` and `HINCRBYFLOAT`: the `long double` of Redis's usual machine, with a
//! mantissa of 64 bits. They are computed with integers, so every node and every machine gets the same result.
//!
//! Both commands parse two numbers, add them, and format the sum with at most 17 digits after the point. Example: the sum of 0.3
//! and 10.5e3 is 10500.29999999999999982, as in Redis. For a text that is no number, or a sum that is not finite, the client gets
//! an error and the key stays unchanged.

pub(crate) mod hexadecimal;

use std::cmp::Ordering;

use num_bigint::BigUint;

use hexadecimal::{Hexadecimal, power};

/// Digits after the point: Redis's own figure.
const FRACTION_DIGITS: usize = 17;

/// Longest text that Redis parses as a number: its own figure.
const TEXT_BYTES_MAX: usize = 5 * 1024 - 1;

/// Exponent of the lowest bit that a number can have, and one more than that of the highest.
const PLACE_MIN: i64 = -16_445;
const PLACE_END: i64 = 16_384;

/// Decimal exponent beyond which a text is certainly out of range, with a margin.
const TENS_MAX: i64 = 5_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LongDouble {
    is_negative: bool,
    size: Size,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Size {
    /// `Finite(bits, place)` is the number `bits × 2^place`.
    Finite(u64, i64),
    Infinite,
}

impl LongDouble {
    pub(crate) const ZERO: Self = Self { is_negative: false, size: Size::Finite(0, 0) };

    /// Parses a decimal or hexadecimal number or an infinity, without anything around it. Returns `None` if the number
    /// is too large or too small.
    pub(crate) fn read(text: &[u8]) -> Option<Self> {
        if text.len() > TEXT_BYTES_MAX {
            return None;
        }
        let (is_negative, text) = sign(text);
        let is_infinite = [&b"inf"[..], b"infinity"].iter().any(|word| text.eq_ignore_ascii_case(word));
        let size = match text {
            _ if is_infinite => Size::Infinite,
            text if Hexadecimal::is_meant(text) => nearest(&Hexadecimal::read(text)?)?,
            text => Decimal::read(text)?.size()?,
        };
        Some(Self { is_negative, size })
    }

    pub(crate) fn is_finite(self) -> bool {
        self.size != Size::Infinite
    }

    /// Returns the sum, or `None` if it is not finite.
    pub(crate) fn plus(self, other: Self) -> Option<Self> {
        let (Size::Finite(mine, my_place), Size::Finite(its, its_place)) = (self.size, other.size) else {
            return None;
        };
        let place = my_place.min(its_place);
        let (mine, its) =
            (BigUint::from(mine) << (my_place - place), BigUint::from(its) << (its_place - place));
        let (is_negative, sum) = match (self.is_negative == other.is_negative, mine < its) {
            (true, _) => (self.is_negative, mine + its),
            (false, true) => (other.is_negative, its - mine),
            (false, false) => (self.is_negative, mine - its),
        };
        let sum = Self { is_negative, size: rounded(&sum, place, false) };
        sum.is_finite().then_some(sum)
    }

    /// Formats the number as Redis does for people: no exponent, no trailing zeros.
    pub(crate) fn text(self) -> String {
        let Size::Finite(bits, place) = self.size else {
            return if self.is_negative { "-inf" } else { "inf" }.to_owned();
        };
        let text = match place {
            ..0 => fraction(bits, place.unsigned_abs()),
            0.. => (BigUint::from(bits) << place).to_string(),
        };
        if self.is_negative && text != "0" { format!("-{text}") } else { text }
    }
}

fn sign(text: &[u8]) -> (bool, &[u8]) {
    match text {
        [b'-', text @ ..] => (true, text),
        [b'+', text @ ..] => (false, text),
        text => (false, text),
    }
}

/// Formats `bits × 2^-below` with [`FRACTION_DIGITS`] digits after the point. A tie rounds to the even digit.
fn fraction(bits: u64, below: u64) -> String {
    let scaled = u128::from(bits) * 10_u128.pow(FRACTION_DIGITS as u32);
    let (whole, rest) = match u32::try_from(below).ok().and_then(|below| 1_u128.checked_shl(below)) {
        Some(one) => (scaled >> below, (scaled & (one - 1)).cmp(&(one >> 1))),
        None => (0, Ordering::Less),
    };
    let rounded =
        whole + u128::from(rest == Ordering::Greater || (rest == Ordering::Equal && whole % 2 == 1));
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
    fn read(text: &[u8]) -> Option<Self> {
        let mut parts = text.splitn(2, |byte| matches!(byte, b'e' | b'E'));
        let (mantissa, exponent) = (parts.next()?, parts.next());
        let mut parts = mantissa.splitn(2, |byte| *byte == b'.');
        let (whole, behind) = (parts.next()?, parts.next().unwrap_or_default());
        let digits = [whole, behind].concat();
        if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
            return None;
        }
        let tens = exponent.map_or(Some(0), power)?.saturating_sub(behind.len() as i64);
        let zeros = digits.iter().take_while(|digit| **digit == b'0').count();
        Some(Self { digits: digits[zeros..].to_vec(), tens })
    }

    /// Returns the nearest representable number; a tie rounds to even.
    fn size(&self) -> Option<Size> {
        let Self { digits, tens } = self;
        if digits.is_empty() {
            return Some(Size::Finite(0, 0));
        }
        if tens.saturating_add(digits.len() as i64).abs() > TENS_MAX {
            return None;
        }
        let power = |tens: i64| BigUint::from(10_u8).pow(tens.unsigned_abs() as u32);
        let above = BigUint::parse_bytes(digits, 10)? * power((*tens).max(0));
        let below = power((*tens).min(0));
        match divided(&above, &below) {
            Size::Finite(0, _) | Size::Infinite => None,
            size => Some(size),
        }
    }
}

/// Returns the nearest representable number; a tie rounds to even.
fn nearest(number: &Hexadecimal) -> Option<Size> {
    match rounded(&number.digits, number.place, false) {
        Size::Finite(0, _) if !number.is_zero() => None,
        Size::Infinite => None,
        size => Some(size),
    }
}

/// Returns the representable number nearest to `above / below`; a tie rounds to even.
fn divided(above: &BigUint, below: &BigUint) -> Size {
    // Two bits more than the result keeps, for rounding.
    let shift = (66 + bits(below) - bits(above)).max(0);
    let above = above << shift;
    rounded(&(&above / below), -shift, &above % below != BigUint::ZERO)
}

/// Rounds `whole × 2^place` to 64 bits. With `is_cut` the exact value is a little greater.
fn rounded(whole: &BigUint, place: i64, is_cut: bool) -> Size {
    let drop = (bits(whole) - 64).max(PLACE_MIN - place).max(0);
    let kept = u64::try_from(whole >> drop).expect("no more than 64 bits are left");
    let is_up = match rest(whole, drop.unsigned_abs()) {
        Ordering::Less => false,
        Ordering::Equal => is_cut || kept % 2 == 1,
        Ordering::Greater => true,
    };
    let (kept, place) = match kept.checked_add(is_up.into()) {
        Some(kept) => (kept, place + drop),
        None => (1 << 63, place + drop + 1),
    };
    let end = place + i64::from(64 - kept.leading_zeros());
    if kept > 0 && end > PLACE_END { Size::Infinite } else { Size::Finite(kept, place) }
}

/// Compares the lowest `drop` bits with half of the bit above them.
fn rest(whole: &BigUint, drop: u64) -> Ordering {
    match drop.checked_sub(1) {
        Some(half) if whole.bit(half) => match whole.trailing_zeros() == Some(half) {
            true => Ordering::Equal,
            false => Ordering::Greater,
        },
        _ => Ordering::Less,
    }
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
