//! Futures through the whole program: `dev --futures`, both position sides, a failover, and the commands of
//! an operator.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::cli::Cli;
use tests::cluster::{Cluster, Options};
use tests::desk::{Desk, FUTURES_EXAMPLE, Setup};
use tests::exchange::Control;
use tests::trader::Trader;
use tests::{suite, wait};

const WITHIN: Duration = Duration::from_secs(30);

const LONG: &str = "--symbol BTCUSDT --side buy --position-side long --type market --quantity 0.02";
const SHORT: &str = "--symbol BTCUSDT --side sell --position-side short --type market --quantity 0.005";
const RESTING: &str =
    "--symbol BTCUSDT --side buy --position-side long --type limit --quantity 0.001 --price 57000";

/// A stop that protects a half of the position of [`LONG`].
const STOP: &str =
    "--symbol BTCUSDT --side sell --position-side long --type stop_loss --quantity 0.01 --stop-price 57500";

const CONFIGURE: &str = "venue configure usdm --account hedge";

#[test]
fn dev_trades_both_sides_through_failover() {
    suite::parallel(async {
        // The data is first used without futures, and at last without the flag.
        let spot = Options { with_desk: true, ..Options::default() };
        let mut cluster = Cluster::start_with(spot.clone()).await?;
        cluster.stop().await?;
        cluster.start_again_with(Options { futures: true, ..spot.clone() }).await?;
        ensure!(
            cluster.announced.iter().any(|line| line.contains("--position-side")),
            "{:?}",
            cluster.announced
        );

        let trader = trader(cluster.exchange(), cluster.cli()).await?;
        trader.place(LONG, "FILLED").await?;
        trader.place(SHORT, "FILLED").await?;
        let stop = trader.place(STOP, "OPEN").await?;
        let resting = trader.place(RESTING, "OPEN").await?;
        let amended = trader.run(&format!("order amend {resting} --price 57100 {}", trader.lease())).await?;
        ensure!(number(&amended["order"]["price"]) == 57_100.0, "{amended}");
        wait_positions(&trader, 0.02, -0.005).await?;

        // The stop triggers while no node leads.
        let name = trader.get(stop).await?["client_order_id"].clone();
        cluster.signal(cluster.leader().await?, Signal::KILL).await?;
        let trigger = json!({"account": "hedge", "symbol": "BTCUSDT", "client_algo_id": name});
        trader.control("/futures/trigger", &trigger).await?;
        trader.wait_status(stop, "FILLED").await?;
        wait_positions(&trader, 0.01, -0.005).await?;

        cluster.stop().await?;
        cluster.start_again_with(spot).await?;
        trader.place(STOP, "OPEN").await?;
        trader.run("kill-switch engage --flatten --yes").await?;
        wait_positions(&trader, 0.0, 0.0).await?;
        ensure!(open_orders(trader.exchange).await?.is_empty(), "an order is open");

        let orders = trader.run("order list --account hedge").await?;
        ensure!(
            rows(&orders).all(|order| order["strategy"] == "hedge"),
            "an order is booked twice: {orders}"
        );
        let ledger: Value = trader.exchange.get("/ledger").await?;
        let wallet = number(&ledger["futures"]["accounts"]["hedge"]["wallet"]);
        let is_wallet = |balances: &Value| number(&balances[0]["expected"]) == wallet;
        trader.wait_for("balance list --account hedge", is_wallet).await?;

        flatten_warns_of_order_by_hand(&trader).await
    });
}

async fn flatten_warns_of_order_by_hand(trader: &Trader) -> Result<()> {
    let order = json!({
        "product": "futures", "account": "hedge", "symbol": "BTCUSDT", "side": "BUY", "positionSide": "LONG",
        "type": "LIMIT", "timeInForce": "GTC", "quantity": "0.01", "price": "57000",
    });
    trader.control("/orders", &order).await?;
    trader.wait_for("order list --account hedge --status open", |open| rows(open).count() == 1).await?;

    let flattened = trader.attempt("kill-switch engage --scope strategy:hedge --flatten --yes").await?;
    ensure!(flattened.stderr.contains("1 orders that were placed by hand"), "{flattened:?}");
    Ok(())
}

