//! `tenure order cancel --all` cancels the orders of one strategy; a kill switch and `venue cancel-all` those
//! of the cluster. Each spares orders that a person placed at the exchange, unless a strategy has adopted
//! them.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::desk::{Desk, Setup};
use tests::gateway::ACCOUNT;
use tests::node::Node;
use tests::suite;
use tests::trader::{MARKET, RESTING, Trader};

/// More than one, so that a command that stops early is noticed.
const ORDERS: usize = 3;

/// Returns a desk, its resting orders, and one that was placed by hand.
async fn open() -> Result<(Desk, Trader, Vec<u64>, Value)> {
    let desk = Desk::start(Setup::example()).await?;
    let trader = desk.trader();
    let by_hand = json!({"account": ACCOUNT, "symbol": "BTCUSDT", "side": "BUY", "type": "LIMIT", "timeInForce": "GTC",
                             "quantity": "0.001", "price": "56000"});
    let by_hand: Value = serde_json::from_str(&trader.exchange.post("/orders", &by_hand).await?)?;
    let mut placed = Vec::new();
    for _ in 0..ORDERS {
        let order = trader.submit_accepted(RESTING).await?;
        trader.wait_status_soon(order, "OPEN").await?;
        placed.push(order);
    }
    Ok((desk, trader, placed, by_hand))
}

/// Fails unless the order that was placed by hand is the only open one at the exchange.
async fn ensure_only_open(trader: &Trader, by_hand: &Value) -> Result<()> {
    let ledger: Value = trader.exchange.get("/ledger").await?;
    let orders = ledger["orders"].as_array().into_iter().flatten();
    let open: Vec<_> =
        orders.filter(|order| order["account"] == ACCOUNT && order["status"] == "NEW").collect();
    ensure!(open.len() == 1 && open[0]["orderId"] == by_hand["orderId"], "{open:?}, {by_hand}");
    Ok(())
}

#[test]
fn cancel_all_spares_order_until_adopted() {
    suite::parallel(async {
        let (_desk, trader, mut placed, by_hand) = open().await?;
        let all = format!("order cancel --all --strategy manual {}", trader.lease());
        let canceled = trader.run(&all).await?;
        let canceled =
            canceled.as_array().into_iter().flatten().map(|result| result["order"]["order_id"].clone());
        placed.reverse();
        ensure!(canceled.collect::<Vec<_>>() == placed, "the orders were not cancelled newest first");
        for order in placed {
            trader.wait_status_soon(order, "CANCELED").await?;
        }

        ensure_only_open(&trader, &by_hand).await?;
        ensure!(trader.run(&all).await? == json!([]), "an order was left to cancel");

        let adopted = adopt(&trader, &by_hand).await?;
        trader.run(&all).await?;
        trader.wait_status_soon(adopted, "CANCELED").await
    });
}

/// Gives the order that was placed by hand to the strategy, and returns its id. Fails if a dry run, or a
/// command without a confirmation or a reason, has changed it before.
async fn adopt(trader: &Trader, by_hand: &Value) -> Result<u64> {
    let command = format!("order adopt --account {ACCOUNT} --strategy manual");
    let planned = trader.wait_for(&format!("{command} --dry-run"), |orders| orders[0].is_object()).await?;
    ensure!(planned[1].is_null(), "{planned}");
    let order = planned[0]["order_id"].as_u64().context("an order has an id")?;

    trader.attempt(&format!("{command} --reason moving")).await?.expect(2, "USAGE")?;
    trader.attempt(&format!("{command} --yes")).await?.expect(2, "INVALID")?;
    let unchanged = trader.get(order).await?;
    ensure!(unchanged["flags"] == json!(["external"]), "{unchanged}");

    let adopted = trader.run(&format!("{command} --reason moving --yes")).await?;
    ensure!(adopted[0]["flags"] == json!(["external", "adopted"]), "{adopted}");
    ensure!(adopted[0]["former_order_id"] == json!(by_hand["orderId"].to_string()), "{adopted}");
    ensure!(adopted[0]["external_client_order_id"] == by_hand["clientOrderId"], "{adopted}");

    let audits = trader.cli.json(&["audit", "list", "--action", "order adopt"]).await?;
    ensure!(audits[0]["reason"] == "moving" && audits[1].is_null(), "{audits}");
    Ok(order)
}

