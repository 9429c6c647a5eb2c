//! Model of leases and keys: the state of one key after each operation. It is written apart from `domain`, so
//! that a mistake there is not repeated here.
//!
//! Clients cannot see log time. So the model lets a key with a TTL expire at any moment that real time
//! allows. The earliest is the call that set the TTL, plus the TTL less the drift of clocks: 1000 ms set at 0
//! ms cannot expire before 999 ms. There is no latest, because a failover prolongs the TTL.
//!
//! The token of a key is unknown (*untold*) until an answer shows it. It must be greater than all tokens
//! shown before, and the first answer fixes it.

use std::fmt;
use std::sync::Arc;

use super::history::{Call, Condition, Lease, NotHeld, Reply, TimeLeft};

/// Maximum drift of a node's stopwatch against real time, in parts per million, as the promise of leases
/// allows it.
pub const DRIFT_PER_MILLION: u64 = 1_000;

const MILLION: u64 = 1_000_000;
const NS_PER_MS: u64 = 1_000_000;

/// Returns the earliest real time at which a TTL can expire that a call invoked at `invoked_ns` has set.
pub fn earliest_end_ns(invoked_ns: u64, ttl_ms: u64) -> u64 {
    let ttl_ns = u128::from(ttl_ms) * u128::from(NS_PER_MS);
    // The fastest clock that is allowed counts the TTL down in this much real time.
    let least_ns = ttl_ns * u128::from(MILLION - DRIFT_PER_MILLION) / u128::from(MILLION);
    invoked_ns.saturating_add(u64::try_from(least_ns).unwrap_or(u64::MAX))
}

/// State of one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct State {
    entry: Option<Entry>,
    /// Greatest token shown so far; the next one is greater.
    token_last: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    value: Arc<str>,
    /// Token; `None` if no answer has shown it yet.
    token: Option<u64>,
    ttl: Option<Ttl>,
}

/// Last TTL of the key, and the time of the call that set it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Ttl {
    ttl_ms: u64,
    invoked_ns: u64,
}

/// The part of a call's answer that the history shows.
#[derive(Clone, Copy, Debug)]
pub enum KnownAnswer<'a> {
    /// Any answer is possible.
    Nothing,
    /// The lease was granted or renewed under this token.
    Granted { token: u64 },
    /// Answer of this execution, returned at that time.
    Answered { reply: &'a Reply, at_ns: u64 },
    /// State at the time of the answer to a repeated call.
    Looked { reply: &'a Reply, at_ns: u64 },
}

/// Answer of the model.
enum Answer {
    Exactly(Reply),
    /// A reply that shows the key as it is after the call. The model cannot predict its token and its
    /// remaining time, so it only checks that they are possible.
    Shows(Shape),
}

/// Variant of [`Reply`] that is expected.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Shape {
    TimeLeft,
    Acquired,
    NotAcquired,
    Renewed,
    Inspected,
}

impl State {
    /// Returns the state after `call`, or `None` if this state does not allow the answer.
    pub fn step(&self, call: &Call, invoked_ns: u64, known: KnownAnswer<'_>) -> Option<Self> {
        // The answer to a repeated call only reads the lease. Its execution is a step of its own.
        if let KnownAnswer::Looked { reply, at_ns } = known {
            let answer = match reply {
                Reply::Acquired(_) => Answer::Shows(Shape::Acquired),
                Reply::NotAcquired(_) => Answer::Shows(Shape::NotAcquired),
                Reply::Renewed(_) => Answer::Shows(Shape::Renewed),
                _ => Answer::Exactly(Reply::NotHeld(self.not_held(call)?)),
            };
            let mut after = self.clone();
            return after.admits(&answer, reply, at_ns).then_some(after);
        }

        // Any other call runs in the model, and the model's answer must agree with what the client saw.
        let (mut after, answer) = self.with_proven_token(call, known).run(call, invoked_ns);
        let admitted = match known {
            KnownAnswer::Nothing | KnownAnswer::Looked { .. } => true,
            KnownAnswer::Granted { token } => {
                matches!(answer, Answer::Shows(Shape::Acquired | Shape::Renewed)) && after.learn(token)
            }
            KnownAnswer::Answered { reply, at_ns } => after.admits(&answer, reply, at_ns),
        };
        admitted.then_some(after)
    }

    /// Returns the earliest real time at which the key may expire.
    pub fn earliest_end_ns(&self) -> Option<u64> {
        let ttl = self.entry.as_ref()?.ttl?;
        Some(earliest_end_ns(ttl.invoked_ns, ttl.ttl_ms))
    }

    /// Returns the state after the key expired or was removed.
    #[must_use]
    pub fn ended(&self) -> Self {
        Self { entry: None, token_last: self.token_last }
    }

    /// Whether the key exists and no answer has shown its token.
    pub fn is_untold(&self) -> bool {
        self.entry.as_ref().is_some_and(|entry| entry.token.is_none())
    }

    /// Whether the token of `call` can never be the key's again.
    pub fn is_past(&self, call: &Call) -> bool {
        let (Call::Renew { token, .. } | Call::Release { token, .. }) = call else { return false };
        let own = self.entry.as_ref().and_then(|entry| entry.token);
        *token <= self.token_last && own != Some(*token)
    }

