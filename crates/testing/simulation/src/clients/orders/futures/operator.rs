//! Operator of a futures run: configures the desk, ends the restriction after a liquidation, and flattens the
//! account.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep};
use wire::v1;
use wire::v1::account_service_client::AccountServiceClient;
use wire::v1::config_service_client::ConfigServiceClient;

use super::FuturesDesk;
use super::configuration::configuration;
use super::reads::{self, FLATTENED_WITHIN, is_of_forced_order};
use crate::clients::orders::caller::Caller;
use crate::clients::orders::operator::{reason, to_wire};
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
    desk: Arc<FuturesDesk>,
    caller: Caller,
    random: StdRng,
}

impl Operator {
    pub(super) fn new(desk: Arc<FuturesDesk>, mut random: StdRng) -> Self {
        let caller = desk.caller(StdRng::seed_from_u64(random.random()));
        Self { desk, caller, random }
    }

    pub(super) async fn configure(&mut self) {
        let request = v1::ApplyRequest {
            configuration: Some(configuration(&self.desk.plan)),
            reason: reason(),
            request_id: self.caller.request_id().into(),
            ..v1::ApplyRequest::default()
        };
        let apply = async |channel| ConfigServiceClient::new(channel).apply(request.clone()).await;
        self.caller.call_until_answered(apply).await;
    }

    /// Accepts findings until the faults end at `healed`. Now and then it begins a flatten, watches it, and
    /// releases its kill switch, whether it has finished or not.
    pub(super) async fn work(&mut self, healed: Instant) {
        while Instant::now() < healed {
            sleep(Duration::from_millis(self.random.random_range(PAUSE_MS))).await;
            self.accept_forced_orders().await;

            if self.desk.plan.has_flattens && self.random.random_ratio(1, FLATTEN_ONE_IN) {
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
            self.desk.record.lock().unfinished_flatten = Some(format!("{progress:?}"));
        }
    }

    /// Accepts the findings of liquidations. Any other finding stays for the checkers: the exchange of a run
    /// hides nothing.
    async fn accept_forced_orders(&mut self) {
        let list =
            async |channel| AccountServiceClient::new(channel).balances(v1::BalancesRequest::default()).await;
        let (_, CallOutcome::Answer { value, .. }) = self.caller.call(list).await else { return };

        for finding in value.findings.into_iter().filter(is_of_forced_order) {
            let request_id = self.caller.request_id().into();
            let request = v1::AcceptFindingRequest { id: finding.id, reason: reason(), request_id };
            let accept =
                async |channel| AccountServiceClient::new(channel).accept_finding(request.clone()).await;
            self.caller.call(accept).await;
        }
    }

    /// Begins a flatten of everything, or releases its kill switch.
    async fn switch(&mut self, engaged: bool) {
        let request = v1::SetKillSwitchRequest {
            subject: Some(to_wire(&Subject::All)),
            engaged,
            flatten: engaged,
            reason: reason(),
            request_id: self.caller.request_id().into(),
            ..v1::SetKillSwitchRequest::default()
        };
        let switch = async |channel| ConfigServiceClient::new(channel).set_kill_switch(request.clone()).await;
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
            self.desk.record.lock().flattens.push(ledger);
        }
        Ok(())
    }

    async fn progress(&mut self) -> Option<v1::MassCancel> {
        let switches =
            async |channel| ConfigServiceClient::new(channel).switches(v1::SwitchesRequest {}).await;
        let (_, got) = self.caller.call(switches).await;
        got.answer()?.kill_switches.first()?.mass_cancel.clone()
    }
}

fn has_closed_everything(progress: &v1::MassCancel) -> bool {
    let has_ended = |flatten: &v1::Flatten| flatten.pending_accounts.is_empty() && flatten.rests.is_empty();
    progress.stage == "canceled" && progress.flatten.as_ref().is_some_and(has_ended)
}
