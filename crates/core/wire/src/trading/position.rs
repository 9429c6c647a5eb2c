//! Conversions of positions, of their sums and profits, and of the command that adjusts one.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.
//!
//! A position belongs to a *holder*: a strategy, or one of two that stand for none, `ByHand` and `Restored`.
//! The first has the orders that were not placed through this cluster, the second those that it placed after
//! the backup from which it was restored.

use std::collections::BTreeMap;

use domain::trading::command::{Adjustment, TradingAction};
use domain::trading::counters::NotionalKey;
use domain::trading::profit::{DayProfit, PositionSums, Profits};
use domain::trading::{Holder, PositionKey, Total, Unassigned};
use domain::{AccountId, Asset, Audit, Symbol};
use lean_string::{LeanString, ToLeanString};

use crate::error::required_field;
use crate::log::adjust_position::From as Source;
use crate::order::options::{position_side_number, position_side_of};
use crate::order::{decimal_of, decimal_option_of, decimal_text, parse_stored, parse_stored_option};
use crate::record::audit_of;
use crate::sorted_rows::ascending_map;
use crate::trading::balance::{amounts, amounts_of};
use crate::trading::records::limit_key_of;
use crate::{DecodeError, log};

/// Encodes the command by which an operator adjusts a position.
pub(crate) fn message(adjustment: &Adjustment, audit: &Audit) -> log::AdjustPosition {
    let Adjustment { account, symbol, position_side, from, to, quantity, price } = adjustment;
    log::AdjustPosition {
        account: account.to_lean_string(),
        symbol: symbol.to_lean_string(),
        position_side: position_side_number(*position_side),
        from: from.map(|from| match from {
            Unassigned::ByHand => Source::ByHand(log::Plain {}),
            Unassigned::Restored => Source::Restored(log::Plain {}),
        }),
        to: to.as_ref().map(ToLeanString::to_lean_string),
        quantity: decimal_text(quantity),
        price: price.as_ref().map(decimal_text),
        audit: Some(audit.into()),
    }
}

