//! Invalid API keys are reported before their node leads, and new keys are checked before their use.
//!
//! An `Identity` has the key and secret of an account at the simulator. The desk trades on `ACCOUNTS[0]`, so
//! the key of `ACCOUNTS[1]` is valid but that of another account.

use std::time::Duration;

use controller::limits::KEY_INTERVAL_REFUSED;
use controller::{Keys, NewKey};
use domain::NodeId;
use serde_json::json;
use tokio::time::sleep;
use venue::ApiKey;
use venue_sim::identity::{ACCOUNTS, Identity};

use crate::harness::{Gateway, Harness, parse};
use crate::symbols::within;

/// Longer than the time to the first check.
const CHECKED: Duration = Duration::from_secs(6);

/// Starts a follower again with the key of `identity`, and lets it check the key.
async fn follower_with(harness: &mut Harness, identity: Identity) -> (u64, Keys) {
    let follower = 1 + harness.cluster.leader().await % 3;
    harness.identity = identity;
    harness.cluster.kill(follower).await;
    harness.restart(follower).await;
    let keys = Keys::watch(harness.gateways[&follower].controller.clone());
    sleep(CHECKED).await;
    (follower, keys)
}

/// Offers the key of `identity`, and returns whether it is in use then.
async fn offer(keys: &Keys, gateway: &Gateway, identity: Identity) -> bool {
    let key = ApiKey::new(identity.api_key, identity.secret).expect("a key");
    let exchange = gateway.transport.account(parse("main"), key.clone().into());
    let slot = gateway.key.clone();
    let new = key.clone();
    keys.offer([(parse("main"), NewKey { exchange, adopt: Box::new(move || slot.set(new)) })].into());
    sleep(Duration::from_secs(1)).await;
    gateway.key.holds(&key)
}

/// Returns the text of the faults that a node reports for its keys; empty if it has none.
fn fault(keys: &Keys) -> String {
    keys.faults().into_values().collect()
}

#[tokio::test(start_paused = true)]
async fn invalid_key_is_reported_until_replaced() {
    let unreadable = Identity { secret: "", ..ACCOUNTS[0] };
    let wrong = Identity { secret: "x", ..ACCOUNTS[0] };

    // -1022 is the exchange's code for an invalid signature.
    for (identity, cause) in [(unreadable, "no key"), (wrong, "-1022"), (ACCOUNTS[1], "belongs to account")] {
        let mut harness = Harness::open().await;
        let (follower, keys) = follower_with(&mut harness, identity).await;
        assert!(fault(&keys).contains(cause), "{}", fault(&keys));
        assert!(offer(&keys, &harness.gateways[&follower], ACCOUNTS[0]).await);
        assert_eq!(fault(&keys), "");
    }
}

/// Leadership is forced on a node whose key is invalid or that of another account. It must hand over to a
/// node that can trade.
#[tokio::test(start_paused = true)]
async fn leader_with_wrong_key_gives_way() {
    for identity in [Identity { secret: "x", ..ACCOUNTS[0] }, ACCOUNTS[1]] {
        let mut harness = Harness::open().await;
        let (follower, _keys) = follower_with(&mut harness, identity).await;

        let leader = harness.cluster.leader().await;
        harness.cluster.replica(leader).resign(NodeId(follower), "a test").await;
        assert_eq!(harness.cluster.leader().await, follower);

        within(5, "it hands over", async || harness.cluster.leader().await != follower).await;
        harness.until_reconciled().await;
        harness.place_resting().await;
    }
}

/// A follower must report the exchange's refusal (-2015), and drop it at its next check once the key may
/// trade.
#[tokio::test(start_paused = true)]
async fn read_only_key_is_reported() {
    let mut harness = Harness::open().await;
    harness.call_simulator("POST", "/keys", json!({"permission": "read_only"})).await;
    let (_, keys) = follower_with(&mut harness, ACCOUNTS[0]).await;
    assert!(fault(&keys).contains("-2015"), "{}", fault(&keys));
    harness.call_simulator("POST", "/keys", json!({"permission": "trade"})).await;
    sleep(KEY_INTERVAL_REFUSED).await;
    assert_eq!(fault(&keys), "");
}

/// The leader is offered a bad key. It must report that, and go on trading with its old one.
#[tokio::test(start_paused = true)]
async fn invalid_new_key_is_never_used() {
    let mut harness = Harness::open().await;
    let leader = harness.cluster.leader().await;
    let keys = Keys::watch(harness.gateways[&leader].controller.clone());
    for identity in [ACCOUNTS[1], Identity { secret: "x", ..ACCOUNTS[0] }] {
        assert!(!offer(&keys, &harness.gateways[&leader], identity).await);
        assert!(fault(&keys).contains("new key is not used"), "{}", fault(&keys));
        harness.place_resting().await;
    }
}

/// Three nodes probe the exchange every 5 s, which gives 12 requests in 20 s. The checks of their keys may
/// add only a few.
#[tokio::test(start_paused = true)]
async fn idle_checks_use_little_weight() {
    let harness = Harness::open().await;
    harness.gateways.values().for_each(|gateway| drop(Keys::watch(gateway.controller.clone())));
    sleep(Duration::from_secs(20)).await;
    let usage = harness.call_simulator("GET", "/usage", json!(null)).await;
    let count = |request: &str| usage["requests"][request].as_u64().expect("it was sent");
    let weight = count("GET /api/v3/time") + count("POST /api/v3/order/test");
    assert!((12..20).contains(&weight), "{usage}");
}

/// Another program has used most of the address's rate limit. A follower must put off the costly query of its
/// key's account.
#[tokio::test(start_paused = true)]
async fn key_check_waits_for_request_weight() {
    let mut harness = Harness::open().await;
    // Each weighs 80, which makes 4,000 of the 6,000 in a minute.
    for _ in 0..50 {
        harness.request_from_same_address("/api/v3/ticker/24hr").await;
    }

    // The leader's comparison reads the open orders too, so any further query of the account is a follower's.
    let of_followers = async |harness: &Harness| {
        harness.queries("account").await.abs_diff(harness.queries("openOrders").await)
    };
    let before = of_followers(&harness).await;
    follower_with(&mut harness, ACCOUNTS[0]).await;
    sleep(CHECKED).await;
    assert_eq!(of_followers(&harness).await, before);
}
