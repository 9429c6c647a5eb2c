//! `tenure lease hand-over`: asks the holder of a lease to give way, and waits until the next one works.

use std::time::Duration;

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::Format;
use lease_exec::Succession;
use tenure_client::{Client, request_id};
use tokio::time::{Instant, timeout_at};
use wire::v1;

use crate::args::Why;
use crate::command::confirmed;

#[derive(clap::Args, Debug)]
pub struct HandOver {
    /// Name of the lease.
    name: String,
    /// Wait at most this long for the next holder to work.
    #[arg(long, value_parser = humantime::parse_duration, default_value = "5m")]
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

    let mut succession = Succession::watch(client, &name).await?;

    // A late copy would stop the next holder, so the request goes to one node at a time.
    let request = &v1::HandOverRequest { name: name.clone(), reason, request_id: request_id() };
    let ask = |node| async move { Client::leases(node).hand_over(request.clone()).await };
    let asked = client.call_repeatable(ask).await?.lease.unwrap_or_default();

    let deadline = Instant::now() + wait;
    let next = format!("tenure lease get {name}");
    let unknown = |what: String| {
        let message = format!("{what} after {}", humantime::format_duration(wait));
        Failure::new(Exit::Unknown, "OUTCOME_UNKNOWN", message, &next)
    };

    let grant = timeout_at(deadline, succession.next_grant(asked.token())).await.map_err(|_| {
        unknown(format!("{} was asked to give way, but {name} has no new holder", asked.holder()))
    })??;
    let successor = grant.holder();
    let working = timeout_at(deadline, succession.await_work(&grant))
        .await
        .map_err(|_| unknown(format!("{successor} holds {name}, but its bot does not work yet")))??;

    let Some(lease) = working else {
        let message =
            format!("{successor} has got {name}, but has ended before its bot worked; read its log");
        return Err(Failure::new(Exit::Error, "SUCCESSOR_FAILED", message, &next).into());
    };
    Ok(super::print(format, &super::view(lease))?)
}
