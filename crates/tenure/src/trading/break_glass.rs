//! `tenure venue cancel-all --break-glass`: cancels the cluster's orders at the exchanges in one node's file, without a cluster.
//!
//! It knows them by the cluster's tag in their client order ids, so orders that were placed by hand, or by another cluster, stay.
//! It writes nothing: the cluster finds the cancels when it reconciles. It sends no more once an exchange demands a pause.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::OnceLock;

use anyhow::{Result, ensure};
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, or_dash};
use domain::orders::Tag;
use domain::orders::report::{Fact, OrderName};
use domain::{AccountId, Serial, Symbol, VenueOrderId};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use node::config::Config;
use node::exchanges::Exchanges;
use serde::Serialize;
use store::{Identity, RealDisk};
use venue::limits::CANCEL_CONNECTIONS;
use venue::{Answer, Exchange, NotSentReason, OrderRef, Outcome, Signal};

use crate::args::Why;
use crate::cluster::stopped;
use crate::command::confirmed_at;

/// Number of times that the open orders are listed and canceled. One more list shows what is left.
const ROUNDS: usize = 3;

#[derive(clap::Args, Debug)]
pub struct CancelAll {
    /// Confirms that the cluster is bypassed. While it has a quorum, use `tenure kill-switch engage --cancel`.
    #[arg(long, required = true)]
    break_glass: bool,
    /// Configuration file of a node, with the exchanges and their API keys.
    #[arg(long, value_name = "FILE", default_value = "/etc/tenure/node.toml")]
    config: PathBuf,
    /// Only this account. Default: all in the file.
    #[arg(long)]
    account: Option<AccountId>,
    /// Tag of the cluster: the four characters after the q of its client order ids. Default: from the node's data directory, or else
    /// the only one among the open orders.
    #[arg(long, value_parser = |text: &str| Tag::parse(text).ok_or("must be four characters, a to z and 0 to 9"))]
    tag: Option<Tag>,
    #[command(flatten)]
    why: Why,
}

#[derive(Default, Serialize)]
struct Canceled {
    account: String,
    canceled: usize,
    /// Stop orders among them. Without the cluster nobody knows which of them protected a position.
    stops_canceled: usize,
    /// Orders of the cluster that the exchange still lists.
    open: usize,
    /// Orders that were left alone: those placed by hand, and those of other clusters by tag.
    by_hand: usize,
    other_clusters: BTreeMap<String, usize>,
    error: Option<String>,
}

pub(super) async fn run(
    CancelAll { config, account, tag, why, .. }: CancelAll,
    format: Format,
) -> Result<()> {
    let config = Config::load(&config)?;
    let mut accounts = Exchanges::open(&config)?.accounts();
    accounts.retain(|id, _| account.as_ref().is_none_or(|wanted| wanted == id));
    let name = account.map_or_else(|| "NAME".to_owned(), |id| id.to_string());
    ensure!(
        !accounts.is_empty(),
        Failure::usage(format!("the file of {} has no table [accounts.{name}]", config.name()))
    );
    let question = "Cancel all orders of the cluster at the exchange, without the cluster?";
    confirmed_at(&stopped::describe_cluster(&config), why, question)?;
    let identity = || Identity::open(&RealDisk::shared(&config.node.data)).ok().flatten();
    let tag = tag.or_else(|| Some(Tag::of(u128::from_be_bytes(identity()?.cluster_id))));
    let results = join_all(accounts.iter().map(async |(id, account)| {
        let mut result = Canceled { account: id.to_string(), ..Canceled::default() };
        result.error =
            cancel_all(&*account.exchange, tag, &mut result).await.err().map(|error| error.to_string());
        result
    }))
    .await;
    format.many(&results, table)?;
    Ok(verdict(&results)?)
}

