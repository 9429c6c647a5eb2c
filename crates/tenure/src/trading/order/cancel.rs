//! `tenure order cancel`: one order, or every order of a strategy.
//!
//! With `--all`, an order that was closed meanwhile is skipped. Any other refusal fails the command, after it
//! has printed the canceled orders.

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, warn};
use tenure_client::{Client, request_id};
use tenure_json::order::Canceled;
use wire::v1::cancel_request::Which;
use wire::v1::{self, OrderStatus};

use super::args::{Authority, Filter, OrderName};
use super::read::{self, Pages};
use super::table;
use crate::args::Why;
use crate::command::reason;

/// Statuses of open orders without a pending cancel.
const CANCELABLE: [OrderStatus; 5] = [
    OrderStatus::Intent,
    OrderStatus::Submitting,
    OrderStatus::SubmitUnknown,
    OrderStatus::Open,
    OrderStatus::PartiallyFilled,
];

/// Authorises the cancel of one order.
pub(super) async fn one(client: &Client, id: OrderName, authority: Authority, format: Format) -> Result<()> {
    let canceled = cancel(client, id.which(Which::OrderId, Which::ClientOrderId), &authority).await?;
    Ok(format.one(&canceled, table::canceled)?)
}

/// Cancels one order as an operator. `--force` is the confirmation.
pub(super) async fn by_force(client: &Client, id: OrderName, why: Why, format: Format) -> Result<()> {
    let order = read::get(client, read::which(Some(id), None)).await?;
    let request = v1::ForceCancelRequest {
        order_id: order.order_id,
        reason: Some(reason(why)),
        request_id: request_id(),
    };
    let reply = client.call(async |node| Client::orders(node).force_cancel(request.clone()).await).await?;

    if is_protective_stop(&order) {
        warn(format!(
            "order {} was a protective stop: check its position with `tenure position list`",
            order.order_id
        ));
    }
    Ok(format.one(&Canceled::from(reply), table::canceled)?)
}

/// Authorises a cancel for each open order of the strategy. Protective stops stay with the other legs of
/// their lists, unless `all_stops` is set.
///
/// The exchange's own "cancel all" is not used: it would also cancel orders that people placed by hand.
pub(super) async fn all(
    client: &Client,
    filter: Filter,
    all_stops: bool,
    authority: Authority,
    format: Format,
) -> Result<()> {
    let statuses = CANCELABLE.map(i32::from).into();
    let request = v1::ListOrdersRequest { statuses, ..read::request(filter, None, None) };
    if let Ok(stops @ 1..) = count_protective_stops(client, request.clone(), |_| true).await {
        warn(if all_stops {
            format!(
                "this includes {stops} protective stops: each cancel that passes leaves a position unprotected"
            )
        } else {
            format!("{stops} protective stops stay; --all-stops cancels them too")
        });
    }

    let mut canceled = Vec::new();
    let is_canceled = |order: &v1::Order| all_stops || !is_protective_stop(order);
    let result = cancel_each(client, request, is_canceled, &authority, &mut canceled).await;
    format.many(&canceled, |canceled| table::many(canceled.iter().map(|canceled| &canceled.order)))?;
    result.map_err(|failure| {
        let message = format!("canceling {} orders, then failed: {}", canceled.len(), failure.message);
        Failure { message, ..failure }.into()
    })
}

/// Counts the protective stops among the open orders that a request lists and a cancel covers.
pub(in crate::trading) async fn count_protective_stops(
    client: &Client,
    request: v1::ListOrdersRequest,
    is_covered: impl Fn(&v1::Order) -> bool,
) -> Result<usize, Failure> {
    count_open_orders(client, request, |order| {
        // An OCO list counts once, by its stop leg, whose id is also that of the list.
        let is_stop_leg = order.list_id.is_none_or(|stop| stop == order.order_id);
        is_protective_stop(order) && is_stop_leg && is_covered(order)
    })
    .await
}

fn is_protective_stop(order: &v1::Order) -> bool {
    order.flags.iter().any(|flag| flag == "protective_stop")
}

/// Counts the open orders without a pending cancel that a request lists and a predicate accepts.
pub(in crate::trading) async fn count_open_orders(
    client: &Client,
    request: v1::ListOrdersRequest,
    is_counted: impl Fn(&v1::Order) -> bool,
) -> Result<usize, Failure> {
    let request = v1::ListOrdersRequest { statuses: CANCELABLE.map(i32::from).into(), ..request };
    let mut pages = Pages::new(client, request, None);

    let mut count = 0;
    while let Some(page) = pages.next().await? {
        count += page.iter().filter(|order| is_counted(order)).count();
    }
    Ok(count)
}

async fn cancel_each(
    client: &Client,
    request: v1::ListOrdersRequest,
    is_canceled: impl Fn(&v1::Order) -> bool,
    authority: &Authority,
    canceled: &mut Vec<Canceled>,
) -> Result<(), Failure> {
    let mut result = Ok(());
    let mut pages = Pages::new(client, request, None);
    while let Some(page) = pages.next().await? {
        for order in page.into_iter().filter(&is_canceled) {
            match cancel(client, Which::OrderId(order.order_id), authority).await {
                Ok(order) => canceled.push(order),
                // The order was closed after the list was made.
                Err(failure) if ["ORDER_STATE", "UNKNOWN_ORDER"].contains(&failure.reason.as_str()) => {}
                // A stop that must stay is refused. The other orders are still canceled, and the first
                // refusal is returned.
                Err(failure) if failure.exit == Exit::Refused => result = result.and(Err(failure)),
                Err(failure) => return Err(failure),
            }
        }
    }
    result
}

async fn cancel(client: &Client, which: Which, authority: &Authority) -> Result<Canceled, Failure> {
    let Authority { lease, token } = authority.clone();
    let request = v1::CancelRequest { which: Some(which), lease, token, request_id: request_id() };
    let reply = client.cancel(request).await?;
    Ok(reply.into())
}
