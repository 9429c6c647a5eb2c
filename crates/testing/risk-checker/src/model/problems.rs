//! Problems that `status` must show by the model, and those about which the rules leave it free.
//!
//! A *place* is the key of a position. Some problems follow from the present books, and others from an
//! *incident*, a past event of a position.

use std::collections::{BTreeMap, BTreeSet};

use super::Model;
use super::verdict::{Control, Verdict};
use crate::terms::{Account, Amount, DAY_MS, LOT, MINUTE_MS, Place, Side, Symbol};

/// Time for which an ignored price is shown.
const PRICE_IGNORED_MS: i64 = 15 * MINUTE_MS;

/// Time by which a day may begin early, because clocks differ.
const CLOCK_TOLERANCE_MS: i64 = 5 * MINUTE_MS;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Problem {
    ExitRefused(Place),
    PriceIgnored(Place),
    StopCanceled(Place),
    Unassigned(Place),
    CoinsMissing(Symbol),
    Stranded(Place),
    DayAhead,
    FeesLeftOut(Account),
}

/// Whether `status` must not, may, or must show a problem. The order matters: `min(Either)` turns "must" into
/// "may".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Expected {
    #[default]
    No,
    Either,
    Yes,
}

/// Past events of a position that can be problems.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Incidents {
    pub(super) refused_exit: Expected,
    pub(super) canceled_stop: Expected,
    pub(super) price_ignored_ms: Option<i64>,
}

impl Model {
    /// Returns the problems that must or may be shown. No other may.
    pub(crate) fn problems(&self) -> BTreeMap<Problem, Expected> {
        let mut problems = BTreeMap::new();

        for (&place, incidents) in &self.incidents {
            if self.desk.limits_on(place).any(|(_, limits)| limits.sizes_exits()) {
                problems.insert(Problem::ExitRefused(place), incidents.refused_exit);
            }
            if incidents.price_ignored_ms.is_some_and(|at_ms| self.now_ms < at_ms + PRICE_IGNORED_MS) {
                problems.insert(Problem::PriceIgnored(place), Expected::Yes);
            }
            if incidents.canceled_stop != Expected::No && !self.has_bot(place) && !self.is_protected(place) {
                problems.insert(Problem::StopCanceled(place), incidents.canceled_stop);
            }
        }
        problems.retain(|_, expected| *expected != Expected::No);

        problems.extend(self.doubts.repeated().map(|place| (Problem::Unassigned(place), Expected::Either)));
        problems.extend(self.present_problems().into_iter().map(|problem| (problem, Expected::Yes)));
        problems
    }

    /// Records a refused request. An exit that a limit on size has refused is the problem `exit_refused`.
    pub(crate) fn note_refusal(&mut self, place: Place, verdict: &Verdict) {
        // A request that would fail under any limits shows nothing about them.
        let refuses = |control| verdict.refusing.contains(control);
        let is_valid = ![Control::Lease, Control::Names, Control::KeyStore].into_iter().any(refuses);
        if !verdict.is_exit || !is_valid {
            return;
        }

        // For a remainder below one lot, and for a refusal without a price, the problem is optional.
        let is_certain = refuses(Control::Size) && self.is_tradable(place);
        let refused_exit = &mut self.incidents.entry(place).or_default().refused_exit;
        if is_certain {
            *refused_exit = Expected::Yes;
        } else if refuses(Control::Size) || refuses(Control::NoPrice) {
            *refused_exit = Expected::Either;
        }
    }

    /// Updates the incidents of a position whose quantity has changed. They end if it is closed. Otherwise a
    /// smaller position may no longer miss its canceled stop.
    pub(super) fn end_incidents_if_closed(&mut self, place: Place) {
        self.doubts.follow_position(&self.books, place);
        if !self.is_tradable(place) {
            let incidents = self.incidents.entry(place).or_default();
            (incidents.refused_exit, incidents.canceled_stop) = (Expected::No, Expected::No);
        } else if self.is_under_protection(place) {
            self.doubt_canceled_stop(place);
        }
    }

