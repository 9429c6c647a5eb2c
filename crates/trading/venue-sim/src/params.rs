//! Request parameters, parsed from a query string and a form, or from JSON.
//!
//! They are parsed when a request arrives. Parsing is as strict as at Binance: a malformed, empty or
//! duplicate parameter is a [`Refusal`] with Binance's code, which the client gets as its answer.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use rust_decimal::Decimal;
use serde_json::Value;

use crate::amount::{self, PLACES};
use crate::limits::{AMOUNT_MAX, CLIENT_ID_LENGTH_MAX};
use crate::refusal::Refusal;

const AMOUNT_RANGE: &str = r"^([0-9]{1,20})(\.[0-9]{1,20})?$";
const NUMBER_RANGE: &str = "^[0-9]{1,20}$";
const NUMBER_DIGITS_MAX: usize = 20;
const CLIENT_ID_RANGE: &str = "^[a-zA-Z0-9-_]{1,36}$";

/// Parameters by name. Each name occurs once.
#[derive(Clone, Debug, Default)]
pub(crate) struct Params(BTreeMap<String, String>);

impl Params {
    /// Parses a query string and a form. The query takes precedence; a duplicate within either is refused.
    pub(crate) fn from_form(query: &str, body: &str) -> Result<Params, Refusal> {
        let mut params = Params(pairs(body)?);
        params.0.extend(pairs(query)?);
        Ok(params)
    }

    /// Parses the `params` of the WebSocket API: strings, numbers and booleans as text, lists as JSON.
    pub(crate) fn from_json(params: Option<&Value>) -> Result<Params, Refusal> {
        let object = match params {
            None | Some(Value::Null) => return Ok(Params::default()),
            Some(Value::Object(object)) => object,
            Some(_) => return Err(Refusal::bad_json()),
        };
        let text = |value: &Value| match value {
            Value::String(text) => text.clone(),
            value => value.to_string(),
        };
        let present = object.iter().filter(|(_, value)| !value.is_null());
        Ok(Params(present.map(|(name, value)| (name.clone(), text(value))).collect()))
    }

