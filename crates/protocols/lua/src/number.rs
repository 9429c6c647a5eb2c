//! Formats and truncates numbers like Lua 5.1 and Redis. Both use C's `%g`, which Rust does not have: with 14
//! digits for `tostring` and `..`, with 17 for arguments of commands. Example: 0.1 is `0.1` in a string and
//! `0.10000000000000001` as an argument.

/// Digits of `tostring`, `..` and JSON, as in Lua. An integer with more digits loses its last ones.
pub(crate) const TEXT_DIGITS: usize = 14;

/// Digits of an argument of `redis.call`: enough to read back the same number.
pub(crate) const ARGUMENT_DIGITS: usize = 17;

/// Formats a number with 17 digits, as in arguments of commands and in Redis's replies.
pub fn number_text(number: f64) -> String {
    format(number, ARGUMENT_DIGITS)
}

/// Formats a number with 14 digits, like `tostring` and `..`.
pub fn printed_number(number: f64) -> String {
    format(number, TEXT_DIGITS)
}

/// Formats a number like C's `%.{digits}g`.
pub(crate) fn format(number: f64, digits: usize) -> String {
    if number.is_nan() {
        // glibc prints the sign, and 0/0 has one.
        return if number.is_sign_negative() { "-nan".into() } else { "nan".into() };
    }
    if number.is_infinite() {
        return if number < 0.0 { "-inf".into() } else { "inf".into() };
    }

    // C uses the exponent after rounding: 9.9995 in three digits is 1.00e+01.
    let scientific = format!("{number:.*e}", digits - 1);
    let (mantissa, exponent) = scientific.split_once('e').expect("Rust prints an exponent");
    let exponent: i32 = exponent.parse().expect("Rust prints the exponent as an integer");

    // The rule of `%g`: scientific notation below 0.0001, and if the integer part alone needs more than
    // `digits`.
    let exponent_max = i32::try_from(digits).expect("digits are few") - 1;
    if exponent < -4 || exponent > exponent_max {
        let sign = if exponent < 0 { '-' } else { '+' };
        return format!("{}e{sign}{:02}", without_trailing_zeros(mantissa), exponent.unsigned_abs());
    }

    let decimals = usize::try_from(exponent_max - exponent).expect("the exponent is at most the last digit");
    without_trailing_zeros(&format!("{number:.decimals$}")).to_owned()
}

/// Removes the zeros at the end of a fraction, and the point if no digit follows it: `1.50` is `1.5`, `2.00`
/// is `2`.
fn without_trailing_zeros(text: &str) -> &str {
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text }
}

/// 2^63, the first number above the range of `i64`. The lower bound, -2^63, is in the range and needs no
/// check.
const TWO_TO_THE_63: f64 = 9_223_372_036_854_775_808.0;

/// Converts a number to the integer of a reply, like the processors that Redis runs on: truncates toward
/// zero, and returns the smallest integer for numbers out of range and NaN.
pub fn to_integer(number: f64) -> i64 {
    if number.is_nan() || number >= TWO_TO_THE_63 { i64::MIN } else { number as i64 }
}

/// Converts a number to an unsigned integer, like the same processors. A negative number wraps around.
pub(crate) fn to_unsigned(number: f64) -> u64 {
    if number >= TWO_TO_THE_63 {
        // The number does not fit an `i64`: convert it without its top bit, and put that bit back.
        return to_integer(number - TWO_TO_THE_63).cast_unsigned() ^ (1 << 63);
    }
    to_integer(number).cast_unsigned()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn format_matches_c() {
        // The number, as `tostring` prints it (14 digits), and as an argument of a command (17 digits).
        let cases = [
            (1e15, "1e+15", "1000000000000000"),
            (99_999_999_999_999.0, "99999999999999", "99999999999999"),
            (123_456_789_012_345.0, "1.2345678901234e+14", "123456789012345"),
            (1e17, "1e+17", "1e+17"),
            (0.1, "0.1", "0.10000000000000001"),
            (1.0 / 3.0, "0.33333333333333", "0.33333333333333331"),
            (-1.5e-7, "-1.5e-07", "-1.4999999999999999e-07"),
            (0.0001, "0.0001", "0.0001"),
            (1e100, "1e+100", "1e+100"),
            (-0.0, "-0", "-0"),
            (0.0, "0", "0"),
            (f64::NAN, "nan", "nan"),
            (-f64::NAN, "-nan", "-nan"),
            (f64::NEG_INFINITY, "-inf", "-inf"),
        ];
        for (number, text, argument) in cases {
            assert_eq!(format(number, TEXT_DIGITS), text);
            assert_eq!(format(number, ARGUMENT_DIGITS), argument);
        }

        // Rounding carries into one more digit, which can change the notation.
        assert_eq!(format(9.9995, 3), "10");
        assert_eq!(format(999_999.5, 6), "1e+06");
    }

    #[test]
    fn to_integer_returns_min_out_of_range() {
        for number in [f64::NAN, f64::INFINITY, f64::NEG_INFINITY, 1e19, -1e19, 2f64.powi(63)] {
            assert_eq!(to_integer(number), i64::MIN, "{number}");
        }
        assert_eq!([to_integer(3.99), to_integer(-3.99), to_integer(2f64.powi(53))], [3, -3, 1 << 53]);
    }

    proptest! {
        #[test]
        fn argument_reads_back_exactly(number in any::<f64>()) {
            let read: f64 = format(number, ARGUMENT_DIGITS).parse().unwrap();
            prop_assert_eq!(read.to_bits(), number.to_bits());
        }

        #[test]
        fn fourteen_digit_integer_prints_in_full(number in -99_999_999_999_999i64..=99_999_999_999_999) {
            prop_assert_eq!(format(number as f64, TEXT_DIGITS), number.to_string());
            prop_assert_eq!(format(number as f64, ARGUMENT_DIGITS), number.to_string());
        }

        #[test]
        fn text_rounds_to_fourteen_digits(number in -1e300f64..1e300) {
            let read: f64 = format(number, TEXT_DIGITS).parse().unwrap();
            prop_assert!((read - number).abs() <= number.abs() * 5e-14);
        }
    }
}
