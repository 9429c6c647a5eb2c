//! The events that lead from the version of an order that the bot has seen to the newest one.
//!
//! A watch of the cluster can merge changes, so they are taken apart here. An order has `NEW`, its new size,
//! each fill, then its final status. A stop has its own `NEW`, its trigger, the events of its order, and
//! `FINISHED` last: NautilusTrader invents every fill that it has not seen by then.

use std::sync::Arc;

use serde_json::Value;

use super::json::{Execution, order_update, stop_status, stop_update};
use super::query::is_waiting_stop;
use crate::group::Group;
use crate::order::{Order, Stage};

/// Returns the events of a group, which on futures is a single order. A cancel has no id of its own.
pub(super) fn events(group: &Group, shown: &[Option<Arc<Order>>], _: Option<&str>) -> Vec<Value> {
    let order = group.first();
    let shown = shown[0].as_deref();
    if order.terms.has_trigger() { stop_events(order, shown) } else { order_events(order, shown) }
}

/// Returns the events of a stop, and from its trigger on those of its order. `shown` is the version that the
/// bot has seen.
fn stop_events(stop: &Order, shown: Option<&Order>) -> Vec<Value> {
    let mut events = Vec::new();
    if shown.is_none() {
        events.push(stop_update(stop, "NEW"));
    }

    if stop.has_triggered {
        // If the bot has seen the stop only before its trigger, the order is new to it.
        let shown_order = shown.filter(|shown| !is_waiting_stop(shown));
        if shown_order.is_none() {
            events.extend(["TRIGGERING", "TRIGGERED"].map(|status| stop_update(stop, status)));
        }
        events.extend(order_events(stop, shown_order));
    }

    let status = stop_status(stop);
    if stop.stage.is_closed() && shown.is_none_or(|shown| stop_status(shown) != status) {
        events.push(stop_update(stop, status));
    }
    events
}

/// Returns the events of an ordinary order, or of the order of a stop. `shown` is the version that the bot
/// has seen.
fn order_events(order: &Order, shown: Option<&Order>) -> Vec<Value> {
    let mut events = Vec::new();
    let mut executed = shown.map(Order::executed).unwrap_or_default();
    let was_closed = shown.is_some_and(|shown| shown.stage.is_closed());

    match shown {
        None => events.push(order_update(order, &Execution::New, executed)),
        Some(shown) if !was_closed && size(shown) != size(order) => {
            events.push(order_update(order, &Execution::Amendment(shown.status()), executed));
        }
        Some(_) => {}
    }

    for (fill, status) in order.fills_since(shown) {
        executed = executed.plus(fill);
        events.push(order_update(order, &Execution::Trade(fill, status), executed));
    }

    // A filled order ends with its last fill. Any other end is an event of its own.
    if order.stage.is_closed() && order.stage != Stage::Filled && !was_closed {
        events.push(order_update(order, &Execution::End, executed));
    }
    events
}

/// Returns the quantity and the price, which only an amendment changes.
fn size(order: &Order) -> impl PartialEq + use<> {
    (order.terms.quantity, order.terms.price)
}

#[cfg(test)]
mod tests {
    use tenure_client::v1::{self, ForcedCause, OrderStatus};

    use super::*;

    /// Returns an order of two units, with a fill of one unit for each trade id.
    fn order(status: OrderStatus, trades: &[u64]) -> v1::Order {
        let fill = |trade: &u64| v1::Fill {
            trade_id: trade.to_string(),
            quantity: "1".into(),
            price: "10".into(),
            ..v1::Fill::default()
        };

        v1::Order {
            order_id: 7,
            key: "1800000000000-mine".into(),
            quantity: "2".into(),
            status: status.into(),
            fills: trades.iter().map(fill).collect(),
            filled_quantity: trades.len().to_string(),
            ..v1::Order::default()
        }
    }

    /// Returns such an order as a stop that has not triggered.
    fn stop(status: OrderStatus, trades: &[u64]) -> v1::Order {
        v1::Order { stop_price: Some("9".into()), venue_stop_id: Some("1".into()), ..order(status, trades) }
    }

    /// Returns such a stop after its trigger.
    fn triggered(status: OrderStatus, trades: &[u64]) -> v1::Order {
        v1::Order { venue_order_id: Some("2".into()), ..stop(status, trades) }
    }

    /// Returns the content of the events of these versions, one after the other.
    fn contents(versions: &[v1::Order]) -> Vec<Value> {
        let mut shown = None;
        let mut contents = Vec::new();
        for version in versions {
            let order = Arc::new(Order::from_api(version.clone()).unwrap());
            let events = events(&Group::of_order(&order, |_| None).unwrap(), &[shown], None);
            contents.extend(events.iter().map(|event| event["o"].clone()));
            shown = Some(order);
        }
        contents
    }

    /// Returns each event as its execution type, or `stop`, and its status.
    fn summary(versions: &[v1::Order]) -> String {
        let words = |content: &Value| {
            format!("{} {}", content["x"].as_str().unwrap_or("stop"), content["X"].as_str().unwrap())
        };
        Vec::from_iter(contents(versions).iter().map(words)).join(", ")
    }

