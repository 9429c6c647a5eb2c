//! JSON format of orders and of results of order requests. `tenure order … -o json` prints the same.

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;
use wire::v1;

use crate::convert::{list, non_empty, optional, optional_time, rfc3339, sorted};
use crate::record::record;
use crate::words::{
    AmendmentState, ForcedCause, OrderStatus, OrderType, PositionSide, SelfTradePrevention, Side,
    TimeInForce, WorkingType,
};

record! {
    /// An order. Decimals are strings, times are RFC 3339 in UTC, and unknown values are null.
    #[derive(Serialize, ToSchema)]
    #[schema(as = Order)]
    pub struct View from v1::Order {
        pub order_id: u64,
        pub key: Option<String> = non_empty(key),
        /// The id that the order has at the exchange.
        pub client_order_id: Option<String> = non_empty(client_order_id),
        pub venue: Option<String> = non_empty(venue),
        pub account: Option<String> = non_empty(account),
        pub strategy: Option<String> = non_empty(strategy),
        pub algorithm: Option<String> = non_empty(algorithm),
        pub trader: Option<String> = non_empty(trader),
        pub symbol: Option<String> = non_empty(symbol),
        #[schema(value_type = Option<Side>)]
        pub side: Option<&'static str> = Side::word(side),
        #[schema(value_type = Option<OrderType>)]
        pub r#type: Option<&'static str> = OrderType::word(r#type),
        #[schema(value_type = Option<TimeInForce>)]
        pub time_in_force: Option<&'static str> = TimeInForce::word(time_in_force),
        pub quantity: Option<String> = non_empty(quantity),
        pub price: Option<String>,
        pub stop_price: Option<String>,
        pub reduce_only: bool,
        #[schema(value_type = Option<OrderStatus>)]
        pub status: Option<&'static str> = OrderStatus::word(status),
        pub flags: Vec<String>,
        /// The reason why the order was refused or closed, or why its outcome is unknown.
        pub reason: Option<String>,
        pub filled_quantity: String,
        /// The exchange's own id.
        pub venue_order_id: Option<String>,
        pub lease: Option<String> = non_empty(lease),
        pub token: Option<u64> = non_zero(token),
        /// The sequence number of the authorisation.
        pub authorized_serial: Option<u64>,
        /// The sequence number of the last change.
        pub serial: u64,
        pub updated_at: Option<String> = time_of_change(updated_at_ms, status),
        pub submitted_at: Option<String> = optional_time(submitted_at_ms),
        /// The time of the authorisation. The order can reach the exchange for `window_ms` after it.
        pub timestamp_ms: Option<i64>,
        pub window_ms: Option<u64>,
        pub average_price: Option<String>,
        /// The fees of the fills, by asset.
        pub fees: BTreeMap<String, String> = sorted(fees),
        pub fills: Vec<Fill> = list(fills),
        pub trailing_delta_bps: Option<u32>,
        #[schema(value_type = Option<SelfTradePrevention>)]
        pub self_trade_prevention: Option<&'static str> = SelfTradePrevention::word(self_trade_prevention),
        pub venue_strategy_id: Option<i64>,
        pub venue_strategy_type: Option<i32>,
        /// The amount that a market buy spends. Its `quantity` is an estimate until it is closed.
        pub quote_quantity: Option<String>,
        /// For a leg of an OCO list: the id of its stop leg.
        pub list_id: Option<u64>,
        pub list_name: Option<String>,
        pub other_leg_id: Option<u64>,
        /// For a conditional replacement: the id of the old order.
        pub replaced_id: Option<u64>,
        #[schema(value_type = Option<PositionSide>)]
        pub position_side: Option<&'static str> = PositionSide::word(position_side),
        #[schema(value_type = Option<WorkingType>)]
        pub working_type: Option<&'static str> = WorkingType::word(working_type),
        /// The stop closes the whole position. Its `quantity` is 0.
        pub close_position: bool,
        /// For a stop on futures: the exchange's id of it. It has a `venue_order_id` only after its trigger.
        pub venue_stop_id: Option<String>,
        pub triggered: bool,
        #[schema(value_type = Option<ForcedCause>)]
        pub forced: Option<&'static str> = ForcedCause::word(forced),
        /// For an external order that is adopted or on futures: the strategy for which its fills count.
        pub owner: Option<String>,
        /// The last amendment. Once it is applied, `quantity` and `price` are the amended ones.
        pub amendment: Option<Amendment> = optional(amendment),
        /// The stop does not trigger while the last price and the mark price are far apart.
        pub price_protect: bool,
        /// The stop expires when its position is closed.
        pub expires_with_position: bool,
        /// The time at which the exchange expires the order, in milliseconds since 1970.
        pub expires_at_ms: Option<i64>,
        /// For an external order: the client order id that another program has given it.
        pub external_client_order_id: Option<String>,
        /// For an external order: the exchange's id of its order list.
        pub venue_list_id: Option<String>,
        /// For an adopted order: the id under which its bot knew it.
        pub former_order_id: Option<String>,
    }
}