/// The desk wants another position mode, margin type and leverage than the exchange has. `venue configure`
/// must change all three, and report those that the exchange refuses.
#[test]
fn operator_sets_up_and_configures_account() {
    suite::parallel(async {
        // The exchange begins in one-way mode, with a leverage of 20.
        let exchange_flags = ["--futures-account=hedge", "--dated-contract"].map(String::from).into();
        let setup = Setup {
            exchange_flags,
            desk_file: None,
            lease: "unused",
            node_count: 1,
            ..Setup::futures_example()
        };
        let desk = Desk::start(setup).await?;
        let trader = trader(desk.exchange.control(), desk.cli()).await?;
        let dated = trader.attempt("desk symbols usdm BTCUSDT_991225").await?.expect(3, "UNKNOWN_NAME")?;
        ensure!(dated.stderr.contains("dated contract"), "{dated:?}");

        let (folder, key_file) = (desk.directory.join("setup"), desk.directory.join("key"));
        std::fs::write(&key_file, "hedgeHmacKey\nhedgeHmacSecret\n")?;
        let added = trader
            .run(&format!(
                "setup account {} hedge --desk-only --exchange binance-usdm-testnet --url http://{} --venue usdm \
                 --key-file {} --symbols BTCUSDT --position-mode hedge --leverage 5 --margin-type isolated",
                folder.display(),
                desk.exchange.address(),
                key_file.display()
            ))
            .await?;
        ensure!(
            added["node_lines"].to_string().contains("binance-usdm") && added.to_string().contains(CONFIGURE)
        );
        trader.run(&format!("desk apply {} --reason test", folder.join("desk.toml").display())).await?;

        let checked = trader.attempt("venue check").await?.expect(1, "CHECK_FAILED")?;
        ensure!(checked.stdout.contains(CONFIGURE), "{checked:?}");
        ensure!(results(&trader.run(&format!("{CONFIGURE} --dry-run")).await?) == ["differs"; 3]);
        trader.attempt(CONFIGURE).await?.expect(2, "USAGE")?;

        // With an open order the exchange changes only the leverage.
        let by_hand = json!({"product": "futures", "account": "hedge", "symbol": "BTCUSDT", "side": "BUY", "type": "LIMIT",
            "timeInForce": "GTC", "quantity": "0.001", "price": "57000"});
        let by_hand: Value = serde_json::from_str(&trader.exchange.post("/orders", &by_hand).await?)?;
        let refused = trader.attempt(&format!("{CONFIGURE} --yes")).await?.expect(6, "REFUSED")?;
        ensure!(results(&refused.json()?) == ["refused", "refused", "changed"], "{refused:?}");
        ensure!(refused.stderr.contains("open orders in BTCUSDT"), "{refused:?}");

        let expire = json!({"product": "futures", "account": "hedge", "symbol": "BTCUSDT", "order_id": by_hand["orderId"]});
        trader.control("/expire", &expire).await?;
        ensure!(results(&trader.run(&format!("{CONFIGURE} --yes --reason first")).await?) == ["changed"; 2]);
        trader.run("venue check").await?;
        let audits = trader.run("audit list --action venue").await?;
        ensure!(audits.to_string().contains("leverage of BTCUSDT is 20 (desk: 5)"), "{audits}");

        // The limit to reducing orders ends by itself.
        let entry = LONG.replace("0.02", "0.001");
        wait::until(WITHIN, "an entry", || async { Ok(Some(trader.submit(&entry).await?.expect(0, "")?)) })
            .await?;
        wait_positions(&trader, 0.001, 0.0).await?;

        // Without the cluster, a mass cancel keeps the stop unless `--all-stops` is given.
        let stop = trader.place(&STOP.replace("0.01", "0.001"), "OPEN").await?;
        trader.place(&RESTING.replace("57000", "58000"), "OPEN").await?;
        let config = desk.nodes[0].file.path();
        let break_glass = format!("venue cancel-all --break-glass --yes --config {}", config.display());
        let canceled = trader.run(&break_glass).await?;
        ensure!(canceled[0]["canceled"] == 1 && canceled[0]["stops_kept"] == 1, "{canceled}");
        let shown = trader.run(&format!("venue show --break-glass --config {}", config.display())).await?;
        ensure!(
            shown[0]["positions"][0]["quantity"] == "0.001"
                && shown[0]["orders"][0]["stop_price"].is_string(),
            "{shown}"
        );
        ensure!(trader.run(&format!("{break_glass} --all-stops")).await?[0]["stops_canceled"] == 1);
        trader.wait_status_soon(stop, "CANCELED").await
    });
}

