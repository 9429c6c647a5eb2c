//! Orders that a trader has placed at the exchange before the cluster knew the account.

use serde_json::{Value, json};
use wire::v1;

use super::ProtectionLoad;
use crate::clients::orders::convert::of_enum;
use crate::clients::orders::exchange::{control, ledger};

/// Beginning of their client order ids.
pub(super) const PREFIX: &str = "hand-";

/// Places an entry and its stop, with the terms that their bot would give them.
pub(super) async fn open_position(load: &ProtectionLoad, entry: &v1::NewOrder, stop: &v1::NewOrder) {
    // This waits until the exchange has started.
    ledger().await;

    for (purpose, order) in [("entry", entry), ("stop", stop)] {
        let id = format!("{PREFIX}{}-{purpose}", order.strategy);
        let body = if load.is_spot() { on_spot(order, &id) } else { on_futures(order, &id) };
        control("POST", "/orders", &body.to_string()).await.expect("the order is valid");
    }
}

/// Returns the parameters that both markets have. The exchange ignores those that are null.
fn common(order: &v1::NewOrder) -> Value {
    json!({
        "account": order.account,
        "symbol": order.symbol,
        "side": of_enum(order.side().as_str_name(), "SIDE_"),
        "quantity": (!order.close_position).then_some(&order.quantity),
        "price": order.price,
        "timeInForce": order.price.is_some().then_some("GTC"),
    })
}

fn on_spot(order: &v1::NewOrder, id: &str) -> Value {
    let mut body = common(order);
    body["type"] = json!(of_enum(order.r#type().as_str_name(), "ORDER_TYPE_"));
    body["stopPrice"] = json!(order.stop_price);
    body["newClientOrderId"] = json!(id);
    body
}

fn on_futures(order: &v1::NewOrder, id: &str) -> Value {
    let mut body = common(order);
    body["product"] = json!("futures");
    if order.position_side() != v1::PositionSide::Unspecified {
        body["positionSide"] = json!(of_enum(order.position_side().as_str_name(), "POSITION_SIDE_"));
    }

    if order.r#type() == v1::OrderType::Market {
        body["type"] = json!("MARKET");
        body["newClientOrderId"] = json!(id);
        return body;
    }

    body["algoType"] = json!("CONDITIONAL");
    body["clientAlgoId"] = json!(id);
    if let Some(delta_bps) = order.trailing_delta_bps {
        body["type"] = json!("TRAILING_STOP_MARKET");
        body["callbackRate"] = json!(format!("{}.{:02}", delta_bps / 100, delta_bps % 100));
        body["activatePrice"] = json!(order.stop_price);
    } else {
        body["type"] = json!(if order.price.is_some() { "STOP" } else { "STOP_MARKET" });
        body["triggerPrice"] = json!(order.stop_price);
    }

    // The exchange refuses some of these flags even if they are false.
    body["reduceOnly"] = json!(order.reduce_only.then_some(true));
    body["closePosition"] = json!(order.close_position.then_some(true));
    body["priceProtect"] = json!(order.price_protect.then_some(true));

    if order.expires_with_position {
        body["timeInForce"] = json!("GTE_GTC");
    } else if let Some(expires_at_ms) = order.expires_at_ms {
        body["timeInForce"] = json!("GTD");
        body["goodTillDate"] = json!(expires_at_ms);
    }
    body
}
