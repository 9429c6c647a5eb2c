//! Bot of a futures run: holds the lease of its strategy, and enters, reduces, protects, amends and cancels
//! at random.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};
use rust_decimal::Decimal;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use wire::v1;
use wire::v1::order_service_client::OrderServiceClient;

use super::configuration::Contract;
use super::{FuturesLoad, Placed};
use crate::clients::lease::Leases;
use crate::clients::orders::caller::Caller;
use crate::clients::orders::is_on;
use crate::clients::{Client, Phase};
use crate::gateway::IDENTITY;
use crate::judge::Call;
use crate::judge::orders::record::CallOutcome;

/// TTL of the lease, and the length of a stall, in milliseconds. Some stalls outlast the lease and the delay
/// of its cancels.
const TTL_MS: Range<u64> = 2_000..5_000;
const STALL_MS: Range<u64> = 500..6_000;

/// Quantity of an order in thousandths.
const LOTS: RangeInclusive<i64> = 10..=25;

/// Thousandths by which each amendment of an order differs from its first quantity. No two are equal, so the
/// exchange's list of requests shows an amendment that came twice.
const AMENDED_LOTS: [i64; 6] = [5, -3, 8, -6, 2, -1];

/// Distance of a stop from the opening price in basis points. The market reaches few stops by itself.
const STOP_BPS: Range<i64> = 20..150;

pub(super) struct Bot {
    load: Arc<FuturesLoad>,
    contract: &'static Contract,
    caller: Caller,
    client: Client,
    leases: Leases,
    random: StdRng,
    /// Token of the lease, and the time at which it expires.
    held: Option<(u64, Instant)>,
    /// Number of the last key.
    number: u64,
}

impl Bot {
    pub(super) fn new(
        load: Arc<FuturesLoad>,
        id: u32,
        contract: &'static Contract,
        mut random: StdRng,
    ) -> Self {
        let caller = load.caller(StdRng::seed_from_u64(random.random()));
        let client = Client::new(load.shared.clone(), id, StdRng::seed_from_u64(random.random()));
        Self { load, contract, caller, client, leases: Leases::default(), random, held: None, number: 0 }
    }

    pub(super) async fn work(mut self, mut phases: watch::Receiver<Phase>) {
        while is_on(&mut phases).await {
            match self.held.filter(|(_, until)| Instant::now() < *until) {
                Some((token, _)) => self.turn(token).await,
                None => self.acquire().await,
            }

            let mean_pause_us = self.load.plan.pause.as_micros() as u64;
            sleep(Duration::from_micros(self.random.random_range(0..=2 * mean_pause_us))).await;
        }
    }

    async fn acquire(&mut self) {
        let lease = self.contract.lease.to_owned();
        let ttl_ms = self.random.random_range(TTL_MS);
        let until = Instant::now() + Duration::from_millis(ttl_ms);

        // `perform` stores the token of a grant, so a token afterwards means success.
        self.client.tokens.remove(&lease);
        let call = Call::Acquire { holder: self.contract.strategy.to_owned(), ttl_ms, take_over: false };
        self.client.perform(&mut self.leases, lease.clone(), call).await;
        self.held = self.client.tokens.get(&lease).map(|token| (*token, until));
    }

    async fn turn(&mut self, token: u64) {
        match self.random.random_range(0..100) {
            // The flags are `is_reducing` and `is_stop`: an entry, an entry by a stop, an exit, and an exit
            // by a stop.
            0..40 => self.submit(token, false, false).await,
            40..45 => self.submit(token, false, true).await,
            45..53 => self.submit(token, true, false).await,
            53..68 => self.submit(token, true, true).await,
            68..86 => self.amend(token).await,
            86..99 => self.cancel(token).await,
            _ => sleep(Duration::from_millis(self.random.random_range(STALL_MS))).await,
        }
    }

    async fn submit(&mut self, token: u64, is_reducing: bool, is_stop: bool) {
        let is_buy: bool = self.random.random();
        let quantity = Decimal::new(self.random.random_range(LOTS), 3);
        let mut order = self.market_order(token, is_buy, is_reducing, quantity);
        if is_stop {
            self.make_stop(&mut order, is_reducing);
        } else if self.random.random_ratio(3, 5) {
            order.set_type(v1::OrderType::Limit);
            order.set_time_in_force(v1::TimeInForce::Gtc);
            order.price = Some(self.limit_price(is_buy));
        }

        let request =
            v1::SubmitRequest { order: Some(order.clone()), request_id: self.caller.request_id().into() };
        let submit = async |channel| OrderServiceClient::new(channel).submit(request.clone()).await;
        let (_, got) = self.caller.call(submit).await;
        tracing::debug!(?order, ?got, "submitted");

        // A limit must not keep a bot from reducing its position. The judge gets each such refusal.
        if is_reducing && got.is_refused_for("LIMIT") {
            self.load.record.lock().trapped.push(order.key.clone());
        }

        // Only an order that can rest is worth a later cancel, amendment or fill.
        let authorized = got.answer().and_then(|response| response.order.as_ref());
        if let Some(authorized) = authorized.filter(|_| order.r#type() != v1::OrderType::Market) {
            let symbol = self.contract.symbol;
            let client_order_id = authorized.client_order_id.clone();
            self.load.remember(is_stop, Placed { symbol, client_order_id, is_buy, quantity, amendments: 0 });
        }
    }

