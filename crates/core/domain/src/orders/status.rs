//! Status of an order: a pure function of its authorisation, its evidence, the term and the log time.
//!
//! The caller passes the evidence of the venue alone, or joined with the hints of untrusted bots. A timeout
//! must never close an authorised order.
//!
//! No code moves an order from one status to another. The status is computed from the evidence each time, so
//! that no report can come too late or in the wrong order. To a client that watches one order, the order
//! lifecycle looks like this:
//!
//! ```text
//!             withdrawn, not held
//!  INTENT ──────────────────────────▶ DENIED*      not sent, it never began
//!    │ authorised                        ▲
//!    ▼                                   │
//!  SUBMITTING ───────────────────────────┤─────────▶ REJECTED*       refused by the venue
//!    │   │ no answer, another term       │             ▲
//!    │   ▼                               │             │
//!    │  SUBMIT_UNKNOWN ──────────────────┴─────────────┴─▶ NEVER_PLACED*   absence proven
//!    │   │
//!    │   │ the venue shows it: from here on it has lived
//!    ▼   ▼
//!  OPEN ──▶ PARTIALLY_FILLED ───────▶ FILLED*      also later: a late fill of a canceled order
//!    │ ▲       │ ▲                      ▲
//!    │ │       │ │ cancel refused       │ filled all the same
//!    ▼ │       ▼ │                      │
//!  PENDING_CANCEL ──────────────────▶ CANCELED*    by a cancel, or by the venue
//!                 └─────────────────▶ EXPIRED*     by its time in force, or by the venue
//! ```
//!
//! `*` is terminal. A cancel may also be authorised from SUBMITTING and SUBMIT_UNKNOWN. An order that the
//! venue shows alive after it was REJECTED, NEVER_PLACED or DENIED has the status that the venue reports, and
//! is quarantined.

use crate::orders::contradiction::Contradiction;
use crate::orders::evidence::Evidence;
use crate::orders::order::{Authorization, Order, Sender, TermAndTime};
use crate::orders::resolution::Presence;
use crate::words::words;

/// Status of an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    /// Recorded, and held until it may be authorised.
    Intent,
    /// Never sent, and never will be.
    Denied,
    /// Authorised, and perhaps in flight to the venue.
    Submitting,
    /// Perhaps at the venue, or still to arrive there.
    SubmitUnknown,
    Open,
    PartiallyFilled,
    /// A cancel is in flight. The order may still be filled.
    PendingCancel,
    Filled,
    /// Perhaps after a partial fill. That goes for `Expired`, too.
    Canceled,
    Expired,
    Rejected,
    /// It is proven that the venue never had the order.
    NeverPlaced,
}

words! {
    Status {
        Intent => "INTENT",
        Denied => "DENIED",
        Submitting => "SUBMITTING",
        SubmitUnknown => "SUBMIT_UNKNOWN",
        Open => "OPEN",
        PartiallyFilled => "PARTIALLY_FILLED",
        PendingCancel => "PENDING_CANCEL",
        Filled => "FILLED",
        Canceled => "CANCELED",
        Expired => "EXPIRED",
        Rejected => "REJECTED",
        NeverPlaced => "NEVER_PLACED",
    }
}

impl Status {
    /// Returns whether the order is closed: no more trades are expected, though one may still come.
    pub fn is_terminal(self) -> bool {
        match self {
            Self::Denied
            | Self::Filled
            | Self::Canceled
            | Self::Expired
            | Self::Rejected
            | Self::NeverPlaced => true,
            Self::Intent
            | Self::Submitting
            | Self::SubmitUnknown
            | Self::Open
            | Self::PartiallyFilled
            | Self::PendingCancel => false,
        }
    }
}

/// Properties of an order besides its status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    /// The order was not submitted here.
    pub external: bool,
    /// Fills are missing that the venue counted, or may have counted.
    pub fills_pending: bool,
    /// The order is *quarantined*: reports about it contradict each other.
    pub quarantined: bool,
    /// More was filled than the quantity of the order.
    pub overfilled: bool,
    /// The order is *forgotten*: the venue no longer finds it, although it is open by its last report.
    pub forgotten: bool,
    /// An operator has resolved the order.
    pub resolved: bool,
    /// The order is in the history, and no longer in memory.
    pub archived: bool,
}

impl Flags {
    /// Returns the names of the set flags, as the API spells them.
    pub fn words(self) -> impl Iterator<Item = &'static str> {
        let Self { external, fills_pending, quarantined, overfilled, forgotten, resolved, archived } = self;
        [
            (external, "external"),
            (fills_pending, "fills_pending"),
            (quarantined, "quarantined"),
            (overfilled, "overfilled"),
            (forgotten, "forgotten"),
            (resolved, "resolved"),
            (archived, "archived"),
        ]
        .into_iter()
        .filter_map(|(is_set, word)| is_set.then_some(word))
    }
}

/// Returns the status of an order by this evidence, in this term and at this time.
pub fn status(order: &Order, evidence: &Evidence, present: TermAndTime) -> Status {
    if let Some(end) = end(order, evidence) {
        end
    } else if order.is_cancel_pending(evidence) {
        Status::PendingCancel
    } else if evidence.is_alive() {
        if evidence.filled().is_positive() { Status::PartiallyFilled } else { Status::Open }
    } else if is_submission_unknown(order, evidence, present) {
        Status::SubmitUnknown
    } else if order.authorization.is_some() {
        Status::Submitting
    } else {
        Status::Intent
    }
}

