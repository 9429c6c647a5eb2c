//! The checks of futures stops, which the exchange keeps apart from orders: their queries, window, trigger
//! and countdown.
//!
//! Each stop is a BUY whose order is immediate-or-cancel below the market. So a trigger leaves neither an
//! order nor a position. `trader` sends orders through the cluster's log, and `witness` asks the exchange
//! directly.

use std::time::Instant;

use cli_common::failure::Failure;
use rust_decimal::Decimal;
use tokio::time::sleep;
use wire::v1::probe_request::Probe;
use wire::v1::{self, OrderStatus, OrderType, PlainProbe, ProbeResult, Side, TimeInForce};

use super::super::limits::{CHECK_ATTEMPTS_MAX, COUNTDOWN, POLL_INTERVAL, TRIGGER_WITHIN};
use super::super::steps::{failed, millis};
use super::answers::{deviation, is_closed};
use super::orders::expect;
use super::prices::Prices;
use super::trader::require;
use super::witness::ids;
use super::{Trial, Verdict};

impl Trial {
    /// A stop is found and canceled like an order. After a lost answer only its client order id finds it.
    pub(super) async fn check_stop(&mut self) -> Result<Verdict, Failure> {
        if !self.offers(OrderType::StopLossLimit) {
            return Ok(no_stops());
        }
        let stop = self.rest_stop().await?;
        self.find_everywhere(&stop).await?;
        self.cancel_for_good(&stop).await?;
        Ok(Verdict::Holds("both ids and the list of open orders show a stop, and its cancel is final".into()))
    }

    /// A stop that arrives after its window is refused. The proof that one was never placed rests on that.
    pub(super) async fn check_stop_window(&mut self) -> Result<Verdict, Failure> {
        if !self.offers(OrderType::StopLossLimit) {
            return Ok(no_stops());
        }
        let prices = self.prices().await?;
        let order = self.probe_order(prices.quantity.to_string(), prices.resting.to_string());
        let stop = v1::ProbeOrder { stop_price: Some(prices.stop.to_string()), ..order };
        let answer = self.witness.ask(Probe::LateOrder(stop)).await?;

        // If the exchange takes the stop, the node tries to cancel it. The stop is not in the log, so the
        // cleanup does not know it.
        let may_be_open = answer.cancel.is_some_and(|cancel| cancel.result() != ProbeResult::Executed);
        if let Err(mut failure) = expect("a stop after its window", answer.placement, ProbeResult::TooLate) {
            if may_be_open {
                failure.message += &format!("; it may still be open at {}", prices.stop);
                failure.next = format!("cancel it on the exchange's site, and {}", failure.next);
            }
            return Err(failure);
        }
        Ok(Verdict::Holds("a stop that arrives after its window is refused".into()))
    }

    /// The order of a triggered stop has the stop's client order id. Nothing else links its fills to our
    /// order.
    pub(super) async fn check_trigger(&mut self) -> Result<Verdict, Failure> {
        if !self.offers(OrderType::StopLossLimit) || !self.offers(OrderType::TakeProfitLimit) {
            return Ok(no_stops());
        }
        let keys = self.surround_market().await?;
        let Some(stop) = self.first_triggered(&keys).await? else {
            return Ok(Verdict::NotTried(format!("the price reached no stop within {TRIGGER_WITHIN:?}")));
        };

        let client_order_id = Some(stop.client_order_id.clone());
        // Without `is_stop`, the query looks among ordinary orders.
        let as_order = v1::ExchangeOrderId { client_order_id, ..Default::default() };
        let what = format!("the triggered order of stop {} under the stop's client order id", stop.order_id);
        let shown =
            self.witness.until(&what, Probe::Order(as_order), |mut answer| answer.orders.pop()).await?;

        let closed = self.trader.closed(&stop.key).await?;
        if closed.venue_order_id() != shown.venue_order_id {
            return Err(deviation(format!(
                "stop {} has triggered order {}, and the log has {:?}",
                stop.order_id,
                shown.venue_order_id,
                closed.venue_order_id()
            )));
        }
        Ok(Verdict::Holds("the triggered order has the stop's client order id, and closes the stop".into()))
    }

