//! The leader's answer to a submission of commands.

use domain::{NodeId, Outcome};

/// Result of a submission at this node.
#[derive(Debug)]
pub(crate) enum Verdict {
    /// One outcome for each command, in order.
    Outcomes(Vec<Outcome>),
    /// Certainly not executed: this node does not lead. Names the leader if it is known.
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
    pub(crate) fn what(self) -> &'static str {
        match self {
            Self::Waiting => "too many submissions queued at the leader",
            Self::Outcomes => "too many outcomes kept for deduplication",
        }
    }
}
