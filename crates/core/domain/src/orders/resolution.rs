//! Resolution: an operator's decision about an order that the venue's reports leave unresolved.
//!
//! | the order | after the resolution |
//! |---|---|
//! | may never have reached the venue | `NEVER_PLACED` |
//! | is forgotten by the venue, or the outcome of its cancel is unknown | `CANCELED` |
//! | lacks fills | keeps its status; the missing quantity is booked into positions and limits |
//! | is quarantined, because its reports contradict each other | keeps its status; its present contradictions are accepted |
//!
//! An order has two views: `self.venue` is the evidence of the venue and of trusted bots, and
//! `self.evidence()` adds the hints of untrusted bots. It can be alive in one view and not in the other.
//!
//! A resolution must never overrule the venue: an order that the venue shows again is open again, and a new
//! contradiction quarantines it again.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::limits::ABSENCE_DELAY_MS;
use crate::orders::contradiction::Contradiction;
use crate::orders::order::{Order, Sender, TermAndTime};
use crate::orders::report::{CancelOutcome, Fact, Text};
use crate::orders::status::{self, Flags};
use crate::{Decimal, LogTime, Serial};

/// Whether the venue still has an order that is open by its evidence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Presence {
    #[default]
    AsReported = 0,
    /// The venue no longer finds it.
    Forgotten = 1,
    /// An operator has confirmed that the venue no longer has it.
    Gone = 2,
    /// The venue no longer has it, and all its trades are logged.
    Ended = 3,
}

/// A *resolution* is an operator's decision about an unresolved order. It records the differences that the
/// operator has accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Resolution {
    /// Beginning of the operator's reason. The audit history has all of it.
    pub reason: Text,
    /// Executed quantity whose fills are no longer awaited.
    pub missing: Decimal,
    /// Whether the order was closed, so that its final quantity is no longer awaited.
    pub is_closed: bool,
    /// Contradictions, each with the number of its instances.
    pub accepted: BTreeMap<Contradiction, u64>,
}

/// Effect of a resolution on the status of an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The venue never had the order.
    Absent,
    /// The venue no longer has the order.
    Gone,
    /// The order is closed already, or rests at the venue.
    KeepsStatus,
}

/// Reason why an order cannot be resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    NotUnresolved,
    /// The cluster has sent the order, and it can still appear at the venue.
    TooEarly {
        wait_ms: u64,
    },
}

impl Order {
    /// Returns the effect that a resolution would have now, or the reason why the order cannot be resolved.
    pub fn verdict(&self, present: TermAndTime) -> Result<Verdict, Obstacle> {
        let is_unresolved_at_venue = status::is_unresolved(self, &self.venue, present);
        if !is_unresolved_at_venue && !self.is_unresolved(present) {
            return Err(Obstacle::NotUnresolved);
        }

        // The status is not in doubt. Only missing fills or contradictions are left to accept.
        if self.is_closed_by_venue() || self.rests_with_differences() {
            return Ok(Verdict::KeepsStatus);
        }

        // The venue has shown the order. It is gone only if the doubt is the venue's own: hints alone must
        // not close it.
        if self.venue.is_alive() {
            return Ok(if is_unresolved_at_venue { Verdict::Gone } else { Verdict::KeepsStatus });
        }

        // The venue has never shown the order. It is absent once it can no longer arrive there.
        match self.wait_for_absence_ms(present.now) {
            0 => Ok(Verdict::Absent),
            wait_ms => Err(Obstacle::TooEarly { wait_ms }),
        }
    }

    /// Returns the time until the order may be declared absent, rounded up. An order that the cluster has
    /// sent can still appear at the venue for [`ABSENCE_DELAY_MS`] after its window. For any other order the
    /// time is 0.
    fn wait_for_absence_ms(&self, now: LogTime) -> u64 {
        let Some(authorization) = self.authorization else { return 0 };
        if authorization.sender != Sender::Cluster {
            return 0;
        }

        let absent_at = authorization.at.plus_ms(authorization.window_ms).plus_ms(ABSENCE_DELAY_MS);
        let wait_ns = absent_at.as_ns().saturating_sub(now.as_ns());
        wait_ns.div_ceil(1_000_000)
    }

