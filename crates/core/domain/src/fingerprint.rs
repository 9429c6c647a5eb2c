//! [`Fingerprint`]: binds the id of a request to its content.

use std::num::NonZeroU64;

use xxhash_rust::xxh3::xxh3_64;

/// Hash of a request as its client sent it. It tells a retry from another request under the same id.
///
/// The action cannot serve for this, because nodes add times, logins and facts of the state to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint(pub NonZeroU64);

impl Fingerprint {
    pub fn of(request: &[u8]) -> Self {
        Self(NonZeroU64::new(xxh3_64(request)).unwrap_or(NonZeroU64::MIN))
    }
}
