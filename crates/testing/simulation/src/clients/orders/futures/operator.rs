//! Operator of a futures run: configures the desk, ends the restriction after a liquidation, and flattens the
//! account.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep};
use wire::v1;

use super::FuturesLoad;
use super::configuration::configuration;
use super::reads::{self, FLATTENED_WITHIN, is_of_forced_order};
use crate::clients::orders::caller::Caller;
use crate::clients::orders::desk;
use crate::clients::orders::desk::commands::{self, KillSwitch};
use crate::clients::orders::operator::to_wire;
use crate::judge::orders::record::{CallOutcome, Subject};

/// Pause between two actions in milliseconds.
const PAUSE_MS: Range<u64> = 1_000..4_000;

/// A plan with flattens has one in this many actions.
const FLATTEN_ONE_IN: u32 = 8;

/// Longest time for which the operator watches a flatten under faults. Nothing is traded until then.
const WATCH_TIMEOUT: Duration = Duration::from_secs(6);

/// Pause between two queries for the progress.
const POLL_PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Operator {
    load: Arc<FuturesLoad>,
    caller: Caller,
    random: StdRng,
}

impl Operator {
    pub(super) fn new(load: Arc<FuturesLoad>, mut random: StdRng) -> Self {
        let caller = load.caller(StdRng::seed_from_u64(random.random()));
        Self { load, caller, random }
    }

    pub(super) async fn configure(&mut self) {
        let apply = commands::apply(configuration(&self.load.plan), self.caller.request_id());
        self.caller.call_until_answered(apply).await;
    }

    /// Accepts findings until the faults end at `healed`. Now and then it begins a flatten, watches it, and
    /// releases its kill switch, whether it has finished or not.
    pub(super) async fn work(&mut self, healed: Instant) {
        while Instant::now() < healed {
            sleep(Duration::from_millis(self.random.random_range(PAUSE_MS))).await;
            self.accept_forced_orders().await;

            if self.load.plan.has_flattens && self.random.random_ratio(1, FLATTEN_ONE_IN) {
                self.switch(true).await;
                let _ = self.watch_flatten(WATCH_TIMEOUT).await;
                self.switch(false).await;
            }
        }
    }

    /// Flattens the account after the faults have ended.
    pub(super) async fn flatten_for_good(&mut self) {
        self.switch(true).await;
        if let Err(progress) = self.watch_flatten(FLATTENED_WITHIN).await {
            self.load.record.lock().unfinished_flatten = Some(format!("{progress:?}"));
        }
    }

    /// Accepts the findings of liquidations. Any other finding stays for the checkers: the exchange of a run
    /// hides nothing.
    async fn accept_forced_orders(&mut self) {
        let (_, CallOutcome::Answer { value, .. }) = self.caller.call(desk::reads::balances()).await else {
            return;
        };

        for finding in value.findings.into_iter().filter(is_of_forced_order) {
            let accept = commands::accept_finding(finding.id, self.caller.request_id());
            self.caller.call(accept).await;
        }
    }

    /// Begins a flatten of everything, or releases its kill switch.
    async fn switch(&mut self, engaged: bool) {
        let action = if engaged { KillSwitch::Flatten } else { KillSwitch::Release };
        let switch = commands::set_kill_switch(to_wire(&Subject::All), action, self.caller.request_id());
        self.caller.call_until_answered(switch).await;
        tracing::info!(engaged, "the operator has switched the flatten");
    }

    /// Waits until the flatten has finished without a residual position, and records the exchange's ledger.
    /// Returns the last progress otherwise.
    async fn watch_flatten(&mut self, timeout: Duration) -> Result<(), Option<v1::MassCancel>> {
        let deadline = Instant::now() + timeout;

        loop {
            sleep(POLL_PAUSE).await;
            let progress = self.progress().await;
            if progress.as_ref().is_some_and(has_closed_everything) {
                break;
            }
            if Instant::now() > deadline {
                return Err(progress);
            }
        }

        // A late copy of an earlier release would let the bots trade again, so the switch must outlast the
        // read.
        let ledger = reads::ledger().await;
        if self.progress().await.as_ref().is_some_and(has_closed_everything) {
            self.load.record.lock().flattens.push(ledger);
        }
        Ok(())
    }

    async fn progress(&mut self) -> Option<v1::MassCancel> {
        let (_, got) = self.caller.call(desk::reads::switches()).await;
        got.answer()?.kill_switches.first()?.mass_cancel.clone()
    }
}

fn has_closed_everything(progress: &v1::MassCancel) -> bool {
    let has_ended = |flatten: &v1::Flatten| flatten.pending_accounts.is_empty() && flatten.rests.is_empty();
    progress.stage == "canceled" && progress.flatten.as_ref().is_some_and(has_ended)
}
