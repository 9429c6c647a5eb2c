//! The options of an order and OCO lists, which need level 6. A node of the last release skips fields that it does not know, so
//! they must never reach it. Before the level is raised each is refused by name, and afterwards each is authorised.

use anyhow::{Context, Result, ensure};
use tests::cli::{Cli, CommandResult};
use tests::node::Node;
use tests::{grpc, trading};
use tonic::Code;
use wire::v1::{self, OrderType};

use super::refusals;

/// Start of the keys of these orders.
const KEYS: &str = "option";

/// The name by which each is refused, and its arguments of `tenure order`.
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

/// Checks that the present command line refuses each case at a new and at an old node, and that the new node does so itself.
pub(super) async fn refuse_by_name(new: &Node, old: &Node, token: u64) -> Result<()> {
    for node in [new, old] {
        let cli = Cli::of_nodes([node]);
        for (number, (name, arguments)) in CASES.into_iter().enumerate() {
            let refused = authorize(&cli, number, arguments, token).await?.error()?;
            let message = refused["message"].as_str().unwrap_or_default();
            ensure!(refused["reason"] == "INVALID_ORDER" && is_refusal_of(name, message), "{refused}");
        }
    }

    // A client that was generated from the protobuf files does not ask for the level.
    let plain = v1::NewOrder { key: format!("{KEYS}-0"), ..trading::order(0, token) };
    let order = v1::NewOrder { venue_strategy_id: Some(7), ..plain.clone() };
    let request = v1::AuthorizeRequest { order: Some(order), request_id: grpc::request_id() };
    let refused = grpc::orders(new.file.first_port)?.authorize(request).await.err().context("a refusal")?;
    ensure!(is_refusal_of("venue_strategy_id", refused.message()), "{refused:?}");

    // A list has methods of its own, so that an old node cannot take it for one order.
    let list = v1::OcoRequest { stop: Some(plain), ..Default::default() };
    let refused = grpc::orders(old.file.first_port)?.authorize_oco(list).await.err().context("a refusal")?;
    ensure!(refused.code() == Code::Unimplemented, "{refused:?}");

    let cli = Cli::of_nodes([new]);
    for number in 0..CASES.len() {
        let key = format!("{KEYS}-{number}");
        let get = ["order", "get", "--strategy", trading::STRATEGIES[0], "--key", &key];
        cli.run_json(&get).await?.expect(3, "UNKNOWN_ORDER").context("a refused order was recorded")?;
    }
    Ok(())
}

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

fn is_refusal_of(name: &str, message: &str) -> bool {
    message.contains(&format!("{name}: needs feature level 6"))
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
