//! Options of an order: the fields that most orders do not have. They need feature level 6 or 7.
//!
//! An order without options must keep the hashes that it had before they existed.
//!
//! An order has two hashes. That of its terms covers what is traded, and finds duplicates under other keys.
//! That of its *payload* adds the key and the labels, and distinguishes a retry from another order under the
//! same key.

use crate::digest::Hasher;
use crate::orders::intent::PositionSide;
use crate::words::words;
use crate::{Decimal, OrderKey};

/// Optional fields of an intent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// Makes a stop trail: it triggers once the price has turned this far from its best value. Trailing
    /// begins at the stop price, or at once if there is none.
    pub trailing_delta_bps: Option<u32>,
    /// `None`: the default of the symbol.
    pub self_trade_prevention: Option<SelfTradePrevention>,
    /// Label that the venue keeps with the order.
    pub venue_strategy_id: Option<i64>,
    /// Second label that the venue keeps with the order.
    pub venue_strategy_type: Option<i32>,
    /// Amount of the quote asset that a market buy spends. It is sent in place of the quantity.
    pub quote_quantity: Option<Decimal>,
    /// Bot's name for the list of which the order is a leg. It is never sent.
    pub list_name: Option<OrderKey>,
    /// `Long` or `Short` on a futures account in hedge mode.
    pub position_side: PositionSide,
    /// Price that triggers a stop on futures. `None`: the default of the venue.
    pub working_type: Option<WorkingType>,
    /// Makes a stop on futures close the whole position, whatever that is when it triggers.
    pub close_position: bool,
    /// Keeps a stop on futures from triggering while the last price and the mark price are far apart.
    pub price_protect: bool,
    /// Makes a stop on futures expire when its position is closed. That does not make it reducing: the venue
    /// does not promise to cut it to the position.
    pub expires_with_position: bool,
    /// Time at which the venue expires an order on futures, in milliseconds since 1970.
    pub expires_at_ms: Option<i64>,
    /// The cluster has added `reduce_only`, because the order passes only as an exit. No client sets it, and
    /// it is in no hash of the intent: a retry is the same order.
    pub made_reducing: bool,
    /// Quantity of the request, if the cluster has cut the sale to its position. It takes the place of the
    /// order's quantity in the hashes of the intent, for the same reason.
    pub asked_quantity: Option<Decimal>,
    /// Id under which the bot knows the stop that the cluster has replaced by this smaller one.
    pub former_id: Option<u64>,
}

/// Price that triggers a stop on futures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkingType {
    /// Price of the last trade.
    ContractPrice = 0,
    /// Price at which the venue values and liquidates positions.
    MarkPrice = 1,
}

/// Action of the venue when the order would trade with another one of the same owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SelfTradePrevention {
    /// The orders trade.
    None = 0,
    ExpireMaker = 1,
    ExpireTaker = 2,
    ExpireBoth = 3,
    /// Both orders lose the quantity that they would trade.
    Decrement = 4,
    /// As `Decrement`; between two accounts the assets move all the same.
    Transfer = 5,
}

words! {
    WorkingType {
        ContractPrice => "CONTRACT_PRICE",
        MarkPrice => "MARK_PRICE",
    }
    SelfTradePrevention {
        None => "NONE",
        ExpireMaker => "EXPIRE_MAKER",
        ExpireTaker => "EXPIRE_TAKER",
        ExpireBoth => "EXPIRE_BOTH",
        Decrement => "DECREMENT",
        Transfer => "TRANSFER",
    }
}

impl Options {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the options for the cluster's copy of a stop, which is in no list and answers no request.
    pub(crate) fn for_copy(&self) -> Self {
        Self { list_name: None, asked_quantity: None, former_id: None, ..self.clone() }
    }

    /// Returns whether an option is set that needs [`FUTURES_ORDERS`](crate::level::FUTURES_ORDERS).
    pub fn needs_level_7(&self) -> bool {
        self.price_protect || self.expires_with_position || self.expires_at_ms.is_some()
    }

    /// Adds the options that decide what is traded to the hash of an order's terms. Labels do not, so they
    /// hide no duplicate.
    pub(super) fn feed_terms(&self, hasher: &mut Hasher) {
        let Self {
            trailing_delta_bps,
            self_trade_prevention,
            quote_quantity,
            list_name,
            position_side,
            working_type,
            close_position,
            price_protect,
            expires_with_position,
            expires_at_ms,
            venue_strategy_id: _,
            venue_strategy_type: _,
            made_reducing: _,
            asked_quantity: _,
            former_id: _,
        } = self;

        if let Some(delta_bps) = trailing_delta_bps {
            hasher.bytes(b"trailing").u64((*delta_bps).into());
        }
        if let Some(mode) = self_trade_prevention {
            hasher.bytes(b"self-trade prevention").u64(*mode as u64);
        }
        if let Some(amount) = quote_quantity {
            amount.feed(hasher.bytes(b"quote quantity"));
        }
        // The name of the list is a label. Only being a leg changes what is traded.
        if list_name.is_some() {
            hasher.bytes(b"leg");
        }

        position_side.feed(hasher);
        if let Some(working_type) = working_type {
            hasher.bytes(b"working type").u64(*working_type as u64);
        }
        if *close_position {
            hasher.bytes(b"close position");
        }

        if *price_protect {
            hasher.bytes(b"price protect");
        }
        if *expires_with_position {
            hasher.bytes(b"expires with position");
        }
        if let Some(expires_at_ms) = expires_at_ms {
            hasher.bytes(b"expires at").i64(*expires_at_ms);
        }
    }

    /// Adds the labels to the hash of an order's payload.
    pub(super) fn feed_labels(&self, hasher: &mut Hasher) {
        if let Some(id) = self.venue_strategy_id {
            hasher.bytes(b"strategy id").i64(id);
        }
        if let Some(kind) = self.venue_strategy_type {
            hasher.bytes(b"strategy type").i64(kind.into());
        }
        if let Some(name) = &self.list_name {
            hasher.bytes(b"list").bytes(name.as_str().as_bytes());
        }
    }
}
