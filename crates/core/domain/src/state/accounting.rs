//! Applies the commands on positions and balances: adjustments, facts about balances, and accepted findings.
//!
//! A command that names no configured record, or no open finding, changes nothing.
//!
//! The *desk* is the trading configuration. A *finding* is a difference between the log and the exchange,
//! which an operator must accept. An account is *followed* if the leader reads it at the exchange.

use super::State;
use crate::trading::balance::BalanceEntry;
use crate::trading::command::{Adjustment, TradingAnswer};
use crate::trading::desk::DeskView;
use crate::trading::scope::PositionKey;
use crate::trading::switch::SwitchResult;
use crate::trading::total::Total;
use crate::{AccountId, Audit, Position, Refusal, Serial, level};

const CHANGED: TradingAnswer = TradingAnswer::Switched(SwitchResult::Changed);

impl State {
    /// Returns the trading records with the sums of the open orders.
    pub fn desk(&self) -> DeskView<'_> {
        DeskView { trading: &self.trading, exposures: &self.exposures, level: self.level }
    }

    /// Applies an operator's adjustment, which takes a quantity from a source position, gives it to a target
    /// position, or both.
    ///
    /// Answers [`TradingAnswer::Stale`] if the source does not hold the quantity, as after another operator
    /// has assigned it. Answers [`TradingAnswer::Unknown`] if the desk lacks its names, unless a position is
    /// left under them.
    pub(super) fn adjust_position(
        &mut self,
        at: Position,
        adjustment: &Adjustment,
        audit: Audit,
    ) -> Result<TradingAnswer, Refusal> {
        let Adjustment { account, symbol, position_side, to, quantity, .. } = adjustment;
        let source = adjustment.source();
        let target = adjustment.target();

        let has_account = self
            .trading
            .configuration
            .account(account)
            .is_some_and(|configured| configured.has_position_side(*position_side));
        let is_configured =
            has_account && to.as_ref().is_none_or(|id| self.trading.configuration.strategy(id).is_some());

        // A position can outlast its account or strategy in the desk, and must still be corrected.
        if !is_configured && !target.as_ref().or(source.as_ref()).is_some_and(|key| self.is_left_behind(key))
        {
            return Ok(TradingAnswer::Unknown);
        }
        if source.as_ref().is_some_and(|source| !self.has_quantity(source, (*quantity).into())) {
            return Ok(TradingAnswer::Stale);
        }

        self.audit(at, audit)?;
        let price = self.trading.market_price(account, symbol, self.wall_ms().unwrap_or_default());
        self.trading.adjust(adjustment, price);
        for position in source.iter().chain(&target) {
            self.follow_position(position);
        }
        Ok(CHANGED)
    }

    /// Returns whether a position can be adjusted although the desk no longer has its names.
    pub fn is_left_behind(&self, key: &PositionKey) -> bool {
        self.level >= level::RISK_RULES && !self.trading.quantity(key).is_zero()
    }

    /// Returns whether a quantity is between zero and a position, before or after its fees.
    pub(super) fn has_quantity(&self, key: &PositionKey, quantity: Total) -> bool {
        let bounds = [Total::ZERO, self.trading.counters.position(key), self.trading.quantity(key)];
        bounds.iter().any(|bound| *bound <= quantity) && bounds.iter().any(|bound| *bound >= quantity)
    }

    /// Records a fact that the leader has read about the balances of an account. Answers
    /// [`TradingAnswer::Stale`] for an entry that is out of order.
    pub(super) fn record_balance(&mut self, account: AccountId, entry: BalanceEntry) -> TradingAnswer {
        if !self.trading.configuration.account(&account).is_some_and(|configured| configured.is_followed()) {
            return TradingAnswer::Unknown;
        }

        // The opening balances come first, and only once.
        let has_opened = self.trading.balances.contains_key(&account);
        let is_opening = matches!(entry, BalanceEntry::Opening { .. });
        if has_opened == is_opening {
            return TradingAnswer::Stale;
        }

        self.trading.balances.entry(account).or_default().record(entry, self.serial);
        CHANGED
    }

    /// Books the finding with this id on an operator's word. Answers [`TradingAnswer::Unknown`] if none is
    /// open. The audit records the amounts, which the command does not contain.
    pub(super) fn accept_finding(
        &mut self,
        at: Position,
        id: Serial,
        audit: Audit,
    ) -> Result<TradingAnswer, Refusal> {
        audit.check()?;
        let accepted = self.accept_balance_finding(id).or_else(|| self.accept_symbol_finding(id));
        let Some(subject) = accepted else { return Ok(TradingAnswer::Unknown) };

        self.audit(at, Audit { subject, ..audit })?;
        Ok(CHANGED)
    }

    /// Books the finding of a balance with an id. Returns the subject for the audit history.
    fn accept_balance_finding(&mut self, id: Serial) -> Option<String> {
        let (account, (asset, finding)) = self
            .trading
            .balances
            .iter_mut()
            .find_map(|(account, balances)| Some((account, balances.accept(id)?)))?;

        let expected = finding.difference.expected;
        let actual = finding.difference.actual;
        Some(format!("finding {id}: {asset} of account {account}, expected {expected}, actual {actual}"))
    }

    /// Returns the leader's wall clock at the present log time; `None` until a leader has logged it.
    pub fn wall_ms(&self) -> Option<i64> {
        self.term_clock.map(|clock| clock.wall_zero.wall_ms(self.now))
    }
}
