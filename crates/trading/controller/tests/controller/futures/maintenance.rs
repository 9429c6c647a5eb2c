//! A maintenance of the exchange, in which every query fails and weighs all the same.

use std::time::Duration;

use domain::trading::Phase;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::harness::Harness;
use crate::symbols::within;

/// Half of the limit of a minute. The rest is for the reads of bots.
const WEIGHT_MAX: u64 = 1_200;

#[tokio::test(start_paused = true)]
async fn maintenance_leaves_weight_for_its_end() {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| {}).await;

    // The last reads of the take-over follow the exchange's read lag.
    sleep(Duration::from_secs(15)).await;
    harness.call_simulator("POST", "/maintenance", json!({"on": true})).await;
    harness.buy().await;

    let before = harness.call_simulator("GET", "/usage", Value::Null).await;
    sleep(Duration::from_secs(60)).await;
    let after = harness.call_simulator("GET", "/usage", Value::Null).await;

    let weight = |usage: &Value| usage["futures_weight"].as_u64().expect("the simulator counts the weight");
    assert!(weight(&after) - weight(&before) <= WEIGHT_MAX, "from {before} to {after}");
    assert_eq!(harness.breaker_phase().await, Some(Phase::Open));

    harness.call_simulator("POST", "/maintenance", json!({"on": false})).await;
    within(13, "a closed breaker", async || harness.breaker_phase().await != Some(Phase::Open)).await;
}
