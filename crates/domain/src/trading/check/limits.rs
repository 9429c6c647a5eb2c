//! Limits part of the pre-trade check: message rate, open orders, duplicates, sizes, positions, notionals and the price collar.
//!
//! Every set of limits that covers an order is checked, and each limit that the order exceeds gives a reason.
//!
//! `check.rs` calls it for each new order, and for the message rate of cancels. If a limit needs a price and none is known, that
//! is a reason, too.

use super::Desk;
use crate::orders::intent::{Intent, OrderType, Side};
use crate::orders::reason::{Limit, LimitScope, PriceSource, Reason, ReferencePrice};
use crate::trading::limits::Limits;
use crate::trading::scope::{LimitKey, Owner};
use crate::trading::total::Total;
use crate::trading::venue::{Instrument, Valuation};
use crate::{Decimal, FeatureLevel, LogTime, level};

/// Messages and open orders that a request adds.
#[derive(Clone, Copy)]
pub(super) struct RequestCost {
    messages: u64,
    /// Increase in the number of open orders.
    orders: u64,
}

impl RequestCost {
    pub(super) const NEW: Self = Self { messages: 1, orders: 1 };
    pub(super) const REPLACING: Self = Self { messages: 2, orders: 0 };
    pub(super) const CANCEL: Self = Self { messages: 1, orders: 0 };
}

/// Returns the valuation of an order: the most that it may cost. A buy costs at most its own price, and a post-only order is
/// filled at its own price. Any other order may be filled for more, and is valued at the greatest of its price, its stop price
/// and the market price. Returns `None` if there is no price to value it by.
pub(super) fn valuation(
    intent: &Intent,
    instrument: &Instrument,
    market: Option<Decimal>,
) -> Option<Valuation> {
    let Intent { side, order_type, price, stop_price, .. } = intent;
    let is_capped = *side == Side::Buy || *order_type == OrderType::LimitMaker;
    let price = match price {
        Some(price) if is_capped => *price,
        _ if order_type.has_stop() => [(*stop_price)?].into_iter().chain(*price).chain(market).max()?,
        _ => [market?].into_iter().chain(*price).max()?,
    };
    Some(instrument.valuation(price))
}

/// Returns the price that the collar is measured from: the stop price of a stop order, because the market will be there when it
/// triggers, or else the market price.
pub(super) fn reference(intent: &Intent, market: Option<ReferencePrice>) -> Option<ReferencePrice> {
    let stop = |price| ReferencePrice { price, source: PriceSource::Stop, age_ms: None };
    if intent.order_type.has_stop() { intent.stop_price.map(stop) } else { market }
}

