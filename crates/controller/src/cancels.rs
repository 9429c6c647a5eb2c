//! Authorises a cancel again while its order rests at the exchange: an earlier one was lost, came too early, or was not sent.
//!
//! `controller.rs` runs it for each account while this node leads. It waits for no query and no take-over.
//!
//! An exchange refuses cancels in a halted symbol, and each refusal costs request weight. Such cancels are repeated only once a
//! minute, and at once when the halt ends.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use domain::Action;
use domain::orders::command::{Authority, Cancel, OrderAction};
use domain::orders::id::OrderId;
use domain::orders::order::{Order, Sender};
use domain::trading::ClosureCause;
use tokio::time::Instant;
use venue::Purpose;

use crate::account::AccountHandle;
use crate::controller::Controller;
use crate::limits::{CANCEL_INTERVAL, CANCEL_INTERVAL_MAX};

/// The result of the cancels of an order that still rests.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempts {
    Unconfirmed,
    /// A repeated cancel was refused, so the order was not merely filled first.
    Refused,
    RefusedInHalt,
}

impl Controller {
    pub(crate) async fn repeat_cancels(&self, handle: &AccountHandle) {
        let mut rounds = handle.rounds();
        // For each order the time of its last attempt, and the pause after it.
        let mut retries: BTreeMap<OrderId, (Instant, Duration)> = BTreeMap::new();
        loop {
            let orders = self.uncanceled_orders(handle);
            // The exchange has these orders, whatever happened to the answers, so their cancels need not wait.
            self.0.placing.settle(&orders.keys().copied().collect());
            retries.retain(|order, _| orders.contains_key(order));
            for (order, attempts) in
                orders.into_iter().filter(|(order, _)| !self.0.canceling.contains(*order))
            {
                let (at, pause) = retries.entry(order).or_insert((Instant::now(), Duration::ZERO));
                if attempts != Attempts::Unconfirmed {
                    handle.site.are_rules_doubted.store(true, Ordering::Relaxed);
                }
                let wait = match attempts {
                    Attempts::RefusedInHalt => {
                        *pause = Duration::ZERO;
                        CANCEL_INTERVAL_MAX
                    }
                    Attempts::Unconfirmed | Attempts::Refused => *pause,
                };
                if at.elapsed() >= wait && self.admit(&handle.site, Purpose::Cancel).is_ok() {
                    (*at, *pause) =
                        (Instant::now(), (*pause * 2).clamp(CANCEL_INTERVAL, CANCEL_INTERVAL_MAX));
                    self.cancel_again(order).await;
                }
            }
            rounds.next().await;
        }
    }

    fn uncanceled_orders(&self, handle: &AccountHandle) -> BTreeMap<OrderId, Attempts> {
        if !self.sends_for(&handle.account, &handle.site.venue) {
            return BTreeMap::new();
        }
        let state = self.0.replica.local();
        let closures = state.trading().reconciled.closures.get(&handle.account);
        let attempts = |order: &Order| {
            let last = order.cancels.last().and_then(|serial| order.venue.cancels.get(serial));
            let is_refused = order.cancels.len() > 1 && last.is_some_and(|it| it.refused.is_some());
            match (is_refused, closures.and_then(|it| it.symbols.get(order.symbol())).map(|it| it.cause)) {
                (false, _) => Attempts::Unconfirmed,
                (true, Some(ClosureCause::Halted)) => Attempts::RefusedInHalt,
                (true, _) => Attempts::Refused,
            }
        };
        let canceled = state.orders().pending(&handle.account).filter(|it| !it.cancels.is_empty());
        let resting = canceled.filter(|it| state.orders().is_resting(it) && !it.flags().forgotten);
        resting.map(|order| (order.id, attempts(order))).collect()
    }

    async fn cancel_again(&self, order: OrderId) {
        let audit = self.audit("cancel again", order.to_string(), "the order is still open");
        let by = Authority::Operator(Box::new(audit));
        let cancel = Cancel { order, sender: Sender::Cluster, by, wall_ms: None };
        // If this fails, a later round tries again.
        self.0.replica.propose(vec![Action::Order(Box::new(OrderAction::Cancel(cancel)))]).await;
    }
}
