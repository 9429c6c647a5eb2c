//! The example desk, with which a new local cluster can trade at the simulated exchange.

use anyhow::Result;
use cli_common::audit::audit_reason;
use cli_common::requests::show_desk;
use tenure_client::{Client, request_id};
use tenure_json::desk::Desk;
use wire::v1;

/// An annotated example with every key, which works with the exchange of `tenure dev`.
pub const EXAMPLE: &str = include_str!("../../../cluster/desk.toml");

/// Applies the example to a new cluster. Keeps a desk that exists.
pub async fn set_up_example(client: &Client) -> Result<()> {
    let current = show_desk(client).await?;
    let is_new = current.configuration.as_ref().is_none_or(|desk| desk.accounts.is_empty());
    if !is_new {
        return Ok(());
    }
    let request = v1::ApplyRequest {
        configuration: Some(example().into()),
        dry_run: false,
        reason: Some(audit_reason("example of tenure dev".into())),
        request_id: request_id(),
        expected: Some(current.revision),
    };
    client.call(|c| async { Client::config(c).apply(request.clone()).await }).await?;
    Ok(())
}

pub fn example() -> Desk {
    toml::from_str(EXAMPLE).expect("a test parses it")
}
