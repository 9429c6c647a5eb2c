//! Error responses: `{"code","reason","message","next"}` with an HTTP status. Converts refusals of the
//! services.
//!
//! If an error does not show that nothing was executed, the client gets 504, because the outcome is unknown.

use std::time::Duration;

use axum::Json;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use tenure_json::error::{OneReason, View};
use tonic::Code;
use tonic_types::StatusExt;
use wire::{Reason, reason_of};

use crate::limits::RETRY_AFTER_S;
use crate::openapi::{Describe, Operation};
use crate::reply::JSON;

const SAME_ID: &str = "repeat the request within 30 s with the same request_id: it runs at most once, and the answer has its outcome";
const READY: &str = "GET /readyz?verbose";

/// An error response. Its reason is from the closed list of the services, so that programs can handle HTTP
/// and gRPC alike.
#[derive(Debug)]
pub(crate) struct Refusal {
    status: StatusCode,
    reason: String,
    message: String,
    next: &'static str,
    /// All reasons, if the service gives more than one.
    reasons: Vec<OneReason>,
    /// Time until a retry can succeed, if known.
    retry_after: Option<Duration>,
}

impl Refusal {
    pub(crate) fn new(
        status: StatusCode,
        reason: impl Into<String>,
        message: impl Into<String>,
        next: &'static str,
    ) -> Self {
        Self {
            status,
            reason: reason.into(),
            message: message.into(),
            next,
            reasons: Vec::new(),
            retry_after: None,
        }
    }

    /// Returns the error for a malformed request.
    pub(crate) fn invalid(status: StatusCode, message: impl Into<String>, next: &'static str) -> Self {
        Self::new(status, "INVALID", message, next)
    }

    pub(crate) fn not_found(message: impl Into<String>, next: &'static str) -> Self {
        Self::new(StatusCode::NOT_FOUND, "NOT_FOUND", message, next)
    }

    pub(crate) fn with_next(self, next: &'static str) -> Self {
        Self { next, ..self }
    }

    pub(crate) fn outcome_unknown(message: impl Into<String>) -> Self {
        let (status, next) = status_and_next(Reason::OutcomeUnknown);
        Self::new(status, Reason::OutcomeUnknown.name(), message, next)
    }

    /// Returns the error for a timeout of a request that only reads.
    pub(crate) fn timed_out(message: impl Into<String>) -> Self {
        Self::new(StatusCode::GATEWAY_TIMEOUT, "DEADLINE", message, READY)
    }
}

/// Returns the HTTP status of a refusal with this reason. An order that exceeds a limit by itself gets 422
/// instead of 429.
pub fn status_of(reason: Reason) -> u16 {
    status_and_next(reason).0.as_u16()
}

/// Returns the HTTP status and the next step for a reason of the services.
fn status_and_next(reason: Reason) -> (StatusCode, &'static str) {
    match reason {
        Reason::NoQuorum => (StatusCode::SERVICE_UNAVAILABLE, READY),
        Reason::OutOfService => (StatusCode::SERVICE_UNAVAILABLE, "use another node; GET /api/v1/status"),
        Reason::Draining | Reason::NotLeader => (StatusCode::SERVICE_UNAVAILABLE, "use another node"),
        Reason::HistoryIncomplete => {
            (StatusCode::SERVICE_UNAVAILABLE, "use another node, or retry in a moment")
        }
        Reason::OutcomeUnknown => (StatusCode::GATEWAY_TIMEOUT, SAME_ID),
        Reason::Expired => (StatusCode::CONFLICT, "POST /api/v1/leases/NAME/acquire"),
        Reason::Fenced | Reason::NotHolder => (StatusCode::CONFLICT, "GET /api/v1/leases/NAME"),
        Reason::Refused => (StatusCode::CONFLICT, "GET /api/v1/status"),
        Reason::Limit => (StatusCode::TOO_MANY_REQUESTS, "wait, then retry; GET /api/v1/status"),
        Reason::DiskLow => {
            (StatusCode::INSUFFICIENT_STORAGE, "free disk space on the nodes that `tenure status` names")
        }
        Reason::Invalid => (StatusCode::BAD_REQUEST, "correct the request"),
        Reason::NotFound => (StatusCode::NOT_FOUND, "GET /api/v1/leases"),
        Reason::InvalidOrder => (StatusCode::BAD_REQUEST, "correct the order and submit it again"),
        Reason::UnknownOrder => (StatusCode::NOT_FOUND, "GET /api/v1/orders"),
        Reason::UnknownName => (StatusCode::NOT_FOUND, "GET /api/v1/config, then correct the name"),
        Reason::NotPermitted => (StatusCode::FORBIDDEN, "allow it in the configuration of the strategy"),
        Reason::UnknownUser => (StatusCode::NOT_FOUND, "GET /api/v1/users and /api/v1/tokens"),
        Reason::LoginRequired => (
            StatusCode::UNAUTHORIZED,
            "send the header `authorization: Bearer TOKEN`; `tenure token issue` makes one",
        ),
        Reason::AccessDenied => (StatusCode::FORBIDDEN, "ask an admin for the right: `tenure user grant`"),
        Reason::AccountMode => (
            StatusCode::CONFLICT,
            "POST to /api/v1/orders for a gateway account, to /api/v1/orders/authorize for a direct account",
        ),
        Reason::WrongLease => (StatusCode::CONFLICT, "use the lease of the strategy"),
        Reason::DuplicateKey => (StatusCode::CONFLICT, "look that order up before you place another"),
        Reason::KeyTooOld => (StatusCode::CONFLICT, "look the order up by its key before you use a new key"),
        Reason::KeyExpired => (StatusCode::CONFLICT, "use a new idempotency key"),
        Reason::OrderState => (StatusCode::CONFLICT, "GET /api/v1/orders/ID"),
        Reason::Killed | Reason::Mode | Reason::BreakerOpen | Reason::Unreconciled | Reason::NodesDiffer => {
            (StatusCode::CONFLICT, "wait until trading is allowed again, or set hold_ms in the order")
        }
        Reason::StaleRevision => {
            (StatusCode::CONFLICT, "GET /api/v1/config, then apply your change to the current revision")
        }
        Reason::Full => (StatusCode::INSUFFICIENT_STORAGE, "use keys that begin with a timestamp"),
        // The page of reasons cannot be written while one has no arm here.
        _ => (StatusCode::INTERNAL_SERVER_ERROR, READY),
    }
}

