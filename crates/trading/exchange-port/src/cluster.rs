//! Reads of the cluster, each within the deadline of the bot's request, and the watch that keeps the view
//! current.
//!
//! On futures the view includes the external orders in the strategy's symbols. It must never get an order of
//! another strategy or account.

use std::sync::Arc;
use std::time::Duration;

use tenure_client::v1::get_order_request::Which;
use tenure_client::v1::{self, OrderStatus};
use tenure_client::{Client, Error, OrderWatch, Reason};
use tokio::time::{Instant, sleep, timeout_at};

use crate::group::Group;
use crate::limits::{
    ANSWER_TIMEOUT, BACKGROUND_PAUSE, ORDER_POLL_INTERVAL, RECONCILIATION_PAUSE, RETRY_TIME_MAX, ROWS_MAX,
};
use crate::order::{Order, has_flag};
use crate::refusal::Refusal;
use crate::{Port, Preset, Settings};

/// The statuses of the orders that rest at the exchange, or may.
const OPEN: [OrderStatus; 5] = [
    OrderStatus::Submitting,
    OrderStatus::SubmitUnknown,
    OrderStatus::Open,
    OrderStatus::PartiallyFilled,
    OrderStatus::PendingCancel,
];

/// The two deadlines of a bot's request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    /// Until this time the request is retried while there is no leader, or the account is being reconciled.
    pub(crate) retry_deadline: Instant,
    /// At this time the request is answered with what is known, even if a call is still in flight.
    pub(crate) limit: Instant,
}

impl Deadline {
    /// Returns the deadline of a request that arrives now, with so much left of its `recvWindow`.
    pub(crate) fn within(window: Duration) -> Self {
        let now = Instant::now();
        Self { retry_deadline: now + window.min(RETRY_TIME_MAX), limit: now + ANSWER_TIMEOUT }
    }

    /// Returns the deadline of a read that must not hold its request up for longer.
    pub(crate) fn at_most(time: Duration) -> Self {
        let limit = Instant::now() + time;
        Self { retry_deadline: limit, limit }
    }

    /// Returns the deadline of a call that has no `recvWindow`.
    pub(crate) fn from_now() -> Self {
        Self::within(RETRY_TIME_MAX)
    }
}

/// Returns the configuration of the desk: its venues, accounts and strategies.
pub(crate) async fn configuration(client: &Client, deadline: Deadline) -> Result<v1::Configuration, Error> {
    let show = async |node| Client::config(node).show(v1::ShowRequest {}).await;
    let reply = client.call_until(deadline.retry_deadline, deadline.limit, show).await?;
    Ok(reply.configuration.unwrap_or_default())
}

impl Port {
    /// Begins a watch of the strategy's orders, and reads the open ones into the view. Returns the watch, and
    /// the sequence number at which it begins.
    pub(crate) async fn load(self: &Arc<Self>) -> Result<(OrderWatch, u64), Error> {
        // The watch begins before the orders are listed, so that no change falls between the two. This list
        // serves only for the sequence number in its header.
        let newest = v1::ListOrdersRequest { limit: 1, ..v1::ListOrdersRequest::default() };
        let serial = self.list_page(&newest, Deadline::from_now()).await?.header.unwrap_or_default().serial;
        let request = v1::WatchOrdersRequest {
            account: self.settings.account.clone(),
            strategy: self.settings.strategy.clone(),
            after_serial: serial,
            progress: true,
            include_owned: self.dialect.shows_external_orders,
        };
        let watch = self.client.watch_orders_with(request).await?;

        let open = v1::ListOrdersRequest { statuses: OPEN.map(Into::into).into(), ..self.own_orders() };
        self.load_all_pages(open).await?;

        // Closed orders with missing fills are open to the bot.
        let unresolved = v1::ListOrdersRequest { unresolved: true, ..self.own_orders() };
        self.load_all_pages(unresolved).await?;

        // A list is open while one leg is.
        for id in self.view.missing_legs() {
            self.read_order(Which::OrderId(id), Deadline::from_now()).await?;
        }

        Ok((watch, serial))
    }

