//! Pre-trade limits. Accounts and strategies each have a set of limits, and one more for each symbol that
//! they name. An order must pass every set that covers it.
//!
//! Price collars are in basis points: 100 of them are 1 %.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::{Decimal, Symbol};

/// Set of pre-trade limits. `None`: not limited.
///
/// Notionals are in the quote asset of the symbol: a limit of 1000 allows 1000 of each quote asset. Positions
/// are in units of quantity, and each symbol has its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// Price collar: the greatest distance of an order's price from the reference price, up or down, in basis
    /// points of the reference price.
    pub price_collar_bps: Option<u32>,
    /// Greatest quantity of an order.
    pub quantity_max: Option<Decimal>,
    /// Greatest notional of an order.
    pub notional_max: Option<Decimal>,
    /// Greatest position, long or short, if every open order on the same side is filled.
    pub position_max: Option<Decimal>,
    /// Most open orders: those that may still be filled, whether the venue has them or not.
    pub open_orders_max: Option<u32>,
    pub message_rate: Option<MessageRate>,
    /// Greatest notional of a trading day: today's trades and the open orders.
    pub daily_notional_max: Option<Decimal>,
    /// Greatest loss of a trading day. Beyond it only exits pass, until the next day.
    pub daily_loss_max: Option<Decimal>,
    /// Duplicate window in milliseconds: for this long after an order, an identical one under another key is
    /// rejected.
    pub duplicate_window_ms: Option<u64>,
    /// Whether the limits on size apply to exits too. They do with `None`, which only old desks have.
    pub limit_exits: Option<bool>,
    /// Whether a strategy must not sell more than its position. `None`: a wider table decides.
    pub long_only: Option<bool>,
}

/// Rate limit on orders and cancels: at most `count` in any `per_ms` milliseconds. A replace counts as two.
///
/// The only state is one timestamp ([`rate`](super::rate)), so the allowance is divided: half of it plus one
/// may come at once, and the rest at even distances after that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageRate {
    pub count: u32,
    pub per_ms: u64,
}

impl Limits {
    pub fn limits_exits(&self) -> bool {
        self.limit_exits.unwrap_or(true)
    }

    /// Returns whether the notional of an order or of the day is limited. Such a limit needs a price.
    pub fn has_notional(&self) -> bool {
        self.notional_max.or(self.daily_notional_max).is_some()
    }

    /// Returns whether any limit is set that [`Limits::limit_exits`] decides about.
    pub fn has_size(&self) -> bool {
        self.has_notional() || self.quantity_max.is_some() || self.open_orders_max.is_some()
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { price_collar_bps, quantity_max, notional_max, position_max, open_orders_max, .. } = self;
        for number in [quantity_max, notional_max, position_max, &self.daily_notional_max] {
            Decimal::feed_option(*number, hasher);
        }
        hasher.option(price_collar_bps.map(u64::from)).option(open_orders_max.map(u64::from));
        hasher.option(self.message_rate.map(|rate| rate.count.into()));
        hasher.option(self.message_rate.map(|rate| rate.per_ms)).option(self.duplicate_window_ms);

        // Limits from before these fields existed keep their digest.
        if let Some(loss) = self.daily_loss_max {
            loss.feed(hasher.bytes(b"daily loss"));
        }
        let long_only = self.long_only == Some(true);
        if self.limit_exits.is_some() || long_only {
            hasher.bytes(b"exits").option(self.limit_exits.map(u64::from)).u64(long_only.into());
        }
        if self.long_only == Some(false) {
            hasher.bytes(b"may go short");
        }
    }
}

pub(crate) fn feed_limits(limits: &Limits, symbol_limits: &BTreeMap<Symbol, Limits>, hasher: &mut Hasher) {
    limits.feed(hasher);
    hasher.u64(symbol_limits.len() as u64);
    for (symbol, limits) in symbol_limits {
        hasher.bytes(symbol.as_str().as_bytes());
        limits.feed(hasher);
    }
}
