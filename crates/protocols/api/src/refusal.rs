//! Refusals of the services: a closed list of reason codes for programs, each with a gRPC status code and a
//! message for people. Converts the errors of `consensus` and `domain`.
//!
//! The services create all their errors here, and the commands of `tenure` read them with `all_reasons` and
//! `retry_after`. Messages that do not fit into a refusal are only counted in it.

use std::collections::HashMap;
use std::time::Duration;

use consensus::{AdminError, ArchiveError, ProposeError, ReadError};
use domain::Refusal;
use domain::orders::OrderId;
use domain::orders::reason::{Field, Reason as OrderReason};
use tonic::Status;
use tonic_types::{ErrorDetails, StatusExt};

use wire::reason::{CAUSES, FIELDS, LIMITS, ORDER, cause_of_order, of_order};
pub use wire::reason::{Cause, DOMAIN, Reason, all_reasons, reason_of, retry_after};

use crate::call::reused_request_id;
use crate::limits::REFUSAL_BYTES_MAX;

/// Metadata key of a refusal whose request had already run before.
const REPEATED: &str = "repeated";

/// Metadata key with the id of a refused order that was recorded in the history.
const ORDER_ID: &str = "order_id";

/// Returns a refusal with several messages: joined in the status message, and one by one in a
/// `google.rpc.PreconditionFailure`.
pub fn status_of_all(reason: Reason, messages: &[String]) -> Status {
    let mut details = ErrorDetails::with_error_info(reason.name(), DOMAIN, HashMap::new());
    let (listed, left) = fitting_messages(messages.iter().map(|message| (reason.name(), message.clone())));
    for (name, message) in &listed {
        details.add_precondition_failure_violation(*name, "request", message);
    }
    Status::with_error_details(reason.code(), joined(&listed, left), details)
}

/// Returns a refusal for a repeated write. It describes the current state, not the outcome of the first run.
pub(crate) fn status_of_repeated(reason: Reason, message: &str) -> Status {
    let message = format!("{message}; this request had already run, and its first answer is no longer known");
    reason.status_with(message, HashMap::from([(REPEATED.to_owned(), "true".to_owned())]))
}

/// Whether the refused write had already run. The refusal does not contain its outcome.
pub fn is_repeated(status: &Status) -> bool {
    status.get_details_error_info().is_some_and(|info| info.metadata.contains_key(REPEATED))
}

/// Returns the refusal of an order. The first reason is in the `google.rpc.ErrorInfo`; all are in the
/// message, and one by one in a `google.rpc.PreconditionFailure`. `denied` is the id under which the order is
/// recorded. `repeated` marks the answer to a request that had run before.
pub(crate) fn from_reasons(reasons: &[OrderReason], denied: Option<OrderId>, repeated: bool) -> Status {
    let first = reasons.first().map_or(Reason::Refused, of_order);
    let mut metadata = HashMap::new();
    metadata.extend(denied.map(|order| (ORDER_ID.to_owned(), order.to_string())));
    metadata.extend(repeated.then(|| (REPEATED.to_owned(), "true".to_owned())));
    if let Some(OrderReason::DuplicateKey(order)) = reasons.first() {
        metadata.insert(ORDER.to_owned(), order.to_string());
    }

    // Each list has one place for each reason, empty or not, so that clients can match them by position.
    let limits: Vec<_> = reasons.iter().map(|reason| reason.limit_name().unwrap_or_default()).collect();
    let fields: Vec<_> = reasons.iter().map(|reason| reason.field().map_or("", Field::as_str)).collect();
    let causes: Vec<_> =
        reasons.iter().map(|reason| cause_of_order(reason).map_or("", Cause::name)).collect();
    for (key, names) in [(LIMITS, limits), (FIELDS, fields), (CAUSES, causes)] {
        if names.iter().any(|name| !name.is_empty()) {
            metadata.insert(key.to_owned(), names.join(","));
        }
    }

    let mut details = ErrorDetails::with_error_info(first.name(), DOMAIN, metadata);

    // A retry helps only if every reason passes with time.
    let pauses: Option<Vec<u64>> = reasons.iter().map(OrderReason::retry_ms).collect();
    if let Some(pause_ms) = pauses.and_then(|pauses| pauses.into_iter().max()) {
        details.set_retry_info(Some(Duration::from_millis(pause_ms)));
    }

    let (listed, left) = fitting_messages(reasons.iter().map(|reason| (reason.code(), reason.to_string())));
    for (code, message) in &listed {
        details.add_precondition_failure_violation(*code, "order", message);
    }
    Status::with_error_details(first.code(), joined(&listed, left), details)
}

