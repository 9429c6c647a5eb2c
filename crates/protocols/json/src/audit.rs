//! Records of the audit history, and the result of the check of its hash chain.

use serde::Serialize;
use utoipa::ToSchema;

use crate::convert::rfc3339;
use crate::record::record;

record! {
    /// An action of an operator or of the cluster itself.
    #[derive(Serialize, ToSchema)]
    pub struct AuditRecord from v1::AuditRecord {
        serial: u64,
        at: Option<String> = rfc3339(at_ms),
        actor: String,
        action: String,
        /// The object of the action, such as a member or a venue.
        subject: String,
        reason: String,
        term: u64,
    }
}

/// The sealed files and records that match the hash chain.
#[derive(Serialize, ToSchema)]
pub struct AuditsVerified {
    pub files: u64,
    pub records: u64,
    /// The number of the first file that does not match. Null if all do.
    pub broken_file: Option<u64>,
}
