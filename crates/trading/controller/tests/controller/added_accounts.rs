//! An account that is added to a running node is taken over at once, and the other accounts do not notice.

use std::time::Duration;

use controller::Accounts;
use domain::AccountId;
use domain::orders::status::Status;
use domain::trading::BlockCause;
use serde_json::json;
use tokio::time::sleep;
use venue::ApiKey;
use venue_sim::identity::ACCOUNTS;

use crate::harness::{Harness, parse};

/// The leader gets the key of a second account while an order of `main` waits for its answer. That order and
/// the next must be sent once and rest, and the new account must be reconciled.
#[tokio::test(start_paused = true)]
async fn added_account_spares_order_in_flight() {
    let mut harness = Harness::open_at(json!({"round_trip_ms": 200})).await;
    let second: AccountId = parse("second");
    harness
        .configure(|draft| {
            let mut account = draft.accounts[0].clone();
            account.id = second.clone();
            draft.accounts.push(account);
        })
        .await;
    sleep(Duration::from_secs(1)).await;

    // The desk has the account, but no node has its key yet.
    let block = async |harness: &Harness| harness.leading().await.local().trading().account_block(&second);
    assert_eq!(block(&harness).await.map(|block| block.cause), Some(BlockCause::Key));

    // The round trip takes 200 ms, so the order is still in flight after 50 ms.
    let order = harness.buy().await;
    sleep(Duration::from_millis(50)).await;
    assert_eq!(harness.status(order).await, Status::Submitting);

    // The account `main` is offered again with another key, which must not replace its adapter.
    let gateway = &harness.gateways[&harness.cluster.leader().await];
    let added = [second.clone(), parse("main")].map(|id| {
        let key = ApiKey::new(ACCOUNTS[1].api_key, ACCOUNTS[1].secret).expect("a key");
        let exchange = gateway.transport.account(id.clone(), key.into());
        (id, controller::Account { venue: parse("sim"), exchange })
    });
    gateway.controller.add_accounts(Accounts::from(added));

    let later = harness.buy().await;
    sleep(Duration::from_secs(3)).await;
    for order in [order, later] {
        assert_eq!(harness.status(order).await, Status::Open);
        assert_eq!(harness.times_sent(order).await, 1);
    }

    assert_eq!(block(&harness).await, None);
    let leader = harness.leading().await;
    let term = leader.stamp().expect("it leads").term;
    assert!(leader.local().trading().controls().is_reconciled(&second, term));
}