/// Returns the refusal of a request that an order's state does not allow.
pub(crate) fn from_order_state(order: OrderId, message: String) -> Status {
    Reason::OrderState.status_with(message, HashMap::from([(ORDER.to_owned(), order.to_string())]))
}

/// Adds the time until a retry to a refusal: to the message, and as a `google.rpc.RetryInfo`.
pub(crate) fn with_retry_time(refused: &Status, pause: Duration) -> Status {
    let mut details = refused.get_error_details();
    details.set_retry_info(Some(pause));
    let message = format!("{}; retry in {} s", refused.message(), pause.as_millis().div_ceil(1_000));
    Status::with_error_details(refused.code(), message, details)
}

/// Adds hints to the message of a refusal, and to that of its last reason: some clients show only the
/// reasons.
pub(crate) fn with_hints(refused: &Status, hints: &[String]) -> Status {
    let suffix: String = hints.iter().flat_map(|hint| ["; ", hint]).collect();
    let mut details = refused.get_error_details();

    let mut violations =
        details.precondition_failure().map(|failure| failure.violations.clone()).unwrap_or_default();
    if let Some(last) = violations.last_mut() {
        last.description.push_str(&suffix);
        details.set_precondition_failure(violations);
    }
    Status::with_error_details(refused.code(), format!("{}{suffix}", refused.message()), details)
}

