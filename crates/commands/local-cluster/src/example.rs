//! The example desks, with which a new local cluster can trade at the simulated exchange.

use anyhow::Result;
use cli_common::audit::audit_reason;
use cli_common::requests::show_desk;
use tenure_client::{Client, request_id};
use tenure_json::desk::Desk;
use wire::v1;

/// An annotated example with every key of Spot, which works with the exchange of `tenure dev`.
pub const EXAMPLE: &str = include_str!("../../../../cluster/desk.toml");

/// The same for futures: one venue, one account and one strategy.
pub const FUTURES_EXAMPLE: &str = include_str!("../../../../cluster/desk-futures.toml");

/// The same for an account that is watched through a bridge.
pub const BRIDGE_EXAMPLE: &str = include_str!("../../../../cluster/desk-bridge.toml");

/// Applies the example to a new cluster. Keeps a desk that exists.
pub async fn set_up_example(client: &Client) -> Result<()> {
    let current = show_desk(client).await?;
    let is_new = current.configuration.as_ref().is_none_or(|desk| desk.accounts.is_empty());
    if !is_new {
        return Ok(());
    }
    apply(client, example().into(), current.revision).await
}

/// Adds a further example to the desk, unless the desk has its account.
pub async fn add_example(client: &Client, example: &str) -> Result<()> {
    let current = show_desk(client).await?;
    match with_example(current.configuration.unwrap_or_default(), example) {
        Some(desk) => apply(client, desk, current.revision).await,
        None => Ok(()),
    }
}

pub fn example() -> Desk {
    Desk::from_toml(EXAMPLE).expect("a test parses it")
}

/// Returns the desk with the records of an example that it lacks; `None` if it has the account.
fn with_example(mut desk: v1::Configuration, example: &str) -> Option<v1::Configuration> {
    let example = Desk::from_toml(example).expect("a test parses it");
    let v1::Configuration { mut venues, mut accounts, mut strategies, .. } = example.into();

    accounts.retain(|new| desk.accounts.iter().all(|account| account.id != new.id));
    if accounts.is_empty() {
        return None;
    }
    venues.retain(|new| desk.venues.iter().all(|venue| venue.id != new.id));
    strategies.retain(|new| desk.strategies.iter().all(|strategy| strategy.id != new.id));

    desk.venues.extend(venues);
    desk.accounts.extend(accounts);
    desk.strategies.extend(strategies);
    Some(desk)
}

async fn apply(client: &Client, desk: v1::Configuration, revision: String) -> Result<()> {
    let request = v1::ApplyRequest {
        configuration: Some(desk),
        dry_run: false,
        reason: Some(audit_reason("example of tenure dev".into())),
        request_id: request_id(),
        expected: Some(revision),
    };
    client.call(|c| async { Client::config(c).apply(request.clone()).await }).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn further_example_is_added_once() {
        for (further, account) in [(FUTURES_EXAMPLE, "hedge"), (BRIDGE_EXAMPLE, "far")] {
            let desk = with_example(example().into(), further).unwrap();
            let accounts = Vec::from_iter(desk.accounts.iter().map(|account| account.id.as_str()));
            assert!(accounts.contains(&"main") && accounts.contains(&account), "{accounts:?}");
            assert_eq!(with_example(desk, further), None);
        }
    }
}