    /// Records the token of the key. Returns `false` if the key cannot have it.
    pub fn learn(&mut self, token: u64) -> bool {
        let Some(entry) = &mut self.entry else { return false };
        match entry.token {
            // Once known, it never changes. A new one must be greater than every earlier token of the key.
            Some(own) => own == token,
            None if token > self.token_last => {
                entry.token = Some(token);
                self.token_last = token;
                true
            }
            None => false,
        }
    }

    /// Returns the state with the token that a successful renewal or release proves.
    fn with_proven_token(&self, call: &Call, known: KnownAnswer<'_>) -> Self {
        let mut state = self.clone();
        let succeeded = match known {
            KnownAnswer::Granted { .. } => true,
            KnownAnswer::Answered { reply, .. } => matches!(reply, Reply::Renewed(_) | Reply::Released),
            KnownAnswer::Nothing | KnownAnswer::Looked { .. } => false,
        };
        if let Call::Renew { token, .. } | Call::Release { token, .. } = call
            && succeeded
            && self.is_untold()
        {
            state.learn(*token);
        }
        state
    }

    /// Executes a call. Returns the next state, and the answer that the cluster must give.
    fn run(&self, call: &Call, invoked_ns: u64) -> (Self, Answer) {
        let ttl = |ttl_ms| Ttl { ttl_ms, invoked_ns };
        match call {
            Call::Set { value, condition, ttl_ms, keep } => {
                let condition_holds = match condition {
                    Condition::Always => true,
                    Condition::IfAbsent => self.entry.is_none(),
                    Condition::IfPresent => self.entry.is_some(),
                };
                if !condition_holds {
                    return self.unchanged(Reply::Written(false));
                }

                let kept_ttl = self.entry.as_ref().and_then(|entry| entry.ttl).filter(|_| *keep);
                let after = self.written(value, ttl_ms.map(ttl).or(kept_ttl));
                (after, Answer::Exactly(Reply::Written(true)))
            }
            Call::Get => {
                self.unchanged(Reply::Value(self.entry.as_ref().map(|entry| entry.value.to_string())))
            }
            Call::Delete => (self.ended(), Answer::Exactly(Reply::Removed(self.entry.is_some()))),
            Call::Increment => self.incremented(),
            Call::CompareAndDelete { value } => match self.with_value(value) {
                Some(_) => (self.ended(), Answer::Exactly(Reply::Removed(true))),
                None => self.unchanged(Reply::Removed(false)),
            },
            Call::CompareAndExpire { value, ttl_ms } => match self.with_value(value) {
                None => self.unchanged(Reply::Changed(false)),
                // As in Redis, a TTL of 0 removes the key at once.
                Some(_) if *ttl_ms == 0 => (self.ended(), Answer::Exactly(Reply::Changed(true))),
                Some(entry) => {
                    let entry = Entry { ttl: Some(ttl(*ttl_ms)), ..entry.clone() };
                    (self.with(entry), Answer::Exactly(Reply::Changed(true)))
                }
            },
            Call::TimeLeft => (self.clone(), Answer::Shows(Shape::TimeLeft)),
            Call::Acquire { ttl_ms: 0, .. } => self.unchanged(Reply::Failed),
            Call::Acquire { holder, ttl_ms, take_over } => {
                let is_own_take_over = *take_over && self.with_value(holder).is_some();
                if self.entry.is_some() && !is_own_take_over {
                    return (self.clone(), Answer::Shows(Shape::NotAcquired));
                }

                // The old entry is removed first: every grant has a new token, also for the same holder.
                let after = self.ended().written(holder, Some(ttl(*ttl_ms)));
                (after, Answer::Shows(Shape::Acquired))
            }
            Call::Renew { ttl_ms, .. } => match (self.not_held(call), ttl_ms, &self.entry) {
                (None, Some(0), _) => self.unchanged(Reply::Failed),
                (None, _, Some(entry)) => {
                    // A renewal without a TTL repeats the last one.
                    let ttl_ms = ttl_ms.or(entry.ttl.map(|ttl| ttl.ttl_ms));
                    let entry = Entry { ttl: ttl_ms.map(ttl), ..entry.clone() };
                    (self.with(entry), Answer::Shows(Shape::Renewed))
                }
                // `not_held` has a reason whenever the key is absent, so the default is never used.
                (reason, ..) => self.unchanged(Reply::NotHeld(reason.unwrap_or(NotHeld::Expired))),
            },
            Call::Release { .. } => match self.not_held(call) {
                None => (self.ended(), Answer::Exactly(Reply::Released)),
                Some(reason) => self.unchanged(Reply::NotHeld(reason)),
            },
            Call::Inspect => (self.clone(), Answer::Shows(Shape::Inspected)),
        }
    }

    fn unchanged(&self, reply: Reply) -> (Self, Answer) {
        (self.clone(), Answer::Exactly(reply))
    }

    fn with(&self, entry: Entry) -> Self {
        Self { entry: Some(entry), token_last: self.token_last }
    }

