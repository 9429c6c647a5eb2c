//! JSON bodies of order requests. Missing fields are accepted here, because the service reports them together
//! with all other errors.
//!
//! An unknown field or an unknown value of an enum gets 400, and the service is not called.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;
use utoipa::openapi::schema::{Object, SchemaType, Type};
use utoipa::openapi::{RefOr, Schema};
use wire::v1;

use crate::lease_state;
use crate::request::{InvalidRequest, parse_request_id};
use crate::words::{OrderType, PositionSide, SelfTradePrevention, Side, TimeInForce, WorkingType};

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NewOrder {
    /// The idempotency key, unique in the strategy: the time in milliseconds, `-`, and any suffix.
    #[schema(required, examples("1798088894946-1"))]
    key: String,
    #[schema(required, examples("main"))]
    account: String,
    #[schema(required, examples("manual"))]
    strategy: String,
    /// The algorithm that decided on the order.
    #[schema(required, examples("quoter"))]
    algorithm: String,
    /// The person who is responsible for it.
    #[schema(required, examples("ann"))]
    trader: String,
    #[schema(required, examples("BTCUSDT"))]
    symbol: String,
    #[schema(required, value_type = Side)]
    side: String,
    #[schema(required, value_type = OrderType)]
    r#type: String,
    /// Default: `GTC`.
    #[schema(value_type = TimeInForce)]
    time_in_force: String,
    /// A decimal, and a multiple of the symbol's `step`. Required without `quote_quantity` or
    /// `close_position`.
    #[schema(examples("0.001"))]
    quantity: String,
    /// The limit price, for the types that have one. A multiple of the symbol's `tick`.
    price: Option<String>,
    /// The trigger price, for `STOP_…` and `TAKE_PROFIT…`.
    stop_price: Option<String>,
    /// Refuses the order unless it reduces the position of the strategy.
    reduce_only: bool,
    /// The lease of the strategy.
    #[schema(required, examples("manual"))]
    lease: String,
    /// The token under which the caller holds it.
    #[schema(required)]
    token: u64,
    /// Holds the order for so long while trading is stopped, instead of refusing it. At most 3600000.
    hold_ms: u64,
    /// Makes a stop or a take-profit trail the best price by so many basis points. `stop_price` is optional
    /// then.
    trailing_delta_bps: Option<u32>,
    /// Default: that of the symbol at the exchange.
    #[schema(value_type = SelfTradePrevention)]
    self_trade_prevention: String,
    /// A label that the exchange keeps with the order: `strategyId` at Binance.
    venue_strategy_id: Option<i64>,
    /// A second label: `strategyType` at Binance.
    venue_strategy_type: Option<i32>,
    /// For a `MARKET` `BUY`: the amount of the quote asset to spend. `quantity` is an optional estimate then.
    quote_quantity: Option<String>,
    /// Required on a futures account in hedge mode.
    #[schema(value_type = PositionSide)]
    position_side: String,
    /// Default: `CONTRACT_PRICE`.
    #[schema(value_type = WorkingType)]
    working_type: String,
    /// For a `STOP_LOSS` or a `TAKE_PROFIT` on futures: closes the whole position, and takes no `quantity`.
    close_position: bool,
    /// For a stop or a take-profit on futures: no trigger while the last price and the mark price are far
    /// apart.
    price_protect: bool,
    /// For a stop or a take-profit on futures: it expires when its position is closed (`GTE_GTC`).
    expires_with_position: bool,
    /// On futures: the time at which the order expires (`GTD`), in milliseconds since 1970. Whole seconds,
    /// more than 600 s ahead.
    expires_at_ms: Option<i64>,
    /// New values for the state of the lease; null deletes one. They are set once, when the order is
    /// authorised.
    state: BTreeMap<String, Option<String>>,
    request_id: Option<String>,
}

/// An OCO list: two orders of which one cancels the other.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewOco {
    stop: NewOrder,
    target: OcoTarget,
    /// A name for the list. Default: the key of the stop leg.
    #[serde(default)]
    list_name: String,
    request_id: Option<String>,
}

