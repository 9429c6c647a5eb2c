//! Journals the changes of balances and positions that are no trades, payments or transfers: openings,
//! accepted findings, adjustments, and the effects of a new desk.
//!
//! A [`Recount`] compares the sums before and after a command, and books whatever differs. So the rows add up
//! to the sums however the command has changed them.

use std::collections::{BTreeMap, BTreeSet};

use super::closing::expected_balances;
use super::contracts::shift_contracts;
use super::suspense::{books_of, take_back_amounts, take_back_contracts};
use super::writing::book;
use crate::desk::{DeskMut, DeskView};
use crate::limits::TRADE_TIME_SKEW_MS_MAX;
use crate::trading::balance::BalanceEntry;
use crate::trading::command::{Adjustment, TradingAction};
use crate::trading::futures::books::{FindingKind, FuturesEntry};
use crate::trading::journal::acceptances::Accepted;
use crate::trading::journal::entry::{BalanceChange, PositionChange};
use crate::trading::journal::{Books, Kind, Movement};
use crate::trading::{Holder, PositionKey, Total};
use crate::{AccountId, Asset, Decimal, Serial, level};

/// The kind and the time of the entries that a command causes.
#[derive(Clone, Copy)]
pub(crate) struct Cause {
    pub(crate) kind: Kind,
    pub(crate) at_ms: i64,
    /// Price at which it moves positions; `None`: that at which each is valued.
    pub(crate) price: Option<Decimal>,
}

/// The balances of all accounts before a command.
pub(crate) struct Recount {
    cause: Cause,
    before: BTreeMap<AccountId, BTreeMap<Asset, Total>>,
}

impl Cause {
    pub(crate) fn new(kind: Kind, at_ms: i64) -> Self {
        Self { kind, at_ms, price: None }
    }

    /// Returns the cause of a command that can change balances or positions without a row of the exchange.
    pub(crate) fn of(desk: DeskView<'_>, action: &TradingAction) -> Option<Self> {
        // A difference from provisional opening balances corrects them.
        let corrected_opening = |account| {
            let balances = desk.trading.balances.get(account).filter(|balances| balances.is_provisional)?;
            let books = desk.trading.journal.books.get(account)?;
            Some(Self::new(Kind::Opening, books.opened_ms.max(balances.opened_ms)))
        };

        match action {
            TradingAction::RecordBalance { account, entry } => match entry {
                BalanceEntry::Opening { opened_ms, .. } => Some(Self::new(Kind::Opening, *opened_ms)),
                BalanceEntry::Difference(..) => corrected_opening(account),
                BalanceEntry::Transfer(_) | BalanceEntry::Confirmed | BalanceEntry::Actual(_) => None,
            },
            TradingAction::RecordFutures { account, entry: FuturesEntry::PositionDifference(..) } => {
                corrected_opening(account)
            }
            TradingAction::AcceptFinding { id, .. } => Self::of_finding(desk, *id),
            TradingAction::AdjustPosition { adjustment, audit, .. } => {
                Some(Self::of_adjustment(desk, adjustment, audit.wall_ms))
            }
            TradingAction::Configure { audit, .. } => Some(Self::new(Kind::Assignment, audit.wall_ms)),
            _ => None,
        }
    }

    /// Returns the cause of an adjustment. Its source and its target can be valued at different prices, but
    /// the quantity must move at one, or else the move would make a profit.
    pub(crate) fn of_adjustment(desk: DeskView<'_>, adjustment: &Adjustment, at_ms: i64) -> Self {
        let now_ms = desk.clock.wall_ms().unwrap_or_default();
        let market_price = desk.trading.market_price(&adjustment.account, &adjustment.symbol, now_ms);
        let price = desk.trading.price_of_adjustment(adjustment, market_price);
        Self { price, ..Self::new(Kind::Assignment, at_ms) }
    }

    /// Returns the cause of an accepted finding, which is dated at the beginning of its difference.
    fn of_finding(desk: DeskView<'_>, id: Serial) -> Option<Self> {
        let mut of_balances = desk.trading.balances.values().flat_map(|balances| balances.findings.values());
        if let Some(finding) = of_balances.find(|finding| finding.id == id) {
            return Some(Self::new(Kind::Suspense, finding.difference.since_ms));
        }

        let mut accounts = desk.trading.futures.iter();
        let (account, finding) =
            accounts.find_map(|(account, books)| Some((account, books.findings.get(&id)?)))?;
        let FindingKind::Position(_, found) = finding.kind else { return None };

        let mark_price =
            desk.trading.market_price(account, &finding.symbol, desk.clock.wall_ms().unwrap_or_default());
        let price = found.cost().or(mark_price);
        Some(Self { price, ..Self::new(Kind::Suspense, found.difference.since_ms) })
    }
}

impl Recount {
    /// Notes the sums before a command; `None` at a feature level without a journal.
    pub(crate) fn begin(desk: DeskView<'_>, cause: Cause) -> Option<Self> {
        let accounts = desk.trading.journal.books.keys();
        let before = accounts.map(|account| (account.clone(), expected_balances(desk, account))).collect();
        (desk.clock.level >= level::JOURNAL).then_some(Self { cause, before })
    }

    /// Books what has changed since. It opens the books of an account that has got balances, and closes those
    /// of one that has lost them.
    pub(crate) fn end(mut self, desk: &mut DeskMut<'_>) {
        let accounts = BTreeSet::from_iter(self.before.keys().chain(desk.trading.balances.keys()).cloned());
        for account in &accounts {
            let before = self.before.remove(account);
            let is_followed = desk.trading.balances.contains_key(account);

            // The closing rows of an account take its opening back, so that its rows still add up if it
            // returns.
            let is_edge = before.is_none() || !is_followed;
            let cause = if is_edge { Cause::new(Kind::Opening, self.cause.at_ms) } else { self.cause };
            if before.is_none() {
                let books = Books { opened_ms: cause.at_ms, ..Books::default() };
                desk.trading.journal.books.insert(account.clone(), books);
            }

            book_balances(desk, account, before.unwrap_or_default(), cause);
            book_positions(desk, account, cause);
            if !is_followed {
                desk.trading.journal.books.remove(account);
            }
        }
    }
}

