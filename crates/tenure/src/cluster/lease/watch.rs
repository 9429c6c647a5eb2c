//! `tenure lease watch`: prints one line for each change, until it is interrupted.

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, or_dash};
use serde::Serialize;
use tenure_client::{Client, Error};
use tenure_json::lease::View;
use wire::v1;

use super::{report_outage, view};

#[derive(clap::Args, Debug)]
pub struct Watch {
    /// Name of the lease. After the failure of a node, its watch goes on with the present holder.
    #[arg(required_unless_present = "prefix", conflicts_with = "prefix")]
    name: Option<String>,
    /// Show every change of holder of the leases whose names begin with this. Fails if it would miss one.
    #[arg(long)]
    prefix: Option<String>,
    /// Begin after this sequence number, such as that of the last line of an earlier watch.
    #[arg(long, value_name = "SERIAL", requires = "prefix", conflicts_with = "name")]
    after: Option<u64>,
}

#[derive(Serialize)]
struct Change {
    serial: u64,
    name: String,
    holder: Option<String>,
    token: Option<u64>,
}

pub(super) async fn run(client: &Client, Watch { name, prefix, after }: Watch, format: Format) -> Result<()> {
    // A stream is one document a line, with `json` too.
    let format = if format == Format::Json { Format::Jsonl } else { format };
    match name {
        Some(name) => watch_lease(client, &name, format).await,
        None => watch_holders(client, &prefix.unwrap_or_default(), after, format).await,
    }
}

async fn watch_lease(client: &Client, name: &str, format: Format) -> Result<()> {
    let mut changes = client.watch_lease(name).await?;
    changes.on_outage(report_outage);
    loop {
        let cells = |lease: &View| {
            [
                lease.name.clone(),
                or_free(lease.holder.as_ref()),
                or_dash(lease.token),
                or_dash(lease.remaining_ms),
            ]
        };
        format.many(&[view(changes.message().await?)], |leases| lines(leases.iter().map(cells)))?;
    }
}

async fn watch_holders(client: &Client, prefix: &str, after: Option<u64>, format: Format) -> Result<()> {
    let explain = |error: Error| match Failure::from(error) {
        missed if missed.exit == Exit::NotFound => Failure {
            next: "run the command again without --after, and then `tenure lease list`".into(),
            ..missed
        },
        failure => failure,
    };

    let mut changes = client.watch_holders(prefix, after).await.map_err(explain)?;
    changes.on_outage(report_outage);
    loop {
        let v1::HolderChange { serial, name, holder, token } = changes.message().await.map_err(explain)?;
        let cells = |change: &Change| {
            [
                change.serial.to_string(),
                change.name.clone(),
                or_free(change.holder.as_ref()),
                or_dash(change.token),
            ]
        };
        format.many(&[Change { serial, name, holder, token }], |changes| lines(changes.iter().map(cells)))?;
    }
}

fn or_free(holder: Option<&String>) -> String {
    holder.cloned().unwrap_or_else(|| "(free)".into())
}

/// Returns a table without a head.
fn lines(rows: impl Iterator<Item = [String; 4]>) -> Table {
    let mut table = Table::default();
    for row in rows {
        table.row(row);
    }
    table
}