/// Returns as many messages as fit into a refusal, and the number of the others.
fn fitting_messages(
    messages: impl Iterator<Item = (&'static str, String)>,
) -> (Vec<(&'static str, String)>, usize) {
    let mut listed = Vec::new();
    let mut left = 0;
    let mut bytes = 0;
    for (name, message) in messages {
        // The first message is listed whatever its size: a refusal needs a reason.
        bytes += name.len() + message.len();
        if bytes <= REFUSAL_BYTES_MAX || listed.is_empty() {
            listed.push((name, message));
        } else {
            left += 1;
        }
    }
    (listed, left)
}

/// Returns the listed messages in one line, with the number of the others.
fn joined(listed: &[(&'static str, String)], left: usize) -> String {
    let mut message = listed.iter().map(|(_, message)| message.as_str()).collect::<Vec<_>>().join("; ");
    if left > 0 {
        message += &format!("; and {left} more");
    }
    message
}

pub(crate) fn from_propose(error: ProposeError) -> Status {
    let reason = match error {
        ProposeError::NoQuorum => Reason::NoQuorum,
        ProposeError::Unknown => Reason::OutcomeUnknown,
        ProposeError::Overloaded(_) | ProposeError::MemoryLow => Reason::Limit,
        ProposeError::DiskLow => Reason::DiskLow,
        ProposeError::OutOfService => Reason::OutOfService,
        ProposeError::TooLarge => Reason::Invalid,
        ProposeError::LevelTooLow { .. } => {
            return Cause::LevelTooLow.status(Reason::Refused, error.to_string());
        }
    };
    reason.status(error.to_string())
}

pub(crate) fn from_read(error: ReadError) -> Status {
    let reason = match error {
        ReadError::NoQuorum => Reason::NoQuorum,
        ReadError::OutOfService => Reason::OutOfService,
        ReadError::Overloaded => Reason::Limit,
    };
    reason.status(error.to_string())
}

pub(crate) fn from_archive(error: &ArchiveError) -> Status {
    let reason = match error {
        ArchiveError::Indexing { .. } | ArchiveError::Unreadable(_) | ArchiveError::Unindexed => {
            Reason::HistoryIncomplete
        }
        ArchiveError::TooLongAgo { .. } => Reason::Invalid,
    };
    reason.status(error.to_string())
}

pub(crate) fn from_admin(error: AdminError) -> Status {
    let reason = match error {
        AdminError::NoQuorum => Reason::NoQuorum,
        AdminError::NotFound(_) => Reason::NotFound,
        AdminError::Refused(_) => Reason::Refused,
        AdminError::Unknown => Reason::OutcomeUnknown,
    };
    reason.status(error.to_string())
}

/// Converts a refusal by the state. It is in the log, but nothing changed.
pub(crate) fn from_refusal(refusal: Refusal) -> Status {
    match refusal {
        Refusal::Full => Reason::Limit.status(format!(
            "the limit of {} keys and leases is reached; release some",
            domain::limits::KEYS_MAX
        )),
        Refusal::TooLarge => Reason::Invalid.status(format!(
            "name or holder is too long: a name has at most {} bytes, a holder at most {}",
            domain::limits::KEY_BYTES_MAX,
            domain::limits::VALUE_BYTES_MAX
        )),
        Refusal::InvalidTtl => {
            Reason::Invalid.status(format!("ttl_ms must be between 1 and {}", domain::limits::TTL_MS_MAX))
        }
        Refusal::WrongKind => Reason::Refused.status(
            "a Redis client stores a value of another type under this name, so it is not a lease; choose another name",
        ),
        Refusal::CounterMustRise => {
            Reason::Refused.status("this name is the counter of an election, and not a lease; choose another name")
        }
        Refusal::ReusedId => reused_request_id(),
        Refusal::NotAnInteger
        | Refusal::Overflow
        | Refusal::WallClock
        | Refusal::NotOnKeys
        | Refusal::NoSuchKey
        | Refusal::OutOfRange
        | Refusal::Blocked
        | Refusal::NotANumber => Reason::Invalid.status(format!("refused: {refusal:?}")),
        // Proposals return these as errors, so they do not arrive here.
        Refusal::StaleStamp | Refusal::Late | Refusal::Overload => {
            Reason::OutcomeUnknown.status(format!("refused: {refusal:?}"))
        }
    }
}

/// Returns the refusal of a name that the desk does not have.
pub(crate) fn unknown_name(kind: &str, name: &dyn std::fmt::Display) -> Status {
    Reason::UnknownName.status(format!("the desk has no {kind} {name}"))
}

#[cfg(test)]
mod tests {
    use domain::orders::reason::LimitScope;

    use super::*;

    #[test]
    fn order_refusal_has_reasons_and_id() {
        let reasons = [OrderReason::Full, OrderReason::BreakerOpen];
        let refused = from_reasons(&reasons, Some(OrderId(domain::Serial(7))), true);
        assert_eq!((reason_of(&refused), is_repeated(&refused)), (Some(Reason::Full), true));
        assert_eq!(refused.code(), tonic::Code::ResourceExhausted);
        let metadata = refused.get_details_error_info().unwrap().metadata;
        assert_eq!(metadata.get(ORDER_ID).map(String::as_str), Some("7"));
        let codes: Vec<_> = all_reasons(&refused).into_iter().map(|(code, _)| code).collect();
        assert_eq!(codes, ["FULL", "BREAKER_OPEN"]);
        assert_eq!(retry_after(&refused), None);

        let later = with_retry_time(&refused, Duration::from_millis(1_001));
        assert_eq!(retry_after(&later), Some(Duration::from_millis(1_001)));
        assert_eq!((all_reasons(&later), is_repeated(&later)), (all_reasons(&refused), true));
        assert!(later.message().ends_with("; retry in 2 s"), "{later}");
    }

    #[test]
    fn each_denial_keeps_its_cause() {
        let refused = from_reasons(&[OrderReason::BreakerOpen, OrderReason::StateUnsaved], None, false);
        let causes =
            Vec::from_iter(wire::reason::denials(&refused).into_iter().map(|denial| denial.cause_code));
        assert_eq!(causes, ["", "state_unsaved"]);
    }

    #[test]
    fn retry_time_needs_transient_reasons() {
        let scope = LimitScope::Account;
        let rate = OrderReason::MessageRate { scope, count: 50, per_ms: 10_000, retry_ms: 400 };
        let duplicate = OrderReason::Duplicate { scope, window_ms: 1_000, age_ms: 100 };
        let pause = |reasons: &[OrderReason]| retry_after(&from_reasons(reasons, None, false));
        // The duplicate's window lasts another 900 ms, which is longer than the 400 ms of the rate limit.
        assert_eq!(pause(&[rate.clone(), duplicate]), Some(Duration::from_millis(900)));
        assert_eq!(pause(&[rate, OrderReason::NoReferencePrice]), None);
    }

    #[test]
    fn repeated_flag_survives_encoding() {
        let repeated = status_of_repeated(Reason::Expired, "free");
        assert_eq!((reason_of(&repeated), is_repeated(&repeated)), (Some(Reason::Expired), true));
        assert!(!is_repeated(&Reason::Expired.status("free")));
    }
}
