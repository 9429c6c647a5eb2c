//! The name of a key: one of the 16 databases, and the bytes that clients use. Names and database numbers
//! beyond the limits are refused by the commands that write them.
//!
//! The Redis endpoint and the API create one for each key or lease in a request.

use std::fmt;
use std::sync::Arc;

use crate::limits::{DATABASES, KEY_BYTES_MAX};

/// Key in one of the databases.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    pub database: u8,
    pub name: Arc<[u8]>,
}

impl Key {
    pub fn new(database: u8, name: impl Into<Arc<[u8]>>) -> Self {
        Self { database, name: name.into() }
    }

    /// Returns whether the database exists and the name is within its limit.
    pub(crate) fn fits(&self) -> bool {
        self.database < DATABASES && self.name.len() <= KEY_BYTES_MAX
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.database, self.name.escape_ascii())
    }
}
