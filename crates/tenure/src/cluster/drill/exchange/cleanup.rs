//! The end of every exchange drill, also of one that failed or was interrupted: no open order, no position,
//! the first leader.
//!
//! It must never call an order closed without the word of the exchange, from the log or from a query. The
//! *trader* sends requests through the cluster's log, and the *witness* asks the exchange directly. An order
//! is *doubtful* until it is proven closed.

use cli_common::failure::Failure;
use tenure_client::{Client, request_id};
use tokio::time::timeout;
use wire::reason::Reason;
use wire::v1::probe_request::Probe;
use wire::v1::{self, OrderStatus};

use super::super::limits::CLUSTER_CANCELS_WITHIN;
use super::super::lock::Lock;
use super::super::steps::{Steps, failed};
use super::Trial;
use super::answers::is_closed;
use super::witness::{Queries, ids};
use crate::command::check_result::Level;

impl Trial {
    /// Closes the drill's orders and its position, and returns leadership. A further signal ends only the
    /// step that is running.
    pub(super) async fn clean_up(&mut self, lock: &mut Lock, steps: &mut Steps) {
        // The sale needs the lease, which is released with the last orders.
        if self.plan.is_futures() {
            let sell = async {
                self.cancel_in_log().await;
                self.close_position().await;
                Ok(())
            };
            let _ = lock.unless_stopped(sell).await;
        }

        let mut doubtful = Vec::from_iter(self.trader.orders().map(|order| order.key.clone()));
        let close = async {
            self.close_orders(&mut doubtful).await;
            Ok(())
        };
        let _ = lock.unless_stopped(close).await;
        steps.judge("cleanup", self.name_doubtful(&doubtful));

        if self.plan.is_futures() {
            let flat = lock.unless_stopped(self.wait_flat()).await;
            steps.judge("position", flat.map_err(|failure| self.position_left(&failure.message)));
        } else if !self.position().is_zero() {
            match lock.unless_stopped(self.return_position()).await {
                Ok(message) => steps.judge("position", Ok(message)),
                Err(Failure { message, .. }) => {
                    let message =
                        format!("the strategy may keep {} of the drill: {message}", self.position());
                    steps.add("position", Level::Warning, message, "tenure position list");
                }
            }
        }

        // There is no step if leadership never moved. The two `transpose` calls carry that `None` through.
        let give_back = async { self.return_leadership().await.transpose() };
        if let Some(returned) = lock.unless_stopped(give_back).await.transpose() {
            steps.judge("return", returned);
        }
    }

    /// Closes the orders, and removes the key of each from `doubtful` once that is certain.
    async fn close_orders(&mut self, doubtful: &mut Vec<String>) {
        self.cancel_in_log().await;
        let is_fenced = self.trader.release().await;

        let mut queries = Queries::begin();
        loop {
            for key in doubtful.clone() {
                if self.close(&key, is_fenced).await {
                    doubtful.retain(|other| *other != key);
                }
            }
            if doubtful.is_empty() || !queries.pause().await {
                return;
            }
        }
    }

    /// Cancels the orders through the cluster. Every leader repeats such a cancel, also after the drill has
    /// ended.
    async fn cancel_in_log(&mut self) {
        // A transfer of leadership that a signal has interrupted is finished first.
        self.hand_over.settle().await;
        let _ = timeout(CLUSTER_CANCELS_WITHIN, self.trader.cancel_all()).await;
    }

    /// Returns whether an order is certainly not open. Otherwise cancels it at the exchange, which needs no
    /// lease and no quorum. `is_fenced` means that the release of the drill's trading lease is confirmed.
    async fn close(&mut self, key: &str, is_fenced: bool) -> bool {
        // An order that was last seen closed needs no new read, which could fail without a quorum.
        let known = self.trader.orders().find(|order| order.key == key).cloned().unwrap_or_default();
        let order = if known.venue_order_id.is_some() && is_closed(known.status()) {
            known
        } else {
            match self.trader.read(key).await {
                Ok(order) => order,
                // Under a lease that is still held, a request on its way could yet be logged.
                Err(error) if error.reason() == Some(Reason::UnknownOrder) => return is_fenced,
                Err(_) if known.client_order_id.is_empty() => return false,
                Err(_) => known,
            }
        };

        // The exchange has no order with one of these statuses.
        if matches!(order.status(), OrderStatus::Denied | OrderStatus::Rejected | OrderStatus::NeverPlaced) {
            return true;
        }

        let answer = self.witness.ask(Probe::Order(ids(&order))).await;
        match answer.ok().and_then(|mut answer| answer.orders.pop()) {
            Some(shown) if is_closed(shown.status()) => true,
            // The query has shown nothing, so the status in the log counts.
            None if is_closed(order.status()) => true,
            // That includes an order whose cancel the exchange has confirmed, and which it still shows as
            // open.
            _ => {
                let _ = self.witness.ask(Probe::Cancel(ids(&order))).await;
                false
            }
        }
    }

    /// Returns the result of the cleanup: a failure that names each order that may still be open.
    fn name_doubtful(&self, doubtful: &[String]) -> Result<String, Failure> {
        let Some(first) = doubtful.first() else { return Ok("no order of the drill is open".into()) };
        let name = |order: &v1::Order| match order.client_order_id.as_str() {
            "" => format!("the order with the key {}", order.key),
            client_order_id => format!("order {} (client order id {client_order_id})", order.order_id),
        };
        let names =
            Vec::from_iter(self.trader.orders().filter(|order| doubtful.contains(&order.key)).map(name));

        let strategy = &self.trader.template.strategy;
        let next = format!(
            "cancel it on the exchange's site, or see `tenure order get --strategy {strategy} --key {first}`"
        );
        Err(failed(format!("may still be open: {}", names.join(", ")), &next))
    }

    /// Moves what the drill could not sell, usually less than a step, from the strategy to the account's
    /// holdings.
    async fn return_position(&self) -> Result<String, Failure> {
        let v1::NewOrder { account, strategy, symbol, .. } = self.trader.template.clone();
        let position = self.position();
        let request = v1::AdjustPositionRequest {
            account,
            strategy,
            symbol,
            by: (-position).to_string(),
            reason: Some(self.reason.clone()),
            request_id: request_id(),
            ..Default::default()
        };
        self.client
            .call_repeatable(async |node| Client::accounts(node).adjust_position(request.clone()).await)
            .await?;
        Ok(format!("the unsold {position} {} went to the account's holdings", self.plan.instrument.base))
    }
}
