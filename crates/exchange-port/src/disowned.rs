//! *Disowned* orders: the cluster may have them, although the bot does not know of them. Either their commit was unknown and the bot got
//! no answer, or the bot got a refusal while a node that hung still has a copy of the request.
//!
//! No bot manages such an order, so the port cancels it as soon as it sees it.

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

/// The keys of the disowned orders. They begin with their time, so the first is the oldest.
#[derive(Default)]
pub(crate) struct Disowned(Mutex<BTreeSet<String>>);

impl Disowned {
    /// Adds a key. Beyond the limit the oldest one is forgotten.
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
    pub(crate) async fn resolve_unknown_commit(self: &Arc<Self>, key: &str, placement: &Placement) {
        // Once the key is disowned, reading the order cancels it.
        self.disowned.insert(key);
        let which =
            Which::Key(v1::StrategyKey { strategy: self.settings.strategy.clone(), key: key.to_owned() });
        while self.read_order(which.clone(), Deadline::from_now()).await.is_err() {
            sleep(BACKGROUND_PAUSE).await;
        }

        // A bot that repeats its request must get this order, and not a second one.
        let Some(order) = self.view.by_key(&placement.client_id, key) else { return };
        self.view.update(order.id, |entry| {
            if entry.order.stage == Stage::Sent {
                self.view.reveal(entry);
            }
            entry.requested = placement.terms.clone();
            entry.is_undelivered = true;
        });
    }

    /// Cancels an order in the background if it is disowned. Retries until the cluster takes the cancel, or the lease is lost.
    pub(crate) fn cancel_if_disowned(self: &Arc<Self>, order: &Order) {
        // A denied order leaves its key free for another copy of the request, so the key stays disowned.
        if order.stage == Stage::Denied {
            return;
        }
        let was_disowned = self.disowned.0.lock().remove(&order.key);
        if !was_disowned {
            return;
        }

        let id = order.id;
        tracing::error!(
            order = id,
            status = order.status(),
            "the bot has not learnt of this order; canceling it if it is open"
        );

        let port = self.clone();
        tokio::spawn(async move {
            while let Err(error) = port.send_cancel(id, Deadline::from_now()).await
                && !error.is_lease_lost()
            {
                sleep(BACKGROUND_PAUSE).await;
            }
        });
    }
}
