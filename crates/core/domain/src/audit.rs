//! The audit record: who changed what, and why. Commands of operators carry one, and the audit history keeps
//! it.
//!
//! The leader writes records as well, for example when it opens a circuit breaker. A command whose record has
//! a text that is too long is refused. `State::apply` checks each record and adds it to the history.

use crate::Refusal;
use crate::limits::TEXT_BYTES_MAX;

/// Audit record: who did what, and why. Its wall time decides nothing, except that the record of a new
/// configuration dates the trading day.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Audit {
    pub wall_ms: i64,
    pub actor: String,
    pub action: String,
    pub subject: String,
    pub reason: String,
}

impl Audit {
    /// Refuses texts that exceed [`TEXT_BYTES_MAX`].
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        let texts = [&self.actor, &self.action, &self.subject, &self.reason];
        if texts.iter().all(|text| text.len() <= TEXT_BYTES_MAX) { Ok(()) } else { Err(Refusal::TooLarge) }
    }

    /// Returns the total length of the texts.
    pub fn bytes(&self) -> usize {
        self.actor.len() + self.action.len() + self.subject.len() + self.reason.len()
    }
}

/// Returns at most the first `bytes_max` bytes of a text, cut between two characters.
pub(crate) fn truncated(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}
