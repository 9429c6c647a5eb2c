//! Conversions of the streaks of failed orders.
//!
//! A *streak* is a series of failures without a success between them. An account has one for each *kind* of
//! order, a symbol with an order type, and one for all its orders, whose kind is `None`.

use domain::LogTime;
use domain::orders::report::Text;
use domain::trading::failures::{Failures, OrderKind, Streak};
use lean_string::ToLeanString;

use crate::error::enum_of;
use crate::order::parse_stored;
use crate::sorted_rows::ascending_map;
use crate::{DecodeError, log};

pub(super) fn failures_rows(failures: &Failures) -> Vec<log::FailuresRow> {
    let rows = failures.0.iter().map(|(account, streaks)| log::FailuresRow {
        account: account.to_lean_string(),
        streaks: streaks.iter().map(streak_row).collect(),
    });
    rows.collect()
}

pub(super) fn failures_of(rows: Vec<log::FailuresRow>) -> Result<Failures, DecodeError> {
    let accounts = rows.into_iter().map(|log::FailuresRow { account, streaks }| {
        let streaks = ascending_map("FailuresRow.streaks", streaks.into_iter().map(streak_of))?;
        Ok((parse_stored("FailuresRow.account", &account)?, streaks))
    });
    Ok(Failures(ascending_map("TradingRow.failures", accounts)?))
}

/// Encodes a streak. That of all orders of an account has no symbol and an unspecified order type.
fn streak_row((kind, streak): (&Option<OrderKind>, &Streak)) -> log::Streak {
    let Streak { first, last, count, reason } = streak;
    let (symbol, order_type) = kind.clone().unzip();
    log::Streak {
        symbol: symbol.map(|symbol| symbol.to_lean_string()),
        order_type: order_type.map_or(log::OrderType::Unspecified, Into::into).into(),
        first_ns: first.as_ns(),
        last_ns: last.as_ns(),
        count: *count,
        reason: reason.to_lean_string(),
    }
}

/// Decodes a streak with its kind of order. A row without a symbol is the streak of all orders of the
/// account.
fn streak_of(row: log::Streak) -> Result<(Option<OrderKind>, Streak), DecodeError> {
    let log::Streak { symbol, order_type, first_ns, last_ns, count, reason } = row;
    let order_type = enum_of::<log::OrderType>("Streak.order_type", order_type)?;
    let kind = match symbol {
        Some(symbol) => Some((parse_stored("Streak.symbol", &symbol)?, order_type.try_into()?)),
        None => None,
    };

    let [first, last] = [first_ns, last_ns].map(LogTime::from_ns);
    Ok((kind, Streak { first, last, count, reason: Text::new(&reason) }))
}
