//! Closing orders for a kill switch that flattens.
//!
//! The elected node chooses their quantities, and `apply` checks each again, so that one from a leader with
//! an old view is refused. On a spot market nothing else keeps a sale within the position, so it must never
//! exceed what the strategy certainly holds.
//!
//! A *flatten* closes the positions in the scope (`subject`) of a kill switch. Each position gets a limited
//! number of *rounds* of market orders. An account ends with its *rests*, the residual positions that could
//! not be closed. The *kept stops* are the protective stops that the kill switch has not canceled.
//!
//! The cluster sends the orders of a *gateway* account. `disagreement` is the reason against all orders while
//! the states of the nodes differ without a majority.

use std::collections::BTreeSet;

use super::State;
use super::mass_cancel::give_up_stop;
use super::orders::refused;
use crate::limits::FLATTEN_ROUNDS_MAX;
use crate::orders::command::{Close, OrderAnswer};
use crate::orders::intent::{Intent, OrderType, PositionSide, Side};
use crate::orders::options::Options;
use crate::orders::order::{Order, Sender, TermAndTime};
use crate::orders::reason::{Fault, Field, Reason};
use crate::trading::account::{Account, AccountMode};
use crate::trading::command::TradingAnswer;
use crate::trading::flatten::{Flatten, Rest};
use crate::trading::mass_cancel::{MassCancel, Stage};
use crate::trading::switch::SwitchResult;
use crate::trading::{Configuration, Market, PositionKey, Subject, Total};
use crate::{AccountId, Answer, Audit, Decimal, LeaseName, Position, Refusal, Symbol, Token, level};

/// Names with which closing orders are recorded, in the place of those that a bot gives.
const ALGORITHM: &str = "flatten";
const TRADER: &str = "kill-switch";

// Commands.
impl State {
    /// Returns the progress of a flatten that has just begun.
    pub(super) fn new_flatten(&self, subject: &Subject) -> Flatten {
        let configuration = &self.trading.configuration;

        // A position outlasts the permission to trade it, so its account is covered in any case.
        let positions =
            if self.level >= level::PROTECTION { self.positions_to_flatten(subject) } else { Vec::new() };

        let is_covered = |account: &&Account| {
            let has_position = positions.iter().any(|key| key.account == account.id);
            account.mode == AccountMode::Gateway
                && (has_position || covers_account(configuration, subject, account))
        };

        let pending = configuration.accounts().filter(is_covered).map(|account| account.id.clone()).collect();
        Flatten { pending, ..Flatten::default() }
    }

    /// Authorises one closing order of a flatten, and counts its round. Answers with all reasons if the order
    /// is refused.
    pub(super) fn close_position(&mut self, at: Position, close: Close) -> Result<Answer, Refusal> {
        let Close { subject, position, side, quantity, round, wall_ms } = close;
        let wall_ms = wall_ms.ok_or(Refusal::WallClock)?;
        let Some(intent) = self.closing_intent(&position, side, quantity, wall_ms) else {
            return Ok(refused(vec![Reason::NotPermitted(Field::Order)]));
        };

        let mut reasons = self.reasons_against_closing(&subject, &position, self.present(at));
        reasons.extend(intent.faults());
        reasons.extend(self.check_reduces(&subject, &intent, quantity.into()));
        // `known` finds an order under the same key. Even an equal one refuses this order, which is no retry.
        reasons.extend(
            self.known(&intent).map(|known| known.map_or_else(|reason| reason, Reason::DuplicateKey)),
        );

        // Rounds count from 1. A position can have several orders in one round, but cannot go back to an
        // earlier one.
        let present_round = self.flatten_rounds(&subject, &position).max(1);
        if !(present_round..=FLATTEN_ROUNDS_MAX).contains(&round) {
            reasons.push(Reason::NotInState);
        }
        if !reasons.is_empty() {
            return Ok(refused(reasons));
        }

        let mass_cancel = self.trading.switches.mass_cancels.get_mut(&subject);
        let flatten =
            mass_cancel.and_then(|mass_cancel| mass_cancel.flatten.as_mut()).expect("it was just checked");
        flatten.rounds.insert(position, round);
        flatten.orders += 1;

        Ok(Answer::Order(Box::new(self.authorize_closing(at, intent, wall_ms))))
    }

    /// Records and authorises an order that the cluster has made itself.
    pub(super) fn authorize_closing(&mut self, at: Position, intent: Intent, wall_ms: i64) -> OrderAnswer {
        let instrument = self.trading.configuration.instrument_of(&intent.account, &intent.symbol);
        let market = self.trading.account_price(&intent.account, &intent.symbol, wall_ms);
        let valuation = instrument.zip(market).map(|(instrument, market)| instrument.valuation(market.price));

        let order = Order { is_closing: true, ..self.new_order(intent, wall_ms) };
        self.authorize(at, order, Sender::Cluster, wall_ms, valuation)
    }

