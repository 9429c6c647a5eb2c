//! The parameters of a request, from a query string and a form, or from the JSON of the WebSocket API. A
//! malformed one is refused with Binance's error.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use rust_decimal::Decimal;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::limits::{ROWS_DEFAULT, ROWS_MAX};
use crate::refusal::Refusal;

/// Decimal places of Binance's amounts.
pub(crate) const PLACES: u32 = 8;

/// Binance takes times in milliseconds and in microseconds. The latter begin here.
const MICROSECONDS_MIN: u64 = 100_000_000_000_000;

/// The text of each parameter, by name.
#[derive(Debug, Default)]
pub(crate) struct Params(pub(crate) BTreeMap<String, String>);

/// The format of a client order id: at most 36 letters, digits and some other characters.
pub(crate) struct IdFormat {
    pub(crate) punctuation: &'static [u8],
    /// Binance's description of it, for the error.
    pub(crate) pattern: &'static str,
}

impl Params {
    /// Parses a query string and a form. If a parameter occurs twice, both values must agree.
    pub(crate) fn of_rest(query: &str, form: &str) -> Result<Self, Refusal> {
        let mut params = BTreeMap::new();
        for pair in query.split('&').chain(form.split('&')).filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let value = url_decode(value)?;

            let earlier = params.insert(url_decode(name)?, value.clone());
            if earlier.is_some_and(|earlier| earlier != value) {
                return Err(Refusal::new(-1101, "Duplicate values for a parameter detected."));
            }
        }
        Ok(Self(params))
    }

    /// Takes the parameters of a WebSocket request. A `null` counts as not sent.
    pub(crate) fn of_json(object: BTreeMap<String, Option<&RawValue>>) -> Self {
        let mut params = BTreeMap::new();
        for (name, value) in object {
            let Some(value) = value else { continue };
            params.insert(name, signed_text(value));
        }
        Self(params)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Returns an optional parameter. An empty one is refused.
    pub(crate) fn text(&self, name: &str) -> Result<Option<&str>, Refusal> {
        match self.0.get(name).map(String::as_str) {
            Some("") => Err(Refusal::new(-1105, format!("Parameter '{name}' was empty."))),
            text => Ok(text),
        }
    }

    /// Returns a mandatory parameter. An empty one counts as missing.
    pub(crate) fn required(&self, name: &str) -> Result<&str, Refusal> {
        match self.text(name) {
            Ok(Some(text)) => Ok(text),
            Ok(None) | Err(_) => Err(Refusal::missing(name)),
        }
    }

    /// Returns a whole number that is not negative, and that also fits an `i64`.
    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>, Refusal> {
        let Some(text) = self.text(name)? else { return Ok(None) };
        if !is_digits(text) {
            return Err(illegal(name, "^[0-9]{1,20}$"));
        }

        let number: i64 = text.parse().map_err(|_| overflowed(name))?;
        Ok(Some(number.unsigned_abs()))
    }

    /// Returns a boolean; false if it is not sent.
    pub(crate) fn flag(&self, name: &str) -> Result<bool, Refusal> {
        // Python's libraries write it with a capital.
        let text = self.text(name)?.unwrap_or("false").to_lowercase();
        text.parse().map_err(|_| Refusal::invalid(name))
    }

    /// Returns a time in milliseconds since 1970, also if it was sent in microseconds.
    pub(crate) fn time_ms(&self, name: &str) -> Result<Option<i64>, Refusal> {
        let Some(time) = self.number(name)? else { return Ok(None) };
        let time_ms = if time >= MICROSECONDS_MIN { time / 1_000 } else { time };
        Ok(Some(time_ms.cast_signed()))
    }

    /// Returns a price or a quantity.
    pub(crate) fn amount(&self, name: &str) -> Result<Option<Decimal>, Refusal> {
        let Some(text) = self.text(name)? else { return Ok(None) };
        if !text.splitn(2, '.').all(is_digits) {
            return Err(illegal(name, r"^([0-9]{1,20})(\.[0-9]{1,20})?$"));
        }

        let amount = text.parse::<Decimal>().map_err(|_| overflowed(name))?.normalize();
        if amount.scale() > PLACES {
            return Err(Refusal::new(-1111, format!("Parameter '{name}' has too much precision.")));
        }
        Ok(Some(amount))
    }

    /// Returns a client order id, if it has this format.
    pub(crate) fn client_order_id(&self, name: &str, format: &IdFormat) -> Result<Option<&str>, Refusal> {
        let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || format.punctuation.contains(&byte);
        match self.text(name)? {
            Some(id) if id.len() > 36 || !id.bytes().all(is_legal) => Err(illegal(name, format.pattern)),
            id => Ok(id),
        }
    }

    /// Returns the number of rows that a list may have. A `limit` out of range is clamped, not refused.
    pub(crate) fn limit(&self) -> Result<usize, Refusal> {
        Ok(self.number("limit")?.unwrap_or(ROWS_DEFAULT).clamp(1, ROWS_MAX.into()) as usize)
    }
}

/// Returns the value of a WebSocket parameter as its signature covers it. A string loses its quotes, and an
/// object has its keys sorted and no whitespace. Numbers and lists stay as they were written.
fn signed_text(value: &RawValue) -> String {
    if let Ok(object) = serde_json::from_str::<BTreeMap<String, Value>>(value.get()) {
        return Value::from_iter(object).to_string();
    }
    serde_json::from_str(value.get()).unwrap_or_else(|_| value.get().to_owned())
}

/// Decodes a name or a value of a form, in which `+` stands for a space.
fn url_decode(text: &str) -> Result<String, Refusal> {
    let decoded = percent_decode_str(&text.replace('+', " ")).decode_utf8().map(String::from);
    decoded.map_err(|_| Refusal::new(-1100, "Illegal characters found in a parameter."))
}

/// Whether a text is 1 to 20 digits, as Binance demands of numbers.
fn is_digits(text: &str) -> bool {
    (1..=20).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns Binance's error for a parameter that does not match the regular expression `range`.
fn illegal(name: &str, range: &str) -> Refusal {
    Refusal::new(-1100, format!("Illegal characters found in parameter '{name}'; legal range is '{range}'."))
}

/// Returns Binance's error for a number that is too great.
pub(crate) fn overflowed(name: &str) -> Refusal {
    Refusal::new(-1018, format!("Parameter '{name}' overflowed."))
}