/// The leg that takes the profit. Its other fields are those of the stop leg.
#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
struct OcoTarget {
    #[schema(required, examples("1798088894946-2"))]
    key: String,
    /// `LIMIT_MAKER`, `TAKE_PROFIT` or `TAKE_PROFIT_LIMIT`.
    #[schema(required, value_type = OrderType)]
    r#type: String,
    #[schema(value_type = TimeInForce)]
    time_in_force: String,
    price: Option<String>,
    stop_price: Option<String>,
    trailing_delta_bps: Option<u32>,
    venue_strategy_id: Option<i64>,
    venue_strategy_type: Option<i32>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Batch {
    #[schema(min_items = 1, max_items = 20)]
    orders: Vec<NewOrder>,
    request_id: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = CancelOrder)]
pub struct Cancel {
    pub lease: String,
    pub token: u64,
    pub request_id: Option<String>,
}

/// The new size of a limit order. Set `quantity`, `price` or both.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AmendOrder)]
pub struct Amend {
    /// The total quantity, fills included.
    pub quantity: Option<String>,
    pub price: Option<String>,
    pub lease: String,
    pub token: u64,
    /// How long to wait for the outcome. Default: 3000, at most 10000.
    pub wait_ms: Option<u32>,
    pub request_id: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Reports {
    #[schema(min_items = 1, max_items = 20)]
    reports: Vec<Report>,
    request_id: Option<String>,
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = OrderReport)]
struct Report {
    /// The order. Set either this or `client_order_id`.
    order_id: Option<u64>,
    client_order_id: Option<String>,
    /// The exchange has the order.
    acknowledged: bool,
    #[serde(deserialize_with = "string_or_number")]
    #[schema(value_type = Option<StringOrNumber>)]
    venue_order_id: Option<String>,
    /// The total quantity filled so far.
    cumulative_quantity: Option<String>,
    fills: Vec<Fill>,
    /// The order is closed: `FILLED`, `CANCELED`, `EXPIRED` or `REJECTED`.
    ended: String,
    #[serde(deserialize_with = "string_or_number")]
    #[schema(value_type = Option<StringOrNumber>)]
    code: Option<String>,
    /// The error message of the exchange.
    reason: String,
    /// The outcome is unknown: `TIMEOUT`, `RESET`, `SERVER_ERROR`, `SENDER_LOST` or `NOT_UNDERSTOOD`.
    unknown: String,
    /// The order was certainly never sent.
    not_sent: bool,
    /// The order was never sent, because the exchange was unreachable. This counts for the circuit breaker.
    unreachable: bool,
    /// The result of the last cancel: `DONE`, `REFUSED` or `UNKNOWN`.
    cancel: String,
    /// The exchange's time in milliseconds since 1970.
    time_ms: i64,
    /// The position side that the exchange shows. It must be that of the order.
    #[schema(value_type = PositionSide)]
    position_side: String,
    /// The exchange's id of a stop on futures, in a report about the stop itself.
    #[serde(deserialize_with = "string_or_number")]
    #[schema(value_type = Option<StringOrNumber>)]
    venue_stop_id: Option<String>,
    /// The exchange has refused the order of the stop at its trigger, for `reason`.
    trigger_failed: bool,
}

/// A trade, as the exchange has reported it.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = ReportedFill)]
struct Fill {
    #[serde(deserialize_with = "string_or_number")]
    #[schema(value_type = Option<StringOrNumber>)]
    trade_id: Option<String>,
    #[serde(deserialize_with = "string_or_number")]
    #[schema(value_type = Option<StringOrNumber>)]
    venue_order_id: Option<String>,
    quantity: String,
    price: String,
    commission: Option<String>,
    commission_asset: Option<String>,
    maker: Option<bool>,
    time_ms: Option<i64>,
    bust: bool,
    /// On futures: the profit that the trade has realised.
    realized_profit: Option<String>,
}

