//! Limits part of the pre-trade check: message rate, open orders, duplicates, sizes, positions, notionals and
//! the price collar.
//!
//! Up to four sets of limits cover an order: those of its account and of its strategy, each for all symbols
//! and for the order's. Each limit that the order exceeds gives a reason. If a limit needs a price and none
//! is known, that is a reason, too.
//!
//! [`Objections`] drops the reasons of the limits that an exit passes. The order of the reasons is replicated
//! state, and must never change.
//!
//! An order's [`Overlap`] is its relation to an order that it replaces or amends, or to the other leg of its
//! OCO list: limits must not count twice what cannot be filled twice.

use super::objections::Objections;
use super::request::Overlap;
use crate::orders::intent::{Intent, OrderType, Side};
use crate::orders::reason::{Limit, LimitScope, PriceSource, Reason, ReferencePrice};
use crate::trading::before_level_6;
use crate::trading::controls::Control;
use crate::trading::limits::Limits;
use crate::trading::risk_view::RiskView;
use crate::trading::scope::{LimitKey, Owner, PositionKey};
use crate::trading::total::Total;
use crate::trading::venue::{Instrument, Valuation};
use crate::{Decimal, FeatureLevel, LogTime, level};

impl RiskView<'_> {
    /// Checks the message rate, the number of open orders and the duplicate window.
    pub(super) fn check_pace(
        &self,
        intent: &Intent,
        overlap: Overlap,
        now: LogTime,
        objections: &mut Objections,
    ) {
        objections.add(Control::MessageRate, self.check_message_rate(intent, overlap.messages(), now));

        for (key, limits) in self.limits(intent) {
            // The limit applies to the number of open orders after this request.
            let Some(orders_max) = limits.open_orders_max else { continue };
            let allowed = Decimal::from(u64::from(orders_max));
            let found = Decimal::from(self.open_orders(&key) + overlap.added_orders());

            let reason = exceeded(Limit::OpenOrders, key.scope(), Some(allowed), found.into());
            objections.add_size(limits, reason);
        }

        objections.add(Control::DuplicateWindow, self.check_duplicate(intent, overlap, now));
    }

    /// Returns a reason for each rate limit that has no room for `messages` more, with the time after which
    /// it has.
    pub(crate) fn check_message_rate(&self, intent: &Intent, messages: u64, now: LogTime) -> Vec<Reason> {
        let mut reasons = Vec::new();
        for (key, limits) in self.limits(intent) {
            let Some(rate) = limits.message_rate else { continue };

            // The whole state of a rate limit is one timestamp, which each message moves forward.
            let clock = self.trading.counters.clocks.get(&key).copied().unwrap_or_default();
            let retry_ms = rate.wait_ms(clock, messages, now);
            if retry_ms > 0 {
                let scope = key.scope();
                reasons.push(Reason::MessageRate { scope, count: rate.count, per_ms: rate.per_ms, retry_ms });
            }
        }
        reasons
    }

    /// Returns a reason for each duplicate window within which an identical order was authorised.
    fn check_duplicate(&self, intent: &Intent, overlap: Overlap, now: LogTime) -> Vec<Reason> {
        // An amendment adds no order. One that returns to the first size would be a duplicate of its own
        // order.
        if let Overlap::Amendment { .. } = overlap {
            return Vec::new();
        }

        // The search below is in an index of all orders in memory.
        if self.limits(intent).all(|(_, limits)| limits.duplicate_window_ms.is_none()) {
            return Vec::new();
        }

        let mut last_authorised = self.exposures.last_authorised(intent.terms());

        // An OCO list is a duplicate only with both legs: a position is often sold at several targets, with
        // one stop price. So the older of the two times counts, and `None`, a leg without an identical order,
        // is less than any time.
        if let Overlap::Leg { other_terms } = overlap {
            last_authorised = last_authorised.min(self.exposures.last_authorised(other_terms));
        }

        let Some(last_authorised) = last_authorised else { return Vec::new() };
        let age_ms = now.as_ns().saturating_sub(last_authorised.as_ns()) / 1_000_000;

        let mut reasons = Vec::new();
        for (key, limits) in self.limits(intent) {
            if let Some(window_ms) = limits.duplicate_window_ms
                && age_ms < window_ms
            {
                reasons.push(Reason::Duplicate { scope: key.scope(), window_ms, age_ms });
            }
        }
        reasons
    }

    /// Checks quantity, position, loss, price collar and notionals. Returns the order's valuation, or `None`
    /// if no price is known for it. The intent must have no faults, because its numbers are used.
    pub(super) fn check_amounts(
        &self,
        intent: &Intent,
        overlap: Overlap,
        instrument: &Instrument,
        wall_ms: i64,
        objections: &mut Objections,
    ) -> Option<Valuation> {
        let market = self.trading.account_price(&intent.account, &intent.symbol, wall_ms);
        let valuation = valuation(intent, instrument, market.map(|market| market.price));
        let reference = collar_reference(intent, market);

        // Several limits can need a price that is not known, and that gives one reason at the end. An order
        // by amount gets its quantity from a price, so it lacks one if it has no quantity.
        let mut lacks_price = intent.is_by_amount() && !intent.quantity.is_positive();
        let is_reducing = intent.is_reducing(self.trading.configuration.market_of(&intent.account));

        for (key, limits) in self.limits(intent) {
            let scope = key.scope();
            let too_large = exceeded(Limit::Quantity, scope, limits.quantity_max, intent.quantity.into());
            objections.add_size(limits, too_large);

            // The venue keeps a reducing order within the real position, whatever the log's is.
            if !is_reducing {
                self.check_position(intent, overlap, instrument, (&key, limits), objections);
            }

            // Without a price only the bot's estimate would count, and the bot would choose its own limit.
            let limits_quantity = limits.quantity_max.or(limits.position_max).is_some();
            lacks_price |= limits_quantity && intent.is_by_amount() && market.is_none();

            // The loss is that of the day so far: the order itself adds nothing to it.
            if limits.daily_loss_max.is_some() {
                let loss = self.trading.day_loss(&key, &instrument.quote);
                let reason = exceeded(Limit::DailyLoss, scope, limits.daily_loss_max, loss);
                let blindness = || self.trading.blindness_of(&key).map(Reason::Closed);
                objections.add(Control::DailyLoss, reason.or_else(blindness));
            }

            if let Some(reference) = reference {
                let reason = outside_collar(intent, limits, scope, reference, self.level);
                let is_better = is_better_than_market(intent, reference.price);
                let control = if is_better { Control::CollarOnBetterPrice } else { Control::PriceCollar };
                objections.add(control, reason);
            } else {
                // A collar does not concern an order without a price of its own.
                lacks_price |= limits.price_collar_bps.is_some() && intent.price.is_some();
            }

            if let Some(valuation) = &valuation {
                self.check_notionals(intent, overlap, valuation, (&key, limits), objections);
            } else {
                // An exit that passes the limits on notionals needs no price for them.
                lacks_price |= limits.has_notional() && objections.is_sized_by(limits);
            }
        }

        objections.add_faults(lacks_price.then_some(Reason::NoReferencePrice));
        valuation
    }

    /// Checks the notional of the order, and that of the day with the order in it.
    fn check_notionals(
        &self,
        intent: &Intent,
        overlap: Overlap,
        valuation: &Valuation,
        (key, limits): (&LimitKey, &Limits),
        objections: &mut Objections,
    ) {
        let scope = key.scope();
        // An order by amount states its notional itself.
        let notional =
            intent.options.quote_quantity.map_or_else(|| valuation.notional(intent.quantity), Total::from);
        objections.add_size(limits, exceeded(Limit::Notional, scope, limits.notional_max, notional));

        if limits.daily_notional_max.is_some() {
            let daily = self.daily_notional(key, &valuation.quote).plus(overlap.added_notional(notional));
            let reason = exceeded(Limit::DailyNotional, scope, limits.daily_notional_max, daily);
            objections.add_size(limits, reason);
        }
    }

    /// Checks the position that results if this order and every open one on its side are filled.
    fn check_position(
        &self,
        intent: &Intent,
        overlap: Overlap,
        instrument: &Instrument,
        (key, limits): (&LimitKey, &Limits),
        objections: &mut Objections,
    ) {
        let Intent { symbol, side, quantity, .. } = intent;
        let added = overlap.added_quantity((*quantity).into());

        if limits.long_only == Some(true) && *side == Side::Sell {
            self.check_long_only(intent, overlap, key, objections);
        }

        let Some(position_max) = limits.position_max else { return };

        // Both positions are positive in the direction of the order: long for a buy, and short for a sale.
        let position_name = (symbol, intent.options.position_side);
        let before = self.worst_position(&key.owner, position_name, instrument, *side);
        let offset = self.unreliable_offset(intent, &key.owner, position_max, objections.waivers);
        let after = before.plus(added).plus(offset);
        let reason = |position| exceeded(Limit::Position, key.scope(), limits.position_max, position);

        // At earlier feature levels the limit refuses exits too.
        if self.level < level::RISK_RULES {
            let fees = self.trading.fee_of(&key.owner, position_name, &instrument.base);
            let position = before_level_6::limited_position(after, objections.class.is_exit(), *side, fees);
            objections.add_faults(reason(position));
            return;
        }

        // An exit passes `Control::Position`, but not `Control::SharedPosition`: the exit of one strategy can
        // take away the hedge of another. If one is long 5 and another short 5, the first one's exit makes
        // their account short 5.
        let is_further_from_zero = after > before.max(before.negated());
        let control = if self.is_shared(&key.owner) && is_further_from_zero {
            Control::SharedPosition
        } else {
            Control::Position
        };
        objections.add(control, reason(after));
    }

    /// Checks a sale against the `long_only` of one table of limits.
    fn check_long_only(
        &self,
        intent: &Intent,
        overlap: Overlap,
        table: &LimitKey,
        objections: &mut Objections,
    ) {
        let position = PositionKey::of(intent);
        if !self.trading.configuration.long_only_tables(&position).contains(table) {
            return;
        }

        let quantity = Total::from(intent.quantity);
        let reason = |room: Total| Reason::LongOnly { scope: table.scope(), sellable: room.decimal() };

        // An exit has been cut to these coins already, if fees explain the difference. So this holds for
        // every class.
        if self.sells_only_own_coins(&position) {
            let room = self.room_for_sale(&position, overlap).max(Total::ZERO);
            objections.add_faults((quantity > room).then(|| reason(room)));
        } else {
            let room = self.sellable(&position);
            objections
                .add(Control::LongOnly, (overlap.added_quantity(quantity) > room).then(|| reason(room)));
        }
    }

    /// Returns whether the position of an owner can be the sum of several strategies or accounts.
    fn is_shared(&self, owner: &Owner) -> bool {
        match owner {
            Owner::Account(_) => true,
            Owner::Strategy(id) => {
                self.trading.configuration.strategy(id).is_some_and(|strategy| strategy.accounts.len() > 1)
            }
        }
    }

    /// Returns each set of limits that covers an order, with the key of its counters.
    pub(crate) fn limits(&self, intent: &Intent) -> impl Iterator<Item = (LimitKey, &Limits)> {
        let keys = LimitKey::all(&intent.account, Some(&intent.strategy), &intent.symbol);
        keys.filter_map(|key| self.trading.configuration.limits(&key).map(|limits| (key, limits)))
    }
}

