//! [`Trader`]: the drill's orders through the cluster, as a bot sends them.
//!
//! A key is noted before its order is sent, so that the cleanup also finds an order whose answer never came.

use std::time::Instant;

use cli_common::failure::Failure;
use rust_decimal::Decimal;
use tenure_client::{Client, Error, LeaseGuard, request_id};
use tokio::time::sleep;
use wire::reason::Reason;
use wire::v1::{self, OrderStatus, OrderType, Side, TimeInForce};

use super::super::limits::{POLL_INTERVAL, PRICE_WITHIN, RESOLVED_WITHIN, RETRY_PAUSE};
use super::super::steps::failed;
use super::answers::{deviation, is_closed, status_name};
use super::witness::shown_id;

/// The algorithm and the trader of each order.
const NAME: &str = "tenure-drill";

pub struct Trader {
    client: Client,
    /// `None` once it is released.
    lease: Option<LeaseGuard>,
    /// The fields that all orders share.
    pub template: v1::NewOrder,
    /// Each order as it was last read. One that the cluster has not shown has only its key.
    orders: Vec<v1::Order>,
}

impl Trader {
    pub fn new(
        client: &Client,
        lease: LeaseGuard,
        account: &str,
        strategy: &str,
        symbol: &str,
        position_side: Option<v1::PositionSide>,
    ) -> Self {
        let template = v1::NewOrder {
            account: account.into(),
            strategy: strategy.into(),
            symbol: symbol.into(),
            algorithm: NAME.into(),
            trader: NAME.into(),
            lease: lease.name().into(),
            token: lease.token(),
            position_side: position_side.unwrap_or_default().into(),
            ..Default::default()
        };
        Self { client: client.clone(), lease: Some(lease), template, orders: Vec::new() }
    }

    pub fn orders(&self) -> impl Iterator<Item = &v1::Order> {
        self.orders.iter()
    }

    /// Returns a limit order under a new key. On futures a SELL only reduces.
    pub fn limit(
        &mut self,
        side: Side,
        time_in_force: TimeInForce,
        quantity: Decimal,
        price: Decimal,
    ) -> v1::NewOrder {
        v1::NewOrder {
            key: self.new_key(),
            side: side.into(),
            r#type: OrderType::Limit.into(),
            time_in_force: time_in_force.into(),
            quantity: quantity.to_string(),
            price: Some(price.to_string()),
            // A SELL of the LONG position reduces by itself, and must not have the flag.
            reduce_only: side == Side::Sell && self.template.position_side() == v1::PositionSide::Both,
            ..self.template.clone()
        }
    }

    /// Returns a new idempotency key, and notes it for the cleanup.
    pub fn new_key(&mut self) -> String {
        let key = uuid::Uuid::now_v7().to_string();
        self.orders.push(v1::Order { key: key.clone(), ..Default::default() });
        key
    }

