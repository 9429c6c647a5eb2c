//! Orders of which the bot has not learnt, although the cluster may have them: their commit was unknown, or a node that hung still has
//! a copy of a refused request. The port cancels such an order as soon as it sees it.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tenure_client::v1::{self, get_order_request::Which};
use tokio::time::sleep;

use crate::Port;
use crate::cluster::Deadline;
use crate::limits::{BACKGROUND_PAUSE, DISOWNED_MAX};
use crate::order::{Order, Stage};
use crate::place::Placement;

/// The keys of such orders. They begin with their time, so the first is the oldest.
#[derive(Default)]
pub(crate) struct Disowned(Mutex<BTreeSet<String>>);

impl Disowned {
    pub(crate) fn insert(&self, key: &str) {
        let mut keys = self.0.lock();
        keys.insert(key.to_owned());
        if keys.len() > DISOWNED_MAX {
            keys.pop_first();
        }
    }
}

impl Port {
    /// Waits until the cluster answers whether it has an order whose commit was unknown. If it has, the order is canceled.
    pub(crate) async fn find_out(self: &Arc<Self>, key: &str, placement: &Placement) {
        self.disowned.insert(key);
        let which =
            Which::Key(v1::StrategyKey { strategy: self.settings.strategy.clone(), key: key.to_owned() });
        while self.read(which.clone(), Deadline::from_now()).await.is_err() {
            sleep(BACKGROUND_PAUSE).await;
        }
        // A bot that repeats its request must get this order, and not a second one.
        if let Some(order) = self.view.by_key(&placement.client_id, key) {
            self.view.update(order.id, |entry| {
                if entry.order.stage == Stage::Sent {
                    self.view.reveal(entry);
                }
                (entry.requested, entry.is_undelivered) = (placement.terms.clone(), true);
            });
        }
    }

    /// Cancels an order that exists although the bot has not got its answer.
    pub(crate) fn cancel_if_disowned(self: &Arc<Self>, order: &Order) {
        if order.stage == Stage::Denied || !self.disowned.0.lock().remove(&order.key) {
            return;
        }
        let (port, id) = (self.clone(), order.id);
        tracing::error!(
            order = id,
            status = order.status(),
            "the bot has not learnt of this order; canceling it if it is open"
        );
        tokio::spawn(async move {
            while let Err(error) = port.send_cancel(id, Deadline::from_now()).await
                && !error.is_lease_lost()
            {
                sleep(BACKGROUND_PAUSE).await;
            }
        });
    }
}
