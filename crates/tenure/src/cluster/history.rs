//! `tenure history`: every change of leader, with the duration of each phase of the failover.
//!
//! If no node answers, or the audit history cannot be read, it fails and prints nothing.

use std::time::Duration;

use anyhow::Result;
use cli_common::output::{Format, Table, or_dash, rfc3339};
use node::host::wall_ms;
use serde::Serialize;
use tenure_client::Client;
use wire::v1;

use crate::access::audits::{self, Reconciled};

#[derive(Serialize)]
struct Change {
    term: u64,
    from: Option<u64>,
    to: u64,
    cause: &'static str,
    detected_ms: u64,
    elected_ms: u64,
    applied_ms: u64,
    reconciled_ms: u64,
    active_ms: u64,
    total_ms: u64,
    at: String,
    /// The gateway accounts, and when each took orders again.
    accounts: Vec<Reconciled>,
}

impl Change {
    /// A `Tenure` is the record of one change of leader. `reconciled` has the latest first.
    fn new(tenure: v1::Tenure, reconciled: &[Reconciled]) -> Self {
        let cause = match tenure.cause() {
            v1::Cause::Start | v1::Cause::Unspecified => "start",
            v1::Cause::Crash => "crash",
            v1::Cause::Timeout => "timeout",
            v1::Cause::Transfer => "transfer",
            v1::Cause::Drain => "drain",
        };
        Self {
            term: tenure.term,
            from: tenure.from,
            to: tenure.to,
            cause,
            detected_ms: tenure.detected_ms,
            elected_ms: tenure.elected_ms,
            applied_ms: tenure.applied_ms,
            reconciled_ms: tenure.reconciled_ms,
            active_ms: tenure.active_ms,
            // Every phase counts from the old leader's last sign of life, so the last one is also the total.
            total_ms: tenure.active_ms,
            at: rfc3339(tenure.at_unix_ms),
            accounts: reconciled
                .iter()
                .rev()
                .filter(|account| account.term == tenure.term)
                .cloned()
                .collect(),
        }
    }
}

pub async fn run(client: &Client, since: Duration, format: Format) -> Result<()> {
    let since_unix_ms = wall_ms().saturating_sub(i64::try_from(since.as_millis()).unwrap_or(i64::MAX));
    let request = v1::HistoryRequest { since_unix_ms };
    let response = client.call(|c| async { Client::cluster(c).history(request).await }).await?;

    let first_term = response.tenures.first().map(|tenure| tenure.term);
    let reconciled = match first_term {
        Some(term) => audits::reconciled(client, term).await?,
        None => Vec::new(),
    };

    let changes: Vec<Change> =
        response.tenures.into_iter().map(|tenure| Change::new(tenure, &reconciled)).collect();
    Ok(format.many(&changes, table)?)
}

fn table(changes: &[Change]) -> Table {
    let head = [
        "at",
        "term",
        "from",
        "to",
        "cause",
        "detected_ms",
        "elected_ms",
        "applied_ms",
        "active_ms",
        "accounts open",
    ];
    // A cluster that serves only leases has no accounts to open.
    let columns = head.len() - usize::from(changes.iter().all(|change| change.accounts.is_empty()));

    let mut table = Table::with_head(&head[..columns]);
    for change in changes {
        let accounts = change.accounts.iter().map(|account| format!("{} at {}", account.account, account.at));
        let accounts = accounts.collect::<Vec<_>>().join(", ");
        let cells = [
            change.at.clone(),
            change.term.to_string(),
            or_dash(change.from),
            change.to.to_string(),
            change.cause.into(),
            change.detected_ms.to_string(),
            change.elected_ms.to_string(),
            change.applied_ms.to_string(),
            change.active_ms.to_string(),
            or_dash((!accounts.is_empty()).then_some(accounts)),
        ];
        table.row(cells.into_iter().take(columns));
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_time_has_a_text() {
        assert_eq!(rfc3339(i64::MIN), "1970-01-01T00:00:00.000Z");
        assert_eq!(rfc3339(i64::MAX), "9999-12-31T23:59:59.999Z");
    }
}