/// Returns whether the order may be at its venue or not, and no answer is expected any more. A pending cancel
/// does not change that.
fn is_submission_unknown(order: &Order, evidence: &Evidence, present: TermAndTime) -> bool {
    let is_overdue = order.authorization.is_some_and(|authorization| authorization.is_overdue(present));
    let is_known = evidence.is_alive() || end(order, evidence).is_some();
    !is_known && (is_overdue || !evidence.unknown.is_empty())
}

/// Returns whether the outcome at the venue is unknown by this evidence, in this term and at this time, so
/// that an operator must look into it. Any of these is enough: the venue may or may not have the order, or
/// may or may not have carried out its last cancel; it has forgotten the order; fills are missing; reports
/// contradict each other.
pub fn is_unresolved(order: &Order, evidence: &Evidence, present: TermAndTime) -> bool {
    let Flags { fills_pending, quarantined, forgotten, .. } = flags(order, evidence);
    if fills_pending || quarantined || forgotten || is_submission_unknown(order, evidence, present) {
        return true;
    }

    // The outcome of a cancel no longer matters once the order is closed.
    end(order, evidence).is_none() && order.is_cancel_unknown(evidence)
}

/// Returns the terminal status that this evidence gives, which depends neither on the term nor on the time;
/// `None` while the order is not closed.
pub(super) fn end(order: &Order, evidence: &Evidence) -> Option<Status> {
    if evidence.ends.filled {
        return Some(Status::Filled);
    }

    // No sum of fills closes an order with a pending amendment: nothing would query it any more, and its
    // terms would stay unknown.
    let quantity = order.quantity(evidence).filter(|_| order.amendment_pending_in(evidence).is_none());

    // Filled comes first: late fills can complete an order that was reported as canceled or expired.
    if quantity.is_some_and(|quantity| evidence.filled() >= quantity) {
        return Some(Status::Filled);
    }
    if evidence.ends.canceled {
        return Some(Status::Canceled);
    }
    if evidence.ends.expired.is_some() {
        return Some(Status::Expired);
    }

    // An order that the venue has shown can still trade, whatever else was reported. It stays open unless an
    // operator has confirmed that it is gone, or the venue's lists have proven that.
    if evidence.is_alive() {
        return matches!(order.presence, Presence::Gone | Presence::Ended).then_some(Status::Canceled);
    }

    // The venue has never shown the order.
    if evidence.is_rejected() {
        Some(Status::Rejected)
    } else if evidence.absent {
        Some(Status::NeverPlaced)
    } else if order.denial.is_some() || evidence.not_sent {
        Some(Status::Denied)
    } else {
        None
    }
}

/// Returns the flags of an order by this evidence.
pub fn flags(order: &Order, evidence: &Evidence) -> Flags {
    let quantity = order.quantity(evidence);
    Flags {
        external: order.is_external(),
        fills_pending: are_fills_pending(order, evidence),
        quarantined: !Contradiction::all_in(order, evidence).is_empty(),
        overfilled: quantity.is_some_and(|quantity| evidence.filled() > quantity),
        forgotten: order.presence == Presence::Forgotten && !order.is_closed_by_venue(),
        resolved: order.resolution.is_some(),
        archived: false,
    }
}

/// Returns whether the order is closed by this evidence, with all its fills and without a contradiction.
pub(super) fn is_complete(order: &Order, evidence: &Evidence) -> bool {
    let Flags { fills_pending, quarantined, .. } = flags(order, evidence);
    end(order, evidence).is_some() && !fills_pending && !quarantined
}

/// Returns whether fills are missing, or may be. Fills that an operator has given up on are not missing.
fn are_fills_pending(order: &Order, evidence: &Evidence) -> bool {
    let filled_ever = evidence.filled_ever();

    // The end of an order can point to fills that no report has counted yet.
    let awaits_final_quantity = match end(order, evidence) {
        // Reported as filled, but less than its quantity is known.
        Some(Status::Filled) => {
            evidence.ends.filled && order.quantity(evidence).is_some_and(|quantity| filled_ever < quantity)
        }
        // Closed, and no report has the quantity that was filled until then. An ended order will never get
        // one.
        Some(Status::Canceled | Status::Expired) => {
            evidence.final_quantity.is_none() && order.presence != Presence::Ended
        }
        _ => false,
    };

    let Some(resolution) = &order.resolution else {
        return filled_ever > evidence.fills.traded() || awaits_final_quantity;
    };

    // After a resolution only new differences count: a greater missing quantity, or an end that the venue has
    // reported since. An end that only a bot reports does not count.
    evidence.missing() > resolution.missing
        || (awaits_final_quantity && !resolution.is_closed && order.is_closed_by_venue())
}

impl Authorization {
    /// Returns whether the sender's report is overdue: the node that was to send the order no longer leads in
    /// that Raft term, or the receive window has expired, so that the exchange would refuse the order now.
    pub(super) fn is_overdue(&self, present: TermAndTime) -> bool {
        let has_lost_sender = self.sender == Sender::Cluster && self.term != present.term;
        has_lost_sender || present.now > self.at.plus_ms(self.window_ms)
    }
}
