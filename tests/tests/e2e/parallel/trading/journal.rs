//! The journal, its statement and its verification on the command line, held to the exchange's ledger.

use anyhow::{Context, Result, ensure};
use rust_decimal::Decimal;
use serde_json::{Value, json};
use tests::desk::{Desk, Setup};
use tests::gateway::ACCOUNT;
use tests::suite;
use tests::trader::{MARKET, Trader};

/// The limit of the same name in the product.
const ASSIGNED_TRADES_MAX: usize = 256;

fn decimal(text: &Value) -> Result<Decimal> {
    Ok(text.as_str().with_context(|| format!("{text} is no decimal"))?.parse()?)
}

fn sum<'a>(amounts: impl IntoIterator<Item = &'a Value>) -> Result<Decimal> {
    amounts.into_iter().map(decimal).sum()
}

async fn trade_by_hand(trader: &Trader, side: &str, quantity: &str) -> Result<()> {
    let order = json!({"account": ACCOUNT, "symbol": "ETHUSDT", "side": side, "type": "MARKET", "quantity": quantity});
    trader.control("/orders", &order).await
}

async fn export(desk: &Desk, format: &str) -> Result<String> {
    Ok(desk.cli().run(&["journal", "export", "--format", format]).await?.expect(0, "")?.stdout)
}

#[test]
fn journal_and_statement_equal_the_ledger_after_lost_events() {
    suite::parallel(async {
        let desk = Desk::start(Setup::example()).await?;
        let trader = desk.trader();
        trader.place(MARKET, "FILLED").await?;
        trader.control("/faults", &json!({"faults": [{"on": "event", "count": null, "do": "lose"}]})).await?;
        for side in ["BUY", "BUY", "SELL"] {
            trade_by_hand(&trader, side, "0.1").await?;
        }

        // Trades by hand keep the account from agreeing, until they are assigned.
        trader.attempt("reconcile run").await?.expect(8, "REFUSED")?;
        let assign = "journal assign --account main --strategy manual --symbol ETHUSDT --from by-hand";
        let preview = trader.run(&format!("{assign} --dry-run")).await?;
        ensure!(preview["quantity"] == "0.0998", "{preview}");
        trader.run(&format!("{assign} --reason mine --yes")).await?;
        let report = trader.run("reconcile run").await?;
        ensure!(report[0]["agrees"] == true && report[0]["verified_until"].is_string(), "{report}");

        // The whole sale would leave the strategy short, so the report offers it only its position.
        trade_by_hand(&trader, "SELL", "0.1").await?;
        let refused = trader.attempt("reconcile run").await?.expect(8, "REFUSED")?.json()?;
        let next = refused[0]["discrepancies"][0]["next"].as_str().context("no next step")?;
        ensure!(next.contains("--by -0.0998 --strategy manual "), "{refused}");
        ensure!(next.ends_with("--by -0.1 --reason WHY"), "{refused}");
        trader.attempt(&format!("{assign} --dry-run")).await?.expect(6, "REFUSED")?;

        // A trade that has moved with its whole position cannot move again.
        let lines = export(&desk, "jsonl").await?;
        let purchase = lines.lines().find(|line| line.contains("ETHUSDT")).context("no trade by hand")?;
        let order = &serde_json::from_str::<Value>(purchase)?["order_id"];
        trader.attempt(&format!("{assign} --orders {order} --dry-run")).await?.expect(6, "REFUSED")?;

        // A retry under the same key takes nothing from the holdings again.
        let adjust =
            "position adjust --account main --strategy manual --symbol ETHUSDT --key k --reason mine --yes";
        let first = trader.run(&format!("{adjust} --by 1")).await?;
        let again = trader.run(&format!("{adjust} --by 1")).await?;
        ensure!(again[0]["quantity"] == first[0]["quantity"], "{first} and then {again}");
        trader.attempt(&format!("{adjust} --by 2")).await?.expect(6, "DUPLICATE_KEY")?;

        let ledger: Value = trader.exchange.get("/ledger").await?;
        let statement = trader.run("statement --account main").await?;
        let lines = export(&desk, "jsonl").await?;
        let rows = lines.lines().map(serde_json::from_str).collect::<Result<Vec<Value>, _>>()?;
        for asset in ["BTC", "ETH", "USDT"] {
            let held = &ledger["accounts"][ACCOUNT]["balances"][asset];
            let held = sum([&held["free"], &held["locked"]])?;
            let amounts = rows.iter().filter(|row| row["asset"] == asset).map(|row| &row["amount"]);
            ensure!(sum(amounts)? == held, "the exchange has {held} {asset}: {lines}");

            let mut balances = statement["balances"].as_array().into_iter().flatten();
            let stated = balances.find(|balance| balance["asset"] == asset).context("an asset is missing")?;
            ensure!(decimal(&stated["closing"])? == held, "the exchange has {held}: {stated}");
        }

        let reliability = trader.run("report reliability").await?;
        let mut objectives = reliability["objectives"].as_array().into_iter().flatten();
        let objective = objectives.find(|it| it["name"] == "verification_time").context("no objective")?;
        ensure!(objective["met"] == true && objective["measured"] != "no row has waited", "{objective}");

        let csv = export(&desk, "csv").await?;
        ensure!(csv.lines().count() == rows.len() + 1, "{csv}");
        let beancount = export(&desk, "beancount").await?;
        ensure!(beancount.contains(" balance Assets:Main:USDT "), "{beancount}");
        Ok(())
    });
}

#[test]
fn named_orders_are_assigned_once_and_up_to_the_limit() {
    suite::parallel(async {
        let desk = Desk::start(Setup::example()).await?;
        let trader = desk.trader();
        trader.place(MARKET, "FILLED").await?;
        for _ in 0..=ASSIGNED_TRADES_MAX {
            trade_by_hand(&trader, "BUY", "0.01").await?;
        }
        trader.attempt("reconcile run").await?.expect(8, "REFUSED")?;

        let lines = export(&desk, "jsonl").await?;
        let rows = lines.lines().map(serde_json::from_str).collect::<Result<Vec<Value>, _>>()?;
        let purchases = rows.iter().filter(|row| row["kind"] == "trade" && row["asset"] == "ETH");
        let orders = Vec::from_iter(purchases.map(|row| row["order_id"].to_string()));
        let assign = |orders: &[String]| {
            let names = "--account main --strategy manual --symbol ETHUSDT --from by-hand";
            format!("journal assign {names} --orders {} --reason mine --yes", orders.join(","))
        };

        trader.attempt(&assign(&orders)).await?.expect(2, "INVALID")?;
        let (most, last) = orders.split_at(ASSIGNED_TRADES_MAX);
        let assigned = trader.run(&assign(most)).await?;
        ensure!(assigned["quantity"] == "2.55744", "{assigned}");
        trader.attempt(&assign(&most[..1])).await?.expect(6, "REFUSED")?;

        // The account agrees once the last trade has a strategy.
        trader.attempt("reconcile run").await?.expect(8, "REFUSED")?;
        trader.run(&assign(last)).await?;
        let report = trader.run("reconcile run").await?;
        ensure!(report[0]["agrees"] == true, "{report}");
        Ok(())
    });
}
