//! `tenure order …`: submits, authorises, replaces and reports orders. `oco`, `amend`, `cancel`, `adopt`,
//! `read`, `tail` and `export` have the other commands.
//!
//! The nodes make all decisions. An order that is held or was denied is printed, but the command fails, so
//! that a script does not take it for an authorisation to send.

use std::io;

use anyhow::Result;
use api::Reason;
use cli_common::audit::user;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, warn};
use tenure_client::{Client, request_id};
use tenure_json::order::{Denial, Replaced, Submitted, View};
use wire::v1;

use super::order::args::{Authority, Filter, NewOrder, Order, Replace, Report, Waiting};
use crate::cluster::lease::millis;

mod adopt;
mod amend;
pub mod args;
mod cancel;
mod columns;
mod export;
mod oco;
mod read;
mod table;
mod tail;
pub(super) mod words;

pub(super) use cancel::{count_open_orders, count_protective_stops};

pub async fn run(client: &Client, order: Order, format: Format) -> Result<()> {
    let result = match order {
        Order::Submit { order, waiting } => {
            let mut submitted = submit(client, order).await?;
            let waited = tail::wait(client, [&mut submitted.order], &waiting).await;

            // The order exists even if the wait failed, so it is printed first.
            print_submitted(&submitted, format).and(waited)
        }
        Order::Authorize(order) => print_submitted(&authorize(client, order).await?, format),
        Order::SubmitOco { list, waiting } => oco::submit(client, *list, &waiting, format).await,
        Order::AuthorizeOco(list) => oco::authorize(client, *list, format).await,
        Order::Report(arguments) => report(client, arguments, format).await,
        Order::Cancel { id: Some(id), force: true, why, .. } => {
            cancel::by_force(client, id, why, format).await
        }
        Order::Cancel { id, all_stops, strategy, account, symbol, lease, token, .. } => {
            let (lease, token) = lease.zip(token).expect("the arguments ask for them without --force");
            let authority = Authority { lease, token };
            if let Some(id) = id {
                return cancel::one(client, id, authority, format).await;
            }

            let strategy = strategy.expect("the arguments ask for it beside --all");
            let filter = Filter { account, strategy, symbol, status: Vec::new(), include_owned: false };
            cancel::all(client, filter, all_stops, authority, format).await
        }
        Order::Acknowledge { id, reason } => acknowledge(client, id, reason, format).await,
        Order::Adopt(adopt) => adopt::run(client, adopt, format).await,
        Order::Replace { new, waiting } => replace(client, new, &waiting, format).await,
        Order::Amend(amend) => amend::run(client, amend, format).await,
        Order::Get { id, key, strategy } => {
            let which = read::which(id, strategy.zip(key));
            Ok(print(&read::get(client, which).await?.into(), format)?)
        }
        Order::List { filter, since, until, limit } => {
            let request = read::request(filter, since, until);
            read::list(client, request, limit, format).await
        }
        Order::Unresolved { filter } => {
            let request = v1::ListOrdersRequest { unresolved: true, ..read::request(filter, None, None) };
            read::list(client, request, None, format).await
        }
        Order::Tail { account, strategy, after, include_owned } => {
            let request = v1::WatchOrdersRequest {
                account,
                strategy,
                after_serial: after.unwrap_or(0),
                // The node then also writes when nothing has changed, so that a silent stream is known to be
                // broken.
                progress: true,
                include_owned,
            };
            tail::run(client, request, format).await
        }
        Order::Export(arguments) => export::run(client, arguments).await,
    };

    match result {
        // The reader, such as `head`, has closed the pipe: no error.
        Err(error) if is_broken_pipe(&error) => Ok(()),
        result => result,
    }
}

fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
}

fn print(order: &View, format: Format) -> io::Result<()> {
    format.one(order, table::one)
}

async fn submit(client: &Client, order: NewOrder) -> Result<Submitted, Failure> {
    let order = new_order(order);
    let into_failure = failure_with_lookup(&order);
    Ok(client.submit(order).await.map_err(into_failure)?.into())
}

async fn authorize(client: &Client, order: NewOrder) -> Result<Submitted, Failure> {
    let order = new_order(order);
    let into_failure = failure_with_lookup(&order);
    Ok(client.authorize(order).await.map_err(into_failure)?.into())
}

/// Gives a failure the next step for an order: above all the command that shows it, if the outcome of its
/// request is unknown.
fn failure_with_lookup(order: &v1::NewOrder) -> impl FnOnce(tenure_client::Error) -> Failure + use<> {
    let next = format!("tenure order get --strategy {} --key {}", order.strategy, order.key);
    let lacks_trader = order.trader.is_empty();
    move |error| match Failure::from(error) {
        failure if failure.exit == Exit::Unknown => Failure { next, ..failure },
        failure if failure.reason == Reason::Limit.name() => {
            Failure { next: "tenure position list, or tenure desk show".into(), ..failure }
        }
        failure if lacks_trader && failure.reason == Reason::InvalidOrder.name() => {
            Failure { next: "pass --trader NAME".into(), ..failure }
        }
        failure => failure,
    }
}

