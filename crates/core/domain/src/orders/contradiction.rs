//! Contradictions: reports about an order that cannot all be true.
//!
//! Each one *quarantines* the order: it is not settled and stays in memory until an operator resolves it,
//! which *accepts* the contradictions of that moment. They are never stored, but found in the evidence each
//! time.

use crate::Decimal;
use crate::orders::evidence::Evidence;
use crate::orders::intent::PositionSide;
use crate::orders::order::Order;
use crate::orders::report::UnknownCause;
use crate::words::words;

/// Contradiction between the reports about an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Contradiction {
    /// The venue had an order that it refused.
    AliveAndRefused = 0,
    /// The venue had an order whose absence was proven.
    AliveAndAbsent = 1,
    /// The venue had an order that its sender never sent.
    AliveAndNotSent = 2,
    /// The venue had an order that was never authorised.
    AliveAndNotAuthorized = 3,
    /// The sender reports that it never sent the order, but the venue refused it or the sending failed.
    SentAndNotSent = 4,
    CanceledAndExpired = 5,
    /// The venue reported the order as filled, and also as canceled or expired with less than its quantity.
    FilledAndEndedShort = 6,
    TwoVenueOrderIds = 7,
    /// A fill was reported with different values, or there are more fills than the listed layout keeps.
    FillsDiffer = 8,
    /// More was busted than was traded.
    BustedBeyondFilled = 9,
    /// The venue has the order on the other side, or for the other position.
    OtherSide = 10,
    /// There are more fills than an order keeps.
    TooManyFills = 11,
}

words! {
    Contradiction {
        AliveAndRefused => "alive and refused",
        AliveAndAbsent => "alive and absent",
        AliveAndNotSent => "alive and not sent",
        AliveAndNotAuthorized => "alive and not authorised",
        SentAndNotSent => "sent and not sent",
        CanceledAndExpired => "canceled and expired",
        FilledAndEndedShort => "filled, and ended short of it",
        TwoVenueOrderIds => "two venue order ids",
        FillsDiffer => "fills that differ",
        BustedBeyondFilled => "busted beyond what was filled",
        OtherSide => "the other side",
        TooManyFills => "more fills than an order keeps",
    }
}

impl Order {
    /// Drops the proof that the venue never had the order, if the venue shows it after all: that is better
    /// evidence.
    pub(crate) fn drop_absence(&mut self) {
        if self.venue.absent && self.venue.is_alive() {
            self.venue.absent = false;
            // Part of the change that the report has made: this only judges again whether the order is
            // settled.
            self.changed(self.revision, self.updated_at);
        }
    }
}

impl Contradiction {
    /// Returns every contradiction in this evidence, and between it and the authorisation of the order, that
    /// no operator has accepted.
    pub fn all_in(order: &Order, evidence: &Evidence) -> Vec<Self> {
        let mut unaccepted = Vec::new();
        for (contradiction, instances) in Self::counted_in(order, evidence) {
            if !contradiction.is_accepted(order, instances) {
                unaccepted.push(contradiction);
            }
        }
        unaccepted
    }

    /// Returns whether an operator has accepted this many instances. One more quarantines the order again.
    fn is_accepted(self, order: &Order, instances: u64) -> bool {
        let Some(resolution) = &order.resolution else { return false };
        resolution.accepted.get(&self).is_some_and(|accepted| *accepted >= instances)
    }

    /// Returns every contradiction with the number of its instances, which grows when the same kind occurs
    /// again.
    pub(super) fn counted_in(order: &Order, evidence: &Evidence) -> impl Iterator<Item = (Self, u64)> {
        Self::ALL
            .into_iter()
            .filter(|contradiction| contradiction.is_in(order, evidence))
            .map(|contradiction| (contradiction, contradiction.instances_in(evidence) as u64))
    }

    /// Returns the number of instances of a contradiction that the evidence has. Most kinds can occur only
    /// once.
    fn instances_in(self, evidence: &Evidence) -> usize {
        match self {
            Self::TwoVenueOrderIds => evidence.venue_order_ids.len(),
            Self::FillsDiffer => evidence.fills.disputed(),
            Self::BustedBeyondFilled => evidence.fills.busts(),
            _ => 1,
        }
    }

    /// Returns whether the evidence has this contradiction, accepted or not.
    fn is_in(self, order: &Order, evidence: &Evidence) -> bool {
        let Evidence { ends, fills, .. } = evidence;

        match self {
            Self::AliveAndRefused => evidence.is_alive() && evidence.is_rejected(),
            Self::AliveAndAbsent => evidence.is_alive() && evidence.absent,
            Self::AliveAndNotSent => evidence.is_alive() && evidence.not_sent,
            Self::AliveAndNotAuthorized => {
                evidence.is_alive() && !order.is_external() && order.authorization.is_none()
            }
            Self::SentAndNotSent => {
                // Every cause but a lost sender counts as proof that the sending began.
                let shows_sending = |cause: &UnknownCause| *cause != UnknownCause::SenderLost;
                evidence.not_sent && (evidence.is_rejected() || evidence.unknown.iter().any(shows_sending))
            }
            Self::CanceledAndExpired => ends.canceled && ends.expired.is_some(),
            Self::FilledAndEndedShort => {
                // A cancel or an expiry beside the complete quantity is no contradiction: the order is
                // filled.
                ends.filled
                    && (ends.canceled || ends.expired.is_some())
                    && order.quantity(evidence).is_none_or(|quantity| evidence.filled() < quantity)
            }
            Self::TwoVenueOrderIds => {
                // A stop on futures rightly has two ids: one as a stop, and one as the order that it
                // triggers.
                let ids = &evidence.venue_order_ids;
                let stop_ids = ids.iter().filter(|id| order.is_stop_id(id)).count();
                let order_ids = ids.len() - stop_ids;
                stop_ids > 1 || order_ids > 1
            }
            Self::FillsDiffer => fills.conflict,
            Self::TooManyFills => fills.overflow.is_some(),
            Self::BustedBeyondFilled => fills.busted() > evidence.filled_ever().max(Decimal::ZERO),
            Self::OtherSide => match (order.intent(), &evidence.terms) {
                (Some(intent), Some((_, terms))) => {
                    // A bot need not report the position side, which then is `Both`.
                    let possible = [PositionSide::Both, intent.options.position_side];
                    terms.side != intent.side || !possible.contains(&terms.position_side)
                }
                _ => false,
            },
        }
    }
}
