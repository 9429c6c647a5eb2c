//! Joins the reports about an order into its [`Evidence`].
//!
//! Every field is a set, or a greatest or least value, and a single report is evidence, too. So adding a
//! report is a *join*: commutative, associative, idempotent. Reports may come late, twice and in any order,
//! and the evidence is the same. Where only one of several texts is kept, it is the least in sort order,
//! because the first would depend on the order of arrival.
//!
//! Evidence must never refuse a report, or decide between contradictory facts: it keeps them side by side.
//! Ids and cancels beyond their limits are dropped, and too many fills quarantine the order.

use std::sync::LazyLock;

use crate::digest::Hasher;
use crate::orders::cancel_map::CancelMap;
use crate::orders::fill::Fill;
use crate::orders::fills::{Fills, Layout};
use crate::orders::join::{either, greatest, least};
use crate::orders::report::{
    CancelOutcome, Conditions, Fact, OrderName, Rejection, Report, Terms, Text, VenueStatus,
};
use crate::orders::unknown_causes::UnknownCauses;
use crate::orders::venue_ids::VenueIds;
use crate::{Decimal, Digest, FeatureLevel};

/// *Evidence* is the sum of all reports about an order from one side: the venue and trusted bots, or
/// untrusted bots. The order's status is derived from it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Evidence {
    /// The venue accepted the order, or showed it alive.
    pub acknowledged: bool,
    /// Ids of the order at the venue. There should be one, and for a stop on futures one more in the series
    /// of stops.
    pub venue_order_ids: VenueIds,
    /// The venue refused the submission. The least of its reasons.
    pub refused: Option<Box<Rejection>>,
    /// Reasons why the outcome of the submission is unknown.
    pub unknown: UnknownCauses,
    /// It is proven that the venue never had the order.
    pub absent: bool,
    /// The sender reports that it never began to send the order.
    pub not_sent: bool,
    /// Least of the reported causes for which it was not sent.
    pub withheld: Option<Text>,
    pub ends: Ends,
    /// Greatest quantity that was reported as filled.
    pub cumulative: Option<Decimal>,
    /// Greatest quantity that was reported as filled together with the end of the order. Without it, it is
    /// unknown whether all fills have arrived.
    pub final_quantity: Option<Decimal>,
    /// Terms of the order at the venue: those of the greatest venue time, then the greatest terms.
    pub terms: Option<(Option<i64>, Terms)>,
    /// Greatest venue time of a report, in milliseconds since 1970.
    pub venue_ms: Option<i64>,
    pub fills: Fills,
    /// Evidence about each cancel, by the serial of its authorisation.
    pub cancels: CancelMap,
}

/// Terminal statuses that were reported for the order. More than one may be a contradiction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ends {
    pub filled: bool,
    pub canceled: bool,
    /// Least of the reported reasons.
    pub expired: Option<Text>,
    /// Least of the reported reasons.
    pub rejected: Option<Box<Rejection>>,
}

/// Evidence about one cancel.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CancelEvidence {
    pub unknown: bool,
    /// Least of the reported reasons.
    pub refused: Option<Box<Rejection>>,
    pub done: bool,
}

impl Evidence {
    /// Returns the evidence of a single report.
    pub fn of(report: &Report, level: FeatureLevel) -> Self {
        let Report { order, venue_ms, venue_order_id, terms, fact, .. } = report;

        let mut evidence = Self {
            terms: terms.clone().map(|terms| (*venue_ms, terms)),
            venue_ms: *venue_ms,
            ..Self::default()
        };

        if let Some(id) = venue_order_id {
            evidence.venue_order_ids.insert(id.clone());
        }
        // A report that names the order by the venue's id shows that id, too.
        if let OrderName::Venue(id) = order {
            evidence.venue_order_ids.insert(id.clone());
        }

        evidence.set_fact(fact, level);
        evidence
    }

