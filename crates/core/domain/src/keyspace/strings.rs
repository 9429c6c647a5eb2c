//! Commands on strings: set, increment, read and remove. They refuse keys with another type of value, except
//! writes that do not need the old value.
//!
//! A refused command changes nothing, and the client gets an error.

use crate::Key;
use std::sync::Arc;

use super::{Change, Keyspace};
use crate::limits::VALUE_BYTES_MAX;
use crate::{Answer, ExpireCondition, Expiry, KeyEvent, Refusal, Serial, SetCondition, Token};

impl Keyspace {
    /// Writes a string if the condition holds, as `SET` does. With `previous` (`GET`), the answer has the
    /// value from before.
    pub(crate) fn set(
        &mut self,
        change: Change,
        key: Key,
        value: Arc<[u8]>,
        condition: SetCondition,
        expiry: Expiry,
        previous: bool,
    ) -> Result<Answer, Refusal> {
        // The old value is read only where it is needed: a plain `SET` replaces a value of any type.
        let before = if previous { Some(self.string(&key)?.cloned()) } else { None };

        let holds = self.meets(&key, &condition)?;
        if holds {
            self.write(change, key, value.into(), expiry, KeyEvent::Set)?;
        }
        Ok(Answer::Set { written: holds, previous: before })
    }

    /// Returns whether a key meets the condition of a `SET`. A comparison refuses other types than strings.
    pub(super) fn meets(&self, key: &Key, condition: &SetCondition) -> Result<bool, Refusal> {
        Ok(match condition {
            SetCondition::Always => true,
            SetCondition::IfAbsent => !self.entries.contains_key(key),
            SetCondition::IfPresent => self.entries.contains_key(key),
            SetCondition::IfEqual(value) => self.string(key)? == Some(value),
            SetCondition::IfNotEqual(value) => self.string(key)? != Some(value),
        })
    }

    /// Writes several strings without an expiry, as `MSET` does; with `if_none_exist`, as `MSETNX` does.
    /// Answers whether it wrote them.
    pub(crate) fn set_many(
        &mut self,
        change: Change,
        pairs: Vec<(Key, Arc<[u8]>)>,
        if_none_exist: bool,
    ) -> Result<Answer, Refusal> {
        if if_none_exist && pairs.iter().any(|(key, _)| self.entries.contains_key(key)) {
            return Ok(Answer::Changed(false));
        }

        // Check the limits for all pairs first, so that all are written or none.
        if !pairs.iter().all(|(key, value)| key.fits() && value.len() <= VALUE_BYTES_MAX) {
            return Err(Refusal::TooLarge);
        }
        if !self.has_room_for(pairs.iter().map(|(key, _)| key).filter(|key| !self.entries.contains_key(key)))
        {
            return Err(Refusal::Full);
        }

        for (key, value) in pairs {
            self.write(change, key, value.into(), Expiry::Never, KeyEvent::Set)?;
        }
        Ok(Answer::Changed(true))
    }

    /// Returns a string and changes its expiry, as `GETEX` does.
    pub(crate) fn touch(&mut self, change: Change, key: Key, expiry: Expiry) -> Result<Answer, Refusal> {
        let value = self.string(&key)?.cloned();
        self.expire(change, key, expiry, ExpireCondition::Always, None)?;
        Ok(Answer::Value(value))
    }

    /// Adds to the integer at a key and keeps its expiry, as `INCRBY` does.
    pub(crate) fn increment(&mut self, change: Change, key: Key, by: i64) -> Result<Answer, Refusal> {
        let (sum, text) = sum(self.string(&key)?, by)?;
        self.write(change, key, text.into(), Expiry::Keep, KeyEvent::IncrBy)?;
        Ok(Answer::Integer(sum))
    }

    /// Raises a reserved counter to a token. It keeps a greater number, and a value that is no number.
    pub(crate) fn raise_counter(&mut self, change: Change, key: Key, token: Token) {
        if self.integer(&key).is_ok_and(|count| count < token.as_u64().cast_signed()) {
            let text: Arc<[u8]> = token.to_string().into_bytes().into();
            self.store(change, key, text.into(), Expiry::Keep, KeyEvent::Set).expect("the expiry stays");
        }
    }

    /// Returns the integer at a key, or 0 if the key is absent.
    pub(crate) fn integer(&self, key: &Key) -> Result<i64, Refusal> {
        sum(self.string(key)?, 0).map(|(integer, _)| integer)
    }

    /// Returns a string and removes its key, as `GETDEL` does.
    pub(crate) fn take(&mut self, serial: Serial, key: &Key) -> Result<Answer, Refusal> {
        let value = self.string(key)?.cloned();
        self.delete(serial, key);
        Ok(Answer::Value(value))
    }

    /// Returns the string at a key, or `None` if the key is absent. Refuses other types.
    pub(super) fn string(&self, key: &Key) -> Result<Option<&Arc<[u8]>>, Refusal> {
        self.entries.get(key).map(|entry| entry.value.string()).transpose()
    }
}

/// Adds `by` to a decimal integer, or to 0 if there is none. Returns the sum as a number and as text.
pub(super) fn sum(present: Option<&Arc<[u8]>>, by: i64) -> Result<(i64, Arc<[u8]>), Refusal> {
    let present = present.map_or(Some(0), |value| decimal(value)).ok_or(Refusal::NotAnInteger)?;
    let sum = present.checked_add(by).ok_or(Refusal::Overflow)?;
    Ok((sum, sum.to_string().into_bytes().into()))
}

/// Parses a decimal integer as strictly as Redis: no `+`, no leading zero, no space.
fn decimal(value: &[u8]) -> Option<i64> {
    let number: i64 = std::str::from_utf8(value).ok()?.parse().ok()?;
    (number.to_string().as_bytes() == value).then_some(number)
}
