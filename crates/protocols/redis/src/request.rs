//! Arguments of a request, which a command handler takes one after the other.
//!
//! The table of commands checks their least number before a handler runs. If an argument is still missing,
//! that is a syntax error, as in Redis.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use domain::Key;
use domain::limits::{KEY_BYTES_MAX, KEYS_PER_COMMAND_MAX, VALUE_BYTES_MAX};

use crate::Error;
use crate::codec::decode;
use crate::limits::KEYS_PER_REQUEST_MAX;
use crate::plan::VIRTUAL_PREFIX;

#[derive(Clone, Debug)]
pub(crate) struct Arguments(VecDeque<Bytes>);

impl Arguments {
    pub(crate) fn new(arguments: impl IntoIterator<Item = Bytes>) -> Self {
        Self(arguments.into_iter().collect())
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns all arguments that are left.
    pub(crate) fn as_slice(&mut self) -> &[Bytes] {
        self.0.make_contiguous()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn peek(&self) -> Option<&Bytes> {
        self.0.front()
    }

    pub(crate) fn take(&mut self) -> Result<Bytes, Error> {
        self.0.pop_front().ok_or(Error::Syntax)
    }

    pub(crate) fn take_last(&mut self) -> Result<Bytes, Error> {
        self.0.pop_back().ok_or(Error::Syntax)
    }

    /// Returns a syntax error if an argument is left.
    pub(crate) fn finish(&self) -> Result<(), Error> {
        if self.is_empty() { Ok(()) } else { Err(Error::Syntax) }
    }

    /// Takes the next argument if it equals `word`, ignoring case.
    pub(crate) fn word(&mut self, word: &str) -> bool {
        let found = self.peek().is_some_and(|next| next.eq_ignore_ascii_case(word.as_bytes()));
        if found {
            self.0.pop_front();
        }
        found
    }

    pub(crate) fn text(&mut self) -> Result<String, Error> {
        Ok(String::from_utf8_lossy(&self.take()?).into_owned())
    }

    pub(crate) fn integer(&mut self) -> Result<i64, Error> {
        decode::integer(&self.take()?).ok_or(Error::NotAnInteger)
    }

    /// Takes a key to read.
    pub(crate) fn key(&mut self, database: u8) -> Result<Key, Error> {
        let name = self.take()?;
        if name.len() > KEY_BYTES_MAX {
            return Err(Error::KeyTooLong);
        }
        Ok(Key::new(database, &*name))
    }

    /// Takes a key to write; virtual keys are read-only.
    pub(crate) fn own_key(&mut self, database: u8) -> Result<Key, Error> {
        let key = self.key(database)?;
        if key.name.starts_with(VIRTUAL_PREFIX) { Err(Error::VirtualKey) } else { Ok(key) }
    }

    /// Takes all remaining arguments as keys to read.
    pub(crate) fn keys(&mut self, database: u8) -> Result<Vec<Key>, Error> {
        self.check_key_count(KEYS_PER_REQUEST_MAX)?;
        (0..self.len()).map(|_| self.key(database)).collect()
    }

    /// Takes all remaining arguments as keys that one action writes.
    pub(crate) fn own_keys(&mut self, database: u8) -> Result<Vec<Key>, Error> {
        self.own_keys_up_to(KEYS_PER_COMMAND_MAX, database)
    }

    pub(crate) fn own_keys_up_to(&mut self, keys_max: usize, database: u8) -> Result<Vec<Key>, Error> {
        self.check_key_count(keys_max)?;
        (0..self.len()).map(|_| self.own_key(database)).collect()
    }

    /// Takes a value to store or to compare with.
    pub(crate) fn value(&mut self) -> Result<Arc<[u8]>, Error> {
        let value = self.take()?;
        if value.len() > VALUE_BYTES_MAX { Err(Error::ValueTooLong) } else { Ok(value[..].into()) }
    }

    /// Takes all remaining arguments as values.
    pub(crate) fn values(&mut self) -> Result<Vec<Arc<[u8]>>, Error> {
        (0..self.len()).map(|_| self.value()).collect()
    }

    fn check_key_count(&self, keys_max: usize) -> Result<(), Error> {
        if self.len() > keys_max { Err(Error::TooManyKeys(keys_max)) } else { Ok(()) }
    }
}

impl IntoIterator for Arguments {
    type Item = Bytes;
    type IntoIter = std::collections::vec_deque::IntoIter<Bytes>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}