/// Returns the valuation of an order: the most that it may cost. A buy costs at most its own price, and a
/// post-only order is filled at its own price. Any other order may be filled for more, and is valued at the
/// greatest of its price, its stop price, its trigger price and the market price. Returns `None` if there is
/// no price to value it by.
fn valuation(intent: &Intent, instrument: &Instrument, market: Option<Decimal>) -> Option<Valuation> {
    let Intent { side, order_type, price, stop_price, .. } = intent;

    // An order by amount is valued at the price at which its estimated quantity costs that amount.
    if let Some(amount) = intent.options.quote_quantity {
        let units = intent.quantity.times(instrument.contract_size)?;
        return Some(instrument.valuation(amount.divided_by(units)?));
    }

    let is_capped = *side == Side::Buy || *order_type == OrderType::LimitMaker;

    // A stop order needs its trigger price, and any other the market price. The remaining prices count if
    // they are known.
    let price = match *price {
        Some(price) if is_capped => price,
        _ if order_type.has_stop() => {
            [Some(intent.trigger_price(market)?), *stop_price, *price, market].into_iter().flatten().max()?
        }
        _ => [Some(market?), *price].into_iter().flatten().max()?,
    };
    Some(instrument.valuation(price))
}

/// Returns the price that the collar is measured from: the trigger price of a stop order, because the market
/// will be there when it triggers, or else the market price.
fn collar_reference(intent: &Intent, market: Option<ReferencePrice>) -> Option<ReferencePrice> {
    if !intent.order_type.has_stop() {
        return market;
    }

    let price = intent.trigger_price(market.map(|market| market.price))?;
    Some(ReferencePrice { price, source: PriceSource::Stop, age_ms: None })
}

