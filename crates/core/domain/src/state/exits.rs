//! Keeps the way out of a position open: waives controls for the stops and exits that it needs.
//! `docs/protection.md` has the rules.
//!
//! A waiver must never let an entry pass, except that the successor of a stop can use the allowance.
//!
//! An *exit* makes its strategy's position smaller, and any other order is an *entry*. A *waiver* lets an
//! exit pass one control: a kill switch, a circuit breaker, a message rate or the price collar. The
//! *allowance* is a small rate of its own, for the exits of a strategy that exceed its message rates. The
//! *successor* of a stop is the bot's next stop or sale. *Old fees* are fees in the base asset that exits
//! have taken from the account's other coins.

use super::State;
use crate::limits::ADMITTED_STOP_DISTANCE_BPS_MIN;
use crate::orders::id::OrderId;
use crate::orders::intent::{Intent, PositionSide, Side, TimeInForce};
use crate::orders::order::{Order, TermAndTime};
use crate::orders::status::Status;
use crate::trading::account::AccountMode;
use crate::trading::check::Checked;
use crate::trading::exit::{closed_by, excess_max};
use crate::trading::protection::StopEnd;
use crate::trading::strategy::Strategy;
use crate::trading::{CheckContext, Holder, Market, Overlap, PositionKey, Total, Waivers};
use crate::{AccountId, level};

// Scope.
impl State {
    /// Returns whether the rules of protection hold on an account. They need the cluster to send its orders.
    pub(super) fn is_under_protection(&self, account: &AccountId) -> bool {
        let account = self.trading.configuration.account(account);
        self.level >= level::PROTECTION && account.is_some_and(|account| account.mode == AccountMode::Gateway)
    }

    /// Returns whether the setting `protect_positions` holds for a position.
    ///
    /// The position of restored orders can be any strategy's, and a strategy that has left the desk has no
    /// settings any more. Such a position is protected if any strategy on its account has the setting.
    pub(super) fn protects(&self, key: &PositionKey) -> bool {
        let asks =
            |strategy: &Strategy| strategy.protect_positions && strategy.accounts.contains(&key.account);
        let is_asked = match self.strategy_of(key) {
            Some(strategy) => strategy.protect_positions,
            None => self.trading.configuration.strategies().any(asks),
        };
        is_asked && self.is_under_protection(&key.account)
    }

    /// Returns the strategy that holds a position; `None` for another holder, or if the desk no longer has
    /// it.
    pub(super) fn strategy_of(&self, key: &PositionKey) -> Option<&Strategy> {
        self.trading.configuration.strategy(key.holder.strategy()?)
    }
}

