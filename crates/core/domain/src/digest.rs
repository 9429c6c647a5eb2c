//! Digest of the whole state, cheap enough to update with every command. Two nodes with different digests at
//! the same log index have diverged.
//!
//! Each large table, such as keys and outcomes, keeps a `Sum` of the hashes of its rows and updates it row by
//! row. The rest of the state is small and is hashed when the digest is needed.
//!
//! The digest is computed at each checkpoint, for each snapshot, and for each write of the state store. A
//! node that differs from the majority goes out of service. An image with another digest than the recorded
//! one is refused.
//!
//! An enum that is hashed by its number states the number of each variant. It must never change, or old
//! snapshots would be refused.

use std::fmt;

use xxhash_rust::xxh3::{Xxh3, xxh3_128};

/// Size of the buffer that collects small pieces before they are hashed: hashing each piece by itself costs
/// more. Most rows fit.
const GATHERED_BYTES_MAX: usize = 512;

/// The *digest* is a 128-bit hash of everything in `State`. Nodes compare their states by it, because it must
/// be equal on all of them at one position of the log. It detects bugs and bit rot, not an attacker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Digest(pub u128);

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// Input of a hash. Every part of variable length is preceded by its length, so that no two different states
/// feed the same bytes.
pub(crate) struct Hasher {
    gathered: [u8; GATHERED_BYTES_MAX],
    gathered_bytes: usize,
    /// Hash of the bytes before the buffered ones, if the buffer was ever full. It is boxed, because it is
    /// larger than the buffer and few rows need it.
    hash: Option<Box<Xxh3>>,
}

impl Hasher {
    /// Begins a hash. `domain` separates the hashes of different kinds of row.
    pub(crate) fn new(domain: &str) -> Self {
        let mut hasher = Self { gathered: [0; GATHERED_BYTES_MAX], gathered_bytes: 0, hash: None };
        hasher.bytes(domain.as_bytes());
        hasher
    }

    pub(crate) fn u64(&mut self, value: u64) -> &mut Self {
        self.put_number(value.to_le_bytes())
    }

    pub(crate) fn i64(&mut self, value: i64) -> &mut Self {
        self.put_number(value.to_le_bytes())
    }

    pub(crate) fn u128(&mut self, value: u128) -> &mut Self {
        self.put_number(value.to_le_bytes())
    }

    pub(crate) fn option(&mut self, value: Option<u64>) -> &mut Self {
        match value {
            Some(value) => self.u64(1).u64(value),
            None => self.u64(0),
        }
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.u64(bytes.len() as u64).put(bytes)
    }

    /// Returns the hash of everything so far. More can be added afterwards.
    pub(crate) fn finish(&self) -> u128 {
        let rest = &self.gathered[..self.gathered_bytes];
        match self.hash.clone() {
            None => xxh3_128(rest),
            Some(mut hash) => {
                hash.update(rest);
                hash.digest128()
            }
        }
    }

    /// Appends the bytes of a number. Their length is a constant, so the copy needs no call of `memcpy`.
    fn put_number<const BYTES: usize>(&mut self, bytes: [u8; BYTES]) -> &mut Self {
        let Some(room) = self.gathered[self.gathered_bytes..].first_chunk_mut::<BYTES>() else {
            return self.put(&bytes);
        };
        *room = bytes;
        self.gathered_bytes += BYTES;
        self
    }

    /// Appends bytes to the input of the hash, through the buffer.
    fn put(&mut self, bytes: &[u8]) -> &mut Self {
        // Empty the buffer if the bytes do not fit. Those that would not even fit an empty one are hashed
        // directly.
        if bytes.len() > GATHERED_BYTES_MAX - self.gathered_bytes {
            let hash = self.hash.get_or_insert_default();
            hash.update(&self.gathered[..std::mem::take(&mut self.gathered_bytes)]);
            if bytes.len() > GATHERED_BYTES_MAX {
                hash.update(bytes);
                return self;
            }
        }

        let end = self.gathered_bytes + bytes.len();
        self.gathered[self.gathered_bytes..end].copy_from_slice(bytes);
        self.gathered_bytes = end;
        self
    }
}

/// Sum of row hashes, independent of their order. Removing a row is the inverse of adding it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sum(u128);

impl Sum {
    pub(crate) fn add(&mut self, row: u128) {
        self.0 = self.0.wrapping_add(row);
    }

    pub(crate) fn remove(&mut self, row: u128) {
        self.0 = self.0.wrapping_sub(row);
    }

    pub(crate) fn get(self) -> u128 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stored digests come from a hash that was fed piece by piece; the buffer must not change them.
    #[test]
    fn buffering_does_not_change_the_hash() {
        for length in [0, 1, 8, GATHERED_BYTES_MAX - 24, GATHERED_BYTES_MAX, GATHERED_BYTES_MAX + 1, 5000] {
            let row = vec![7; length];
            let mut hasher = Hasher::new("row");

            // The reference gets the same bytes without a buffer, beginning with the length of the name.
            let mut hash = Xxh3::new();
            hash.update(&3_u64.to_le_bytes());
            hash.update(b"row");

            for number in 0..3_u64 {
                hasher.u64(number).bytes(&row);
                hash.update(&number.to_le_bytes());
                hash.update(&(length as u64).to_le_bytes());
                hash.update(&row);
            }
            assert_eq!(hasher.finish(), hash.digest128(), "{length} bytes");

            hasher.u64(9);
            hash.update(&9_u64.to_le_bytes());
            assert_eq!(hasher.finish(), hash.digest128(), "{length} bytes and one more number");
        }
    }

    /// The first text shifts the numbers, so that the buffer ends at each byte of one.
    #[test]
    fn numbers_are_hashed_across_buffer_end() {
        for length in 0..24 {
            let name = "x".repeat(length);
            let mut hasher = Hasher::new(&name);
            let mut input = (length as u64).to_le_bytes().to_vec();
            input.extend(name.bytes());

            for number in 0..50_u64 {
                hasher.u64(number).u128(number.into());
                input.extend(number.to_le_bytes());
                input.extend(u128::from(number).to_le_bytes());
            }
            assert_eq!(hasher.finish(), xxh3_128(&input), "{length} bytes");
        }
    }
}
