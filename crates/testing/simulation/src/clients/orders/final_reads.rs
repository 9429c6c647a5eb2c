//! Final reads after trading has ended. They list the orders, read the exchange's ledger, report everything
//! in it to the log, and list the orders at every node again. A mass cancel of all orders comes last.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;
use wire::v1;
use wire::v1::config_service_client::ConfigServiceClient;
use wire::v1::lease_service_client::LeaseServiceClient;
use wire::v1::order_service_client::OrderServiceClient;

use super::caller::Caller;
use super::desk::reads;
use super::operator::{compare, switched};
use super::{SpotLoad, convert, exchange, mass_cancel, settling};
use crate::exchange::{ROUNDED_ASSET, ROUNDED_SYMBOL};
use crate::judge::orders::is_settled;
use crate::judge::orders::record::{BookedBalance, Ledger, Listing, Positions};
use crate::nodes::Place;
use crate::plan::LastingFault;

/// Maximum number of reports in a call: each has at most three facts, and a call 32.
const REPORTS_AT_ONCE: usize = 10;

/// Maximum number of concurrent calls.
const REPORTERS: usize = 8;

/// Facts that the log already shows are reported again with a probability of one in this number.
const REPEATED_ONE_IN: u32 = 5;

/// Maximum number of rounds in which all nodes are read. The last one is judged even if orders changed during
/// it.
const ROUNDS_MAX: usize = 5;

