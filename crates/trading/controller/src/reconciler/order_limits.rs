//! Queries the limits of an account's order count once it has reached one, so that it pauses at the limit
//! from then on.
//!
//! The query is heavy and most accounts never reach a limit, so a take-over must not send it.

use std::mem::take;

use tokio::time::sleep;
use venue::ReadKind;

use super::Reconciler;
use crate::budget::Priority;
use crate::limits::{ORDER_LIMITS_PAUSE, RETRY_PAUSE_MAX};

impl Reconciler<'_> {
    /// Has the adapter learn the limits after each answer that shows one reached. Never returns.
    pub(super) async fn follow_order_limits(&self) {
        let mut rounds = self.handle.rounds();
        loop {
            rounds.next().await;
            if !take(&mut self.handle.faults.lock().order_count.is_reached) {
                continue;
            }

            // The pause keeps further refusals from repeating the heavy query. After a failure it is short,
            // and the next refusal starts another attempt.
            let pause = if self.learn_order_limits().await { ORDER_LIMITS_PAUSE } else { RETRY_PAUSE_MAX };
            sleep(pause).await;
        }
    }

    async fn learn_order_limits(&self) -> bool {
        let Ok(_reservation) = self.reserve(&[ReadKind::OrderLimits], Priority::Urgent) else { return false };
        self.query_uncounted(self.handle.adapter.learn_order_limits()).await.is_ok()
    }
}