fn book_balances(desk: &mut DeskMut<'_>, account: &AccountId, before: BTreeMap<Asset, Total>, cause: Cause) {
    let after = expected_balances(desk.view(), account);
    for asset in BTreeSet::from_iter(before.keys().chain(after.keys())) {
        let [before, after] = [&before, &after].map(|sums| sums.get(asset).copied().unwrap_or_default());
        if before == after {
            continue;
        }

        let amount = after.minus(before);
        let change = BalanceChange { venue_ms: cause.at_ms, kind: cause.kind, asset: asset.clone(), amount };
        book(desk, account, Movement::Balance(change));

        if cause.kind == Kind::Suspense {
            let books = books_of(desk, account);
            let is_pending = books.compared.as_ref().is_none_or(|it| it.pending_assets.contains(asset));
            let covers_ms = covered_until_ms(books, cause.at_ms, is_pending);

            let accepted = Accepted { at_ms: cause.at_ms, price: Decimal::ZERO, open: amount };
            let canceled = books.accepted_balances.add(asset, covers_ms, accepted);
            take_back_amounts(desk, account, asset, canceled);
        }
    }
}

/// Books the amount by which each position of an account differs from its lot.
fn book_positions(desk: &mut DeskMut<'_>, account: &AccountId, cause: Cause) {
    let lots = desk.trading.journal.books[account].lots.clone();
    let of_account = desk.trading.position_keys().filter(|key| key.account == *account);
    let positions = BTreeSet::from_iter(of_account.chain(lots.keys()).cloned());
    let is_followed = desk.trading.balances.contains_key(account);
    let configuration = desk.trading.configuration.clone();

    for position in positions {
        let lot = lots.get(&position).copied().unwrap_or_default();
        let held = if is_followed { desk.trading.quantity(&position) } else { Total::ZERO };
        let quantity = held.minus(lot.quantity);
        if quantity.is_zero() {
            continue;
        }

        let price = cause.price.or_else(|| price_of(desk.view(), &position, cause.kind)).unwrap_or_default();
        let instrument = configuration.instrument_of(account, &position.symbol);
        let unit_cost = instrument.map_or(price, |instrument| instrument.unit_price(price));
        let mut effect = match cause.kind {
            Kind::Suspense => {
                shift_contracts(desk, &position, cause.at_ms, (quantity, quantity.times(unit_cost)))
            }
            _ => lot.trade(quantity, unit_cost),
        };

        // The profit of a contract is what the exchange has booked to the wallet, and nothing else.
        let base = desk.trading.base_of(&position).cloned();
        if base.is_none() || cause.kind == Kind::Opening {
            effect.realized = Total::ZERO;
        }

        // Restored trades were a strategy's, so their profit must still be assigned.
        if held.is_zero() && position.holder != Holder::Restored {
            books_of(desk, account).unassigned.remove(&position);
        }

        let change = PositionChange {
            venue_ms: cause.at_ms,
            kind: cause.kind,
            position: position.clone(),
            base,
            price,
            effect,
        };
        book(desk, account, Movement::Position(change));

        if cause.kind == Kind::Suspense {
            note_accepted_position(desk, &position, Accepted { at_ms: cause.at_ms, price, open: quantity });
        }
    }
}

fn note_accepted_position(desk: &mut DeskMut<'_>, position: &PositionKey, accepted: Accepted) {
    let books = books_of(desk, &position.account);
    let is_pending = books.compared.as_ref().is_none_or(|it| it.pending_symbols.contains(&position.symbol));
    let covers_ms = covered_until_ms(books, accepted.at_ms, is_pending);

    let canceled = books.accepted_positions.add(position, covers_ms, accepted);
    take_back_contracts(desk, position, canceled);
}

/// Returns the price at which a position moves without a trade. A futures position opens at the exchange's
/// entry price, because the exchange computes its profit from that. The cost of an untraded position gives it
/// too.
fn price_of(desk: DeskView<'_>, position: &PositionKey, kind: Kind) -> Option<Decimal> {
    let sums = desk.trading.profits.sums.get(position)?;
    if kind != Kind::Opening {
        return Some(sums.price);
    }

    let name = (position.symbol.clone(), position.position_side);
    let shown = desk.trading.futures.get(&position.account).and_then(|it| it.margins.positions.get(&name));
    let by_cost = sums.cost.decimal().divided_by(desk.trading.counters.position(position).decimal());
    let entry_price = shown.map(|shown| shown.entry_price).or(by_cost.filter(|_| sums.fees.is_empty()));
    entry_price.filter(|price| price.is_positive()).or(Some(sums.price))
}

/// Returns the time up to which a finding that has differed since `at_ms` covers rows. Unless its amount is
/// changing again, the last comparison has confirmed it, and it covers all rows that the exchange had shown
/// by then.
fn covered_until_ms(books: &Books, at_ms: i64, is_pending: bool) -> i64 {
    let confirmed = books.compared.as_ref().filter(|_| !is_pending);
    let shown_ms = confirmed.map(|compared| compared.venue_ms.saturating_sub(TRADE_TIME_SKEW_MS_MAX));
    shown_ms.map_or(at_ms, |shown_ms| shown_ms.max(at_ms))
}
