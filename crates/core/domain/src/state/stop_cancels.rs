//! Keeps a position's stop from cancels that would leave it unprotected. `docs/protection.md` has the rules.
//!
//! A cancel can fail, and reach the exchange minutes later. So that of a bot must pass its check at every
//! repetition, whether the bot or the cluster makes it. That of a kill switch ends with the switch.
//!
//! *Cover* is the part of a position that confirmed stop-loss orders would close. The *successor* of a stop
//! is the bot's next stop or sale. A *restored* stop was placed after the backup from which the cluster was
//! restored, so its strategy is unknown. A *list* is an OCO pair of a stop leg and a target leg.
//!
//! A position is *protected* if the setting `protect_positions` holds for it. A cancel is *firm* unless it
//! belongs to a conditional replacement that the venue has not shown, or frees coins for a sale.

use super::State;
use crate::LeaseName;
use crate::orders::command::Authority;
use crate::orders::id::OrderId;
use crate::orders::intent::Side;
use crate::orders::order::{Order, Sender, TermAndTime};
use crate::orders::reason::{Reason, Scope};
use crate::orders::table::Row;
use crate::trading::limits::MessageRate;
use crate::trading::protection::StopEnd;
use crate::trading::{CheckContext, Holder, LimitKey, Market, PositionKey, Total};

/// Decision about the cancel of an order that is still open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CancelRepetition {
    /// The cluster repeats it until the order is closed.
    Unconditional,
    /// The cluster repeats it under the lease of the bot, which can place the next stop.
    ForBot(Authority),
    /// The stop stays until its bot could replace it.
    Deferred,
}

// First cancels.
impl State {
    /// Returns the reasons why a bot must keep a stop for now. Bots cancel first, and then place the next
    /// stop or the sale, so whatever would refuse that order refuses the cancel. `lease` is that of the bot.
    pub(super) fn reasons_to_keep_stop(
        &self,
        order: &Order,
        lease: &LeaseName,
        request: &CheckContext<'_>,
    ) -> Vec<Reason> {
        let Some(stop) = self.orders.get(self.orders.stop_leg_of(order)) else { return Vec::new() };
        let Some(key) = self.position_behind(stop) else { return Vec::new() };

        // The rule holds with `protect_positions`, and under a kill switch that keeps stops. The product
        // never has the planted bug.
        let desk = self.desk();
        let trader = stop.intent().map(|intent| &intent.trader);
        let is_protected = self.protects(&key);
        let is_kept =
            desk.subjects_of(&key, trader).any(|subject| self.trading.switches.keeps_stops(&subject));
        if (!is_protected && !is_kept) || planted::is_active(planted::Bug::LastStopCanceled) {
            return Vec::new();
        }

        // Look for anything that would refuse the successor, the most general causes first.
        let mut reasons = desk.obstacles_to_exit(&key, trader, request);
        reasons.extend(self.disagreement());
        if reasons.is_empty() && stop.is_external() && !stop.is_by_hand() {
            reasons = desk.switches_against_unknown_bot(&key);

            // Of the bot of an adopted stop only the trader is unknown.
            let is_on_trader = |reason: &Reason| {
                matches!(reason, Reason::Killed(Scope::Trader) | Reason::Mode(Scope::Trader, _))
            };
            reasons.retain(|reason| stop.is_restored() || is_on_trader(reason));
        }

        // The position can have moved to another strategy, and the stop's own bot can place nothing for it.
        if reasons.is_empty() && stop.acting_strategy().is_some() {
            let missing_name = self.trading.configuration.missing_name(&stop.position_key());
            reasons.extend(missing_name.map(Reason::NotPermitted));
        }
        if reasons.is_empty() {
            reasons = self.reasons_against_successor(&key, stop, request);
        }

        // The bot could neither sell nor protect coins that belong to no strategy yet.
        if key.holder == Holder::Restored
            && !self.is_dust(&key, self.trading.held(&key))
            && reasons.is_empty()
        {
            reasons.push(Reason::Unreconciled);
        }

        // Every strategy that would get a reservation needs room in its allowance.
        let positions = self.positions_of_successor(&key, lease);
        let mut rates = positions.iter().map(|position| self.rates_against_cancel(position));
        reasons.extend(rates.find(|rates| !rates.is_empty()).unwrap_or_default());

        // A stop that adds no cover can go, whatever the obstacles.
        if !reasons.is_empty() && self.is_needed(&key, stop) { reasons } else { Vec::new() }
    }

