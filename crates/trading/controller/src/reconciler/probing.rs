//! Reads a watched account for the sake of its own circuit breaker: to end a pause as soon as an outage has
//! ended, and at a bridge also to open it before a bot has to fail.
//!
//! Only an answer of the exchange may count as a failure. The bots have other connections, so a lost route or
//! a dead bridge at this node must never refuse their orders. Other adapters do not tell the two apart, so
//! their failures count for nothing.

use domain::orders::report::Text;
use domain::trading::Phase;
use domain::trading::command::TradingAction;
use tokio::time::sleep;
use venue::{ReadKind, Signal};

use super::Reconciler;
use crate::limits::{POLL_INTERVAL, POLL_LOAD_PERCENT};

impl Reconciler<'_> {
    /// Probes while there is a doubt about the exchange. Never returns.
    pub(super) async fn keep_probing(&self) {
        let exchange = self.handle.exchange();

        // The last leader may have seen an outage.
        let mut were_failing = self.breaker_phase().is_some();
        loop {
            let accounts = self.controller.accounts_at(exchange).len();
            let interval = exchange.shortest_interval(&[ReadKind::Holdings], accounts, POLL_LOAD_PERCENT);
            sleep(interval.max(POLL_INTERVAL)).await;

            if !self.is_exchange_in_doubt() {
                were_failing = false;
                continue;
            }

            let answer = self.handle.adapter.holdings().await;
            match &answer {
                Ok(_) if were_failing && self.breaker_phase().is_some() => self.record_reads(None).await,
                Err(error) if error.signal == Signal::Failing && self.counts_failures() => {
                    self.record_reads(Some(Text::new(&error.message))).await;
                }
                _ => {}
            }
            were_failing = answer.is_err();
        }
    }

    fn is_exchange_in_doubt(&self) -> bool {
        let has_fault = self.handle.faults.lock().comparison.is_some();
        let is_failing = has_fault || self.handle.exchange().reachability.is_lost();
        self.breaker_phase().is_some() || (is_failing && self.handle.is_bridged())
    }

    /// Returns whether a failure would change the breaker. An outage must not fill the log.
    fn counts_failures(&self) -> bool {
        self.handle.is_bridged() && self.breaker_phase() != Some(Phase::Open)
    }

    /// Returns the phase of the account's breaker; `None` if it is closed and counts no failure.
    fn breaker_phase(&self) -> Option<Phase> {
        self.state().trading().controls().direct_breaker(&self.handle.account).map(|breaker| breaker.phase)
    }

    /// Proposes the result once. Without it the pause merely lasts its time.
    async fn record_reads(&self, failure: Option<Text>) {
        let action = TradingAction::RecordReads { account: self.handle.account.clone(), failure };
        self.controller.propose_trading(vec![action]).await;
    }
}
