//! The checks with orders that are not meant to trade: place, query, cancel, replace, amend, OCO and the
//! window.
//!
//! Each places its own orders, so that one deviation fails one check. `trader` sends orders through the
//! cluster's log. `witness` sends *probes*: requests that a node passes to the exchange outside the log.

use cli_common::failure::Failure;
use wire::v1::probe_request::Probe;
use wire::v1::{self, OrderStatus, OrderType, PlainProbe, ProbeResult, Side, TimeInForce};

use super::super::steps::failed;
use super::answers::{deviation, number, status_name};
use super::trader::require;
use super::witness::{ids, shown_id};
use super::{Trial, Verdict};

impl Trial {
    /// An order that the exchange accepts is open under an id of the exchange.
    pub(super) async fn check_place(&mut self) -> Result<Verdict, Failure> {
        let order = self.resting_order().await?;
        self.trader.wait_for_price(&order).await;

        let order = self.trader.place(order).await?;
        require(&order, OrderStatus::Open)?;
        Ok(Verdict::Holds(format!(
            "a BUY of {} at {} rests as order {}",
            order.quantity,
            order.price(),
            order.order_id
        )))
    }

    /// Either id finds an order. After a lost answer only the client order id can.
    pub(super) async fn check_query(&mut self) -> Result<Verdict, Failure> {
        let order = self.rest().await?;
        self.find_everywhere(&order).await?;
        Ok(Verdict::Holds("both ids and the list of open orders show the order as it was sent".into()))
    }

    /// Fails unless each kind of query shows an open order with its terms.
    pub(super) async fn find_everywhere(&mut self, order: &v1::Order) -> Result<(), Failure> {
        let by_venue_id = v1::ExchangeOrderId { client_order_id: None, ..ids(order) };
        let by_client_id = v1::ExchangeOrderId { venue_order_id: None, venue_stop_id: None, ..ids(order) };
        let id = shown_id(order).unwrap_or_default();

        for (how, probe) in [
            ("by its own id", Probe::Order(by_venue_id)),
            ("by the client order id", Probe::Order(by_client_id)),
            ("among the open orders", Probe::OpenOrders(PlainProbe {})),
        ] {
            let what = format!("order {} {how}", order.order_id);
            let find = |answer: v1::ProbeResponse| {
                answer.orders.into_iter().find(|shown| shown.venue_order_id == id)
            };
            let shown = self.witness.until(&what, probe, find).await?;

            let is_same = shown.client_order_id() == order.client_order_id
                && number(shown.quantity()) == number(&order.quantity)
                && number(shown.price()) == number(order.price());
            if !is_same {
                let id = shown.client_order_id();
                let quantity = shown.quantity();
                let price = shown.price();
                return Err(deviation(format!("the exchange shows {what} as {id:?}, {quantity} at {price}")));
            }
        }
        Ok(())
    }

    /// A confirmed cancel is final, and a repeated one is refused.
    pub(super) async fn check_cancel(&mut self) -> Result<Verdict, Failure> {
        let order = self.rest().await?;
        self.cancel_for_good(&order).await?;
        Ok(Verdict::Holds("the order is canceled, and a second cancel is refused".into()))
    }

    /// Cancels an open order, and fails unless the exchange then treats it as closed.
    pub(super) async fn cancel_for_good(&mut self, order: &v1::Order) -> Result<(), Failure> {
        require(&self.trader.cancel(&order.key).await?, OrderStatus::Canceled)?;

        let again = self.witness.ask(Probe::Cancel(ids(order))).await?;
        expect("a second cancel", again.cancel, ProbeResult::Refused)?;

        self.witness.shows(order, OrderStatus::Canceled).await?;
        let what = format!("the open orders without order {}", order.order_id);
        let id = shown_id(order).unwrap_or_default();
        let is_gone = |answer: v1::ProbeResponse| {
            answer.orders.iter().all(|shown| shown.venue_order_id != id).then_some(())
        };
        self.witness.until(&what, Probe::OpenOrders(PlainProbe {}), is_gone).await
    }

    /// A replacement never leaves two orders: if its cancel fails, its new order is not placed.
    pub(super) async fn check_replace(&mut self) -> Result<Verdict, Failure> {
        let old = self.rest().await?;
        let order = self.resting_order().await?;
        let new = self.trader.replace(&old, order).await?;
        require(&new, OrderStatus::Open)?;
        require(&self.trader.closed(&old.key).await?, OrderStatus::Canceled)?;
        self.witness.shows(&old, OrderStatus::Canceled).await?;
        self.witness.shows(&new, OrderStatus::Open).await?;

        // Replace the old order once more, outside the log. It is closed, so this cancel must fail.
        let order = self.probe_order(new.quantity.clone(), new.price().into());
        let replacement = v1::ProbeReplacement { closed: Some(ids(&old)), order: Some(order) };
        let answer = self.witness.ask(Probe::Replacement(replacement)).await?;
        expect("the replacement of a closed order", answer.cancel, ProbeResult::Refused)?;
        expect("the new order after a failed cancel", answer.placement, ProbeResult::NotSent)?;
        Ok(Verdict::Holds("the new order takes the old one's place, and none follows a failed cancel".into()))
    }

