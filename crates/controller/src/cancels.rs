//! Authorises a cancel again while its order rests at the exchange: an earlier one was lost, came too early, or was not sent.
//!
//! `controller.rs` runs it for each account while this node leads. It waits for no query and no take-over.
//!
//! An exchange refuses cancels in a halted symbol, and each refusal costs request weight. Such cancels are repeated only once a
//! minute, and at once when the halt ends.

use std::collections::BTreeMap;
use std::mem::replace;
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

/// The result of the cancels of an order that is still open.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempts {
    /// The exchange has not shown the order. Only a kill switch repeats such a cancel.
    Premature,
    Unconfirmed,
    /// A repeated cancel was refused, so the order was not merely filled first.
    Refused,
    RefusedInHalt,
}

impl Controller {
    pub(crate) async fn repeat_cancels(&self, handle: &AccountHandle) {
        let mut rounds = handle.rounds();
        // For each order the time of its last attempt, the pause after it, and the result of its first one.
        let mut retries: BTreeMap<OrderId, (Instant, Duration, Attempts)> = BTreeMap::new();
        let mut is_lost = false;
        loop {
            let orders = self.uncanceled_orders(handle);
            // The exchange has these orders, whatever happened to the answers, so their cancels need not wait.
            let resting = orders.iter().filter(|(_, attempts)| **attempts != Attempts::Premature);
            self.0.placing.settle(&resting.map(|(order, _)| *order).collect());
            // The pauses start anew when the exchange is back, and when it shows an order that it did not know.
            let is_back = replace(&mut is_lost, handle.site.breaker.is_open()) && !is_lost;
            retries.retain(|order, (.., was)| {
                !is_back && orders.get(order).is_some_and(|now| *was != Attempts::Premature || now == was)
            });
            for (order, attempts) in
                orders.into_iter().filter(|(order, _)| !self.0.canceling.contains(*order))
            {
                let (at, pause, _) =
                    retries.entry(order).or_insert((Instant::now(), Duration::ZERO, attempts));
                if matches!(attempts, Attempts::Refused | Attempts::RefusedInHalt) {
                    handle.site.are_rules_doubted.store(true, Ordering::Relaxed);
                }
                let wait = match attempts {
                    Attempts::RefusedInHalt => {
                        *pause = Duration::ZERO;
                        CANCEL_INTERVAL_MAX
                    }
                    Attempts::Premature | Attempts::Unconfirmed | Attempts::Refused => *pause,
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
        let open = canceled.filter(|it| !it.flags().forgotten).filter_map(|order| {
            match state.orders().is_resting(order) {
                true => Some((order.id, attempts(order))),
                false => state.is_in_mass_cancel(order).then_some((order.id, Attempts::Premature)),
            }
        });
        open.collect()
    }

    async fn cancel_again(&self, order: OrderId) {
        let audit = self.audit("cancel again", order.to_string(), "the order is still open");
        let by = Authority::Operator(Box::new(audit));
        let cancel = Cancel { order, sender: Sender::Cluster, by, wall_ms: None };
        // If this fails, a later round tries again.
        self.0.replica.propose(vec![Action::Order(Box::new(OrderAction::Cancel(cancel)))]).await;
    }
}
