//! Elections, and the history of a lease.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::convert::optional_time;
use crate::record::record;

record! {
    /// A key that is declared as an election.
    #[derive(Serialize, ToSchema)]
    pub struct Election from v1::Election {
        pub name: String,
        /// The key from which its holders draw their own tokens, with `INCR`.
        pub counter: Option<String>,
        /// Null, as the token, while nobody holds it.
        pub holder: Option<String>,
        pub token: Option<u64>,
    }
}

record! {
    /// The time for which one holder had a lease under one token.
    #[derive(Serialize, ToSchema)]
    pub struct Grant from v1::Grant {
        /// Its first 128 bytes. Of a hash, the names of the fields.
        pub holder: String,
        pub token: u64,
        pub from: Option<String> = optional_time(from_unix_ms),
        /// Null, as `end`, for the present holder.
        pub to: Option<String> = optional_time(to_unix_ms),
        /// `released`, `failed`, `expired`, `replaced` or `recovery`.
        pub end: Option<String>,
    }
}

record! {
    /// The time in which nobody held an election.
    #[derive(Serialize, ToSchema)]
    pub struct ElectionAvailability from v1::ElectionAvailability {
        pub name: String,
        /// The time of the period that its history covers.
        pub recorded_ms: u64,
        pub without_holder_ms: u64,
        /// The longest time in a row without a holder.
        pub longest_ms: u64,
        /// The number of grants that began in the period.
        pub grants: u64,
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AddElection {
    /// A key that the holders count up with `INCR`. A restore or a recovery raises it.
    pub counter: Option<String>,
    #[serde(default)]
    pub actor: String,
    pub reason: String,
    pub request_id: Option<String>,
}

#[derive(Serialize, ToSchema)]
pub struct ElectionChanged {
    pub name: String,
    /// False if the election was as requested already.
    pub changed: bool,
}
