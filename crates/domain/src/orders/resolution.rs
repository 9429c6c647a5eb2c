//! Resolution: an operator's decision about an order that the venue's reports leave unresolved.
//!
//! | the order | after the resolution |
//! |---|---|
//! | may never have reached the venue | `NEVER_PLACED` |
//! | is forgotten by the venue, or the outcome of its cancel is unknown | `CANCELED` |
//! | lacks fills | keeps its status; the missing quantity is booked (`booking.rs`) |
//! | is quarantined | keeps its status; its present contradictions are accepted |
//!
//! The venue has the last word: an order that it shows again is open again, and a new contradiction quarantines it again.
//! `state/resolve.rs` applies the command, and the API explains a refusal by the [`Obstacle`].

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::limits::ABSENCE_DELAY_MS;
use crate::orders::contradiction::Contradiction;
use crate::orders::order::{Order, Sender, TermAndTime};
use crate::orders::report::{CancelOutcome, Fact, Text};
use crate::orders::status::{self, Flags};
use crate::{Decimal, Serial};

/// Whether the venue still has an order that is open by its evidence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Presence {
    #[default]
    AsReported,
    /// The venue no longer finds it.
    Forgotten,
    /// An operator has confirmed that the venue no longer has it.
    Gone,
}

/// Differences that an operator has accepted.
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
    /// Returns what a resolution would do now.
    pub fn verdict(&self, present: TermAndTime) -> Result<Verdict, Obstacle> {
        let is_in_doubt = status::is_unresolved(self, &self.venue, present);
        if !is_in_doubt && !self.is_unresolved(present) {
            return Err(Obstacle::NotUnresolved);
        }
        if self.is_closed_by_venue() || self.rests_with_differences() {
            return Ok(Verdict::KeepsStatus);
        }
        if self.venue.is_alive() {
            return Ok(if is_in_doubt { Verdict::Gone } else { Verdict::KeepsStatus });
        }
        let sent = self.authorization.filter(|it| it.sender == Sender::Cluster);
        let absent_at = sent.map_or(present.now, |it| it.at.plus_ms(it.window_ms).plus_ms(ABSENCE_DELAY_MS));
        match absent_at.as_ns().saturating_sub(present.now.as_ns()).div_ceil(1_000_000) {
            0 => Ok(Verdict::Absent),
            wait_ms => Err(Obstacle::TooEarly { wait_ms }),
        }
    }

    /// Resolves the order. Afterwards it is not unresolved, and settled if the venue or the operator has closed it.
    pub fn resolve(&mut self, reason: Text, serial: Serial, present: TermAndTime) -> Result<(), Obstacle> {
        let verdict = self.verdict(present)?;
        self.venue.absent |= verdict == Verdict::Absent;
        let is_open_for_bots = status::end(self, &self.evidence()).is_none();
        if verdict == Verdict::Gone || self.is_closed_by_venue() && is_open_for_bots {
            self.presence = Presence::Gone;
        }
        for cancel in self.venue.cancels.values_mut().chain(self.hints.cancels.values_mut()) {
            cancel.unknown = false;
        }
        let mut resolution =
            Resolution { reason, is_closed: self.is_closed_by_venue(), ..Resolution::default() };
        for evidence in [&self.venue, &self.evidence()] {
            resolution.missing = resolution.missing.max(evidence.missing());
            for (contradiction, instances) in Contradiction::counted_in(self, evidence) {
                let accepted = resolution.accepted.entry(contradiction).or_default();
                *accepted = instances.max(*accepted);
            }
        }
        self.resolution = Some(Box::new(resolution));
        self.changed(serial, present.now);
        Ok(())
    }

    /// Returns whether the order is open as far as its sender knows, and is quarantined or lacks fills.
    fn rests_with_differences(&self) -> bool {
        let joined = self.evidence();
        let witness =
            if self.is_sent_by(Sender::Bot) && !self.venue.is_alive() { &joined } else { &self.venue };
        let Flags { fills_pending, quarantined, forgotten, .. } = status::flags(self, witness);
        let rests = witness.is_alive() && status::end(self, witness).is_none() && !forgotten;
        rests && (fills_pending || quarantined)
    }

    pub(super) fn is_closed_by_venue(&self) -> bool {
        status::end(self, &self.venue).is_some()
    }

    pub(super) fn is_resolved_as_closed(&self) -> bool {
        self.resolution.as_ref().is_some_and(|resolution| resolution.is_closed)
    }

    /// Returns the presence of the order after a report of its venue.
    pub(super) fn presence_after(&self, fact: &Fact) -> Presence {
        match fact {
            Fact::Forgotten if self.venue.is_alive() && !self.is_closed_by_venue() => Presence::Forgotten,
            Fact::Acknowledged | Fact::Status { .. } | Fact::Cancel { outcome: CancelOutcome::Done, .. } => {
                Presence::AsReported
            }
            // A venue can list the trades of an order that it has forgotten, but not of one that it never had.
            Fact::Trades(_) if !self.venue.is_alive() => Presence::AsReported,
            _ => self.presence,
        }
    }

    /// Follows a report of the venue. Returns whether the presence has changed.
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
