//! The leader's answer to a submission: a group of commands that it is asked to propose together.
//!
//! A verdict must never say "not executed" of commands that may be in the log. In doubt it is
//! [`Verdict::Unknown`].

use domain::{NodeId, Outcome};

/// Result of a submission at this node.
#[derive(Debug)]
pub(crate) enum Verdict {
    /// One outcome for each command, in order.
    Outcomes(Vec<Outcome>),
    /// Certainly not executed: this node does not lead, cannot be reached, or holds the commands back for
    /// now. The sender retries. Names the leader if it is known.
    NotLeader(Option<NodeId>),
    /// Certainly not executed: the leader has reached a limit.
    Overloaded(OverloadReason),
    /// Certainly not executed: this node's state is in doubt.
    OutOfService,
    /// Proposed, but the outcome is unknown.
    Unknown,
}

/// The limit that a leader has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OverloadReason {
    /// Submissions in the queue, or their bytes.
    Waiting,
    /// Deduplication entries: without one, a command could run twice.
    Outcomes,
}

impl OverloadReason {
    /// Returns the text that the client gets with the refusal.
    pub(crate) fn message(self) -> &'static str {
        match self {
            Self::Waiting => "too many submissions queued at the leader",
            Self::Outcomes => "too many outcomes kept for deduplication",
        }
    }
}
