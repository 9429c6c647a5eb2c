//! The actor and the reason that a command records in the audit history.

use wire::v1;

/// Returns the reason for the audit history, for a command that needs no confirmation.
pub fn audit_reason(text: String) -> v1::Reason {
    v1::Reason { actor: actor(), text }
}

/// Returns the user name for the audit history, or `unknown`.
pub fn actor() -> String {
    user().unwrap_or_else(|| "unknown".into())
}

/// Returns the user name, if `$USER` is set.
pub fn user() -> Option<String> {
    std::env::var("USER").ok()
}