/// Decodes the command by which an operator adjusts a position.
pub(crate) fn action_of(message: log::AdjustPosition) -> Result<TradingAction, DecodeError> {
    let log::AdjustPosition { account, symbol, position_side, from, to, quantity, price, audit } = message;
    let adjustment = Adjustment {
        account: parse_stored("AdjustPosition.account", &account)?,
        symbol: parse_stored("AdjustPosition.symbol", &symbol)?,
        position_side: position_side_of("AdjustPosition.position_side", position_side)?,
        from: from.map(|from| match from {
            Source::ByHand(log::Plain {}) => Unassigned::ByHand,
            Source::Restored(log::Plain {}) => Unassigned::Restored,
        }),
        to: parse_stored_option("AdjustPosition.to", to)?,
        quantity: decimal_of("AdjustPosition.quantity", &quantity)?,
        price: decimal_option_of("AdjustPosition.price", price)?,
    };
    Ok(TradingAction::AdjustPosition { adjustment, audit: audit_of("AdjustPosition.audit", audit)? })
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

pub(super) fn sums_row((key, sums): (&PositionKey, &PositionSums)) -> log::PositionSumsRow {
    let PositionSums { cost, fees, price, income } = sums;
    log::PositionSumsRow {
        key: Some(key_row(key)),
        cost: cost.to_lean_string(),
        fees: amounts(fees),
        price: decimal_text(price),
        // An income of zero is left out, so that positions without any keep the bytes of older formats.
        income: (!income.is_zero()).then(|| income.to_lean_string()),
    }
}

/// Encodes the profit of the trading day for one limit and quote asset: its present value, and its lowest.
pub(super) fn day_row((key, DayProfit { now, lowest }): (&NotionalKey, &DayProfit)) -> log::DayProfitRow {
    log::DayProfitRow {
        limit: Some((&key.limit).into()),
        quote: key.quote.to_lean_string(),
        now: now.to_lean_string(),
        lowest: lowest.to_lean_string(),
    }
}

/// Encodes today's fees of a position in an asset that has no price yet.
pub(super) fn unpriced_fee_row(((key, asset), fee): (&(PositionKey, Asset), &Total)) -> log::UnpricedFeeRow {
    log::UnpricedFeeRow {
        key: Some(key_row(key)),
        asset: asset.to_lean_string(),
        amount: fee.to_lean_string(),
    }
}

/// Encodes the base asset of a traded symbol that the configuration no longer has.
pub(super) fn former_base_row(
    ((account, symbol), base): (&(AccountId, Symbol), &Asset),
) -> log::FormerBaseRow {
    log::FormerBaseRow {
        account: account.to_lean_string(),
        symbol: symbol.to_lean_string(),
        base: base.to_lean_string(),
    }
}

/// Decodes the four tables of profits: the sums of each position, the profits of the day, the fees in assets
/// without a price, and the base assets of symbols that are no longer configured.
pub(super) fn profits_of(
    sums: Vec<log::PositionSumsRow>,
    days: Vec<log::DayProfitRow>,
    fees: Vec<log::UnpricedFeeRow>,
    bases: Vec<log::FormerBaseRow>,
) -> Result<Profits, DecodeError> {
    let sums = sums.into_iter().map(|log::PositionSumsRow { key, cost, fees, price, income }| {
        let sums = PositionSums {
            cost: parse_stored("PositionSumsRow.cost", &cost)?,
            fees: amounts_of(fees)?,
            price: decimal_of("PositionSumsRow.price", &price)?,
            income: parse_stored_option("PositionSumsRow.income", income)?.unwrap_or_default(),
        };
        Ok((key_of(&required_field("PositionSumsRow.key", key)?)?, sums))
    });

    let days = days.into_iter().map(|log::DayProfitRow { limit, quote, now, lowest }| {
        let key =
            NotionalKey { limit: limit_key_of(limit)?, quote: parse_stored("DayProfitRow.quote", &quote)? };
        let now = parse_stored("DayProfitRow.now", &now)?;
        let lowest = parse_stored("DayProfitRow.lowest", &lowest)?;
        Ok((key, DayProfit { now, lowest }))
    });

    let fees = fees.into_iter().map(|log::UnpricedFeeRow { key, asset, amount }| {
        let position = key_of(&required_field("UnpricedFeeRow.key", key)?)?;
        Ok((
            (position, parse_stored("UnpricedFeeRow.asset", &asset)?),
            parse_stored("UnpricedFeeRow.amount", &amount)?,
        ))
    });

    let bases = bases.into_iter().map(|log::FormerBaseRow { account, symbol, base }| {
        let key = (
            parse_stored("FormerBaseRow.account", &account)?,
            parse_stored("FormerBaseRow.symbol", &symbol)?,
        );
        Ok((key, parse_stored("FormerBaseRow.base", &base)?))
    });

    Ok(Profits {
        sums: ascending_map("TradingRow.position_sums", sums)?,
        today: ascending_map("TradingRow.day_profits", days)?,
        unpriced_fees: ascending_map("TradingRow.unpriced_fees", fees)?,
        former_bases: ascending_map("TradingRow.former_bases", bases)?,
    })
}

/// Encodes the key of a position. The message is that of a whole position, with an empty quantity.
pub(super) fn key_row(
    PositionKey { account, symbol, position_side, holder }: &PositionKey,
) -> log::PositionRow {
    log::PositionRow {
        account: account.to_lean_string(),
        symbol: symbol.to_lean_string(),
        strategy: holder.strategy().map(ToLeanString::to_lean_string),
        restored: *holder == Holder::Restored,
        position: LeanString::new(),
        position_side: position_side_number(*position_side),
    }
}

/// Decodes the key of a position, and ignores the quantity in the row.
pub(super) fn key_of(row: &log::PositionRow) -> Result<PositionKey, DecodeError> {
    let holder = match (&row.strategy, row.restored) {
        (None, false) => Holder::ByHand,
        (None, true) => Holder::Restored,
        (Some(strategy), false) => Holder::Strategy(parse_stored("PositionRow.strategy", strategy)?),
        (Some(_), true) => return Err(DecodeError::new("PositionRow.restored", "the row has a strategy")),
    };

    let account = parse_stored("PositionRow.account", &row.account)?;
    let position_side = position_side_of("PositionRow.position_side", row.position_side)?;
    Ok(PositionKey {
        account,
        symbol: parse_stored("PositionRow.symbol", &row.symbol)?,
        position_side,
        holder,
    })
}