/// Prints a submitted order. Fails if it is held or was denied.
fn print_submitted(submitted: &Submitted, format: Format) -> Result<()> {
    format.one(submitted, |submitted| table::one(&submitted.order))?;
    Ok(ensure_authorized(&submitted.order, &submitted.waits_for)?)
}

/// Fails if the order is held or was denied, so that a script does not send it.
fn ensure_authorized(order: &View, waits_for: &[Denial]) -> Result<(), Failure> {
    let View { order_id, status, reason, .. } = order;
    match status {
        // A held order: a temporary condition blocks it, and `waits_for` lists those.
        Some("INTENT") => {
            let reasons: Vec<(String, String)> = waits_for
                .iter()
                .map(|Denial { reason, message, .. }| (reason.clone(), message.clone()))
                .collect();
            let why = reasons.iter().map(|(_, message)| message.as_str()).collect::<Vec<_>>().join("; ");
            let reason = reasons.first().map_or("REFUSED", |(reason, _)| reason.as_str()).to_owned();
            let message = format!("order {order_id} is held and not authorised yet: {why}");
            let next = "repeat the command to try again, or withdraw the order with tenure order cancel";
            Err(Failure { reasons, ..Failure::new(Exit::Refused, &reason, message, next) })
        }
        Some("DENIED") => {
            let why = reason.as_deref().unwrap_or("it was never sent");
            let message = format!("order {order_id} was denied: {why}");
            Err(Failure::new(Exit::Refused, "DENIED", message, "use a new idempotency key for a new attempt"))
        }
        _ => Ok(()),
    }
}

fn new_order(order: NewOrder) -> v1::NewOrder {
    let NewOrder {
        account,
        strategy,
        symbol,
        side,
        r#type,
        quantity,
        price,
        stop_price,
        tif,
        reduce_only,
        key,
        authority,
        algorithm,
        trader,
        hold,
        trailing_delta_bps,
        self_trade_prevention,
        venue_strategy_id,
        venue_strategy_type,
        quote_quantity,
        position_side,
        working_type,
        close_position,
        conditions,
        state,
    } = order;
    let Authority { lease, token } = authority;
    v1::NewOrder {
        key,
        account,
        strategy,
        algorithm,
        // An order without a responsible person is refused.
        trader: trader.or_else(user).unwrap_or_default(),
        symbol,
        side: side.into(),
        r#type: r#type.into(),
        time_in_force: tif.unwrap_or_default().into(),
        quantity: quantity.unwrap_or_default(),
        price,
        stop_price,
        reduce_only,
        lease,
        token,
        hold_ms: millis(hold),
        trailing_delta_bps,
        self_trade_prevention: self_trade_prevention.unwrap_or_default().into(),
        venue_strategy_id,
        venue_strategy_type,
        quote_quantity,
        position_side: position_side.unwrap_or_default().into(),
        working_type: working_type.unwrap_or_default().into(),
        close_position,
        price_protect: conditions.price_protect,
        expires_with_position: conditions.expires_with_position,
        expires_at_ms: conditions.expires_at,
        state,
        state_files: v1::StateFiles::Unspecified.into(),
    }
}

/// Acknowledges an unclaimed order, one that no bot knows, and prints it as it was before.
async fn acknowledge(client: &Client, id: args::OrderName, reason: String, format: Format) -> Result<()> {
    let order = read::get(client, read::which(Some(id), None)).await?;

    let reason = Some(cli_common::audit::audit_reason(reason));
    let request = &v1::AcknowledgeOrderRequest { order_id: order.order_id, reason, request_id: request_id() };
    client
        .call_repeatable(|node| async move { Client::orders(node).acknowledge(request.clone()).await })
        .await?;
    Ok(print(&order.into(), format)?)
}

