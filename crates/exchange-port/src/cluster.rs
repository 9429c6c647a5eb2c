//! Calls to the cluster, each within the deadline of its request, and the watch that keeps the view current.

use std::sync::Arc;
use std::time::Duration;

use tenure_client::v1::get_order_request::Which;
use tenure_client::v1::{self, OrderStatus};
use tenure_client::{Client, Error, OrderWatch, Reason};
use tokio::time::{Instant, sleep, timeout_at};

use crate::Port;
use crate::limits::{ANSWER_TIMEOUT, BACKGROUND_PAUSE, ORDER_POLL_INTERVAL, RETRY_TIME_MAX, ROWS_MAX};
use crate::order::Order;

const OPEN: [OrderStatus; 5] = [
    OrderStatus::Submitting,
    OrderStatus::SubmitUnknown,
    OrderStatus::Open,
    OrderStatus::PartiallyFilled,
    OrderStatus::PendingCancel,
];

/// The two ends of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    /// Until then it waits for a leader, and for reconciliation.
    pub(crate) retry_deadline: Instant,
    /// Then it is answered with what is known.
    pub(crate) limit: Instant,
}

impl Deadline {
    /// Returns the deadline of a request that arrives now, with so much left of its `recvWindow`.
    pub(crate) fn within(window: Duration) -> Self {
        let now = Instant::now();
        Self { retry_deadline: now + window.min(RETRY_TIME_MAX), limit: now + ANSWER_TIMEOUT }
    }

    pub(crate) fn from_now() -> Self {
        Self::within(RETRY_TIME_MAX)
    }
}

/// Returns the configuration of the desk.
pub(crate) async fn desk(
    client: &Client,
    Deadline { retry_deadline, limit }: Deadline,
) -> Result<v1::Configuration, Error> {
    let show = async |node| Client::config(node).show(v1::ShowRequest {}).await;
    Ok(client.call_until(retry_deadline, limit, show).await?.configuration.unwrap_or_default())
}

impl Port {
    /// Begins a watch of the strategy's orders, and reads those that are open. Also returns the sequence number at which
    /// the watch begins.
    pub(crate) async fn load(self: &Arc<Self>) -> Result<(OrderWatch, u64), Error> {
        let open = v1::ListOrdersRequest { statuses: OPEN.map(Into::into).into(), ..self.own_orders() };
        // Closed orders with missing fills are open to the bot.
        let unresolved = v1::ListOrdersRequest { unresolved: true, ..self.own_orders() };
        let newest = v1::ListOrdersRequest { limit: 1, ..v1::ListOrdersRequest::default() };
        let serial = self.page(&newest, Deadline::from_now()).await?.header.unwrap_or_default().serial;
        let watch =
            self.client.watch_orders(&self.settings.account, &self.settings.strategy, Some(serial)).await?;
        for mut request in [open, unresolved] {
            loop {
                let page = self.page(&request, Deadline::from_now()).await?;
                page.orders.into_iter().for_each(|order| self.learn(order));
                request.before = page.next_before;
                if request.before == 0 {
                    break;
                }
            }
        }
        Ok((watch, serial))
    }

    /// Passes all changes to the view. If the cluster refuses to continue the watch, begins a new one.
    pub(crate) async fn follow(self: Arc<Self>, mut watch: OrderWatch) {
        loop {
            match watch.message().await {
                Ok(order) if order.flags.iter().any(|flag| flag == "archived") => {}
                Ok(order) => self.learn(order),
                Err(error) => {
                    tracing::warn!(%error, "the watch of the orders has ended; beginning a new one");
                    sleep(BACKGROUND_PAUSE).await;
                    watch = self.reload().await;
                }
            }
        }
    }

    async fn reload(self: &Arc<Self>) -> OrderWatch {
        let attempt = async || {
            let (watch, _) = self.load().await?;
            for order in self.view.list(None, |order| !order.stage.is_closed()) {
                self.read(Which::OrderId(order.id), Deadline::from_now()).await?;
            }
            Ok::<_, Error>(watch)
        };
        loop {
            match attempt().await {
                Ok(watch) => return watch,
                Err(error) => tracing::debug!(%error, "the orders cannot be read"),
            }
            sleep(BACKGROUND_PAUSE).await;
        }
    }

    /// Passes a version of an order to the view, if it is the strategy's own.
    pub(crate) fn learn(self: &Arc<Self>, order: v1::Order) {
        let is_own = order.strategy == self.settings.strategy && order.account == self.settings.account;
        if let Some(order) = Order::of(order).filter(|_| is_own) {
            self.cancel_if_disowned(&order);
            self.view.apply(order);
        }
    }

    /// Returns whether an order is open without a pending cancel, as after a conditional replacement that has failed.
    pub(crate) async fn has_stayed(&self, id: u64, deadline: Deadline) -> bool {
        let request = &v1::GetOrderRequest { which: Some(Which::OrderId(id)) };
        let get = |node| async move { Client::orders(node).get(request.clone()).await };
        let order = self
            .client
            .call_until(deadline.retry_deadline, deadline.limit, get)
            .await
            .ok()
            .and_then(|reply| reply.order);
        order.is_some_and(|order| matches!(order.status(), OrderStatus::Open | OrderStatus::PartiallyFilled))
    }

    /// Reads an order into the view, if the log has it.
    pub(crate) async fn read(self: &Arc<Self>, which: Which, deadline: Deadline) -> Result<(), Error> {
        let request = &v1::GetOrderRequest { which: Some(which) };
        let get = |node| async move { Client::orders(node).get(request.clone()).await };
        match self.client.call_until(deadline.retry_deadline, deadline.limit, get).await {
            Ok(reply) => self.learn(reply.order.unwrap_or_default()),
            Err(error) if error.reason() == Some(Reason::UnknownOrder) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Returns the request for the first page of the strategy's orders.
    pub(crate) fn own_orders(&self) -> v1::ListOrdersRequest {
        let (account, strategy) = (self.settings.account.clone(), self.settings.strategy.clone());
        v1::ListOrdersRequest { account, strategy, limit: ROWS_MAX, ..v1::ListOrdersRequest::default() }
    }

    pub(crate) async fn page(
        &self,
        request: &v1::ListOrdersRequest,
        deadline: Deadline,
    ) -> Result<v1::ListOrdersResponse, Error> {
        let list = |node| async move { Client::orders(node).list(request.clone()).await };
        self.client.call_until(deadline.retry_deadline, deadline.limit, list).await
    }

    /// Waits until an order meets a condition, or until `limit`. Returns its newest version.
    pub(crate) async fn wait_for(
        self: &Arc<Self>,
        id: u64,
        limit: Instant,
        is_met: impl Fn(&Order) -> bool,
    ) -> Option<Arc<Order>> {
        let poll = async {
            loop {
                sleep(ORDER_POLL_INTERVAL).await;
                let _ = self.read(Which::OrderId(id), Deadline::from_now()).await;
            }
        };
        tokio::select! {
            _ = timeout_at(limit, self.view.wait_for(id, is_met)) => self.view.get(id),
            never = poll => never,
        }
    }
}
