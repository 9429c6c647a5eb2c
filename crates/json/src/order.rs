//! JSON format of orders and of results of order requests. `tenure order … -o json` prints the same.

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;
use wire::v1;

use crate::convert::rfc3339;
use crate::words::{OrderStatus, OrderType, Side, TimeInForce};

/// An order. Decimals are strings, times are RFC 3339 in UTC, and unknown values are null.
#[derive(Serialize, ToSchema)]
#[schema(as = Order)]
pub struct View {
    pub order_id: u64,
    pub key: Option<String>,
    /// The id that the order has at the exchange.
    pub client_order_id: Option<String>,
    pub venue: Option<String>,
    pub account: Option<String>,
    pub strategy: Option<String>,
    pub algorithm: Option<String>,
    pub trader: Option<String>,
    pub symbol: Option<String>,
    #[schema(value_type = Option<Side>)]
    pub side: Option<&'static str>,
    #[schema(value_type = Option<OrderType>)]
    pub r#type: Option<&'static str>,
    #[schema(value_type = Option<TimeInForce>)]
    pub time_in_force: Option<&'static str>,
    pub quantity: Option<String>,
    pub price: Option<String>,
    pub stop_price: Option<String>,
    pub reduce_only: bool,
    #[schema(value_type = Option<OrderStatus>)]
    pub status: Option<&'static str>,
    pub flags: Vec<String>,
    /// The reason why the order was refused or closed, or why its outcome is unknown.
    pub reason: Option<String>,
    pub filled_quantity: String,
    /// The exchange's own id.
    pub venue_order_id: Option<String>,
    pub lease: Option<String>,
    pub token: Option<u64>,
    /// The sequence number of the authorisation.
    pub authorized_serial: Option<u64>,
    /// The sequence number of the last change.
    pub serial: u64,
    pub updated_at: Option<String>,
    pub submitted_at: Option<String>,
    /// The time of the authorisation. The order can reach the exchange for `window_ms` after it.
    pub timestamp_ms: Option<i64>,
    pub window_ms: Option<u64>,
    pub average_price: Option<String>,
    /// The fees of the fills, by asset.
    pub fees: BTreeMap<String, String>,
    pub fills: Vec<Fill>,
}

/// A fill of an order.
#[derive(Serialize, ToSchema)]
pub struct Fill {
    pub trade_id: String,
    pub venue_order_id: String,
    pub quantity: String,
    pub price: String,
    pub commission: Option<String>,
    pub commission_asset: Option<String>,
    pub maker: Option<bool>,
    pub bust: bool,
    pub at: Option<String>,
}

/// The result of submitting an order.
#[derive(Serialize, ToSchema)]
pub struct Submitted {
    #[serde(flatten)]
    pub order: View,
    /// The key was in use: this is that order, and nothing was sent again.
    pub existing: bool,
    /// For a held order: the reasons why it is not sent yet.
    pub waits_for: Vec<Denial>,
}

/// The canceled order and its replacement.
#[derive(Serialize, ToSchema)]
pub struct Replaced {
    pub canceled: View,
    pub order: View,
    pub existing: bool,
}

/// The order that is being canceled, with the timestamp and window to sign.
#[derive(Serialize, ToSchema)]
pub struct Canceled {
    pub order: View,
    pub timestamp_ms: Option<i64>,
    pub window_ms: Option<u64>,
}

/// The result for one order of a batch. Without an order there are denials.
#[derive(Serialize, ToSchema)]
pub struct BatchResult {
    pub order: Option<View>,
    pub existing: bool,
    pub denials: Vec<Denial>,
}

/// A reason why an order is refused or held.
#[derive(Serialize, ToSchema)]
pub struct Denial {
    pub reason: String,
    pub message: String,
}

impl Submitted {
    fn new(order: Option<v1::Order>, existing: bool, waits_for: Vec<v1::Denial>) -> Self {
        let waits_for = waits_for.into_iter().map(Denial::from).collect();
        Self { order: order.unwrap_or_default().into(), existing, waits_for }
    }
}