/// Replaces an order. Omitted values are those of the old order.
async fn replace(client: &Client, new: Replace, waiting: &Waiting, format: Format) -> Result<()> {
    use v1::replace_request::Which;
    let Replace {
        id,
        key,
        quantity,
        price,
        stop_price,
        trailing_delta_bps,
        conditions,
        authority,
        algorithm,
        trader,
    } = new;
    let old = read::get(client, read::which(Some(id.clone()), None)).await?;
    let Authority { lease, token } = authority;

    // A new expiry of either kind takes the place of the old one.
    let (expires_with_position, expires_at_ms) =
        match (conditions.expires_with_position, conditions.expires_at) {
            (false, None) => (old.expires_with_position, old.expires_at_ms),
            given => given,
        };
    let order = v1::NewOrder {
        key,
        side: old.side,
        r#type: old.r#type,
        time_in_force: old.time_in_force,
        account: old.account,
        strategy: old.strategy,
        algorithm: algorithm.unwrap_or(old.algorithm),
        trader: trader.unwrap_or(old.trader),
        symbol: old.symbol,
        // A new quantity takes the place of an amount, or of the whole position.
        quote_quantity: old.quote_quantity.filter(|_| quantity.is_none()),
        close_position: old.close_position && quantity.is_none(),
        quantity: quantity.unwrap_or(old.quantity),
        price: price.or(old.price),
        stop_price: stop_price.or(old.stop_price),
        reduce_only: old.reduce_only,
        lease,
        token,
        hold_ms: 0,
        trailing_delta_bps: trailing_delta_bps.or(old.trailing_delta_bps),
        self_trade_prevention: old.self_trade_prevention,
        venue_strategy_id: old.venue_strategy_id,
        venue_strategy_type: old.venue_strategy_type,
        position_side: old.position_side,
        working_type: old.working_type,
        price_protect: conditions.price_protect || old.price_protect,
        expires_with_position,
        expires_at_ms,
        ..Default::default()
    };
    let into_failure = failure_with_lookup(&order);
    let which = Some(id.which(Which::OrderId, Which::ClientOrderId));
    let request = v1::ReplaceRequest { which, order: Some(order), request_id: request_id() };
    let reply = client.replace(request).await;
    let mut replaced = Replaced::from(reply.map_err(into_failure)?);
    if let Some(warning) = other_leg_warning(&replaced.canceled) {
        warn(&warning);
    }

    let waited = tail::wait(client, [&mut replaced.order], waiting).await;
    format.one(&replaced, table::replaced)?;
    waited
}

/// Returns the warning for a replaced order that is a leg of an OCO list.
fn other_leg_warning(old: &View) -> Option<String> {
    let other = old.other_leg_id?;
    // A list has the id of its stop leg.
    let role = if old.list_id == Some(other) { "stop" } else { "target" };
    Some(format!(
        "order {} is a leg of an OCO list: its {role}, order {other}, is canceled too and is not replaced",
        old.order_id
    ))
}

/// Records a report about an order, and prints the order.
async fn report(client: &Client, arguments: Report, format: Format) -> Result<()> {
    use v1::order_report::Which;
    let Report {
        id,
        acknowledged,
        venue_order_id,
        filled,
        fill,
        ended,
        code,
        reason,
        unknown,
        not_sent,
        unreachable,
        cancel,
        position_side,
        venue_stop_id,
        trigger_failed,
    } = arguments;
    let report = v1::OrderReport {
        which: Some(id.which(Which::OrderId, Which::ClientOrderId)),
        acknowledged,
        venue_order_id,
        cumulative_quantity: filled,
        fills: fill.into_iter().map(|fill| fill.0).collect(),
        ended: ended.unwrap_or_default().into(),
        code,
        reason,
        unknown: unknown.unwrap_or_default().into(),
        not_sent,
        unreachable,
        cancel: cancel.unwrap_or_default().into(),
        time_ms: 0,
        position_side: position_side.unwrap_or_default().into(),
        venue_stop_id,
        trigger_failed,
    };

    let request = v1::ReportRequest { reports: vec![report], request_id: request_id() };
    let reply = client.report(request).await?;
    let result = reply.results.into_iter().next().unwrap_or_default();
    match result.order {
        Some(order) => Ok(print(&order.into(), format)?),
        None => Err(refused_report(&result.denials).into()),
    }
}

/// Returns the failure for a report that was not recorded. Without a reason, the order moved to the history
/// before it arrived.
fn refused_report(denials: &[v1::Denial]) -> Failure {
    let named = |denial: &v1::Denial| Reason::ALL.into_iter().find(|reason| reason.name() == denial.reason);
    let reason = denials.iter().find_map(named).unwrap_or(Reason::UnknownOrder);
    let messages: Vec<&str> = denials.iter().map(|denial| denial.message.as_str()).collect();

    Failure::from_status(reason.status(messages.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaced_leg_warns_of_other() {
        let warning = |order_id, list_id, other_leg_id| {
            other_leg_warning(&v1::Order { order_id, list_id, other_leg_id, ..Default::default() }.into())
        };
        assert!(warning(8, Some(7), Some(7)).unwrap().contains("its stop, order 7,"));
        assert!(warning(7, Some(7), Some(8)).unwrap().contains("its target, order 8,"));
        assert_eq!(warning(7, None, None), None);
    }
}
