//! The checks of futures orders with conditions: a date, price protection, a trailing stop, and the stops
//! that depend on their position.
//!
//! These orders can rest, so all go through the log. A *closing* stop has `close_position`. Each stop that
//! would trigger a market order only reduces, so a trigger can close the drill's position, and never open
//! one.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use cli_common::failure::Failure;
use rust_decimal::Decimal;
use tokio::time::sleep;
use wire::v1::probe_request::Probe;
use wire::v1::{self, OrderStatus, OrderType, ProbeResult, Side, TimeInForce};

use super::super::limits::{EVENTS_WITHIN, POLL_INTERVAL};
use super::super::steps::failed;
use super::answers::{deviation, is_closed};
use super::orders::expect;
use super::trader::{describe, require};
use super::trades::nothing_traded;
use super::witness::ids;
use super::{Trial, Verdict};

/// Time until the expiry of an order with a date. Binance wants more than ten minutes, and this machine's
/// clock can be wrong.
const EXPIRY_AHEAD: Duration = Duration::from_secs(3_600);

/// Step of a trailing delta that Binance certainly takes, and the least one.
const DELTA_STEP_BPS: u32 = 10;

/// Binance's codes for a closing stop without a position, and for a second one.
const NO_POSITION: &str = "-4509";
const SECOND_STOP: &str = "-4130";

impl Trial {
    /// A limit order and a stop keep their date, and the stop its price protection. The date is not awaited.
    pub(super) async fn check_dated(&mut self) -> Result<Verdict, Failure> {
        if let Some(verdict) = self.lacks(OrderType::StopLossLimit) {
            return Ok(verdict);
        }
        let date = (SystemTime::now() + EXPIRY_AHEAD).duration_since(UNIX_EPOCH).unwrap_or_default();
        let expires_at_ms = Some(date.as_secs().cast_signed() * 1_000);

        let prices = self.prices().await?;
        let limit = self.trader.limit(Side::Buy, TimeInForce::Gtc, prices.quantity, prices.resting);
        let stop = v1::NewOrder {
            time_in_force: TimeInForce::Gtc.into(),
            price_protect: true,
            ..self.stop(OrderType::StopLossLimit, prices.stop, &prices)
        };

        for order in [limit, stop] {
            let order = self.place_open(v1::NewOrder { expires_at_ms, ..order }).await?;
            let shown = self.witness.shows(&order, OrderStatus::Open).await?;
            if shown.expires_at_ms != expires_at_ms || shown.price_protect != order.price_protect {
                let id = order.order_id;
                return Err(deviation(format!(
                    "the exchange shows order {id} with another date or price protection"
                )));
            }
        }
        Ok(Verdict::Holds("an order and a stop keep their date, and the stop its price protection".into()))
    }

    /// A query shows the delta of a trailing stop. Nothing else shows that an external or restored one
    /// protects a position.
    pub(super) async fn check_trailing(&mut self) -> Result<Verdict, Failure> {
        if let Some(verdict) = self.lacks(OrderType::StopLoss) {
            return Ok(verdict);
        }
        if self.position() <= Decimal::ZERO {
            return Ok(nothing_traded());
        }

        // Bots send finer deltas, but only reports of users say that Binance takes them.
        let coarse_bps = (self.plan.rules.distance_bps / DELTA_STEP_BPS).max(1) * DELTA_STEP_BPS;
        let fine_bps = coarse_bps + DELTA_STEP_BPS / 2;
        let failure = match self.try_trailing_stop(fine_bps).await {
            Ok(verdict) => return Ok(verdict),
            Err(failure) => failure,
        };

        self.try_trailing_stop(coarse_bps).await?;
        Ok(Verdict::Caution(
            format!("a stop trails by {coarse_bps} bps, but not by {fine_bps}: {failure}"),
            "let bots send callback rates in steps of 0.1 %",
        ))
    }

    /// Places a stop that trails at once, requires that a query shows its delta, and cancels it.
    async fn try_trailing_stop(&mut self, delta_bps: u32) -> Result<Verdict, Failure> {
        let stop = v1::NewOrder {
            stop_price: None,
            trailing_delta_bps: Some(delta_bps),
            ..self.reducing_stop().await?
        };
        let stop = self.place_open(stop).await?;
        let shown = self.witness.shows(&stop, OrderStatus::Open).await?;
        if shown.trailing_delta_bps != Some(delta_bps) {
            let id = stop.order_id;
            return Err(deviation(format!(
                "the exchange shows trailing stop {id} without its delta of {delta_bps} bps"
            )));
        }

        self.cancel_for_good(&stop).await?;
        let activation =
            if shown.stop_price.is_some() { "an activation price" } else { "no activation price" };
        Ok(Verdict::Holds(format!(
            "a stop that trails at once is shown with its delta, and with {activation}"
        )))
    }

    /// Finds out whether a closing stop can be placed before its position.
    pub(super) async fn check_early_stop(&mut self) -> Result<Verdict, Failure> {
        if let Some(verdict) = self.lacks(OrderType::StopLoss) {
            return Ok(verdict);
        }
        if !self.position().is_zero() {
            return Ok(Verdict::NotTried("the market has reached an order of the drill".into()));
        }
        self.expect_refused_closing_stop("a stop with close_position and no position", NO_POSITION).await
    }