    /// Makes the running flattens send no more closing orders for a position, by setting its round to the
    /// last.
    pub(super) fn use_up_rounds(&mut self, key: &PositionKey) {
        let subjects: Vec<_> = self.flattens_of(key).cloned().collect();
        for (subject, mass_cancel) in &mut self.trading.switches.mass_cancels {
            if let Some(flatten) = mass_cancel.flatten.as_mut().filter(|_| subjects.contains(subject)) {
                flatten.rounds.insert(key.clone(), FLATTEN_ROUNDS_MAX);
            }
        }
    }

    /// Ends the flatten of an account. Its kept stops are canceled now, except those that still have a
    /// position to protect. Answers [`TradingAnswer::Stale`] unless the account's flatten is still running.
    pub(super) fn end_flatten(
        &mut self,
        at: Position,
        (subject, account): (&Subject, AccountId),
        rests: Vec<Rest>,
        audit: Audit,
    ) -> Result<TradingAnswer, Refusal> {
        audit.check()?;
        let mut still_open = self.positions_beyond(subject, &account);
        let Some(mass_cancel) = self.trading.switches.mass_cancels.get_mut(subject) else {
            return Ok(TradingAnswer::Stale);
        };
        let Some(flatten) = mass_cancel.flatten.as_mut().filter(|flatten| flatten.pending.contains(&account))
        else {
            return Ok(TradingAnswer::Stale);
        };

        // Open positions are those outside the scope, and the rests.
        still_open.extend(rests.iter().map(|rest| (rest.symbol.clone(), rest.position_side)));
        flatten.pending.remove(&account);
        if !rests.is_empty() {
            flatten.rests.insert(account.clone(), rests);
        }

        for id in mass_cancel.kept_stops.clone() {
            let stop = self.orders.get(id).expect("a kept stop is open");

            // A spot stop is given up as soon as it fits no position, so one that is still kept has its
            // position.
            let has_position = stop.market == Market::Spot && self.level >= level::PROTECTION
                || still_open.contains(&(stop.symbol().clone(), stop.position_side()));
            if *stop.account() == account && !has_position {
                give_up_stop(mass_cancel, &self.orders, id);
            }
        }

        self.audit(at, audit)?;
        Ok(TradingAnswer::Switched(SwitchResult::Changed))
    }

    /// Ends the flatten of each account for which the cluster no longer sends orders. Nothing else would ever
    /// end it.
    pub(super) fn drop_unconfigured_flattens(&mut self) {
        let configuration = &self.trading.configuration;
        let is_gateway = |id: &AccountId| {
            configuration.account(id).is_some_and(|account| account.mode == AccountMode::Gateway)
        };

        for flatten in self
            .trading
            .switches
            .mass_cancels
            .values_mut()
            .filter_map(|mass_cancel| mass_cancel.flatten.as_mut())
        {
            flatten.pending.retain(is_gateway);
        }
    }
}

// Reads.
impl State {
    /// Returns the strategies' open positions in a scope, also those on direct accounts, which the cluster
    /// cannot close.
    pub fn positions_to_flatten(&self, subject: &Subject) -> Vec<PositionKey> {
        let keys = self.trading.counters.positions.keys();
        keys.filter(|key| self.covers_position(subject, key) && !self.trading.held(key).is_zero())
            .cloned()
            .collect()
    }

    /// Returns the key under which a position that a futures venue shows is closed: that of the symbol's
    /// owner, or else that of a strategy that has left it behind. `None`: no strategy in the scope has the
    /// position.
    pub fn position_to_flatten(
        &self,
        subject: &Subject,
        account: &AccountId,
        symbol: &Symbol,
        side: PositionSide,
    ) -> Option<PositionKey> {
        let owner_key = self.trading.configuration.position_of_owner(account, symbol, side);
        let logged =
            PositionKey::rows_in(&self.trading.counters.positions, account, symbol).map(|(key, _)| key);

        let mut candidates =
            std::iter::once(&owner_key).chain(logged.filter(|key| key.position_side == side));
        candidates.find(|key| self.covers_position(subject, key)).cloned()
    }

    /// Returns the open positions of an account that a scope does not cover. A futures symbol can have got
    /// another owner, whose position the stops of the former one still protect.
    fn positions_beyond(&self, subject: &Subject, account: &AccountId) -> BTreeSet<(Symbol, PositionSide)> {
        if self.level < level::PROTECTION {
            return BTreeSet::new();
        }

        let keys = self.trading.counters.positions.keys().filter(|key| key.account == *account);
        keys.filter(|key| !self.covers_position(subject, key))
            .filter(|key| !self.trading.account_position(account, &key.symbol, key.position_side).is_zero())
            .map(|key| (key.symbol.clone(), key.position_side))
            .collect()
    }