    /// Returns the entry if the key exists and has this value.
    fn with_value(&self, value: &str) -> Option<&Entry> {
        self.entry.as_ref().filter(|entry| *entry.value == *value)
    }

    /// Returns the state after a write. The same value keeps its token.
    fn written(&self, value: &str, ttl: Option<Ttl>) -> Self {
        let entry = match self.with_value(value) {
            Some(entry) => Entry { ttl, ..entry.clone() },
            None => Entry { value: value.into(), token: None, ttl },
        };
        self.with(entry)
    }

    /// Returns the state after an increment. An absent key counts as 0; an existing one must be a decimal
    /// integer and keeps its TTL.
    fn incremented(&self) -> (Self, Answer) {
        let present = match &self.entry {
            None => Some(0),
            // As in Redis, only the canonical form counts: `+1` and `01` are no integers.
            Some(entry) => entry.value.parse::<i64>().ok().filter(|n| n.to_string() == *entry.value),
        };
        let Some(sum) = present.and_then(|present| present.checked_add(1)) else {
            return self.unchanged(Reply::Failed);
        };
        let ttl = self.entry.as_ref().and_then(|entry| entry.ttl);
        (self.written(&sum.to_string(), ttl), Answer::Exactly(Reply::Integer(sum)))
    }

    /// Returns the reason why a renewal or a release is refused; `None` if it is allowed.
    fn not_held(&self, call: &Call) -> Option<NotHeld> {
        let (Call::Renew { holder, token, .. } | Call::Release { holder, token }) = call else {
            return None;
        };
        match &self.entry {
            None => Some(NotHeld::Expired),
            Some(entry) if *entry.value != **holder => Some(NotHeld::NotHolder),
            Some(entry) if entry.token != Some(*token) => Some(NotHeld::Fenced),
            Some(_) => None,
        }
    }

    /// Whether `reply` matches this answer. Records a token that it shows for the first time.
    fn admits(&mut self, answer: &Answer, reply: &Reply, at_ns: u64) -> bool {
        let shape = match answer {
            Answer::Exactly(own) => return own == reply,
            Answer::Shows(shape) => *shape,
        };
        match (shape, reply) {
            (Shape::TimeLeft, Reply::TimeLeft(left)) => match (left, &self.entry) {
                (TimeLeft::Absent, entry) => entry.is_none(),
                (TimeLeft::Endless, entry) => entry.as_ref().is_some_and(|entry| entry.ttl.is_none()),
                (TimeLeft::Ms(ms), entry) => {
                    let ttl = entry.as_ref().and_then(|entry| entry.ttl);
                    ttl.is_some_and(|ttl| ttl.allows_remaining(*ms, at_ns))
                }
            },
            (Shape::Acquired, Reply::Acquired(lease)) | (Shape::Renewed, Reply::Renewed(lease)) => {
                self.matches_lease(Some(lease), at_ns)
            }
            (Shape::NotAcquired, Reply::NotAcquired(lease)) | (Shape::Inspected, Reply::Inspected(lease)) => {
                self.matches_lease(lease.as_ref(), at_ns)
            }
            _ => false,
        }
    }

    /// Whether an answer that returned at `at_ns` may show the key as `lease`; `None` shows it as absent.
    /// Records a token that it shows for the first time.
    fn matches_lease(&mut self, lease: Option<&Lease>, at_ns: u64) -> bool {
        let (Some(entry), Some(lease)) = (&self.entry, lease) else {
            return self.entry.is_none() && lease.is_none();
        };

        let time_fits = match (entry.ttl, lease.remaining_ms) {
            (Some(ttl), Some(ms)) => ttl.allows_remaining(ms, at_ns),
            (None, None) => true,
            _ => false,
        };

        // The token comes last, so that it is recorded only if everything else matches.
        let ttl_ms = entry.ttl.map(|ttl| ttl.ttl_ms);
        *entry.value == *lease.holder && ttl_ms == lease.ttl_ms && time_fits && self.learn(lease.token)
    }
}

impl Ttl {
    /// Whether a read that returned at `at_ns` may have shown this remaining time: at most the TTL, at least
    /// what the fastest clock leaves, and at least 1 ms while the key exists.
    fn allows_remaining(self, remaining_ms: u64, at_ns: u64) -> bool {
        // At most this much time has passed since the TTL was set: in real time, and on the fastest clock.
        let real_ns = u128::from(at_ns.saturating_sub(self.invoked_ns));
        let log_ns = real_ns * u128::from(MILLION) / u128::from(MILLION - DRIFT_PER_MILLION);
        let elapsed_ms = u64::try_from(log_ns.div_ceil(u128::from(NS_PER_MS))).unwrap_or(u64::MAX);

        let least_ms = self.ttl_ms.saturating_sub(elapsed_ms).max(1);
        (least_ms..=self.ttl_ms).contains(&remaining_ms)
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(entry) = &self.entry else { return f.write_str("absent") };
        f.write_str(&entry.value)?;
        entry.token.map_or(Ok(()), |token| write!(f, ", token {token}"))?;
        entry.ttl.map_or(Ok(()), |ttl| write!(f, ", {} ms", ttl.ttl_ms))
    }
}
