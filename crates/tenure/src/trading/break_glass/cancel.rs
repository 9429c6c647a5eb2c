//! `tenure venue cancel-all --break-glass`: cancels the cluster's orders at the exchanges in one node's
//! config file, without a cluster.
//!
//! It knows them by the cluster's tag in their client order ids, so orders that were placed by hand, or by
//! another cluster, stay. So do the stops that may protect a position, unless the operator asks for them too.
//! It writes nothing: the cluster finds the cancels when it reconciles. It sends no more once an exchange
//! demands a pause.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, or_dash, warn};
use domain::Serial;
use domain::orders::Tag;
use domain::orders::intent::Side;
use domain::trading::venue::Market;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use serde::Serialize;
use store::{Identity, RealDisk};
use venue::limits::CANCEL_CONNECTIONS;
use venue::{Answer, Exchange, NotSentReason, Outcome, Purpose, Signal, UnreadableRow};

use super::{NodeFile, Open, name_of, open_orders};
use crate::args::Why;
use crate::cluster::stopped;
use crate::command::confirmed_at;

/// Number of times that the open orders are listed and canceled. One more list shows what is left.
const ROUNDS: usize = 3;

#[derive(clap::Args, Debug)]
pub struct CancelAll {
    /// Confirms that the cluster is bypassed. While it has a quorum, use
    /// `tenure kill-switch engage --cancel`.
    #[arg(long, required = true)]
    break_glass: bool,
    #[command(flatten)]
    file: NodeFile,
    /// Tag of the cluster: the four characters after the q of its client order ids. Default: from the node's
    /// data directory, or else the only one among the open orders.
    #[arg(long, value_parser = |text: &str| Tag::parse(text).ok_or("must be four characters, a to z and 0 to 9"))]
    tag: Option<Tag>,
    /// Leave the stops that may protect a position, with the other legs of their lists. This is the default.
    #[arg(long, conflicts_with = "all_stops")]
    keep_stops: bool,
    /// Also cancel the stops that protect positions, on Spot and on futures.
    #[arg(long)]
    all_stops: bool,
    #[command(flatten)]
    why: Why,
}

#[derive(Default, Serialize)]
struct Canceled {
    account: String,
    canceled: usize,
    /// Stop orders among them. Without the cluster nobody knows which of them protected a position.
    stops_canceled: usize,
    /// Stops of the cluster that stay, because they may protect a position.
    stops_kept: usize,
    /// Orders of the cluster that the exchange still lists.
    open: usize,
    /// Orders that were left alone: those placed by hand, and those of other clusters by tag.
    by_hand: usize,
    other_clusters: BTreeMap<String, usize>,
    error: Option<String>,
}

pub async fn run(command: CancelAll, format: Format) -> Result<()> {
    let CancelAll { file, tag, all_stops, why, keep_stops: _, break_glass: _ } = command;
    let (config, accounts) = file.open()?;
    let keeps_stops = !all_stops;

    let question = if keeps_stops {
        "Cancel the cluster's orders at the exchange, except for stops, without the cluster?"
    } else {
        "Cancel the cluster's orders at the exchange, also stops that protect positions, without the cluster?"
    };
    confirmed_at(&stopped::describe_cluster(&config), why, question)?;

    // Without --tag, the tag follows from the cluster id in the data directory, if that can be read.
    let identity = || Identity::open(&RealDisk::shared(&config.node.data)).ok().flatten();
    let tag = tag.or_else(|| Some(Tag::of(u128::from_be_bytes(identity()?.cluster_id))));
    let results = join_all(accounts.iter().map(async |(id, exchange)| {
        let mut result = Canceled { account: id.to_string(), ..Canceled::default() };
        let outcome = cancel_all(&**exchange, tag, keeps_stops, &mut result).await;
        result.error = outcome.err().map(|error| error.to_string());
        result
    }))
    .await;

    format.many(&results, table)?;
    for Canceled { account, stops_canceled, .. } in &results {
        if *stops_canceled > 0 && all_stops {
            warn(format!(
                "stops canceled on account {account}: {stops_canceled}; its positions may be unprotected, see: tenure venue show --break-glass"
            ));
        }
    }
    Ok(verdict(&results)?)
}