    /// Returns the controls that would refuse the next stop as an entry, because the position is smaller than
    /// its bot believes, or trades by hand may have made it so.
    fn reasons_against_successor(
        &self,
        key: &PositionKey,
        stop: &Order,
        request: &CheckContext<'_>,
    ) -> Vec<Reason> {
        let desk = self.desk();
        let Some(intent) = self.intent_of(stop) else { return Vec::new() };
        // Without such trades only a stop that exceeds its position is in danger. For one that fits, the list
        // is empty.
        if desk.all_unassigned_against(key, intent.side).is_zero() {
            let long_only = self.reasons_against_size(stop);
            if !long_only.is_empty() || self.sellable_below_stop(stop).is_none() {
                return long_only;
            }
        }

        // Try to replace the stop by itself, and keep the reasons that an exit would have passed.
        let Some(overlap) = self.conditional_overlap(stop, &intent) else { return Vec::new() };
        let mut reasons = desk.replace(&intent, overlap, &intent, request).err().unwrap_or_default();
        reasons.retain(Reason::spares_exits);
        reasons
    }

    /// Returns each `long_only` that would refuse another Spot stop for the open quantity of this one.
    pub(super) fn reasons_against_size(&self, stop: &Order) -> Vec<Reason> {
        let Some((intent, sellable)) = self.intent_of(stop).zip(self.sellable_below_stop(stop)) else {
            return Vec::new();
        };

        let desk = self.desk();
        let long_only = desk.limits(&intent).filter(|(_, limits)| limits.long_only);
        long_only
            .map(|(key, _)| Reason::LongOnly { scope: key.scope(), sellable: sellable.decimal() })
            .collect()
    }

    /// Returns the quantity that the exits of a protected Spot position can have, if that is less than its
    /// stop would sell.
    fn sellable_below_stop(&self, stop: &Order) -> Option<Total> {
        let key = &self.heir_of(stop.position_key());
        if stop.market != Market::Spot || stop.side() != Some(Side::Sell) || !self.protects(key) {
            return None;
        }

        let sellable = self.desk().closable(key, Side::Sell);
        (sellable < stop.open_quantity().unwrap_or_default().into()).then_some(sellable)
    }

    /// Returns all message rates of a position while its strategy's allowance for exits has no room. The
    /// successor of a stop would pass them in any case, so only the refusal of the cancel can slow down a
    /// bot.
    fn rates_against_cancel(&self, position: &PositionKey) -> Vec<Reason> {
        let Some(strategy) = position.holder.strategy() else { return Vec::new() };
        let retry_ms = self.allowance_wait_ms(strategy);
        if retry_ms == 0 {
            return Vec::new();
        }

        let mut reasons = Vec::new();
        for key in LimitKey::all(&position.account, Some(strategy), &position.symbol) {
            let rate = self.trading.configuration.limits(&key).and_then(|limits| limits.message_rate);
            let Some(MessageRate { count, per_ms }) = rate else { continue };
            reasons.push(Reason::MessageRate { scope: key.scope(), count, per_ms, retry_ms });
        }
        reasons
    }

    /// Returns whether the cancel of an order would take cover from a position. For a list, either leg stands
    /// for the stop.
    pub fn gives_needed_cover(&self, order: &Order) -> bool {
        self.position_needing(order).is_some()
    }

    /// Returns the position for which [`State::gives_needed_cover`] holds.
    pub(super) fn position_needing(&self, order: &Order) -> Option<PositionKey> {
        let stop = self.orders.get(self.orders.stop_leg_of(order))?;
        self.position_behind(stop).filter(|key| self.is_needed(key, stop))
    }