// Orders.
impl State {
    /// Runs the check of a new order, and once more with its waivers if that fails. Most orders pass, and pay
    /// nothing for them. `replaced` is the order that it replaces.
    pub(super) fn check_with_waivers(
        &self,
        (intent, overlap): (&Intent, Overlap),
        replaced: Option<&Order>,
        request: &CheckContext<'_>,
        check: impl Fn(&CheckContext<'_>) -> Checked,
    ) -> Checked {
        check(request).or_else(|reasons| {
            let mut waivers = self.waivers(intent, None, request);

            // Only an additional stop passes a switch. A replacement would take the old one away first.
            waivers.switches &= overlap == Overlap::None;

            // The replacement of a standing stop uses up no reservation, so it could pass by one for ever.
            let replaces_stop = replaced.is_some_and(|old| self.is_standing_stop(old));
            if !replaces_stop && self.reservation_for(intent).is_some() {
                waivers.message_rate = true;
                waivers.is_successor = true;
            }

            if waivers == Waivers::default() {
                Err(reasons)
            } else {
                check(&CheckContext { waivers, ..*request })
            }
        })
    }

    /// Returns the controls that an order passes if it is an exit, even without a reservation. `id` is set
    /// once the order is authorised.
    pub(super) fn waivers(
        &self,
        intent: &Intent,
        id: Option<OrderId>,
        request: &CheckContext<'_>,
    ) -> Waivers {
        let key = PositionKey::of(intent);
        if !self.protects(&key) {
            return Waivers::default();
        }

        let present = TermAndTime { term: request.term, now: request.now };
        Waivers {
            switches: self.is_resting_stop(intent, request.wall_ms)
                && self.fits_uncovered_part(&key, intent, id),
            // A strategy sends one exit at a time to a failing venue. An authorised one has had its turn.
            failed_breaker: id.is_some() || !self.has_exit_in_flight(intent, present),
            message_rate: self.allowance_wait_ms(&intent.strategy) == 0,
            // The check itself waives the collar only for a price that is better than the market's.
            better_price: true,
            // After a restore the bot may have canceled a restored stop, whose position is not its own yet.
            is_successor: self.lacks_successor(&key, intent.side)
                || self.lacks_successor(&key.held_by(Holder::Restored), intent.side),
        }
    }

    /// Returns whether a position's stop on this side has ended or is being canceled, and other stops do not
    /// cover the position, not even unconfirmed ones.
    fn lacks_successor(&self, key: &PositionKey, side: Side) -> bool {
        let watch = self.trading.protection.watches.get(key).filter(|watch| watch.side == side);
        let ended = watch.and_then(|watch| watch.ended_stop);

        ended.is_some_and(|stop| stop.end != StopEnd::Moved)
            && !self.is_dust(key, self.cover_by(key, &|_| true).uncovered)
    }

    /// Returns whether an authorised order may be sent although failed requests have opened the venue's
    /// circuit breaker.
    pub fn passes_failed_breaker(&self, order: &Order) -> bool {
        // The cluster has made such an order itself, for a flatten. Its Spot sale must wait: the stop is
        // canceled first, and would be gone if the sale then failed.
        if order.is_closing {
            return self.level >= level::PROTECTION && (order.market == Market::Linear || order.is_stop());
        }
        self.protects(&order.position_key()) && self.is_exit(order)
    }

    /// Returns whether an authorised order is an exit. The open orders already contain it, so it adds no
    /// quantity.
    fn is_exit(&self, authorized: &Order) -> bool {
        authorized.intent().is_some_and(|intent| self.desk().classify(intent, Total::ZERO).is_exit())
    }

    /// Returns whether an order is a plain stop-loss that is too far from the market to trade at once.
    fn is_resting_stop(&self, intent: &Intent, wall_ms: i64) -> bool {
        // A plain stop is in no OCO list, and is good till canceled.
        let is_plain = intent.order_type.is_stop_loss()
            && intent.options.list_name.is_none()
            && intent.time_in_force.is_none_or(|time_in_force| time_in_force == TimeInForce::Gtc);

        let market = self.trading.market_price(&intent.account, &intent.symbol, wall_ms);
        let Some((market, trigger)) = market.zip(intent.trigger_price(market)) else { return false };

        // The distance is positive on the side where the stop rests: below the market for a sale. A stop that
        // is too near would be a sale in disguise.
        let distance = closed_by(intent.side, Total::from(market).minus(trigger.into()));
        is_plain
            && market
                .basis_points(ADMITTED_STOP_DISTANCE_BPS_MIN)
                .is_some_and(|least| distance >= least.into())
    }

    /// Returns whether a stop is for the part of a position that no other stop covers, not even an
    /// unconfirmed one. `id` is that of the stop itself, once it is authorised.
    fn fits_uncovered_part(&self, key: &PositionKey, stop: &Intent, id: Option<OrderId>) -> bool {
        let cover = self.cover_by(key, &|other| Some(other.id) != id);
        if !self.is_closed_by(key, stop.side) || self.is_dust(key, cover.uncovered) {
            return false;
        }

        // A Spot stop is an exit only if it fits, with its fees. The venue cuts a futures stop to the
        // position. So the first one can have any size, and only a further one must fit.
        let is_spot = self.trading.configuration.market_of(&key.account) == Market::Spot;
        is_spot || cover.quantity.is_zero() || Total::from(stop.quantity) <= cover.uncovered
    }

    /// Returns whether the order's strategy has an exit on this account that still waits for the venue's
    /// answer.
    fn has_exit_in_flight(&self, intent: &Intent, present: TermAndTime) -> bool {
        self.orders.pending(&intent.account).any(|order| {
            order.strategy() == Some(&intent.strategy)
                && order.status(present) == Status::Submitting
                && self.is_exit(order)
        })
    }

    /// Returns whether an order closes a one-way futures position or a part of it, and only lacks
    /// `reduce_only` to be an exit.
    pub(super) fn can_be_made_reducing(&self, intent: &Intent) -> bool {
        let is_one_way = self.trading.configuration.market_of(&intent.account) == Market::Linear
            && intent.options.position_side == PositionSide::Both;
        if !is_one_way || intent.is_reducing(Market::Linear) || !self.is_under_protection(&intent.account) {
            return false;
        }

        // This is below zero if the order is on the side that would enlarge the position.
        let position = closed_by(intent.side, self.trading.held(&PositionKey::of(intent)));
        intent.quantity.is_positive() && Total::from(intent.quantity) <= position
    }
}

// Old fees.
impl State {
    /// Counts the amount by which a sale has exceeded its strategy's position as old fees, at the moment when
    /// the sale is settled.
    pub(super) fn write_off_fees(&mut self, before: &Order, order: &Order) {
        let has_settled = before.settled_at.is_none() && order.settled_at.is_some();
        let is_sale = order.market == Market::Spot
            && order.acting_strategy().is_some()
            && order.side() == Some(Side::Sell);
        if has_settled && is_sale && self.is_under_protection(order.account()) {
            // A deficit beyond `excess_max` is a short position, unless the strategy has sold exactly what it
            // has bought.
            self.trading.write_off_fees(&order.position_key(), excess_max(order.filled_quantity().into()));
        }
    }

    /// Does the same for the round trips from before feature level 7.
    pub(super) fn write_off_earlier_fees(&mut self) {
        let of_strategies = self.trading.position_keys().filter(|key| key.holder.strategy().is_some());
        let keys: Vec<_> =
            of_strategies.filter(|key| self.is_under_protection(&key.account)).cloned().collect();
        for key in &keys {
            // With no excess allowed, only a strategy that has sold exactly what it has bought gets old fees.
            self.trading.write_off_fees(key, Total::ZERO);
            self.trading_touched.records = true;
        }
    }
}
