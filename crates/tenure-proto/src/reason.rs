//! Reason codes of refused calls: one table for all interfaces.
//!
//! Every port answers a refusal with one of these codes, so a bot can handle gRPC, HTTP and the command line
//! alike. The list grows, but a name and its codes never change. The gRPC status code stands here.
//!
//! `cargo xtask reference` writes `docs/reasons.md` from the doc comments: the meaning on one line, then the
//! caller's next step. It fails for a reason that lacks its HTTP status or its exit code.

use std::collections::HashMap;
use std::time::Duration;

use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

/// Domain of every `google.rpc.ErrorInfo` of this program.
pub const DOMAIN: &str = "tenure";

macro_rules! reasons {
    ($(#[doc = $meaning:literal] $(#[doc = $next:literal])+ $reason:ident = $name:literal, $code:ident;)+) => {
        /// The reason of a refusal, sent in its `google.rpc.ErrorInfo`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Reason {
            $(#[doc = $meaning] $(#[doc = $next])+ $reason,)+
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
                    $(Self::$reason => $meaning.trim_ascii_start(),)+
                }
            }

            /// Returns the caller's next step, as `docs/reasons.md` has it.
            pub fn advice(self) -> String {
                let comment = match self {
                    $(Self::$reason => concat!($($next),+),)+
                };
                let words = comment.trim_start_matches(" * Next:").split_whitespace();
                words.collect::<Vec<_>>().join(" ")
            }
        }
    };
}