    /// The events are the same whether the port sees only the last version or every step, even one that is
    /// filled before all its fills are known.
    #[test]
    fn stop_finishes_after_all_fills() {
        let expected = "stop NEW, stop TRIGGERING, stop TRIGGERED, NEW NEW, TRADE PARTIALLY_FILLED, TRADE FILLED, stop FINISHED";
        let filled = triggered(OrderStatus::Filled, &[1, 2]);
        let early = v1::Order {
            flags: vec!["fills_pending".into()],
            filled_quantity: "2".into(),
            ..triggered(OrderStatus::Filled, &[1])
        };

        assert_eq!(summary(std::slice::from_ref(&filled)), expected);
        let steps =
            [stop(OrderStatus::Open, &[]), triggered(OrderStatus::Open, &[]), early, filled.clone(), filled];
        assert_eq!(summary(&steps), expected);
    }

    /// The order's id in the last fill (`i`), the stop's id (`aid`) and the id of its order (`ai`) are all
    /// the cluster's id, 7.
    #[test]
    fn stop_and_its_order_share_the_id() {
        let contents = contents(&[triggered(OrderStatus::Filled, &[1, 2])]);
        let fill = &contents[5];
        let finished = &contents[6];
        assert_eq!((&fill["i"], &finished["aid"], &finished["ai"]), (&7.into(), &7.into(), &"7".into()));
    }

    #[test]
    fn stop_without_trigger_has_no_order() {
        assert_eq!(summary(&[stop(OrderStatus::Canceled, &[])]), "stop NEW, stop CANCELED");
        assert_eq!(
            summary(&[stop(OrderStatus::Open, &[]), stop(OrderStatus::Expired, &[])]),
            "stop NEW, stop EXPIRED"
        );
    }

    #[test]
    fn canceled_order_of_stop_finishes_it() {
        let summary = summary(&[triggered(OrderStatus::Open, &[]), triggered(OrderStatus::Canceled, &[])]);
        assert!(summary.ends_with("NEW NEW, CANCELED CANCELED, stop FINISHED"), "{summary}");
    }

    /// A stop that closes the position has no quantity until it is closed. Its trigger and fills are held
    /// back until then, and show the quantity (`q`) that has traded.
    #[test]
    fn closing_stop_trades_with_its_quantity() {
        let closing = |order| v1::Order { close_position: true, quantity: "0".into(), ..order };
        let versions =
            [triggered(OrderStatus::PartiallyFilled, &[1]), triggered(OrderStatus::Filled, &[1, 2])]
                .map(closing);

        assert_eq!(summary(&versions[..1]), "stop NEW");
        assert!(contents(&versions)[1..].iter().all(|content| content["q"] == "2"));
    }

    #[test]
    fn amendment_precedes_its_fills() {
        let amended = v1::Order { quantity: "3".into(), ..order(OrderStatus::PartiallyFilled, &[1]) };
        let summary = summary(&[order(OrderStatus::Open, &[]), amended]);
        assert_eq!(summary, "NEW NEW, AMENDMENT NEW, TRADE PARTIALLY_FILLED");
    }

    /// The fills reach the order's quantity while an amendment may have raised it. The last fill is held back
    /// until its status is known.
    #[test]
    fn last_fill_waits_for_pending_amendment() {
        let unknown = v1::Amendment { state: v1::AmendmentState::Unknown.into(), ..v1::Amendment::default() };
        let amending = v1::Order { amendment: Some(unknown), ..order(OrderStatus::PartiallyFilled, &[1, 2]) };
        let summary = summary(&[amending, order(OrderStatus::Filled, &[1, 2])]);
        assert_eq!(summary, "NEW NEW, TRADE PARTIALLY_FILLED, TRADE FILLED");
    }

    /// The log can lack the trigger price. The bot must not take the stop for an order.
    #[test]
    fn external_stop_shows_without_its_trigger() {
        let external =
            v1::Order { flags: vec!["external".into()], stop_price: None, ..stop(OrderStatus::Open, &[]) };
        let contents = contents(&[external]);
        assert_eq!(contents.len(), 1);
        assert_eq!(["caid", "o", "tp"].map(|field| &contents[0][field]), ["external-7", "STOP_MARKET", "0"]);
    }

    /// The events of the stop have its id in `aid`, and those of its order in `i`.
    #[test]
    fn adopted_stop_keeps_its_former_id() {
        let adopted = v1::Order {
            flags: vec!["external".into(), "adopted".into()],
            former_order_id: Some("900".into()),
            ..triggered(OrderStatus::Filled, &[1, 2])
        };
        let contents = contents(&[adopted]);
        assert!(contents.iter().all(|content| content["aid"] == 900 || content["i"] == 900));
        assert_eq!(contents[6]["ai"], "900");
    }

    /// The stop has its expiry and no trigger price. Its market order has the rate and the activation price.
    #[test]
    fn trailing_stop_has_binances_fields() {
        let trailing = v1::Order {
            trailing_delta_bps: Some(150),
            expires_at_ms: Some(5_000),
            ..triggered(OrderStatus::Open, &[])
        };
        let contents = contents(&[trailing]);

        assert_eq!(["o", "f", "tp"].map(|field| &contents[0][field]), ["TRAILING_STOP_MARKET", "GTD", "0"]);
        assert_eq!(contents[0]["gtd"], 5_000);
        assert_eq!(["o", "f", "cr", "AP"].map(|field| &contents[3][field]), ["MARKET", "GTC", "1.5", "9"]);
    }

    #[test]
    fn liquidation_shows_its_cause() {
        let forced = v1::Order {
            flags: vec!["external".into()],
            forced: ForcedCause::Liquidation.into(),
            ..order(OrderStatus::Filled, &[1, 2])
        };
        let last = contents(&[forced]).pop().unwrap();
        assert_eq!((&last["c"], &last["x"]), (&"liquidation-7".into(), &"CALCULATED".into()));
    }
}
