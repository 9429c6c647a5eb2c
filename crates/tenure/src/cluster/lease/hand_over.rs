//! `tenure lease hand-over`: asks the holder of a lease to give way, and waits for the next one.

use std::time::Duration;

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::Format;
use tenure_client::{Client, Error, request_id};
use tokio::time::timeout;
use wire::v1;

use crate::args::Why;
use crate::command::confirmed;

#[derive(clap::Args, Debug)]
pub struct HandOver {
    /// Name of the lease.
    name: String,
    /// Wait at most this long for the next holder.
    #[arg(long, value_parser = humantime::parse_duration, default_value = "60s")]
    wait: Duration,
    #[command(flatten)]
    why: Why,
}

pub(super) async fn run(
    client: &Client,
    HandOver { name, wait, why }: HandOver,
    format: Format,
) -> Result<()> {
    let question = format!("Stop the bot that holds {name}, so that its standby takes over?");
    let reason = Some(confirmed(client, why, &question).await?);

    // A late copy would stop the next holder, so the request goes to one node at a time.
    let request = &v1::HandOverRequest { name: name.clone(), reason, request_id: request_id() };
    let ask = |node| async move { Client::leases(node).hand_over(request.clone()).await };
    let asked = client.call_repeatable(ask).await?.lease.unwrap_or_default();

    let Ok(next) = timeout(wait, next_grant(client, &asked)).await else {
        let wait = humantime::format_duration(wait);
        let message =
            format!("{} was asked to give way, but {name} has no new holder after {wait}", asked.holder());
        return Err(Failure::new(
            Exit::Unknown,
            "OUTCOME_UNKNOWN",
            message,
            &format!("tenure lease get {name}"),
        )
        .into());
    };
    Ok(super::print(format, &super::view(next?))?)
}

/// Waits until the lease is granted under a greater token than that of `asked`.
async fn next_grant(client: &Client, asked: &v1::Lease) -> Result<v1::Lease, Error> {
    let mut changes = client.watch_lease(&asked.name).await?;
    loop {
        let lease = changes.message().await?;
        if lease.token > asked.token {
            return Ok(lease);
        }
    }
}
