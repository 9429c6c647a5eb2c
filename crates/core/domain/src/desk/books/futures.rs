//! Applies what the leader has learned about a futures account, and follows up on the facts that only futures
//! orders have.
//!
//! A command that names no followed futures account changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::prices;
use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, DeskView, journal, order_store};
use crate::orders::external::ForcedCause;
use crate::orders::{Fact, OrderId, Report};
use crate::trading::command::TradingAnswer;
use crate::trading::futures::PositionName;
use crate::trading::futures::books::{
    FindingKind, FuturesEntry, PositionDifference, ShownPosition, SymbolFinding,
};
use crate::trading::futures::income::Income;
use crate::trading::journal::Payment;
use crate::trading::{Market, MarketPrice, SwitchResult, Total, Trading};
use crate::{AccountId, Decimal, Serial, level};

/// Records a fact that the leader has read about a futures account. Answers [`TradingAnswer::Stale`] for
/// opening positions after the opening balances, and for any other entry before them.
pub(crate) fn record_futures(
    desk: &mut DeskMut<'_>,
    account: &AccountId,
    entry: FuturesEntry,
) -> TradingAnswer {
    if !follows_futures(desk.view(), account) {
        return TradingAnswer::Unknown;
    }

    // The opening balances fix the time from which trades are read. Until then this is `None`, and a
    // later leader can still open the positions anew.
    let is_provisional = desk.trading.balances.get(account).map(|balances| balances.is_provisional);
    let is_new = match (entry, is_provisional) {
        (FuturesEntry::Opening { venue_ms, positions }, None) => {
            open_positions(desk, account, venue_ms, &positions);
            true
        }
        (FuturesEntry::Opening { .. }, Some(_)) | (_, None) => return TradingAnswer::Stale,

        // The opening positions were read while the account traded, so the difference is their error.
        (FuturesEntry::PositionDifference(name, Some(difference)), Some(true)) => {
            book_difference(desk, account, &name, difference);
            true
        }
        (FuturesEntry::Income(income), Some(_)) => record_income(desk, account, income),
        (entry, Some(_)) => desk.trading.record_futures(account, entry, desk.clock.serial),
    };
    TradingAnswer::Switched(if is_new { SwitchResult::Changed } else { SwitchResult::Unchanged })
}

/// Counts and journals a row of income, unless it has counted before. Returns whether it was new.
fn record_income(desk: &mut DeskMut<'_>, account: &AccountId, income: Income) -> bool {
    let position = desk.trading.position_paying(account, &income);
    let is_new =
        desk.trading.record_futures(account, FuturesEntry::Income(income.clone()), desk.clock.serial);
    if is_new {
        journal::book_payment(desk, account, Payment { income, is_reversal: false }, position);
    }
    is_new
}

fn follows_futures(desk: DeskView<'_>, account: &AccountId) -> bool {
    let account = desk.trading.configuration.account(account);
    account.is_some_and(|account| account.market() == Market::Linear && account.is_followed())
}

/// Makes the positions of an account equal to those that the venue shows, each at its entry price.
fn open_positions(
    desk: &mut DeskMut<'_>,
    account: &AccountId,
    venue_ms: i64,
    shown: &BTreeMap<PositionName, ShownPosition>,
) {
    // A logged position that the venue does not show goes to zero.
    let logged = desk.trading.counters.positions.keys().filter(|key| key.account == *account);
    let logged = logged.map(|key| (key.symbol.clone(), key.position_side));
    let names: BTreeSet<PositionName> = logged.chain(shown.keys().cloned()).collect();

    // The mark prices are one reading. Taken one by one, they would show a loss between the legs of a
    // hedge.
    if desk.clock.level >= level::PROTECTION
        && let Some(venue) = desk.trading.configuration.account(account).map(|account| account.venue.clone())
    {
        let prices = shown.iter().map(|((symbol, _), position)| (symbol.clone(), position.mark_price));
        prices::record_prices(desk, &venue, venue_ms, &prices.collect());
    }

    for name in &names {
        let (symbol, side) = name;
        let position = shown.get(name);

        // The mark price comes first. A position that was valued at an older price would count the move
        // for today. From feature level 7 on, the reading above has recorded it already.
        if let Some(position) = position {
            record_mark_price(desk, account, name, MarketPrice { price: position.mark_price, venue_ms });
        }

        let actual = position.map_or(Total::ZERO, |position| position.quantity.into());
        let change = actual.minus(desk.trading.account_position(account, symbol, *side));
        book_position(desk, account, name, change, position.map(|position| position.entry_price));
    }
}

/// Records the venue's mark price of a symbol, and values the positions in it anew.
fn record_mark_price(
    desk: &mut DeskMut<'_>,
    account: &AccountId,
    (symbol, _): &PositionName,
    price: MarketPrice,
) {
    let Trading { market_prices, configuration, .. } = &mut **desk.trading;
    let Some(venue) = configuration.account(account).map(|account| account.venue.clone()) else { return };

    market_prices.record(configuration, (venue.clone(), symbol.clone()), price);
    // A position without a market price gets no other.
    prices::revalue(desk, &venue, symbol, |_| None);
}

/// Ends the finding of a symbol with an id, and books it if it is a difference. Returns the subject for
/// the audit history.
pub(super) fn accept_symbol_finding(desk: &mut DeskMut<'_>, id: Serial) -> Option<String> {
    let (account, finding) = desk.trading.take_finding(id)?;
    if let FindingKind::Position(side, difference) = finding.kind {
        book_difference(desk, &account, &(finding.symbol.clone(), side), difference);
    }

    Some(format!("finding {id} of account {account}: {finding}"))
}

/// Books the amount by which a position differs.
fn book_difference(
    desk: &mut DeskMut<'_>,
    account: &AccountId,
    name: &PositionName,
    found: PositionDifference,
) {
    book_position(desk, account, name, found.difference.amount(), found.cost());
}

/// Changes the position of a symbol's owner without a fill. Without a `cost`, each unit costs the mark
/// price.
fn book_position(
    desk: &mut DeskMut<'_>,
    account: &AccountId,
    (symbol, side): &PositionName,
    change: Total,
    cost: Option<Decimal>,
) {
    if change.is_zero() {
        return;
    }

    let key = desk.trading.configuration.position_of_owner(account, symbol, *side);
    let mark_price = desk.trading.market_price(account, symbol, desk.clock.wall_ms().unwrap_or_default());
    let mark_price = mark_price.or_else(|| desk.trading.valued_at(&key));

    let cost = cost.filter(|cost| cost.is_positive()).or(mark_price);
    desk.trading.change_position(key.clone(), change, cost, mark_price);
    order_store::follow_position(desk, &key);
}

/// Records the consequences of a new fact about an order: a forced order is a finding, and a failed stop
/// an incident.
pub(super) fn note_futures_fact(desk: &mut DeskMut<'_>, order: OrderId, report: &Report) {
    match report.fact {
        // A settlement ends the contract, and leaves nothing to decide.
        Fact::Forced(cause)
            if cause != ForcedCause::Settlement && follows_futures(desk.view(), &report.account) =>
        {
            let venue_ms = report.venue_ms.or(desk.clock.wall_ms()).unwrap_or_default();
            let kind = FindingKind::Forced { order, cause, venue_ms };
            desk.trading.add_finding(
                &report.account,
                SymbolFinding { symbol: report.symbol.clone(), kind },
                desk.clock.serial,
            );
        }
        Fact::TriggerFailed(_) => protection::on(desk, Event::TriggerFailed(order)),
        _ => {}
    }
}
