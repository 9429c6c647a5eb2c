//! A bot's calls to the cluster, under the lease of its strategy. Each order and each cancel enters the
//! record before it is sent.

use std::sync::atomic::Ordering;
use std::time::Duration;

use rand::rngs::StdRng;
use rust_decimal::Decimal;
use tokio::time::sleep;
use wire::v1;
use wire::v1::lease_service_client::LeaseServiceClient;
use wire::v1::order_service_client::OrderServiceClient;

use super::endpoints::Endpoints;
use super::{ProtectionLoad, now_ms, reads};
use crate::clients::orders::convert::number;
use crate::clock::true_ms;
use crate::gateway::IDENTITY;
use crate::judge::protection::record::{Answer, NEVER, Purpose, Request, WHOLE_POSITION};
use crate::plan::protection::Market;

const TTL_MS: u64 = 15_000;
const RENEW_AFTER_MS: u64 = TTL_MS / 3;

/// Number of queries for the outcome of a cancel, and the pause before each.
const CANCEL_POLLS: u32 = 4;
const POLL_PAUSE: Duration = Duration::from_millis(250);

pub(super) struct Session<'a> {
    load: &'a ProtectionLoad,
    pub(super) nodes: Endpoints<'a>,
    strategy: &'static str,
    symbol: &'static str,
    token: u64,
    renew_ms: u64,
}

impl<'a> Session<'a> {
    pub(super) fn new(
        load: &'a ProtectionLoad,
        strategy: &'static str,
        symbol: &'static str,
        random: StdRng,
    ) -> Self {
        Self { load, nodes: Endpoints::new(load, random), strategy, symbol, token: 0, renew_ms: 0 }
    }

    /// Acquires or renews the lease. Returns `None` if the bot must not trade.
    pub(super) async fn hold_lease(&mut self) -> Option<()> {
        if self.load.are_bots_stopped.load(Ordering::Relaxed) {
            return None;
        }
        if now_ms() < self.renew_ms {
            return Some(());
        }

        // Only a definite refusal makes the bot acquire the lease again. The first renewal has the token 0,
        // and so is refused.
        match self.renew().await {
            Ok(()) => {}
            Err(Answer::Unknown) => return None,
            Err(_) => self.token = self.acquire().await?,
        }
        self.renew_ms = now_ms() + RENEW_AFTER_MS;
        self.load.record.lock().leases.push((self.strategy.into(), now_ms()..now_ms() + TTL_MS));
        Some(())
    }

    async fn renew(&mut self) -> Result<(), Answer> {
        let request = v1::RenewRequest {
            name: self.strategy.into(),
            holder: self.strategy.into(),
            token: self.token,
            ttl_ms: None,
            request_id: self.nodes.request_id().into(),
        };
        let ask = async |node| LeaseServiceClient::new(node).renew(request.clone()).await;
        let response = self.nodes.hedged(ask).await;
        self.record_refusal(response).map(drop)
    }

    /// Returns the new token.
    async fn acquire(&mut self) -> Option<u64> {
        let request = v1::AcquireRequest {
            name: self.strategy.into(),
            holder: self.strategy.into(),
            ttl_ms: TTL_MS,
            take_over: true,
            request_id: self.nodes.request_id().into(),
        };
        let response = self
            .nodes
            .hedged(async |node| LeaseServiceClient::new(node).acquire(request.clone()).await)
            .await;
        self.record_refusal(response).ok().filter(|response| response.acquired)?.lease?.token
    }

    /// Records the answer to a request for the lease if it is a refusal, and returns it.
    fn record_refusal<T>(&self, response: Result<T, Answer>) -> Result<T, Answer> {
        if let Err(answer @ Answer::Refused(..)) = &response {
            self.load.record.lock().refused_leases.push(Request {
                strategy: self.strategy.into(),
                cancels: None,
                places: None,
                sent_ms: now_ms(),
                answered_ms: now_ms(),
                answer: answer.clone(),
            });
        }
        response
    }