#[test]
fn drill_settles_facts_and_leaves_nothing() {
    suite::parallel(async {
        // One-way mode, whose sales need `reduce_only`. The other tests have hedge mode.
        let desk = Desk::start(Setup {
            desk_file: Some(
                FUTURES_EXAMPLE.replace("position_mode = \"hedge\"", "position_mode = \"one-way\""),
            ),
            exchange_flags: vec!["--futures-account=hedge,leverage=5".into()],
            lease: "unused",
            node_count: 1,
            ..Setup::futures_example()
        })
        .await?;
        desk.control(
            "/settings",
            json!({"futures": {"countdown_cancels_stops": true, "negative_fees": true}}),
        )
        .await?;

        let result = drill(&desk).await?;
        ensure!(warnings(&result) == ["countdown", "hand_over", "unsettled"], "{result}");
        ensure!(result.to_string().contains("listenKey=KEY delivers"), "{result}");

        let exchange = desk.exchange.control();
        ensure!(open_orders(exchange).await?.is_empty(), "an order is open after {result}");
        let ledger: Value = exchange.get("/ledger").await?;
        let position = &ledger["futures"]["accounts"]["hedge"]["positions"]["BTCUSDT"];
        ensure!(number(&position["quantity"]) == 0.0, "{position}");
        Ok(())
    });
}

/// The exchange gives the other answer to each question that the drill settles about stops and streams.
/// Tenure can live with each, so none fails.
#[test]
fn drill_reports_the_other_answers() {
    suite::parallel(async {
        let desk = Desk::start(Setup { lease: "unused", node_count: 1, ..Setup::futures_example() }).await?;
        let other = json!({"lenient_closing_stops": true, "silent_streams": "query"});
        desk.control("/settings", json!({ "futures": other })).await?;

        let result = drill(&desk).await?;
        let expected = ["early_stop", "hand_over", "second_stop", "stop_expiry", "unsettled"];
        ensure!(warnings(&result) == expected, "{result}");
        ensure!(result.to_string().contains("listenKey=KEY is silent"), "{result}");
        ensure!(open_orders(desk.exchange.control()).await?.is_empty(), "an order is open after {result}");
        Ok(())
    });
}

/// Runs an exchange drill that must pass, and returns its result.
async fn drill(desk: &Desk) -> Result<Value> {
    let report = desk.directory.join("report.json");
    let drill =
        format!("drill exchange usdm --account hedge --symbol BTCUSDT --yes --report {}", report.display());
    desk.cli().json(&Vec::from_iter(drill.split(' '))).await
}

/// Returns the names of the checks of a drill that warn.
fn warnings(result: &Value) -> Vec<&Value> {
    rows(&result["checks"]).filter(|check| check["status"] == "warning").map(|check| &check["name"]).collect()
}