impl Desk<'_> {
    pub(super) fn check_message_rate(
        &self,
        intent: &Intent,
        weight: RequestCost,
        now: LogTime,
    ) -> Vec<Reason> {
        let reason = |(key, limits): (LimitKey, &Limits)| {
            let rate = limits.message_rate?;
            let clock = self.trading.counters.clocks.get(&key).copied().unwrap_or_default();
            let retry_ms = rate.wait_ms(clock, weight.messages, now);
            let reason =
                Reason::MessageRate { scope: key.scope(), count: rate.count, per_ms: rate.per_ms, retry_ms };
            (retry_ms > 0).then_some(reason)
        };
        self.limits(intent).filter_map(reason).collect()
    }

    pub(super) fn too_many(&self, intent: &Intent, weight: RequestCost) -> Vec<Reason> {
        let reason = |(key, limits): (LimitKey, &Limits)| {
            let allowed = Decimal::from(u64::from(limits.open_orders_max?));
            let found = Decimal::from(self.open(&key).orders + weight.orders);
            exceeded(Limit::OpenOrders, key.scope(), Some(allowed), found.into())
        };
        self.limits(intent).filter_map(reason).collect()
    }

    pub(super) fn repeated(&self, intent: &Intent, now: LogTime) -> Vec<Reason> {
        let Some(last) = self.exposures.last_authorised(intent.terms()) else { return Vec::new() };
        let age_ms = now.as_ns().saturating_sub(last.as_ns()) / 1_000_000;
        let reason = |(key, limits): (LimitKey, &Limits)| {
            let window_ms = limits.duplicate_window_ms.filter(|window_ms| age_ms < *window_ms)?;
            Some(Reason::Duplicate { scope: key.scope(), window_ms, age_ms })
        };
        self.limits(intent).filter_map(reason).collect()
    }

    /// Checks quantity, position, loss, notionals and price collar. The intent must have no faults, because its numbers are used.
    pub(super) fn too_large(
        &self,
        intent: &Intent,
        instrument: &Instrument,
        reference: Option<ReferencePrice>,
        valuation: Option<&Valuation>,
        level: FeatureLevel,
    ) -> Vec<Reason> {
        let quantity = Total::from(intent.quantity);
        let mut reasons = Vec::new();
        let mut needs_price = false;
        let reduces = || self.reduces(intent, intent.quantity, level);
        for (key, limits) in self.limits(intent) {
            let scope = key.scope();
            reasons.extend(exceeded(Limit::Quantity, scope, limits.quantity_max, quantity));
            if limits.position_max.is_some() {
                let position = self.position(intent, &key.owner, instrument, reduces());
                reasons.extend(exceeded(Limit::Position, scope, limits.position_max, position));
            }
            if limits.daily_loss_max.is_some() && !reduces() {
                let loss = self.trading.profits.loss(&key, &instrument.quote);
                reasons.extend(exceeded(Limit::DailyLoss, scope, limits.daily_loss_max, loss));
            }
            match reference {
                Some(reference) => reasons.extend(outside(intent, limits, scope, reference, level)),
                None => needs_price |= limits.price_collar_bps.is_some() && intent.price.is_some(),
            }
            match valuation {
                Some(valuation) => {
                    let notional = valuation.notional(intent.quantity);
                    reasons.extend(exceeded(Limit::Notional, scope, limits.notional_max, notional));
                    let daily = self.daily_notional(&key, &valuation.quote).plus(notional);
                    reasons.extend(exceeded(Limit::DailyNotional, scope, limits.daily_notional_max, daily));
                }
                None => needs_price |= limits.notional_max.or(limits.daily_notional_max).is_some(),
            }
        }
        if needs_price {
            reasons.push(Reason::NoReferencePrice);
        }
        reasons
    }

    fn limits(&self, intent: &Intent) -> impl Iterator<Item = (LimitKey, &Limits)> {
        let keys = LimitKey::all(&intent.account, Some(&intent.strategy), &intent.symbol);
        keys.into_iter().filter_map(|key| self.trading.configuration.limits(&key).map(|limits| (key, limits)))
    }

    /// Returns the position on the order's side if this order and every open one on that side are filled.
    fn position(&self, intent: &Intent, owner: &Owner, instrument: &Instrument, reduces: bool) -> Total {
        let Intent { symbol, side, quantity, .. } = intent;
        let position = self.worst_position(owner, symbol, instrument, *side).plus((*quantity).into());
        // Fees never block an exit.
        let is_exit = reduces && *side == Side::Sell;
        if is_exit {
            position.minus(self.trading.fee_of(owner, symbol, &instrument.base).max(Total::ZERO))
        } else {
            position
        }
    }
}

/// Returns a reason if the price is outside the collar. A bound that is too large for a decimal rejects nothing.
fn outside(
    intent: &Intent,
    limits: &Limits,
    scope: LimitScope,
    reference: ReferencePrice,
    level: FeatureLevel,
) -> Option<Reason> {
    let (found, collar) = (intent.price?, limits.price_collar_bps?);
    let allowed = reference.price.bound(found, collar)?;
    Some(if level >= level::MARKET_PRICES {
        Reason::Collar { scope, allowed, found, reference }
    } else {
        Reason::Limit { limit: Limit::PriceCollar, scope, allowed, found }
    })
}

fn exceeded(limit: Limit, scope: LimitScope, allowed: Option<Decimal>, found: Total) -> Option<Reason> {
    let allowed = allowed.filter(|allowed| found > Total::from(*allowed))?;
    Some(Reason::Limit { limit, scope, allowed, found: found.decimal() })
}
