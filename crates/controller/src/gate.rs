//! The last check of an order, right before its first byte leaves. An order that fails it is recorded as not sent.
//! `sending.rs` passes it to the adapter in `venue`, which calls it for each new order and each replacement.

use domain::orders::order::{Order, TermAndTime};
use venue::NotSentReason;

use crate::account::AccountHandle;
use crate::controller::Controller;
use crate::limits::WINDOW_LEFT_MIN;

impl Controller {
    /// Rejects an order if this node no longer leads in its term, if its lease is lost by now, if a kill switch, a mode
    /// or a circuit breaker forbids it by now, or if it would arrive too late.
    ///
    /// Example: an order with a window of 2,000 ms is sent only while at least 500 ms of it are left.
    pub(crate) fn check(&self, term: u64, order: &Order, desk: &AccountHandle) -> Result<(), NotSentReason> {
        let refuse = |why: String| Err(NotSentReason(why));
        let Some(stamp) = self.0.replica.stamp().filter(|stamp| stamp.term == term) else {
            return refuse("this node no longer leads".into());
        };
        if self.0.replica.is_trading_stopped() {
            return refuse("an operator has stopped trading at this node".into());
        }
        if !self.sends_for(&desk.account, &desk.site.venue) {
            return refuse(format!("the desk no longer has the account at {}", desk.site.venue));
        }
        // This holds whatever the desk's file says: the cluster sends nothing for an account whose orders it does not
        // know.
        let (is_reconciled, logged) = {
            let state = self.0.replica.local();
            (
                state.trading().reconciled.is_in(&desk.account, term),
                state.trading().account_block(&desk.account),
            )
        };
        if let Some(block) = logged.or_else(|| desk.block_after(None)) {
            return refuse(block.to_string());
        }
        if !is_reconciled || !desk.is_taken_over(term) {
            return refuse("the account is not reconciled".into());
        }
        let present = TermAndTime { term, now: stamp.time };
        let reasons = self.0.replica.local().reasons_against_sending(order, present);
        if !reasons.is_empty() {
            return refuse(reasons.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "));
        }
        let Some((authorization, now_ms)) = order.authorization.zip(desk.exchange.now_ms()) else {
            return refuse("the exchange's clock was not measured".into());
        };
        let window_ms = authorization.window_ms as f64;
        let left_ms = authorization.wall_ms as f64 + window_ms - now_ms as f64;
        if left_ms < window_ms * WINDOW_LEFT_MIN {
            return refuse(format!(
                "too late: only {} ms of its window of {window_ms} ms are left",
                left_ms.max(0.0)
            ));
        }
        Ok(())
    }
}