async fn cancel_all(exchange: &dyn Exchange, mut tag: Option<Tag>, result: &mut Canceled) -> Result<()> {
    let (mut canceled, mut stops, pause) = (BTreeSet::new(), BTreeSet::new(), OnceLock::new());
    for round in 0..=ROUNDS {
        exchange.measure_clock().await?;
        let mut by_tag = open_orders(exchange, &mut stops).await?;
        result.by_hand = by_tag.remove(&None).map_or(0, |orders| orders.len());
        tag = tag.or(by_tag.keys().next().copied().flatten().filter(|_| by_tag.len() == 1));
        // The list can lag behind the cancels.
        let mut own = by_tag.remove(&tag).unwrap_or_default();
        own.retain(|order| !canceled.contains(&name_of(order)));
        result.other_clusters =
            by_tag.iter().filter_map(|(tag, orders)| Some(((*tag)?.to_string(), orders.len()))).collect();
        result.open = own.len();
        if own.is_empty() || round == ROUNDS {
            break;
        }
        let gate = || pause.get().map_or(Ok(()), |_| Err(NotSentReason(String::new())));
        let cancel =
            async |order: &OrderRef| (name_of(order), exchange.cancel(order, Serial(0), &gate).await);
        let mut answers = stream::iter(&own).map(cancel).buffer_unordered(CANCEL_CONNECTIONS);
        while let Some((name, Answer { outcome, signal })) = answers.next().await {
            if matches!(outcome, Outcome::Accepted(_)) && canceled.insert(name.clone()) {
                result.stops_canceled += usize::from(stops.contains(&name));
                (result.canceled, result.open) = (result.canceled + 1, result.open - 1);
            }
            if let Signal::Throttled(time) | Signal::Blocked(time) | Signal::Banned(time) = signal {
                pause.get_or_init(|| time);
            }
        }
        if let Some(time) = pause.get() {
            anyhow::bail!("the exchange demands a pause of {} s", time.as_secs());
        }
    }
    Ok(())
}

/// Returns the open orders by the tag of their cluster; under `None` those that were placed by hand. Adds the stop orders
/// to `stops`.
async fn open_orders(
    exchange: &dyn Exchange,
    stops: &mut BTreeSet<(Symbol, Option<VenueOrderId>)>,
) -> Result<BTreeMap<Option<Tag>, Vec<OrderRef>>> {
    let mut by_tag: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for report in
        exchange.open_orders().await?.into_iter().filter(|report| matches!(report.fact, Fact::Status { .. }))
    {
        let client_order_id = if let OrderName::Client(id) = report.order { Some(id) } else { None };
        let order =
            OrderRef { symbol: report.symbol, client_order_id, venue_order_id: report.venue_order_id };
        if report.terms.and_then(|terms| terms.order_type).is_some_and(|order_type| order_type.has_stop()) {
            stops.insert(name_of(&order));
        }
        by_tag.entry(client_order_id.map(|id| id.tag)).or_default().push(order);
    }
    Ok(by_tag)
}

fn name_of(order: &OrderRef) -> (Symbol, Option<VenueOrderId>) {
    (order.symbol.clone(), order.venue_order_id.clone())
}

fn table(results: &[Canceled]) -> Table {
    let mut table = Table::with_head(&[
        "account",
        "canceled",
        "open",
        "by_hand",
        "other_clusters",
        "error",
        "stops_canceled",
    ]);
    for Canceled { account, canceled, stops_canceled, open, by_hand, other_clusters, error } in results {
        let others: Vec<_> =
            other_clusters.iter().map(|(tag, count)| format!("{count} with tag {tag}")).collect();
        let others = Some(others.join(", ")).filter(|list| !list.is_empty());
        let counts = [canceled, open, by_hand].map(usize::to_string);
        let texts = [others, error.clone()].map(or_dash);
        table.row(
            [account.clone()].into_iter().chain(counts).chain(texts).chain([stops_canceled.to_string()]),
        );
    }
    table
}

/// Fails if orders of the cluster may be left. A restored cluster keeps its old tag, which its data directory does not show.
fn verdict(results: &[Canceled]) -> Result<(), Failure> {
    if results.iter().any(|result| result.error.is_some() || result.open > 0) {
        let message = "orders of the cluster may still be open at the exchange";
        return Err(Failure::new(
            Exit::Unknown,
            "OUTCOME_UNKNOWN",
            message,
            "run this again, or cancel them at the exchange",
        ));
    }
    match results.iter().find_map(|result| result.other_clusters.keys().next()) {
        Some(tag) if results.iter().all(|result| result.canceled == 0) => {
            let next = format!("if they are of this cluster, as after a restore, add --tag {tag}");
            Err(Failure::new(
                Exit::NotFound,
                "UNKNOWN_ORDER",
                "nothing was canceled: the open orders have another tag",
                &next,
            ))
        }
        _ => Ok(()),
    }
}