    /// Writes a fact into evidence that has none yet. It overwrites fields: only [`Self::join`] combines
    /// reports.
    fn set_fact(&mut self, fact: &Fact, level: FeatureLevel) {
        match fact {
            Fact::Acknowledged | Fact::Triggered | Fact::Forced(_) | Fact::Activated => {
                self.acknowledged = true
            }
            // The venue had accepted the stop, so this is no rejection of it.
            Fact::TriggerFailed(reason) => self.expire_unfilled(reason.clone()),
            Fact::Status { status, cumulative } => {
                self.cumulative = Some(*cumulative);
                self.set_status(status, *cumulative);
            }
            Fact::Trades(trades) => {
                self.fills.layout = Layout::at(level);
                for (key, fill) in trades {
                    self.fills.add(key, fill);
                    self.venue_order_ids.insert(key.venue_order_id.clone());
                }
            }
            Fact::Refused(rejection) => self.refused = Some(Box::new(rejection.clone())),
            Fact::Unknown(cause) => self.unknown = UnknownCauses::from(*cause),
            Fact::Absent => self.absent = true,
            Fact::NotSent => self.not_sent = true,
            Fact::Withheld(cause) => {
                self.not_sent = true;
                self.withheld = Some(cause.clone());
            }
            // A later report takes it back, so it is not evidence: the order keeps it as its `Presence`.
            Fact::Forgotten | Fact::Ended => {}
            // The order keeps its order list as a part of its origin.
            Fact::Listed(_) => {}
            // The amendment keeps its own outcome.
            Fact::Amend { .. } => {}
            Fact::Cancel { cancel, outcome } => {
                self.ends.canceled = *outcome == CancelOutcome::Done;
                *self.cancels.get_or_insert(*cancel) = CancelEvidence::of(outcome);
            }
        }
    }

    /// Writes the status of one report, which has `cumulative` as the quantity filled so far.
    fn set_status(&mut self, status: &VenueStatus, cumulative: Decimal) {
        match status {
            VenueStatus::Open => self.acknowledged = true,
            VenueStatus::Filled => self.ends.filled = true,
            VenueStatus::Canceled => self.ends.canceled = true,
            VenueStatus::Expired(reason) => self.ends.expired = Some(reason.clone()),
            VenueStatus::Rejected(rejection) => self.ends.rejected = Some(Box::new(rejection.clone())),
        }

        // The quantity in the report that closes the order shows how many fills to expect.
        if self.ends.is_closed_after_acceptance() {
            self.final_quantity = Some(cumulative);
        }
    }

    /// Closes the order as expired without any fill.
    pub(super) fn expire_unfilled(&mut self, reason: Text) {
        self.cumulative = Some(Decimal::ZERO);
        self.set_status(&VenueStatus::Expired(reason), Decimal::ZERO);
    }

    /// Gives this evidence of one report about a triggered order the type and the conditions of its stop. The
    /// venue describes that order as a plain one, and an external stop has no intent to keep them.
    pub(super) fn keep_trigger(&mut self, of_stop: Option<&(Option<i64>, Terms)>) {
        if let Some(((_, terms), (_, stop))) = self.terms.as_mut().zip(of_stop) {
            terms.order_type = stop.order_type;
            terms.conditions = stop.conditions;
        }
    }

    /// Makes the filled quantity the order's final quantity, if this evidence of one report shows the order
    /// as filled with less than was `ordered`.
    ///
    /// Self-trade prevention can reduce an order. Other reports of the same millisecond still have the
    /// greater quantity, and would win the join: fills for the difference would be awaited forever.
    pub(super) fn keep_reduced_quantity(&mut self, ordered: Option<Decimal>) {
        let Some((venue_ms, terms)) = &mut self.terms else { return };
        let Some(filled) = self.final_quantity.filter(|filled| filled.is_positive()) else { return };

        let is_reduced = ordered.or(terms.quantity).is_some_and(|ordered| filled < ordered);
        if self.ends.filled && is_reduced {
            // A join keeps the terms with the greatest time, so no other report can replace these.
            *venue_ms = Some(i64::MAX);
            terms.quantity = Some(filled);
        }
    }

    /// Adds the evidence of `other`. Returns whether anything was new.
    pub fn join(&mut self, other: &Self) -> bool {
        // `|` and not `||`: the fills must be joined even if another field has changed.
        self.join_without_fills(other) | self.fills.join(&other.fills)
    }

    /// Adds everything but the fills of `other`. Returns whether anything was new.
    pub(super) fn join_without_fills(&mut self, other: &Self) -> bool {
        // An array and not `||`: every field must be joined, also after the first change. Each helper joins
        // its second argument into the first, and returns whether that has changed.
        [
            either(&mut self.acknowledged, other.acknowledged),
            self.venue_order_ids.join(&other.venue_order_ids),
            least(&mut self.refused, &other.refused),
            self.unknown.join(other.unknown),
            either(&mut self.absent, other.absent),
            either(&mut self.not_sent, other.not_sent),
            least(&mut self.withheld, &other.withheld),
            self.ends.join(&other.ends),
            greatest(&mut self.cumulative, &other.cumulative),
            greatest(&mut self.final_quantity, &other.final_quantity),
            greatest(&mut self.terms, &other.terms),
            greatest(&mut self.venue_ms, &other.venue_ms),
            self.cancels.join(&other.cancels),
        ]
        .contains(&true)
    }

