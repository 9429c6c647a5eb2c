//! Futures accounts of a fixture: positions in both modes, stops, amendments, funding, a liquidation, and
//! flattens.

use anyhow::Result;
use serde_json::{Value, json};
use tests::desk::Desk;
use tests::trader::{MARKET, RESTING, Trader};

/// The account in hedge mode.
pub(crate) const HEDGE: &str = "hedge";

/// The accounts in one-way mode: one for each life of the node.
pub(crate) const ONE_WAY: [&str; 2] = ["account3", "account4"];

const ACCOUNTS: [&str; 3] = [HEDGE, ONE_WAY[0], ONE_WAY[1]];

/// Terms of a stop for the position of [`MARKET`].
pub(crate) const STOP: &str =
    "--symbol BTCUSDT --side sell --type stop_loss --quantity 0.001 --stop-price 57000";

const VENUE: &str = r#"
[venues.usdm]
kind = "binance-usdm"

[venues.usdm.symbols.BTCUSDT]
base = "BTC"
quote = "USDT"
tick = "0.1"
step = "0.001"
quantity_min = "0.001"
quantity_max = "1000"
notional_min = "5"
order_types = ["LIMIT", "MARKET", "STOP_LOSS", "TAKE_PROFIT"]
reference_price = "60000"
"#;

/// Returns the flags with which the exchange has these accounts.
pub(crate) fn exchange_flags() -> Vec<String> {
    let flag = |account| {
        let mode = if account == HEDGE { "hedge" } else { "isolated" };
        format!("--futures-account={account},{mode},leverage=5")
    };
    ACCOUNTS.into_iter().map(flag).chain(["--accounts=4".into()]).collect()
}

/// Restarts the nodes with the keys of the futures accounts, and applies a Spot desk together with them. Each
/// account has a strategy and a lease of its name. Returns their traders, that of [`HEDGE`] first.
pub(crate) async fn open(desk: &mut Desk, spot_desk: &str) -> Result<[Trader; 3]> {
    let mut settings =
        format!("[venues.usdm]\nkind = \"binance-usdm\"\nurl = \"http://{}\"\n", desk.exchange.address());
    for account in ACCOUNTS {
        settings += &format!("[accounts.{account}]\nvenue = \"usdm\"\n");
        for (part, suffix) in [("api_key", "HmacKey"), ("secret", "HmacSecret")] {
            let file = desk.directory.join(format!("{part}.{account}"));
            std::fs::write(&file, format!("{account}{suffix}"))?;
            settings += &format!("{part} = {{ file = {file:?} }}\n");
        }
    }

    let mut files = desk.stop().await?;
    for file in &mut files {
        file.settings += &settings;
    }
    desk.start_again(files).await?;

    desk.apply(&format!("{spot_desk}{VENUE}{}", ACCOUNTS.map(tables).concat())).await?;
    desk.wait_open().await?;

    let trader = async |name| {
        let mut trader = Trader::new(desk.exchange.control(), desk.cli(), desk.acquire(name).await?);
        (trader.account, trader.strategy) = (name, name);
        anyhow::Ok(trader)
    };
    Ok([trader(HEDGE).await?, trader(ONE_WAY[0]).await?, trader(ONE_WAY[1]).await?])
}

/// Returns the tables of the desk file for an account and its strategy.
fn tables(account: &str) -> String {
    let (mode, margin) = if account == HEDGE { ("hedge", "cross") } else { ("one-way", "isolated") };
    format!(
        r#"
[accounts.{account}]
venue = "usdm"
mode = "gateway"
position_mode = "{mode}"
leverage = 5
margin_type = "{margin}"
limits = {{ position_max = "1", daily_notional_max = "1000000", daily_loss_max = "50000", limit_exits = false }}

[strategies.{account}]
accounts = ["{account}"]
lease = "{account}"
"#
    )
}

/// Creates the orders of one life of the node. Both accounts keep a position with a stop.
pub(crate) async fn trade(hedge: &Trader, one_way: &Trader) -> Result<()> {
    let short = "--symbol BTCUSDT --position-side short --quantity 0.005";
    hedge
        .place("--symbol BTCUSDT --position-side long --side buy --type market --quantity 0.02", "FILLED")
        .await?;
    hedge.place(&format!("{short} --side sell --type market"), "FILLED").await?;
    hedge.place(&format!("{short} --side buy --type take_profit --stop-price 55000"), "OPEN").await?;

    let resting = hedge.place(&format!("{RESTING} --position-side long"), "OPEN").await?;
    hedge.run(&format!("order amend {resting} --price 57100 {}", hedge.lease())).await?;

    let stop = format!("{STOP} --position-side long");
    let triggered = hedge.place(&stop, "OPEN").await?;
    let name = hedge.get(triggered).await?["client_order_id"].take();
    hedge
        .control("/futures/trigger", &json!({"account": HEDGE, "symbol": "BTCUSDT", "client_algo_id": name}))
        .await?;
    hedge.wait_status(triggered, "FILLED").await?;
    hedge.place(&stop, "OPEN").await?;

    // The one-way account is liquidated, accepts the finding, and opens a new position.
    let positions = format!("position list --account {}", one_way.account);
    one_way.place(MARKET, "FILLED").await?;
    one_way.control("/futures/liquidate", &json!({"account": one_way.account, "symbol": "BTCUSDT"})).await?;
    one_way.wait_for(&positions, |rows| rows[0]["quantity"] == "0").await?;
    let findings = format!("reconcile findings --account {}", one_way.account);
    let findings = one_way.wait_for(&findings, |rows| rows[0].is_object()).await?;
    one_way.run(&format!("reconcile accept {} --reason liquidated --yes", findings[0]["id"])).await?;

    one_way.place(MARKET, "FILLED").await?;
    one_way.place(&format!("{STOP} --reduce-only"), "OPEN").await?;

    let funding = one_way.run(&positions).await?[0]["funding"].take();
    one_way.control("/futures/funding", &json!({"symbol": "BTCUSDT", "rate": "0.0001"})).await?;
    one_way.wait_for(&positions, |rows| rows[0]["funding"] != funding).await.map(drop)
}

/// Closes the positions of an account. Its kill switch stays engaged.
pub(crate) async fn flatten(trader: &Trader) -> Result<()> {
    let engage =
        format!("kill-switch engage --scope account:{} --flatten --reason drill --yes", trader.account);
    trader.run(&engage).await.map(drop)
}

/// Begins a flatten whose closing order never reaches the exchange.
pub(crate) async fn begin_flatten(trader: &Trader, http_port: u16) -> Result<()> {
    let new_order = json!({"method": "POST", "path": "/fapi/v1/order"});
    trader
        .exchange
        .arm(&[json!({"on": "request", "match": new_order, "count": null, "do": "drop_request"})])
        .await?;

    let path = format!("kill-switches/account:{}/engage", trader.account);
    super::fixture_books::post(http_port, &path, json!({"flatten": true, "reason": "drill"})).await?;

    let unknown = format!("order list --account {} --status submit_unknown", trader.account);
    trader.wait_for(&unknown, |orders: &Value| orders[0].is_object()).await.map(drop)
}
