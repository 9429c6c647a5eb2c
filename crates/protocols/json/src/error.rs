//! The body of an error response of the HTTP API.

use serde::Serialize;
use utoipa::ToSchema;

/// One reason of a refusal that has several.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = ErrorReason)]
pub struct OneReason {
    pub reason: String,
    pub message: String,
}

/// The body of an error response.
#[derive(Serialize, ToSchema)]
#[schema(as = Error)]
pub struct View<'a> {
    /// The HTTP status.
    pub code: u16,
    /// The reason code for programs, such as `FENCED`. docs/reasons.md lists them.
    pub reason: &'a str,
    /// The cause, for people.
    pub message: &'a str,
    /// The next step.
    pub next: &'a str,
    /// Everything that is wrong with an order.
    #[serde(skip_serializing_if = "<[OneReason]>::is_empty")]
    pub reasons: &'a [OneReason],
    /// Time until a retry can succeed, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub retry_after_ms: Option<u64>,
}