    /// Resolves the order. Afterwards it is not unresolved, and settled if the venue or the operator has
    /// closed it.
    pub fn resolve(&mut self, reason: Text, serial: Serial, present: TermAndTime) -> Result<(), Obstacle> {
        let verdict = self.verdict(present)?;
        self.venue.absent |= verdict == Verdict::Absent;

        // Hints can keep an order open that is closed by the venue's evidence. `Gone` closes it in that view,
        // too.
        let is_open_with_hints = status::end(self, &self.evidence()).is_none();
        if verdict == Verdict::Gone || (self.is_closed_by_venue() && is_open_with_hints) {
            self.presence = Presence::Gone;
        }

        // A cancel with an unknown outcome would keep the order unresolved.
        for cancel in self.venue.cancels.values_mut().chain(self.hints.cancels.values_mut()) {
            cancel.unknown = false;
        }

        self.resolution = Some(Box::new(self.accept_differences(reason)));
        self.changed(serial, present.now);
        Ok(())
    }

    /// Returns a resolution that accepts the present missing quantity and contradictions, the greater of both
    /// views. Any difference beyond them makes the order unresolved again.
    fn accept_differences(&self, reason: Text) -> Resolution {
        let mut resolution =
            Resolution { reason, is_closed: self.is_closed_by_venue(), ..Resolution::default() };

        for evidence in [&self.venue, &self.evidence()] {
            resolution.missing = resolution.missing.max(evidence.missing());
            for (contradiction, instances) in Contradiction::counted_in(self, evidence) {
                let accepted = resolution.accepted.entry(contradiction).or_default();
                *accepted = instances.max(*accepted);
            }
        }
        resolution
    }

    /// Returns whether the order is open as far as its sender knows, and is quarantined or lacks fills.
    fn rests_with_differences(&self) -> bool {
        // Hints count only for an order that a bot has sent, and only until the venue shows it.
        let joined = self.evidence();
        let evidence =
            if self.is_sent_by(Sender::Bot) && !self.venue.is_alive() { &joined } else { &self.venue };

        let Flags { fills_pending, quarantined, forgotten, .. } = status::flags(self, evidence);
        let is_resting = evidence.is_alive() && status::end(self, evidence).is_none() && !forgotten;
        is_resting && (fills_pending || quarantined)
    }

    /// Returns whether the order has a terminal status without the hints. That includes a denied order.
    pub(super) fn is_closed_by_venue(&self) -> bool {
        status::end(self, &self.venue).is_some()
    }

    /// Returns whether an operator has resolved the order as closed, and the venue has not reopened it since.
    pub(super) fn is_resolved_as_closed(&self) -> bool {
        self.resolution.as_ref().is_some_and(|resolution| resolution.is_closed)
    }

    /// Returns the presence of the order after a report of its venue.
    pub(super) fn presence_after(&self, fact: &Fact) -> Presence {
        match fact {
            Fact::Forgotten if self.venue.is_alive() && !self.is_closed_by_venue() => Presence::Forgotten,
            Fact::Ended if self.venue.is_alive() && !self.is_closed_by_venue() => Presence::Ended,
            // The venue shows the order again. That overrules `Forgotten`, `Ended`, and an operator's `Gone`.
            Fact::Acknowledged
            | Fact::Status { .. }
            | Fact::Triggered
            | Fact::TriggerFailed(_)
            | Fact::Cancel { outcome: CancelOutcome::Done, .. } => Presence::AsReported,
            // A venue can list the trades of an order that it has forgotten, but not of one that it never
            // had.
            Fact::Trades(_) if !self.venue.is_alive() => Presence::AsReported,
            _ => self.presence,
        }
    }

    /// Updates the presence by a report of the venue. Returns whether it has changed.
    pub(super) fn update_presence(&mut self, fact: &Fact) -> bool {
        let presence = self.presence_after(fact);
        std::mem::replace(&mut self.presence, presence) != presence
    }

    /// Awaits the final quantity again if the venue has reopened the order.
    pub(super) fn reopen_resolution(&mut self) {
        if self.is_resolved_as_closed()
            && !self.is_closed_by_venue()
            && let Some(resolution) = &mut self.resolution
        {
            resolution.is_closed = false;
        }
    }
}

impl Resolution {
    /// Adds every field to the digest of the order.
    pub(super) fn feed(&self, hasher: &mut Hasher) {
        let Self { reason, missing, is_closed, accepted } = self;
        hasher.bytes(b"resolution").bytes(reason.as_str().as_bytes()).u64((*is_closed).into());
        missing.feed(hasher);

        hasher.u64(accepted.len() as u64);
        for (contradiction, instances) in accepted {
            hasher.u64(*contradiction as u64).u64(*instances);
        }
    }
}
