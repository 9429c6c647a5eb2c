//! The fills of an order, joined from all its reports.
//!
//! An order *keeps* its fills up to a limit; of further ones it has only the sums, the [`Overflow`]. It has
//! two *sides*, each with its own [`Fills`]: the venue's reports, and the hints of untrusted bots.
//! [`JoinedFills`] caches their union.
//!
//! A fill must never count twice, however often it is reported. Up to the limit, the result does not depend
//! on the order of the reports. Contradictory values and fills beyond the limit quarantine the order.

use std::sync::{Arc, OnceLock};

use crate::digest::Hasher;
use crate::limits::{FILLS_PER_ORDER_MAX, FILLS_PER_ORDER_MAX_BEFORE};
pub use crate::orders::fill::KeptFill;
use crate::orders::fill::{Fill, FillKey};
use crate::orders::fill_map::FillMap;
use crate::orders::join::either;
use crate::{Decimal, Digest, FeatureLevel, TradeId, level};

/// Fills of an order. A copy shares them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fills {
    kept: FillMap,
    pub layout: Layout,
    /// Whether a fill was reported with different values.
    pub conflict: bool,
    pub overflow: Option<Box<Overflow>>,
}

/// Rules by which fills are kept and hashed. Stored fills keep their layout, and so their digest, until they
/// change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Layout {
    /// Keeps the [`FILLS_PER_ORDER_MAX_BEFORE`] least keys; a further fill is a conflict. The digest reads
    /// every fill.
    #[default]
    Listed,
    /// Keeps the first [`FILLS_PER_ORDER_MAX`] fills; further ones are an [`Overflow`]. The digest is a
    /// running sum.
    Summed,
}

/// Sums of an order that has more fills than are kept.
///
/// A fill without a record cannot be recognised when it is reported again. So it counts only if its trade id
/// is above all that have overflowed: never twice. The cumulative quantity that the venue reports makes up
/// for one that comes out of sequence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overflow {
    /// Greatest trade id that has overflowed.
    pub last: TradeId,
    /// Quantity of all trades, kept or not.
    pub traded: Decimal,
    /// Quantity of all busts, kept or not.
    pub busted: Decimal,
}

/// Cache of the union of the venue's fills and those that bots have reported. It is neither stored nor
/// compared.
#[derive(Clone, Debug, Default)]
pub struct JoinedFills(OnceLock<Arc<Fills>>);

impl Layout {
    /// Returns the layout of fills that are reported at this feature level.
    pub fn at(level: FeatureLevel) -> Self {
        if level >= level::MANY_FILLS { Self::Summed } else { Self::Listed }
    }
}

// Reads.
impl Fills {
    pub fn len(&self) -> usize {
        self.kept.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn get(&self, key: &FillKey) -> Option<&Fill> {
        self.kept.get(key).map(|kept| &kept.fill)
    }

    /// Returns whether a fill is known: it is kept, or the overflow has passed its trade id.
    pub fn contains(&self, key: &FillKey) -> bool {
        if self.get(key).is_some() {
            return true;
        }

        let Some(overflow) = &self.overflow else { return false };
        numeric_order(&key.trade) <= numeric_order(&overflow.last)
    }

    /// Returns the kept fills in the order of their keys.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&FillKey, &Fill)> {
        self.rows().map(|(key, kept)| (key, &kept.fill))
    }

    /// Returns the kept fills as they are stored.
    pub fn rows(&self) -> impl DoubleEndedIterator<Item = (&FillKey, &KeptFill)> {
        self.kept.iter()
    }

    /// Returns the quantity of all trades, including busted ones.
    pub fn traded(&self) -> Decimal {
        match &self.overflow {
            // The sum of an overflow includes the kept fills.
            Some(overflow) => self.kept.traded().max(overflow.traded),
            None => self.kept.traded(),
        }
    }

    /// Returns the busted quantity.
    pub fn busted(&self) -> Decimal {
        match &self.overflow {
            // The sum of an overflow includes the kept fills.
            Some(overflow) => self.kept.busted().max(overflow.busted),
            None => self.kept.busted(),
        }
    }

