//! Cancels orders and lists. The cluster repeats an authorised cancel by itself, so the port only waits for
//! the exchange's evidence. Without that evidence a cancel never succeeds, and never reports its order as
//! gone. The cancel of a leg cancels its whole list.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tenure_client::{Client, Error, Reason, request_id, v1};
use tokio::time::{Instant, sleep};

use crate::cluster::Deadline;
use crate::group::Group;
use crate::limits::{KEPT_STOP_PAUSE, UNKNOWN_ORDER_WAIT};
use crate::order::Stage;
use crate::refusal::{CANCEL_REJECTED, Refusal};
use crate::{Port, Preset};

/// The effect of a cancel that the cluster has not refused.
pub(crate) enum Canceling {
    /// The log has the cancel, and the leader will send it.
    Authorized,
    /// The order is closed, unknown, or being canceled already.
    Nothing,
}

/// The orders in doubt whose cancel was answered *unknown* within the last [`UNKNOWN_ORDER_WAIT`]. A bot that
/// retries at once gets that answer again without a wait. Freqtrade tries five times, and meanwhile manages
/// no other position, while the price of its next exit grows old.
#[derive(Default)]
pub(crate) struct UnconfirmedCancels(Mutex<BTreeMap<u64, Instant>>);

impl UnconfirmedCancels {
    fn add(&self, id: u64) {
        self.0.lock().insert(id, Instant::now());
    }

    fn has(&self, id: u64) -> bool {
        let mut answered_at = self.0.lock();
        answered_at.retain(|_, at| at.elapsed() < UNKNOWN_ORDER_WAIT);
        answered_at.contains_key(&id)
    }
}

impl Port {
    /// Cancels groups side by side, each given by the ids of its open orders. Returns those that are
    /// canceled. Fails if one of the others may still be open.
    pub(crate) async fn cancel_groups(
        self: &Arc<Self>,
        groups: &[Vec<u64>],
        deadline: Deadline,
    ) -> Result<Vec<Group>, Refusal> {
        let mut canceled = Vec::new();
        for result in join_all(groups.iter().map(|ids| self.cancel_group(ids, deadline))).await {
            match result {
                Ok(group) => canceled.push(group),
                // This order has closed otherwise, for example by a fill.
                Err(refusal) if refusal.code == CANCEL_REJECTED => {}
                Err(refusal) => return Err(refusal),
            }
        }
        Ok(canceled)
    }

    /// Cancels some orders of one group, and returns the group once the exchange has confirmed it. Fails with
    /// "unknown order" if they have closed otherwise, with *unknown* at the deadline, or with the cluster's
    /// refusal.
    pub(crate) async fn cancel_group(
        self: &Arc<Self>,
        ids: &[u64],
        deadline: Deadline,
    ) -> Result<Group, Refusal> {
        if self.unconfirmed_cancels.has(ids[0]) && self.is_in_doubt(ids[0]) {
            return Err(Refusal::cancel_unconfirmed(ids[0]));
        }

        // One cancel covers both legs. But the log may have closed a leg that the view still has as open, so
        // the next leg is tried if a cancel does nothing.
        for &id in ids {
            match self.send_cancel_past_breaker(id, deadline).await {
                Ok(Canceling::Nothing) => {}
                // A cancel with an unknown outcome may be in the log, so the order can still close in time.
                Ok(Canceling::Authorized) | Err(Error::Unknown { .. }) => break,
                Err(error) => return Err(error.into()),
            }
        }
        self.await_cancel(ids, deadline).await
    }

    /// Sends a cancel, and repeats that of Freqtrade while the circuit breaker keeps its stop. After an
    /// outage the breaker closes some seconds later than the exchange answers, and a refusal in that time
    /// would make Freqtrade sleep for 30 s.
    async fn send_cancel_past_breaker(&self, id: u64, deadline: Deadline) -> Result<Canceling, Error> {
        loop {
            let sent = self.send_cancel(id, deadline).await;

            let is_kept = sent.as_ref().is_err_and(|error| error.reason() == Some(Reason::BreakerOpen));
            let has_time = Instant::now() + KEPT_STOP_PAUSE < deadline.retry_deadline;
            if !is_kept || !has_time || self.settings.preset != Some(Preset::Freqtrade) {
                return sent;
            }
            sleep(KEPT_STOP_PAUSE).await;
        }
    }

    /// Asks the cluster to cancel an order, and does not wait for the exchange.
    pub(crate) async fn send_cancel(&self, id: u64, deadline: Deadline) -> Result<Canceling, Error> {
        let request = &v1::CancelRequest {
            which: Some(v1::cancel_request::Which::OrderId(id)),
            lease: self.settings.lease.clone(),
            token: self.token,
            request_id: request_id(),
        };
        let cancel = |node| async move { Client::orders(node).cancel(request.clone()).await };

        match self.client.call_until(deadline.retry_deadline, deadline.limit, cancel).await {
            Ok(_) => Ok(Canceling::Authorized),
            Err(error) if matches!(error.reason(), Some(Reason::OrderState | Reason::UnknownOrder)) => {
                Ok(Canceling::Nothing)
            }
            Err(error) => Err(error),
        }
    }

    /// Waits until some orders of one group are closed, and returns the result of their cancel. After the
    /// deadline it is *unknown*.
    pub(crate) async fn await_cancel(
        self: &Arc<Self>,
        ids: &[u64],
        deadline: Deadline,
    ) -> Result<Group, Refusal> {
        let id = ids[0];

        // An order that was never placed closes only with the proof of that, long after the deadline.
        let is_in_doubt = self.is_in_doubt(id);
        let limit = if is_in_doubt {
            deadline.limit.min(Instant::now() + UNKNOWN_ORDER_WAIT)
        } else {
            deadline.limit
        };
        let group = self.wait_for(id, limit, |group| cancel_result(group, ids).is_some()).await;

        let result = group.and_then(|group| cancel_result(&group, ids));
        if result.is_none() && is_in_doubt {
            self.unconfirmed_cancels.add(id);
        }
        result.unwrap_or_else(|| Err(Refusal::cancel_unconfirmed(id)))
    }

    /// Returns whether it is unknown if the exchange has an order.
    fn is_in_doubt(&self, id: u64) -> bool {
        self.view.get(id).is_some_and(|order| order.has_unknown_outcome)
    }
}

/// Returns the answer to the cancel of the orders `ids` of a group: the group if one of them is canceled, or
/// "unknown order" if all have closed otherwise, as by a fill. `None` while the bot must wait for more
/// evidence of the exchange.
pub(crate) fn cancel_result(group: &Group, ids: &[u64]) -> Option<Result<Group, Refusal>> {
    let stages = || group.orders().iter().filter(|order| ids.contains(&order.id)).map(|order| order.stage);

    if stages().any(|stage| stage == Stage::Canceled) {
        // The answer speaks for the whole list, so it waits for the other leg.
        group.is_closed().then(|| Ok(group.clone()))
    } else {
        stages().all(Stage::is_closed).then(|| Err(Refusal::not_open()))
    }
}
