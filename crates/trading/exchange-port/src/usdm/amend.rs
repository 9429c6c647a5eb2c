//! Amendments: a new quantity and price for a limit order, which keeps its ids.
//!
//! An amendment succeeds only on the exchange's evidence. Without that in time the answer is *unknown*, and
//! an event follows if it was applied.

use std::sync::Arc;

use rust_decimal::Decimal;
use serde_json::{Value, json};
use tenure_client::v1::get_order_request::Which;
use tenure_client::v1::{self, AmendmentState};
use tenure_client::{Client, Error, Reason, request_id};
use tokio::time::{Instant, sleep, timeout_at};

use super::json;
use super::query::Family;
use super::terms::check_price_match;
use crate::Port;
use crate::cluster::Deadline;
use crate::group::Group;
use crate::json::{merged, present};
use crate::limits::RECONCILIATION_PAUSE;
use crate::order::{Order, decimal, has_outcome};
use crate::params::Params;
use crate::place::is_worth_waiting;
use crate::refusal::Refusal;
use crate::terms::{amount, side};

/// The size that the bot asks for. The quantity includes fills.
#[derive(Clone, Copy)]
struct Size {
    quantity: Decimal,
    price: Decimal,
}

impl Size {
    /// Returns whether an amendment in the log asks for this very size.
    fn is_of(self, amendment: &v1::Amendment) -> bool {
        decimal(&amendment.quantity) == self.quantity && decimal(&amendment.price) == self.price
    }
}

/// Amends the order that the request names, and returns it once the exchange has confirmed that.
pub(super) async fn amend(port: &Arc<Port>, params: &Params, deadline: Deadline) -> Result<Value, Refusal> {
    let selector = Family::Orders.selector(params)?;
    let side = side(params)?;
    check_price_match(params)?;
    let modify_id = params.number("modifyId")?;
    let expects_reducing = params.flag("reduceOnly")?;
    // `true` makes each parameter required, so the defaults never apply.
    let size = Size {
        quantity: amount(params, "quantity", true)?.unwrap_or_default(),
        price: amount(params, "price", true)?.unwrap_or_default(),
    };

    let order = port.find(&selector, deadline).await?.filter(|order| !order.stage.is_closed());
    let Some(order) = order else { return Err(Refusal::no_such_order()) };
    if side != order.terms.side {
        return Err(Refusal::invalid("side"));
    }

    // As at Binance, the flag is only compared with the order, and never changes it.
    if expects_reducing && !json::is_reducing(&order.terms) {
        return Err(Refusal::new(-5047, "The original order is not a reduce-only order."));
    }

    // The size in the view is certain only while no amendment is pending.
    let is_same = size.quantity == order.terms.quantity && Some(size.price) == order.terms.price;
    if is_same && order.amendment.as_ref().is_none_or(has_outcome) {
        return Err(Refusal::new(-5027, "No need to modify the order."));
    }

    // A bot that repeats an amendment with an unknown outcome waits for that one. A refusal would say that
    // nothing happens.
    let serial_min = match order.amendment.as_ref().filter(|last| !has_outcome(last) && size.is_of(last)) {
        Some(pending) => pending.serial,
        None => authorize(port, &order, size, deadline).await?,
    };
    let amended = await_outcome(port, order.id, size, serial_min, deadline).await?;
    Ok(merged(json::order(&amended), present(json!({"modifyId": modify_id}))))
}

/// Has the cluster authorise an amendment, and waits for a leader and for reconciliation as a placement does.
/// Returns the least sequence number that the amendment has, if it is in the log.
async fn authorize(port: &Arc<Port>, order: &Order, size: Size, deadline: Deadline) -> Result<u64, Refusal> {
    loop {
        let request = &v1::AmendRequest {
            which: Some(v1::amend_request::Which::OrderId(order.id)),
            quantity: Some(size.quantity.to_string()),
            price: Some(size.price.to_string()),
            lease: port.settings.lease.clone(),
            token: port.token,
            request_id: request_id(),
            wait_ms: Some(0),
        };

        // It goes to one node at a time: a late copy from a node that hung could undo a later amendment.
        let amend = |node| async move { Client::orders(node).amend(request.clone()).await };
        match timeout_at(deadline.limit, port.client.call(amend)).await {
            Ok(Ok(reply)) => return Ok(reply.amendment.unwrap_or_default().serial),
            // The log may have the amendment. If so, it is later than the order's last known change.
            Ok(Err(Error::Unknown { .. })) | Err(_) => return Ok(order.serial + 1),
            // There is no leader, or the account is being reconciled. Both are retried after the pause.
            Ok(Err(Error::NotExecuted { .. })) if Instant::now() < deadline.retry_deadline => {}
            Ok(Err(error)) if is_worth_waiting(&error.denials(), deadline) => {}
            // The view lags behind the log, so the obstacle can be an earlier copy of this amendment.
            Ok(Err(error)) if error.reason() == Some(Reason::OrderState) => {
                let copy = logged_copy(port, order, size, deadline).await;
                return copy.ok_or_else(|| port.refusal_of_order(error));
            }
            Ok(Err(error)) => return Err(port.refusal_of_order(error)),
        }
        sleep(RECONCILIATION_PAUSE).await;
    }
}

/// Reads an order again. Returns the sequence number of an amendment to this size that it has got meanwhile.
async fn logged_copy(port: &Arc<Port>, order: &Order, size: Size, deadline: Deadline) -> Option<u64> {
    port.read_group(Which::OrderId(order.id), deadline).await.ok()?;
    let logged = port.view.get(order.id)?;
    logged
        .amendment
        .as_ref()
        .filter(|last| last.serial > order.serial && size.is_of(last))
        .map(|last| last.serial)
}

/// Waits until the log has the outcome of an amendment to this size. Returns the order if it was applied, or
/// has closed instead.
async fn await_outcome(
    port: &Arc<Port>,
    id: u64,
    size: Size,
    serial_min: u64,
    deadline: Deadline,
) -> Result<Arc<Order>, Refusal> {
    // Returns the answer to the bot; `None` while the log shows no outcome of this amendment.
    let outcome = |group: &Group| {
        let order = group.first();
        let amendment =
            order.amendment.as_ref().filter(|last| last.serial >= serial_min && size.is_of(last))?;

        // Binance cancels a post-only order whose new price would cross, and answers with the canceled order.
        let closed = order.stage.is_closed().then(|| order.clone());
        match amendment.state() {
            AmendmentState::Applied => Some(Ok(order.clone())),
            // An error of the exchange goes to the bot. Any other reason gives a temporary refusal, and a
            // closed order then takes its place.
            AmendmentState::NotApplied => {
                let refusal = Refusal::of_exchange(amendment.reason());
                Some(closed.filter(|_| refusal.is_temporary()).ok_or(refusal))
            }
            AmendmentState::Unknown => closed.map(Ok),
            AmendmentState::Unspecified | AmendmentState::Pending => None,
        }
    };

    let group = port.wait_for(id, deadline.limit, |group| outcome(group).is_some()).await;
    group.as_ref().and_then(outcome).unwrap_or_else(|| {
        Err(Refusal::unknown(format_args!("the amendment of order {id} is not confirmed; query the order")))
    })
}
