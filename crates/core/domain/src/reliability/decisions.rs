//! The operators' decisions about what is reported: accepted absences of safeguards, and silences of
//! notifications.
//!
//! A *safeguard* does nothing for trading until the day on which it is needed, so its loss goes unnoticed
//! unless it is reported. No decision here changes what a command may do.

use std::collections::{BTreeMap, BTreeSet};

use super::jobs::JobKind;
use crate::digest::Hasher;
use crate::limits::{
    NAME_BYTES_MAX, NOTE_TEXT_BYTES_MAX, SILENCE_EARLY_MS_MAX, SILENCE_MS_MAX, SILENCES_MAX,
};
use crate::{Audit, Refusal};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Safeguard {
    Backups = 0,
    FailoverDrill = 1,
    RestoreDrill = 2,
    Permissions = 3,
    Alerts = 4,
}

impl Safeguard {
    pub const ALL: [Self; 5] =
        [Self::Backups, Self::FailoverDrill, Self::RestoreDrill, Self::Permissions, Self::Alerts];
}

impl From<JobKind> for Safeguard {
    fn from(kind: JobKind) -> Self {
        match kind {
            JobKind::Backup => Self::Backups,
            JobKind::FailoverDrill => Self::FailoverDrill,
            JobKind::RestoreDrill => Self::RestoreDrill,
        }
    }
}

/// One decision of an operator. Its time and its reason are those of its audit record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Accepts that a safeguard is missing, until it is there again.
    AcceptAbsence(Safeguard),
    /// Begins a silence, in place of an earlier one with the same scope.
    Silence { scope: SilenceScope, duration_ms: u64 },
    /// Ends the silence with exactly this scope.
    EndSilence(SilenceScope),
}

/// The problems that a silence mutes: those with this code that concern this node. `None` stands for any.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SilenceScope {
    pub code: Option<String>,
    /// The name of a member, so that the silence also covers the node that replaces it.
    pub node: Option<String>,
}

/// The period of a silence in milliseconds since 1970, and the beginning of its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Silence {
    pub since_ms: i64,
    pub until_ms: i64,
    pub reason: String,
}

/// The decisions that are in force. Empty below feature level 7.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decisions {
    /// The wall time at which permissions were switched off. `None` while they are enforced, and if they have
    /// never been.
    pub permissions_off_ms: Option<i64>,
    pub accepted_absences: BTreeSet<Safeguard>,
    /// At most [`SILENCES_MAX`]. Expired ones stay until the next decision.
    pub silences: BTreeMap<SilenceScope, Silence>,
}

impl Decision {
    /// Returns the length of its texts.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::AcceptAbsence(_) => 0,
            Self::Silence { scope, .. } | Self::EndSilence(scope) => scope.names().map(String::len).sum(),
        }
    }
}

impl SilenceScope {
    fn names(&self) -> impl Iterator<Item = &String> {
        self.code.iter().chain(&self.node)
    }
}

impl Silence {
    /// Whether it mutes at this wall time. One that was dated by a clock which was far ahead does not: it
    /// would last until the corrected clock has caught up.
    pub fn is_active(&self, wall_ms: i64) -> bool {
        (self.since_ms.saturating_sub(SILENCE_EARLY_MS_MAX)..self.until_ms).contains(&wall_ms)
    }
}

impl Decisions {
    /// Returns the silences that mute at this wall time.
    pub fn active_silences(&self, wall_ms: i64) -> impl Iterator<Item = (&SilenceScope, &Silence)> {
        self.silences.iter().filter(move |(_, silence)| silence.is_active(wall_ms))
    }

    /// Refuses a decision beyond the limits.
    pub(crate) fn check(&self, decision: &Decision, wall_ms: i64) -> Result<(), Refusal> {
        let Decision::Silence { scope, duration_ms } = decision else { return Ok(()) };
        if *duration_ms > SILENCE_MS_MAX || scope.names().any(|name| name.len() > NAME_BYTES_MAX) {
            return Err(Refusal::TooLarge);
        }

        let others = self.active_silences(wall_ms).filter(|(other, _)| *other != scope);
        if others.count() < SILENCES_MAX { Ok(()) } else { Err(Refusal::Full) }
    }

    /// Records a decision that has passed [`Self::check`]. Returns whether it has changed anything.
    pub(crate) fn record(&mut self, decision: Decision, audit: &Audit) -> bool {
        let Audit { wall_ms, reason, .. } = audit;
        self.silences.retain(|_, silence| silence.is_active(*wall_ms));

        match decision {
            Decision::AcceptAbsence(safeguard) => self.accepted_absences.insert(safeguard),
            Decision::Silence { scope, duration_ms } => {
                let silence = Silence {
                    since_ms: *wall_ms,
                    until_ms: wall_ms.saturating_add_unsigned(duration_ms),
                    reason: reason[..reason.floor_char_boundary(NOTE_TEXT_BYTES_MAX)].to_owned(),
                };
                self.silences.insert(scope, silence);
                true
            }
            Decision::EndSilence(scope) => self.silences.remove(&scope).is_some(),
        }
    }

    pub(super) fn feed(&self, hasher: &mut Hasher) {
        let Self { permissions_off_ms, accepted_absences, silences } = self;
        if let Some(off_ms) = permissions_off_ms {
            hasher.bytes(b"permissions off").i64(*off_ms);
        }
        for safeguard in accepted_absences {
            hasher.bytes(b"accepted absence").u64(*safeguard as u64);
        }
        for (scope, Silence { since_ms, until_ms, reason }) in silences {
            hasher.bytes(b"silence").u64(scope.code.is_some().into()).u64(scope.node.is_some().into());
            for name in scope.names() {
                hasher.bytes(name.as_bytes());
            }
            hasher.i64(*since_ms).i64(*until_ms).bytes(reason.as_bytes());
        }
    }
}
