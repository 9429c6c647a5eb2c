//! Parses scores and ranges of sorted sets.
//!
//! Parsing happens while a request is planned. For an invalid number or range the client gets an error, and
//! nothing is executed.

use std::ops::Range;

use domain::{Score, ScoreBound, ScoreRange, Scored};

use crate::Error;
use crate::long_double::hexadecimal::Hexadecimal;

/// Parses a score. As in Redis, a number beyond the range of a double is no score, and neither is one with
/// spaces around it.
pub(super) fn score(text: &[u8]) -> Result<Score, Error> {
    let number = number(text).filter(|number| !is_out_of_range(text, *number));
    number.and_then(Score::new).ok_or(Error::NotAFloat)
}

/// Parses a range of scores: `1.5`, `(1.5` without itself, `-inf`, `+inf`.
pub(super) fn range(min: &[u8], max: &[u8]) -> Result<ScoreRange, Error> {
    Ok(ScoreRange { min: bound(min)?, max: bound(max)? })
}

/// Parses one end of a range of scores.
fn bound(text: &[u8]) -> Result<ScoreBound, Error> {
    let (excluded, text) = match text.strip_prefix(b"(") {
        Some(rest) => (true, rest),
        None => (false, text),
    };
    // Here Redis accepts what C does: spaces before a number, and an empty text as zero.
    let text = text.trim_ascii_start();
    let number = if text.is_empty() { Some(0.0) } else { number(text) };
    let score = number.and_then(Score::new).ok_or(Error::NotAScoreRange)?;
    Ok(ScoreBound { score, excluded })
}

/// Range of members in byte order (`BYLEX`), for sets in which all scores are equal.
pub(super) struct NameRange {
    min: NameBound,
    max: NameBound,
}

enum NameBound {
    /// `-`
    BeforeAll,
    /// `[name`, or `(name` without itself.
    At { name: Vec<u8>, excluded: bool },
    /// `+`
    BehindAll,
}

/// Parses a range of members: `[name`, `(name` without itself, `-`, `+`.
pub(super) fn names(min: &[u8], max: &[u8]) -> Result<NameRange, Error> {
    let bound = |text: &[u8]| match text {
        b"-" => Ok(NameBound::BeforeAll),
        b"+" => Ok(NameBound::BehindAll),
        [kind @ (b'[' | b'('), name @ ..] => {
            Ok(NameBound::At { name: name.to_vec(), excluded: *kind == b'(' })
        }
        _ => Err(Error::NotANameRange),
    };
    Ok(NameRange { min: bound(min)?, max: bound(max)? })
}

impl NameRange {
    /// Returns the positions of the members in this range.
    pub(super) fn within(&self, members: &[Scored]) -> Range<usize> {
        let reaches_min = |member: &[u8]| match &self.min {
            NameBound::BeforeAll => true,
            NameBound::At { name, excluded: false } => member >= &name[..],
            NameBound::At { name, excluded: true } => member > &name[..],
            NameBound::BehindAll => false,
        };
        let is_within_max = |member: &[u8]| match &self.max {
            NameBound::BeforeAll => false,
            NameBound::At { name, excluded: false } => member <= &name[..],
            NameBound::At { name, excluded: true } => member < &name[..],
            NameBound::BehindAll => true,
        };

        let start = members.iter().take_while(|(_, member)| !reaches_min(member)).count();
        let length = members[start..].iter().take_while(|(_, member)| is_within_max(member)).count();
        start..start + length
    }
}

/// Parses a decimal or hexadecimal number. Redis uses C's `strtod`, which accepts both.
fn number(text: &[u8]) -> Option<f64> {
    let (sign, unsigned) = match text {
        [b'-', rest @ ..] => (-1.0, rest),
        [b'+', rest @ ..] => (1.0, rest),
        text => (1.0, text),
    };
    if Hexadecimal::is_meant(unsigned) {
        return Some(sign * Hexadecimal::read(unsigned)?.double());
    }
    std::str::from_utf8(text).ok()?.parse().ok()
}

/// Whether parsing has turned a finite number into infinity, or a number other than 0 into 0.
fn is_out_of_range(text: &[u8], number: f64) -> bool {
    let is_hexadecimal = text.iter().any(|byte| matches!(byte, b'x' | b'X'));
    let exponent: &[u8] = if is_hexadecimal { b"pP" } else { b"eE" };
    let mantissa = text.split(|byte| exponent.contains(byte)).next().unwrap_or_default();

    // The texts `inf` and `0e999` have no such digit, so they mean what was parsed.
    let is_nonzero_digit = |byte: &u8| match byte {
        b'1'..=b'9' => true,
        byte => is_hexadecimal && byte.is_ascii_hexdigit() && *byte != b'0',
    };
    mantissa.iter().any(is_nonzero_digit) && (number.is_infinite() || number == 0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scores_are_numbers_in_range() {
        let cases: [(&str, f64); 14] = [
            ("1", 1.0),
            ("-1.5", -1.5),
            ("+2", 2.0),
            (".5", 0.5),
            ("5.", 5.0),
            ("1e3", 1000.0),
            ("inf", f64::INFINITY),
            ("-Infinity", f64::NEG_INFINITY),
            ("0e999", 0.0),
            ("1e-320", 1e-320),
            ("0x10", 16.0),
            ("-0X1.8p-1", -0.75),
            ("0x1p-1074", 5e-324),
            ("0x20000000000001.8", 9007199254740994.0),
        ];
        for (text, expected) in cases {
            assert_eq!(score(text.as_bytes()).unwrap().get(), expected, "{text}");
        }
        for text in [
            "",
            "nan",
            "-nan",
            "a",
            "1a",
            " 1",
            "1 ",
            "1e400",
            "-1e400",
            "1e-400",
            "1,5",
            "0x",
            "0x1p1024",
            "0x1p-1076",
        ] {
            assert_eq!(score(text.as_bytes()), Err(Error::NotAFloat), "{text}");
        }
    }

    #[test]
    fn score_ranges_can_exclude_ends() {
        let bounds = |min: &str, max: &str| {
            let ScoreRange { min, max } = range(min.as_bytes(), max.as_bytes()).unwrap();
            ((min.score.get(), min.excluded), (max.score.get(), max.excluded))
        };
        assert_eq!(bounds("(1", "2"), ((1.0, true), (2.0, false)));
        assert_eq!(bounds("-inf", "(+inf"), ((f64::NEG_INFINITY, false), (f64::INFINITY, true)));
        assert_eq!(bounds(" 1", "("), ((1.0, false), (0.0, true)));
        for (min, max) in [("a", "1"), ("1", "1a"), ("nan", "1"), ("((1", "1"), ("[1", "1")] {
            assert_eq!(range(min.as_bytes(), max.as_bytes()), Err(Error::NotAScoreRange), "{min} {max}");
        }
    }
}