/// Performs the final reads, and stores their results in the record for the judge.
pub(super) async fn look(load: &Arc<SpotLoad>, mut random: StdRng) {
    let mut caller = load.caller(StdRng::seed_from_u64(random.random()));
    if !*load.configured.borrow() {
        return;
    }

    // The state that the cluster has kept, read before the reports below can repair it.
    let mut kept = listing_of_all(&mut caller).await;
    // Any node may answer, so a difference names node 0.
    compare(load, 0, caller.call_until_answered(reads::configuration()).await);
    let switches = switched(caller.call_until_answered(reads::switches()).await);

    // Stop the market maker, whose fills would keep changing the ledger.
    while exchange::control("POST", "/settings", r#"{"quoting": false}"#).await.is_none() {}
    if load.plan.has_gateway {
        settling::settle(load, &mut caller).await;
    }

    // Report the outbox and everything of the ledger that the log lacks. Some known facts are repeated: they
    // must change nothing.
    let (_, ledger_reports) = convert::ledger(&exchange::ledger().await);
    let mut reports = std::mem::take(&mut *load.outbox.lock());
    let shown: Vec<_> = kept.values().map(|shown| (shown.client_order_id.as_str(), shown)).collect();
    reports.extend(ledger_reports.into_iter().filter(|report| {
        let facts = convert::said(report);
        let is_known = shown.iter().any(|(name, shown)| {
            Some(*name) == convert::name(report)
                && (shown.filled, &shown.fills) == (facts.filled, &facts.fills)
                && facts.ended.as_ref().is_none_or(|ended| *ended == shown.status)
        });
        !is_known || random.random_ratio(1, REPEATED_ONE_IN)
    }));

    let calls: Vec<Vec<v1::OrderReport>> =
        reports.chunks(REPORTS_AT_ONCE).map(<[v1::OrderReport]>::to_vec).collect();
    let share = calls.len().div_ceil(REPORTERS).max(1);
    let reporters = calls.chunks(share).map(|calls| {
        let caller = load.caller(StdRng::seed_from_u64(random.random()));
        send_reports(caller, calls.to_vec())
    });
    join_all(reporters.collect::<Vec<_>>()).await;

    let leases = kept.values().map(|order| order.lease.clone()).filter(|lease| !lease.is_empty());
    let state = state_keys(&mut caller, leases.collect()).await;

    let (ledger, ends) = ledger_and_listings(load, &mut caller).await;

    // The cluster can have placed a stand-in stop since the first listing.
    for (id, order) in listing_of_all(&mut caller).await.into_iter().filter(|(_, it)| it.is_of_cluster()) {
        kept.entry(id).or_insert(order);
    }

    let breaker_turned = breaker_turned(&mut caller).await;
    let positions = positions(load, &mut caller).await;
    let mut rounded_balance = None;
    if load.plan.has_gateway {
        rounded_balance = booked_rounded_balance(&mut caller).await;
        mass_cancel::cancel_all(load, &mut caller).await;
    }

    let mut record = load.record.lock();
    record.breaker_turned = breaker_turned;
    record.positions = positions;
    record.rounded_balance = rounded_balance;
    record.state = Some(state);
    record.kept = kept;
    record.ends = ends;
    record.ledger = ledger;
    record.switched = Some(switches);
}

/// Returns the keys in the state of each lease.
async fn state_keys(caller: &mut Caller, leases: BTreeSet<String>) -> BTreeMap<String, BTreeSet<String>> {
    let mut state = BTreeMap::new();
    for name in leases {
        let keys: &mut BTreeSet<String> = state.entry(name.clone()).or_default();
        let mut request = v1::ReadStateRequest { name, ..Default::default() };
        loop {
            let read = async |channel| LeaseServiceClient::new(channel).read_state(request.clone()).await;
            let page = caller.call_until_answered(read).await;
            keys.extend(page.values.into_iter().map(|value| value.key));

            request.after = page.next_after;
            if request.after.is_empty() {
                break;
            }
        }
    }
    state
}

/// Returns the exchange's ledger, and the orders as each node shows them.
///
/// They are read in turn, and an order can change in between: its lease expires, or the leader repeats its
/// cancel. So a round is repeated unless its first node still shows the same after it, and no cancel is on
/// its way back from the exchange.
async fn ledger_and_listings(load: &SpotLoad, caller: &mut Caller) -> (Ledger, Vec<(Place, Listing)>) {
    let hosts = load.shared.hosts.lock().clone();
    let mut listing_at = async |host: &String| {
        let read = async |page| caller.call_at(host, reads::orders(page)).await;
        load.resolvable(convert::listing(reads::all_pages(reads::every_order(), read).await))
    };

    let mut rounds = 0;
    loop {
        let mut ends = Vec::new();
        for (node, host) in &hosts {
            ends.push((*node, listing_at(host).await));
        }
        let (ledger, _) = convert::ledger(&exchange::ledger().await);

        rounds += 1;
        let first = listing_at(&hosts[0].1).await;
        if rounds == ROUNDS_MAX || (first == ends[0].1 && is_settled(&ledger, &first, &load.terms())) {
            return (ledger, ends);
        }
        sleep(settling::PAUSE).await;
    }
}

/// Returns the positions of the gateway account, except in a symbol with a lasting fault.
async fn positions(load: &SpotLoad, caller: &mut Caller) -> Positions {
    // A row without a strategy is the position of the whole account. `ACCOUNT` is the traders' own account.
    let is_checked = |position: &v1::Position| {
        (position.account != convert::ACCOUNT && position.strategy.is_none())
            && (load.plan.exchange.lasting.is_none() || position.symbol != LastingFault::SYMBOL)
    };
    let positions =
        caller.call_until_answered(reads::positions()).await.positions.into_iter().filter(is_checked);
    positions
        .map(|position| ((position.account, position.symbol), convert::number(&position.quantity)))
        .collect()
}

/// Returns the balance that the log expects in the asset whose amounts are rounded; `None` if it has no
/// confirmed one.
async fn booked_rounded_balance(caller: &mut Caller) -> Option<BookedBalance> {
    // The fills are read first: one that gets its amount in between only widens the tolerance.
    let request = v1::ListOrdersRequest { symbol: ROUNDED_SYMBOL.into(), ..reads::every_order() };
    let orders = caller.call_until_answered(reads::orders(request)).await.orders;
    let fills = orders.iter().flat_map(|order| &order.fills);
    let fills_without_amount = fills.filter(|fill| fill.quote_quantity.is_none()).count();

    let balances = caller.call_until_answered(reads::balances()).await.balances;
    let balance =
        balances.iter().find(|balance| balance.asset == ROUNDED_ASSET && balance.state != "provisional")?;
    Some(BookedBalance { expected: convert::number(&balance.expected), fills_without_amount })
}

/// Returns whether a node, rather than the operator, has ever set the circuit breaker to keep orders back.
async fn breaker_turned(caller: &mut Caller) -> bool {
    let keeps_back = |record: &v1::AuditRecord| {
        let lets_through = ["breaker closed", "breaker half_open"].contains(&record.action.as_str());
        record.actor.starts_with("node ") && !lets_through
    };
    let mut before = 0;
    loop {
        let page = async |channel| {
            let action = "breaker".to_owned();
            let request = v1::AuditsRequest { action, before, ..v1::AuditsRequest::default() };
            ConfigServiceClient::new(channel).audits(request).await
        };
        let v1::AuditsResponse { records, next, .. } = caller.call_until_answered(page).await;
        if records.iter().any(keeps_back) {
            return true;
        }
        if next == 0 {
            return false;
        }
        before = next;
    }
}

/// Returns all orders as any node shows them.
pub(super) async fn listing_of_all(caller: &mut Caller) -> Listing {
    let read = async |page| caller.call_until_answered(reads::orders(page)).await;
    convert::listing(reads::all_pages(reads::every_order(), read).await)
}

async fn send_reports(mut caller: Caller, calls: Vec<Vec<v1::OrderReport>>) {
    for reports in calls {
        let report = async |channel| {
            let request = v1::ReportRequest { reports: reports.clone(), request_id: Vec::new().into() };
            OrderServiceClient::new(channel).report(request).await
        };
        caller.call_until_answered(report).await;
    }
}
