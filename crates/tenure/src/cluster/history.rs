//! `tenure history`: every change of leader, with the duration of each phase of the failover.
//!
//! If no node answers, or the audit history cannot be read, it fails and prints nothing.

use std::time::Duration;

use anyhow::Result;
use cli_common::output::{Format, Table, or_dash};
use node::host::wall_ms;
use serde::Serialize;
use tenure_client::Client;
use tenure_json::member::LeaderChange;
use wire::v1;

use crate::access::audits::{self, Reconciled};

#[derive(Serialize)]
struct Change {
    #[serde(flatten)]
    leader: LeaderChange,
    /// The gateway accounts, and when each took orders again.
    accounts: Vec<Reconciled>,
}

impl Change {
    /// A `Tenure` is the record of one change of leader. `reconciled` has the latest first.
    fn new(tenure: v1::Tenure, reconciled: &[Reconciled]) -> Self {
        let accounts = reconciled.iter().rev().filter(|account| account.term == tenure.term);
        Self { accounts: accounts.cloned().collect(), leader: tenure.into() }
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
    for Change { leader, accounts } in changes {
        let accounts = accounts.iter().map(|account| format!("{} at {}", account.account, account.at));
        let accounts = accounts.collect::<Vec<_>>().join(", ");
        let cells = [
            or_dash(leader.at.as_ref()),
            leader.term.to_string(),
            or_dash(leader.from),
            leader.to.to_string(),
            leader.cause.clone(),
            leader.detected_ms.to_string(),
            leader.elected_ms.to_string(),
            leader.applied_ms.to_string(),
            leader.active_ms.to_string(),
            or_dash((!accounts.is_empty()).then_some(accounts)),
        ];
        table.row(cells.into_iter().take(columns));
    }
    table
}