    /// Returns the quantity of the trades that are not kept, less that of the busts that are not kept.
    pub(super) fn overflowed(&self) -> Decimal {
        let traded = self.traded().saturating_minus(self.kept.traded());
        let busted = self.busted().saturating_minus(self.kept.busted());
        traded.saturating_minus(busted)
    }

    /// Returns the number of fills that are known to have been reported with different values.
    pub(super) fn disputed(&self) -> usize {
        self.kept.disputed()
    }

    /// Returns the number of kept busts.
    pub(super) fn busts(&self) -> usize {
        self.kept.busts()
    }

    /// Returns the average price, weighted by quantity, of the kept trades that were not busted. Returns
    /// `None` without any, or if an intermediate result does not fit into 96 bits.
    pub fn average_price(&self) -> Option<Decimal> {
        let mut notional = Decimal::ZERO;
        for (_, fill) in self.iter() {
            let part = fill.quantity.times(fill.price)?;
            notional = notional.plus(if fill.is_bust { part.negated() } else { part })?;
        }

        // Fills beyond the kept ones have no price, so their quantity must not count either.
        let quantity = self.kept.traded().minus(self.kept.busted())?;
        if quantity.is_positive() { notional.divided_by(quantity) } else { None }
    }

    /// Returns the digest of all fills. A tombstone keeps it when the fills are gone.
    pub fn digest(&self) -> Digest {
        let mut hasher = Hasher::new("fills");
        self.feed(&mut hasher);
        Digest(hasher.finish())
    }

    /// Adds the fills to a digest, by the rules of their layout.
    pub(super) fn feed(&self, hasher: &mut Hasher) {
        hasher.u64(self.conflict.into()).u64(self.len() as u64);

        match self.layout {
            Layout::Listed => {
                for (key, fill) in self.iter() {
                    key.feed(hasher);
                    fill.feed(hasher);
                }
            }
            Layout::Summed => _ = hasher.bytes(b"summed fills").u128(self.kept.hash()),
        }

        if let Some(Overflow { last, traded, busted }) = self.overflow.as_deref() {
            hasher.bytes(b"overflow").bytes(last.as_str().as_bytes());
            traded.feed(hasher);
            busted.feed(hasher);
        }
    }

    /// Returns an estimate of the memory that the kept fills take.
    pub(super) fn bytes(&self) -> usize {
        self.kept.bytes()
    }
}

// Changes.
impl Fills {
    /// Adds the kept fills of `other`. Returns whether anything was new.
    pub fn join(&mut self, other: &Self) -> bool {
        self.layout = self.layout.max(other.layout);
        // `either` sets the flag if its second argument is true, and returns whether that has changed it.
        let mut changed = either(&mut self.conflict, other.conflict);

        // Most reports have one fill. It needs no sorting, and the first of an order is shared, not copied.
        if let Some((key, kept)) = other.kept.single() {
            if self.is_empty() {
                self.kept = other.kept.clone();
                return true;
            }
            return self.add_row(key, kept) || changed;
        }

        // Beyond the limit a fill counts only if its trade id is above the last one, so they are added in
        // ascending order.
        let mut rows: Vec<_> = other.rows().collect();
        rows.sort_by_key(|(key, _)| numeric_order(&key.trade));
        for (key, kept) in rows {
            changed |= self.add_row(key, kept);
        }
        changed
    }

    /// Adds a fill. Returns whether anything was new.
    pub fn add(&mut self, key: &FillKey, fill: &Fill) -> bool {
        self.add_row(key, &fill.clone().into())
    }

    /// Adds a fill within the limit of the layout. Returns whether anything was new.
    fn add_row(&mut self, key: &FillKey, row: &KeptFill) -> bool {
        let is_new = self.get(key).is_none();
        match self.layout {
            Layout::Summed if is_new && self.len() >= FILLS_PER_ORDER_MAX => {
                self.add_overflow(key, &row.fill)
            }
            Layout::Listed if is_new && self.len() >= FILLS_PER_ORDER_MAX_BEFORE => {
                // The greatest key is dropped, which may be the new one. So the same fills stay in any order
                // of arrival.
                self.keep(key, row);
                let is_kept = self.kept.pop_last().as_ref() != Some(key);

                // The loss of a fill is marked as a conflict, which quarantines the order.
                either(&mut self.conflict, true) || is_kept
            }
            Layout::Summed | Layout::Listed => self.keep(key, row),
        }
    }

