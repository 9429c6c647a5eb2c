//! Sets the expiry of a key, for every command that writes or renews one. A TTL out of range is refused.

use super::{Change, Entry};
use crate::limits::TTL_MS_MAX;
use crate::{Expiry, LogTime, Refusal, Token, level};

impl Entry {
    /// Returns the entry with a new expiry, under the revision of `change`.
    pub(super) fn with_expiry(self, change: Change, expiry: Expiry) -> Result<Self, Refusal> {
        let was_blocked = self.is_blocked(change.epoch);
        let (expires_at, ttl_ms) = resolve_expiry(expiry, change.now, &self)?;
        let mut entry = Self { expires_at, ttl_ms, revision: change.serial, ..self };

        // A key without an expiry passes a recovery unblocked. With its old token, its first expiry would
        // block it, however long ago the recovery was.
        if change.level >= level::BLOCKED_KEYS_STAY && !was_blocked && entry.is_blocked(change.epoch) {
            entry.token = Token::new(change.epoch, change.serial);
        }
        Ok(entry)
    }
}

/// Returns the new expiry and TTL of `entry`.
fn resolve_expiry(
    expiry: Expiry,
    now: LogTime,
    entry: &Entry,
) -> Result<(Option<LogTime>, Option<u64>), Refusal> {
    let ms = match expiry {
        Expiry::Keep => return Ok((entry.expires_at, entry.ttl_ms)),
        Expiry::Never => return Ok((None, None)),
        // `apply` has no wall clock: the leader must have converted the time to a TTL.
        Expiry::AtWallMs(_) => return Err(Refusal::WallClock),
        Expiry::InMs(ms) => ms,
        Expiry::LaterByMs(ms) => {
            let left = entry.expires_at.map_or(0, |end| end.remaining_ms(now));
            ms.checked_add_unsigned(left).ok_or(Refusal::InvalidTtl)?
        }
    };
    if ms > TTL_MS_MAX {
        return Err(Refusal::InvalidTtl);
    }

    // A negative TTL expires now.
    match u64::try_from(ms) {
        Ok(ms) => Ok((Some(now.plus_ms(ms)), Some(ms))),
        Err(_) => Ok((Some(now), None)),
    }
}
