//! Queries the limits of an account's order count once it is busy or has reached one. From then on it keeps a
//! reserve for exits, and pauses at the limit.
//!
//! The query is heavy, so a take-over must not send it.

use tokio::time::sleep;
use venue::ReadKind;

use super::Reconciler;
use crate::budget::Priority;
use crate::limits::{ORDER_LIMITS_PAUSE, RETRY_PAUSE_MAX};

impl Reconciler<'_> {
    /// Has the adapter learn the limits whenever an answer shows that they are needed. Never returns.
    pub(super) async fn follow_order_limits(&self) {
        loop {
            self.handle.order_limits_needed.notified().await;

            // The pause keeps further answers from repeating the heavy query. After a failure it is short,
            // and the next answer starts another attempt.
            let pause = if self.learn_order_limits().await { ORDER_LIMITS_PAUSE } else { RETRY_PAUSE_MAX };
            sleep(pause).await;
        }
    }

    async fn learn_order_limits(&self) -> bool {
        let Ok(_reservation) = self.reserve(&[ReadKind::OrderLimits], Priority::Urgent) else { return false };
        self.query_uncounted(self.handle.adapter.learn_order_limits()).await.is_ok()
    }
}
