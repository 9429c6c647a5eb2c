//! The reports of a holder. They show operators the condition of its bot, and their answers bring a request
//! to hand the lease over.

use tokio::time::{Instant, sleep_until, timeout};

use super::no_answer;
use crate::failover::{Hedge, Nodes};
use crate::limits::{REPORT_HEDGE_AFTER, REPORT_INTERVAL, REPORT_TIMEOUT};
use crate::{Client, Error, LeaseGuard, v1};

impl Client {
    /// Reports the condition of a holder's bot, and waits 2 s for a request to hand the lease over. Call it
    /// in a loop for as long as you hold the lease. A guard [with a
    /// watchdog](crate::LeaseOptions::with_watchdog) does that by itself.
    ///
    /// A failure takes the same 2 s, so the loop needs no pause.
    pub async fn report_holder(
        &self,
        lease: &LeaseGuard,
        report: v1::HolderReport,
    ) -> Result<v1::ReportHolderResponse, Error> {
        send(&self.lease_nodes, lease.name(), lease.token(), report).await
    }
}

/// Sends one report, and returns the answer. A node holds that back for [`REPORT_INTERVAL`], unless a
/// hand-over is requested or the bot hangs.
pub(super) async fn send(
    nodes: &Nodes,
    lease: &str,
    token: u64,
    report: v1::HolderReport,
) -> Result<v1::ReportHolderResponse, Error> {
    let next_at = Instant::now() + REPORT_INTERVAL;
    let request = &v1::ReportHolderRequest { name: lease.into(), token, report: Some(report) };

    let call = |node| async move { Client::leases(node).report_holder(request.clone()).await };
    let asking = nodes.hedged(Hedge::AnyNode { pause: REPORT_HEDGE_AFTER }, call);
    let answer = timeout(REPORT_TIMEOUT, asking).await.unwrap_or_else(|_| Err(no_answer()));

    // A failure can return at once, and callers report in a loop without a pause.
    if answer.is_err() {
        sleep_until(next_at).await;
    }
    answer
}
