//! `batchOrders`: several orders, amendments or cancels in one request. They run side by side, and each has
//! its own row in the answer: the order, or an error.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use super::query::Family;
use super::routes::{AMENDMENT, NEW_ORDER};
use super::terms;
use crate::Port;
use crate::cluster::Deadline;
use crate::limits::{BATCH_CANCELS_MAX, BATCH_ORDERS_MAX};
use crate::params::Params;
use crate::place::Outcome;
use crate::refusal::Refusal;
use crate::routes::{Reply, check_names, log};

/// The parameters with the ids of a batch of cancels. ccxt writes them in lower case.
pub(super) const ID_LISTS: [&str; 2] = ["orderIdList", "orderidlist"];
pub(super) const CLIENT_ID_LISTS: [&str; 2] = ["origClientOrderIdList", "origclientorderidlist"];

/// Places the orders of a batch. Those of one symbol are authorised in the batch's order.
pub(super) async fn place(port: &Arc<Port>, params: &Params, deadline: Deadline) -> Result<Reply, Refusal> {
    let items = items(params)?;
    let outcomes = join_all(items.iter().map(|item| place_item(port, item, deadline))).await;

    // A row cannot say *unknown*, and an error there would promise that the order is not placed. So one
    // unknown outcome leaves the whole batch without an answer.
    let answers = outcomes.iter().map(|outcome| super::place::answer(Family::Orders, outcome.clone()));
    let Some(answers) = answers.collect() else { return Ok(Reply::Nothing) };

    port.note_delivered(&outcomes).await;
    Ok(rows(answers).into())
}

/// Checks and places one order of a batch. Its answer does not count as delivered yet, because the batch may
/// get none.
async fn place_item(port: &Arc<Port>, item: &Params, deadline: Deadline) -> Outcome {
    match check_names(item, NEW_ORDER).and_then(|()| terms::placement(Family::Orders, item, deadline)) {
        Ok(placement) => port.outcome_of(placement).await,
        Err(refusal) => Outcome::Refused(refusal),
    }
}

/// Runs the amendments of a batch, and returns a row for each.
pub(super) async fn amend(port: &Arc<Port>, params: &Params, deadline: Deadline) -> Result<Value, Refusal> {
    let items = items(params)?;
    let amendments = items.iter().map(|item| async move {
        check_names(item, AMENDMENT)?;
        super::amend::amend(port, item, deadline).await
    });
    Ok(rows(join_all(amendments).await))
}

/// Runs the cancels of a batch, and returns a row for each.
pub(super) async fn cancel(port: &Arc<Port>, params: &Params, deadline: Deadline) -> Result<Value, Refusal> {
    let items = cancel_items(params)?;
    let cancels = items.iter().map(|item| super::cancel::cancel(port, Family::Orders, item, deadline));
    Ok(rows(join_all(cancels).await))
}

/// Returns the parameters of each order or amendment of a batch.
fn items(params: &Params) -> Result<Vec<Params>, Refusal> {
    let objects: Vec<BTreeMap<String, Option<&RawValue>>> = list(params, "batchOrders", BATCH_ORDERS_MAX)?;
    Ok(objects.into_iter().map(Params::of_json).collect())
}

/// Returns the parameters of each cancel of a batch, as a single cancel has them.
fn cancel_items(params: &Params) -> Result<Vec<Params>, Refusal> {
    let symbol = params.required("symbol")?;
    // Exactly one of the four parameters must be sent.
    let mut sent = ID_LISTS.into_iter().chain(CLIENT_ID_LISTS).filter(|name| params.has(name));
    let Some(list_name) = sent.next() else {
        return Err(Refusal::missing_either(ID_LISTS[0], CLIENT_ID_LISTS[0]));
    };
    if sent.next().is_some() {
        return Err(Refusal::new(-1128, "Combination of optional parameters invalid."));
    }

    let id_name = if ID_LISTS.contains(&list_name) { "orderId" } else { "origClientOrderId" };
    let ids: Vec<&RawValue> = list(params, list_name, BATCH_CANCELS_MAX)?;
    let item = |id| {
        let mut item = Params::of_json([(id_name.to_owned(), Some(id))].into());
        item.0.insert("symbol".to_owned(), symbol.to_owned());
        item
    };
    Ok(ids.into_iter().map(item).collect())
}

/// Parses a parameter that is a JSON list with at least one element.
fn list<'a, T: Deserialize<'a>>(
    params: &'a Params,
    name: &str,
    length_max: usize,
) -> Result<Vec<T>, Refusal> {
    let list: Vec<T> = serde_json::from_str(params.required(name)?).map_err(|_| Refusal::invalid(name))?;
    if list.is_empty() || list.len() > length_max {
        let cause = format!("{name} has {} elements, and must have 1 to {length_max}", list.len());
        return Err(Refusal { cause: Some(cause), ..Refusal::invalid(name) });
    }
    Ok(list)
}

/// Returns the answer to a batch, with an error as a row like any other. Logs the errors.
fn rows(answers: Vec<Result<Value, Refusal>>) -> Value {
    let error_row = |refusal: Refusal| {
        log("a row of batchOrders", &refusal);
        refusal.body()
    };
    answers.into_iter().map(|answer| answer.unwrap_or_else(error_row)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a request whose parameter `name` is a JSON list with this element `length` times.
    fn with_list(name: &str, element: &str, length: usize) -> Params {
        Params::of_rest(&format!("symbol=BTCUSDT&{name}=[{}]", vec![element; length].join(",")), "").unwrap()
    }

    #[test]
    fn batches_are_checked_at_their_limits() {
        let orders = |length| items(&with_list("batchOrders", "{}", length)).is_ok();
        assert_eq!([0, BATCH_ORDERS_MAX, BATCH_ORDERS_MAX + 1].map(orders), [false, true, false]);

        let cancels = |length| cancel_items(&with_list("orderidlist", "7", length)).is_ok();
        assert_eq!([0, BATCH_CANCELS_MAX, BATCH_CANCELS_MAX + 1].map(cancels), [false, true, false]);
    }
}
