//! Applies the commands on positions and balances: adjustments, facts about balances, and accepted findings.
//!
//! `state/trading.rs` calls it. A command that names no configured record, or no open finding, changes nothing.

use super::State;
use crate::trading::balance::BalanceEntry;
use crate::trading::check::Desk;
use crate::trading::command::{Adjustment, TradingAnswer};
use crate::trading::scope::PositionKey;
use crate::trading::switch::SwitchResult;
use crate::trading::total::Total;
use crate::{AccountId, Audit, Decimal, Position, Refusal, Serial, Symbol, VenueId, level};

const CHANGED: TradingAnswer = TradingAnswer::Switched(SwitchResult::Changed);

impl State {
    /// Returns the trading records with the sums of the open orders.
    pub fn desk(&self) -> Desk<'_> {
        self.trading.desk(&self.exposures)
    }

    /// Answers [`TradingAnswer::Stale`] if the source does not hold the quantity, as after another operator has assigned it.
    pub(super) fn adjust_position(
        &mut self,
        at: Position,
        adjustment: &Adjustment,
        audit: Audit,
    ) -> Result<TradingAnswer, Refusal> {
        let Adjustment { account, symbol, from, to, quantity, .. } = adjustment;
        let configuration = &self.trading.configuration;
        let is_known = to.as_ref().is_none_or(|id| configuration.strategy(id).is_some());
        let Some(venue) = configuration.account(account).filter(|_| is_known).map(|it| it.venue.clone())
        else {
            return Ok(TradingAnswer::Unknown);
        };
        let key = |holder| PositionKey { account: account.clone(), symbol: symbol.clone(), holder };
        if from.is_some_and(|holder| !self.has_quantity(&key(holder.into()), (*quantity).into())) {
            return Ok(TradingAnswer::Stale);
        }
        self.audit(at, audit)?;
        let price = self.trading.market_price(&venue, symbol, self.wall_ms().unwrap_or_default());
        self.trading.adjust(adjustment, price);
        Ok(CHANGED)
    }

    /// Returns whether a quantity is between zero and a position, before or after its fees.
    fn has_quantity(&self, key: &PositionKey, quantity: Total) -> bool {
        let ends = [Total::ZERO, self.trading.counters.position(key), self.trading.quantity(key)];
        ends.iter().any(|end| *end <= quantity) && ends.iter().any(|end| *end >= quantity)
    }

    pub(super) fn record_balance(&mut self, account: AccountId, entry: BalanceEntry) -> TradingAnswer {
        if !self.trading.configuration.account(&account).is_some_and(|it| it.is_followed()) {
            return TradingAnswer::Unknown;
        }
        if self.trading.balances.contains_key(&account) == matches!(entry, BalanceEntry::Opening { .. }) {
            return TradingAnswer::Stale;
        }
        self.trading.balances.entry(account).or_default().record(entry, self.serial);
        CHANGED
    }

    /// The audit records the amounts, which the command does not contain.
    pub(super) fn accept_finding(
        &mut self,
        at: Position,
        id: Serial,
        audit: Audit,
    ) -> Result<TradingAnswer, Refusal> {
        audit.check()?;
        let accepted =
            self.trading.balances.iter_mut().find_map(|(account, it)| Some((account, it.accept(id)?)));
        let Some((account, (asset, finding))) = accepted else { return Ok(TradingAnswer::Unknown) };
        let (expected, actual) = (finding.difference.expected, finding.difference.actual);
        let subject =
            format!("finding {id}: {asset} of account {account}, expected {expected}, actual {actual}");
        self.audit(at, Audit { subject, ..audit })?;
        Ok(CHANGED)
    }

    /// Values the positions in a symbol at its market price, or without one at `fallback`.
    pub(super) fn revalue(&mut self, venue: &VenueId, symbol: &Symbol, fallback: Option<Decimal>) {
        let market = self.trading.market_price(venue, symbol, self.wall_ms().unwrap_or_default());
        if let Some(price) = market.or(fallback).filter(|_| self.level >= level::POSITIONS) {
            self.trading.revalue(venue, symbol, price);
        }
    }

    /// Returns the leader's wall clock at the present log time; `None` until a leader has logged it.
    pub fn wall_ms(&self) -> Option<i64> {
        self.term_clock.map(|clock| clock.wall_zero.wall_ms(self.now))
    }
}
