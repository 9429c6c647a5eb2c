//! Contradictions: reports about an order that cannot all be true. Each one quarantines the order: its status is the safest one,
//! nothing is decided by it, and a person must resolve it.
//!
//! `status.rs` searches for them whenever an order changes or is shown, and `state/reports.rs` calls `adopt` after each new
//! report. Nothing can fail here. While an order is quarantined, it is not settled and stays in memory.

use crate::Decimal;
use crate::orders::evidence::Evidence;
use crate::orders::order::Order;
use crate::orders::report::UnknownCause;
use crate::words::words;

/// Contradiction between the reports about an order. Digests contain its position: add new ones at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Contradiction {
    /// The venue had an order that it refused.
    AliveAndRefused,
    /// The venue had an order whose absence was proven.
    AliveAndAbsent,
    /// The venue had an order that its sender never sent.
    AliveAndNotSent,
    /// The venue had an order that was never authorised.
    AliveAndNotAuthorized,
    /// The sender says that it never sent the order, but the venue refused it or the sending failed.
    SentAndNotSent,
    CanceledAndExpired,
    /// The venue reported the order as filled, and also as canceled or expired with less than its quantity.
    FilledAndEndedShort,
    TwoVenueOrderIds,
    /// A fill was reported with different values, or there are more fills than the listed layout keeps.
    FillsDiffer,
    /// More was busted than was traded.
    BustedBeyondFilled,
    /// The venue has the order on the other side.
    OtherSide,
    /// There are more fills than an order keeps.
    TooManyFills,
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
    /// Drops the proof that the venue never had the order, if the venue shows it after all: that is better evidence.
    pub(crate) fn adopt(&mut self) {
        if self.venue.absent && self.venue.is_alive() {
            self.venue.absent = false;
            self.changed(self.revision, self.updated_at);
        }
    }
}

impl Contradiction {
    /// Returns every contradiction in this evidence, and between it and the authorisation of the order, that no operator has
    /// accepted.
    pub fn all_in(order: &Order, evidence: &Evidence) -> Vec<Self> {
        let accepted = |it: &Self| order.resolution.as_ref()?.accepted.get(it).copied();
        let open =
            Self::counted_in(order, evidence).filter(|(it, instances)| accepted(it) < Some(*instances));
        open.map(|(it, _)| it).collect()
    }

    /// Returns every contradiction with the number of its instances, which grows when the same kind occurs again.
    pub(super) fn counted_in(order: &Order, evidence: &Evidence) -> impl Iterator<Item = (Self, u64)> {
        let instances = |it| match it {
            Self::TwoVenueOrderIds => evidence.venue_order_ids.len(),
            Self::FillsDiffer => evidence.fills.disputed(),
            Self::BustedBeyondFilled => evidence.fills.busts(),
            _ => 1,
        };
        Self::ALL.into_iter().filter(|it| it.is_in(order, evidence)).map(move |it| (it, instances(it) as u64))
    }

    fn is_in(self, order: &Order, evidence: &Evidence) -> bool {
        let Evidence { ends, fills, .. } = evidence;
        let is_short = || order.quantity(evidence).is_none_or(|quantity| evidence.filled() < quantity);
        match self {
            Self::AliveAndRefused => evidence.is_alive() && evidence.is_rejected(),
            Self::AliveAndAbsent => evidence.is_alive() && evidence.absent,
            Self::AliveAndNotSent => evidence.is_alive() && evidence.not_sent,
            Self::AliveAndNotAuthorized => {
                evidence.is_alive() && !order.is_external() && order.authorization.is_none()
            }
            Self::SentAndNotSent => {
                let began = |cause: &UnknownCause| *cause != UnknownCause::SenderLost;
                evidence.not_sent && (evidence.is_rejected() || evidence.unknown.iter().any(began))
            }
            Self::CanceledAndExpired => ends.canceled && ends.expired.is_some(),
            Self::FilledAndEndedShort => {
                ends.filled && (ends.canceled || ends.expired.is_some()) && is_short()
            }
            Self::TwoVenueOrderIds => evidence.venue_order_ids.len() > 1,
            Self::FillsDiffer => fills.conflict,
            Self::TooManyFills => fills.overflow.is_some(),
            Self::BustedBeyondFilled => fills.busted() > evidence.filled_ever().max(Decimal::ZERO),
            Self::OtherSide => {
                let said = evidence.terms.as_ref().map(|(_, terms)| terms.side);
                order.intent().is_some_and(|intent| said.is_some_and(|side| side != intent.side))
            }
        }
    }
}