impl NewOrder {
    /// Returns the gRPC order and its request id, which is empty if the client gave none. Fails for a
    /// malformed request id, or an unknown value of an enum.
    pub fn into_wire(self) -> Result<(v1::NewOrder, Bytes), InvalidRequest> {
        let request_id = parse_request_id(self.request_id.as_deref())?;
        let side = parse_enum("side", &self.side, |word| v1::Side::from_str_name(&format!("SIDE_{word}")))?;
        let order_type = order_type(&self.r#type)?;
        let time_in_force = time_in_force(&self.time_in_force)?;
        let self_trade_prevention =
            parse_enum("self_trade_prevention", &self.self_trade_prevention, |word| {
                v1::SelfTradePrevention::from_str_name(&format!("SELF_TRADE_PREVENTION_{word}"))
            })?;
        let position_side = position_side(&self.position_side)?;
        let working_type = parse_enum("working_type", &self.working_type, |word| {
            v1::WorkingType::from_str_name(&format!("WORKING_TYPE_{word}"))
        })?;

        // The pattern has no `..`, so a new field does not compile until it is passed on. Those with `_` were
        // parsed above.
        let Self {
            key,
            account,
            strategy,
            algorithm,
            trader,
            symbol,
            side: _,
            r#type: _,
            time_in_force: _,
            quantity,
            price,
            stop_price,
            reduce_only,
            lease,
            token,
            hold_ms,
            trailing_delta_bps,
            self_trade_prevention: _,
            venue_strategy_id,
            venue_strategy_type,
            quote_quantity,
            position_side: _,
            working_type: _,
            close_position,
            price_protect,
            expires_with_position,
            expires_at_ms,
            state,
            request_id: _,
        } = self;
        let order = v1::NewOrder {
            key,
            account,
            strategy,
            algorithm,
            trader,
            symbol,
            side,
            r#type: order_type,
            time_in_force,
            quantity,
            price,
            stop_price,
            reduce_only,
            lease,
            token,
            hold_ms,
            trailing_delta_bps,
            self_trade_prevention,
            venue_strategy_id,
            venue_strategy_type,
            quote_quantity,
            position_side,
            working_type,
            close_position,
            price_protect,
            expires_with_position,
            expires_at_ms,
            state: lease_state::entries(state),
            state_files: v1::StateFiles::Unspecified.into(),
        };
        Ok((order, request_id))
    }
}

impl NewOco {
    pub fn into_wire(self) -> Result<v1::OcoRequest, InvalidRequest> {
        let Self { stop, target, list_name, request_id } = self;
        let request_id = parse_request_id(request_id.as_deref())?;
        if stop.request_id.is_some() {
            return Err(InvalidRequest("request_id: set it once for the whole list, next to `stop`".into()));
        }

        let (stop, _) = stop.into_wire()?;
        Ok(v1::OcoRequest {
            stop: Some(stop),
            target: Some(target.into_wire()?),
            list_name,
            is_safety: false,
            request_id,
        })
    }
}

impl OcoTarget {
    fn into_wire(self) -> Result<v1::OcoTarget, InvalidRequest> {
        Ok(v1::OcoTarget {
            key: self.key,
            r#type: order_type(&self.r#type)?,
            time_in_force: time_in_force(&self.time_in_force)?,
            price: self.price,
            stop_price: self.stop_price,
            trailing_delta_bps: self.trailing_delta_bps,
            venue_strategy_id: self.venue_strategy_id,
            venue_strategy_type: self.venue_strategy_type,
        })
    }
}

impl Batch {
    pub fn into_wire(self) -> Result<v1::SubmitBatchRequest, InvalidRequest> {
        let Self { orders, request_id } = self;
        let request_id = parse_request_id(request_id.as_deref())?;
        if orders.iter().any(|order| order.request_id.is_some()) {
            return Err(InvalidRequest(
                "request_id: set it once for the whole batch, next to `orders`".into(),
            ));
        }

        let orders = orders.into_iter().map(|order| order.into_wire().map(|(order, _)| order));
        Ok(v1::SubmitBatchRequest { orders: orders.collect::<Result<_, _>>()?, request_id })
    }
}

impl Reports {
    pub fn into_wire(self) -> Result<v1::ReportRequest, InvalidRequest> {
        let Self { reports, request_id } = self;
        let request_id = parse_request_id(request_id.as_deref())?;
        let reports = reports.into_iter().map(Report::into_wire).collect::<Result<_, _>>()?;
        Ok(v1::ReportRequest { reports, request_id })
    }
}

impl Report {
    fn into_wire(self) -> Result<v1::OrderReport, InvalidRequest> {
        use v1::order_report::Which;
        if self.order_id.is_some() && self.client_order_id.is_some() {
            return Err(InvalidRequest("set either order_id or client_order_id, not both".into()));
        }
        let which = self.order_id.map(Which::OrderId).or(self.client_order_id.map(Which::ClientOrderId));

        let ended = parse_enum("ended", &self.ended, |word| {
            v1::OrderStatus::from_str_name(&format!("ORDER_STATUS_{word}"))
        })?;
        let unknown = parse_enum("unknown", &self.unknown, |word| {
            v1::UnknownCause::from_str_name(&format!("UNKNOWN_CAUSE_{word}"))
        })?;
        let cancel = parse_enum("cancel", &self.cancel, |word| {
            v1::CancelOutcome::from_str_name(&format!("CANCEL_OUTCOME_{word}"))
        })?;

        Ok(v1::OrderReport {
            which,
            acknowledged: self.acknowledged,
            venue_order_id: self.venue_order_id,
            cumulative_quantity: self.cumulative_quantity,
            fills: self.fills.into_iter().map(Fill::into_wire).collect(),
            ended,
            code: self.code.unwrap_or_default(),
            reason: self.reason,
            unknown,
            not_sent: self.not_sent,
            unreachable: self.unreachable,
            cancel,
            time_ms: self.time_ms,
            position_side: position_side(&self.position_side)?,
            venue_stop_id: self.venue_stop_id,
            trigger_failed: self.trigger_failed,
        })
    }
}

impl Fill {
    fn into_wire(self) -> v1::Fill {
        let Self {
            trade_id,
            venue_order_id,
            quantity,
            price,
            commission,
            commission_asset,
            maker,
            time_ms,
            bust,
            realized_profit,
        } = self;
        v1::Fill {
            trade_id: trade_id.unwrap_or_default(),
            venue_order_id: venue_order_id.unwrap_or_default(),
            quantity,
            price,
            commission,
            commission_asset,
            maker,
            time_ms,
            bust,
            quote_quantity: None,
            realized_profit,
        }
    }
}

/// An id or a code of an exchange.
#[derive(Deserialize)]
#[serde(untagged, expecting = "a string or a whole number")]
enum StringOrNumber {
    Text(String),
    Positive(u64),
    Negative(i64),
}

impl utoipa::PartialSchema for StringOrNumber {
    fn schema() -> RefOr<Schema> {
        Object::builder().schema_type(SchemaType::from_iter([Type::String, Type::Integer])).into()
    }
}

impl ToSchema for StringOrNumber {}

/// Parses a venue's id or code from a string or a number. Most venues use numbers, and bots may forward them
/// unchanged.
fn string_or_number<'de, D: Deserializer<'de>>(input: D) -> Result<Option<String>, D::Error> {
    Ok(Option::<StringOrNumber>::deserialize(input)?.map(|value| match value {
        StringOrNumber::Text(text) => text,
        StringOrNumber::Positive(number) => number.to_string(),
        StringOrNumber::Negative(number) => number.to_string(),
    }))
}

fn order_type(text: &str) -> Result<i32, InvalidRequest> {
    parse_enum("type", text, |word| v1::OrderType::from_str_name(&format!("ORDER_TYPE_{word}")))
}

fn time_in_force(text: &str) -> Result<i32, InvalidRequest> {
    parse_enum("time_in_force", text, |word| v1::TimeInForce::from_str_name(&format!("TIME_IN_FORCE_{word}")))
}

pub(crate) fn position_side(text: &str) -> Result<i32, InvalidRequest> {
    parse_enum("position_side", text, |word| {
        v1::PositionSide::from_str_name(&format!("POSITION_SIDE_{word}"))
    })
}

/// Parses a value of a protobuf enum in upper or lower case, and returns its number: 0, the unspecified
/// value, for an empty text. `variant_of` looks the upper-case word up, and `field` names it in the error.
fn parse_enum<E: Into<i32>>(
    field: &str,
    text: &str,
    variant_of: impl FnOnce(String) -> Option<E>,
) -> Result<i32, InvalidRequest> {
    if text.is_empty() {
        return Ok(0);
    }
    variant_of(text.to_ascii_uppercase())
        .map(E::into)
        .ok_or_else(|| InvalidRequest(format!("{field}: unknown value {text:?}")))
}
