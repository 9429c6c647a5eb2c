//! Records the incidents of positions, and drops them when their cause is gone. Below feature level 6 there
//! are none.
//!
//! An *incident* is an event that an operator must hear of, and that nothing else in the state would show: a
//! refused exit, a canceled or failed stop, an ignored price. An *exit* makes its strategy's position
//! smaller. The setting `limit_exits` decides whether limits on size also refuse exits.
//!
//! An account is *under protection* from feature level 7 on, if the cluster sends its orders.

use super::State;
use crate::level;
use crate::orders::id::OrderId;
use crate::orders::intent::Intent;
use crate::orders::order::Order;
use crate::orders::reason::{Limit, LimitScope, Reason};
use crate::trading::exposure::update_or_remove;
use crate::trading::incident::{FailedStop, Incidents};
use crate::trading::{Class, LimitKey, Overlap, PositionKey, Total};

impl State {
    /// Records that an order was refused, if it is an exit.
    pub(super) fn note_refused_exit(&mut self, intent: &Intent, overlap: Overlap, reasons: &[Reason]) {
        // The position's series of failed exits is kept apart from its incidents.
        self.watch_refusal(intent, overlap, reasons);

        // A request of a fenced bot, or an invalid one, would not have passed with any limits. A rate limit
        // is no risk control, and is recognised by its wait time.
        let is_valid = reasons.iter().all(|reason| reason.is_risk_control() || reason.retry_ms().is_some());
        if is_valid && let Some(limit) = self.limit_against_exit(intent, overlap, reasons) {
            self.change_incidents(PositionKey::of(intent), |incidents| incidents.refused_exit = Some(limit));
        }
    }

    /// Returns the first limit among the reasons that an order would pass with `limit_exits = false`.
    pub(super) fn limit_against_exit(
        &self,
        intent: &Intent,
        overlap: Overlap,
        reasons: &[Reason],
    ) -> Option<(Limit, LimitScope)> {
        let limit = reasons.iter().find_map(|reason| match reason {
            Reason::Limit { limit, scope, .. } if limit.is_size_limit() => Some((*limit, *scope)),
            Reason::NoReferencePrice => self.notional_limit_on_exits(intent),
            _ => None,
        })?;

        let class = self.desk().classify(intent, overlap.added_quantity(intent.quantity.into()));
        class.is_exit().then_some(limit)
    }

    /// Returns the first limit on notionals that applies to the order even as an exit. Such a limit needs a
    /// price, and so explains the reason `NoReferencePrice`.
    fn notional_limit_on_exits(&self, intent: &Intent) -> Option<(Limit, LimitScope)> {
        LimitKey::all(&intent.account, Some(&intent.strategy), &intent.symbol).find_map(|key| {
            let limits = self.trading.configuration.limits(&key)?;
            let limit = if limits.notional_max.is_some() { Limit::Notional } else { Limit::DailyNotional };
            (limits.has_notional() && limits.limits_exits()).then_some((limit, key.scope()))
        })
    }

    /// Records that the cluster cancels a stop against a position.
    pub(super) fn note_canceled_stop(&mut self, order: &Order) {
        let key = order.position_key();
        if order.is_stop() && order.side() == Some(self.desk().closing_side(&key)) && self.is_tradable(&key) {
            self.change_incidents(key, |incidents| incidents.canceled_stop = Some(order.id));
        }
    }

    /// Records that the venue has refused the order of a stop at its trigger.
    pub(super) fn note_failed_stop(&mut self, order: OrderId) {
        let stop = self.orders.get(order).expect("the order was just reported");
        let key = stop.position_key();

        // A stop that was left behind by a closed position always fails, and nobody misses it.
        if stop.is_reducing() && !self.is_tradable(&key) {
            return;
        }

        let failed = FailedStop { order, at: self.now, is_protective: stop.is_reducing() };
        self.change_incidents(key, |incidents| incidents.failed_stop = Some(failed));
    }

    /// Drops the incidents that a newly authorised order ends.
    pub(super) fn note_authorized(&mut self, order: OrderId) {
        let intent =
            self.orders.get(order).and_then(|order| order.intent()).expect("the order was just authorised");
        let key = PositionKey::of(intent);
        if !self.trading.incidents.contains_key(&key) {
            return;
        }

        // The open orders already contain the order, so it adds no quantity.
        let class = self.desk().classify(intent, Total::ZERO);

        // Under protection a new stop counts only once the exchange has confirmed it.
        let replaces_stop = class == Class::ProtectiveStop && !self.is_under_protection(&key.account);
        self.change_incidents(key, |incidents| {
            incidents.refused_exit = incidents.refused_exit.filter(|_| !class.is_exit());
            incidents.canceled_stop = incidents.canceled_stop.filter(|_| !replaces_stop);
            incidents.failed_stop = incidents.failed_stop.filter(|_| !replaces_stop);
        });
    }

    /// Drops the incidents that say that a position lacks its stop.
    pub(super) fn drop_stop_incidents(&mut self, key: &PositionKey) {
        self.change_incidents(key.clone(), |incidents| {
            incidents.canceled_stop = None;
            incidents.failed_stop = incidents.failed_stop.filter(|failed| !failed.is_protective);
        });
    }

    /// Drops the incidents of a position that is closed by now, so that they do not return with the next one.
    pub(super) fn note_position(&mut self, key: &PositionKey) {
        if self.trading.incidents.contains_key(key) && !self.is_tradable(key) {
            self.change_incidents(key.clone(), |incidents| incidents.refused_exit = None);
            self.drop_stop_incidents(key);
        }
    }

    /// Returns whether a position is at least the symbol's minimum quantity. Fees leave remainders that no
    /// order can close.
    pub(super) fn is_tradable(&self, key: &PositionKey) -> bool {
        let size = self.trading.held(key).absolute();
        let instrument = self.trading.configuration.instrument_of(&key.account, &key.symbol);
        !size.is_zero() && instrument.is_none_or(|instrument| size >= instrument.quantity_min.into())
    }

    /// Changes the incidents of a position. A record that is empty afterwards is removed.
    pub(super) fn change_incidents(&mut self, key: PositionKey, change: impl FnOnce(&mut Incidents)) {
        if self.level >= level::RISK_RULES {
            update_or_remove(&mut self.trading.incidents, key, |mut incidents| {
                change(&mut incidents);
                incidents
            });
            self.trading_touched.records = true;
        }
    }
}