/// Returns the single reasons that a refusal lists in its details.
fn reasons(refused: &tonic::Status) -> Vec<OneReason> {
    let failure = refused.get_details_precondition_failure();
    let violations = failure.into_iter().flat_map(|failure| failure.violations);
    violations
        .map(|violation| OneReason { reason: violation.r#type, message: violation.description })
        .collect()
}

fn retry_after(refused: &tonic::Status) -> Option<Duration> {
    refused.get_details_retry_info()?.retry_delay
}

impl From<tonic::Status> for Refusal {
    fn from(refused: tonic::Status) -> Self {
        let message = refused.message().to_owned();
        let Some(reason) = reason_of(&refused) else { return Self::from_code(refused.code(), message) };
        let (mut status, mut next) = status_and_next(reason);
        let reasons = reasons(&refused);
        let retry_after = retry_after(&refused);

        // Without a time for a retry, the order exceeds a limit by itself. It can never succeed, and HTTP
        // clients would retry a 429 forever.
        if status == StatusCode::TOO_MANY_REQUESTS && !reasons.is_empty() && retry_after.is_none() {
            status = StatusCode::UNPROCESSABLE_ENTITY;
            next = "change the order; GET /api/v1/config shows the limits";
        }
        Self { reasons, retry_after, ..Self::new(status, reason.name(), message, next) }
    }
}

impl Refusal {
    /// Converts a gRPC error that has none of Tenure's reasons, by its code.
    fn from_code(code: Code, message: String) -> Self {
        let (status, reason) = match code {
            Code::InvalidArgument | Code::OutOfRange => (StatusCode::BAD_REQUEST, "INVALID"),
            Code::NotFound => (StatusCode::NOT_FOUND, "NOT_FOUND"),
            Code::PermissionDenied => (StatusCode::FORBIDDEN, "PERMISSION_DENIED"),
            Code::Unauthenticated => (StatusCode::UNAUTHORIZED, "UNAUTHENTICATED"),
            Code::ResourceExhausted => (StatusCode::TOO_MANY_REQUESTS, "LIMIT"),
            Code::FailedPrecondition | Code::Aborted | Code::AlreadyExists => {
                (StatusCode::CONFLICT, "REFUSED")
            }
            Code::Unimplemented => (StatusCode::NOT_IMPLEMENTED, "UNIMPLEMENTED"),
            // With any other code the request may have been executed.
            _ => return Self::outcome_unknown(message),
        };
        Self::new(status, reason, message, READY)
    }

    fn view(&self) -> View<'_> {
        let Self { status, reason, message, next, reasons, retry_after } = self;
        let retry_after_ms = retry_after.map(|pause| pause.as_millis() as u64);
        View { code: status.as_u16(), reason, message, next, reasons, retry_after_ms }
    }

    /// Returns the body as JSON text.
    pub(crate) fn json(&self) -> serde_json::Result<String> {
        serde_json::to_string(&self.view())
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let Self { status, reason, .. } = &self;
        let mut response = (*status, Json(self.view())).into_response();

        // The header has whole seconds. They are rounded up, so that the retry does not come too early.
        let known_s = self.retry_after.map(|pause| pause.as_millis().div_ceil(1_000) as u64);

        // These conditions pass soon: a client that waits a moment will be served.
        let is_transient = reason == "NO_QUORUM" || *status == StatusCode::TOO_MANY_REQUESTS;
        let default_s = is_transient.then_some(RETRY_AFTER_S);

        if let Some(seconds) = known_s.or(default_s) {
            response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        response
    }
}

/// Statuses of errors, each with its meaning.
type Errors = [(u16, &'static str)];

/// Errors that every route can return.
const ADMISSION_ERRORS: &Errors = &[
    (401, "The request needs a login."),
    (403, "The user lacks the role or the permission, or the strategy may not place this order."),
    (504, "Timeout. With `OUTCOME_UNKNOWN` the request may have been executed."),
];

const BODY_ERRORS: &Errors = &[
    (408, "The body did not arrive in time."),
    (413, "The body is too large."),
    (415, "The body is not declared as JSON."),
];

const HANDLER_ERRORS: &Errors = &[
    (400, "The request is malformed."),
    (404, "A name or an id is unknown."),
    (409, "The present state does not allow the request."),
    (422, "The order exceeds a limit of the desk. A retry cannot succeed."),
    (429, "A rate limit is exceeded, or the node is overloaded."),
    (503, "There is no quorum, or this node cannot serve the request. Nothing was executed."),
    (507, "The disks or the order store are full, or a limit of users, tokens or scopes is reached."),
];

impl Refusal {
    /// Returns a reference to the schema of the body.
    pub(crate) fn schema(operation: &mut Operation<'_>) -> Value {
        operation.schema::<View<'_>>()
    }

    pub(crate) fn describe_admission(operation: &mut Operation<'_>) {
        describe(operation, ADMISSION_ERRORS);
    }

    pub(crate) fn describe_body(operation: &mut Operation<'_>) {
        describe(operation, BODY_ERRORS);
    }
}

impl Describe for Refusal {
    fn describe(operation: &mut Operation<'_>) {
        describe(operation, HANDLER_ERRORS);
    }
}

fn describe(operation: &mut Operation<'_>, errors: &Errors) {
    let content = json!({JSON: {"schema": Refusal::schema(operation)}});
    let retry = json!({"description": "Seconds until a retry can succeed, if that is known.", "schema": {"type": "integer"}});
    for (status, about) in errors {
        let response = json!({"description": about, "headers": {"Retry-After": retry}, "content": content});
        operation.shared_response(*status, response);
    }
}

#[cfg(test)]
mod tests {
    use tonic_types::ErrorDetails;

    use super::*;

    #[test]
    fn reasons_map_to_http_status() {
        let expected = [
            ("NO_QUORUM", 503, true),
            ("OUT_OF_SERVICE", 503, false),
            ("OUTCOME_UNKNOWN", 504, false),
            ("EXPIRED", 409, false),
            ("FENCED", 409, false),
            ("NOT_HOLDER", 409, false),
            ("LIMIT", 429, true),
            ("DISK_LOW", 507, false),
            ("INVALID", 400, false),
            ("NOT_FOUND", 404, false),
            ("REFUSED", 409, false),
            ("INVALID_ORDER", 400, false),
            ("UNKNOWN_ORDER", 404, false),
            ("UNKNOWN_NAME", 404, false),
            ("NOT_PERMITTED", 403, false),
            ("ACCOUNT_MODE", 409, false),
            ("WRONG_LEASE", 409, false),
            ("DUPLICATE_KEY", 409, false),
            ("KEY_EXPIRED", 409, false),
            ("KEY_TOO_OLD", 409, false),
            ("ORDER_STATE", 409, false),
            ("KILLED", 409, false),
            ("MODE", 409, false),
            ("BREAKER_OPEN", 409, false),
            ("UNRECONCILED", 409, false),
            ("FULL", 507, false),
            ("STALE_REVISION", 409, false),
        ];
        for (reason, status, has_retry_after) in expected {
            let details = ErrorDetails::with_error_info(reason, "tenure", []);
            let refused = tonic::Status::with_error_details(Code::Internal, "why", details);
            let response = Refusal::from(refused).into_response();
            assert_eq!(response.status().as_u16(), status, "{reason}");
            assert_eq!(response.headers().contains_key(header::RETRY_AFTER), has_retry_after, "{reason}");
        }
    }

    #[test]
    fn status_of_each_reason_is_documented() {
        for reason in Reason::ALL {
            let mut documented = ADMISSION_ERRORS.iter().chain(HANDLER_ERRORS);
            assert!(documented.any(|(status, _)| *status == status_of(reason)), "{reason:?}");
        }
    }

    #[test]
    fn status_without_reason_has_unknown_outcome() {
        let status = |code| Refusal::from(tonic::Status::new(code, "why")).status.as_u16();
        for code in
            [Code::Unknown, Code::Cancelled, Code::DeadlineExceeded, Code::Unavailable, Code::Internal]
        {
            assert_eq!(status(code), 504, "{code:?}");
        }
        assert_eq!(status(Code::InvalidArgument), 400);
        assert_eq!(status(Code::PermissionDenied), 403);
        let foreign = ErrorDetails::with_error_info("SOMETHING", "elsewhere", []);
        let foreign = tonic::Status::with_error_details(Code::NotFound, "why", foreign);
        assert_eq!(Refusal::from(foreign).status.as_u16(), 404);
    }
}
