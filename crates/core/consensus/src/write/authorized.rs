//! Passes authorised orders, cancels, replacements and amendments to the controller, which sends them to the
//! exchange.
//!
//! A request must never be passed on twice, because the controller would send it twice. So it is passed on
//! only if it was proposed by this process, committed in the term in which it was proposed, and answered for
//! the first time. Nothing else starts a request to an exchange.
//!
//! If the controller takes no orders, the queue fills up and the answers to new commands wait. If the node
//! stops before the controller has taken an order, the next leader finds it in the state.

use std::sync::{Arc, OnceLock};

use domain::orders::command::OrderAnswer;
use domain::{AccountId, Answer, Outcome};
use planted::Bug;
use tokio::sync::{mpsc, watch};

use crate::limits::AUTHORIZED_WAITING_MAX;

/// The first answer to an order, a cancel, a replacement or an amendment.
#[derive(Debug)]
pub struct Authorized {
    /// The term in which it was authorised. It may be sent only while this node leads in that term.
    pub term: u64,
    pub answer: OrderAnswer,
    pub unanswered: Unanswered,
}

/// Delays a planned hand-over for as long as it exists. The controller keeps it until the log has the
/// exchange's answer.
#[derive(Debug)]
pub struct Unanswered {
    _receiver: watch::Receiver<()>,
}

/// Returns the exchange's time for an account, in milliseconds since 1970; `None` until it was measured.
pub type ExchangeTime = Arc<dyn Fn(&AccountId) -> Option<i64> + Send + Sync>;

/// The controller that receives authorised orders, if one is registered.
#[derive(Default)]
pub(crate) struct OrderSink {
    controller: OnceLock<(mpsc::Sender<Authorized>, ExchangeTime)>,
    /// Has a receiver for each [`Unanswered`].
    unanswered: watch::Sender<()>,
}

impl OrderSink {
    /// Registers the controller and returns its channel of authorised orders.
    ///
    /// # Panics
    ///
    /// If a controller is registered already: every order would be sent twice.
    pub(crate) fn register(&self, time: ExchangeTime) -> mpsc::Receiver<Authorized> {
        let (sender, receiver) = mpsc::channel(AUTHORIZED_WAITING_MAX);
        let is_first = self.controller.set((sender, time)).is_ok();
        assert!(is_first, "two controllers of one node would send every order twice");
        receiver
    }

    /// Returns the exchange's time for an account; `None` without a controller, or until it was measured.
    pub(crate) fn exchange_ms(&self, account: &AccountId) -> Option<i64> {
        self.controller.get().and_then(|(_, time)| time(account))
    }

    /// Waits until the log has the exchange's answer to every order that was passed to the controller.
    pub(crate) async fn all_answered(&self) {
        self.unanswered.closed().await;
    }

    /// Passes authorised orders to the controller, in the order of the log. `term` is the one in which this
    /// process proposed the entry.
    pub(crate) async fn pass_on(&self, term: u64, outcomes: &[Outcome]) {
        let Some((sender, _)) = self.controller.get() else { return };

        for Outcome { made, repeated, answer } in outcomes {
            // `made` is the log position at which the command first ran. Only the first answer starts a
            // request, and only in the term of its proposal. Anything else may have been sent.
            let is_repeated = *repeated && !planted::is_active(Bug::RepeatedAnswerSent);
            if is_repeated || made.term != term {
                continue;
            }

            // A transaction has one answer for each of its actions.
            let answers =
                if let Answer::All(answers) = answer { answers } else { std::slice::from_ref(answer) };
            for answer in answers {
                if let Answer::Order(answer) = answer
                    && is_to_be_sent(answer)
                {
                    let unanswered = Unanswered { _receiver: self.unanswered.subscribe() };
                    // Without a receiver the node is stopping: the next leader finds the order.
                    let _ = sender.send(Authorized { term, answer: (**answer).clone(), unanswered }).await;
                }
            }
        }
    }
}

/// Returns whether the answer authorises a request to the exchange.
fn is_to_be_sent(answer: &OrderAnswer) -> bool {
    matches!(
        answer,
        OrderAnswer::Authorized { .. }
            | OrderAnswer::Canceling { .. }
            | OrderAnswer::Replacing { .. }
            | OrderAnswer::Amending { .. }
    )
}