    /// Reads every order that a request lists into the view.
    async fn load_all_pages(self: &Arc<Self>, mut request: v1::ListOrdersRequest) -> Result<(), Error> {
        loop {
            let page = self.list_page(&request, Deadline::from_now()).await?;
            for order in page.orders {
                self.update_view(order);
            }

            let is_last_page = page.next_before == 0;
            if is_last_page {
                return Ok(());
            }
            request.before = page.next_before;
        }
    }

    /// Passes all changes to the view, for as long as the port runs. If the cluster refuses to continue the
    /// watch, begins a new one.
    pub(crate) async fn follow_orders(self: Arc<Self>, mut watch: OrderWatch) {
        loop {
            match watch.message().await {
                // The move of a closed order to the history is no change for the bot.
                Ok(order) if has_flag(&order, "archived") => {}
                Ok(order) => self.update_view(order),
                Err(error) => {
                    tracing::warn!(%error, "the watch of the orders has ended; beginning a new one");
                    sleep(BACKGROUND_PAUSE).await;
                    watch = self.reload().await;
                }
            }
        }
    }

    /// Brings the view up to date after a watch has ended, and returns the new watch. Retries until it
    /// succeeds.
    async fn reload(self: &Arc<Self>) -> OrderWatch {
        loop {
            match self.try_reload().await {
                Ok(watch) => return watch,
                Err(error) => tracing::debug!(%error, "the orders cannot be read"),
            }
            sleep(BACKGROUND_PAUSE).await;
        }
    }

    /// Makes one attempt to begin a new watch, and to bring the view up to date.
    async fn try_reload(self: &Arc<Self>) -> Result<OrderWatch, Error> {
        let (watch, _) = self.load().await?;

        // An order that has closed between the two watches is in neither of them, and in no list of open
        // orders.
        for order in self.view.unclosed() {
            self.read_order(Which::OrderId(order.id), Deadline::from_now()).await?;
        }
        Ok(watch)
    }

    /// Passes a version of an order to the view, if it is the strategy's own. Also cancels it if it is
    /// disowned, which means that the cluster has it although the bot got a refusal, or no answer.
    pub(crate) fn update_view(self: &Arc<Self>, order: v1::Order) {
        let Settings { account, strategy, .. } = &self.settings;

        // An external order, such as a liquidation, has no strategy unless it is adopted. On futures it
        // counts for the owner of its symbol.
        let is_external_in_own_symbol =
            self.dialect.shows_external_orders && order.owner.as_ref() == Some(strategy);
        let is_own = order.account == *account && (order.strategy == *strategy || is_external_in_own_symbol);

        // For the bot the trades that have left these coins are closed, and it would book their sale on its
        // present one.
        let sells_remainder = has_flag(&order, "closing") && order.algorithm == "remainder";

        if let Some(order) = Order::from_api(order)
            && is_own
            && !sells_remainder
        {
            self.cancel_if_disowned(&order);
            self.note_close(&order);
            self.view.apply(order);
        }
    }

    /// Notes for the bot's watchdog that a position was closed without the bot: by a new fill of an
    /// operator's flatten, a liquidation or a deleveraging. Only Freqtrade needs that: it follows no events,
    /// so it would miss the fill.
    fn note_close(&self, order: &Order) {
        let is_by_others = order.is_closing || order.forced != v1::ForcedCause::Unspecified;
        if is_by_others
            && self.settings.preset == Some(Preset::Freqtrade)
            && order.fills.len() > self.view.get(order.id).map_or(0, |known| known.fills.len())
        {
            self.traffic.note_close();
        }
    }

    /// Whether the log has an order as open without a pending cancel, as after a conditional replacement that
    /// has failed. False if the cluster does not answer.
    pub(crate) async fn is_open_without_cancel(&self, id: u64, deadline: Deadline) -> bool {
        let Ok(Some(order)) = self.get_order(Which::OrderId(id), deadline).await else { return false };
        matches!(order.status(), OrderStatus::Open | OrderStatus::PartiallyFilled)
    }

