//! One row of a list in an answer of Binance, parsed by itself.
//!
//! People also trade on the account, and Binance adds symbols and order types without notice. A row that
//! cannot be parsed must never fail the other rows of its list, and must never count as a failure of the
//! exchange.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use domain::Symbol;
use domain::orders::report::Report;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::message::InvalidMessage;
use crate::exchange::{ReadError, Signal};
use crate::limits::{EXCHANGE_TIME_MS_MAX, SHOWN_ROW_CHARS_MAX};
use crate::queries::OpenOrders;
use crate::unreadable::{RowSubject, UnreadableRow};

/// Any JSON value, not parsed yet.
#[derive(Clone, Debug, Deserialize)]
#[serde(transparent)]
pub(super) struct Row(Box<RawValue>);

impl Row {
    pub(super) fn parse<T: DeserializeOwned>(&self) -> Result<T, InvalidMessage> {
        serde_json::from_str(self.0.get()).map_err(|_| InvalidMessage)
    }

    /// Returns one field, whatever the others hold; `None` if it is missing or has another type.
    pub(super) fn field<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(self.0.get()).ok()?;
        serde_json::from_str(fields.get(name)?.get()).ok()
    }

    /// Returns the field `symbol`; `None` if no desk can have a symbol of that name. Fails if the row has
    /// none.
    pub(super) fn symbol(&self) -> Result<Option<Symbol>, ReadError> {
        let name: String = self.field("symbol").ok_or_else(|| self.unreadable())?;
        Ok(name.parse().ok())
    }

    /// Returns the field `time` if it lies between 1970 and 9999. Sums of such times cannot overflow.
    pub(super) fn time_ms(&self) -> Option<i64> {
        self.field("time").filter(|time_ms| (0..=EXCHANGE_TIME_MS_MAX).contains(time_ms))
    }

    /// Describes a row that cannot be parsed, with the asset or symbol in its `field`. Returns `None` if no
    /// desk can have that name, so that the row concerns none.
    pub(super) fn describe<Name: FromStr>(
        &self,
        field: &str,
        subject: fn(Option<Name>) -> RowSubject,
    ) -> Option<UnreadableRow> {
        let name = self.field::<String>(field).filter(|name| !name.is_empty());
        let name = name.map(|name| name.parse()).transpose().ok()?;
        let text = self.0.get().chars().filter(|it| !it.is_control()).take(SHOWN_ROW_CHARS_MAX).collect();
        Some(UnreadableRow { subject: subject(name), text })
    }

    /// Returns the error for a query that needs this very row. The exchange has answered, so the error has no
    /// health signal.
    pub(super) fn unreadable(&self) -> ReadError {
        ReadError { message: format!("cannot parse this row of the exchange: {self}"), signal: Signal::None }
    }
}

impl PartialEq for Row {
    fn eq(&self, other: &Self) -> bool {
        self.0.get() == other.0.get()
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Converts each row. Leaves out those that cannot be parsed or converted, with a warning that names their
/// `list`.
pub(super) fn convert<M: DeserializeOwned, T>(
    rows: &[Row],
    list: &str,
    convert: impl Fn(M) -> Result<T, InvalidMessage>,
) -> Vec<T> {
    let mut converted = Vec::with_capacity(rows.len());
    for row in rows {
        match row.parse().and_then(&convert) {
            Ok(value) => converted.push(value),
            Err(InvalidMessage) => tracing::warn!(list, %row, "skipped a row that cannot be parsed"),
        }
    }
    converted
}

impl OpenOrders {
    /// Adds the rows of a list of open orders.
    pub(super) fn add<M: DeserializeOwned>(
        &mut self,
        rows: &[Row],
        reports: impl Fn(M) -> Result<Vec<Report>, InvalidMessage>,
    ) {
        for row in rows {
            match row.parse().and_then(&reports) {
                Ok(reports) => self.reports.extend(reports),
                Err(InvalidMessage) => self.unreadable.extend(row.describe("symbol", RowSubject::Order)),
            }
        }
    }
}

/// Returns the id of the last row that has one in the field `name`. The next page begins after it.
pub(super) fn last_id(page: &[Row], name: &str) -> Option<u64> {
    page.iter().rev().find_map(|row| row.field(name))
}