    /// The countdown cancels an order. Finds out whether it also cancels a stop.
    pub(super) async fn check_countdown(&mut self) -> Result<Verdict, Failure> {
        if !self.offers(OrderType::StopLossLimit) {
            return Ok(no_stops());
        }
        if self.has_foreign_orders().await? {
            return Ok(Verdict::NotTried("it would cancel the other open orders of the symbol".into()));
        }
        let stop = self.rest_stop().await?;
        let order = self.rest().await?;

        let started = self.witness.ask(Probe::CountdownMs(millis(COUNTDOWN))).await?;
        expect("the countdown", started.cancel, ProbeResult::Executed)?;
        let closed = self.trader.closed(&order.key).await;

        // The service for stops can act later than the matching engine.
        sleep(COUNTDOWN).await;
        // 0 turns the countdown off. The result of the wait is examined only after that.
        self.witness.ask(Probe::CountdownMs(0)).await?;
        if closed?.status() == OrderStatus::Filled {
            return Err(failed("the order was filled before the countdown ended", "run the drill again"));
        }

        // Unlike a query, the answer to a cancel does not lag. A refusal shows that the countdown has closed
        // the stop.
        let cancel = self.witness.ask(Probe::Cancel(ids(&stop))).await?.cancel;
        if cancel.as_ref().is_some_and(|cancel| cancel.result() == ProbeResult::Refused) {
            self.witness.shows(&stop, OrderStatus::Canceled).await?;
            return Ok(Verdict::Caution(
                "the countdown cancels orders, and stops too".into(),
                "with countdown_ms, a position loses its stops while the cluster is down",
            ));
        }
        expect("the cancel of the stop", cancel, ProbeResult::Executed)?;
        Ok(Verdict::Holds("the countdown cancels orders, and leaves stops".into()))
    }

    /// Places a stop far above the market, and returns it once it is open.
    async fn rest_stop(&mut self) -> Result<v1::Order, Failure> {
        let prices = self.prices().await?;
        let stop = self.stop(OrderType::StopLossLimit, prices.stop, &prices);
        let stop = self.trader.place(stop).await?;
        require(&stop, OrderStatus::Open)?;
        Ok(stop)
    }

    /// Places a stop on each side of the last price, and returns the keys of those that the exchange has
    /// accepted.
    async fn surround_market(&mut self) -> Result<Vec<String>, Failure> {
        let mut keys = Vec::new();
        let mut failure = None;
        for is_above in [true, false] {
            // The exchange refuses a stop that the price has reached on its way.
            for _ in 0..CHECK_ATTEMPTS_MAX {
                let prices = self.prices().await?;
                let stop = if is_above {
                    self.stop(OrderType::StopLossLimit, prices.just_above, &prices)
                } else {
                    self.stop(OrderType::TakeProfitLimit, prices.just_below, &prices)
                };
                match self.trader.place(stop).await {
                    Ok(placed) => {
                        keys.push(placed.key);
                        break;
                    }
                    Err(refused) => failure = Some(refused),
                }
            }
        }

        // One accepted stop is enough.
        match failure {
            Some(failure) if keys.is_empty() => Err(failure),
            _ => Ok(keys),
        }
    }

    /// Waits until one of these stops has triggered; `None` if none does in time. Fails if a stop has closed
    /// or disappeared without a trigger in the log.
    async fn first_triggered(&mut self, keys: &[String]) -> Result<Option<v1::Order>, Failure> {
        let started = Instant::now();
        while started.elapsed() < TRIGGER_WITHIN {
            for key in keys {
                let stop = self.trader.read(key).await?;
                if stop.triggered {
                    return Ok(Some(stop));
                }

                // A stop that was closed without a trigger is a deviation, which `require` reports.
                if is_closed(stop.status()) {
                    require(&stop, OrderStatus::Open)?;
                }
            }
            sleep(POLL_INTERVAL).await;
        }

        // The log learns of a trigger only by the client order id, so its silence does not show that there
        // was none.
        for key in keys {
            let stop = self.trader.read(key).await?;
            let shown = self.witness.ask(Probe::Order(ids(&stop))).await?.orders.pop();
            if shown.is_none_or(|shown| shown.client_order_id() != stop.client_order_id || shown.triggered) {
                let id = stop.order_id;
                return Err(deviation(format!(
                    "stop {id} no longer waits, and no order has its client order id"
                )));
            }
        }
        Ok(None)
    }

    /// Returns whether the symbol has open orders that the drill has not placed.
    async fn has_foreign_orders(&mut self) -> Result<bool, Failure> {
        let open = self.witness.ask(Probe::OpenOrders(PlainProbe {})).await?.orders;
        let is_own = |shown: &v1::ExchangeOrder| {
            self.trader.orders().any(|order| shown.client_order_id.as_ref() == Some(&order.client_order_id))
        };
        Ok(!open.iter().all(is_own))
    }

    pub(super) fn stop(
        &mut self,
        order_type: OrderType,
        stop_price: Decimal,
        prices: &Prices,
    ) -> v1::NewOrder {
        v1::NewOrder {
            r#type: order_type.into(),
            stop_price: Some(stop_price.to_string()),
            ..self.trader.limit(Side::Buy, TimeInForce::Ioc, prices.quantity, prices.resting)
        }
    }

    pub(super) fn offers(&self, order_type: OrderType) -> bool {
        self.plan.rules.order_types.contains(&order_type)
    }
}

fn no_stops() -> Verdict {
    Verdict::NotTried("the symbol lacks STOP_LOSS_LIMIT or TAKE_PROFIT_LIMIT".into())
}