    /// Returns whether nothing was reported.
    pub fn is_empty(&self) -> bool {
        static EMPTY: LazyLock<Evidence> = LazyLock::new(Evidence::default);
        *self == *EMPTY
    }

    /// Returns whether the order is *alive*: the venue has or had it, even if it is closed now. That is so if
    /// the venue accepted it, traded it, or closed it other than by a rejection.
    pub fn is_alive(&self) -> bool {
        self.acknowledged
            || !self.fills.is_empty()
            || self.cumulative.is_some_and(Decimal::is_positive)
            || self.ends.is_closed_after_acceptance()
    }

    /// Returns whether the submission was rejected, in the answer to it or later.
    pub fn is_rejected(&self) -> bool {
        self.refused.is_some() || self.ends.rejected.is_some()
    }

    /// Returns the filled quantity: the greater of the reported quantity and the sum of the fills, less
    /// busted trades.
    pub fn filled(&self) -> Decimal {
        self.filled_ever().saturating_minus(self.fills.busted()).max(Decimal::ZERO)
    }

    /// Returns the filled quantity, including busted trades.
    pub(super) fn filled_ever(&self) -> Decimal {
        self.cumulative.unwrap_or_default().max(self.fills.traded())
    }

    /// Returns the quantity that was reported as filled, and whose fills are missing.
    pub fn missing(&self) -> Decimal {
        self.filled_ever().saturating_minus(self.fills.traded())
    }

    /// Returns the venue's time of a fill. The answer to a new order has only one for all its fills, which
    /// stays the order's last if they have filled it.
    pub(crate) fn traded_ms(&self, fill: &Fill) -> Option<i64> {
        let is_filled_at_once = || {
            self.ends.filled
                && self.missing().is_zero()
                && self.fills.iter().all(|(_, it)| it.venue_ms.is_none())
        };
        fill.venue_ms.or_else(|| self.venue_ms.filter(|_| is_filled_at_once()))
    }

    /// Returns the digest of every field.
    pub fn digest(&self) -> Digest {
        let mut hasher = Hasher::new("evidence");
        self.feed(&mut hasher);
        Digest(hasher.finish())
    }

    /// Adds every field to a digest. Their order must never change: all builds must compute the same digest.
    fn feed(&self, hasher: &mut Hasher) {
        for flag in [self.acknowledged, self.absent, self.not_sent, self.ends.filled, self.ends.canceled] {
            hasher.u64(flag.into());
        }

        hasher.u64(self.venue_order_ids.len() as u64);
        for id in self.venue_order_ids.iter() {
            hasher.bytes(id.as_str().as_bytes());
        }

        hasher.u64(self.unknown.len() as u64);
        for cause in self.unknown.iter() {
            hasher.u64(*cause as u64);
        }

        feed_rejection(hasher, self.refused.as_deref());
        feed_rejection(hasher, self.ends.rejected.as_deref());
        hasher.u64(self.ends.expired.is_some().into());
        hasher.bytes(self.ends.expired.as_ref().map_or("", Text::as_str).as_bytes());

        for number in [self.cumulative, self.final_quantity] {
            Decimal::feed_option(number, hasher);
        }

        hasher.u64(self.terms.is_some().into());
        if let Some((venue_ms, terms)) = &self.terms {
            hasher.option(venue_ms.map(i64::cast_unsigned));
            terms.feed(hasher);
        }

        hasher.option(self.venue_ms.map(i64::cast_unsigned));
        self.fills.feed(hasher);

        hasher.u64(self.cancels.len() as u64);
        for (serial, CancelEvidence { unknown, refused, done }) in self.cancels.iter() {
            hasher.u64(serial.0).u64((*unknown).into()).u64((*done).into());
            feed_rejection(hasher, refused.as_deref());
        }

        // Evidence from before this field existed keeps its digest.
        if let Some(cause) = &self.withheld {
            hasher.bytes(b"withheld").bytes(cause.as_str().as_bytes());
        }
    }

    /// Returns an estimate of the memory that its texts, fills and cancels take.
    pub(super) fn bytes(&self) -> usize {
        let mut bytes = self.fills.bytes();

        for rejection in self.refused.iter().chain(&self.ends.rejected) {
            bytes += rejection.text_bytes();
        }
        for (_, cancel) in self.cancels.iter() {
            bytes += cancel.refused.as_deref().map_or(0, Rejection::text_bytes);
        }
        for id in self.venue_order_ids.iter() {
            bytes += id.as_str().len();
        }
        for reason in self.ends.expired.iter().chain(&self.withheld) {
            bytes += reason.as_str().len();
        }
        bytes
    }
}