    /// Returns the strategy's orders that are not closed, and the restored ones in its symbol.
    pub(super) async fn open_orders(&mut self) -> Option<Vec<v1::Order>> {
        let mut orders = reads::open_orders(&mut self.nodes, self.symbol).await?;
        orders.retain(|order| {
            order.strategy == self.strategy || order.flags.iter().any(|flag| flag == "restored")
        });
        Some(orders)
    }

    pub(super) async fn position(&mut self) -> Option<Decimal> {
        reads::position(&mut self.nodes, Some(self.strategy), self.symbol).await
    }

    /// States a position with the price at which the bot will close it, or that it has none.
    pub(super) async fn state_view(&mut self, position: Option<(Decimal, String)>) -> Option<()> {
        let has_price = position.is_some();
        let positions = position.map(|(held, price)| v1::PositionView {
            symbol: self.symbol.into(),
            position_side: self.market_order(Purpose::Entry, held).position_side,
            quantity: held.to_string(),
            close_price: Some(price),
            ..Default::default()
        });
        let view = v1::BotView {
            strategy: self.strategy.into(),
            account: IDENTITY.account.into(),
            positions: positions.into_iter().collect(),
            fault: String::new(),
        };
        let request = v1::WriteStateRequest {
            name: self.strategy.into(),
            token: self.token,
            view: Some(view),
            request_id: self.nodes.request_id().into(),
            ..Default::default()
        };

        let sent_ms = now_ms();
        let ask = async |node| LeaseServiceClient::new(node).write_state(request.clone()).await;
        let answer =
            self.nodes.hedged(ask).await.map_or_else(|answer| answer, |_| Answer::Accepted(String::new()));
        let is_accepted = matches!(answer, Answer::Accepted(_));
        if has_price {
            let strategy = self.strategy.into();
            let view =
                Request { strategy, cancels: None, places: None, sent_ms, answered_ms: now_ms(), answer };
            self.load.record.lock().views.push(view);
        }
        is_accepted.then_some(())
    }

    /// Returns a market order. A negative quantity sells.
    pub(super) fn market_order(&self, purpose: Purpose, quantity: Decimal) -> v1::NewOrder {
        let is_buy = quantity.is_sign_positive();
        let is_entry = purpose == Purpose::Entry;
        // In hedge mode, a buying entry and a selling exit belong to the long position.
        let position_side = match self.load.plan.market {
            Market::Spot | Market::OneWay => v1::PositionSide::Unspecified,
            Market::Hedge if is_buy == is_entry => v1::PositionSide::Long,
            Market::Hedge => v1::PositionSide::Short,
        };

        v1::NewOrder {
            key: format!("{}-{}", true_ms(), self.strategy),
            account: IDENTITY.account.into(),
            strategy: self.strategy.into(),
            algorithm: self.strategy.into(),
            trader: self.strategy.into(),
            symbol: self.symbol.into(),
            side: if is_buy { v1::Side::Buy } else { v1::Side::Sell }.into(),
            position_side: position_side.into(),
            r#type: v1::OrderType::Market.into(),
            quantity: quantity.abs().to_string(),
            reduce_only: !is_entry && self.load.plan.market == Market::OneWay,
            lease: self.strategy.into(),
            token: self.token,
            ..Default::default()
        }
    }

    /// Submits an order. Returns it if it is authorised.
    pub(super) async fn place(&mut self, purpose: Purpose, order: v1::NewOrder) -> Option<v1::Order> {
        let index = self.begin(None, Some((purpose, &order)));
        let request = v1::SubmitRequest { order: Some(order), request_id: self.nodes.request_id().into() };
        let response =
            self.nodes.hedged(async |node| OrderServiceClient::new(node).submit(request.clone()).await).await;
        self.finish(index, response.map(|response| response.order))
    }

