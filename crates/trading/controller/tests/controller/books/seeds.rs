//! Random days with faults, each from a seed. After one verification the books must equal the ledger, and no
//! operator has acted.
//!
//! `BOOKS_SEEDS=100..1100` runs other seeds than the few of every test run.

use std::ops::Range;
use std::time::Duration;

use domain::orders::command::OrderAnswer;
use domain::orders::{Side, Status};
use domain::trading::Market;
use domain::trading::futures::settings::PositionMode;
use domain::{Answer, Decimal};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::json;
use tokio::time::sleep;

use super::SYMBOL;
use crate::harness::{Harness, parse};

const STEPS: usize = 30;
const SEEDS: Range<u64> = 0..4;

fn seeds() -> Range<u64> {
    let Ok(seeds) = std::env::var("BOOKS_SEEDS") else { return SEEDS };
    let (first, end) = seeds.split_once("..").expect("BOOKS_SEEDS must be a range such as 100..1100");
    parse(first)..parse(end)
}

#[test]
fn spot_books_equal_the_ledger() {
    seeds().for_each(|seed| run(seed, Market::Spot));
}

#[test]
fn futures_books_equal_the_ledger() {
    seeds().for_each(|seed| run(seed, Market::Linear));
}

/// Runs a day in a runtime of its own, so that the nodes of one seed are gone before the next.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn run(seed: u64, market: Market) {
    println!("seed {seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let settings = json!({"database_lag_ms": random.random_range(0..=1) * 4_000});
    let mut harness = match market {
        Market::Spot => Harness::with_slow_heartbeat(settings, 5).await,
        Market::Linear => Harness::futures(PositionMode::OneWay, settings, 5).await,
    };

    // The histories of the exchange have whole seconds, which must be after the opening balances.
    sleep(Duration::from_secs(2)).await;
    if market == Market::Spot {
        let holdings = json!({"kind": "deposit", "asset": "A0003", "amount": "100"});
        harness.call_simulator("POST", "/wallet", holdings).await;
    }

    for _ in 0..STEPS {
        step(&mut harness, &mut random).await;
        sleep(Duration::from_millis(random.random_range(1..3_000))).await;
    }

    harness.clear_faults().await;
    harness.run_verification().await;
    harness.judge_books(&format!("seed {seed}")).await;
}

async fn step(harness: &mut Harness, random: &mut StdRng) {
    let side = if random.random() { Side::Buy } else { Side::Sell };
    let quantity = format!("0.{}", random.random_range(200..999));
    match random.random_range(0..20) {
        0..=5 => trade_for_bot(harness, side, &quantity, random.random_range(1..=3)).await,
        6..=9 => harness.fill_by_hand(side.as_str(), &quantity).await,
        10 => harness.lose_events().await,
        11 => harness.clear_faults().await,
        12 => harness.damage_lists_of_trades(Some(random.random_range(1..=2))).await,
        13 => harness.fail_over().await,
        14..=16 => change_wallet(harness, random).await,
        _ => sabotage(harness, random).await,
    }
}

/// Places an order, and fills it in this many parts. One that the cluster does not send now is left alone.
async fn trade_for_bot(harness: &mut Harness, side: Side, quantity: &str, parts: u32) {
    let Answer::Order(answer) = harness.submit(SYMBOL, side, quantity).await else { return };
    let OrderAnswer::Authorized { order, .. } = *answer else { return };
    harness.until_status(order, &[Status::Open, Status::Denied, Status::Rejected, Status::Filled]).await;
    if harness.status(order).await != Status::Open {
        return;
    }

    let mut fill = json!({"symbol": SYMBOL, "client_order_id": harness.client_order_id(order)});
    let rest = fill.clone();
    fill["quantity"] = json!("0.051");
    for _ in 1..parts {
        harness.in_market("/fill", fill.clone()).await;
    }
    harness.in_market("/fill", rest).await;
}

/// Pays funding, or on Spot makes a deposit and changes the asset of the fees.
async fn change_wallet(harness: &Harness, random: &mut StdRng) {
    if harness.market().await == Market::Linear {
        let rate = format!("0.000{}", random.random_range(100..999));
        harness.call_simulator("POST", "/futures/funding", json!({"symbol": SYMBOL, "rate": rate})).await;
        return;
    }

    let deposit =
        json!({"kind": "deposit", "asset": "BNB", "amount": random.random_range(1..1_000).to_string()});
    harness.call_simulator("POST", "/wallet", deposit).await;
    harness
        .call_simulator("POST", "/settings", json!({"fee_asset": if random.random() { "BNB" } else { "" }}))
        .await;
}

/// Drops, doubles or misbooks a fill that the journal has.
async fn sabotage(harness: &Harness, random: &mut StdRng) {
    let mut trades = harness.journaled_trades().await;
    trades.retain(|trade| !trade.change.is_undone);
    let Some(trade) = trades.choose(random) else { return };

    let mut wrong = trade.clone();
    let execution = &mut wrong.change.execution;
    match random.random_range(0..4) {
        0 => return harness.misbook(vec![trade.reversed()]).await,
        1 => return harness.misbook(vec![wrong]).await,
        2 => execution.side = execution.side.opposite(),
        _ => execution.quantity = execution.quantity.saturating_plus(Decimal::ONE),
    }
    harness.misbook(vec![trade.reversed(), wrong]).await;
}
