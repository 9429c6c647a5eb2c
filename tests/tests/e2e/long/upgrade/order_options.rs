//! The options of an order and OCO lists, which both builds must apply alike.

use anyhow::{Context, Result, ensure};
use tests::cli::{Cli, CommandResult};
use tests::node::Node;
use tests::trading;
use wire::v1::OrderType;

use super::refusals;

/// Start of the keys of these orders.
const KEYS: &str = "option";

/// The name of each option, and its arguments of `tenure order`.
const CASES: [(&str, &str); 6] = [
    ("trailing_delta_bps", "authorize --type stop_loss --stop-price 110 --trailing-delta-bps 50"),
    ("self_trade_prevention", "authorize --type limit --price 100 --self-trade-prevention expire_both"),
    ("venue_strategy_id", "authorize --type limit --price 100 --venue-strategy-id 7"),
    ("venue_strategy_type", "authorize --type limit --price 100 --venue-strategy-type 1000000"),
    ("quote_quantity", "authorize --type market --quote-quantity 10"),
    (
        "OCO list",
        "authorize-oco --type stop_loss --stop-price 110 --target-key option-target --target-price 90",
    ),
];

/// Checks that each case is authorised with what it asks for.
pub(super) async fn authorize_all(node: &Node, token: u64) -> Result<()> {
    allow_types(node.file.first_port).await?;

    let cli = Cli::of_nodes([node]);
    for (number, (name, arguments)) in CASES.into_iter().enumerate() {
        let shown = authorize(&cli, number, arguments, token).await?.expect(0, "")?.json()?;
        let (order, field) = match shown.get("target") {
            Some(target) => (target, "other_leg_id"),
            None => (&shown, name),
        };
        ensure!(order["status"] == "SUBMITTING" && !order[field].is_null(), "{name}: {shown}");
    }
    Ok(())
}

async fn authorize(cli: &Cli, number: usize, arguments: &str, token: u64) -> Result<CommandResult> {
    let (account, strategy) = (trading::ACCOUNTS[0], trading::STRATEGIES[0]);
    let command = format!(
        "order {arguments} --key {KEYS}-{number} --account {account} --strategy {strategy} --symbol BTCUSDT --side buy \
         --quantity 0.1 --trader ann --lease desk --token {token}"
    );
    cli.run_json(&command.split_whitespace().collect::<Vec<_>>()).await
}

/// Adds the types of these orders to the venue of the direct accounts.
async fn allow_types(port: u16) -> Result<()> {
    let mut desk = refusals::shown(port).await?;
    let venue = desk.venues.iter_mut().find(|venue| venue.id == "sim").context("the venue `sim`")?;
    let types = [OrderType::Limit, OrderType::LimitMaker, OrderType::Market, OrderType::StopLoss];
    for symbol in &mut venue.symbols {
        symbol.order_types = types.map(i32::from).into();
    }
    Ok(refusals::apply(port, desk).await?)
}
