//! The record of an order's [`Amendment`].
//!
//! An amendment is sent at most once, like an order, and an order has at most one that is *pending*:
//! authorised, and without a known outcome. Until then the order may rest with either size, so the greater
//! one counts.

use crate::digest::Hasher;
use crate::limits::CANCEL_BYTES;
pub use crate::orders::amend_outcome::AmendOutcome;
use crate::orders::evidence::Evidence;
use crate::orders::intent::Intent;
use crate::orders::order::{Authorization, Order, TermAndTime};
use crate::orders::report::{Fact, Report};
use crate::{Decimal, LeaseName, Token};

/// An *amendment* gives a resting limit order a new quantity or price. Unlike a replacement, it keeps the
/// order's ids and fills. An order records only its last one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Amendment {
    pub authorization: Authorization,
    /// Lease and fencing token of the bot that asked for it, which can be a successor of the one that placed
    /// the order.
    pub lease: LeaseName,
    pub token: Token,
    pub before: Size,
    pub asked: Size,
    /// `None`: not reported yet.
    pub outcome: Option<AmendOutcome>,
    /// Venue's time up to which the amendment knows the size better than the venue's terms do, in
    /// milliseconds since 1970.
    pub as_of_ms: Option<i64>,
}

/// Quantity and limit price of an order. The quantity includes what is filled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Size {
    pub quantity: Decimal,
    pub price: Decimal,
}

impl Order {
    /// Returns the amendment whose outcome is still awaited. That of a closed order no longer matters.
    pub fn pending_amendment(&self) -> Option<&Amendment> {
        self.amendment_pending_in(&self.venue).filter(|_| !self.is_closed_by_venue())
    }

    /// Returns the amendment without an outcome, unless the venue has reported the end of the order.
    pub(super) fn amendment_pending_in(&self, evidence: &Evidence) -> Option<&Amendment> {
        let amendment = self.amendment.as_deref()?;

        // `None` and `Unknown` sort before the two final outcomes.
        let has_outcome = amendment.outcome > Some(AmendOutcome::Unknown);
        (!has_outcome && !evidence.ends.is_closed_after_acceptance()).then_some(amendment)
    }

    /// Records the outcome that a report has for the last amendment. Returns whether it was new.
    pub(super) fn join_amendment(&mut self, report: &Report) -> bool {
        let Some(after) = self.amendment_after(report) else { return false };
        self.amendment = Some(Box::new(after));
        true
    }

    /// Returns the last amendment as a report changes it; `None` if the report has no news about it.
    pub(super) fn amendment_after(&self, report: &Report) -> Option<Amendment> {
        let Fact::Amend { amendment: serial, outcome } = &report.fact else { return None };

        // The order keeps only its last amendment, so a late report about an earlier one changes nothing.
        let known = self.amendment.as_deref().filter(|known| known.authorization.serial == *serial)?;

        // Reports come in any order, so the greatest outcome and the greatest time are kept, not the last
        // ones.
        let mut after = known.clone();
        after.outcome = after.outcome.max(Some(outcome.clone()));
        if *outcome == AmendOutcome::Applied {
            after.as_of_ms = after.as_of_ms.max(report.venue_ms);
        }
        (after != *known).then_some(after)
    }
}

impl Amendment {
    /// Returns whether no answer is expected any more, so that only a query can find the outcome.
    pub fn is_in_doubt(&self, present: TermAndTime) -> bool {
        match self.outcome {
            None => self.authorization.is_overdue(present),
            Some(AmendOutcome::Unknown) => true,
            Some(AmendOutcome::NotApplied(_) | AmendOutcome::Applied) => false,
        }
    }

    /// Returns the size that overrides the venue's terms: the requested one if the amendment was applied, and
    /// otherwise the one before it. Returns `None` if the terms are newer or the venue has closed the order:
    /// then the terms count.
    ///
    /// The terms alone are not enough: of two in one millisecond the evidence keeps the greater, which need
    /// not be the later.
    pub(super) fn size_over(&self, evidence: &Evidence) -> Option<Size> {
        // A missing time compares as the earliest.
        let described_ms = evidence.terms.as_ref().and_then(|(venue_ms, _)| *venue_ms);
        if described_ms > self.as_of_ms || evidence.ends.is_closed_after_acceptance() {
            return None;
        }

        Some(if self.outcome == Some(AmendOutcome::Applied) { self.asked } else { self.before })
    }

    /// Returns an estimate of the memory that the amendment takes.
    pub(super) fn bytes(&self) -> usize {
        match &self.outcome {
            Some(AmendOutcome::NotApplied(cause)) => CANCEL_BYTES + cause.as_str().len(),
            _ => CANCEL_BYTES,
        }
    }

    /// Adds every field to the digest of the order, the hash by which nodes compare their states.
    pub(super) fn feed(&self, hasher: &mut Hasher) {
        let Self { authorization, lease, token, before, asked, outcome, as_of_ms } = self;
        authorization.feed(hasher.bytes(b"amendment"));
        hasher.bytes(lease.as_str().as_bytes()).u64(token.as_u64()).option(as_of_ms.map(i64::cast_unsigned));

        for number in [before.quantity, before.price, asked.quantity, asked.price] {
            number.feed(hasher);
        }

        match outcome {
            None => hasher.u64(0),
            Some(AmendOutcome::Unknown) => hasher.u64(1),
            Some(AmendOutcome::NotApplied(cause)) => hasher.u64(2).bytes(cause.as_str().as_bytes()),
            Some(AmendOutcome::Applied) => hasher.u64(3),
        };
    }
}

impl Intent {
    /// Returns the order as a holder of a lease would submit it with another size.
    #[must_use]
    pub fn amended(&self, size: Size, lease: LeaseName, token: Token) -> Self {
        Self { quantity: size.quantity, price: Some(size.price), lease, token, ..self.clone() }
    }
}