/// A direct account can be at any kind of venue. Only `position_mode` makes a futures account.
#[test]
fn direct_account_without_mode_stays_spot() {
    suite::parallel(async {
        let desk_file = tests::desk::EXAMPLE.replace("kind = \"binance-spot\"", "kind = \"binance-usdm\"");
        let desk_file = desk_file.replace("mode = \"gateway\"", "mode = \"direct\"");
        let setup = Setup { desk_file: Some(desk_file), lease: "desk", node_count: 1, ..Setup::example() };
        let desk = Desk::start(setup).await?;
        let trader = desk.trader();
        let authorize = |key: &str, more: &str| {
            format!(
                "order authorize --account sim --strategy mm --trader ann --lease desk --token {} --key {key} \
                 --symbol BTCUSDT --side buy --type limit --quantity 0.01 --price 60000 {more}",
                desk.token
            )
        };

        // As on Spot, a fee in the base asset makes the position smaller.
        let order =
            trader.run(&authorize("first", "")).await?["order_id"].as_u64().context("an order has an id")?;
        let fill = "--ended filled --filled 0.01 --venue-order-id 7 --fill 1,0.01,60000,0.001,BTC";
        trader.run(&format!("order report {order} {fill}")).await?;
        let positions = trader.run("position list --strategy mm").await?;
        ensure!(
            number(&positions[0]["quantity"]) == 0.009 && positions[0]["margin"].is_null(),
            "{positions}"
        );

        trader.attempt(&authorize("second", "--position-side long")).await?.expect(2, "INVALID_ORDER")?;
        trader.attempt("venue configure sim --account sim --yes").await?.expect(2, "INVALID").map(drop)
    });
}

/// Returns a trader of the strategy `hedge`, with its lease.
async fn trader(exchange: Control, cli: Cli) -> Result<Trader> {
    let grant = cli.json(&["lease", "acquire", "hedge", "--holder", "test", "--ttl", "1h"]).await?;
    let mut trader = Trader::new(exchange, cli, grant["token"].as_u64().context("a grant has a token")?);
    (trader.account, trader.strategy) = ("hedge", "hedge");
    Ok(trader)
}

/// Waits until the log and the exchange both have these positions in BTCUSDT.
async fn wait_positions(trader: &Trader, long: f64, short: f64) -> Result<()> {
    wait::until(WITHIN, "the positions", || async {
        let logged = trader.run("position list --account hedge").await?;
        let ledger: Value = trader.exchange.get("/ledger").await?;
        let actual = &ledger["futures"]["accounts"]["hedge"]["positions"]["BTCUSDT"]["sides"];

        for (side, expected) in [("LONG", long), ("SHORT", short)] {
            let row = rows(&logged).find(|row| row["position_side"] == side);
            ensure!(row.map_or(0.0, |row| number(&row["quantity"])) == expected, "{logged}");
            ensure!(number(&actual[side]["quantity"]) == expected, "{actual}");
        }
        Ok(Some(()))
    })
    .await
}

/// Returns the orders and stops of the account that are open at the exchange.
async fn open_orders(exchange: Control) -> Result<Vec<Value>> {
    let ledger: Value = exchange.get("/ledger").await?;
    let all = rows(&ledger["futures"]["orders"]).chain(rows(&ledger["futures"]["algo_orders"]));
    let is_open = |order: &Value| order["status"] == "NEW" || order["algoStatus"] == "NEW";
    Ok(all.filter(|order| order["account"] == "hedge" && is_open(order)).cloned().collect())
}

/// Returns the result of each setting in the output of `venue configure`.
fn results(changes: &Value) -> Vec<&Value> {
    rows(changes).map(|change| &change["result"]).collect()
}

/// Parses a decimal. Anything else equals no number.
fn number(decimal: &Value) -> f64 {
    decimal.as_str().and_then(|text| text.parse().ok()).unwrap_or(f64::NAN)
}

fn rows(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