#[test]
fn kill_switch_cancels_without_lease() {
    suite::parallel(async {
        let (_desk, trader, _, by_hand) = open().await?;
        let engaged =
            trader.cli.json(&["kill-switch", "engage", "--cancel", "--reason", "drill", "--yes"]).await?;
        ensure!(engaged["stage"] == "canceled" && engaged["canceled"] == ORDERS, "{engaged}");
        ensure_only_open(&trader, &by_hand).await
    });
}

/// With all nodes frozen, `--break-glass` takes the key from a node's config file and goes straight to the
/// exchange.
#[test]
fn break_glass_cancels_without_cluster() {
    suite::parallel(async {
        let (desk, trader, _, by_hand) = open().await?;
        let stop = "--symbol BTCUSDT --side sell --type stop_loss --quantity 0.0004 --stop-price 58000";
        trader.place(MARKET, "FILLED").await?;
        trader.place(stop, "OPEN").await?;
        let names = format!("--account {ACCOUNT} --strategy manual --trader ann {}", trader.lease());
        let target = "--key stop --target-key target --target-price 62000 --wait acknowledged";
        trader.run(&format!("order submit-oco {names} {stop} {target}")).await?;

        let frozen = desk.nodes.iter().map(Node::freeze).collect::<Result<Vec<_>>>()?;
        let bypass = format!("--break-glass --config {}", desk.nodes[0].file.path().display());
        let counts = |result: &Value| {
            json!(["canceled", "stops_canceled", "stops_kept", "by_hand"].map(|name| &result[0][name]))
        };
        let kept = trader.run(&format!("venue cancel-all {bypass} --yes")).await?;
        ensure!(counts(&kept) == json!([ORDERS, 0, 2, 1]), "{kept}");

        // Two stops, the target of one, and the order by hand.
        let shown = trader.run(&format!("venue show {bypass}")).await?;
        let orders = Vec::from_iter(shown[0]["orders"].as_array().into_iter().flatten());
        let stops = orders.iter().filter(|order| order["stop_price"] == "58000").count();
        ensure!((orders.len(), stops) == (4, 2) && shown[0]["balances"][0]["total"].is_string(), "{shown}");

        let canceled = trader.run(&format!("venue cancel-all {bypass} --all-stops --yes")).await?;
        ensure!(counts(&canceled) == json!([3, 2, 0, 1]), "{canceled}");

        // If the balances cannot be read, the command fails, but still shows the orders.
        let answer = json!({"answer": {"signal": "internal_error", "executed": false}});
        let fault =
            json!({"on": "request", "match": {"path": "/api/v3/account"}, "count": null, "do": answer});
        trader.control("/faults", &json!({"faults": [fault]})).await?;
        let shown =
            trader.attempt(&format!("venue show {bypass}")).await?.expect(1, "CHECK_FAILED")?.json()?;
        ensure!(shown[0]["balances"].is_null() && shown[0]["orders"][0]["price"] == "56000", "{shown}");

        // An order whose row cannot be read may be one of the cluster.
        let rewrite = json!({"rewrite": {"set": {"price": "NaN"}}});
        let fault = json!({"on": "request", "match": {"path": "/api/v3/openOrders"}, "do": rewrite});
        trader.control("/faults", &json!({"faults": [fault]})).await?;
        let attempt = trader.attempt(&format!("venue cancel-all {bypass} --yes")).await?;
        let failed = attempt.expect(7, "OUTCOME_UNKNOWN")?;
        ensure!(failed.stdout.contains("an open order in BTCUSDT cannot be read"), "{failed:?}");

        drop(frozen);
        ensure_only_open(&trader, &by_hand).await
    });
}
