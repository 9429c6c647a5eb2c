//! Facts about one order that it cannot know by itself, because they depend on other orders, on the
//! configuration or on a kill switch.

use std::borrow::Cow;

use super::DeskView;
use crate::orders::command::Signing;
use crate::orders::options::Options;
use crate::orders::order::Sender;
use crate::orders::table::Row;
use crate::orders::{ClientOrderId, Intent, Order, OrderId, OrderType, PositionSide, Reason, Side};
use crate::trading::account::AccountMode;
use crate::trading::{Market, Overlap, PositionKey};
use crate::{Decimal, LeaseName, Serial, Token, level};

/// Names with which closing orders are recorded, in the place of those that a bot gives.
const ALGORITHM: &str = "flatten";
const TRADER: &str = "kill-switch";

// Identity.
impl<'a> DeskView<'a> {
    /// Looks up the idempotency key of an order, in memory and among the tombstones of archived orders.
    ///
    /// Returns `None` if the key is free, `Some(Ok(id))` for a retry of that order, and `Some(Err(_))` if the
    /// key belongs to an order with another payload: other terms or other labels.
    pub(crate) fn order_with_key(self, intent: &Intent) -> Option<Result<OrderId, Reason>> {
        let key = intent.strategy_key();
        let (order, payload) = match (self.orders.by_key(&key), self.orders.tombstone(&key)) {
            (Some(row), _) => (row.id, row.intent()?.payload()),
            (None, Some(tombstone)) => (tombstone.order, tombstone.payload),
            (None, None) => return None,
        };
        Some(if payload == intent.payload() { Ok(order) } else { Err(Reason::DuplicateKey(order)) })
    }

    /// Returns an order that is neither authorised nor stored yet. Its id is the present serial.
    pub(crate) fn new_order(self, intent: Intent, wall_ms: i64) -> Order {
        let market = self.trading.configuration.market_of(&intent.account);
        let recorded = Order::recorded(OrderId(self.clock.serial), intent, self.clock.now);
        Order { market, epoch: self.clock.epoch, recorded_ms: Some(wall_ms), ..recorded }
    }

    /// Returns the other leg of an order's OCO list, unless that is archived.
    pub fn other_leg(self, order: &Order) -> Option<&'a Row> {
        self.orders.get(order.other_leg()?)
    }

    /// Returns the stop leg of an adopted list, given its target. The venue cancels that stop with the
    /// target, and without a cancel of its own it would count as lost at the exchange.
    pub(crate) fn stop_of_adopted_target(self, target: &Order) -> Option<&'a Row> {
        let stop = target.is_adopted().then(|| self.orders.stop_leg_of(target))?;
        self.orders.get(stop).filter(|stop| stop.id != target.id)
    }

    /// Returns an order by its client order id; `None` for an id of another cluster.
    pub fn by_client_order_id(self, client: ClientOrderId) -> Option<&'a Row> {
        self.orders.get(client.order).filter(|row| self.client_order_id(row) == Some(client))
    }

    /// Returns the client order id of an order; `None` for one that was placed by hand.
    pub fn client_order_id(self, order: &Order) -> Option<ClientOrderId> {
        let tag = self.tag.filter(|_| !order.is_external());
        tag.map(|tag| ClientOrderId { tag, epoch: order.epoch, order: order.id }).or(order.restored_id())
    }

    /// Returns the data that the sender of a request about this order must sign.
    pub(crate) fn signing(self, order: &Order, wall_ms: i64) -> Signing {
        let cut = order.intent().filter(|intent| intent.options.asked_quantity.is_some());
        Signing {
            client_order_id: self.client_order_id(order),
            wall_ms,
            window_ms: self.window_ms(order),
            cut_quantity: cut.map(|intent| intent.quantity),
        }
    }

    /// Returns the time after its authorisation in which a request can reach the venue; 0 if the desk no
    /// longer has the account.
    pub(crate) fn window_ms(self, order: &Order) -> u64 {
        self.trading.configuration.account(order.account()).map_or(0, |account| account.window_ms)
    }

    /// Returns whether the cluster sends the requests about an order. It also does for its own orders on an
    /// account that has left the desk, because nobody else could cancel them.
    pub fn is_gateway_order(self, order: &Order) -> bool {
        match self.trading.configuration.account(order.account()) {
            Some(account) => account.mode == AccountMode::Gateway,
            None => self.clock.level >= level::RISK_RULES && order.is_sent_by(Sender::Cluster),
        }
    }
}

