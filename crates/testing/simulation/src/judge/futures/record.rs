//! Record of a futures account as its bots, its operator and the exchange saw it. Names are spelled as in the
//! API.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;

#[derive(Clone, Debug, Default)]
pub struct Record {
    /// Greatest size of a position. In one-way mode that is twice the limit: a bot without a stop may reverse
    /// with one order, and a later reducing order takes away what that was counted against.
    pub position_max: Option<Decimal>,
    /// Amendments that may have been authorised, by client order id and quantity. No two of an order have the
    /// same quantity.
    pub amendments: BTreeSet<(String, Decimal)>,
    /// Keys of the reducing orders that a limit has refused.
    pub trapped: Vec<String>,
    /// The exchange after each flatten that had finished without a residual position.
    pub flattens: Vec<Ledger>,
    /// Progress of the last flatten, if it has not closed everything although the faults had ended.
    pub unfinished_flatten: Option<String>,
    /// Log and exchange after the faults, and again after the last flatten.
    pub comparisons: Vec<Comparison>,
}

#[derive(Clone, Debug, Default)]
pub struct Comparison {
    pub books: Books,
    pub ledger: Ledger,
}

/// Symbol and position side.
pub type PositionName = (String, String);

/// Quantity, price and realised profit of each trade, by its id.
pub type Fills = BTreeMap<String, [Decimal; 3]>;

/// The account as the log has it.
#[derive(Clone, Debug, Default)]
pub struct Books {
    pub orders: Vec<LoggedOrder>,
    /// Positions of the strategies. None is zero.
    pub positions: BTreeMap<PositionName, Decimal>,
    pub wallet: Decimal,
    /// Findings other than those of forced orders.
    pub findings: Vec<String>,
}

#[derive(Clone, Debug, Default)]
pub struct LoggedOrder {
    /// Ids grow in the order in which the log has recorded the orders.
    pub id: u64,
    /// Empty for an external order.
    pub client_order_id: String,
    pub symbol: String,
    pub venue_order_id: Option<String>,
    pub is_authorized: bool,
    pub is_forced: bool,
    pub has_triggered: bool,
    pub is_being_amended: bool,
    /// Quantity and price of a limit order that is no stop.
    pub size: Option<(Decimal, Decimal)>,
    pub status: String,
    pub flags: Vec<String>,
    pub fills: Fills,
}

/// The account as the exchange has it.
#[derive(Clone, Debug, Default)]
pub struct Ledger {
    pub orders: Vec<VenueOrder>,
    /// The oldest first.
    pub trades: Vec<VenueTrade>,
    /// None is zero.
    pub positions: BTreeMap<PositionName, Decimal>,
    pub wallet: Decimal,
    pub funding_payments: usize,
    pub requests: Vec<VenueRequest>,
}

/// Order at the exchange. A stop and its triggered order are one.
#[derive(Clone, Debug, Default)]
pub struct VenueOrder {
    pub client_order_id: String,
    pub symbol: String,
    /// `None` for a stop without a triggered order.
    pub venue_order_id: Option<String>,
    pub is_stop: bool,
    pub is_forced: bool,
    /// Whether the exchange enforces that it reduces its position.
    pub is_reducing: bool,
    /// Position that a stop-loss is against.
    pub protects: Option<PositionName>,
    /// As in [`LoggedOrder`].
    pub size: Option<(Decimal, Decimal)>,
    pub status: String,
    pub fills: Fills,
}

#[derive(Clone, Debug)]
pub struct VenueTrade {
    pub position: PositionName,
    /// Below zero for a sale.
    pub quantity: Decimal,
    pub venue_order_id: String,
    pub at_ms: i64,
}

/// Request for an order, a stop or an amendment that reached the exchange, whatever its outcome.
#[derive(Clone, Debug, Default)]
pub struct VenueRequest {
    pub client_order_id: String,
    /// Quantity of an amendment.
    pub amends_to: Option<Decimal>,
    pub address: String,
    pub arrived_ms: i64,
}

impl Ledger {
    /// Returns the order of a trade.
    pub(super) fn order_of(&self, trade: &VenueTrade) -> Option<&VenueOrder> {
        let (symbol, _) = &trade.position;
        self.orders.iter().find(|order| {
            order.symbol == *symbol && order.venue_order_id.as_ref() == Some(&trade.venue_order_id)
        })
    }
}

impl LoggedOrder {
    pub fn has(&self, flag: &str) -> bool {
        self.flags.iter().any(|own| own == flag)
    }

    /// Returns whether this is the log's record of the exchange's order `entered`. A forced order has no
    /// client order id of ours, so it is matched by the exchange's id.
    pub(super) fn is(&self, entered: &VenueOrder) -> bool {
        if entered.is_forced {
            self.is_forced
                && (&self.symbol, &self.venue_order_id) == (&entered.symbol, &entered.venue_order_id)
        } else {
            self.is_authorized && self.client_order_id == entered.client_order_id
        }
    }
}

impl VenueOrder {
    pub(super) fn is_open(&self) -> bool {
        matches!(self.status.as_str(), "NEW" | "PARTIALLY_FILLED")
    }
}
