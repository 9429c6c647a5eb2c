//! Scripts loaded by Redis clients (`SCRIPT LOAD`). They are replicated, so that every node finds them by
//! their SHA-1 until they are flushed.
//!
//! The state does not check whether the bytes are a valid program: the Redis endpoint does. Each load and
//! flush goes through the log. The client whose load is refused gets an error.
//!
//! Invariants of [`Scripts`]:
//! * Each script is stored under the SHA-1 of its bytes. If two have the same SHA-1, the first stays.
//! * Their number and total size never exceed the limits. A load beyond them is refused. No script is
//!   evicted: some client relies on it.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use sha1::Digest as _;

use crate::change_tracker::ChangeTracker;
use crate::digest::{Hasher, Sum};
use crate::limits::{SCRIPT_BYTES_MAX, SCRIPTS_BYTES_MAX, SCRIPTS_MAX};
use crate::{Refusal, Serial};

/// SHA-1 of a script's bytes, by which clients name it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sha1([u8; 20]);

impl Sha1 {
    pub fn of(source: &[u8]) -> Self {
        Self(sha1::Sha1::digest(source).into())
    }

    /// Parses forty hexadecimal digits in upper or lower case. Returns `None` for anything else.
    pub fn parse(digits: &[u8]) -> Option<Self> {
        let digits: &[u8; 40] = digits.try_into().ok()?;
        let mut sha = [0; 20];
        for (place, digit) in digits.iter().enumerate() {
            let digit = u8::try_from(char::from(*digit).to_digit(16)?).ok()?;
            // Two digits make a byte, the upper half first.
            sha[place / 2] = sha[place / 2] << 4 | digit;
        }
        Some(Self(sha))
    }

    pub fn as_bytes(&self) -> &[u8; 20] {
        &self.0
    }
}

impl fmt::Display for Sha1 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Sha1 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// Script with its SHA-1. The constructor computes the SHA-1, so that it always matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    sha: Sha1,
    source: Arc<[u8]>,
}

impl Script {
    pub fn new(source: impl Into<Arc<[u8]>>) -> Self {
        let source = source.into();
        Self { sha: Sha1::of(&source), source }
    }

    pub fn sha(&self) -> Sha1 {
        self.sha
    }

    pub fn source(&self) -> &Arc<[u8]> {
        &self.source
    }
}

/// All loaded scripts.
#[derive(Clone, Debug, Default)]
pub struct Scripts {
    /// Copy-on-write, shared with scratch copies.
    rows: Arc<BTreeMap<Sha1, Arc<[u8]>>>,
    bytes: usize,
    sum: Sum,
    flushed: Serial,
    pub(crate) touched: ChangeTracker<Sha1>,
}

impl Scripts {
    pub fn get(&self, sha: &Sha1) -> Option<Script> {
        self.rows.get(sha).map(|source| Script { sha: *sha, source: source.clone() })
    }

    pub fn contains(&self, sha: &Sha1) -> bool {
        self.rows.contains_key(sha)
    }

    /// Returns all scripts, sorted by SHA-1.
    pub fn iter(&self) -> impl Iterator<Item = Script> {
        self.rows.iter().map(|(sha, source)| Script { sha: *sha, source: source.clone() })
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns the total size of the sources.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the serial of the last flush; 0 if there was none.
    pub fn flushed(&self) -> Serial {
        self.flushed
    }

    /// Stores a script and returns whether it is new. Refuses it if it exceeds a limit.
    pub(crate) fn load(&mut self, script: Script) -> Result<bool, Refusal> {
        if self.contains(&script.sha) {
            return Ok(false);
        }
        if script.source.len() > SCRIPT_BYTES_MAX {
            return Err(Refusal::TooLarge);
        }
        if self.len() >= SCRIPTS_MAX || self.bytes + script.source.len() > SCRIPTS_BYTES_MAX {
            return Err(Refusal::Full);
        }
        self.insert(script);
        Ok(true)
    }

    /// Removes all scripts and returns their number.
    pub(crate) fn flush(&mut self, serial: Serial) -> u64 {
        self.rows.keys().for_each(|sha| self.touched.note(sha));
        let rows = std::mem::take(&mut self.rows);
        (self.bytes, self.sum, self.flushed) = (0, Sum::default(), serial);
        rows.len() as u64
    }

    /// Restores the scripts of an image.
    pub(crate) fn restored(scripts: Vec<Script>, flushed: Serial) -> Self {
        let mut restored = Self { flushed, ..Self::default() };
        scripts.into_iter().for_each(|script| restored.insert(script));
        restored
    }

    /// Returns a copy that shares the sources and does not record changes.
    pub(crate) fn shared(&self) -> Self {
        Self { rows: self.rows.clone(), touched: ChangeTracker::default(), ..*self }
    }

    fn insert(&mut self, Script { sha, source }: Script) {
        self.touched.note(&sha);
        let row = hash(&source);
        let bytes = source.len();
        if Arc::make_mut(&mut self.rows).insert(sha, source).is_none() {
            self.sum.add(row);
            self.bytes += bytes;
        }
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        // States from before scripts existed keep their digest.
        if self.is_empty() && self.flushed == Serial::default() {
            return;
        }
        hasher.bytes(b"scripts").u64(self.flushed.0).u64(self.len() as u64).u128(self.sum.get());
    }
}

fn hash(source: &[u8]) -> u128 {
    let mut hasher = Hasher::new("script");
    hasher.bytes(source);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sha_formats_and_parses_like_redis() {
        let sha = Sha1::of(b"return 1");
        assert_eq!(sha.to_string(), "e0e1f9fabfc9d4800c877a703b823ac0578ff8db");
        assert_eq!(Sha1::parse(b"E0e1f9fabfc9d4800c877a703b823ac0578ff8dB"), Some(sha));
        for wrong in [&b""[..], b"abc", b"e0e1f9fabfc9d4800c877a703b823ac0578ff8d", &[b'a'; 41], &[b'g'; 40]]
        {
            assert_eq!(Sha1::parse(wrong), None);
        }
    }

    #[test]
    fn load_over_limit_is_refused() {
        let mut scripts = Scripts::default();
        let script = |number: usize, length: usize| {
            let mut source = number.to_be_bytes().to_vec();
            source.resize(length, b'-');
            Script::new(source)
        };
        assert_eq!(scripts.load(script(0, SCRIPT_BYTES_MAX + 1)), Err(Refusal::TooLarge));
        let fitting_count = SCRIPTS_BYTES_MAX / SCRIPT_BYTES_MAX;

        // The largest scripts fill the total size.
        for number in 0..fitting_count {
            assert_eq!(scripts.load(script(number, SCRIPT_BYTES_MAX)), Ok(true));
        }
        assert_eq!(scripts.load(script(0, 8)), Err(Refusal::Full), "total size limit");
        assert_eq!(scripts.load(script(1, SCRIPT_BYTES_MAX)), Ok(false), "already loaded");

        // After a flush, small scripts reach the limit on the number.
        assert_eq!(scripts.flush(Serial(7)), fitting_count as u64);
        for number in 0..SCRIPTS_MAX {
            assert_eq!(scripts.load(script(number, 8)), Ok(true));
        }
        assert_eq!(scripts.load(script(SCRIPTS_MAX, 8)), Err(Refusal::Full), "limit on the number");
        assert_eq!(
            (scripts.len(), scripts.bytes(), scripts.flushed()),
            (SCRIPTS_MAX, 8 * SCRIPTS_MAX, Serial(7))
        );
    }
}