    /// Returns whether a position would have less cover without a stop, once that is confirmed.
    fn is_needed(&self, key: &PositionKey, stop: &Order) -> bool {
        // A held stop has never reached the venue.
        if stop.held_until.is_some() {
            return false;
        }

        let with = self.cover_by(key, &|other| other.id == stop.id || other.venue.is_alive());
        let without = self.cover_by(key, &|other| other.id != stop.id && other.venue.is_alive());

        // A trailing stop that the log does not know to be activated may cover all that the others leave.
        let may_trail = !stop.is_stop_loss() && stop.end_at_venue().is_none() && self.is_staying(stop);
        let added = if may_trail { without.uncovered } else { with.quantity.minus(without.quantity) };
        let gives_cover = !self.is_dust(key, added);

        // A stop that its bot has tried to cancel is in neither cover, and is needed all the same. One in a
        // mass cancel goes anyway.
        self.awaits_successor(stop) || gives_cover && !self.is_in_mass_cancel(stop)
    }
}

// Repeated cancels.
impl State {
    /// Returns whether, and under which authority, the cancel of an open order is repeated now.
    pub fn cancel_repetition(&self, order: &Order, present: TermAndTime) -> CancelRepetition {
        if !self.awaits_successor(order) || self.is_abandoned(order) {
            return CancelRepetition::Unconditional;
        }

        // A restored stop has no strategy, so any lease on its account can be the one.
        let wall_ms = self.wall_ms().unwrap_or_default();
        for strategy in self.trading.configuration.strategies() {
            let Some(lease) = self.lease_of(&strategy.lease) else { continue };

            let by = Authority::Lease { lease: strategy.lease.clone(), token: lease.token };
            if self.reasons_against_cancel(present, order, Sender::Cluster, &by, wall_ms).is_empty() {
                return CancelRepetition::ForBot(by);
            }
        }
        CancelRepetition::Deferred
    }

    /// Returns whether a protected position still depends on a stop that its bot has tried to cancel. For a
    /// list, either leg stands for the stop.
    pub fn awaits_successor(&self, order: &Order) -> bool {
        self.position_awaiting_successor(order).is_some()
    }

    /// Returns the position for which [`State::awaits_successor`] holds.
    pub(super) fn position_awaiting_successor(&self, order: &Order) -> Option<PositionKey> {
        let (key, end) = self.position_losing_stop(order)?;
        matches!(end, StopEnd::ByBot | StopEnd::NotReplaced | StopEnd::Passed).then_some(key)
    }

    /// Returns the protected position that a pending cancel would leave without a stop, and who has asked for
    /// that. A mass cancel that is in force decides by itself.
    fn position_losing_stop(&self, order: &Order) -> Option<(PositionKey, StopEnd)> {
        let watches = &self.trading.protection.watches;
        if watches.is_empty() || order.end_at_venue().is_some() || !self.has_firm_cancel(order) {
            return None;
        }

        let stop = self.orders.get(self.orders.stop_leg_of(order))?;
        let key = self.position_behind(stop).filter(|key| self.protects(key))?;
        let end = watches.get(&key)?.ended_stop?.end;

        // Together with its successor the stop could close the position twice.
        let has_successor = self.stop_losses(&key).any(|other| other.id > stop.id);
        (!has_successor && !self.is_in_mass_cancel(stop)).then_some((key, end))
    }

    /// Takes back the cancels of the stops among the open orders of a released mass cancel. The other cancels
    /// that it has sent go on: bots have seen them as pending, and count those orders as gone.
    pub(super) fn spare_stops(&mut self, orders: impl Iterator<Item = OrderId>) {
        let is_spared = |order: &&Row| {
            let is_by_cluster = matches!(self.position_losing_stop(order), Some((_, StopEnd::ByCluster)));
            is_by_cluster && !self.is_abandoned(order)
        };
        let spared = orders.filter_map(|id| self.orders.get(id)).filter(is_spared).map(|order| order.id);

        for order in Vec::from_iter(spared) {
            self.take_back_cancels(order);
        }
    }

    /// Records that an operator has canceled an order, so that the cancel is not deferred like one of the
    /// bot.
    pub(super) fn note_forced_cancel(&mut self, order: OrderId) {
        let Some(key) = self.orders.get(order).and_then(|order| self.position_awaiting_successor(order))
        else {
            return;
        };
        self.change_watch(&key, |watch| {
            if let Some(stop) = &mut watch.ended_stop {
                (stop.order, stop.end) = (order, StopEnd::ByOperator);
            }
        });
    }
}