    /// Adds a fill whatever the limit, or joins it with an earlier report of the same fill. Returns whether
    /// anything was new.
    fn keep(&mut self, key: &FillKey, row: &KeptFill) -> bool {
        let known = self.kept.get(key);
        let mut joined = known.unwrap_or(row).clone();
        let conflict = joined.fill.join(&row.fill);
        // Only the summed layout marks the fill itself. The listed one has just the flag for all fills.
        joined.is_disputed |= row.is_disputed || (conflict && self.layout == Layout::Summed);

        let changed = known != Some(&joined);
        if changed {
            self.kept.insert(key.clone(), joined);
        }

        either(&mut self.conflict, conflict) || changed
    }

    /// Adds the quantity of a fill beyond the limit to the sums. Returns false if it may have been counted
    /// before.
    fn add_overflow(&mut self, key: &FillKey, fill: &Fill) -> bool {
        if self.contains(key) {
            return false;
        }

        let mut overflow = Overflow { last: key.trade.clone(), traded: self.traded(), busted: self.busted() };
        let sum = if fill.is_bust { &mut overflow.busted } else { &mut overflow.traded };
        *sum = sum.saturating_plus(fill.quantity);

        self.overflow = Some(Box::new(overflow));
        true
    }

    /// Updates this cached union of the venue's fills and the hints. Only the fills under `keys` are read:
    /// all others must be up to date already.
    fn unite<'a>(&mut self, venue: &Self, hints: &Self, keys: impl Iterator<Item = &'a FillKey>) {
        self.layout = Layout::Summed;
        self.conflict |= venue.conflict || hints.conflict;

        // Each fill is taken afresh from one side, and joined with that of the other if both have it.
        for key in keys {
            let mut sides = [venue, hints].into_iter().filter_map(|side| side.kept.get(key));
            let Some(first) = sides.next() else { continue };
            self.kept.insert(key.clone(), first.clone());
            if let Some(second) = sides.next() {
                self.keep(key, second);
            }
        }

        // One side may keep what has overflowed on the other, so their sums must not be added.
        let overflows = venue.overflow.iter().chain(&hints.overflow);
        self.overflow = overflows.max_by_key(|overflow| overflow.traded).cloned();
    }
}

/// Restores stored fills, whatever the limit.
impl<F: Into<KeptFill>> FromIterator<(FillKey, F)> for Fills {
    fn from_iter<I: IntoIterator<Item = (FillKey, F)>>(rows: I) -> Self {
        let mut fills = Self::default();
        for (key, row) in rows {
            fills.kept.insert(key, row.into());
        }
        fills
    }
}

impl JoinedFills {
    /// Returns the union of the venue's fills and the hints. It is computed at the first call, and then kept
    /// up to date by [`Self::update`].
    pub(super) fn get(&self, venue: &Fills, hints: &Fills) -> Fills {
        if venue.is_empty() {
            return hints.clone();
        }
        if hints.is_empty() {
            return venue.clone();
        }

        // The listed layout is not cached: at its limit, a new fill can displace any other.
        let mut joined = venue.clone();
        if venue.layout.max(hints.layout) == Layout::Listed {
            joined.join(hints);
            return joined;
        }

        let cached = self.0.get_or_init(|| {
            // The union begins as a copy of the venue's side, so only the keys of the hints are left to join.
            joined.unite(venue, hints, hints.iter().map(|(key, _)| key));
            Arc::new(joined)
        });
        Fills::clone(cached)
    }

    /// Updates the union, if it is cached, after `reported` was added to one of the sides. Reads only the
    /// reported fills.
    pub(super) fn update(&mut self, venue: &Fills, hints: &Fills, reported: &Fills) {
        if let Some(joined) = self.0.get_mut() {
            Arc::make_mut(joined).unite(venue, hints, reported.iter().map(|(key, _)| key));
        }
    }
}