/// Cancels the cluster's orders on one account. The counts in `result` stay valid if it fails midway.
async fn cancel_all(
    exchange: &dyn Exchange,
    mut tag: Option<Tag>,
    keeps_stops: bool,
    result: &mut Canceled,
) -> Result<()> {
    let mut canceled = BTreeSet::new();
    // The pause that the exchange has demanded, if any.
    let pause = OnceLock::new();
    for round in 0..=ROUNDS {
        exchange.venue().measure_clock(Purpose::Probe).await?;
        let listed = exchange.open_orders().await?;
        let mut by_tag = orders_by_tag(open_orders(listed.reports));
        result.by_hand = by_tag.remove(&None).map_or(0, |orders| orders.len());

        // If the tag is unknown and all tagged orders have the same one, that counts as the cluster's.
        if tag.is_none() && by_tag.len() == 1 {
            tag = by_tag.keys().next().copied().flatten();
        }

        // The list can lag behind the cancels.
        let mut own = by_tag.remove(&tag).unwrap_or_default();
        own.retain(|open| !canceled.contains(&name_of(&open.order)));
        result.other_clusters =
            by_tag.iter().filter_map(|(tag, orders)| Some(((*tag)?.to_string(), orders.len()))).collect();

        if keeps_stops {
            result.stops_kept = spare_protective_stops(exchange, &mut own).await;
        }
        result.open = own.len();
        if own.is_empty() || round == ROUNDS {
            // An order that cannot be read may be one of the cluster.
            UnreadableRow::refuse(&listed.unreadable)?;
            break;
        }

        // Once a pause is demanded, the gate stops every cancel that has not left: more would lead to a ban.
        let gate = || pause.get().map_or(Ok(()), |_| Err(NotSentReason(String::new())));
        // A cancel is normally numbered by its serial in the log. These are in no log, so they pass 0.
        let cancels = own
            .iter()
            .map(|open| async move { (open, exchange.cancel(&open.order, Serial(0), &gate).await) });
        let mut answers = stream::iter(cancels).buffer_unordered(CANCEL_CONNECTIONS);
        while let Some((open, Answer { outcome, signal })) = answers.next().await {
            // The cancel of a leg ends its whole list, and that of the other leg is then refused.
            let is_ended = |other: &&Open| other.order == open.order || other.shares_list_with(open);
            for ended in own.iter().filter(is_ended) {
                if matches!(outcome, Outcome::Accepted(_)) && canceled.insert(name_of(&ended.order)) {
                    result.stops_canceled += usize::from(ended.is_stop());
                    result.canceled += 1;
                    result.open -= 1;
                }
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

/// Returns the open orders by the tag of their cluster; under `None` those that were placed by hand.
fn orders_by_tag(orders: Vec<Open>) -> BTreeMap<Option<Tag>, Vec<Open>> {
    let mut by_tag: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for open in orders {
        by_tag.entry(open.order.client_order_id.map(|id| id.tag)).or_default().push(open);
    }
    by_tag
}

/// Removes the stops that may protect a position, with the other legs of their lists. Returns the number of
/// these stops.
async fn spare_protective_stops(exchange: &dyn Exchange, orders: &mut Vec<Open>) -> usize {
    // On Spot only the cluster knows the positions, and a failed read must not hold up the other cancels.
    // Every stop may be a protective one then.
    let holdings = if exchange.market() != Market::Spot && orders.iter().any(Open::is_stop) {
        exchange.holdings().await.ok()
    } else {
        None
    };

    // A SELL stop protects a long position, and a BUY stop a short one. If in doubt, a stop stays.
    let protects = |Open { order, terms, .. }: &Open| {
        let (Some(holdings), Some(terms)) = (&holdings, terms) else { return true };
        let name = (order.symbol.clone(), terms.position_side);
        let position = holdings.positions.get(&name);
        holdings.is_unknown(&name)
            || position.is_some_and(|position| position.quantity.is_positive() == (terms.side == Side::Sell))
    };

    let stops: Vec<Open> = orders.extract_if(.., |open| open.is_stop() && protects(open)).collect();
    orders.retain(|open| !stops.iter().any(|stop| stop.shares_list_with(open)));
    stops.len()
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
        "stops_kept",
    ]);
    for Canceled { account, canceled, stops_canceled, stops_kept, open, by_hand, other_clusters, error } in
        results
    {
        let others: Vec<_> =
            other_clusters.iter().map(|(tag, count)| format!("{count} with tag {tag}")).collect();
        let others = Some(others.join(", ")).filter(|list| !list.is_empty());
        let counts = [canceled, open, by_hand].map(usize::to_string);
        let texts = [others, error.clone()].map(or_dash);
        let stops = [stops_canceled, stops_kept].map(usize::to_string);
        table.row([account.clone()].into_iter().chain(counts).chain(texts).chain(stops));
    }
    table
}

/// Fails if orders of the cluster may be left. A restored cluster keeps its old tag, which its data directory
/// does not show.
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
        Some(tag) if results.iter().all(|result| result.canceled + result.stops_kept == 0) => {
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
