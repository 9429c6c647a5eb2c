//! A fill: one trade of an order.
//!
//! No fill is ever deleted, so a bust is a fill of its own. The same fill can be reported several times and
//! with different values, and the result must never depend on which report came first.

use crate::digest::Hasher;
use crate::limits::FILL_BYTES;
use crate::orders::join::least;
use crate::{Asset, Decimal, TradeId, VenueOrderId};

/// Key of a fill within an order, which has one account and one symbol. The venue's order id is part of it,
/// because both sides of a self-trade have the same trade id.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FillKey {
    pub trade: TradeId,
    pub venue_order_id: VenueOrderId,
}

/// Trade of an order, or the bust of one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fill {
    /// Above zero, also for a bust.
    pub quantity: Decimal,
    pub price: Decimal,
    /// Amount that the venue has booked in the quote asset: quantity × price, as it has rounded that. `None`:
    /// not reported yet.
    pub quote_quantity: Option<Decimal>,
    /// Profit that the venue has booked to the wallet of a futures account, before fees. It depends on the
    /// order of the fills, which the log does not know, so it is never computed here.
    pub realized_profit: Option<Decimal>,
    /// Whether this is a *bust*: the venue's reversal of a trade of this quantity and price.
    pub is_bust: bool,
    /// `None`: not reported yet.
    pub commission: Option<Commission>,
    /// Whether the order was the maker; `None`: not reported yet.
    pub maker: Option<bool>,
    /// Earliest reported time by the venue's clock, in milliseconds since 1970.
    pub venue_ms: Option<i64>,
}

/// Fill as an order keeps it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptFill {
    pub fill: Fill,
    /// Whether it was reported with different values.
    pub is_disputed: bool,
}

/// Commission of a trade. A negative amount is a rebate.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Commission {
    pub amount: Decimal,
    pub asset: Asset,
}

impl FillKey {
    /// Adds the key to a digest.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        hasher.bytes(self.trade.as_str().as_bytes()).bytes(self.venue_order_id.as_str().as_bytes());
    }
}

impl Fill {
    /// Joins another report of the same fill. Returns true if the two contradict each other.
    pub(super) fn join(&mut self, other: &Self) -> bool {
        // Different times are no contradiction: the answers and the event streams of a venue report different
        // ones. Nor are different quote amounts or profits: the comparison of balances shows whether the kept
        // one is right.
        let conflict = self.is_bust != other.is_bust
            || self.quantity != other.quantity
            || self.price != other.price
            || differ(&self.commission, &other.commission)
            || differ(&self.maker, &other.maker);

        // The lesser value of each field is kept, because it is the same in any order of the reports.
        self.is_bust = self.is_bust.min(other.is_bust);
        self.quantity = self.quantity.min(other.quantity);
        self.price = self.price.min(other.price);
        least(&mut self.quote_quantity, &other.quote_quantity);
        least(&mut self.realized_profit, &other.realized_profit);
        least(&mut self.commission, &other.commission);
        least(&mut self.maker, &other.maker);
        least(&mut self.venue_ms, &other.venue_ms);

        conflict
    }

    /// Returns an upper bound of the encoded size of the fill in a report.
    pub(super) fn encoded_bytes(&self, key: &FillKey) -> usize {
        // Three decimals, a time, and their framing.
        const FIXED_BYTES: usize = 176;
        const OPTIONAL_DECIMAL_BYTES: usize = 40;

        let optional_decimals = self.quote_quantity.iter().chain(&self.realized_profit).count();
        self.text_bytes(key) + FIXED_BYTES + OPTIONAL_DECIMAL_BYTES * optional_decimals
    }

    /// Returns an estimate of the memory that the fill takes.
    pub(super) fn bytes(&self, key: &FillKey) -> usize {
        FILL_BYTES + self.text_bytes(key)
    }

    /// Returns the length of the ids in the key, and of the commission's asset.
    fn text_bytes(&self, key: &FillKey) -> usize {
        let asset = self.commission.as_ref().map_or(0, |commission| commission.asset.as_str().len());
        key.trade.as_str().len() + key.venue_order_id.as_str().len() + asset
    }

    /// Adds every field to a digest. Their order must never change: all builds must compute the same digest.
    pub(super) fn feed(&self, hasher: &mut Hasher) {
        self.quantity.feed(hasher);
        self.price.feed(hasher);
        hasher.u64(self.is_bust.into()).u64(self.commission.is_some().into());
        if let Some(Commission { amount, asset }) = &self.commission {
            amount.feed(hasher);
            hasher.bytes(asset.as_str().as_bytes());
        }
        hasher.option(self.maker.map(u64::from)).option(self.venue_ms.map(i64::cast_unsigned));

        // A fill from before these fields existed keeps its digest.
        if let Some(amount) = self.quote_quantity {
            amount.feed(hasher.bytes(b"quote quantity"));
        }
        if let Some(profit) = self.realized_profit {
            profit.feed(hasher.bytes(b"realized profit"));
        }
    }
}

impl KeptFill {
    /// Returns the hash of this fill and its key: its summand in the hash of all fills.
    pub(super) fn hash(&self, key: &FillKey) -> u128 {
        let mut hasher = Hasher::new("fill");
        key.feed(&mut hasher);
        self.fill.feed(&mut hasher);
        hasher.u64(self.is_disputed.into()).finish()
    }
}

impl From<Fill> for KeptFill {
    fn from(fill: Fill) -> Self {
        Self { fill, is_disputed: false }
    }
}

/// Returns whether both values were reported and differ. A value that is not reported yet contradicts
/// nothing.
fn differ<T: PartialEq>(mine: &Option<T>, other: &Option<T>) -> bool {
    match (mine, other) {
        (Some(mine), Some(other)) => mine != other,
        _ => false,
    }
}