impl Ends {
    /// Returns whether the order was filled, canceled or expired. Unlike a rejection, each proves that the
    /// venue had it.
    pub(super) fn is_closed_after_acceptance(&self) -> bool {
        self.filled || self.canceled || self.expired.is_some()
    }

    /// Adds the statuses of `other`. Returns whether anything was new.
    fn join(&mut self, other: &Self) -> bool {
        // `|` and not `||`: every field must be joined, also after the first change.
        either(&mut self.filled, other.filled)
            | either(&mut self.canceled, other.canceled)
            | least(&mut self.expired, &other.expired)
            | least(&mut self.rejected, &other.rejected)
    }
}

impl CancelEvidence {
    /// Returns the evidence of a single reported outcome.
    fn of(outcome: &CancelOutcome) -> Self {
        let mut evidence = Self::default();
        match outcome {
            CancelOutcome::Unknown => evidence.unknown = true,
            CancelOutcome::Refused(rejection) => evidence.refused = Some(Box::new(rejection.clone())),
            CancelOutcome::Done => evidence.done = true,
        }
        evidence
    }

    /// Adds the outcomes of `other`. Returns whether anything was new.
    pub(super) fn join(&mut self, other: &Self) -> bool {
        // `|` and not `||`: every field must be joined, also after the first change.
        either(&mut self.unknown, other.unknown)
            | least(&mut self.refused, &other.refused)
            | either(&mut self.done, other.done)
    }

    /// Returns whether the cancel may still be carried out.
    pub fn is_pending(&self) -> bool {
        self.refused.is_none() && !self.done
    }
}

impl Terms {
    /// Adds every field to a digest.
    fn feed(&self, hasher: &mut Hasher) {
        let Self { side, order_type, time_in_force, quantity, price, position_side, conditions } = self;
        hasher.u64(*side as u64).option(order_type.map(|order_type| order_type as u64));
        hasher.option(time_in_force.map(|time_in_force| time_in_force as u64));
        for number in [*quantity, *price] {
            Decimal::feed_option(number, hasher);
        }
        position_side.feed(hasher);

        // Terms from before the conditions existed keep their digest.
        if *conditions != Conditions::default() {
            let Conditions {
                stop_price,
                trailing_delta_bps,
                reduce_only,
                close_position,
                price_protect,
                expires_with_position,
                expires_at_ms,
            } = *conditions;
            Decimal::feed_option(stop_price, hasher.bytes(b"conditions"));
            hasher
                .option(trailing_delta_bps.map(u64::from))
                .u64(reduce_only.into())
                .u64(close_position.into());
            hasher.u64(price_protect.into()).u64(expires_with_position.into());
            hasher.option(expires_at_ms.map(i64::cast_unsigned));
        }
    }
}

/// Adds to a digest whether there is a rejection, and then its texts.
fn feed_rejection(hasher: &mut Hasher, rejection: Option<&Rejection>) {
    hasher.u64(rejection.is_some().into());
    if let Some(Rejection { code, message }) = rejection {
        hasher.bytes(code.as_str().as_bytes()).bytes(message.as_str().as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::Serial;
    use crate::limits::CANCELS_PER_ORDER_MAX;

    /// Returns the evidence after one report of a successful cancel for each serial, joined in this order.
    fn join_done_cancels(serials: impl Iterator<Item = u64>) -> Evidence {
        let mut evidence = Evidence::default();
        for serial in serials {
            let outcome = CancelEvidence::of(&CancelOutcome::Done);
            let reported = BTreeMap::from([(Serial(serial), outcome)]);
            evidence.join(&Evidence { cancels: reported.into(), ..Evidence::default() });
        }
        evidence
    }

    #[test]
    fn latest_cancels_are_kept() {
        // Three cancels more than an order keeps, reported in both orders.
        let count = CANCELS_PER_ORDER_MAX as u64 + 3;
        let mut ascending = join_done_cancels(0..count);
        let descending = join_done_cancels((0..count).rev());
        assert_eq!(ascending, descending);

        // The three oldest are dropped, and to report them again changes nothing.
        assert!(!ascending.join(&join_done_cancels(0..3)));
        assert_eq!(ascending.cancels.first().map(|(serial, _)| *serial), Some(Serial(3)));
        assert_eq!(ascending.cancels.len(), CANCELS_PER_ORDER_MAX);
    }
}
