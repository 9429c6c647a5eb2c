//! Records of standbys and protection in a fixture: the state of a lease, adopted orders, lost stops,
//! trailing stops on futures, silences and safeguards.

use anyhow::Result;
use serde_json::{Value, json};
use tests::trader::Trader;

use super::fixture_futures::STOP;

/// Records all of that in one life of the node. `one_way` has a position.
pub(crate) async fn keep(spot: &Trader, one_way: &Trader, life: &str) -> Result<()> {
    let (lease, token) = (one_way.strategy, one_way.token);
    for change in
        [format!("set {lease} level {life}"), format!("set {lease} gone 1"), format!("unset {lease} gone")]
    {
        one_way.run(&format!("lease state {change} --token {token}")).await?;
    }

    let trailing = "--symbol BTCUSDT --side sell --type stop_loss --quantity 0.001 --trailing-delta-bps 500";
    one_way.place(&format!("{trailing} --reduce-only --price-protect"), "OPEN").await?;

    adopt_order(spot).await?;
    lose_stop(spot).await?;

    spot.run(&format!("notify silence --code disk_filling --for 30d --reason {life}")).await?;
    spot.run(&format!("safeguard accept-absence restore-drill --reason {life}")).await?;
    spot.run(&format!("user add backup-{life} --role backup")).await.map(drop)
}

/// Places an order by hand, and gives it to the strategy.
async fn adopt_order(spot: &Trader) -> Result<()> {
    let by_hand = json!({
        "account": spot.account, "symbol": "BTCUSDT", "side": "BUY", "type": "LIMIT", "timeInForce": "GTC",
        "quantity": "0.001", "price": "56000",
    });
    spot.control("/orders", &by_hand).await?;

    let adopt = format!("order adopt --account {} --strategy {}", spot.account, spot.strategy);
    let is_listed = |listed: &Value| listed[0].is_object();
    spot.wait_for(&format!("{adopt} --dry-run"), is_listed).await?;
    spot.run(&format!("{adopt} --reason moved --yes")).await.map(drop)
}

/// Places a stop, and lets the exchange expire it.
pub(crate) async fn lose_stop(spot: &Trader) -> Result<()> {
    let stop = spot.place(STOP, "OPEN").await?;
    let name = spot.get(stop).await?["client_order_id"].take();

    let expire = json!({"account": spot.account, "symbol": "BTCUSDT", "client_order_id": name});
    spot.control("/expire", &expire).await?;
    spot.wait_status(stop, "EXPIRED").await.map(drop)
}
