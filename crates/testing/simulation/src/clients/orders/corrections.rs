//! An operator who corrects the books while trading goes on: adjusts a position, resolves orders, and sets
//! the trading day back.

use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use tokio::sync::watch;
use tokio::time::sleep;
use wire::v1;
use wire::v1::account_service_client::AccountServiceClient;
use wire::v1::config_service_client::ConfigServiceClient;
use wire::v1::order_service_client::OrderServiceClient;

use super::caller::Caller;
use super::desk::commands::reason;
use super::desk::reads;
use super::{SpotLoad, convert, exchange, is_on};
use crate::clients::Phase;
use crate::clock::true_ms;
use crate::judge::orders::record::{ADJUSTED_BY, ADJUSTED_SYMBOL, CallOutcome};
use crate::plan::Fault;

/// Pause between two corrections, in milliseconds.
const PAUSE_MS: std::ops::Range<u64> = 1000..6000;

/// Age from which an order that the exchange does not have will never enter it: beyond its window and the
/// engine's longest delay.
const MISSING_FOR_GOOD_MS: i64 = 15_000;

/// Number of the newest orders among which it chooses one to resolve.
const CANDIDATES: u32 = 100;

pub(super) async fn work(load: Arc<SpotLoad>, mut phases: watch::Receiver<Phase>, random: StdRng) {
    let mut caller = load.caller(random);
    while is_on(&mut phases).await {
        sleep(Duration::from_millis(caller.random.random_range(PAUSE_MS))).await;
        if !load.plan.has_gateway || !*load.configured.borrow() {
            continue;
        }

        match caller.random.random_range(0..3) {
            0 => adjust(&load, &mut caller).await,
            1 => resolve(&load, &mut caller).await,
            _ => set_day(&mut caller).await,
        }
    }
}

/// Adds a fixed quantity to a position, and counts the outcome, from which the judge computes the expected
/// position.
async fn adjust(load: &SpotLoad, caller: &mut Caller) {
    let request = v1::AdjustPositionRequest {
        account: convert::gateway(&load.plan).into(),
        strategy: "s2".into(),
        symbol: ADJUSTED_SYMBOL.into(),
        by: ADJUSTED_BY.to_string(),
        reason: reason(),
        request_id: caller.request_id().into(),
        ..Default::default()
    };
    let adjust = async |channel| AccountServiceClient::new(channel).adjust_position(request.clone()).await;

    let (_, got) = caller.call(adjust).await;
    let adjustments = &mut load.record.lock().adjustments;
    match got {
        CallOutcome::Answer { .. } => adjustments.acknowledged += 1,
        CallOutcome::Unknown => adjustments.unknown += 1,
        CallOutcome::Refused { .. } | CallOutcome::NotRun => {}
    }
}

/// Resolves an old order that the exchange does not have, as an operator would who has looked there. An
/// unresolved one goes first; the cluster must refuse any other.
async fn resolve(load: &SpotLoad, caller: &mut Caller) {
    // A request that the network holds back can arrive at any time.
    if load.shared.plan.faults.contains(&Fault::Hold) {
        return;
    }

    let request = v1::ListOrdersRequest { limit: CANDIDATES, ..Default::default() };
    let (_, CallOutcome::Answer { value: mut listed, .. }) = caller.call(reads::orders(request)).await else {
        return;
    };

    let old_before_ms = true_ms() - MISSING_FOR_GOOD_MS;
    let (ledger, _) = convert::ledger(&exchange::ledger().await);
    listed.orders.retain(|order| {
        let has_entered =
            ledger.orders.iter().any(|entered| entered.client_order_id == order.client_order_id);
        !has_entered && order.timestamp_ms.is_some_and(|signed_ms| signed_ms < old_before_ms)
    });

    let unknown = listed.orders.iter().find(|order| order.status() == v1::OrderStatus::SubmitUnknown);
    let Some(order) = unknown.or(listed.orders.choose(&mut caller.random)) else { return };
    let request = v1::ResolveRequest {
        order_id: order.order_id,
        reason: reason(),
        request_id: caller.request_id().into(),
    };
    let resolve = async |channel| OrderServiceClient::new(channel).resolve(request.clone()).await;

    if let (_, CallOutcome::Answer { .. }) = caller.call(resolve).await {
        load.record.lock().resolved.insert(request.order_id);
    }
}

/// The day is ahead only after a step of the clocks. Otherwise the command must change nothing, and so lift
/// no loss limit.
async fn set_day(caller: &mut Caller) {
    let request = v1::SetDayRequest { reason: reason(), request_id: caller.request_id().into() };
    caller.call(async |channel| ConfigServiceClient::new(channel).set_day(request.clone()).await).await;
}
