//! [`UnreadableRow`]: a row of a list that differs from the exchange's documentation.
//!
//! Such a row must not fail its list, because one cheap coin would then close the whole account. Nor may it
//! be dropped in silence, because a position would count as zero, and an open order as gone.

use std::fmt;

use domain::{Asset, Symbol};

use crate::exchange::{ReadError, Signal};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreadableRow {
    pub subject: RowSubject,
    /// The start of the row as the exchange has sent it.
    pub text: String,
}

/// The thing that a row is about. It has no name if that cannot be read either.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowSubject {
    Balance(Option<Asset>),
    Position(Option<Symbol>),
    Order(Option<Symbol>),
}

impl UnreadableRow {
    /// Returns whether the row can be that of a position in this symbol.
    pub fn may_be_position_in(&self, symbol: &Symbol) -> bool {
        matches!(&self.subject, RowSubject::Position(named) if named.as_ref().is_none_or(|named| named == symbol))
    }

    /// Describes the first of these rows, and counts the others; `None` if there is none.
    pub fn describe<'a>(rows: impl IntoIterator<Item = &'a Self>) -> Option<String> {
        let mut rows = rows.into_iter();
        let first = rows.next()?;
        Some(match rows.count() {
            0 => first.to_string(),
            others => format!("{first}; and {others} more"),
        })
    }

    /// Fails if there is such a row, for a caller that needs the whole list. The exchange has answered, so
    /// the error has no health signal.
    pub fn refuse<'a>(rows: impl IntoIterator<Item = &'a Self>) -> Result<(), ReadError> {
        Self::describe(rows).map_or(Ok(()), |message| Err(ReadError { message, signal: Signal::None }))
    }
}

impl fmt::Display for UnreadableRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.subject {
            RowSubject::Balance(Some(asset)) => write!(f, "the balance of {asset}"),
            RowSubject::Balance(None) => write!(f, "a balance"),
            RowSubject::Position(Some(symbol)) => write!(f, "a position in {symbol}"),
            RowSubject::Position(None) => write!(f, "a position"),
            RowSubject::Order(Some(symbol)) => write!(f, "an open order in {symbol}"),
            RowSubject::Order(None) => write!(f, "an open order"),
        }?;
        write!(f, " cannot be read: {}", self.text)
    }
}