    /// Returns the problems that follow from the books alone.
    fn present_problems(&self) -> BTreeSet<Problem> {
        let mut problems = BTreeSet::new();

        // Sum of the strategies' long positions on the gateway account, for each symbol.
        let mut long = [0; 3];

        for (&place, position) in &self.books.positions {
            let has_loss_limit =
                || self.desk.limits_on(place).any(|(_, limits)| limits.daily_loss_max.is_some());
            if position.unpriced_fees != 0 && has_loss_limit() {
                problems.insert(Problem::FeesLeftOut(place.account));
            }
            if place.strategy.is_none() {
                continue;
            }

            // Old fees are a position to reduce, also if the listed quantity is zero.
            // A doubt below one lot needs no decision.
            let side = Side::closing(self.books.held(place));
            let quantity_min = if self.has_safe_defaults && side == Side::Sell && self.desk.describes(place) {
                LOT
            } else {
                1
            };
            if self.unassigned(place, side) >= quantity_min && self.is_tradable(place) {
                problems.insert(Problem::Unassigned(place.by_hand()));
            }
            if position.quantity != 0 && !self.desk.permits(place) {
                problems.insert(Problem::Stranded(place));
            }
            if place.account == Account::Main {
                long[place.symbol as usize] += position.quantity.max(0);
            }
        }

        // An open order is stranded too, even without a position.
        let of_strategies =
            self.orders.open().map(|order| order.place).filter(|place| place.strategy.is_some());
        problems.extend(of_strategies.filter(|place| !self.desk.permits(*place)).map(Problem::Stranded));

        // The strategies must not own more coins than the account has.
        for symbol in Symbol::TRADED {
            let long = long[symbol as usize];
            if self.books.balances.is_some_and(|balances| long > 0 && long > balances[symbol as usize]) {
                problems.insert(Problem::CoinsMissing(symbol));
            }
        }

        let day_begins_ms = self.day_ends_ms.map_or(0, |ends_ms| ends_ms - DAY_MS);
        if day_begins_ms > self.wall_ms() + CLOCK_TOLERANCE_MS {
            problems.insert(Problem::DayAhead);
        }
        problems
    }

    /// Returns whether the strategy of a position is in the desk file, and its lease is held.
    fn has_bot(&self, place: Place) -> bool {
        let strategy = place.strategy.filter(|strategy| self.desk.strategies.contains_key(strategy));
        strategy.is_some_and(|strategy| self.leases.grant(strategy.lease()).is_some())
    }

    /// Stops demanding the problem of a canceled stop where the position has confirmed stops, which may have
    /// replaced it.
    pub(super) fn follow_cover(&mut self) {
        let protected = self.incidents.keys().copied().filter(|place| self.is_under_protection(*place));
        for place in Vec::from_iter(protected.filter(|place| self.stop_cover(*place) > 0)) {
            self.doubt_canceled_stop(place);
        }
    }

    /// Leaves it open whether `status` shows a canceled stop. A smaller position or other stops can make up
    /// for it, and the model does not keep the amounts to decide that.
    fn doubt_canceled_stop(&mut self, place: Place) {
        let incidents = self.incidents.entry(place).or_default();
        incidents.canceled_stop = incidents.canceled_stop.min(Expected::Either);
    }

    /// Returns whether confirmed stops would close the position, except for a remainder too small to trade.
    fn is_protected(&self, place: Place) -> bool {
        let quantity_min = if self.desk.describes(place) { LOT } else { 1 };
        self.books.held(place).abs() - self.stop_cover(place) < quantity_min
    }

    /// Returns the quantity of the confirmed stops against a position.
    fn stop_cover(&self, place: Place) -> Amount {
        let side = Side::closing(self.books.held(place));
        let stops =
            self.orders.open().filter(|order| order.place == place && order.side == side && order.is_stop);
        stops
            .filter(|stop| stop.is_shown && !stop.has_firm_cancel)
            .map(|stop| (stop.quantity - stop.booked.max(stop.announced)).max(0))
            .sum()
    }
}
