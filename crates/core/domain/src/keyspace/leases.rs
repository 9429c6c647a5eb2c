//! Acquires, renews and releases leases. A free lease can be acquired by anyone; only its holder can renew or
//! release it. Each grant has a new fencing token, greater than all earlier ones of the key. A request that
//! fails returns the present lease.
//!
//! A TTL out of range is refused, and so is a key with another type of value.

use crate::Key;
use crate::Lease;
use std::sync::Arc;

use planted::Bug;

use super::{Change, Entry, Keyspace};
use crate::limits::TTL_MS_MAX;
use crate::{Answer, Expiry, KeyEvent, LogTime, Refusal, Token};

impl Keyspace {
    /// Grants a free lease under a new token. With `take_over`, a holder also gets its own lease again, which
    /// fences its earlier process. Answers with the present lease, granted or not.
    pub(crate) fn acquire(
        &mut self,
        change: Change,
        key: Key,
        holder: Arc<[u8]>,
        ttl_ms: u64,
        take_over: bool,
    ) -> Result<Answer, Refusal> {
        // Check everything before removing the old lease.
        let ttl_ms = i64::try_from(ttl_ms).map_err(|_| Refusal::InvalidTtl)?;
        if !(1..=TTL_MS_MAX).contains(&ttl_ms) {
            return Err(Refusal::InvalidTtl);
        }

        if let Some(entry) = self.entries.get(&key) {
            let lease = entry.lease(change.now)?;
            if !take_over || lease.holder != holder || entry.is_blocked(change.epoch) {
                return Ok(Answer::Lease { granted: false, lease: Some(lease) });
            }

            // The same holder takes over its lease: without the old entry, the write below creates a new
            // token.
            let fenced = self.remove(change.serial, &key).expect("the lease was just read");
            assert!(fenced.token < Token::new(change.epoch, change.serial), "a token went back on {key:?}");

            // The lease keeps its place, also in a store that is above its limit.
            self.store(change, key.clone(), holder.into(), Expiry::InMs(ttl_ms), KeyEvent::Set)?;
        } else {
            self.write(change, key.clone(), holder.into(), Expiry::InMs(ttl_ms), KeyEvent::Set)?;
        }
        Ok(Answer::Lease { granted: true, lease: self.lease(&key, change.now)? })
    }

    /// Restarts the TTL of a lease for its holder, and keeps the token. Without `ttl_ms` it uses the last
    /// TTL. Any other caller gets the present lease, not granted.
    pub(crate) fn renew(
        &mut self,
        change: Change,
        key: Key,
        holder: &[u8],
        token: Option<Token>,
        ttl_ms: Option<u64>,
    ) -> Result<Answer, Refusal> {
        let Some(entry) = self.held(change, &key, holder, token)? else {
            return Ok(Answer::Lease { granted: false, lease: self.lease(&key, change.now)? });
        };

        let expiry = match ttl_ms.or(entry.ttl_ms) {
            Some(0) => return Err(Refusal::InvalidTtl),
            Some(ttl_ms) => Expiry::InMs(i64::try_from(ttl_ms).map_err(|_| Refusal::InvalidTtl)?),
            // A Redis client can set a lease without an expiry, which then has no TTL.
            None => Expiry::Keep,
        };
        let entry = Entry { is_acquired: change.acquires, ..entry.clone() }.with_expiry(change, expiry)?;
        let lease = entry.lease(change.now)?;

        // Only a planted bug, which the checkers must find, skips the write.
        if !planted::is_active(Bug::EndNotProlonged) {
            self.put_back(change, key, entry);
        }
        Ok(Answer::Lease { granted: true, lease: Some(lease) })
    }

    /// Frees a lease for its holder. Any other caller gets the present lease, not granted.
    pub(crate) fn release(
        &mut self,
        change: Change,
        key: &Key,
        holder: &[u8],
        token: Option<Token>,
    ) -> Result<Answer, Refusal> {
        let granted = self.held(change, key, holder, token)?.is_some();
        if granted {
            self.delete(change.serial, key);
        }
        Ok(Answer::Lease { granted, lease: self.lease(key, change.now)? })
    }

    /// Returns the lease at a key; `None` if it is free. Refuses a key of another type.
    pub(crate) fn lease(&self, key: &Key, now: LogTime) -> Result<Option<Lease>, Refusal> {
        self.entries.get(key).map(|entry| entry.lease(now)).transpose()
    }

    /// Returns the entry of a lease if `holder` has it, under `token` if one is given, and it is not blocked.
    fn held(
        &self,
        change: Change,
        key: &Key,
        holder: &[u8],
        token: Option<Token>,
    ) -> Result<Option<&Entry>, Refusal> {
        let Some(entry) = self.entries.get(key) else { return Ok(None) };
        let held = entry.is_held_by(holder)? && token.is_none_or(|token| token == entry.token);
        Ok(Some(entry).filter(|entry| held && !entry.is_blocked(change.epoch)))
    }
}
