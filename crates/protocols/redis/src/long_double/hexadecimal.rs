//! Hexadecimal numbers such as `0x1.8p4`, which is 24. Redis accepts them wherever it parses a float, because
//! the C library does.
//!
//! A text that is no number gives `None`.

use num_bigint::BigUint;

/// Largest exponent of a double, with the digits of a long mantissa.
const EXPONENT_MAX: i64 = 2_200;

/// The number `digits × 2^place`, without a sign.
pub(crate) struct Hexadecimal {
    pub(crate) digits: BigUint,
    pub(crate) place: i64,
}

impl Hexadecimal {
    /// Whether the text begins like a hexadecimal number. It can still be invalid.
    pub(crate) fn is_meant(text: &[u8]) -> bool {
        matches!(text, [b'0', b'x' | b'X', ..])
    }

    /// Parses `0x`, digits with at most one point, and perhaps `p` with a power of two.
    pub(crate) fn read(text: &[u8]) -> Option<Self> {
        let text = text.strip_prefix(b"0x").or_else(|| text.strip_prefix(b"0X"))?;
        let mut parts = text.splitn(2, |byte| matches!(byte, b'p' | b'P'));
        let mantissa = parts.next()?;
        let exponent = parts.next();
        let mut parts = mantissa.splitn(2, |byte| *byte == b'.');
        let whole = parts.next()?;
        let fractional = parts.next().unwrap_or_default();
        let digits = [whole, fractional].concat();
        if digits.is_empty() || !digits.iter().all(u8::is_ascii_hexdigit) {
            return None;
        }

        // Each digit after the point is four bits.
        let place = exponent.map_or(Some(0), power)? - 4 * fractional.len() as i64;
        Some(Self { digits: BigUint::parse_bytes(&digits, 16)?, place })
    }

    pub(crate) fn is_zero(&self) -> bool {
        self.digits == BigUint::ZERO
    }

    /// Returns the nearest double; a tie rounds to even.
    pub(crate) fn double(&self) -> f64 {
        let dropped = self.digits.bits().saturating_sub(64);
        // The lowest bit stands for all that were dropped, so that only the conversion rounds.
        let is_inexact = self.digits.trailing_zeros().is_some_and(|zeros| zeros < dropped);
        let top = u64::try_from(&self.digits >> dropped).expect("64 bits are left") | u64::from(is_inexact);

        let place = (self.place + dropped as i64).clamp(-EXPONENT_MAX, EXPONENT_MAX) as i32;
        // In two steps, because one power alone could be out of range.
        top as f64 * 2_f64.powi(place / 2) * 2_f64.powi(place - place / 2)
    }
}

/// Parses an exponent. Huge ones are capped: no number of digits can compensate for them.
pub(crate) fn power(text: &[u8]) -> Option<i64> {
    let (is_negative, digits) = match text {
        [b'-', text @ ..] => (true, text),
        [b'+', text @ ..] => (false, text),
        text => (false, text),
    };
    if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }

    let cap = i64::from(i32::MAX);
    let power = digits.iter().fold(0, |power: i64, digit| (10 * power + i64::from(digit - b'0')).min(cap));
    Some(if is_negative { -power } else { power })
}
