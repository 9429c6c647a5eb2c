//! A lease as clients see it: a key with a holder, a fencing token and an expiry.
//!
//! Commands and reads on leases return it.

use std::sync::Arc;

use crate::Token;

/// Lease as a client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lease {
    pub holder: Arc<[u8]>,
    pub token: Token,
    /// `None` if the lease does not expire.
    pub ttl_ms: Option<u64>,
    pub remaining_ms: Option<u64>,
}
