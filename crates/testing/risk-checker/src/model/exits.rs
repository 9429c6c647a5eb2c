//! Exits in the model: how much a strategy can close, and which stops protect its position.
//!
//! A *place* is the key of a position. An *exit* is an order that makes its position smaller even if all
//! other open orders on its side are filled too. `docs/desk.md` has the rules. A stop and the target of its
//! OCO list, or a stop and its conditional replacement, cannot both fill: `worst_case` counts only the
//! greater.

use super::Model;
use super::orders::{Order, worst_case};
use crate::terms::{Account, Amount, LOT, Label, Place, Side};

impl Model {
    /// Returns whether orders on a side are exits if they can fill `committed` together.
    pub(crate) fn is_exit(&self, place: Place, side: Side, committed: Amount) -> bool {
        let closable = self.closable(place, side);
        closable > 0 && committed <= closable
    }

    /// Returns the greatest quantity of a new exit, in whole lots.
    pub(crate) fn room_for_exit(&self, place: Place, side: Side) -> Amount {
        (self.closable(place, side) - self.orders.committed(place, side, None)).max(0) / LOT * LOT
    }

    /// Returns the stops that protect a position: the oldest ones against it that together do not exceed it.
    /// Those that the exchange has confirmed come first, and those that are being canceled do not count. A
    /// protected position keeps its only stop while that is less than twice as large.
    pub(crate) fn protective_stops(&self, place: Place) -> Vec<Label> {
        let side = Side::closing(self.books.held(place));
        let stays = |order: &&Order| !order.has_firm_cancel && !self.switches.cancels(order);
        let stops =
            self.orders.open().filter(|order| order.place == place && order.side == side && order.is_stop);

        let (shown, unconfirmed): (Vec<_>, Vec<_>) = stops.filter(stays).partition(|stop| stop.is_shown);

        let protectable = self.protectable(place, side);
        let mut chosen: Vec<&Order> = Vec::new();
        for stop in shown.into_iter().chain(unconfirmed) {
            let together = worst_case(chosen.iter().copied().chain([stop]), Order::remaining);
            let is_only = chosen.is_empty() && self.protects(place) && together < 2 * protectable;
            let adds_nothing = together == worst_case(chosen.iter().copied(), Order::remaining);
            let is_successor = adds_nothing
                && chosen.iter().any(|old| old.chain == stop.chain)
                && self.sells_only_own_coins(place);
            if protectable > 0 && together <= protectable || is_only || is_successor {
                chosen.push(stop);
            }
        }
        chosen.iter().map(|stop| stop.label).collect()
    }

    /// Returns whether the rules of `docs/protection.md` apply to a position. Before the safe defaults they
    /// need a gateway account.
    pub(crate) fn is_under_protection(&self, place: Place) -> bool {
        let has_rules = self.has_safe_defaults || place.account == Account::Main;
        has_rules && self.desk.accounts.contains(&place.account)
    }

    /// Returns whether the strategy of a position is protected, so that controls give way to its stops.
    pub(crate) fn protects(&self, place: Place) -> bool {
        self.desk.protects_positions && self.is_under_protection(place) && place.strategy.is_some()
    }

    /// Returns whether an order is a stop whose cancel by its bot can be refused: a mass cancel keeps it, or
    /// its successor could meet an obstacle. The simulation judges those refusals.
    pub(crate) fn must_keep(&self, order: &Order) -> bool {
        let Order { place, side, is_stop, .. } = self.orders[order.stop_leg()];
        let is_oversized = self.orders.committed(place, side, None) > self.own_coins(place);
        let has_obstacle = !self.verdict_at_gate(order, false).is_clear()
            || self.unassigned(place, side) > 0
            || is_oversized
            || !self.desk.permits(place)
            || self
                .desk
                .limits_on(place)
                .any(|(_, limits)| limits.sizes_exits() || limits.position_max.is_some());
        if is_stop && self.protects(place) && has_obstacle {
            return true;
        }

        let mass_cancel =
            self.switches.mass_cancel.as_ref().filter(|_| self.is_under_protection(order.place));
        mass_cancel.is_some_and(|mass_cancel| mass_cancel.kept.contains(&order.stop_leg()))
    }

    /// Returns whether the cluster must cancel an open order for its strategy's lost lease.
    pub(crate) fn is_abandoned(&self, order: &Order) -> bool {
        let Some(strategy) = order.place.strategy.filter(|_| order.place.account == Account::Main) else {
            return false;
        };
        let is_kept = || {
            self.desk.strategies[&strategy].keep_stops
                && self.protective_stops(order.place).contains(&order.stop_leg())
        };
        self.leases.is_lost(&self.desk, strategy, self.now_ms) && !is_kept()
    }

    /// Returns whether a position is large enough for an order to close it: at least one lot.
    pub(crate) fn is_tradable(&self, place: Place) -> bool {
        // The size of a lot is unknown without the account and the symbol, so any remainder counts then.
        let quantity_min = if self.desk.describes(place) { LOT } else { 1 };
        self.books.held(place).abs() >= quantity_min
    }

    /// Returns the quantity of the trades by hand on a side that count against a position.
    pub(crate) fn unassigned(&self, place: Place, side: Side) -> Amount {
        if self.has_safe_defaults && side == Side::Sell {
            return self.doubts.of(place);
        }
        (side.sign() * self.books.position(place.by_hand())).max(0)
    }

    /// Returns the part of the position that only an untrusted bot vouches for, as orders on a side would
    /// close it.
    pub(crate) fn unauthorized(&self, place: Place, side: Side) -> Amount {
        let entries = self.orders.live().filter(|order| order.place == place && order.side != side);
        entries.map(Order::unauthorized).sum()
    }

    /// Returns the quantity that a strategy can sell without going short.
    pub(super) fn sellable(&self, place: Place) -> Amount {
        self.with_fees(place, Side::Sell, self.certain(place, Side::Sell))
    }

    /// Returns the quantity that all exits on a side can close together. A trade by hand on that side may
    /// have been meant to close the position, so it is taken off.
    fn closable(&self, place: Place, side: Side) -> Amount {
        self.with_fees(place, side, self.certain(place, side) - self.unassigned(place, side))
    }

    /// Returns the quantity that protective stops can have together. Trades by hand lower it only once they
    /// exceed a tenth of the position, and never for a protected strategy.
    fn protectable(&self, place: Place, side: Side) -> Amount {
        let position = self.certain(place, side);
        if self.protects(place) || self.unassigned(place, side) * 10 <= position {
            self.with_fees(place, side, position)
        } else {
            self.closable(place, side)
        }
    }

    /// Returns the quantity that orders on a side would close, without the fills that an untrusted bot
    /// reports beyond the authorised quantity of an entry. It is below zero if such orders would enlarge the
    /// position.
    fn certain(&self, place: Place, side: Side) -> Amount {
        -side.sign() * self.books.held(place) - self.unauthorized(place, side)
    }

    /// Adds the fees in the base asset to a long position, at most a tenth of it: a bot that bought 1 and got
    /// 0.999 may sell 1. A short position gets its old fees instead. The result is never below zero.
    fn with_fees(&self, place: Place, side: Side, position: Amount) -> Amount {
        let (fees, old_fees) = self
            .books
            .positions
            .get(&place)
            .map_or((0, 0), |position| (position.base_fees, position.old_fees));
        match side {
            Side::Sell if position > 0 => position + (fees - old_fees).min(position / 10),
            Side::Buy if position > 0 && self.has_safe_defaults => position + old_fees.min(position / 10),
            Side::Sell | Side::Buy => position.max(0),
        }
    }
}
