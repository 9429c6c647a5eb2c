//! *Disowned* orders: the cluster may have them, although the bot does not know of them. Either their commit
//! was unknown and the bot got no answer, or the bot got a refusal while a node that hung still has a copy of
//! the request.
//!
//! No bot manages such an order, so the port cancels it as soon as it sees it. If it has fills, it stays
//! unclaimed until the bot is shown it.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tenure_client::Error;
use tenure_client::v1::{self, get_order_request::Which};
use tokio::time::sleep;

use crate::Port;
use crate::cluster::Deadline;
use crate::limits::{BACKGROUND_PAUSE, DISOWNED_MAX};
use crate::order::{Order, Stage};
use crate::placement::Placement;

/// The keys of the disowned orders. They begin with their time, so the first is the oldest.
#[derive(Default)]
pub(crate) struct Disowned(Mutex<BTreeSet<String>>);

impl Disowned {
    /// Adds the idempotency keys of a placement's orders, which begin with `key_ms`. Beyond the limit the
    /// oldest keys are forgotten.
    pub(crate) fn insert(&self, placement: &Placement, key_ms: i64) {
        let mut keys = self.0.lock();
        keys.extend(placement.orders().map(|order| order.key(key_ms)));
        while keys.len() > DISOWNED_MAX {
            keys.pop_first();
        }
    }
}

impl Port {
    /// Waits until the cluster answers whether it has an order whose commit was unknown. If it has, the order
    /// is canceled.
    pub(crate) async fn resolve_unknown_commit(self: &Arc<Self>, placement: &Placement, key_ms: i64) {
        // Once the key is disowned, reading the order cancels it.
        self.disowned.insert(placement, key_ms);
        let key = placement.order.key(key_ms);
        let which =
            Which::Key(v1::StrategyKey { strategy: self.settings.strategy.clone(), key: key.clone() });
        while self.read_group(which.clone(), Deadline::from_now()).await.is_err() {
            sleep(BACKGROUND_PAUSE).await;
        }

        // A bot that repeats its request must get this order, and not a second one. `reveal` keeps its client
        // order id in use for that.
        if let Some(order) = self.view.by_key(&placement.order.name(), &key) {
            self.view.reveal(order.id, placement.terms());
        }
    }

    /// Cancels an order in the background if it is disowned.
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

        self.unclaimed.lock().insert(id);
        let port = self.clone();
        tokio::spawn(async move {
            if let Err(error) = repeat(id, || port.send_cancel(id, Deadline::from_now())).await {
                tracing::error!(
                    order = id,
                    %error,
                    "cannot cancel an order that the bot does not know of; cancel it with `tenure order cancel`"
                );
            }

            if let Err(error) = repeat(id, || port.disown(id)).await {
                tracing::error!(
                    order = id,
                    %error,
                    "cannot list an order as unclaimed; compare the bot's position with `tenure position list`"
                );
            }
        });
    }
}

/// Sends a request about an order until the cluster takes it. Fails once the lease is lost, or at any other
/// permanent refusal.
async fn repeat<T, F>(order: u64, send: impl Fn() -> F) -> Result<(), Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let mut has_warned = false;
    loop {
        match send().await {
            Ok(_) => return Ok(()),
            Err(error) if error.is_lease_lost() || error.is_permanent() => return Err(error),
            Err(error) if !has_warned => {
                tracing::warn!(order, %error, "the cluster has not taken a request about a disowned order; retrying");
                has_warned = true;
            }
            Err(_) => {}
        }
        sleep(BACKGROUND_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::ready;

    use tenure_client::Reason;

    use super::*;

    /// Runs a cancel that the cluster refuses with each of these reasons in turn, and takes after them.
    /// Returns the reason at which the retries stop; `None` if the cancel is taken.
    async fn final_reason(refusals: &[Reason]) -> Option<Reason> {
        let refusals = RefCell::new(refusals.iter());
        let send = || match refusals.borrow_mut().next() {
            Some(reason) => ready(Err(reason.status("why").into())),
            None => ready(Ok(())),
        };
        repeat(1, send).await.err()?.reason()
    }

    #[tokio::test(start_paused = true)]
    async fn cancel_ends_at_permanent_refusal() {
        assert_eq!(final_reason(&[Reason::NoQuorum, Reason::Limit, Reason::OutcomeUnknown]).await, None);
        for reason in [Reason::AccessDenied, Reason::LoginRequired, Reason::Fenced] {
            assert_eq!(final_reason(&[Reason::NoQuorum, reason]).await, Some(reason));
        }
    }
}
