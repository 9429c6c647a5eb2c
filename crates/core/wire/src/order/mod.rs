//! Conversions of orders: commands ([`request`]), reports ([`report`]), stored orders ([`row`]), answers
//! ([`answer`]) and reasons of refusals ([`reason`]).

pub(crate) mod adoption;
mod amendment;
pub mod answer;
mod fills;
mod oco;
pub(crate) mod options;
pub mod reason;
pub mod report;
pub mod request;
mod resolution;
pub mod row;

use std::str::FromStr;

use domain::orders::id::{ClientOrderId, OrderId, Tag};
use domain::{Decimal, LeaseName, Serial};
use lean_string::{LeanString, ToLeanString};

use crate::DecodeError;

/// Parses a stored name or number. `what` names the field for the error, as in all functions below.
pub(crate) fn parse_stored<T: FromStr<Err: ToString>>(
    what: &'static str,
    text: &str,
) -> Result<T, DecodeError> {
    text.parse().map_err(|error: T::Err| DecodeError::new(what, error.to_string()))
}

pub(crate) fn parse_stored_option<T: FromStr<Err: ToString>>(
    what: &'static str,
    text: Option<LeanString>,
) -> Result<Option<T>, DecodeError> {
    text.map(|text| parse_stored(what, &text)).transpose()
}

/// Encodes a decimal as text, which keeps its trailing zeros.
pub(crate) fn decimal_text(number: &Decimal) -> LeanString {
    number.to_lean_string()
}

/// Parses a stored decimal. A computed one can have more digits than a request allows.
pub(crate) fn decimal_of(what: &'static str, text: &str) -> Result<Decimal, DecodeError> {
    Decimal::exact(text).map_err(|error| DecodeError::new(what, error.to_string()))
}

pub(crate) fn decimal_option_of(
    what: &'static str,
    text: Option<LeanString>,
) -> Result<Option<Decimal>, DecodeError> {
    text.map(|text| decimal_of(what, &text)).transpose()
}

pub(crate) fn lease_name_of(what: &'static str, name: &str) -> Result<LeaseName, DecodeError> {
    LeaseName::new(name)
        .ok_or_else(|| DecodeError::new(what, format!("invalid length: {} bytes", name.len())))
}

/// Decodes the tag of a cluster, which is a part of all its client order ids.
pub(crate) fn tag_of(what: &'static str, tag: &str) -> Result<Tag, DecodeError> {
    Tag::parse(tag).ok_or_else(|| DecodeError::new(what, "not four characters [a-z0-9]"))
}

pub(crate) fn client_order_id_of(what: &'static str, id: &str) -> Result<ClientOrderId, DecodeError> {
    ClientOrderId::parse(id).ok_or_else(|| DecodeError::new(what, "not a client order id of a cluster"))
}

pub(crate) fn order_of(order: u64) -> OrderId {
    OrderId(Serial(order))
}