    /// An amendment changes the order under both of its ids. After a lost answer a query must show whether it
    /// was applied.
    pub(super) async fn check_amend(&mut self) -> Result<Verdict, Failure> {
        let order = self.rest().await?;
        let price = number(order.price()) + self.plan.rules.tick;
        let amended = self.trader.amend(&order, price).await?;
        require(&amended, OrderStatus::Open)?;

        let amendment = amended.amendment.unwrap_or_default();
        if amendment.state() != v1::AmendmentState::Applied {
            let reason = amendment.reason();
            return Err(deviation(format!(
                "the amendment of order {} was not applied: {reason}",
                order.order_id
            )));
        }

        let what = format!("order {} at {price} under its first ids", order.order_id);
        let is_amended = |shown: &v1::ExchangeOrder| {
            shown.client_order_id() == order.client_order_id && number(shown.price()) == price
        };
        let find = |answer: v1::ProbeResponse| answer.orders.into_iter().find(is_amended);
        self.witness.until(&what, Probe::Order(ids(&order)), find).await?;
        Ok(Verdict::Holds("the order has its new price, and keeps both ids".into()))
    }

    /// Both legs of an OCO are placed together, and the cancel of one closes both.
    pub(super) async fn check_oco(&mut self) -> Result<Verdict, Failure> {
        let prices = self.prices().await?;
        let types = [OrderType::StopLossLimit, OrderType::LimitMaker];
        if !prices.has_oco || !types.iter().all(|kind| self.plan.rules.order_types.contains(kind)) {
            return Ok(Verdict::NotTried("the symbol has no OCO of STOP_LOSS_LIMIT and LIMIT_MAKER".into()));
        }

        // A BUY needs no position. Its stop lies above the market.
        let stop = v1::NewOrder {
            r#type: OrderType::StopLossLimit.into(),
            stop_price: Some(prices.stop.to_string()),
            ..self.trader.limit(Side::Buy, TimeInForce::Gtc, prices.quantity, prices.stop)
        };
        let target = v1::OcoTarget {
            key: self.trader.new_key(),
            r#type: OrderType::LimitMaker.into(),
            price: Some(prices.resting.to_string()),
            ..Default::default()
        };
        let legs = self.trader.place_oco(stop, target).await?;
        for leg in &legs {
            require(leg, OrderStatus::Open)?;
            self.witness.shows(leg, OrderStatus::Open).await?;
        }

        // The cancel bypasses the log: the leader would cancel a leg that stays open, and so hide it.
        let answer = self.witness.ask(Probe::Cancel(ids(&legs[0]))).await?;
        expect("the cancel of the stop leg", answer.cancel, ProbeResult::Executed)?;
        for leg in &legs {
            let shown = answer.orders.iter().find(|shown| shown.venue_order_id == leg.venue_order_id());
            if shown.is_none_or(|shown| shown.status() != OrderStatus::Canceled) {
                let status = shown.map_or("missing", |shown| status_name(shown.status()));
                return Err(deviation(format!(
                    "in the answer to the list's cancel, order {} is {status}",
                    leg.order_id
                )));
            }
            self.witness.shows(leg, OrderStatus::Canceled).await?;
            require(&self.trader.cancel(&leg.key).await?, OrderStatus::Canceled)?;
        }
        Ok(Verdict::Holds("both legs rest, and the cancel of one closes both".into()))
    }

    /// An order that arrives after its window is refused. The proof that an order was never placed rests on
    /// that.
    pub(super) async fn check_window(&mut self) -> Result<Verdict, Failure> {
        let prices = self.prices().await?;
        let order = self.probe_order(prices.quantity.to_string(), prices.resting.to_string());
        let answer = self.witness.ask(Probe::LateOrder(order)).await?;
        expect("an order after its window", answer.placement, ProbeResult::TooLate)?;
        Ok(Verdict::Holds("an order that arrives after its window is refused".into()))
    }

    /// Returns a BUY that a node sends outside the log.
    pub(super) fn probe_order(&self, quantity: String, price: String) -> v1::ProbeOrder {
        let is_long = self.plan.position_side == Some(v1::PositionSide::Long);
        v1::ProbeOrder { quantity, price, stop_price: None, is_long }
    }

    /// Places a BUY below the market, and returns it once it is open.
    pub(super) async fn rest(&mut self) -> Result<v1::Order, Failure> {
        let order = self.resting_order().await?;
        let order = self.trader.place(order).await?;
        require(&order, OrderStatus::Open)?;
        Ok(order)
    }

    async fn resting_order(&mut self) -> Result<v1::NewOrder, Failure> {
        let prices = self.prices().await?;
        Ok(self.trader.limit(Side::Buy, TimeInForce::Gtc, prices.quantity, prices.resting))
    }
}

/// Fails unless a request had the expected result. A lost answer shows no deviation, and no conformity
/// either.
pub(super) fn expect(
    what: &str,
    outcome: Option<v1::ProbeOutcome>,
    expected: ProbeResult,
) -> Result<(), Failure> {
    let outcome = outcome.unwrap_or_default();
    let spoken = |result| match result {
        ProbeResult::Executed => "executed",
        ProbeResult::Refused => "refused",
        ProbeResult::TooLate => "refused for its timestamp",
        ProbeResult::NotSent => "left out",
        ProbeResult::Unknown | ProbeResult::Unspecified => "left without an answer",
    };
    let cause = if outcome.message.is_empty() { String::new() } else { format!(" ({})", outcome.message) };
    let message =
        format!("{what} was {}{cause}, and should be {}", spoken(outcome.result()), spoken(expected));

    match outcome.result() {
        result if result == expected => Ok(()),
        ProbeResult::Unknown | ProbeResult::NotSent => Err(failed(message, "run the drill again")),
        _ => Err(deviation(message)),
    }
}
