//! Leases, and the requests that change them.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

/// A lease as scripts read it. The holder is null if the lease is free.
#[derive(Serialize, ToSchema)]
#[schema(as = Lease)]
pub struct View {
    pub name: String,
    pub holder: Option<String>,
    /// The fencing token of the grant. Below 2^53.
    pub token: Option<u64>,
    /// The duration of the last grant or renewal. Null if the lease does not expire.
    pub ttl_ms: Option<u64>,
    /// Time until the lease expires.
    pub remaining_ms: Option<u64>,
    /// The clients that wait for the lease. Only where a lease is read or listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub standbys: Option<Vec<Standby>>,
    /// Only in the reply to an acquire: whether the caller got the lease.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub acquired: Option<bool>,
}

/// A client that waits for a lease.
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Standby {
    /// The name under which it would hold the lease.
    #[schema(min_length = 1, examples("bot-2"))]
    pub holder: String,
}

impl View {
    /// Creates the view without standbys. A missing lease counts as free, although the service always returns one.
    pub fn new(name: String, lease: Option<v1::Lease>) -> Self {
        let v1::Lease { holder, token, ttl_ms, remaining_ms, .. } = lease.unwrap_or_default();
        Self { name, holder, token, ttl_ms, remaining_ms, standbys: None, acquired: None }
    }
}

impl From<v1::Lease> for View {
    fn from(lease: v1::Lease) -> Self {
        let standbys =
            lease.standbys.iter().map(|standby| Standby { holder: standby.holder.clone() }).collect();
        Self { standbys: Some(standbys), ..Self::new(lease.name.clone(), Some(lease)) }
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AcquireLease)]
pub struct Acquire {
    /// Identifies the client. 1 to 65536 bytes.
    #[schema(min_length = 1, examples("bot-1"))]
    pub holder: String,
    /// Time to live: 1 to 2^40.
    #[schema(minimum = 1, examples(10000))]
    pub ttl_ms: u64,
    /// Acquires the lease although this holder has it, under a new token that fences the old one.
    #[serde(default)]
    pub take_over: bool,
    pub request_id: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = RenewLease)]
pub struct Renew {
    pub holder: String,
    /// The token of the grant.
    pub token: u64,
    /// Time to live. Default: as before.
    pub ttl_ms: Option<u64>,
    pub request_id: Option<String>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ReleaseLease)]
pub struct Release {
    pub holder: String,
    /// The token of the grant.
    pub token: u64,
    /// The holder's program has failed. A short grant then does not restart `cancel_after_lease_loss_ms`.
    #[serde(default)]
    pub failed: bool,
    pub request_id: Option<String>,
}