record! {
    /// A change of the quantity and the price of an order.
    #[derive(Serialize, ToSchema)]
    pub struct Amendment from v1::Amendment {
        /// The sequence number of its authorisation.
        pub serial: u64,
        #[schema(value_type = Option<AmendmentState>)]
        pub state: Option<&'static str> = AmendmentState::word(state),
        /// The requested total quantity, fills included.
        pub quantity: String,
        pub price: String,
        pub previous_quantity: String,
        pub previous_price: String,
        /// The reason why it was not applied.
        pub reason: Option<String>,
    }
}

record! {
    /// A fill of an order.
    #[derive(Serialize, ToSchema)]
    pub struct Fill from v1::Fill {
        pub trade_id: String,
        pub venue_order_id: String,
        pub quantity: String,
        pub price: String,
        pub commission: Option<String>,
        pub commission_asset: Option<String>,
        pub maker: Option<bool>,
        pub bust: bool,
        pub at: Option<String> = optional_time(time_ms),
        /// The amount in the quote asset, as the exchange has rounded it.
        pub quote_quantity: Option<String>,
        /// On futures: the profit that the trade has realised, before fees.
        pub realized_profit: Option<String>,
    }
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

/// The result of submitting an OCO list.
#[derive(Serialize, ToSchema)]
pub struct SubmittedOco {
    pub stop: View,
    pub target: View,
    /// The keys were in use: this is that list, and nothing was sent again.
    pub existing: bool,
    /// For a held list: the reasons why it is not sent yet.
    pub waits_for: Vec<Denial>,
}

/// The result of checking an order. One that does not pass is an error.
#[derive(Serialize, ToSchema)]
pub struct CheckedOrder {
    pub passes: bool,
}

/// The canceled order and its replacement.
#[derive(Serialize, ToSchema)]
pub struct Replaced {
    pub canceled: View,
    pub order: View,
    pub existing: bool,
}

/// An order, and the amendment of this request.
#[derive(Serialize, ToSchema)]
pub struct Amended {
    pub order: View,
    pub amendment: Amendment,
}

/// The order that is being canceled, with the timestamp and window to sign.
#[derive(Serialize, ToSchema)]
pub struct Canceled {
    pub order: View,
    pub timestamp_ms: Option<i64>,
    pub window_ms: Option<u64>,
}

/// The orders of an adoption, or of its dry run.
#[derive(Serialize, ToSchema)]
pub struct Adopted {
    pub orders: Vec<View>,
    /// Consequences that an operator may not expect, such as a sale beyond the strategy's position.
    pub warnings: Vec<String>,
}

/// The result for one order of a batch. Without an order there are denials.
#[derive(Serialize, ToSchema)]
pub struct BatchResult {
    pub order: Option<View>,
    pub existing: bool,
    pub denials: Vec<Denial>,
}

record! {
    /// A reason why an order is refused or held.
    #[derive(Serialize, ToSchema)]
    pub struct Denial from v1::Denial {
        pub reason: String,
        pub message: String,
        /// The setting whose limit refuses the order.
        pub limit: Option<String> = non_empty(limit),
        /// The field that is invalid, unknown or not permitted.
        pub field: Option<String> = non_empty(field),
        /// `state_unsaved` for a `MODE` that ends when the bot's state files are saved. Absent otherwise.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub cause_code: Option<String> = non_empty(cause_code),
    }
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

impl From<v1::OcoResponse> for SubmittedOco {
    fn from(reply: v1::OcoResponse) -> Self {
        let v1::OcoResponse { header: _, stop, target, existing, waits_for } = reply;
        let [stop, target] = [stop, target].map(|leg| leg.unwrap_or_default().into());
        Self { stop, target, existing, waits_for: list(waits_for) }
    }
}

impl From<v1::ReplaceResponse> for Replaced {
    fn from(reply: v1::ReplaceResponse) -> Self {
        let [canceled, order] = [reply.canceled, reply.order].map(|order| order.unwrap_or_default().into());
        Self { canceled, order, existing: reply.existing }
    }
}

impl From<v1::AmendResponse> for Amended {
    fn from(reply: v1::AmendResponse) -> Self {
        let v1::AmendResponse { header: _, order, amendment } = reply;
        Self { order: order.unwrap_or_default().into(), amendment: amendment.unwrap_or_default().into() }
    }
}

impl From<v1::CancelResponse> for Canceled {
    fn from(reply: v1::CancelResponse) -> Self {
        let v1::CancelResponse { header: _, order, timestamp_ms, window_ms } = reply;
        Self { order: order.unwrap_or_default().into(), timestamp_ms, window_ms }
    }
}

impl From<v1::AdoptResponse> for Adopted {
    fn from(reply: v1::AdoptResponse) -> Self {
        let v1::AdoptResponse { header: _, orders, warnings } = reply;
        Self { orders: list(orders), warnings }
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

fn non_zero(token: u64) -> Option<u64> {
    (token > 0).then_some(token)
}

/// Formats the time of the last change. It is unknown for an order without a status, which has moved to the
/// history.
fn time_of_change(updated_at_ms: i64, status: i32) -> Option<String> {
    OrderStatus::word(status).and_then(|_| rfc3339(updated_at_ms))
}
