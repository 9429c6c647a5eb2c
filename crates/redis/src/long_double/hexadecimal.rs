//! Hexadecimal numbers such as `0x1.8p4`, which is 24. Redis accepts them wherever it parses a float, because the C library does.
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
    pub(crate) fn is_meant(text: &[u8]) -> bool {
        matches!(text, [b'0', b'x' | b'X', ..])
    }

    /// Parses `0x`, digits with at most one point, and perhaps `p` with a power of two.
    pub(crate) fn read(text: &[u8]) -> Option<Self> {
        let text = text.strip_prefix(b"0x").or_else(|| text.strip_prefix(b"0X"))?;
        let mut parts = text.splitn(2, |byte| matches!(byte, b'p' | b'P'));
        let (mantissa, exponent) = (parts.next()?, parts.next());
        let mut parts = mantissa.splitn(2, |byte| *byte == b'.');
        let (whole, behind) = (parts.next()?, parts.next().unwrap_or_default());
        let digits = [whole, behind].concat();
        if digits.is_empty() || !digits.iter().all(u8::is_ascii_hexdigit) {
            return None;
        }
        let place = exponent.map_or(Some(0), power)? - 4 * behind.len() as i64;
        Some(Self { digits: BigUint::parse_bytes(&digits, 16)?, place })
    }

    pub(crate) fn is_zero(&self) -> bool {
        self.digits == BigUint::ZERO
    }

    /// Returns the nearest double; a tie rounds to even.
    pub(crate) fn double(&self) -> f64 {
        let drop = self.digits.bits().saturating_sub(64);
        // The lowest bit stands for all that were dropped, so that only the conversion rounds.
        let is_cut = self.digits.trailing_zeros().is_some_and(|zeros| zeros < drop);
        let top = u64::try_from(&self.digits >> drop).expect("64 bits are left") | u64::from(is_cut);
        let place = (self.place + drop as i64).clamp(-EXPONENT_MAX, EXPONENT_MAX) as i32;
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
    let far = i64::from(i32::MAX);
    let power = digits.iter().fold(0, |power: i64, digit| (10 * power + i64::from(digit - b'0')).min(far));
    Some(if is_negative { -power } else { power })
}