    /// Returns the reasons why a position cannot get a closing order now.
    pub fn reasons_against_closing(
        &self,
        subject: &Subject,
        key: &PositionKey,
        present: TermAndTime,
    ) -> Vec<Reason> {
        let mass_cancel = self.trading.switches.mass_cancels.get(subject);
        let Some(mass_cancel) = mass_cancel.filter(|_| self.is_flattening(subject, key)) else {
            return vec![Reason::NotPermitted(Field::Order)];
        };

        let mut reasons = self.check_venue_of(key, OrderType::Market, present);
        reasons.extend(self.awaits_cancels(mass_cancel, key).then_some(Reason::NotInState));
        reasons.extend(self.disagreement());
        reasons
    }

    /// Returns the reasons why the cluster can send no order of its own for a position, whichever flatten
    /// asks for it.
    pub fn obstacles_to_closing(
        &self,
        key: &PositionKey,
        order_type: OrderType,
        present: TermAndTime,
    ) -> Vec<Reason> {
        let mut reasons = self.check_venue_of(key, order_type, present);
        reasons.extend(self.disagreement());
        reasons
    }

    /// Returns the reasons of the desk against any closing order of this type for a position. It checks a
    /// sample order without a quantity.
    fn check_venue_of(&self, key: &PositionKey, order_type: OrderType, present: TermAndTime) -> Vec<Reason> {
        // This check needs neither a lease nor a wall time, so `None` and 0 stand for them.
        match self.closing_intent(key, self.desk().closing_side(key), Decimal::ZERO, 0) {
            Some(intent) => self
                .desk()
                .close(&Intent { order_type, ..intent }, &self.request(present, Sender::Cluster, None, 0)),
            None => vec![Reason::NotPermitted(Field::Order)],
        }
    }

    /// Returns the reasons against an authorised closing order that have come up since, such as the release
    /// of its kill switch.
    pub(super) fn reasons_against_closing_order(
        &self,
        order: &Order,
        intent: &Intent,
        present: TermAndTime,
    ) -> Vec<Reason> {
        let key = order.position_key();

        // A stop that is placed again protects what is left, also when no flatten runs any more.
        if order.is_stop() {
            return self.obstacles_to_closing(&key, intent.order_type, present);
        }

        // The open orders already contain the order, so it adds nothing. One flatten that allows it is
        // enough, and `None` sorts first.
        let faults = self.flattens_of(&key).map(|subject| self.check_reduces(subject, intent, Total::ZERO));
        let Some(fault) = faults.min_by_key(Option::is_some) else {
            return vec![Reason::NotPermitted(Field::Order)];
        };

        let request = self.request(present, Sender::Cluster, None, 0);
        let mut reasons = self.desk().close(intent, &request);
        reasons.extend(fault);
        reasons.extend(self.disagreement());
        reasons
    }

    /// Returns a reason unless a closing order can only make its position smaller. `added` is the part of its
    /// quantity that the open orders do not contain yet.
    fn check_reduces(&self, subject: &Subject, intent: &Intent, added: Total) -> Option<Reason> {
        let key = PositionKey::of(intent);
        let reduces = match self.trading.configuration.market_of(&intent.account) {
            Market::Spot => {
                // The venue would sell any coins of the account, so only this check keeps the sale within the
                // position. `unlocked` are its coins that no open sale needs. `sale_limit` keeps the whole
                // account from going short; the empty map means that no other sale is planned.
                intent.side == Side::Sell
                    && added <= self.unlocked(&key)
                    && self.sale_limit(subject, &key, &[].into()).is_none_or(|limit| added <= limit)
            }
            Market::Linear => {
                // The venue keeps a reducing order within the position. A retry must also stay within the
                // rest, so that it closes nothing that was opened later.
                let is_retry =
                    self.flatten_of(subject).is_some_and(|flatten| flatten.retried_rest_of(&key).is_some());
                intent.is_reducing(Market::Linear)
                    && (!is_retry || added <= self.retry_room(subject, &key, intent.side))
            }
        };
        (!reduces).then_some(Reason::Invalid(Field::ReduceOnly, Fault::WouldNotReduce))
    }

    /// Returns whether a position must wait for the cancels in its symbol.
    fn awaits_cancels(&self, mass_cancel: &MassCancel, key: &PositionKey) -> bool {
        let mut to_cancel =
            mass_cancel.open.get(&key.account).into_iter().flatten().filter_map(|id| self.orders.get(*id));
        // In the stage `Engaged` an order of the scope can still be on its way to the venue.
        mass_cancel.stage == Stage::Engaged && self.awaits_unknown_orders(&key.account)
            || to_cancel.any(|order| *order.symbol() == key.symbol && self.delays_closing(order))
    }