    /// Finds out whether a position can have two closing stops of one type.
    pub(super) async fn check_second_stop(&mut self) -> Result<Verdict, Failure> {
        if let Some(verdict) = self.lacks(OrderType::StopLoss) {
            return Ok(verdict);
        }
        if self.position() <= Decimal::ZERO {
            return Ok(nothing_traded());
        }

        let first = self.closing_stop().await?;
        self.place_open(first).await?;
        self.expect_refused_closing_stop("a second stop with close_position", SECOND_STOP).await
    }

    /// Finds out whether a closing stop, and one with `expires_with_position`, end with their position.
    pub(super) async fn check_stop_expiry(&mut self) -> Result<Verdict, Failure> {
        if let Some(verdict) = self.lacks(OrderType::StopLoss) {
            return Ok(verdict);
        }
        if self.position().is_zero() {
            self.buy().await?;
        }

        let closing = self.closing_stop().await?;
        let closing = self.place_open(closing).await?;
        let expiring = v1::NewOrder { expires_with_position: true, ..self.reducing_stop().await? };
        let stops =
            [("close_position", closing), ("expires_with_position", self.place_open(expiring).await?)];

        self.close_position().await;
        if !self.position().is_zero() {
            return Err(failed("the position could not be closed", "choose a symbol with more orders"));
        }

        let mut kinds = Vec::new();
        for (kind, stop) in stops {
            if !self.has_expired(&stop).await? {
                return Ok(Verdict::Caution(
                    format!("a stop with {kind} outlives its position"),
                    "a bot must cancel it, or it closes the next position",
                ));
            }
            kinds.push(kind);
        }
        Ok(Verdict::Holds(format!("a stop with {} expires with its position", kinds.join(" or "))))
    }

    /// Places a closing stop that Tenure expects the exchange to refuse with `code`.
    async fn expect_refused_closing_stop(&mut self, what: &str, code: &str) -> Result<Verdict, Failure> {
        let stop = self.closing_stop().await?;
        let key = stop.key.clone();
        let Err(failure) = self.trader.place(stop).await else {
            let advice = "Binance is known to refuse it; a bot that passes here can fail there";
            return Ok(Verdict::Caution(format!("{what} is accepted"), advice));
        };

        // `place` fails for a rejected order, which is the expected result here. So the log decides.
        match self.trader.read(&key).await {
            Ok(stop) if stop.status() == OrderStatus::Rejected && stop.reason().contains(code) => {
                Ok(Verdict::Holds(format!("{what} is refused with {code}")))
            }
            Ok(stop) if stop.status() == OrderStatus::Rejected => Ok(Verdict::Caution(
                format!("{what} is refused, but not with {code}: {}", describe(&stop)),
                "such refusals can count as a failure of the account; send us the report",
            )),
            Ok(stop) if stop.status() == OrderStatus::Denied => Ok(Verdict::NotTried(describe(&stop))),
            _ => Err(failure),
        }
    }

    /// Returns whether the exchange has expired a stop whose position is closed. Otherwise cancels it.
    async fn has_expired(&mut self, stop: &v1::Order) -> Result<bool, Failure> {
        let started = Instant::now();
        while !is_closed(self.trader.read(&stop.key).await?.status()) && started.elapsed() < EVENTS_WITHIN {
            sleep(POLL_INTERVAL).await;
        }

        // Unlike an event or a query, the answer to a cancel is never late.
        let cancel = self.witness.ask(Probe::Cancel(ids(stop))).await?.cancel;
        if cancel.as_ref().is_some_and(|cancel| cancel.result() == ProbeResult::Executed) {
            return Ok(false);
        }
        expect("the cancel of a stop without its position", cancel, ProbeResult::Refused)?;
        require(&self.trader.closed(&stop.key).await?, OrderStatus::Expired)?;
        Ok(true)
    }

    async fn place_open(&mut self, order: v1::NewOrder) -> Result<v1::Order, Failure> {
        let order = self.trader.place(order).await?;
        require(&order, OrderStatus::Open)?;
        Ok(order)
    }

    /// Returns a stop below the market that sells the drill's position.
    async fn reducing_stop(&mut self) -> Result<v1::NewOrder, Failure> {
        let prices = self.prices().await?;
        let position = self.position();

        // `limit` supplies the key and the shared fields. Its type and its price are replaced.
        Ok(v1::NewOrder {
            r#type: OrderType::StopLoss.into(),
            price: None,
            stop_price: Some(prices.resting.to_string()),
            ..self.trader.limit(Side::Sell, TimeInForce::Unspecified, position, Decimal::ZERO)
        })
    }

    async fn closing_stop(&mut self) -> Result<v1::NewOrder, Failure> {
        let stop = self.reducing_stop().await?;
        Ok(v1::NewOrder { close_position: true, quantity: String::new(), reduce_only: false, ..stop })
    }

    /// Returns the verdict of a check that needs a type of order which the symbol does not have.
    fn lacks(&self, order_type: OrderType) -> Option<Verdict> {
        let name = order_type.as_str_name().trim_start_matches("ORDER_TYPE_");
        (!self.offers(order_type)).then(|| Verdict::NotTried(format!("the symbol lacks {name}")))
    }
}
