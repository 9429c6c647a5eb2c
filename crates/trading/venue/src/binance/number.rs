//! [`Number`]: a price, a quantity or an amount in Binance's JSON.
//!
//! Most are plain digits in quotes. But some fields are printed as Java prints a double, so 0.0002771 becomes
//! `"2.771E-4"`, and Binance does not document which.

use std::fmt;
use std::ops::Deref;

use lean_string::{LeanString, ToLeanString};
use serde::de::{Deserialize, Deserializer, Error, Visitor};

/// The text of a number, without an exponent. A text that is no number stays as it is, because an empty one
/// can mean that the field does not apply.
#[derive(Clone, Debug)]
pub(super) struct Number(LeanString);

impl Deref for Number {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl<'de> Deserialize<'de> for Number {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AnyForm)
    }
}

struct AnyForm;

impl Visitor<'_> for AnyForm {
    type Value = Number;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number, with or without quotes")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Number, E> {
        match text.contains(['e', 'E']).then(|| text.parse()) {
            Some(Ok(double)) => self.visit_f64(double),
            _ => Ok(Number(text.into())),
        }
    }

    /// Rust prints the shortest digits that give the same double, so they are those that Java has printed.
    fn visit_f64<E: Error>(self, double: f64) -> Result<Number, E> {
        Ok(Number(double.to_string().into()))
    }

    fn visit_u64<E: Error>(self, whole: u64) -> Result<Number, E> {
        Ok(Number(whole.to_lean_string()))
    }

    fn visit_i64<E: Error>(self, whole: i64) -> Result<Number, E> {
        Ok(Number(whole.to_lean_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_becomes_plain_digits() {
        for (json, plain) in [
            (r#""2.771E-4""#, "0.0002771"),
            (r#""7.0E-4""#, "0.0007"),
            (r#""-1.2345678E7""#, "-12345678"),
            (r#""0E-8""#, "0"),
            (r#""1.500""#, "1.500"),
            (r#""""#, ""),
            (r#""none""#, "none"),
            ("3.5e-4", "0.00035"),
            ("0.1", "0.1"),
            ("-7", "-7"),
        ] {
            assert_eq!(&*serde_json::from_str::<Number>(json).unwrap(), plain, "{json}");
        }
    }
}
