//! The history of one named lease: its last holders, and why each has lost it.
//!
//! Invariant: the grants are in the order of the log, and only the last one can lack its end.

use std::collections::VecDeque;

use crate::digest::Hasher;
use crate::keyspace::Entry;
use crate::limits::{GRANT_HOLDER_BYTES_MAX, GRANTS_PER_LEASE_MAX};
use crate::reliability::spans::Span;
use crate::{LogTime, Token, Value};

/// Beginning of the name of a holder that only runs an operator's command, and is no bot.
pub const BY_HAND_HOLDER: &str = "by-hand:";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    /// The records are complete from here on.
    pub since: Moment,
    pub grants: VecDeque<Grant>,
    /// The number of grants since the lease was named, with the dropped ones.
    pub grant_count: u64,
}

/// The time for which one holder had the lease under one token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The first [`GRANT_HOLDER_BYTES_MAX`] of the holder.
    pub holder: String,
    pub token: Token,
    pub from: Moment,
    /// Both are `None` while the grant lasts.
    pub to: Option<Moment>,
    pub end: Option<End>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    pub at: LogTime,
    /// Milliseconds since 1970 by the leader's clock. `None` until a new leader has recorded its clock.
    pub wall_ms: Option<i64>,
}

/// The reason why a holder has lost the lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The holder has released it, or a client has deleted the key.
    Released = 0,
    /// The holder has released it after a failure of its program.
    Failed = 1,
    Expired = 2,
    /// A client has written another holder into the key, or the holder has taken over its own lease.
    Replaced = 3,
    /// A restore or a recovery has blocked it.
    Recovery = 4,
}

impl End {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Released => "released",
            Self::Failed => "failed",
            Self::Expired => "expired",
            Self::Replaced => "replaced",
            Self::Recovery => "recovery",
        }
    }
}

impl History {
    pub(crate) fn begin(since: Moment) -> Self {
        Self { since, grants: VecDeque::new(), grant_count: 0 }
    }

    /// Returns the grant of the present holder.
    pub fn present(&self) -> Option<&Grant> {
        self.grants.back().filter(|grant| grant.end.is_none())
    }

    /// Returns the grants without those for orders by hand, the oldest first.
    pub(crate) fn of_bots(&self) -> impl DoubleEndedIterator<Item = &Grant> {
        self.grants.iter().filter(|grant| !grant.holder.starts_with(BY_HAND_HOLDER))
    }

    /// Returns whether a bot has held the lease, as far as the history goes back.
    pub fn has_had_bot(&self) -> bool {
        self.of_bots().next().is_some()
    }

    /// Returns the time since which the lease has no holder; `None` while it has one.
    pub fn free_since(&self) -> Option<LogTime> {
        self.grants.back().map_or(Some(self.since), |last| last.to).map(|moment| moment.at)
    }

    /// Returns the wall times without a holder, the oldest first. The last one can last until `now_ms`.
    pub fn vacancies(&self, now_ms: i64) -> Vec<Span> {
        let wall_ms = |moment: Option<Moment>| moment.and_then(|moment| moment.wall_ms).unwrap_or(now_ms);

        let mut vacancies = Vec::new();
        let mut free_ms = wall_ms(Some(self.since));
        for grant in &self.grants {
            vacancies.push(free_ms..wall_ms(Some(grant.from)));
            free_ms = wall_ms(grant.to);
        }
        vacancies.push(free_ms..now_ms);

        vacancies.retain(|span| !span.is_empty());
        vacancies
    }

    /// Returns whether the last record agrees with the key. `entry` is `None` if nobody holds it.
    pub(crate) fn is_current(&self, entry: Option<&Entry>) -> bool {
        match (self.present(), entry) {
            (None, None) => true,
            (Some(grant), Some(Entry { value: Value::String(_), token, .. })) => grant.token == *token,
            // A reentrant lock counts in its hash, and each change of that is a new token.
            (Some(grant), Some(entry)) => grant.holder == holder_of(entry),
            (None, Some(_)) | (Some(_), None) => false,
        }
    }

    /// Ends the present grant, and returns it.
    pub(crate) fn end_grant(&mut self, to: Moment, end: End) -> Option<&Grant> {
        let grant = self.grants.back_mut().filter(|grant| grant.end.is_none())?;
        (grant.to, grant.end) = (Some(to), Some(end));
        Some(grant)
    }

    /// Records the holder of a key, and returns its grant. The earlier one must have ended.
    pub(crate) fn begin_grant(&mut self, from: Moment, entry: &Entry) -> &Grant {
        if self.grants.len() >= GRANTS_PER_LEASE_MAX {
            self.drop_oldest();
        }

        self.grant_count += 1;
        self.grants.push_back(Grant {
            holder: holder_of(entry),
            token: entry.token,
            from,
            to: None,
            end: None,
        });
        &self.grants[self.grants.len() - 1]
    }

    pub(super) fn drop_oldest(&mut self) {
        if let Some(to) = self.grants.front().and_then(|oldest| oldest.to) {
            self.grants.pop_front();
            self.since = to;
        }
    }

    /// Returns whether a record waits for the clock of a new leader.
    pub(crate) fn is_undated(&self) -> bool {
        let of_grants = self.grants.iter().flat_map(|grant| [Some(grant.from), grant.to]).flatten();
        of_grants.chain([self.since]).any(|moment| moment.wall_ms.is_none())
    }

    /// Gives those records their wall time.
    pub(crate) fn date(&mut self, wall_ms_at: impl Fn(LogTime) -> i64) {
        let of_grants = self.grants.iter_mut().flat_map(|grant| [Some(&mut grant.from), grant.to.as_mut()]);
        for Moment { at, wall_ms } in of_grants.flatten().chain([&mut self.since]) {
            wall_ms.get_or_insert_with(|| wall_ms_at(*at));
        }
    }

    pub(super) fn feed(&self, hasher: &mut Hasher) {
        let Self { since, grants, grant_count } = self;
        since.feed(hasher.u64(*grant_count).u64(grants.len() as u64));

        for Grant { holder, token, from, to, end } in grants {
            from.feed(hasher.bytes(holder.as_bytes()).u64(token.as_u64()));
            hasher.option(end.map(|end| end as u64));
            if let Some(to) = to {
                to.feed(hasher.bytes(b"to"));
            }
        }
    }
}

impl Moment {
    fn feed(self, hasher: &mut Hasher) {
        hasher.u64(self.at.as_ns()).option(self.wall_ms.map(i64::cast_unsigned));
    }
}

/// Returns the holder of a key as text. Libraries that build a lock from a hash name the holder in a field.
pub(crate) fn holder_of(entry: &Entry) -> String {
    let mut holder = match &entry.value {
        Value::String(value) => String::from_utf8_lossy(value).into_owned(),
        Value::Hash(fields) => {
            Vec::from_iter(fields.iter().map(|(name, _)| String::from_utf8_lossy(name))).join(" ")
        }
        Value::List(_) | Value::Set(_) | Value::SortedSet(_) => String::new(),
    };
    holder.truncate(holder.floor_char_boundary(GRANT_HOLDER_BYTES_MAX));
    holder
}