    /// Fails if the nodes could place another order than the bot has asked for. Retries until the retry
    /// deadline.
    pub(crate) async fn check_version(&self, deadline: Deadline) -> Result<(), Refusal> {
        let ask = async {
            loop {
                match self.client.check_version().await {
                    Err(error) if !error.is_permanent() => sleep(RECONCILIATION_PAUSE).await,
                    answer => return answer.map_err(Refusal::from),
                }
            }
        };
        let answer = timeout_at(deadline.retry_deadline, ask).await;
        answer.unwrap_or_else(|_| Err(Refusal::temporary("NO_QUORUM", "the cluster does not answer")))
    }

    /// Reads an order into the view, and its other leg if it has one.
    pub(crate) async fn read_group(self: &Arc<Self>, which: Which, deadline: Deadline) -> Result<(), Error> {
        let other_leg = self.read_order(which, deadline).await?.and_then(|order| order.leg.clone());
        if let Some(leg) = other_leg {
            self.read_order(Which::OrderId(leg.other_id), deadline).await?;
        }
        Ok(())
    }

    /// Reads an order into the view. Returns it, unless the log has no such order of the strategy.
    async fn read_order(
        self: &Arc<Self>,
        which: Which,
        deadline: Deadline,
    ) -> Result<Option<Arc<Order>>, Error> {
        let order = match self.get_order(which, deadline).await {
            Ok(order) => order.unwrap_or_default(),
            Err(error) if error.reason() == Some(Reason::UnknownOrder) => return Ok(None),
            Err(error) => return Err(error),
        };

        let id = order.order_id;
        self.update_view(order);
        Ok(self.view.get(id))
    }

    /// Reads one order from the log, and leaves the view as it is.
    pub(crate) async fn get_order(
        &self,
        which: Which,
        deadline: Deadline,
    ) -> Result<Option<v1::Order>, Error> {
        let request = &v1::GetOrderRequest { which: Some(which) };
        let get = |node| async move { Client::orders(node).get(request.clone()).await };
        let reply = self.client.call_until(deadline.retry_deadline, deadline.limit, get).await?;
        Ok(reply.order)
    }

    /// Returns the request for the first page of the strategy's orders.
    pub(crate) fn own_orders(&self) -> v1::ListOrdersRequest {
        v1::ListOrdersRequest {
            account: self.settings.account.clone(),
            strategy: self.settings.strategy.clone(),
            include_owned: self.dialect.shows_external_orders,
            limit: ROWS_MAX,
            ..v1::ListOrdersRequest::default()
        }
    }

    /// Returns one page of the log's orders, the newest first.
    pub(crate) async fn list_page(
        &self,
        request: &v1::ListOrdersRequest,
        deadline: Deadline,
    ) -> Result<v1::ListOrdersResponse, Error> {
        let list = |node| async move { Client::orders(node).list(request.clone()).await };
        self.client.call_until(deadline.retry_deadline, deadline.limit, list).await
    }

    /// Waits until the group of an order, which is the order or both legs of its list, meets a condition, or
    /// until `limit`. Returns the newest versions in either case; `None` if the view lacks the group.
    pub(crate) async fn wait_for(
        self: &Arc<Self>,
        id: u64,
        limit: Instant,
        is_met: impl Fn(&Group) -> bool,
    ) -> Option<Group> {
        // The node that serves the watch may hang, so the order is also read from time to time. Each read
        // updates the view, and this loop never ends by itself.
        let poll = async {
            loop {
                sleep(ORDER_POLL_INTERVAL).await;
                let _ = self.read_group(Which::OrderId(id), Deadline::from_now()).await;
            }
        };

        tokio::select! {
            _ = timeout_at(limit, self.view.wait_for(id, is_met)) => self.view.group(id),
            never = poll => never,
        }
    }
}