impl From<v1::SubmitResponse> for Submitted {
    fn from(reply: v1::SubmitResponse) -> Self {
        Self::new(reply.order, reply.existing, reply.waits_for)
    }
}

impl From<v1::AuthorizeResponse> for Submitted {
    fn from(reply: v1::AuthorizeResponse) -> Self {
        Self::new(reply.order, reply.existing, reply.waits_for)
    }
}

impl From<v1::ReplaceResponse> for Replaced {
    fn from(reply: v1::ReplaceResponse) -> Self {
        let [canceled, order] = [reply.canceled, reply.order].map(|order| order.unwrap_or_default().into());
        Self { canceled, order, existing: reply.existing }
    }
}

impl From<v1::CancelResponse> for Canceled {
    fn from(reply: v1::CancelResponse) -> Self {
        let v1::CancelResponse { header: _, order, timestamp_ms, window_ms } = reply;
        Self { order: order.unwrap_or_default().into(), timestamp_ms, window_ms }
    }
}

impl From<v1::OrderResult> for BatchResult {
    fn from(result: v1::OrderResult) -> Self {
        let v1::OrderResult { order, existing, denials } = result;
        Self {
            order: order.map(View::from),
            existing,
            denials: denials.into_iter().map(Denial::from).collect(),
        }
    }
}

impl From<v1::Denial> for Denial {
    fn from(v1::Denial { reason, message }: v1::Denial) -> Self {
        Self { reason, message }
    }
}

impl From<v1::Order> for View {
    fn from(order: v1::Order) -> Self {
        let side = word(order.side().as_str_name(), "SIDE_");
        let order_type = word(order.r#type().as_str_name(), "ORDER_TYPE_");
        let time_in_force = word(order.time_in_force().as_str_name(), "TIME_IN_FORCE_");
        let status = word(order.status().as_str_name(), "ORDER_STATUS_");
        let v1::Order {
            order_id,
            key,
            client_order_id,
            venue,
            account,
            strategy,
            algorithm,
            trader,
            symbol,
            quantity,
            price,
            stop_price,
            reduce_only,
            flags,
            reason,
            filled_quantity,
            venue_order_id,
            lease,
            token,
            authorized_serial,
            serial,
            updated_at_ms,
            fills,
            timestamp_ms,
            window_ms,
            submitted_at_ms,
            average_price,
            fees,
            side: _,
            r#type: _,
            time_in_force: _,
            status: _,
        } = order;
        // The time of the last change is unknown for an order that has moved to the history.
        let updated_at = status.and_then(|_| rfc3339(updated_at_ms));
        Self {
            order_id,
            key: some(key),
            client_order_id: some(client_order_id),
            venue: some(venue),
            account: some(account),
            strategy: some(strategy),
            algorithm: some(algorithm),
            trader: some(trader),
            symbol: some(symbol),
            side,
            r#type: order_type,
            time_in_force,
            quantity: some(quantity),
            price,
            stop_price,
            reduce_only,
            status,
            flags,
            reason,
            filled_quantity,
            venue_order_id,
            lease: some(lease),
            token: (token > 0).then_some(token),
            authorized_serial,
            serial,
            updated_at,
            submitted_at: submitted_at_ms.and_then(rfc3339),
            timestamp_ms,
            window_ms,
            average_price,
            fees: fees.into_iter().collect(),
            fills: fills.into_iter().map(Fill::from).collect(),
        }
    }
}

impl From<v1::Fill> for Fill {
    fn from(fill: v1::Fill) -> Self {
        let v1::Fill {
            trade_id,
            venue_order_id,
            quantity,
            price,
            commission,
            commission_asset,
            maker,
            time_ms,
            bust,
        } = fill;
        let at = time_ms.and_then(rfc3339);
        Self { trade_id, venue_order_id, quantity, price, commission, commission_asset, maker, bust, at }
    }
}

fn some(text: String) -> Option<String> {
    (!text.is_empty()).then_some(text)
}

/// Returns the word of an enum without its prefix, or `None` if it is unspecified.
fn word(name: &'static str, list: &str) -> Option<&'static str> {
    name.strip_prefix(list).filter(|word| *word != "UNSPECIFIED")
}