    /// Returns whether closing orders wait for the cancel of an open order. One that the venue has forgotten
    /// needs an operator, and must not keep the position open.
    pub fn delays_closing(&self, order: &Order) -> bool {
        !order.flags().forgotten
            && (self.orders.is_resting(order) || self.awaits_unknown_orders(order.account()))
    }

    /// Returns whether the closing orders of an account wait for orders that the venue has not shown. On
    /// futures they do not: a reducing order cannot reverse a position, and a later round closes what an
    /// unknown order adds.
    fn awaits_unknown_orders(&self, account: &AccountId) -> bool {
        self.level < level::PROTECTION || self.trading.configuration.market_of(account) == Market::Spot
    }

    pub fn flatten_of(&self, subject: &Subject) -> Option<&Flatten> {
        self.trading.switches.mass_cancels.get(subject)?.flatten.as_ref()
    }

    /// Returns the number of rounds that a position has had.
    pub fn flatten_rounds(&self, subject: &Subject, key: &PositionKey) -> u32 {
        self.flatten_of(subject).and_then(|flatten| flatten.rounds.get(key).copied()).unwrap_or(0)
    }

    /// Returns the scopes of the flattens that are still closing a position.
    pub fn flattens_of(&self, key: &PositionKey) -> impl Iterator<Item = &Subject> {
        self.trading.switches.mass_cancels.keys().filter(|subject| self.is_flattening(subject, key))
    }

    /// Returns whether the flatten of a scope covers a position, and still runs on its account or retries its
    /// rest.
    fn is_flattening(&self, subject: &Subject, key: &PositionKey) -> bool {
        let is_under_way = |flatten: &Flatten| {
            flatten.pending.contains(&key.account) || flatten.retried_rest_of(key).is_some()
        };
        self.flatten_of(subject).is_some_and(is_under_way) && self.covers_position(subject, key)
    }

    /// Returns whether a position is a strategy's, and in a scope. No position belongs to a trader.
    fn covers_position(&self, subject: &Subject, key: &PositionKey) -> bool {
        let Some(strategy) = key.holder.strategy() else { return false };
        match subject {
            Subject::All => true,
            Subject::Venue(id) => {
                self.trading.configuration.account(&key.account).is_some_and(|account| account.venue == *id)
            }
            Subject::Account(id) => key.account == *id,
            Subject::Strategy(id) => strategy == id,
            Subject::Symbol(symbol) => key.symbol == *symbol,
            Subject::Trader(_) => false,
        }
    }

    /// Returns the market order that closes a part of a strategy's position; `None` for a position of another
    /// holder.
    pub(super) fn closing_intent(
        &self,
        key: &PositionKey,
        side: Side,
        quantity: Decimal,
        wall_ms: i64,
    ) -> Option<Intent> {
        let strategy = key.holder.strategy()?;

        // No lease covers the order, so its token is one that was never granted.
        let configured = self.trading.configuration.strategy(strategy).map(|strategy| strategy.lease.clone());
        let lease = configured.or_else(|| LeaseName::new(ALGORITHM))?;

        Some(Intent {
            // The timestamp lets the record of the key expire, and the serial makes the key unique.
            key: format!("{wall_ms}-{ALGORITHM}-{}", self.serial).parse().ok()?,
            account: key.account.clone(),
            strategy: strategy.clone(),
            algorithm: ALGORITHM.parse().ok()?,
            trader: TRADER.parse().ok()?,
            symbol: key.symbol.clone(),
            side,
            order_type: OrderType::Market,
            time_in_force: None,
            quantity,
            price: None,
            stop_price: None,
            // Hedge mode forbids the flag: there the position side makes the order reducing.
            reduce_only: key.position_side == PositionSide::Both,
            options: Options { position_side: key.position_side, ..Options::default() },
            lease,
            token: Token::new(self.epoch, self.serial),
        })
    }
}

/// Returns whether a scope can have positions on an account.
pub(super) fn covers_account(configuration: &Configuration, subject: &Subject, account: &Account) -> bool {
    match subject {
        Subject::All => true,
        Subject::Venue(id) => account.venue == *id,
        Subject::Account(id) => account.id == *id,
        // A strategy that the desk no longer has can have left positions on any account.
        Subject::Strategy(id) => {
            configuration.strategy(id).is_none_or(|strategy| strategy.accounts.contains(&account.id))
        }
        Subject::Symbol(symbol) => configuration.instrument(&account.venue, symbol).is_some(),
        Subject::Trader(_) => false,
    }
}
