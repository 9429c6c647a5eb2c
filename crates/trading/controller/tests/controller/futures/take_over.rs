//! The time of a take-over and the request weight of a futures account, under Binance's limit of 2,400 a
//! minute.
//!
//! A take-over reads the trades only of the symbols whose orders or positions differ from the log.

use std::time::Duration;

use domain::orders::Side;
use domain::orders::command::OrderAnswer;
use domain::trading::account::Account;
use domain::trading::futures::settings::PositionMode::OneWay;
use domain::{AccountId, Answer};
use serde_json::{Value, json};
use testing::cluster::Cluster;
use tokio::time::{Instant, sleep};
use venue::{Adapter, ApiKey};
use venue_sim::identity::{self, Identity};

use super::harness::{futures_desk, futures_options};
use crate::harness::{Harness, cluster_with_slow_heartbeat, parse};
use crate::symbols::{symbol, within};

const TRADES: &str = "GET /fapi/v1/userTrades";

#[tokio::test(start_paused = true)]
async fn unchanged_positions_open_without_queries() {
    let mut harness = Harness::futures_in(Cluster::founded(3).await, OneWay, json!({}), 50).await;
    for number in 3..23 {
        harness.place_and_fill_with(|intent| intent.symbol = parse(&symbol(number))).await;
    }
    harness.kill_leader().await;
    let before = harness.requests(TRADES).await;
    within(3, "all symbols open", async || harness.is_all_open().await).await;
    assert_eq!(harness.requests(TRADES).await, before);
}

/// Three orders a second in each of five symbols trade at once, queries lag by 2 s, and the leader is killed
/// every 6 s.
#[tokio::test(start_paused = true)]
async fn busy_desk_opens_within_bounds() {
    let settings = json!({"round_trip_ms": 80, "memory_lag_ms": 2_000, "database_lag_ms": 2_000});
    let mut harness = Harness::futures_in(Cluster::founded(3).await, OneWay, settings, 7).await;
    for number in 3..8 {
        harness.quote("futures", &symbol(number), "SELL", "1000", "99").await;
    }

    let mut times = Vec::new();
    for _ in 0..11 {
        // 82 orders at 60 ms take about 5 s.
        for number in 0..82 {
            sleep(Duration::from_millis(60)).await;
            let answer = harness.submit(&symbol(3 + number % 5), Side::Buy, "0.1").await;
            assert!(
                matches!(&answer, Answer::Order(order) if matches!(**order, OrderAnswer::Authorized { .. })),
                "{answer:?}"
            );
        }

        let began = Instant::now();
        let killed = harness.kill_leader().await;
        within(60, "all symbols open", async || harness.is_all_open().await).await;
        times.push(began.elapsed());
        harness.restart(killed).await;
    }

    // Eleven failovers: index 5 is the median, and 10 the worst.
    times.sort();
    println!("until the slowest symbol opens: median {:?}, worst {:?}", times[5], times[10]);
    assert!(times[5] < Duration::from_millis(700) && times[10] < Duration::from_secs(2), "{times:?}");
    harness.assert_log_equals_ledger().await;
}

#[tokio::test(start_paused = true)]
async fn idle_desk_uses_quarter_of_weight() {
    let mut harness = Harness::futures(OneWay, json!({}), 50).await;
    harness.place_and_fill_with(|_| ()).await;
    sleep(Duration::from_secs(30)).await;

    let weight = async || {
        harness.call_simulator("GET", "/usage", Value::Null).await["futures_weight"]
            .as_u64()
            .expect("a number")
    };
    let before = weight().await;
    sleep(Duration::from_secs(120)).await;
    let per_minute = (weight().await - before) / 2;
    println!("idle weight: {per_minute} a minute");
    // 600 is a quarter of the limit. The lower bound shows that the leader keeps comparing.
    assert!((300..=600).contains(&per_minute), "{per_minute}");
}

/// Four accounts share the rate limit of one address. Each must still be compared every 30 s: four times in
/// 122 s.
#[tokio::test(start_paused = true)]
async fn four_accounts_keep_the_interval() {
    let others = identity::accounts(4);
    let mut options = futures_options(OneWay, 5);
    options.accounts = others.clone();
    let harness = Harness::start(
        cluster_with_slow_heartbeat().await,
        options,
        json!({}),
        Adapter::BinanceUsdm,
        futures_desk(OneWay, 5),
    )
    .await;

    // Every node gets the keys of three more accounts, and then the desk gets the accounts.
    let added = others[1..].iter().map(|identity| (parse(&format!("with-{}", identity.account)), identity));
    for gateway in harness.gateways.values() {
        let account = |(id, identity): (AccountId, &Identity)| {
            let key = ApiKey::new(identity.api_key, identity.secret).expect("a key");
            (
                id.clone(),
                controller::Account {
                    venue: parse("sim"),
                    exchange: gateway.transport.account(id, key.into()),
                },
            )
        };
        gateway.controller.add_accounts(added.clone().map(account).collect());
    }
    harness
        .configure(|desk| {
            let first = desk.accounts[0].clone();
            desk.accounts.extend(added.map(|(id, _)| Account { id, ..first.clone() }));
        })
        .await;
    sleep(Duration::from_secs(65)).await;

    let before = harness.requests("GET /fapi/v1/openOrders").await;
    sleep(Duration::from_secs(122)).await;
    assert_eq!(harness.requests("GET /fapi/v1/openOrders").await - before, 4 * 4);
}
