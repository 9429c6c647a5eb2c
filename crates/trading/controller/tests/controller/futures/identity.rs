//! The number of a futures account, at an exchange whose `/fapi/v3/balance` has one alias for all accounts.
//!
//! Version 0.4.0 has logged that alias, the former number.

use std::time::Duration;

use domain::trading::LedgerEntry;
use domain::trading::account::Account;
use domain::trading::command::TradingAction;
use domain::trading::futures::settings::PositionMode::OneWay;
use domain::{AccountId, Action};
use serde_json::{Value, json};
use tokio::time::sleep;
use venue::ApiKey;
use venue_sim::identity::ACCOUNTS;

use crate::harness::{Harness, parse};
use crate::symbols::within;

const SHARED: &str = "SimShared";

fn shared_alias() -> Value {
    json!({"futures": {"shared_v3_alias": true}})
}

async fn number(harness: &Harness, account: &str) -> Option<String> {
    harness
        .leading()
        .await
        .local()
        .trading()
        .books()
        .ledgers()
        .number(&parse(account))
        .map(ToString::to_string)
}

/// Gives the account its former number, as an old log has it.
async fn log_former_number(harness: &Harness) {
    let logged = number(harness, "main").await.expect("the account is open");
    assert_ne!(logged, SHARED);

    let entry = LedgerEntry::Renumber { former: parse(&logged), number: parse(SHARED) };
    let action = TradingAction::RecordLedger { account: parse("main"), entry };
    harness.propose(Action::Trading(Box::new(action))).await;
    assert_eq!(number(harness, "main").await.as_deref(), Some(SHARED));
}

#[tokio::test(start_paused = true)]
async fn former_number_opens_and_is_replaced() {
    let mut harness = Harness::futures(OneWay, shared_alias(), 5).await;
    let own = number(&harness, "main").await;
    log_former_number(&harness).await;

    harness.fail_over().await;
    within(5, "the new number", async || number(&harness, "main").await == own).await;
}

/// The key of another account has the same former number. Its wallet differs from the log, so its own number
/// must not be logged: that would shut out the right key for good.
#[tokio::test(start_paused = true)]
async fn wrong_key_replaces_no_former_number() {
    let mut harness = Harness::futures(OneWay, shared_alias(), 5).await;
    harness.place_and_fill_with(|_| ()).await;
    sleep(Duration::from_secs(15)).await;
    log_former_number(&harness).await;

    harness.identity = ACCOUNTS[1];
    for node in 1..=3 {
        harness.cluster.kill(node).await;
    }
    for node in 1..=3 {
        harness.restart(node).await;
    }
    within(90, "the finding", async || !harness.findings().await.is_empty()).await;
    sleep(Duration::from_secs(35)).await;
    assert_eq!(number(&harness, "main").await.as_deref(), Some(SHARED));
}

/// The log has the former number of the first account. An independent account must still open, and a second
/// name for the first one must not.
#[tokio::test(start_paused = true)]
async fn shared_alias_admits_only_independent_account() {
    let harness = Harness::futures(OneWay, shared_alias(), 5).await;
    log_former_number(&harness).await;

    let added = [("independent", ACCOUNTS[1]), ("twin", ACCOUNTS[0])];
    for gateway in harness.gateways.values() {
        for (name, identity) in added {
            let id: AccountId = parse(name);
            let key = ApiKey::new(identity.api_key, identity.secret).expect("a key");
            let exchange = gateway.transport.account(id.clone(), key.into());
            gateway
                .controller
                .add_accounts([(id, controller::Account { venue: parse("sim"), exchange })].into());
        }
    }
    harness
        .configure(|desk| {
            let first = desk.accounts[0].clone();
            desk.accounts.extend(added.map(|(name, _)| Account { id: parse(name), ..first.clone() }));
        })
        .await;

    within(5, "the twin is refused", async || {
        let block = harness.leading().await.local().trading().account_block(&parse("twin"));
        block.is_some_and(|block| block.detail().contains("under another name"))
    })
    .await;
    within(5, "the other has a number", async || number(&harness, "independent").await.is_some()).await;
    assert_eq!(number(&harness, "twin").await, None);
}
