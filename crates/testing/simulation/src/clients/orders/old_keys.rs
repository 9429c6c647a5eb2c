//! Requests on the next day, when the key store has evicted most keys: a trader repeats old orders, and makes
//! a new one.
//!
//! It holds no lease. A node looks up the key first, and names an evicted key beside all other reasons.

use std::sync::Arc;

use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use wire::v1;
use wire::v1::order_service_client::OrderServiceClient;

use super::SpotLoad;
use super::caller::Caller;
use super::convert::new_order;
use crate::clock::{LEAP, true_ms};
use crate::judge::orders::record::{CallOutcome, KeyProbe, OrderTerms};

/// Number of random orders that are repeated, and of the newest ones, whose keys are evicted last.
const REPEATED: usize = 10;

pub(in crate::clients) async fn repeat(load: &Arc<SpotLoad>, mut random: StdRng) {
    let authorized = authorized_orders(load);
    let newest = authorized.iter().rev().take(REPEATED);
    let repeated: Vec<_> =
        authorized.iter().sample(&mut random, REPEATED).into_iter().chain(newest).collect();

    let mut caller = load.caller(random);
    for (order, wanted) in repeated {
        probe(load, &mut caller, wanted.clone(), Some(*order)).await;
    }

    if let Some((_, wanted)) = authorized.first() {
        // The nodes' clocks have leapt by more than a day, and the timestamp of a new key must follow them.
        let key = format!("{}-new", true_ms() + LEAP.as_millis() as i64);
        probe(load, &mut caller, OrderTerms { key, ..wanted.clone() }, None).await;
    }
}

/// Returns id and terms of the single orders that were acknowledged as authorised, the oldest first.
fn authorized_orders(load: &SpotLoad) -> Vec<(u64, OrderTerms)> {
    let mut orders = Vec::new();
    let record = load.record.lock();
    for request in &record.asked {
        // A leg that is requested without its list is another order.
        if record.other_leg(&request.wanted.key).is_some() {
            continue;
        }

        let Some(order) = request.got.answer() else { continue };
        if !order.existing && order.shown.authorized_serial.is_some() {
            orders.push((order.shown.id, request.wanted.clone()));
        }
    }
    orders
}

/// Submits an order, and records the outcome for the judge. `used_by` is the id of the order that has used
/// its key; `None` for a new key.
async fn probe(load: &SpotLoad, caller: &mut Caller, wanted: OrderTerms, used_by: Option<u64>) {
    let order = Some(new_order(&wanted, 0));
    let request = v1::SubmitRequest { order, request_id: caller.request_id().into() };
    let submit = async |channel| OrderServiceClient::new(channel).submit(request.clone()).await;
    let (_, got) = caller.call(submit).await;

    let got: CallOutcome<u64> = got.map(|response| response.order.unwrap_or_default().order_id);
    load.record.lock().key_probes.push(KeyProbe { key: wanted.key, used_by, got });
}