/// Returns whether a limit order asks for a better price than the market's. It can only rest, so a wrong
/// price costs nothing.
fn is_better_than_market(intent: &Intent, market: Decimal) -> bool {
    let price = intent.price.filter(|_| !intent.order_type.has_stop());
    price.is_some_and(|price| if intent.side == Side::Sell { price > market } else { price < market })
}

/// Returns a reason if the price is outside the collar. A bound that is too large for a decimal rejects
/// nothing.
fn outside_collar(
    intent: &Intent,
    limits: &Limits,
    scope: LimitScope,
    reference: ReferencePrice,
    level: FeatureLevel,
) -> Option<Reason> {
    let found = intent.price?;
    let collar_bps = limits.price_collar_bps?;

    // `bound` returns the edge of the collar only if the price is beyond it.
    let allowed = reference.price.bound(found, collar_bps)?;

    if level >= level::MARKET_PRICES {
        Some(Reason::Collar { scope, allowed, found, reference })
    } else {
        Some(Reason::Limit { limit: Limit::PriceCollar, scope, allowed, found })
    }
}

/// Returns a reason if a limit is set and `found` is above it.
fn exceeded(limit: Limit, scope: LimitScope, allowed: Option<Decimal>, found: Total) -> Option<Reason> {
    let allowed = allowed?;
    if found <= Total::from(allowed) {
        return None;
    }

    Some(Reason::Limit { limit, scope, allowed, found: found.decimal() })
}
