//! History of a run: every call of the clients and its answer, as the client saw it. Clients record it,
//! checkers judge it; nothing here knows how a cluster works.
//!
//! Leases and keys are two views of the same data: a lease is a string key with an owner value, a token and
//! an expiry. So the calls of both protocols are in one list, and both may touch the same key.

use std::collections::BTreeMap;
use std::fmt;

/// Recorded operations, in any order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    pub operations: Vec<Operation>,
}

/// Call of one client on one key. Times are nanoseconds of real time, on one clock for all clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    pub client: u32,
    /// Node that received the call.
    pub node: u64,
    pub key: String,
    pub call: Call,
    /// Time before the first byte was sent; for a call that was repeated under the same id, that of the first
    /// attempt.
    pub invoked_ns: u64,
    pub outcome: Outcome,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Call {
    /// `SET`. Without `ttl_ms` and `keep` the key never expires; `keep` is `KEEPTTL`.
    Set {
        value: String,
        condition: Condition,
        ttl_ms: Option<u64>,
        keep: bool,
    },
    /// `GET`
    Get,
    /// `DEL`
    Delete,
    /// `INCR`
    Increment,
    /// Lock script that deletes a key if it has this value.
    CompareAndDelete {
        value: String,
    },
    /// Lock script that sets a new expiry if the key has this value.
    CompareAndExpire {
        value: String,
        ttl_ms: u64,
    },
    /// `PTTL`
    TimeLeft,
    Acquire {
        holder: String,
        ttl_ms: u64,
        take_over: bool,
    },
    Renew {
        holder: String,
        token: u64,
        ttl_ms: Option<u64>,
    },
    Release {
        holder: String,
        token: u64,
    },
    /// `Get` of the lease service.
    Inspect,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    Always,
    /// `NX`
    IfAbsent,
    /// `XX`
    IfPresent,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Executed, with this answer.
    Returned {
        at_ns: u64,
        reply: Reply,
        /// Serial: for a write its place in the order of all commands, for a read that of the last command it
        /// saw. Only the lease service returns it, and not with an error.
        serial: Option<u64>,
        /// Log index: for a write that of its entry, for a read the index up to which the state was at least
        /// applied.
        index: Option<u64>,
        /// Whether the command had already run under the same id. The serial is that of the first execution,
        /// but the lease is shown as it is now.
        repeated: bool,
    },
    /// Certainly not executed, neither before this answer nor later.
    Refused { at_ns: u64 },
    /// Possibly executed, now or later.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// Answer to `Set`: whether the condition held.
    Written(bool),
    /// Answer to `Get`.
    Value(Option<String>),
    /// Answer to `Delete` and `CompareAndDelete`: whether a key was removed.
    Removed(bool),
    /// Answer to `Increment`.
    Integer(i64),
    /// Answer to `CompareAndExpire`.
    Changed(bool),
    /// Answer to `TimeLeft`.
    TimeLeft(TimeLeft),
    Acquired(Lease),
    /// Refusal of `Acquire`, with the present lease.
    NotAcquired(Option<Lease>),
    Renewed(Lease),
    Released,
    /// Refusal of `Renew` and `Release`.
    NotHeld(NotHeld),
    /// Answer to `Inspect`.
    Inspected(Option<Lease>),
    /// The request is impossible in the present state (`INCR` of a text, a TTL of 0): nothing changed.
    Failed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeLeft {
    /// -2
    Absent,
    /// -1
    Endless,
    Ms(u64),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lease {
    pub holder: String,
    pub token: u64,
    /// TTL of the last grant or renewal.
    pub ttl_ms: Option<u64>,
    pub remaining_ms: Option<u64>,
}

/// Reason why a renewal or a release was refused, by the state at the time of the answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotHeld {
    /// The lease is free.
    Expired,
    /// The same holder has the lease under another token.
    Fenced,
    NotHolder,
}

/// Number of lower bits of a token that hold the serial of its grant; the upper bits are an epoch.
const TOKEN_SERIAL_BITS: u32 = 44;

/// Returns the serial that a token contains.
pub fn serial_of_token(token: u64) -> u64 {
    token & ((1 << TOKEN_SERIAL_BITS) - 1)
}

impl History {
    /// Returns the operations of each key, by their indices in the history.
    pub fn by_key(&self) -> BTreeMap<&str, Vec<usize>> {
        let mut keys: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (index, operation) in self.operations.iter().enumerate() {
            keys.entry(&operation.key).or_default().push(index);
        }
        keys
    }
}

impl Operation {
    pub fn reply(&self) -> Option<&Reply> {
        match &self.outcome {
            Outcome::Returned { reply, .. } => Some(reply),
            Outcome::Refused { .. } | Outcome::Unknown => None,
        }
    }

    /// Returns the time of the answer; `None` if the operation was refused or has an unknown outcome.
    pub fn returned_ns(&self) -> Option<u64> {
        match self.outcome {
            Outcome::Returned { at_ns, .. } => Some(at_ns),
            Outcome::Refused { .. } | Outcome::Unknown => None,
        }
    }

    pub fn serial(&self) -> Option<u64> {
        match self.outcome {
            Outcome::Returned { serial, .. } => serial,
            Outcome::Refused { .. } | Outcome::Unknown => None,
        }
    }

    /// Returns the token and its holder, if the answer shows that the holder has the lease or had it until
    /// then.
    pub fn token_shown(&self) -> Option<(u64, &str)> {
        match (&self.call, self.reply()?) {
            (Call::Release { holder, token }, Reply::Released) => Some((*token, holder)),
            (_, reply) => reply.lease().map(|lease| (lease.token, lease.holder.as_str())),
        }
    }

    /// Whether this operation returned before `other` began.
    pub fn precedes(&self, other: &Self) -> bool {
        self.returned_ns().is_some_and(|at_ns| at_ns < other.invoked_ns)
    }

    /// Whether the operation may have changed its key: it is a write, and no answer rules out its effect.
    pub fn may_have_changed(&self) -> bool {
        match &self.outcome {
            Outcome::Refused { .. } => false,
            Outcome::Unknown => !self.call.is_read(),
            // The answer to a repeated command shows the present state, not its effect.
            Outcome::Returned { repeated: true, .. } => !self.call.is_read(),
            Outcome::Returned { reply, .. } => !reply.denies(&self.call),
        }
    }
}

impl Call {
    pub fn is_read(&self) -> bool {
        matches!(self, Self::Get | Self::TimeLeft | Self::Inspect)
    }

    /// Whether the call belongs to the lease service.
    pub fn is_of_leases(&self) -> bool {
        matches!(self, Self::Acquire { .. } | Self::Renew { .. } | Self::Release { .. } | Self::Inspect)
    }
}

impl Reply {
    /// Whether this answer to `call` means that nothing was changed.
    pub fn denies(&self, call: &Call) -> bool {
        let is_negative = matches!(
            self,
            Self::Written(false)
                | Self::Removed(false)
                | Self::Changed(false)
                | Self::NotAcquired(_)
                | Self::NotHeld(_)
                | Self::Failed
        );
        is_negative || call.is_read()
    }

    /// Returns the lease that the answer shows.
    pub fn lease(&self) -> Option<&Lease> {
        match self {
            Self::Acquired(lease) | Self::Renewed(lease) => Some(lease),
            Self::NotAcquired(lease) | Self::Inspected(lease) => lease.as_ref(),
            _ => None,
        }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Set { value, condition, ttl_ms, keep } => {
                write!(f, "set {value}")?;
                f.write_str(match condition {
                    Condition::Always => "",
                    Condition::IfAbsent => " if absent",
                    Condition::IfPresent => " if present",
                })?;
                ttl_ms.map_or(Ok(()), |ttl_ms| write!(f, " for {ttl_ms} ms"))?;
                f.write_str(if *keep { " keeping its end" } else { "" })
            }
            Self::Get => f.write_str("get"),
            Self::Delete => f.write_str("delete"),
            Self::Increment => f.write_str("increment"),
            Self::CompareAndDelete { value } => write!(f, "delete if {value}"),
            Self::CompareAndExpire { value, ttl_ms } => write!(f, "expire in {ttl_ms} ms if {value}"),
            Self::TimeLeft => f.write_str("time left"),
            Self::Acquire { holder, ttl_ms, take_over } => {
                let verb = if *take_over { "take over" } else { "acquire" };
                write!(f, "{verb} for {holder}, {ttl_ms} ms")
            }
            Self::Renew { holder, token, ttl_ms } => {
                write!(f, "renew for {holder}, token {token}")?;
                ttl_ms.map_or(Ok(()), |ttl_ms| write!(f, ", {ttl_ms} ms"))
            }
            Self::Release { holder, token } => write!(f, "release by {holder}, token {token}"),
            Self::Inspect => f.write_str("inspect"),
        }
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Written(true) => f.write_str("written"),
            Self::Written(false) => f.write_str("not written"),
            Self::Value(Some(value)) => f.write_str(value),
            Self::Value(None) => f.write_str("absent"),
            Self::Removed(true) => f.write_str("removed"),
            Self::Removed(false) => f.write_str("not removed"),
            Self::Integer(integer) => integer.fmt(f),
            Self::Changed(true) => f.write_str("changed"),
            Self::Changed(false) => f.write_str("not changed"),
            Self::TimeLeft(TimeLeft::Absent) => f.write_str("absent"),
            Self::TimeLeft(TimeLeft::Endless) => f.write_str("endless"),
            Self::TimeLeft(TimeLeft::Ms(ms)) => write!(f, "{ms} ms left"),
            Self::Acquired(lease) => write!(f, "acquired: {lease}"),
            Self::NotAcquired(Some(lease)) => write!(f, "not acquired: {lease}"),
            Self::NotAcquired(None) => f.write_str("not acquired: free"),
            Self::Renewed(lease) => write!(f, "renewed: {lease}"),
            Self::Released => f.write_str("released"),
            Self::NotHeld(NotHeld::Expired) => f.write_str("not held: free"),
            Self::NotHeld(NotHeld::Fenced) => f.write_str("not held: fenced"),
            Self::NotHeld(NotHeld::NotHolder) => f.write_str("not held: another has it"),
            Self::Inspected(Some(lease)) => lease.fmt(f),
            Self::Inspected(None) => f.write_str("free"),
            Self::Failed => f.write_str("failed"),
        }
    }
}

impl fmt::Display for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, token {}", self.holder, self.token)?;
        match (self.remaining_ms, self.ttl_ms) {
            (Some(remaining_ms), Some(ttl_ms)) => write!(f, ", {remaining_ms} of {ttl_ms} ms"),
            (None, None) => f.write_str(", endless"),
            (remaining_ms, ttl_ms) => write!(f, ", {remaining_ms:?} of {ttl_ms:?} ms"),
        }
    }
}