/// All caches are equal, so that two orders do not differ by whether their union was computed.
impl PartialEq for JoinedFills {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for JoinedFills {}

/// Returns a key that sorts trade ids as numbers: the shorter first, so that `9` comes before `10`.
fn numeric_order(trade: &TradeId) -> (usize, &TradeId) {
    (trade.as_str().len(), trade)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the key of a trade. Its id is padded, so that the keys sort as their numbers do.
    fn key(number: usize) -> FillKey {
        FillKey { trade: format!("{number:04}").parse().unwrap(), venue_order_id: "v1".parse().unwrap() }
    }

    fn fill(quantity: &str, price: &str) -> Fill {
        Fill {
            quantity: quantity.parse().unwrap(),
            price: price.parse().unwrap(),
            quote_quantity: None,
            is_bust: false,
            commission: None,
            maker: None,
            venue_ms: None,
            realized_profit: None,
        }
    }

    /// One trade is reported again and again. Only a value that contradicts a known one is a conflict.
    #[test]
    fn new_fields_are_added_without_conflict() {
        let mut fills = Fills::default();
        assert!(fills.add(&key(1), &fill("1.0", "100")));
        assert!(!fills.add(&key(1), &fill("1.00", "100")), "the same number");

        // A second report adds the fields that the first lacked. A later time is no news: the earliest is
        // kept.
        let detailed = Fill { maker: Some(true), venue_ms: Some(7), ..fill("1", "100") };
        assert!(fills.add(&key(1), &detailed));
        assert!(!fills.add(&key(1), &Fill { venue_ms: Some(8), ..detailed.clone() }));
        assert_eq!((fills.get(&key(1)), fills.conflict), (Some(&detailed), false));

        // The order cannot have been both maker and taker.
        assert!(fills.add(&key(1), &Fill { maker: Some(false), ..detailed }));
        assert!(fills.conflict);
    }

    /// The first fill is shared, the second repeats it, the third contradicts it, and the fourth is another.
    #[test]
    fn single_fills_join_like_added_ones() {
        for layout in [Layout::Listed, Layout::Summed] {
            let mut joined = Fills::default();
            let mut added = Fills { layout, ..Fills::default() };

            for (number, quantity) in [(1, "2.0"), (1, "2"), (1, "1"), (2, "3.50")] {
                let mut reported = Fills { layout, ..Fills::default() };
                reported.add(&key(number), &fill(quantity, "100"));

                assert_eq!(joined.join(&reported), added.add(&key(number), &fill(quantity, "100")));
                assert_eq!((&joined, joined.digest()), (&added, added.digest()));
                assert_eq!(joined.traded().to_string(), added.traded().to_string());
            }
        }
    }

    #[test]
    fn average_price_excludes_busted_trades() {
        let mut fills = Fills::default();
        assert_eq!(fills.average_price(), None);

        // (1 × 100 + 3 × 200) / 4
        fills.add(&key(1), &fill("1", "100"));
        fills.add(&key(2), &fill("3", "200"));
        assert_eq!(fills.average_price(), Some("175".parse().unwrap()));

        // A bust is a fill of its own. This one reverses the second trade, and the next one the first.
        fills.add(&key(3), &Fill { is_bust: true, ..fill("3", "200") });
        assert_eq!(fills.average_price(), Some("100".parse().unwrap()));
        fills.add(&key(4), &Fill { is_bust: true, ..fill("1", "100") });
        assert_eq!(fills.average_price(), None);
        assert_eq!((fills.traded(), fills.busted()), ("4".parse().unwrap(), "4".parse().unwrap()));
    }

    /// Two fills more than the listed layout keeps arrive in ascending and in descending order. The same
    /// fills must stay.
    #[test]
    fn listed_fills_join_in_any_order() {
        let numbers = || 0..FILLS_PER_ORDER_MAX_BEFORE + 2;
        let mut ascending = Fills::default();
        let mut descending = Fills::default();

        // A fill that is not kept differs. It comes first here, and last there.
        ascending.add(&key(FILLS_PER_ORDER_MAX_BEFORE), &fill("2", "1"));
        numbers().for_each(|number| _ = ascending.add(&key(number), &fill("1", "1")));
        numbers().rev().for_each(|number| _ = descending.add(&key(number), &fill("1", "1")));
        descending.add(&key(FILLS_PER_ORDER_MAX_BEFORE), &fill("2", "1"));

        assert_eq!(ascending, descending);
        assert_eq!((ascending.len(), ascending.conflict), (FILLS_PER_ORDER_MAX_BEFORE, true));
        assert!(!ascending.join(&descending));
    }
}
