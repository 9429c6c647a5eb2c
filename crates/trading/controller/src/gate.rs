//! The last check of an order, an amendment or added margin, right before its first byte leaves.
//!
//! The log has authorised the order, but leadership, the lease or the desk can have changed since. An order
//! that fails the check must never leave, and is recorded as not sent.

use domain::desk::requests;
use domain::orders::order::{Authorization, Order, TermAndTime};
use domain::orders::reason::Reason;
use domain::trading::MarginAddition;
use venue::{NotSentReason, SymbolRules};

use crate::account::AccountHandle;
use crate::controller::Controller;
use crate::limits::WINDOW_LEFT_MIN;

impl Controller {
    /// Rejects an order if this node no longer leads in its term, if its lease is lost by now, if a kill
    /// switch, a mode or a circuit breaker forbids it by now, if it would arrive too late, or if the rest of
    /// the order count is kept for others.
    pub(crate) fn check_before_sending(
        &self,
        term: u64,
        order: &Order,
        handle: &AccountHandle,
    ) -> Result<(), NotSentReason> {
        let present = self.check_sender(term, handle)?;
        refuse_for(&requests::reasons_against_sending(self.0.replica.local().desk(), order, present))?;
        check_contract(order, handle)?;
        check_window(order.authorization, handle.adapter.venue().now_ms())?;
        self.check_order_room(order, handle)
    }

    /// Rejects the pending amendment of an order for the same reasons as a new order.
    pub(crate) fn check_before_amending(
        &self,
        term: u64,
        order: &Order,
        handle: &AccountHandle,
    ) -> Result<(), NotSentReason> {
        let present = self.check_sender(term, handle)?;
        refuse_for(&requests::reasons_against_amending(self.0.replica.local().desk(), order, present))?;
        check_window(
            order.pending_amendment().map(|amendment| amendment.authorization),
            handle.adapter.venue().now_ms(),
        )?;
        self.check_order_room(order, handle)
    }

    /// Rejects more margin unless this node may send orders of the account, and the bot may still add it.
    pub(crate) fn check_before_adding_margin(
        &self,
        term: u64,
        addition: &MarginAddition,
        handle: &AccountHandle,
    ) -> Result<(), NotSentReason> {
        self.check_sender(term, handle)?;
        refuse_for(&requests::reasons_against_margin(self.0.replica.local().desk(), addition))
    }

    /// Rejects a request unless this node leads in `term`. That is the only check of a request that adds no
    /// risk.
    pub(crate) fn check_leadership(&self, term: u64) -> Result<(), NotSentReason> {
        if self.leads_in(term) { Ok(()) } else { refuse("this node no longer leads") }
    }

    /// Rejects every order of an account unless this node may send them in `term`. Returns that term with the
    /// log time.
    pub(crate) fn check_sender(
        &self,
        term: u64,
        handle: &AccountHandle,
    ) -> Result<TermAndTime, NotSentReason> {
        let Some(timestamp) = self.0.replica.stamp().filter(|timestamp| timestamp.term == term) else {
            return refuse("this node no longer leads");
        };
        if self.0.replica.is_trading_halted() {
            return refuse("an operator has stopped trading at this node");
        }

        self.check_account(term, handle)?;
        Ok(TermAndTime { term, now: timestamp.time })
    }

    /// Rejects the orders of an account that is no gateway account any more, is blocked, or is not reconciled
    /// in this term.
    fn check_account(&self, term: u64, handle: &AccountHandle) -> Result<(), NotSentReason> {
        if !self.sends_for(handle) {
            return refuse(format!("the desk no longer has the account at {}", handle.venue()));
        }

        let state = self.0.replica.local();
        let is_reconciled = state.trading().controls().is_reconciled(&handle.account, term);
        let logged_block = state.trading().account_block(&handle.account);
        drop(state);

        // A fault stops orders at this node before the log has it. With `None`, `block_after` returns only
        // the block that this node's own faults demand.
        if let Some(block) = logged_block.or_else(|| handle.block_after(None)) {
            return refuse(block.to_string());
        }

        // This holds whatever the desk's file says: the cluster sends nothing for an account whose orders it
        // does not know. After a change of the key the log still has the account as reconciled, and only the
        // handle knows better.
        if !is_reconciled || !handle.is_taken_over(term) {
            return refuse("the account is not reconciled");
        }
        Ok(())
    }
}

/// Rejects an entry in a contract that the adapter does not support, such as a dated one. A position in it
/// keeps its exits.
fn check_contract(order: &Order, handle: &AccountHandle) -> Result<(), NotSentReason> {
    let symbol = order.symbol();
    let rules = handle.exchange().rules.borrow();
    let Some(Some(SymbolRules { unsupported: Some(reason), .. })) = rules.get(symbol) else { return Ok(()) };

    let is_exit = order.intent().is_some_and(|intent| intent.is_reducing(order.market));
    if is_exit { Ok(()) } else { refuse(format!("{symbol} takes only reducing orders: {reason}")) }
}

/// Rejects an order that would arrive after its window, the time in which the exchange accepts it. `now_ms`
/// is the exchange's time.
///
/// Example: an order with a window of 2,000 ms is sent only while at least 500 ms of it are left.
fn check_window(authorization: Option<Authorization>, now_ms: Option<i64>) -> Result<(), NotSentReason> {
    let Some((authorization, now_ms)) = authorization.zip(now_ms) else {
        return refuse("the exchange's clock was not measured");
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

/// Rejects a request if there is any reason against it.
fn refuse_for(reasons: &[Reason]) -> Result<(), NotSentReason> {
    if reasons.is_empty() {
        return Ok(());
    }
    let texts: Vec<String> = reasons.iter().map(ToString::to_string).collect();
    refuse(texts.join("; "))
}

fn refuse<T>(reason: impl Into<String>) -> Result<T, NotSentReason> {
    Err(NotSentReason(reason.into()))
}
