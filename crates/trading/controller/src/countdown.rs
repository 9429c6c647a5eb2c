//! Keeps the countdown from canceling a futures account's orders while the cluster has a leader.
//!
//! The leader renews the countdown for each symbol that a strategy of the account owns. Each renewal follows
//! a quorum round, so a leader that is cut off from the cluster cannot keep the orders alive. A new leader
//! renews at once, so a failover cancels nothing.
//!
//! The log does not show whether a leader has ended a countdown that has left the desk. So every node notes
//! until when each can still run, and a new leader ends those once more.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use domain::Symbol;
use domain::limits::COUNTDOWN_RENEWALS;
use futures_util::{StreamExt, stream};
use tokio::time::{Instant, sleep};
use venue::{Outcome, ReadKind};

use crate::account::AccountHandle;
use crate::budget::Priority;
use crate::controller::Controller;
use crate::limits::{COUNTDOWN_NOTE_INTERVAL, COUNTDOWN_REQUESTS_MAX, RETRY_PAUSE_MAX, ROUND_PAUSE};

/// Countdowns of an account, as the desk wants them or as the exchange has them.
#[derive(Clone, Default, PartialEq)]
struct Countdowns {
    span: Duration,
    symbols: BTreeSet<Symbol>,
}

/// The loop that renews the countdowns of one account in one term.
pub(crate) struct CountdownKeeper<'a> {
    pub(crate) controller: &'a Controller,
    pub(crate) handle: &'a AccountHandle,
    pub(crate) term: u64,
}

impl CountdownKeeper<'_> {
    /// Keeps the countdowns at the exchange as the desk wants them. Never returns.
    pub(crate) async fn run(self) {
        // `running` is the state that the exchange should have, and `due` has the symbols that still need a
        // request for it.
        let mut running = Countdowns::default();
        let mut due = inherited_countdowns(self.handle);
        let mut renewed_at = Instant::now();
        let mut retry_at = Instant::now();
        loop {
            sleep(ROUND_PAUSE).await;

            // Until the take-over has confirmed the key, a countdown could cancel the orders of another
            // account. The end of one needs only the exchange's clock.
            let wanted = self.controller.wanted_countdowns(self.handle);
            let may_end = wanted.symbols.is_empty() && self.handle.exchange().is_clock_measured(self.term);
            if !may_end && !self.handle.is_taken_over(self.term) {
                continue;
            }

            // The symbols of the old state become due too: a countdown that is no longer wanted must be
            // ended, or it would run out and cancel their orders.
            if wanted != running || renewed_at.elapsed() >= wanted.span / COUNTDOWN_RENEWALS as u32 {
                due.extend(running.symbols.union(&wanted.symbols).cloned());
                running = wanted;
                renewed_at = Instant::now();
            }

            if !due.is_empty() && Instant::now() >= retry_at {
                let failure = self.renew_countdowns(&running, &mut due).await.err();
                if let Some(error) = &failure {
                    tracing::warn!(account = %self.handle.account, error, "cannot renew the countdown");
                    retry_at = Instant::now() + RETRY_PAUSE_MAX;
                }
                self.handle.faults.lock().countdown = failure;
            }
        }
    }

    /// Renews the countdowns of the `due` symbols, or ends those that are not `wanted`. A symbol stays due if
    /// its request fails.
    async fn renew_countdowns(&self, wanted: &Countdowns, due: &mut BTreeSet<Symbol>) -> Result<(), String> {
        // The linearizable read is the quorum round: it fails at a leader that is cut off.
        self.controller.0.replica.read().await.map_err(|error| error.to_string())?;

        let mut requests = Vec::new();
        for symbol in due.clone() {
            let span = if wanted.symbols.contains(&symbol) { wanted.span } else { Duration::ZERO };
            requests.push(async move { (self.set_countdown(&symbol, span).await, symbol) });
        }

        let mut result = Ok(());
        let mut answers = stream::iter(requests).buffered(COUNTDOWN_REQUESTS_MAX);
        while let Some((answer, symbol)) = answers.next().await {
            match answer {
                Ok(()) => _ = due.remove(&symbol),
                Err(error) => result = Err(format!("{symbol}: {error}")),
            }
        }
        result
    }

    /// Sends the request that sets the countdown of one symbol. A `span` of zero ends it.
    async fn set_countdown(&self, symbol: &Symbol, span: Duration) -> Result<(), String> {
        // It gets the greatest share of the rate limit: every order of the symbol depends on it.
        let Some(_reservation) = self.handle.exchange().reserve(&[ReadKind::Countdown], Priority::TakeOver)
        else {
            return Err("the exchange's rate limit has no room".into());
        };

        let gate = || self.controller.check_leadership(self.term);
        match self.handle.adapter.set_countdown(symbol, span, &gate).await.outcome {
            Outcome::Accepted(_) => Ok(()),
            Outcome::NotSent(reason) => Err(reason.0),
            Outcome::Refused(rejection) => Err(format!("{}: {}", rejection.code, rejection.message)),
            Outcome::Unknown(cause) => Err(format!("no answer ({cause})")),
        }
    }
}

impl Controller {
    /// Notes until when the countdown of each symbol can run at the exchange, whichever node leads. Never
    /// returns.
    pub(crate) async fn note_countdowns(self, handle: Arc<AccountHandle>) {
        loop {
            let Countdowns { span, symbols } = self.wanted_countdowns(&handle);
            let ends_at = Instant::now() + COUNTDOWN_NOTE_INTERVAL + span;
            for symbol in symbols {
                // After the desk has shortened the span, the longer countdown can still run.
                let mut countdowns = handle.countdowns.lock();
                let noted = countdowns.entry(symbol).or_insert(ends_at);
                *noted = ends_at.max(*noted);
            }
            sleep(COUNTDOWN_NOTE_INTERVAL).await;
        }
    }

    /// Returns the countdowns that the desk wants for an account; none unless it is a gateway account with
    /// `countdown_ms`.
    fn wanted_countdowns(&self, handle: &AccountHandle) -> Countdowns {
        let configuration = self.0.replica.local().trading().configuration.clone();
        let span_ms =
            configuration.account(&handle.account).and_then(|account| account.futures.as_ref()?.countdown_ms);
        match span_ms {
            Some(span_ms) if self.sends_for(handle) => Countdowns {
                span: Duration::from_millis(span_ms),
                symbols: configuration.owned_symbols(&handle.account).cloned().collect(),
            },
            _ => Countdowns::default(),
        }
    }
}

/// Returns the symbols in which the countdown of an earlier leader can still run.
fn inherited_countdowns(handle: &AccountHandle) -> BTreeSet<Symbol> {
    let mut countdowns = handle.countdowns.lock();
    countdowns.retain(|_, ends_at| *ends_at > Instant::now());
    countdowns.keys().cloned().collect()
}
