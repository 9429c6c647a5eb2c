//! The log line of each activity. `docs/monitoring.md#logs-and-traces` lists them; searches rely on their
//! messages and fields.
//!
//! Lines with the target `trading` each stand for a change in the log, and are never left out. A client can
//! cause any number of those with the target `refusals`, so `node` limits their repeats.

use domain::Activity;
use domain::elections::history::Grant;
use domain::orders::{ClientOrderId, Intent, Order, Reason, Side, Status, explanation};
use domain::trading::Total;
use observe::Trace;
use tracing::field::display;
use tracing::{info, warn};

pub(super) fn write(activity: &Activity, trace: Option<Trace>) {
    let trace_id = trace.map(|trace| display(trace.id()));
    match activity {
        Activity::Order { order, client_order_id, status, .. } => {
            write_order(order, *client_order_id, *status, trace);
        }
        Activity::OrderRefused { intent, order, reasons } => {
            let Intent { key, account, strategy, symbol, quantity, lease, token, .. } = &**intent;

            // `tracing` needs the target of a line as a constant, so a function cannot take it.
            macro_rules! refused {
                ($target:literal) => {
                    warn!(
                        target: $target,
                        order = order.map(display), %key, %account, %strategy, %symbol, %quantity, %lease, %token,
                        code = reasons.first().map(Reason::code), reason = explanation::joined(reasons), trace_id,
                        "order refused"
                    )
                };
            }

            // A refusal that has an order id is recorded in the order log.
            if order.is_some() { refused!("trading") } else { refused!("refusals") }
        }
        Activity::CancelRefused { order, lease, token, reasons } => warn!(
            target: "refusals",
            %order, %lease, %token, code = reasons.first().map(Reason::code), reason = explanation::joined(reasons), trace_id,
            "cancel refused"
        ),
        Activity::Position { key, order, change, quantity } => info!(
            target: "trading",
            account = %key.account, strategy = key.holder.strategy().map(display), symbol = %key.symbol,
            %change, position = %quantity, %order, trace_id,
            "position changed"
        ),
        // `current` is the token of the present holder; `None` if the lease is free.
        Activity::Fenced { lease, token, current } => warn!(
            target: "refusals",
            lease = %String::from_utf8_lossy(&lease.name), token = token.map(display),
            current_token = current.map(display), code = if current.is_some() { "FENCED" } else { "EXPIRED" }, trace_id,
            "lease request fenced"
        ),
        Activity::Grant(lease, Grant { holder, token, end: None, .. }) => {
            info!(target: "leases", %lease, holder, %token, trace_id, "lease granted");
        }
        Activity::Grant(lease, Grant { holder, token, end: Some(end), .. }) => {
            info!(target: "leases", %lease, holder, %token, end = end.as_str(), "grant ended");
        }
        Activity::LeaseExpired(lease) => {
            warn!(target: "trading", lease = %String::from_utf8_lossy(&lease.name), "lease of a strategy expired");
        }
        Activity::Audit(audit) => info!(
            target: "trading",
            action = audit.action, subject = audit.subject, actor = audit.actor, reason = audit.reason, trace_id,
            "audit"
        ),
    }
}

fn write_order(order: &Order, client_order_id: Option<ClientOrderId>, status: Status, trace: Option<Trace>) {
    let intent = order.intent();
    let evidence = order.evidence();
    info!(
        target: "trading",
        %status,
        order = %order.id,
        client_order_id = client_order_id.map(display),
        key = intent.map(|intent| intent.key.as_str()),
        account = order.account().as_str(),
        strategy = intent.map(|intent| intent.strategy.as_str()),
        symbol = order.symbol().as_str(),
        side = order.side().map(|side| if side == Side::Buy { "BUY" } else { "SELL" }),
        quantity = order.quantity(&evidence).map(|quantity| display(Total::from(quantity))),
        price = intent.and_then(|intent| intent.price).map(display),
        filled = %Total::from(order.filled_quantity()),
        lease = intent.map(|intent| intent.lease.as_str()),
        token = intent.map(|intent| display(intent.token)),
        reason = explanation::of(order, &evidence),
        trace_id = trace.map(|trace| display(trace.id())),
        "{}",
        if order.is_external() { "external order" } else { "order" }
    );
}