    /// Submits an OCO list. Returns its stop, which stands for the list in the record.
    pub(super) async fn place_list(&mut self, stop: v1::NewOrder, target_price: String) -> Option<v1::Order> {
        let index = self.begin(None, Some((Purpose::Stop, &stop)));
        let target = v1::OcoTarget {
            key: format!("{}-target", stop.key),
            r#type: v1::OrderType::LimitMaker.into(),
            price: Some(target_price),
            ..Default::default()
        };

        let request_id = self.nodes.request_id().into();
        let request =
            v1::OcoRequest { stop: Some(stop), target: Some(target), request_id, ..Default::default() };
        let ask = async |node| OrderServiceClient::new(node).submit_oco(request.clone()).await;
        let response = self.nodes.hedged(ask).await;
        self.finish(index, response.map(|response| response.stop))
    }

    pub(super) async fn replace_stop(&mut self, old: &v1::Order, new: v1::NewOrder) -> Option<v1::Order> {
        let index = self.begin(Some(old), Some((Purpose::Stop, &new)));
        let request = v1::ReplaceRequest {
            which: Some(v1::replace_request::Which::OrderId(old.order_id)),
            order: Some(new),
            request_id: self.nodes.request_id().into(),
        };
        let response = self
            .nodes
            .hedged(async |node| OrderServiceClient::new(node).replace(request.clone()).await)
            .await;
        self.finish(index, response.map(|response| response.order))
    }

    /// Cancels an order, and waits for the confirmation, as the exchange port does. Returns `None` without
    /// it.
    pub(super) async fn cancel(&mut self, order: &v1::Order) -> Option<()> {
        let index = self.send_cancel(order).await?;
        let request =
            v1::GetOrderRequest { which: Some(v1::get_order_request::Which::OrderId(order.order_id)) };

        for _ in 0..CANCEL_POLLS {
            sleep(POLL_PAUSE).await;
            let response = self
                .nodes
                .hedged(async |node| OrderServiceClient::new(node).get(request.clone()).await)
                .await;
            if response.ok()?.order?.status() == v1::OrderStatus::Canceled {
                self.record_answer(index, Answer::Canceled);
                return Some(());
            }
        }
        None
    }

    /// Asks for a cancel. Returns its index in the record if it is authorised.
    pub(super) async fn send_cancel(&mut self, order: &v1::Order) -> Option<usize> {
        let index = self.begin(Some(order), None);
        let request = v1::CancelRequest {
            which: Some(v1::cancel_request::Which::OrderId(order.order_id)),
            lease: self.strategy.into(),
            token: self.token,
            request_id: self.nodes.request_id().into(),
        };
        let response =
            self.nodes.hedged(async |node| OrderServiceClient::new(node).cancel(request.clone()).await).await;
        self.finish(index, response.map(|response| response.order)).map(|_| index)
    }

    /// Records a request as unanswered before it is sent, and returns its index in the record.
    fn begin(&self, cancels: Option<&v1::Order>, places: Option<(Purpose, &v1::NewOrder)>) -> usize {
        let signed = |order: &v1::NewOrder| {
            let quantity = if order.close_position { WHOLE_POSITION } else { number(&order.quantity) };
            if order.side() == v1::Side::Buy { quantity } else { -quantity }
        };

        let requests = &mut self.load.record.lock().requests;
        requests.push(Request {
            strategy: self.strategy.into(),
            cancels: cancels.map(reads::id_in_ledger),
            places: places.map(|(purpose, order)| (purpose, signed(order))),
            sent_ms: now_ms(),
            answered_ms: NEVER,
            answer: Answer::Unknown,
        });
        requests.len() - 1
    }

    /// Records the answer to the request at `index`, and returns its order if it was accepted.
    fn finish(&self, index: usize, response: Result<Option<v1::Order>, Answer>) -> Option<v1::Order> {
        let response = response.map(|order| order.expect("the answer has the order"));
        let answer = match &response {
            Ok(order) => Answer::Accepted(order.client_order_id.clone()),
            Err(answer) => answer.clone(),
        };
        self.record_answer(index, answer);
        response.ok()
    }

    fn record_answer(&self, index: usize, answer: Answer) {
        let request = &mut self.load.record.lock().requests[index];
        request.answer = answer;
        request.answered_ms = now_ms();
        tracing::info!("{} {request:?}", now_ms());
    }
}
