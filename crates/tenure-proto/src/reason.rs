//! Reason codes of refused calls: one table for all interfaces.
//!
//! Every port answers a refusal with one of these codes, so a bot can handle gRPC, HTTP and the command line alike. The gRPC
//! status code stands here; the HTTP status is in `http/src/refusal.rs`, the exit code in `tenure/src/failure.rs`. Both match
//! every reason, so a new one does not compile until it has them. `docs/reasons.md` shows the table to users, and a test in
//! `tenure` compares the two. Names and codes never change.

use std::collections::HashMap;
use std::time::Duration;

use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

/// Domain of every `google.rpc.ErrorInfo` of this program.
pub const DOMAIN: &str = "tenure";

macro_rules! reasons {
    ($($reason:ident = $name:literal, $code:ident, $meaning:literal;)+) => {
        /// The reason of a refusal, sent in its `google.rpc.ErrorInfo`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Reason {
            $(#[doc = $meaning] $reason,)+
        }

        impl Reason {
            pub const ALL: [Self; [$($name),+].len()] = [$(Self::$reason),+];

            /// Returns the name that programs switch on.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$reason => $name,)+
                }
            }

            pub fn code(self) -> Code {
                match self {
                    $(Self::$reason => Code::$code,)+
                }
            }

            /// Returns the sentence that `docs/reasons.md` has for it.
            pub fn meaning(self) -> &'static str {
                match self {
                    $(Self::$reason => $meaning,)+
                }
            }
        }
    };
}

reasons! {
    NoQuorum = "NO_QUORUM", Unavailable, "No leader was reachable in time. Nothing was executed.";
    // Not UNAVAILABLE: clients retry that automatically, but this must not be retried under a new request id.
    OutcomeUnknown = "OUTCOME_UNKNOWN", Unknown, "The request may have been executed.";
    Expired = "EXPIRED", FailedPrecondition, "The lease is free: it has expired, or nobody has acquired it.";
    Fenced = "FENCED", FailedPrecondition, "The lease is held under another token.";
    NotHolder = "NOT_HOLDER", FailedPrecondition, "Another holder has the lease.";
    Limit = "LIMIT", ResourceExhausted, "A limit of the desk is exceeded, or the node is overloaded.";
    DiskLow = "DISK_LOW", ResourceExhausted, "The disks of the cluster are almost full. Only renewals and requests that free space pass.";
    OutOfService = "OUT_OF_SERVICE", Unavailable, "The state or the data of this node is faulty.";
    Invalid = "INVALID", InvalidArgument, "The request is malformed.";
    NotFound = "NOT_FOUND", NotFound, "There is no such member or finding.";
    Refused = "REFUSED", FailedPrecondition, "The present state does not allow the change.";
    Draining = "DRAINING", Unavailable, "This node is stopping.";
    Killed = "KILLED", FailedPrecondition, "A kill switch is engaged.";
    Mode = "MODE", FailedPrecondition, "The trading mode does not allow the order or the cancel.";
    BreakerOpen = "BREAKER_OPEN", FailedPrecondition, "The circuit breaker of the exchange is open.";
    Unreconciled = "UNRECONCILED", FailedPrecondition, "The account or the symbol is not reconciled with the exchange, or is closed for the cause in the message.";
    DuplicateKey = "DUPLICATE_KEY", AlreadyExists, "Another order has this key, with other content.";
    KeyExpired = "KEY_EXPIRED", FailedPrecondition, "The timestamp in the key is more than two days old.";
    KeyTooOld = "KEY_TOO_OLD", FailedPrecondition, "The key is too old to be checked for a duplicate. An earlier order may have it.";
    WrongLease = "WRONG_LEASE", FailedPrecondition, "The account and strategy trade under another lease.";
    InvalidOrder = "INVALID_ORDER", InvalidArgument, "A field of the order is invalid.";
    UnknownName = "UNKNOWN_NAME", NotFound, "The desk has no such venue, account, strategy or symbol.";
    UnknownOrder = "UNKNOWN_ORDER", NotFound, "There is no such order.";
    NotPermitted = "NOT_PERMITTED", PermissionDenied, "The strategy must not trade this account, symbol or order.";
    AccountMode = "ACCOUNT_MODE", FailedPrecondition, "The request is for the other mode of account.";
    OrderState = "ORDER_STATE", FailedPrecondition, "The status of the order does not allow the request.";
    Full = "FULL", ResourceExhausted, "Orders, order keys, switches or users are at their limit.";
    NodesDiffer = "NODES_DIFFER", FailedPrecondition, "Nodes hold different states, and no majority agrees.";
    StaleRevision = "STALE_REVISION", Aborted, "The desk has changed since the expected revision.";
    UnknownUser = "UNKNOWN_USER", NotFound, "There is no such user or access token.";
    LoginRequired = "LOGIN_REQUIRED", Unauthenticated, "The request has no valid login.";
    AccessDenied = "ACCESS_DENIED", PermissionDenied, "The user has no right to the request, or to its lease or account.";
    HistoryIncomplete = "HISTORY_INCOMPLETE", Unavailable, "This node cannot read all of its history yet.";
    NotLeader = "NOT_LEADER", Unavailable, "Only the leader relays reads of an exchange.";
}

impl Reason {
    /// Returns a refusal with this reason.
    pub fn status(self, message: impl Into<String>) -> Status {
        self.status_with(message, HashMap::new())
    }

    /// Returns a refusal with this reason and more facts for programs.
    pub fn status_with(self, message: impl Into<String>, metadata: HashMap<String, String>) -> Status {
        let details = ErrorDetails::with_error_info(self.name(), DOMAIN, metadata);
        Status::with_error_details(self.code(), message, details)
    }
}

/// Returns the reason of a status from one of these services, or `None` for any other status.
pub fn reason_of(status: &Status) -> Option<Reason> {
    let info = status.get_details_error_info().filter(|info| info.domain == DOMAIN)?;
    Reason::ALL.into_iter().find(|reason| reason.name() == info.reason)
}

/// Returns all reasons of a refusal that has several: the reason code for programs and the message for people. Empty for other
/// refusals.
pub fn all_reasons(status: &Status) -> Vec<(String, String)> {
    let failure = status.get_details_precondition_failure();
    let violations = failure.into_iter().flat_map(|failure| failure.violations);
    violations.map(|violation| (violation.r#type, violation.description)).collect()
}

/// Returns the time until a retry can succeed, if known.
pub fn retry_after(status: &Status) -> Option<Duration> {
    status.get_details_retry_info()?.retry_delay
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reason_survives_encoding() {
        for reason in Reason::ALL {
            assert_eq!(reason_of(&reason.status("why")), Some(reason));
        }
        assert_eq!(reason_of(&Status::unavailable("other")), None);
    }
}