reasons! {
    /// No leader was reachable in time. Nothing was executed.
    /// * Next: Retry. If it stays, start the nodes that `tenure status` shows as down.
    NoQuorum = "NO_QUORUM", Unavailable;
    /// The request may have been executed.
    /// * Next: Repeat it within 30 s with the same `request_id`, or an order at any time with the same key:
    ///   it runs once.
    // Not UNAVAILABLE: clients retry that automatically, but this must not be retried under a new request id.
    OutcomeUnknown = "OUTCOME_UNKNOWN", Unknown;
    /// The lease is free: it has expired, or nobody has acquired it.
    /// * Next: Stop trading. Acquire the lease and use its new token.
    Expired = "EXPIRED", FailedPrecondition;
    /// The lease is held under another token.
    /// * Next: Stop trading: another bot holds the lease, or a newer process of your own.
    Fenced = "FENCED", FailedPrecondition;
    /// Another holder has the lease.
    /// * Next: Stop trading. `tenure lease get NAME` shows the holder.
    NotHolder = "NOT_HOLDER", FailedPrecondition;
    /// A limit of the desk is exceeded, or the node is overloaded.
    /// * Next: Wait if the refusal has a retry time, otherwise change the order. See docs/reasons.md#limit.
    Limit = "LIMIT", ResourceExhausted;
    /// The disks of the cluster are almost full. New data is refused, but stops and exits pass.
    /// * Next: Free disk space on the nodes that `tenure status` names.
    DiskLow = "DISK_LOW", ResourceExhausted;
    /// The state or the data of this node is faulty.
    /// * Next: Use another node. `tenure status` shows the fault.
    OutOfService = "OUT_OF_SERVICE", Unavailable;
    /// The request is malformed.
    /// * Next: Correct the field that the message names.
    Invalid = "INVALID", InvalidArgument;
    /// There is no such member or finding.
    /// * Next: `tenure member list`, `tenure reconcile findings`
    NotFound = "NOT_FOUND", NotFound;
    /// The present state does not allow the change.
    /// * Next: Do what the message says.
    Refused = "REFUSED", FailedPrecondition;
    /// This node is stopping.
    /// * Next: Use another node.
    Draining = "DRAINING", Unavailable;
    /// A kill switch is engaged.
    /// * Next: Wait, or release it: `tenure kill-switch show`.
    Killed = "KILLED", FailedPrecondition;
    /// The trading mode does not allow the order or the cancel.
    /// * Next: Wait, or change it: `tenure mode show`.
    Mode = "MODE", FailedPrecondition;
    /// The circuit breaker of the exchange is open.
    /// * Next: Wait. `tenure breaker list` shows why, and for how long.
    BreakerOpen = "BREAKER_OPEN", FailedPrecondition;
    /// The account or symbol is not reconciled with the exchange, or is closed; the message has the cause.
    /// * Next: Follow the message. `tenure reconcile status` shows the trading blocks. See
    ///   docs/reconciliation.md.
    Unreconciled = "UNRECONCILED", FailedPrecondition;
    /// Another order has this key, with other content.
    /// * Next: Look that order up before you place another: it may be the previous bot's.
    DuplicateKey = "DUPLICATE_KEY", AlreadyExists;
    /// The timestamp in the key is more than two days old.
    /// * Next: Use a new key.
    KeyExpired = "KEY_EXPIRED", FailedPrecondition;
    /// The key is too old to be checked for a duplicate. An earlier order may have it.
    /// * Next: Look the order up by its key, and after a restore among the restored orders. If there is none,
    ///   use a new key that begins with the present time.
    KeyTooOld = "KEY_TOO_OLD", FailedPrecondition;
    /// The account and strategy trade under another lease.
    /// * Next: Use the lease that the message names.
    WrongLease = "WRONG_LEASE", FailedPrecondition;
    /// A field of the order is invalid.
    /// * Next: Correct the field that the message names.
    InvalidOrder = "INVALID_ORDER", InvalidArgument;
    /// The desk has no such venue, account, strategy or symbol.
    /// * Next: Correct the name, or add it to the desk: `tenure desk show`.
    UnknownName = "UNKNOWN_NAME", NotFound;
    /// There is no such order.
    /// * Next: `tenure order list`
    UnknownOrder = "UNKNOWN_ORDER", NotFound;
    /// The strategy must not trade this account, symbol or order.
    /// * Next: Allow it in the desk file. See docs/desk.md#change-the-desk.
    NotPermitted = "NOT_PERMITTED", PermissionDenied;
    /// The request is for the other mode of account.
    /// * Next: `order submit` for gateway accounts, `order authorize` and `order report` for direct ones.
    AccountMode = "ACCOUNT_MODE", FailedPrecondition;
    /// The status of the order does not allow the request.
    /// * Next: `tenure order get ID`
    OrderState = "ORDER_STATE", FailedPrecondition;
    /// Orders, order keys, switches, users or the state that an order carries are at their limit.
    /// * Next: Close open orders, and use keys that begin with a timestamp. See
    ///   docs/trading.md#idempotency-keys.
    Full = "FULL", ResourceExhausted;
    /// Nodes hold different states, and no majority agrees.
    /// * Next: `tenure status` shows the digests. Repair the cluster before you trade.
    NodesDiffer = "NODES_DIFFER", FailedPrecondition;
    /// The desk has changed since the expected revision.
    /// * Next: Merge your change into the present desk and apply it again.
    StaleRevision = "STALE_REVISION", Aborted;
    /// There is no such user or access token.
    /// * Next: `tenure user list`, `tenure token list`
    UnknownUser = "UNKNOWN_USER", NotFound;
    /// The request has no valid login.
    /// * Next: Log in with an access token. See docs/security.md#log-in.
    LoginRequired = "LOGIN_REQUIRED", Unauthenticated;
    /// The user has no permission for the request, or for its lease or account.
    /// * Next: `tenure user show NAME` shows the permissions. An admin grants more.
    AccessDenied = "ACCESS_DENIED", PermissionDenied;
    /// This node cannot read all of its history yet.
    /// * Next: Use another node, or retry in a moment.
    HistoryIncomplete = "HISTORY_INCOMPLETE", Unavailable;
    /// Only the leader relays reads of an exchange.
    /// * Next: Use another node. An exchange port needs the endpoints of all. See docs/exchange-port.md.
    NotLeader = "NOT_LEADER", Unavailable;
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

/// Returns all reasons of a refusal that has several: the reason code for programs and the message for
/// people. Empty for other refusals.
pub fn all_reasons(status: &Status) -> Vec<(String, String)> {
    let failure = status.get_details_precondition_failure();
    let violations = failure.into_iter().flat_map(|failure| failure.violations);
    violations.map(|violation| (violation.r#type, violation.description)).collect()
}

/// Keys in the metadata of a refused order: `limit` and `field` of each of its reasons, separated by commas.
pub const LIMITS: &str = "limits";
pub const FIELDS: &str = "fields";

/// Returns all reasons of a refused order, each with its limit or its field.
pub fn denials(status: &Status) -> Vec<crate::v1::Denial> {
    // The lists in the metadata have one item for each reason, in the same order.
    let metadata = status.get_details_error_info().map(|info| info.metadata).unwrap_or_default();
    let name_at = |key: &str, index| {
        metadata.get(key).and_then(|names| names.split(',').nth(index)).unwrap_or_default()
    };

    let denial = |(index, (reason, message))| crate::v1::Denial {
        reason,
        message,
        limit: name_at(LIMITS, index).to_owned(),
        field: name_at(FIELDS, index).to_owned(),
        cause_code: name_at(crate::cause::CAUSES, index).to_owned(),
    };
    all_reasons(status).into_iter().enumerate().map(denial).collect()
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
