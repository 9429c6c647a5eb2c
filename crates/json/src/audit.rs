//! Records of the audit history, and the result of the check of its hash chain.

use serde::Serialize;
use utoipa::ToSchema;
use wire::v1;

use crate::convert::rfc3339;

/// An action of an operator or of the cluster itself.
#[derive(Serialize, ToSchema)]
pub struct AuditRecord {
    serial: u64,
    at: Option<String>,
    actor: String,
    action: String,
    /// The object of the action, such as a member or a venue.
    subject: String,
    reason: String,
    term: u64,
}

/// The sealed files and records that match the hash chain.
#[derive(Serialize, ToSchema)]
pub struct AuditsVerified {
    pub files: u64,
    pub records: u64,
    /// The number of the first file that does not match. Null if all do.
    pub broken_file: Option<u64>,
}

impl From<v1::AuditRecord> for AuditRecord {
    fn from(record: v1::AuditRecord) -> Self {
        let v1::AuditRecord { serial, at_ms, actor, action, subject, reason, term } = record;
        Self { serial, at: rfc3339(at_ms), actor, action, subject, reason, term }
    }
}
