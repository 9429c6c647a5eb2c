//! Conversions of closures: why an account or a symbol takes no new orders.
//!
//! `command.rs` uses them for the command that sets one, `records.rs` for snapshots, and `order/reason.rs` for refusals. Invalid
//! data is a [`DecodeError`]; `error.rs` says what follows.

use std::collections::BTreeMap;

use domain::trading::command::TradingAction;
use domain::trading::{Closure, ClosureCause, Closures};
use domain::{AccountId, Symbol};

use crate::error::{enum_of, required_field};
use crate::order::{alike, parse_stored, parse_stored_option};
use crate::sorted_rows::ascending_map;
use crate::{DecodeError, log};

alike! {
    ClosureCause as ClosureCause {
        Unread, UnresolvedOrder, UnknownSymbol, Halted, TakeOver, OrderCount, Key, Futures, Difference, TooLate
    }
}

impl From<&Closure> for log::Closure {
    fn from(closure: &Closure) -> Self {
        let cause = log::ClosureCause::from(closure.cause).into();
        Self { cause, detail: closure.detail().into(), until_ms: closure.until_ms }
    }
}

impl TryFrom<log::Closure> for Closure {
    type Error = DecodeError;

    fn try_from(log::Closure { cause, detail, until_ms }: log::Closure) -> Result<Self, DecodeError> {
        let cause = enum_of::<log::ClosureCause>("Closure.cause", cause)?.try_into()?;
        Ok(Self::new(cause, &detail).until(until_ms))
    }
}

pub(crate) fn action_of(message: log::SetClosure) -> Result<TradingAction, DecodeError> {
    let log::SetClosure { account, symbol, closure, term } = message;
    Ok(TradingAction::SetClosure {
        account: parse_stored("SetClosure.account", &account)?,
        symbol: parse_stored_option("SetClosure.symbol", symbol)?,
        closure: closure.map(TryInto::try_into).transpose()?,
        term,
    })
}

pub(crate) fn closure_rows(all: &BTreeMap<AccountId, Closures>) -> Vec<log::ClosureRow> {
    let mut rows = Vec::new();
    for (id, Closures { account, symbols }) in all {
        let row = |symbol: Option<&Symbol>, closure: &Closure| log::ClosureRow {
            account: id.to_string(),
            symbol: symbol.map(Symbol::to_string),
            closure: Some(closure.into()),
        };
        rows.extend(account.iter().map(|closure| row(None, closure)));
        rows.extend(symbols.iter().map(|(symbol, closure)| row(Some(symbol), closure)));
    }
    rows
}

pub(crate) fn closures_of(rows: Vec<log::ClosureRow>) -> Result<BTreeMap<AccountId, Closures>, DecodeError> {
    let rows = rows.into_iter().map(|log::ClosureRow { account, symbol, closure }| {
        let account: AccountId = parse_stored("ClosureRow.account", &account)?;
        let symbol: Option<Symbol> = parse_stored_option("ClosureRow.symbol", symbol)?;
        Ok(((account, symbol), Closure::try_from(required_field("ClosureRow.closure", closure)?)?))
    });
    let mut all = BTreeMap::<AccountId, Closures>::new();
    for ((account, symbol), closure) in ascending_map("TradingRow.closures", rows)? {
        all.entry(account).or_default().set(symbol, Some(closure));
    }
    Ok(all)
}