    /// Waits a little while a limit would refuse the order. Right after `desk apply` the limits have no
    /// market price yet.
    pub async fn wait_for_price(&self, order: &v1::NewOrder) {
        let started = Instant::now();
        while let Err(error) = self.client.check_order(order.clone()).await
            && error.reason() == Some(Reason::Limit)
            && started.elapsed() < PRICE_WITHIN
        {
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Submits an order, and returns it once the exchange has answered.
    pub async fn place(&mut self, order: v1::NewOrder) -> Result<v1::Order, Failure> {
        retry(async || self.client.submit(order.clone()).await).await?;
        self.answered(&order.key).await
    }

    /// Submits an OCO, and returns its stop leg and its target once the exchange has answered.
    pub async fn place_oco(
        &mut self,
        stop: v1::NewOrder,
        target: v1::OcoTarget,
    ) -> Result<[v1::Order; 2], Failure> {
        let stop_key = stop.key.clone();
        let target_key = target.key.clone();
        let request = v1::OcoRequest { stop: Some(stop), target: Some(target), ..Default::default() };
        retry(async || self.client.submit_oco(request.clone()).await).await?;
        Ok([self.answered(&stop_key).await?, self.answered(&target_key).await?])
    }

    /// Replaces an order, and returns the new one once the exchange has answered.
    pub async fn replace(&mut self, old: &v1::Order, order: v1::NewOrder) -> Result<v1::Order, Failure> {
        let key = order.key.clone();
        let which = Some(v1::replace_request::Which::OrderId(old.order_id));
        let request = v1::ReplaceRequest { which, order: Some(order), ..Default::default() };
        retry(async || self.client.replace(request.clone()).await).await?;
        self.answered(&key).await
    }

    /// Changes the price of a limit order, and returns the order once the outcome is known.
    pub async fn amend(&mut self, order: &v1::Order, price: Decimal) -> Result<v1::Order, Failure> {
        let request = v1::AmendRequest {
            which: Some(v1::amend_request::Which::OrderId(order.order_id)),
            price: Some(price.to_string()),
            lease: self.template.lease.clone(),
            token: self.template.token,
            request_id: request_id(),
            ..Default::default()
        };
        retry(async || self.client.amend(request.clone()).await).await?;

        let is_known = |amendment: &v1::Amendment| {
            matches!(amendment.state(), v1::AmendmentState::Applied | v1::AmendmentState::NotApplied)
        };
        self.wait(&order.key, |order| order.amendment.as_ref().is_some_and(is_known)).await
    }

    /// Cancels an order unless it is closed, and returns it once it is.
    pub async fn cancel(&mut self, key: &str) -> Result<v1::Order, Failure> {
        let order = self.read(key).await?;
        if !is_closed(order.status()) {
            let request = v1::CancelRequest {
                which: Some(v1::cancel_request::Which::OrderId(order.order_id)),
                lease: self.template.lease.clone(),
                token: self.template.token,
                ..Default::default()
            };
            match retry(async || self.client.cancel(request.clone()).await).await {
                // The order was closed in the meantime, or its cancel is on its way.
                Err(error) if error.reason() == Some(Reason::OrderState) => {}
                canceled => drop(canceled?),
            }
        }
        self.closed(key).await
    }

    /// Cancels each order that is not known to be closed. The cleanup reports those that stay open.
    pub async fn cancel_all(&mut self) {
        let unclosed = self.orders.iter().filter(|order| !is_closed(order.status()));
        for key in Vec::from_iter(unclosed.map(|order| order.key.clone())) {
            let _ = self.cancel(&key).await;
        }
    }

    /// Waits until an order is closed, and the log has all its fills.
    pub async fn closed(&mut self, key: &str) -> Result<v1::Order, Failure> {
        let lacks_fills = |order: &v1::Order| order.flags.iter().any(|flag| flag == "fills_pending");
        self.wait(key, |order| is_closed(order.status()) && !lacks_fills(order)).await
    }

    /// Reads an order from the log.
    pub async fn read(&mut self, key: &str) -> Result<v1::Order, Error> {
        let name = v1::StrategyKey { strategy: self.template.strategy.clone(), key: key.into() };
        let order = self.client.get_order(v1::get_order_request::Which::Key(name)).await?;
        if let Some(known) = self.orders.iter_mut().find(|known| known.key == key) {
            known.clone_from(&order);
        }
        Ok(order)
    }

    /// Releases the lease. Returns whether that is confirmed: only then can no order of the drill enter the
    /// log any more.
    pub async fn release(&mut self) -> bool {
        let Some(lease) = self.lease.take() else { return false };
        lease.release().await.err().is_none_or(|error| error.is_lease_lost())
    }

    /// Waits until the outcome of an order is known. After a lost answer the leader finds it out. Fails
    /// unless the exchange took it.
    async fn answered(&mut self, key: &str) -> Result<v1::Order, Failure> {
        let is_known = |order: &v1::Order| shown_id(order).is_some() || is_closed(order.status());
        let order = self.wait(key, is_known).await?;
        if matches!(order.status(), OrderStatus::Denied | OrderStatus::Rejected | OrderStatus::NeverPlaced) {
            return Err(failed(describe(&order), "correct the cause, and run the drill again"));
        }
        Ok(order)
    }

    /// Polls the log until the order satisfies `is_done`. Fails after [`RESOLVED_WITHIN`].
    async fn wait(&mut self, key: &str, is_done: impl Fn(&v1::Order) -> bool) -> Result<v1::Order, Failure> {
        let started = Instant::now();
        loop {
            let is_late = started.elapsed() > RESOLVED_WITHIN;
            match self.read(key).await {
                Ok(order) if is_done(&order) => return Ok(order),
                Ok(order) if is_late => {
                    return Err(deviation(format!("after {RESOLVED_WITHIN:?}, {}", describe(&order))));
                }
                Err(error) if is_late || error.is_permanent() => return Err(error.into()),
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }
}

/// Repeats a call while it fails for a cause that passes, such as a message rate or a change of leader. The
/// key of an order makes it run at most once.
async fn retry<T>(call: impl AsyncFn() -> Result<T, Error>) -> Result<T, Error> {
    let started = Instant::now();
    loop {
        let error = match call().await {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };

        // A refusal is final, unless it names a time to retry or the account is only being reconciled.
        let is_transient =
            !matches!(error, Error::Refused { .. }) || error.reason() == Some(Reason::Unreconciled);
        match error.retry_after().or(is_transient.then_some(RETRY_PAUSE)) {
            Some(pause) if started.elapsed() + pause < RESOLVED_WITHIN => sleep(pause).await,
            _ => return Err(error),
        }
    }
}

/// Fails unless the log has the order with this status, and without a contradiction.
pub fn require(order: &v1::Order, status: OrderStatus) -> Result<(), Failure> {
    if order.status() == status && !order.flags.iter().any(|flag| flag == "quarantined") {
        return Ok(());
    }
    Err(deviation(format!("{}, and should be {}", describe(order), status_name(status))))
}

/// Returns the status of an order with its flags and its reason.
pub fn describe(order: &v1::Order) -> String {
    let details = Vec::from_iter(order.flags.iter().chain(&order.reason).cloned());
    let details = if details.is_empty() { String::new() } else { format!(" ({})", details.join("; ")) };
    format!("order {} is {}{details}", order.order_id, status_name(order.status()))
}
