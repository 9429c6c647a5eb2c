//! Seeded tests of answers with damaged rows and reworded messages. Such a row stops nothing else, and never
//! allows a false proof of absence.
//!
//! [`Canned`] is an exchange that gives prepared answers to the Spot adapter. A *proof of absence* is the
//! adapter's conclusion that an order was never placed.

use std::collections::BTreeSet;
use std::mem::discriminant;

use domain::orders::report::Fact;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::sync::Arc;
use venue::{Exchange, OrderQuery, Outcome, ReadError, Resolution, Signal, TradesFrom};

use crate::canned::{Canned, NOW_MS};
use crate::fixture::{OPEN_GATE, client_id, order_query, parsed, placement_at};

const SEEDS: u64 = 200;

/// Number of rows in a list. Their ids begin with 1.
const ROWS: u64 = 4;

/// The time of our order, long enough ago for a proof of absence.
const SENT_MS: i64 = NOW_MS - 60_000;

/// Returns the row of an open order that a person has placed.
fn order(id: u64) -> Value {
    json!({"symbol": "BTCUSDT", "orderId": id, "orderListId": -1, "clientOrderId": format!("hand{id}"), "side": "BUY",
        "type": "LIMIT", "timeInForce": "GTC", "price": "5", "origQty": "2", "executedQty": "0", "status": "NEW", "time": SENT_MS})
}

/// Returns the row of an open order with the client order id that the tests ask for.
fn our_order(id: u64) -> Value {
    let mut order = order(id);
    order["clientOrderId"] = json!(client_id(1).to_string());
    order
}

/// Returns the row of a trade of the order with the same id.
fn trade(id: u64) -> Value {
    json!({"id": id, "orderId": id, "price": "5", "qty": "1", "quoteQty": "5", "commission": "0.1", "commissionAsset": "BNB",
        "time": SENT_MS, "isBuyer": true, "isMaker": true})
}

/// Returns the rules of a symbol such as `A1B`, as a row of `exchangeInfo`.
fn symbol(id: u64) -> Value {
    let filters = json!([{"filterType": "PRICE_FILTER", "tickSize": "1"}, {"filterType": "LOT_SIZE", "stepSize": "1", "maxQty": "9"}]);
    json!({"symbol": format!("A{id}B"), "status": "TRADING", "baseAsset": format!("A{id}"), "quoteAsset": "B", "filters": filters})
}

/// Replaces a row, or removes or replaces some of its fields other than those in `spared`.
fn damage(row: &mut Value, spared: &[&str], random: &mut StdRng) {
    let nonsense = [json!(null), json!(""), json!(-1.5), json!([7]), json!({"new": true})];
    if spared.is_empty() && random.random_ratio(1, 8) {
        *row = nonsense.choose(random).expect("it is not empty").clone();
        return;
    }

    let fields = row.as_object_mut().expect("a row is an object");
    let names: Vec<String> = fields.keys().filter(|name| !spared.contains(&name.as_str())).cloned().collect();
    for _ in 0..random.random_range(1..=3) {
        let name = names.choose(random).expect("a row has fields");
        if random.random() {
            fields.remove(name);
        } else {
            fields.insert(name.clone(), nonsense.choose(random).expect("it is not empty").clone());
        }
    }
}

/// Returns a list with one damaged row, and the ids of the others.
fn damaged_list(row: impl Fn(u64) -> Value, spared: &[&str], random: &mut StdRng) -> (Value, Vec<u64>) {
    let damaged = random.random_range(1..=ROWS);
    let mut rows: Vec<Value> = (1..=ROWS).map(row).collect();
    damage(&mut rows[damaged as usize - 1], spared, random);
    (rows.into(), (1..=ROWS).filter(|id| *id != damaged).collect())
}

#[tokio::test(start_paused = true)]
async fn damaged_order_hides_no_other() {
    let (exchange, account) = Canned::start().await;
    for seed in 0..SEEDS {
        let (rows, intact_ids) = damaged_list(order, &[], &mut StdRng::seed_from_u64(seed));
        exchange.answer("Orders?", 200, &rows);
        let open = account.open_orders().await.unwrap().reports;

        // Nine ids are so many that the lookup reads a page of all orders.
        let found = account
            .orders(&parsed("BTCUSDT"), &(1..=9).map(|id| parsed(&id.to_string())).collect())
            .await
            .unwrap();

        for id in intact_ids.iter().map(|id| parsed(&id.to_string())) {
            assert!(open.iter().any(|report| report.venue_order_id.as_ref() == Some(&id)), "seed {seed}");
            assert!(!found[&id].is_empty(), "seed {seed}");
        }
    }
}