    /// Returns the text that a WebSocket request signs: the parameters sorted by name, not percent-encoded.
    pub(crate) fn payload(&self) -> String {
        let signed = self.0.iter().filter(|(name, _)| *name != "signature");
        signed.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Returns the value as it was sent, without any check.
    pub(crate) fn raw(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Returns an optional parameter. Refuses an empty value.
    pub(crate) fn text(&self, name: &str) -> Result<Option<&str>, Refusal> {
        match self.raw(name) {
            Some("") => Err(Refusal::empty(name)),
            text => Ok(text),
        }
    }

    /// Returns a required parameter. Refuses a missing or empty one.
    pub(crate) fn need(&self, name: &str) -> Result<&str, Refusal> {
        self.raw(name).filter(|text| !text.is_empty()).ok_or_else(|| Refusal::missing(name))
    }

    /// Returns an optional price or quantity. Refuses one that is malformed, too precise or too large.
    pub(crate) fn amount(&self, name: &str) -> Result<Option<Decimal>, Refusal> {
        let Some(text) = self.text(name)? else { return Ok(None) };
        let amount = amount::parse(text).ok_or_else(|| Refusal::illegal(name, AMOUNT_RANGE))?.normalize();
        if amount.scale() > PLACES {
            return Err(Refusal::too_precise(name));
        }
        if amount > Decimal::from(AMOUNT_MAX) {
            return Err(Refusal::overflowed(name));
        }
        Ok(Some(amount))
    }

    /// Returns an optional integer. Only digits are allowed, so it is never negative.
    pub(crate) fn number(&self, name: &str) -> Result<Option<i64>, Refusal> {
        let Some(text) = self.text(name)? else { return Ok(None) };
        if text.len() > NUMBER_DIGITS_MAX || !text.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(Refusal::illegal(name, NUMBER_RANGE));
        }
        text.parse().map(Some).map_err(|_| Refusal::overflowed(name))
    }

    pub(crate) fn id(&self, name: &str) -> Result<Option<u64>, Refusal> {
        Ok(self.number(name)?.map(i64::unsigned_abs))
    }

    /// Returns a time in milliseconds. The request may send it in milliseconds or in microseconds.
    pub(crate) fn time_ms(&self, name: &str) -> Result<Option<i64>, Refusal> {
        // As milliseconds this would be after the year 5000, and as microseconds it is in 1973.
        const FIRST_IN_MICROSECONDS: i64 = 100_000_000_000_000;
        let in_ms = |time: i64| if time >= FIRST_IN_MICROSECONDS { time / 1000 } else { time };
        Ok(self.number(name)?.map(in_ms))
    }

    /// Returns an optional client order id of spot. Refuses one that is too long, or has other characters
    /// than letters, digits, `-` and `_`.
    pub(crate) fn client_order_id(&self, name: &str) -> Result<Option<String>, Refusal> {
        let Some(text) = self.text(name)? else { return Ok(None) };
        let legal = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        if text.len() > CLIENT_ID_LENGTH_MAX || !text.bytes().all(legal) {
            return Err(Refusal::illegal(name, CLIENT_ID_RANGE));
        }
        Ok(Some(text.to_owned()))
    }

    pub(crate) fn flag(&self, name: &str) -> Result<Option<bool>, Refusal> {
        match self.text(name)? {
            None => Ok(None),
            Some("true" | "TRUE" | "True") => Ok(Some(true)),
            Some("false" | "FALSE" | "False") => Ok(Some(false)),
            Some(_) => Err(Refusal::invalid(name)),
        }
    }

    /// Returns the parameter `limit`, clamped to between 1 and `most`; `default` without it.
    pub(crate) fn limit(&self, default: usize, most: usize) -> Result<usize, Refusal> {
        self.row_count("limit", default, most)
    }

    /// Returns a number of rows or pages, clamped to between 1 and `most`; `default` without it.
    pub(crate) fn row_count(&self, name: &str, default: usize, most: usize) -> Result<usize, Refusal> {
        let wanted = self.id(name)?.map_or(default as u64, |wanted| wanted.max(1));
        Ok(usize::try_from(wanted).unwrap_or(most).min(most))
    }
}

/// Parses and decodes `name=value` pairs that are separated by `&`. Refuses a name that occurs twice.
fn pairs(text: &str) -> Result<BTreeMap<String, String>, Refusal> {
    let mut pairs = BTreeMap::new();
    for pair in text.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        if pairs.insert(decoded(name)?, decoded(value)?).is_some() {
            return Err(Refusal::duplicate_parameter());
        }
    }
    Ok(pairs)
}

/// Decodes a name or a value of a form: `+` is a space, and `%XX` is a byte of UTF-8.
fn decoded(text: &str) -> Result<String, Refusal> {
    let text = text.replace('+', " ");
    let decoded = percent_decode_str(&text).decode_utf8();
    Ok(decoded
        .map_err(|_| Refusal::new(400, -1100, "Illegal characters found in a parameter."))?
        .into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_takes_precedence_over_form() {
        let params = Params::from_form("a=1&b=%2F%2B", "a=2&c=x+y").unwrap();
        assert_eq!((params.raw("a"), params.raw("b"), params.raw("c")), (Some("1"), Some("/+"), Some("x y")));
        assert_eq!(Params::from_form("a=1&a=2", "").unwrap_err().code, -1101);
    }

    #[test]
    fn malformed_amounts_and_numbers_are_refused() {
        let code = |query: &str| {
            let params = Params::from_form(query, "").unwrap();
            params.amount("a").err().or_else(|| params.number("n").err()).map(|refusal| refusal.code)
        };
        assert_eq!(code("a=1.50000000"), None);
        assert_eq!(code("a=1e5"), Some(-1100));
        assert_eq!(code("a="), Some(-1105));
        assert_eq!(code("a=0.123456789"), Some(-1111));
        assert_eq!(code("a=9999999999999"), Some(-1018));
        assert_eq!(code("n=-1"), Some(-1100));
        assert_eq!(code("n=99999999999999999999"), Some(-1018));
    }

    #[test]
    fn signed_payload_is_sorted_by_name() {
        let params = serde_json::json!({"b": 100, "a": "x", "signature": "s", "c": true, "d": null});
        assert_eq!(Params::from_json(Some(&params)).unwrap().payload(), "a=x&b=100&c=true");
    }
}
