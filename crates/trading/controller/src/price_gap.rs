//! Market prices that the leader needs and does not get, and the accounts whose limits are blind without
//! them.
//!
//! The log cannot show this, because a price that has not moved is not recorded either.

use std::collections::BTreeSet;

use domain::Symbol;
use domain::trading::account::Account;
use domain::trading::limits::Limits;
use domain::trading::{LimitKey, PositionKey, Trading};
use tokio::time::Instant;
use venue::{Prices, ReadError};

use crate::limits::{BLIND_AFTER, PRICES_OVERDUE_MAX};

/// The prices of one exchange that are missing.
#[derive(Clone, Default)]
pub(crate) struct PriceGap {
    term: u64,
    /// The time from which a reading has been due without arriving.
    due_since: Option<Instant>,
    /// Whether a reading has arrived in that term.
    has_reading: bool,
    /// The error of the last request, if it has failed.
    error: Option<String>,
    /// The symbols that the last reading has left out.
    omitted: BTreeSet<Symbol>,
}

impl PriceGap {
    /// Notes that a reading is due. It comes before the request, so that one which hangs, or is never sent,
    /// counts too.
    pub(crate) fn await_reading(&mut self, term: u64) {
        if self.term != term {
            *self = Self { term, ..Self::default() };
        }
        self.due_since.get_or_insert_with(Instant::now);
    }

    /// Notes the result of a reading. An answer ends the wait, and leaves only the `asked` symbols that it
    /// lacks.
    pub(crate) fn note_answer(&mut self, mut asked: BTreeSet<Symbol>, answer: &Result<Prices, ReadError>) {
        match answer {
            Ok(prices) => {
                asked.retain(|symbol| !prices.by_symbol.contains_key(symbol));
                *self = Self { term: self.term, has_reading: true, omitted: asked, ..Self::default() };
            }
            Err(error) => self.error = Some(error.to_string()),
        }
    }

    /// Returns whether a symbol lacks its price; `None` while that is not known in this term.
    pub(crate) fn lacks(&self, symbol: &Symbol, term: u64) -> Option<bool> {
        let is_overdue = self.due_since.is_some_and(|since| since.elapsed() >= BLIND_AFTER);
        (self.term == term && (is_overdue || self.has_reading))
            .then(|| is_overdue || self.omitted.contains(symbol))
    }

    /// Returns why the limits of an account at this exchange lack prices in a term; `None` if they lack none.
    pub(crate) fn cause(&self, trading: &Trading, account: &Account, term: u64) -> Option<String> {
        let is_overdue = self.due_since.is_some_and(|since| since.elapsed() >= PRICES_OVERDUE_MAX);
        // A gap from an earlier term says nothing about this one.
        if self.term != term || (!is_overdue && self.omitted.is_empty()) {
            return None;
        }

        // No price arrives at all.
        if is_overdue {
            return needs_prices(trading, account)
                .then(|| self.error.clone().unwrap_or_else(|| "the request for them is overdue".into()));
        }

        // A desk can list symbols that have never traded. Their lack of a price matters only once there is a
        // position.
        let held =
            trading.figures().positions().keys().filter(|key| is_under_priced_limit(trading, account, key));
        let fees = trading.figures().unpriced_fees().keys();
        let fees = fees.filter(|(key, _)| key.account == account.id && has_loss_limit(trading, key));

        let of_fees = fees.flat_map(|(key, asset)| trading.symbols_of_fee(key, asset));
        let unpriced =
            held.map(|key| key.symbol.clone()).chain(of_fees).find(|it| self.omitted.contains(it))?;
        Some(format!("the exchange gives none for {unpriced}"))
    }
}

/// Returns whether a limit checks the new orders of an account by price, or values one of its positions.
pub(crate) fn needs_prices(trading: &Trading, account: &Account) -> bool {
    let mut positions = trading.figures().positions().keys();
    checks_orders_by_price(trading, account)
        || positions.any(|key| is_under_priced_limit(trading, account, key))
}

/// Returns whether this is an open position of the account, under a limit that needs its price.
fn is_under_priced_limit(trading: &Trading, account: &Account, position: &PositionKey) -> bool {
    if position.account != account.id || trading.quantity(position).is_zero() {
        return false;
    }

    let keys = LimitKey::all(&account.id, position.holder.strategy(), &position.symbol);
    let mut limits = keys.filter_map(|key| trading.configuration.limits(&key));
    limits.any(|limits| limits.daily_loss_max.is_some() || needs_price(limits, account))
}

fn has_loss_limit(trading: &Trading, position: &PositionKey) -> bool {
    let keys = LimitKey::all(&position.account, position.holder.strategy(), &position.symbol);
    keys.filter_map(|key| trading.configuration.limits(&key)).any(|limits| limits.daily_loss_max.is_some())
}

/// Returns whether an account, or a strategy on it, has a limit that needs a price for new orders.
fn checks_orders_by_price(trading: &Trading, account: &Account) -> bool {
    let strategies =
        trading.configuration.strategies().filter(|strategy| strategy.accounts.contains(&account.id));
    let of_strategies =
        strategies.flat_map(|strategy| strategy.symbol_limits.values().chain([&strategy.limits]));
    let of_account = account.symbol_limits.values().chain([&account.limits]);
    of_account.chain(of_strategies).any(|limits| needs_price(limits, account))
}

fn needs_price(limits: &Limits, account: &Account) -> bool {
    limits.price_tolerance_bps(account.market()).is_some()
}
