//! The rows of an entry. The amounts in the rows of an asset add up to its balance, and those of a contract
//! to the account's position.
//!
//! A buy of 2 BTC at 100 USDT with a fee of 0.002 BTC has three rows:
//!
//! | kind | asset | amount |
//! |---|---|---|
//! | trade | BTC | 2 |
//! | trade | USDT | −200 |
//! | fee | BTC | −0.002 |

use std::fmt;

use super::entry::{BalanceChange, BookedPayment, BookedTrade, Kind, Movement, PositionChange};
use crate::trading::futures::income::IncomeKind;
use crate::trading::scope::PositionKey;
use crate::trading::total::Total;
use crate::{Asset, Symbol};

/// A *row* is the change of one asset or contract by an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row<'a> {
    pub kind: Kind,
    pub unit: Unit<'a>,
    pub amount: Total,
    /// `None` if it concerns the account as a whole, or its holdings.
    pub position: Option<&'a PositionKey>,
}

/// The thing that a row moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit<'a> {
    Asset(&'a Asset),
    Contract(&'a Symbol),
}

impl<'a> Unit<'a> {
    /// Returns the unit of a position, which has coins of its `base` asset or else contracts.
    fn of_position(position: &'a PositionKey, base: Option<&'a Asset>) -> Self {
        base.map_or(Self::Contract(&position.symbol), Self::Asset)
    }
}

impl fmt::Display for Unit<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Asset(asset) => asset.fmt(f),
            Self::Contract(symbol) => symbol.fmt(f),
        }
    }
}

impl Movement {
    /// Returns the rows in the order of their numbers. None has the amount zero.
    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        let rows = match self {
            Self::Trade(trade) => trade_rows(trade),
            Self::Payment(payment) => [Some(payment_row(payment)), None, None],
            Self::Balance(BalanceChange { kind, asset, amount, .. }) => [
                Some(Row { kind: *kind, unit: Unit::Asset(asset), amount: *amount, position: None }),
                None,
                None,
            ],
            Self::Position(change) => position_rows(change),
            Self::Closing(_) => [None; 3],
        };
        rows.into_iter().flatten().filter(|row| !row.amount.is_zero())
    }
}

fn trade_rows(BookedTrade { trade, base, quote, .. }: &BookedTrade) -> [Option<Row<'_>>; 3] {
    let change = &trade.change;
    let position = Some(trade.position());
    let kind = if change.fill.is_some() { Kind::Trade } else { Kind::Suspense };

    let unit = Unit::of_position(trade.position(), base.as_ref());
    let traded = Row { kind, unit, amount: change.bought(), position };
    let paid = Row { kind, unit: Unit::Asset(quote), amount: change.quote_change(), position };
    let fee = change.fee().map(|(asset, fee)| Row {
        kind: Kind::Fee,
        unit: Unit::Asset(asset),
        amount: fee.negated(),
        position,
    });
    [Some(traded), Some(paid), fee]
}

fn payment_row(BookedPayment { payment, position }: &BookedPayment) -> Row<'_> {
    let kind = match payment.income.kind {
        IncomeKind::Funding => Kind::Funding,
        IncomeKind::LiquidationFee => Kind::Fee,
        IncomeKind::Other => Kind::Transfer,
    };
    Row {
        kind,
        unit: Unit::Asset(&payment.income.asset),
        amount: payment.amount(),
        position: position.as_ref(),
    }
}

fn position_rows(
    PositionChange { kind, position, base, effect, .. }: &PositionChange,
) -> [Option<Row<'_>>; 3] {
    let unit = Unit::of_position(position, base.as_ref());
    let moved = Row { kind: *kind, unit, amount: effect.quantity, position: Some(position) };

    // The coins of a Spot position come out of the holdings, so the balance stays as it is.
    let holdings = base.as_ref().map(|_| Row { amount: effect.quantity.negated(), position: None, ..moved });
    [Some(moved), holdings, None]
}
