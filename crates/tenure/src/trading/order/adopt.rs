//! `tenure order adopt`: gives external or restored orders to a strategy.
//!
//! A dry run selects the orders. The command then names exactly those, so that an order which appears during
//! the confirmation is not adopted unseen.

use anyhow::Result;
use cli_common::failure::Failure;
use cli_common::output::{Format, warn};
use tenure_client::{Client, request_id};
use tenure_json::order::Adopted;
use wire::v1;

use super::table;
use crate::args::Why;
use crate::command::{confirmed, require_reason};

#[derive(clap::Args, Debug)]
pub struct Adopt {
    /// Name of a gateway account.
    #[arg(long)]
    account: String,
    /// Name of the strategy. It gets the orders in all symbols that it may trade.
    #[arg(long)]
    strategy: String,
    /// Only orders for this symbol.
    #[arg(long, conflicts_with = "orders")]
    symbol: Option<String>,
    /// Only this order, even if it has closed, and the other legs of its list. Repeat it for several.
    #[arg(long = "order", value_name = "ID")]
    orders: Vec<u64>,
    /// List the orders and the warnings, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    why: Why,
}

pub(super) async fn run(client: &Client, adopt: Adopt, format: Format) -> Result<()> {
    let Adopt { account, strategy, symbol, orders, dry_run, why } = adopt;
    if !dry_run {
        require_reason(&why)?;
    }

    let names = v1::AdoptRequest { account, strategy, ..v1::AdoptRequest::default() };
    let symbol = symbol.unwrap_or_default();
    let planned =
        call(client, v1::AdoptRequest { symbol, order_ids: orders, dry_run: true, ..names.clone() }).await?;
    for warning in &planned.warnings {
        warn(warning);
    }

    let v1::AdoptRequest { account, strategy, .. } = &names;
    if planned.orders.is_empty() {
        warn(format!("account {account} has no order that strategy {strategy} could adopt"));
    }
    if dry_run || planned.orders.is_empty() {
        return print(&planned, format);
    }

    if !why.yes {
        eprint!("{}", table::many(&planned.orders));
    }
    let listed = match planned.orders.len() {
        1 => "this order".to_owned(),
        count => format!("these {count} orders"),
    };
    let question = format!("Give {listed} on account {account} to strategy {strategy}?");
    let reason = Some(confirmed(client, why, &question).await?);

    let order_ids = planned.orders.iter().map(|order| order.order_id).collect();
    let adopted =
        call(client, v1::AdoptRequest { order_ids, reason, request_id: request_id(), ..names }).await?;

    // An order can have traded during the confirmation.
    for warning in adopted.warnings.iter().filter(|warning| !planned.warnings.contains(warning)) {
        warn(warning);
    }
    print(&adopted, format)
}

async fn call(client: &Client, request: v1::AdoptRequest) -> Result<Adopted, Failure> {
    let reply = client.call(async |node| Client::orders(node).adopt(request.clone()).await).await?;
    Ok(reply.into())
}

fn print(adopted: &Adopted, format: Format) -> Result<()> {
    Ok(format.many(&adopted.orders, |orders| table::many(orders.iter()))?)
}
