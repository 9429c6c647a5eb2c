//! An order of the log, as a bot can understand it. Bots have no status *unknown*, so every order that may rest is open.
//!
//! The executed quantity is always the sum of the fills. While fills are missing the order stays open, because a bot computes its
//! price and its fees when the order closes, and never again.

use rust_decimal::Decimal;
use tenure_client::v1::{self, OrderStatus};

use crate::terms::Terms;

/// Digits of the timestamp with which an order key begins.
const KEY_TIME_DIGITS: usize = 13;

/// Binance's value for "no trade id".
pub(crate) const NO_TRADE: i64 = -1;

#[derive(Clone, Debug)]
pub(crate) struct Order {
    pub(crate) id: u64,
    pub(crate) key: String,
    /// The sequence number of its last change.
    pub(crate) serial: u64,
    pub(crate) terms: Terms,
    pub(crate) stage: Stage,
    /// The fills, by ascending trade id.
    pub(crate) fills: Vec<Fill>,
    pub(crate) created_ms: i64,
    pub(crate) updated_ms: i64,
    /// The reason why it was not placed.
    pub(crate) reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Held,
    /// Authorised; the exchange has not shown it yet.
    Sent,
    Open,
    Filled,
    Canceled,
    Expired,
    /// Refused by the exchange.
    Rejected,
    /// Denied, or not sent.
    Denied,
    /// Unknown for a time, and then proven absent.
    NeverPlaced,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Fill {
    pub(crate) trade_id: i64,
    pub(crate) quantity: Decimal,
    pub(crate) price: Decimal,
    pub(crate) commission: Decimal,
    pub(crate) commission_asset: Option<String>,
    pub(crate) is_maker: bool,
    pub(crate) time_ms: i64,
}

/// The sums of some fills.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Executed {
    pub(crate) quantity: Decimal,
    pub(crate) quote: Decimal,
}

/// Returns the key of a new order.
pub(crate) fn key(now_ms: i64, client_id: &str) -> String {
    format!("{now_ms:0KEY_TIME_DIGITS$}-{client_id}")
}

impl Order {
    /// Returns `None` for the abridged orders in the replies to writes.
    pub(crate) fn of(order: v1::Order) -> Option<Self> {
        let has = |flag| order.flags.iter().any(|it| it == flag);
        if has("fills_omitted") && order.fills.is_empty() {
            return None;
        }
        let stage = match order.status() {
            OrderStatus::Unspecified => return None,
            OrderStatus::Intent => Stage::Held,
            OrderStatus::Submitting | OrderStatus::SubmitUnknown => Stage::Sent,
            OrderStatus::PendingCancel if order.venue_order_id.is_none() => Stage::Sent,
            OrderStatus::Open | OrderStatus::PartiallyFilled | OrderStatus::PendingCancel => Stage::Open,
            OrderStatus::Rejected => Stage::Rejected,
            OrderStatus::Denied => Stage::Denied,
            OrderStatus::NeverPlaced => Stage::NeverPlaced,
            _ if has("fills_pending") && !has("resolved") && !has("fills_omitted") => Stage::Open,
            OrderStatus::Filled => Stage::Filled,
            OrderStatus::Canceled => Stage::Canceled,
            OrderStatus::Expired => Stage::Expired,
        };
        let terms = Terms {
            symbol: order.symbol.clone(),
            side: order.side(),
            kind: order.r#type(),
            time_in_force: order.time_in_force(),
            quantity: decimal(&order.quantity),
            quote_quantity: None,
            price: order.price.as_deref().map(decimal),
            stop_price: order.stop_price.as_deref().map(decimal),
        };
        let fills = fills(&order, stage);
        let v1::Order {
            order_id: id, key, serial, updated_at_ms: updated_ms, submitted_at_ms, reason, ..
        } = order;
        let (created_ms, reason) = (submitted_at_ms.unwrap_or(updated_ms), reason.unwrap_or_default());
        Some(Self { id, key, serial, terms, stage, fills, created_ms, updated_ms, reason })
    }

    /// Returns the bot's own id of the order: its key without the timestamp.
    pub(crate) fn client_id(&self) -> &str {
        let is_time =
            |time: &str| time.len() == KEY_TIME_DIGITS && time.bytes().all(|byte| byte.is_ascii_digit());
        self.key.split_once('-').filter(|(time, _)| is_time(time)).map_or(&self.key, |(_, id)| id)
    }

    pub(crate) fn executed(&self) -> Executed {
        self.fills.iter().fold(Executed::default(), Executed::plus)
    }

    /// Returns Binance's word for the status.
    pub(crate) fn status(&self) -> &'static str {
        match self.stage {
            Stage::Held | Stage::Sent | Stage::Open if self.fills.is_empty() => "NEW",
            Stage::Held | Stage::Sent | Stage::Open => "PARTIALLY_FILLED",
            Stage::Filled => "FILLED",
            Stage::Canceled => "CANCELED",
            Stage::Expired | Stage::Rejected | Stage::Denied | Stage::NeverPlaced => "EXPIRED",
        }
    }
}

impl Stage {
    pub(crate) fn is_closed(self) -> bool {
        !matches!(self, Self::Held | Self::Sent | Self::Open)
    }

    /// Whether the exchange has shown the order.
    pub(crate) fn is_placed(self) -> bool {
        matches!(self, Self::Open | Self::Filled | Self::Canceled | Self::Expired)
    }
}

impl Fill {
    pub(crate) fn quote(&self) -> Decimal {
        self.quantity.saturating_mul(self.price)
    }
}

impl Executed {
    pub(crate) fn plus(self, fill: &Fill) -> Self {
        Self {
            quantity: self.quantity.saturating_add(fill.quantity),
            quote: self.quote.saturating_add(fill.quote()),
        }
    }
}

/// Returns the fills of an order. If a closed one has executed more than they show, one fill without a trade id stands for the rest.
fn fills(order: &v1::Order, stage: Stage) -> Vec<Fill> {
    let fill = |fill: &v1::Fill| Fill {
        trade_id: fill.trade_id.parse().unwrap_or(NO_TRADE),
        quantity: decimal(&fill.quantity),
        price: decimal(&fill.price),
        commission: fill.commission.as_deref().map(decimal).unwrap_or_default(),
        commission_asset: fill.commission_asset.clone(),
        is_maker: fill.maker.unwrap_or_default(),
        time_ms: fill.time_ms.unwrap_or(order.updated_at_ms),
    };
    let mut fills = Vec::from_iter(order.fills.iter().filter(|fill| !fill.bust).map(fill));
    fills.sort_by_key(|fill| fill.trade_id);
    let quantity =
        decimal(&order.filled_quantity) - fills.iter().fold(Executed::default(), Executed::plus).quantity;
    if stage.is_closed() && quantity > Decimal::ZERO {
        let price =
            order.average_price.as_ref().or(order.price.as_ref()).map_or(Decimal::ZERO, |it| decimal(it));
        fills.push(Fill {
            trade_id: NO_TRADE,
            quantity,
            price,
            time_ms: order.updated_at_ms,
            ..Fill::default()
        });
    }
    fills
}

/// Parses a decimal of the cluster. They all fit.
pub(crate) fn decimal(text: &str) -> Decimal {
    text.parse().unwrap_or_default()
}
