//! Splits operations into parts for the checkers that search for an order of execution.
//!
//! Most operations are one part. The lease service answers a repeated command with the lease as it is now;
//! that makes two parts: the execution, of which at most the grant is known, and a later read of the lease. A
//! refused renewal does not show whether it ran before, so an execution may precede its read. A refused
//! operation has no part, and neither has a read without an answer.

use super::history::{Call, Operation, Outcome, Reply};
use super::model::{KnownAnswer, State};

/// One step of the model that an operation has caused, or may have caused.
#[derive(Debug)]
pub(crate) struct Part<'a> {
    /// Index of the operation in the history.
    pub(crate) operation: usize,
    pub(crate) call: &'a Call,
    pub(crate) known: KnownAnswer<'a>,
    pub(crate) invoked_ns: u64,
    /// Time of the answer; `None` if the part may take effect at any later time, or never.
    pub(crate) returned_ns: Option<u64>,
    /// Serial, its place in the order of all commands; unknown for a read.
    pub(crate) serial: Option<u64>,
    pub(crate) duty: Duty,
    /// Whether the part can never change its key; then it is executed as soon as it fits.
    pub(crate) is_read_only: bool,
    /// Execution part of the same operation. If that part must execute, it comes first.
    pub(crate) follows: Option<usize>,
}

/// Whether a valid order of execution must contain a part, or may leave it out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Duty {
    Must,
    May,
}

impl Part<'_> {
    /// Returns the state after this part; `None` if `state` does not allow its answer.
    pub(crate) fn step(&self, state: &State) -> Option<State> {
        state.step(self.call, self.invoked_ns, self.known)
    }

    pub(crate) fn is_required(&self) -> bool {
        self.duty == Duty::Must
    }
}

/// Returns the parts of these operations on one key, by the time of their calls.
pub(crate) fn parts<'a>(operations: &'a [Operation], indices: &[usize]) -> Vec<Part<'a>> {
    let mut indices = indices.to_vec();
    indices.sort_by_key(|index| operations[*index].invoked_ns);
    let mut parts = Vec::with_capacity(indices.len());
    for index in indices {
        add(&mut parts, index, &operations[index]);
    }
    parts
}

/// Appends the parts of the operation at `index` of the history: none, one or two.
fn add<'a>(parts: &mut Vec<Part<'a>>, index: usize, operation: &'a Operation) {
    let call = &operation.call;
    let part = |known, duty| Part {
        operation: index,
        call,
        known,
        invoked_ns: operation.invoked_ns,
        returned_ns: operation.returned_ns(),
        serial: operation.serial(),
        duty,
        is_read_only: false,
        follows: None,
    };

    // Without an answer, a write may have run or not, and a read shows nothing.
    let (reply, at_ns, repeated) = match &operation.outcome {
        Outcome::Refused { .. } => return,
        Outcome::Unknown if call.is_read() => return,
        Outcome::Unknown => return parts.push(part(KnownAnswer::Nothing, Duty::May)),
        Outcome::Returned { reply, at_ns, repeated, .. } => (reply, *at_ns, *repeated),
    };

    // The answer to a repeated command reveals little about its execution. Any other answer is one part.
    let (execution, duty) = match reply {
        Reply::Acquired(lease) | Reply::Renewed(lease) if repeated => {
            (KnownAnswer::Granted { token: lease.token }, Duty::Must)
        }
        Reply::NotAcquired(_) if repeated => (KnownAnswer::Nothing, Duty::Must),
        // A refusal has no serial, which an execution that must have happened would need.
        Reply::NotHeld(_) if repeated => (KnownAnswer::Nothing, Duty::May),
        _ => {
            let is_read_only = reply.denies(call);
            let answered = part(KnownAnswer::Answered { reply, at_ns }, Duty::Must);
            return parts.push(Part { is_read_only, ..answered });
        }
    };

    // A repeated command: its execution, and then the read of the lease that the answer shows.
    let execution_index = parts.len();
    parts.push(part(execution, duty));
    let read = part(KnownAnswer::Looked { reply, at_ns }, Duty::Must);
    parts.push(Part { is_read_only: true, serial: None, follows: Some(execution_index), ..read });
}
