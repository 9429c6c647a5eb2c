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

use crate::harness::{Harness, name};

#[tokio::test(start_paused = true)]
async fn added_account_spares_order_in_flight() {
    let mut harness = Harness::open_at(json!({"round_trip_ms": 200})).await;
    let second: AccountId = name("second");
    harness
        .configure(|draft| {
            let mut account = draft.accounts[0].clone();
            account.id = second.clone();
            draft.accounts.push(account);
        })
        .await;
    sleep(Duration::from_secs(1)).await;
    let block = async |harness: &Harness| harness.leading().await.local().trading().account_block(&second);
    assert_eq!(block(&harness).await.map(|block| block.cause), Some(BlockCause::Key));

    let order = harness.buy().await;
    sleep(Duration::from_millis(50)).await;
    assert_eq!(harness.status(order).await, Status::Submitting);

    // The account `main` is offered again with another key, which must not replace its adapter.
    let gateway = &harness.gateways[&harness.cluster.leader().await];
    let added = [second.clone(), name("main")].map(|id| {
        let key = ApiKey::new(ACCOUNTS[1].api_key, ACCOUNTS[1].secret).expect("a key");
        let exchange = gateway.transport.account(id.clone(), key.into());
        (id, controller::Account { venue: name("sim"), exchange })
    });
    gateway.controller.add_accounts(Accounts::from(added));

    let later = harness.buy().await;
    sleep(Duration::from_secs(3)).await;
    for order in [order, later] {
        assert_eq!(harness.status(order).await, Status::Open);
        assert_eq!(harness.truth(order).await.0, 1);
    }

    assert_eq!(block(&harness).await, None);
    let leader = harness.leading().await;
    let term = leader.stamp().expect("it leads").term;
    assert!(leader.local().trading().reconciled.is_in(&second, term));
}
