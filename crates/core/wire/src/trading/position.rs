//! Conversions of positions, of their sums and profits, and of the command that adjusts one.
//!
//! A position belongs to a *holder*: a strategy, or one of two that stand for none, `ByHand` and `Restored`.
//! The first has the orders that were not placed through this cluster, the second those that it placed after
//! the backup from which it was restored.

use std::collections::BTreeMap;

use domain::trading::command::{Adjustment, TradingAction};
use domain::trading::counters::NotionalKey;
use domain::trading::profit::{DayProfit, PositionSums};
use domain::trading::{Holder, PositionKey, Total, Unassigned};
use domain::{AccountId, Asset, Audit, OrderKey, Symbol};
use lean_string::{LeanString, ToLeanString};

use crate::error::required_field;
use crate::log::adjust_position::From as Source;
use crate::order::{decimal_of, decimal_option_of, decimal_text, parse_stored, parse_stored_option};
use crate::record::audit_of;
use crate::sorted_rows::ascending_map;
use crate::stored::{Stored, stored_map};
use crate::{DecodeError, log};

/// Encodes the command by which an operator adjusts a position.
pub(crate) fn message(adjustment: &Adjustment, key: Option<&OrderKey>, audit: &Audit) -> log::AdjustPosition {
    let Adjustment { account, symbol, position_side, from, to, quantity, price } = adjustment;
    log::AdjustPosition {
        account: account.to_lean_string(),
        symbol: symbol.to_lean_string(),
        position_side: position_side.store(),
        from: from.map(|from| match from {
            Unassigned::ByHand => Source::ByHand(log::Plain {}),
            Unassigned::Restored => Source::Restored(log::Plain {}),
        }),
        to: to.as_ref().map(ToLeanString::to_lean_string),
        quantity: decimal_text(quantity),
        price: price.as_ref().map(decimal_text),
        key: key.map(ToLeanString::to_lean_string),
        audit: Some(audit.into()),
    }
}

/// Decodes the command by which an operator adjusts a position.
pub(crate) fn action_of(message: log::AdjustPosition) -> Result<TradingAction, DecodeError> {
    let log::AdjustPosition { account, symbol, position_side, from, to, quantity, price, key, audit } =
        message;
    let adjustment = Adjustment {
        account: parse_stored("AdjustPosition.account", &account)?,
        symbol: parse_stored("AdjustPosition.symbol", &symbol)?,
        position_side: Stored::load("AdjustPosition.position_side", position_side)?,
        from: from.map(|from| match from {
            Source::ByHand(log::Plain {}) => Unassigned::ByHand,
            Source::Restored(log::Plain {}) => Unassigned::Restored,
        }),
        to: parse_stored_option("AdjustPosition.to", to)?,
        quantity: decimal_of("AdjustPosition.quantity", &quantity)?,
        price: decimal_option_of("AdjustPosition.price", price)?,
    };
    let key = parse_stored_option("AdjustPosition.key", key)?;
    Ok(TradingAction::AdjustPosition { adjustment, key, audit: audit_of("AdjustPosition.audit", audit)? })
}

pub(super) fn position_rows(positions: &BTreeMap<PositionKey, Total>) -> Vec<log::PositionRow> {
    let row = |(key, position): (_, &Total)| log::PositionRow {
        position: position.to_lean_string(),
        ..key_row(key)
    };
    positions.iter().map(row).collect()
}

pub(super) fn positions_of(rows: Vec<log::PositionRow>) -> Result<BTreeMap<PositionKey, Total>, DecodeError> {
    let rows =
        rows.iter().map(|row| Ok((key_of(row)?, parse_stored("PositionRow.position", &row.position)?)));
    ascending_map("TradingRow.positions", rows)
}

stored_map! {
    (PositionKey, Asset) => Total as log::UnpricedFeeRow { key, asset => amount }
    PositionKey => Total as log::UnassignedProfitRow { key => profit }
    (AccountId, Symbol) => Asset as log::FormerBaseRow { account, symbol => base }
    PositionKey => PositionSums as log::PositionSumsRow { key => { cost, fees, price, income } }
    NotionalKey => DayProfit as log::DayProfitRow { NotionalKey { limit, quote } => { now, lowest } }
}

/// An optional sum is left out while it is zero, so that records from before the field keep their bytes.
impl Stored<Option<LeanString>> for Total {
    fn store(&self) -> Option<LeanString> {
        (!self.is_zero()).then(|| self.to_lean_string())
    }

    fn load(what: &'static str, sum: Option<LeanString>) -> Result<Self, DecodeError> {
        Ok(parse_stored_option(what, sum)?.unwrap_or_default())
    }
}

impl Stored<Option<log::PositionRow>> for PositionKey {
    fn store(&self) -> Option<log::PositionRow> {
        Some(key_row(self))
    }

    fn load(what: &'static str, row: Option<log::PositionRow>) -> Result<Self, DecodeError> {
        key_of(&required_field(what, row)?)
    }
}

impl Stored<log::PositionRow> for PositionKey {
    fn store(&self) -> log::PositionRow {
        key_row(self)
    }

    fn load(_: &'static str, row: log::PositionRow) -> Result<Self, DecodeError> {
        key_of(&row)
    }
}

/// Encodes the key of a position. The message is that of a whole position, with an empty quantity.
fn key_row(PositionKey { account, symbol, position_side, holder }: &PositionKey) -> log::PositionRow {
    log::PositionRow {
        account: account.to_lean_string(),
        symbol: symbol.to_lean_string(),
        strategy: holder.strategy().map(ToLeanString::to_lean_string),
        restored: *holder == Holder::Restored,
        position: LeanString::new(),
        position_side: position_side.store(),
    }
}

/// Decodes the key of a position, and ignores the quantity in the row.
fn key_of(row: &log::PositionRow) -> Result<PositionKey, DecodeError> {
    let holder = match (&row.strategy, row.restored) {
        (None, false) => Holder::ByHand,
        (None, true) => Holder::Restored,
        (Some(strategy), false) => Holder::Strategy(parse_stored("PositionRow.strategy", strategy)?),
        (Some(_), true) => return Err(DecodeError::new("PositionRow.restored", "the row has a strategy")),
    };

    let account = parse_stored("PositionRow.account", &row.account)?;
    let position_side = Stored::load("PositionRow.position_side", row.position_side)?;
    Ok(PositionKey {
        account,
        symbol: parse_stored("PositionRow.symbol", &row.symbol)?,
        position_side,
        holder,
    })
}