    fn market_order(
        &mut self,
        token: u64,
        is_buy: bool,
        is_reducing: bool,
        quantity: Decimal,
    ) -> v1::NewOrder {
        // In hedge mode the position side shows whether an order reduces: a purchase reduces the short
        // position, a sale the long one.
        let is_hedge = self.load.plan.is_hedge;
        let position_side = match is_hedge {
            false => v1::PositionSide::Both,
            true if is_buy == is_reducing => v1::PositionSide::Short,
            true => v1::PositionSide::Long,
        };

        self.number += 1;
        v1::NewOrder {
            key: format!("{}-{}", self.contract.strategy, self.number),
            account: IDENTITY.account.into(),
            strategy: self.contract.strategy.into(),
            algorithm: "random".into(),
            trader: "trader1".into(),
            symbol: self.contract.symbol.into(),
            side: if is_buy { v1::Side::Buy } else { v1::Side::Sell }.into(),
            position_side: position_side.into(),
            r#type: v1::OrderType::Market.into(),
            quantity: quantity.to_string(),
            reduce_only: is_reducing && !is_hedge,
            lease: self.contract.lease.into(),
            token,
            ..v1::NewOrder::default()
        }
    }

    /// Makes a market order a stop: with a limit price, for the whole position, or plain.
    fn make_stop(&mut self, order: &mut v1::NewOrder, is_reducing: bool) {
        let is_buy = order.side() == v1::Side::Buy;
        let bps = self.random.random_range(STOP_BPS);
        order.stop_price = Some(self.contract.price(if is_buy { bps } else { -bps }));
        order.set_type(v1::OrderType::StopLoss);

        match self.random.random_range(0..4) {
            0 => {
                order.set_type(v1::OrderType::StopLossLimit);
                order.set_time_in_force(v1::TimeInForce::Gtc);
                order.price = Some(self.limit_price(is_buy));
            }
            1 if is_reducing => {
                order.close_position = true;
                order.reduce_only = false;
                order.quantity = String::new();
            }
            2 => order.set_working_type(v1::WorkingType::MarkPrice),
            _ => {}
        }
    }

    /// Returns a price at which most orders rest, and some cross the book.
    fn limit_price(&mut self, is_buy: bool) -> String {
        let bps = 10 * self.random.random_range(-1..=6);
        self.contract.price(if is_buy { -bps } else { bps })
    }

    async fn amend(&mut self, token: u64) {
        let Some((order, lots)) = self.next_amendment() else { return };
        let quantity = order.quantity + Decimal::new(lots, 3);
        let request = v1::AmendRequest {
            which: Some(v1::amend_request::Which::ClientOrderId(order.client_order_id.clone())),
            quantity: Some(quantity.to_string()),
            price: Some(self.limit_price(order.is_buy)),
            lease: self.contract.lease.into(),
            token,
            request_id: self.caller.request_id().into(),
            wait_ms: Some(if self.random.random() { 0 } else { 500 }),
        };

        let amend = async |channel| OrderServiceClient::new(channel).amend(request.clone()).await;
        let (_, got) = self.caller.call(amend).await;
        tracing::debug!(?request, ?got, "amended");
        // The judge accepts at the exchange only the amendments that may have been authorised.
        if matches!(got, CallOutcome::Answer { .. } | CallOutcome::Unknown) {
            self.load.record.lock().amendments.insert((order.client_order_id, quantity));
        }
    }

    /// Chooses a limit order, and uses up one of its amendments.
    fn next_amendment(&mut self) -> Option<(Placed, i64)> {
        let mut orders = self.load.limit_orders.lock();
        let own = orders.iter_mut().filter(|order| order.symbol == self.contract.symbol);
        let order = own.choose(&mut self.random)?;

        let lots = *AMENDED_LOTS.get(order.amendments)?;
        order.amendments += 1;
        Some((order.clone(), lots))
    }

    async fn cancel(&mut self, token: u64) {
        let Some(order) = self.oldest_order() else { return };
        let request = v1::CancelRequest {
            which: Some(v1::cancel_request::Which::ClientOrderId(order.client_order_id)),
            lease: self.contract.lease.into(),
            token,
            request_id: self.caller.request_id().into(),
        };
        self.caller
            .call(async |channel| OrderServiceClient::new(channel).cancel(request.clone()).await)
            .await;
    }

    /// Returns the oldest stop or limit order that the bot remembers. The market may still trigger or fill it
    /// during its cancel.
    fn oldest_order(&mut self) -> Option<Placed> {
        let orders = self.load.placed(self.random.random()).lock();
        orders.iter().rev().find(|order| order.symbol == self.contract.symbol).cloned()
    }
}