/// The page must have every intact trade, and its cursor must move past them all.
#[tokio::test(start_paused = true)]
async fn damaged_trade_hides_no_other() {
    let (exchange, account) = Canned::start().await;
    for seed in 0..SEEDS {
        let (rows, intact_ids) = damaged_list(trade, &[], &mut StdRng::seed_from_u64(seed));
        exchange.answer("myTrades", 200, &rows);
        let page =
            account.trades(&parsed("BTCUSDT"), &TradesFrom::After(parsed("0"))).await.unwrap().unwrap();

        let ids: Vec<u64> = page.trades.iter().map(|trade| parsed(trade.key.trade.as_str())).collect();
        assert!(intact_ids.iter().all(|id| ids.contains(id)), "seed {seed}");
        assert!(
            parsed::<u64>(page.read_to.unwrap().as_str()) >= intact_ids[intact_ids.len() - 1],
            "seed {seed}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn damaged_asset_or_symbol_hides_no_other() {
    let (exchange, account) = Canned::start().await;
    let symbols = (1..=ROWS).map(|id| parsed(&format!("A{id}B"))).collect();
    for seed in 0..SEEDS {
        let random = &mut StdRng::seed_from_u64(seed);

        let (rows, intact_ids) =
            damaged_list(|id| json!({"asset": format!("A{id}"), "free": "1", "locked": "2"}), &[], random);
        exchange.answer("account", 200, &json!({"uid": 7, "balances": rows}));
        let balances = account.holdings().await.unwrap().balances;
        assert!(
            intact_ids.iter().all(|id| balances[&parsed(&format!("A{id}"))] == parsed("3")),
            "seed {seed}"
        );

        let (rows, intact_ids) =
            damaged_list(|id| json!({"symbol": format!("A{id}B"), "price": "1"}), &[], random);
        exchange.answer("ticker", 200, &rows);
        let prices = account.prices(&symbols).await.unwrap().by_symbol;
        assert!(intact_ids.iter().all(|id| prices.contains_key(&parsed(&format!("A{id}B")))), "seed {seed}");

        let (rows, intact_ids) = damaged_list(symbol, &[], random);
        exchange.answer("exchangeInfo", 200, &json!({"symbols": rows}));
        let rules = account.symbol_rules(&BTreeSet::new()).await.unwrap();
        assert!(
            intact_ids.iter().all(|id| rules[&parsed(&format!("A{id}B"))].instrument.is_some()),
            "seed {seed}"
        );
    }
}

/// Asks for our order for the second time. The exchange does not find it by its client order id, and has
/// these lists.
async fn resolve(
    exchange: &Canned,
    account: &Arc<dyn Exchange>,
    lists: [&Value; 3],
) -> Result<Resolution, ReadError> {
    exchange.answer("origClientOrderId", 400, &json!({"code": -2013}));
    for (path, rows) in ["openOrders", "allOrders", "myTrades"].into_iter().zip(lists) {
        exchange.answer(path, 200, rows);
    }
    account
        .resolve(&OrderQuery { not_found_ms: Some(NOW_MS - 5_000), ..order_query(&placement_at(1, SENT_MS)) })
        .await
}

/// The ids of a row show that it is of another order. Damage to its other fields must not prevent the proof
/// of absence.
#[tokio::test(start_paused = true)]
async fn foreign_row_needs_only_its_ids() {
    let (exchange, account) = Canned::start().await;
    for seed in 0..SEEDS {
        let random = &mut StdRng::seed_from_u64(seed);
        let (orders, _) = damaged_list(order, &["orderId", "clientOrderId"], random);
        let (trades, _) = damaged_list(trade, &["orderId"], random);
        let resolution = resolve(&exchange, &account, [&orders, &orders, &trades]).await;
        assert!(matches!(resolution, Ok(Resolution::Absent(_))), "seed {seed}: {resolution:?}");
    }
}

/// However the only trace of our order is damaged, the order must not count as never placed.
#[tokio::test(start_paused = true)]
async fn damaged_row_of_ours_prevents_absence() {
    let (exchange, account) = Canned::start().await;
    for seed in 0..SEEDS {
        let random = &mut StdRng::seed_from_u64(seed);

        // Our order shows in one place only: among the open orders, among the recent ones, or by its trade.
        let mut lists = [json!([order(1)]), json!([order(1)]), json!([trade(1)])];
        let place = random.random_range(0..lists.len());
        let mut row = if place < 2 { our_order(9) } else { trade(9) };

        // A trade leads to a query of its order, so either of the two can be damaged.
        let mut looked_up = our_order(9);
        let damaged = if place < 2 || random.random() { &mut row } else { &mut looked_up };
        damage(damaged, &[], random);
        lists[place].as_array_mut().unwrap().push(row);
        exchange.answer("orderId=9", 200, &looked_up);

        match resolve(&exchange, &account, lists.each_ref()).await {
            Ok(resolution) => assert!(!matches!(resolution, Resolution::Absent(_)), "seed {seed}"),
            Err(error) => assert_eq!(error.signal, Signal::None, "seed {seed}"),
        }
    }
}

/// Binance changes its messages. For one status and code, each of these must give the same kind of outcome
/// and the same signal.
#[tokio::test(start_paused = true)]
async fn wording_of_refusal_decides_nothing() {
    let (exchange, account) = Canned::start().await;
    let messages = [
        "Account has insufficient balance for requested action.",
        "current limit is 1 orders per 10 SECOND.",
        "Unknown order sent.",
        "",
        "新",
    ];
    for (status, code) in [(400, -2010), (400, -1013), (429, -1015), (429, -1003), (400, -1007), (401, -2015)]
    {
        let mut decisions = Vec::new();
        for message in messages {
            exchange.answer("POST", status, &json!({"code": code, "msg": message}));
            let answer = account.place(&placement_at(1, NOW_MS), OPEN_GATE).await;
            decisions.push((discriminant(&answer.outcome), answer.signal));
        }
        decisions.dedup();
        assert_eq!(decisions.len(), 1, "{code}: {decisions:?}");
    }
}

/// A trade without a fee may name no asset for it, both in the list of trades and in the answer to an order.
#[tokio::test(start_paused = true)]
async fn trade_needs_no_commission_asset() {
    let (exchange, account) = Canned::start().await;
    let mut free = trade(1);
    free["commissionAsset"] = Value::Null;
    exchange.answer("myTrades", 200, &json!([free]));
    let page = account.trades(&parsed("BTCUSDT"), &TradesFrom::After(parsed("0"))).await.unwrap().unwrap();
    assert_eq!(page.trades[0].fill.commission, None);

    let mut filled = our_order(1);
    filled["fills"] = json!([{"tradeId": 1, "price": "5", "qty": "1", "commission": "0", "commissionAsset": null}, "nonsense"]);
    exchange.answer("POST", 200, &filled);
    let answer = account.place(&placement_at(1, NOW_MS), OPEN_GATE).await;
    let Outcome::Accepted(reports) = answer.outcome else { panic!("{answer:?}") };
    assert!(matches!(&reports[1].fact, Fact::Trades(trades) if trades.len() == 1), "{reports:?}");
}

/// A leg that takes its quantity from the fill of another order has none yet. It must still be listed.
#[tokio::test(start_paused = true)]
async fn pending_leg_needs_no_quantity() {
    let (exchange, account) = Canned::start().await;
    let mut pending = order(1);
    pending.as_object_mut().unwrap().remove("origQty");
    exchange.answer("openOrders", 200, &json!([pending]));
    assert_eq!(account.open_orders().await.unwrap().reports[0].terms.as_ref().unwrap().quantity, None);
}

/// The fills of an order from smart order routing are at a path that this host answers with 404. The order
/// must still be found, without a retry and without a change of host.
#[tokio::test(start_paused = true)]
async fn missing_allocations_path_is_no_failure() {
    let (exchange, account) = Canned::start().await;
    let mut routed = our_order(1);
    routed["executedQty"] = json!("1");
    routed["usedSor"] = json!(true);
    exchange.answer("origClientOrderId", 200, &routed);
    exchange.answer("myTrades", 200, &json!([]));

    let resolution = account.resolve(&order_query(&placement_at(1, SENT_MS))).await;
    assert!(matches!(resolution, Ok(Resolution::Found(_))), "{resolution:?}");
    assert_eq!(
        (exchange.requests("myAllocations").len(), account.venue().endpoint().host.as_str()),
        (1, "primary")
    );
}

#[tokio::test(start_paused = true)]
async fn incomplete_answer_is_never_guessed() {
    let (exchange, account) = Canned::start().await;
    let place = async || account.place(&placement_at(1, NOW_MS), OPEN_GATE).await.outcome;

    exchange.answer(
        "POST",
        200,
        &json!({"symbol": "BTCUSDT", "orderId": 1, "clientOrderId": client_id(1).to_string()}),
    );
    assert!(matches!(place().await, Outcome::Unknown(_)), "an acknowledgement without a status");

    let mut filled = our_order(1);
    filled["fills"] = json!([{"price": "5", "qty": "1", "commission": "0", "commissionAsset": "BNB"}]);
    exchange.answer("POST", 200, &filled);
    assert!(
        matches!(place().await, Outcome::Accepted(reports) if reports.len() == 1),
        "a fill without an id"
    );

    exchange.answer("account", 200, &json!({"balances": []}));
    account.holdings().await.expect_err("an account without its number");
}

/// The bot that adopts an order knows it by that id.
#[tokio::test(start_paused = true)]
async fn external_order_keeps_its_client_id() {
    let (exchange, account) = Canned::start().await;
    let order = json!({"symbol": "BTCUSDT", "orderId": 7, "clientOrderId": "x-old", "side": "BUY", "type": "LIMIT",
        "price": "59000", "origQty": "1", "executedQty": "0", "status": "NEW"});
    exchange.answer("/api/v3/openOrders", 200, &json!([order]));

    let listed = account.open_orders().await.unwrap().reports.remove(0);
    assert_eq!(listed.client_id, Some("x-old".parse().unwrap()));
}