// Cancels and replacements.
impl DeskView<'_> {
    /// Returns whether an order has a *firm* cancel: one that must be repeated until the order is closed. The
    /// cancel of a conditional replacement is none until the venue shows the new order, nor is one that lifts
    /// a stop.
    pub fn has_firm_cancel(self, order: &Order) -> bool {
        // A replacement and its cancel are authorised under one serial.
        let is_conditional = |cancel: &Serial| {
            let replacement = self.orders.get(OrderId(*cancel));
            replacement
                .is_some_and(|replacement| replacement.is_conditional() && !replacement.venue.is_alive())
        };

        // `all` also holds for an order without any cancel.
        !order.cancels.iter().all(is_conditional) && !self.is_lifted(order)
    }

    /// Returns whether the last cancel of an order lifts it, or the stop leg of its list.
    pub(crate) fn is_lifted(self, order: &Order) -> bool {
        let cancel =
            self.trading.switches.lifted_stops.get(&order.stop_leg()).and_then(|lifted| lifted.cancel);
        cancel.is_some() && order.cancels.last() == cancel.as_ref()
    }

    /// Returns whether any mass cancel lists the order among those to cancel. A kept stop is not among them.
    pub fn is_in_mass_cancel(self, order: &Order) -> bool {
        let mass_cancels = &self.trading.switches.mass_cancels;
        mass_cancels.values().any(|mass_cancel| mass_cancel.contains(order.account(), order.id))
    }

    /// Returns whether only a new command may cancel an order: a stop that can protect a position, or the
    /// other leg of one.
    pub fn is_spared_by_recovery(self, order: &Order) -> bool {
        let can_protect = || match order.market {
            Market::Spot => order.side() == Some(self.risk().closing_side(&order.position_key())),
            Market::Linear => order.is_reducing(),
        };
        self.trading.switches.is_recovering
            && (order.is_stop() || order.is_target() || order.list().is_some())
            && self.is_gateway_order(order)
            && can_protect()
    }

    /// Returns how a conditional replacement would count; `None` if the order cannot have one. The cluster
    /// must send it itself, to be sure of the condition, and only a spot market has it.
    pub(crate) fn conditional_overlap(self, old: &Order, intent: &Intent) -> Option<Overlap> {
        let is_possible = self.clock.level >= level::RISK_RULES
            && old.market == Market::Spot
            && (old.is_sent_by(Sender::Cluster) || (old.is_adopted() && old.list().is_none()))
            && self.is_gateway_order(old)
            && old.side() == Some(intent.side)
            && old.filled_quantity().is_zero()
            && self.other_leg(old).is_none_or(|leg| leg.filled_quantity().is_zero());

        // Each alternative counts until its cancel is reported, and may be greater than this order.
        let (quantity, notional) = self.exposures.with_alternatives(old).filter(|_| is_possible)?;
        Some(Overlap::Greater { quantity, notional })
    }
}

// Intents that no bot has sent.
impl DeskView<'_> {
    /// Returns the intent by which the requests of a bot about an order are checked: the order's own, or for
    /// an adopted order one with its terms at the venue. `None` if no strategy of the desk has adopted it.
    pub(crate) fn intent_of<'order>(self, order: &'order Order) -> Option<Cow<'order, Intent>> {
        let is_of_desk = order.intent().is_some() || self.strategy_of(&order.position_key()).is_some();
        self.intent_to_copy(order).filter(|_| is_of_desk)
    }

    /// Does the same as [`Self::intent_of`], also if the strategy has left the desk.
    pub(crate) fn intent_to_copy<'order>(self, order: &'order Order) -> Option<Cow<'order, Intent>> {
        if let Some(intent) = order.intent() {
            return Some(Cow::Borrowed(intent));
        }

        let position = order.position_key();
        let (_, terms) = order.venue.terms.as_ref().filter(|_| order.is_adopted())?;

        // The names are those of the cluster's own orders: nobody knows the trader or the algorithm.
        let wall_ms = self.clock.wall_ms().unwrap_or_default();
        let named =
            self.closing_intent(&position, terms.side, terms.quantity.unwrap_or_default(), wall_ms)?;

        let order_type = terms.order_type.unwrap_or(OrderType::Limit);
        let options = Options {
            position_side: terms.position_side,
            trailing_delta_bps: terms.conditions.trailing_delta_bps,
            close_position: terms.conditions.close_position,
            ..Options::default()
        };
        Some(Cow::Owned(Intent {
            order_type,
            time_in_force: terms.time_in_force.filter(|_| order_type.has_time_in_force()),
            price: terms.price,
            stop_price: terms.conditions.stop_price,
            reduce_only: terms.conditions.reduce_only,
            options,
            ..named
        }))
    }

    /// Returns whether the cluster has placed a stop in the place of one whose trader it does not know.
    pub(crate) fn stands_in_for_unknown_trader(self, stop: &Order) -> bool {
        let lacks_trader = stop.intent().is_some_and(|intent| intent.trader.as_str() == TRADER);
        self.clock.level >= level::STAND_IN_STOPS && stop.is_closing && lacks_trader
    }

    /// Returns the market order that closes a part of a strategy's position; `None` for a position of another
    /// holder.
    pub(crate) fn closing_intent(
        self,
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
            key: format!("{wall_ms}-{ALGORITHM}-{}", self.clock.serial).parse().ok()?,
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
            token: Token::new(self.clock.epoch, self.clock.serial),
        })
    }
}
