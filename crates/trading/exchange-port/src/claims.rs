//! Saves a bot's state files before an order, and claims the unclaimed orders that the bot is shown.
//!
//! An order is *unclaimed* if an earlier bot has ended before its files held the order, or if the port has
//! disowned it. Only an order's own grant can add it to those, so the port reads them once.
//!
//! To *claim* an order is to record in the cluster that the bot knows of it. An *entry* adds to a position,
//! and an *exit* reduces it.

use std::sync::Arc;

use serde_json::Value;
use tenure_client::v1::{self, StateFiles};
use tenure_client::{Client, Error, request_id};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::Port;
use crate::cluster::Deadline;
use crate::limits::EXIT_SAVE_WAIT;
use crate::place::Outcome;
use crate::placement::Placement;
use crate::refusal::Refusal;

/// The fields in which the rows of both dialects have the id of an order. An order that can be unclaimed has
/// no former id, so for it that is the id of the log.
const ID_FIELDS: [&str; 2] = ["orderId", "algoId"];

impl Port {
    /// Saves the bot's state files, and runs a placement. An entry must not leave before the files that
    /// preceded it are saved, but an exit must not wait for a slow save.
    pub(crate) async fn place_after_save(
        self: &Arc<Self>,
        placement: &Placement,
        answer: &watch::Sender<Option<Outcome>>,
    ) -> Outcome {
        if self.files.is_none() {
            return self.run_placement(placement, StateFiles::Unspecified, answer).await;
        }

        // Only the cluster knows whether the order is an exit. So after a short wait the order is submitted
        // as unsaved: an exit then passes, and an entry is refused.
        if self.save_files(Instant::now() + EXIT_SAVE_WAIT).await.is_err() {
            let as_exit = self.run_placement(placement, StateFiles::Unsaved, answer).await;
            if !matches!(&as_exit, Outcome::Refused(refusal) if refusal.is_for_unsaved_state) {
                return as_exit;
            }

            // It is an entry, so it waits for the save as long as its request allows.
            if let Err(refusal) = self.save_files(placement.deadline.retry_deadline).await {
                return Outcome::Refused(refusal);
            }
        }
        self.run_placement(placement, StateFiles::Saved, answer).await
    }

    /// Saves the changes that the bot has committed, but waits only until the deadline. Returns the refusal
    /// for an entry otherwise.
    async fn save_files(&self, deadline: Instant) -> Result<(), Refusal> {
        let Some(saver) = &self.files else { return Ok(()) };
        let fault = match timeout_at(deadline, saver.save()).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(fault)) => fault,
            Err(_) => saver.fault().unwrap_or_else(|| "their upload has not finished".into()),
        };
        Err(Refusal::temporary(
            "MODE",
            format_args!("the state files are not saved, so only exits pass: {fault}"),
        ))
    }

    /// Reads the ids of the orders that earlier bots have left unclaimed.
    pub(crate) async fn load_unclaimed(&self) -> Result<(), Error> {
        let request =
            v1::ReadStateRequest { name: self.settings.lease.clone(), limit: 1, ..Default::default() };
        let state = self.client.read_state(request).await?;
        *self.unclaimed.lock() = state.unclaimed_order_ids.into_iter().collect();
        Ok(())
    }

    /// Has the cluster list an order as unclaimed, because the bot has not learnt of it.
    pub(crate) async fn disown(&self, id: u64) -> Result<(), Error> {
        let request = v1::WriteStateRequest { disowned_order_id: Some(id), ..Default::default() };
        self.write_claims(request, Deadline::from_now()).await?;

        // The bot can have got the order meanwhile, and its claim has then come too early.
        if !self.unclaimed.lock().contains(&id) {
            let request = v1::WriteStateRequest { claimed_order_ids: vec![id], ..Default::default() };
            self.write_claims(request, Deadline::from_now()).await?;
        }
        Ok(())
    }

    /// Claims the unclaimed orders in the answer to a query. After a failure the next query does it.
    pub(crate) async fn claim_shown(&self, answer: &Value, deadline: Deadline) {
        if self.files.is_none() && self.unclaimed.lock().is_empty() {
            return;
        }

        let mut shown = Vec::new();
        collect_ids(answer, &mut shown);
        shown.sort_unstable();
        shown.dedup();

        // For an order of this grant whose answer was lost, the first query takes the place of that answer.
        // The next save of the files then claims it.
        let is_news = |id: &u64| self.view.is_undelivered(*id) && !self.answered_by_query.lock().contains(id);
        let answered = Vec::from_iter(shown.iter().copied().filter(is_news));
        if let Some(files) = self.files.as_ref().filter(|_| !answered.is_empty()) {
            files.note_answer(answered.clone()).await;
            self.answered_by_query.lock().extend(answered);
        }

        self.claim(shown, deadline).await;
    }

    /// Claims those of these orders that are unclaimed, because the bot now sees them.
    pub(crate) async fn claim(&self, mut orders: Vec<u64>, deadline: Deadline) {
        orders.retain(|id| self.unclaimed.lock().remove(id));
        if orders.is_empty() {
            return;
        }

        // If the bot disconnects, this future is dropped, and the orders are unclaimed again.
        let mut pending = PendingClaim { port: self, orders };
        let request =
            v1::WriteStateRequest { claimed_order_ids: pending.orders.clone(), ..Default::default() };
        if self.write_claims(request, deadline).await.is_ok() {
            let orders = std::mem::take(&mut pending.orders);
            tracing::info!(?orders, "the bot has been shown orders that it did not know");
        }
    }

    pub(crate) async fn write_claims(
        &self,
        claims: v1::WriteStateRequest,
        deadline: Deadline,
    ) -> Result<(), Error> {
        let name = self.settings.lease.clone();
        let request = &v1::WriteStateRequest { name, token: self.token, request_id: request_id(), ..claims };
        let write = |node| async move { Client::leases(node).write_state(request.clone()).await };
        self.client.call_until(deadline.retry_deadline, deadline.limit, write).await.map(drop)
    }
}

/// Orders whose claim has no answer yet. Those that are left at its end stay unclaimed.
struct PendingClaim<'a> {
    port: &'a Port,
    orders: Vec<u64>,
}

impl Drop for PendingClaim<'_> {
    fn drop(&mut self) {
        self.port.unclaimed.lock().extend(&self.orders);
    }
}

/// Adds each id that an answer has, in a row or in the legs of a list.
fn collect_ids(answer: &Value, found: &mut Vec<u64>) {
    if let Value::Array(rows) = answer {
        for row in rows {
            collect_ids(row, found);
        }
        return;
    }

    found.extend(ID_FIELDS.iter().filter_map(|field| answer[field].as_u64()));
    if let Some(legs) = answer.get("orders") {
        collect_ids(legs, found);
    }
}
