//! End of the load on the gateway account: waits until the cluster has found out the outcome of every order
//! by itself. Nobody reports to it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::caller::Caller;
use super::final_reads::listing_of_all;
use super::{SpotLoad, convert, exchange};
use crate::clock::now_ns;
use crate::judge::orders::is_settled;

/// Timeout for resolving all outcomes after the failures of the exchange have ended.
pub(crate) const RESOLVED_WITHIN: Duration = Duration::from_secs(60);

/// Interval between two comparisons of the log and the exchange.
pub(super) const PAUSE: Duration = Duration::from_secs(1);

/// Ends the failures of the exchange and waits until the log shows every order as the exchange has it, or
/// until the timeout.
pub(super) async fn settle(load: &Arc<SpotLoad>, caller: &mut Caller) {
    while exchange::control("DELETE", "/faults", "").await.is_none() {}
    let end_ns = now_ns() + RESOLVED_WITHIN.as_nanos() as u64;
    while now_ns() < end_ns {
        if let Some(ledger) = exchange::control("GET", "/ledger", "").await {
            let (ledger, _) = convert::ledger(&ledger);
            if is_settled(&ledger, &load.resolvable(listing_of_all(caller).await), &load.terms()) {
                return;
            }
        }
        sleep(PAUSE).await;
    }
}
