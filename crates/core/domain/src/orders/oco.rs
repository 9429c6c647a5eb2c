//! OCO lists: two orders of which one cancels the other.
//!
//! The stop leg limits the loss, and the target leg takes the profit. They are authorised, held, denied and
//! canceled together, and sent in one request. Apart from that each leg is an order like any other, with its
//! own id, key, evidence and status.
//!
//! The venue ends one leg when the other triggers or trades. The log must never assume that it has: each leg
//! is closed only by its own evidence, and fills of both legs count.

use crate::orders::id::OrderId;
use crate::orders::intent::{Intent, OrderType, TimeInForce};
use crate::orders::options::Options;
use crate::orders::reason::{Fault, Field, Reason};
use crate::{Decimal, OrderKey, Serial};

/// Link between the legs of a list. A *list* is an OCO pair of orders, its *legs*, of which one cancels the
/// other. For coins bought at 100, the stop leg might sell at 95, and the *target* leg at 110. They are
/// recorded under consecutive serials, the stop leg first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Oco {
    /// Id of the stop leg, which is also the id of the list.
    pub stop: OrderId,
}

/// Fields in which the target leg can differ from the stop leg. They mean the same as in an [`Intent`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    pub key: OrderKey,
    pub order_type: OrderType,
    pub time_in_force: Option<TimeInForce>,
    pub price: Option<Decimal>,
    pub stop_price: Option<Decimal>,
    pub trailing_delta_bps: Option<u32>,
    pub venue_strategy_id: Option<i64>,
    pub venue_strategy_type: Option<i32>,
}

impl Oco {
    /// Returns the id of the target leg, which was recorded right after the stop leg.
    pub fn target(self) -> OrderId {
        OrderId(Serial(self.stop.0.0.saturating_add(1)))
    }

    /// Returns the ids of the stop leg and of the target leg.
    pub fn legs(self) -> [OrderId; 2] {
        [self.stop, self.target()]
    }

    /// Returns every reason why two intents cannot be the legs of a list. The venue judges their prices, by
    /// its last trade.
    pub(crate) fn faults(stop: &Intent, target: &Intent) -> Vec<Reason> {
        let limits_loss = stop.order_type.is_stop_loss();
        let takes_profit = target.order_type == OrderType::LimitMaker || target.order_type.is_take_profit();

        let mut faults = Vec::new();
        if stop.key == target.key {
            faults.push(Reason::Invalid(Field::Key, Fault::AsOtherLeg));
        }
        if !limits_loss || !takes_profit {
            faults.push(Reason::Invalid(Field::OrderType, Fault::NotOfThisLeg));
        }
        faults
    }
}

impl Target {
    /// Returns the intent of the target leg: that of the stop leg, with the fields of this target in place of
    /// its own.
    pub(super) fn beside(&self, stop: &Intent) -> Intent {
        let Self {
            key,
            order_type,
            time_in_force,
            price,
            stop_price,
            trailing_delta_bps,
            venue_strategy_id,
            venue_strategy_type,
        } = self.clone();

        let options =
            Options { trailing_delta_bps, venue_strategy_id, venue_strategy_type, ..stop.options.clone() };
        Intent { key, order_type, time_in_force, price, stop_price, options, ..stop.clone() }
    }
}
