//! Collects all errors in the form of a request, so that the client gets them at once.
//!
//! All functions that parse a request use it. If it has an error, the request is refused before anything is
//! proposed.

use std::fmt::Display;
use std::str::FromStr;

use tonic::Status;

use crate::refusal::{Reason, status_of_all};

/// The errors found so far. Parsing continues after each.
#[derive(Debug, Default)]
pub(crate) struct RequestErrors {
    /// Prefix for the part of the request, such as `orders[3].`.
    at: String,
    found: Vec<String>,
}

impl RequestErrors {
    /// Sets the part of the request that the next errors belong to, such as `orders[3]`.
    pub(crate) fn set_prefix(&mut self, at: impl Display) {
        self.at = format!("{at}.");
    }

    pub(crate) fn add_error(&mut self, field: &str, why: impl Display) {
        self.found.push(format!("{}{field}: {why}", self.at));
    }

    /// Adds an error that already names its field.
    pub(crate) fn add(&mut self, fault: impl Display) {
        self.found.push(format!("{}{fault}", self.at));
    }

    /// Adds an error if this version does not know the number of an enum. It must not count as unset.
    pub(crate) fn known<E: TryFrom<i32>>(&mut self, field: &str, number: i32) {
        if E::try_from(number).is_err() {
            self.add_error(field, format!("unknown value {number}"));
        }
    }

    pub(crate) fn parse<T: FromStr<Err: Display>>(&mut self, field: &str, text: &str) -> Option<T> {
        if text.is_empty() {
            self.add_error(field, "missing");
            return None;
        }
        text.parse().map_err(|error| self.add_error(field, error)).ok()
    }

    pub(crate) fn optional<T: FromStr<Err: Display>>(
        &mut self,
        field: &str,
        text: Option<&String>,
    ) -> Option<T> {
        self.parse(field, text?)
    }

    /// Parses a filter. An empty one matches everything.
    pub(crate) fn filter<T: FromStr<Err: Display>>(&mut self, field: &str, text: &str) -> Option<T> {
        if text.is_empty() { None } else { self.parse(field, text) }
    }

    /// Returns all errors as one refusal with this reason, or `Ok` if there are none.
    pub(crate) fn into_result(self, reason: Reason) -> Result<(), Status> {
        if self.found.is_empty() { Ok(()) } else { Err(status_of_all(reason, &self.found)) }
    }
}
