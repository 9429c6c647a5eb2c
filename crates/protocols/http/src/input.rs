//! Extractors for path names, query parameters and JSON bodies. A malformed value is refused with the name of
//! its field.
//!
//! They run before the handler of a route. After an error the handler is not called. The client then gets
//! 400, or 408 for a body that is too slow, 413 for one that is too large, and 415 for one that is not
//! declared as JSON.

use std::error::Error;

use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::JsonRejection;
use axum::extract::{FromRequest, FromRequestParts, Path, Query, Request};
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use serde::de::DeserializeOwned;
use tenure_json::request::InvalidRequest;
use tokio::time::timeout;
use utoipa::{IntoParams, ToSchema};

use crate::limits::{BODY_BYTES_MAX, BODY_TIMEOUT};
use crate::openapi::{Describe, Operation};
use crate::refusal::Refusal;

const CORRECT: &str = "correct the request";

/// The name in the path, percent-decoded.
pub(crate) struct Name(pub(crate) String);

impl<S: Send + Sync> FromRequestParts<S> for Name {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        let name = Path::<String>::from_request_parts(parts, state).await;
        name.map(|Path(name)| Self(name)).map_err(|rejection| {
            invalid_request(format!("invalid name in the path: {}", rejection.body_text()))
        })
    }
}

impl Describe for Name {}

/// The query parameters.
pub(crate) struct Parameters<T>(pub(crate) T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for Parameters<T> {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refusal> {
        let query = Query::<T>::try_from_uri(&parts.uri);
        query
            .map(|Query(query)| Self(query))
            .map_err(|error| invalid_request(format!("invalid query parameters: {}", cause(&error))))
    }
}

impl<T: IntoParams> Describe for Parameters<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.query::<T>();
    }
}

/// A JSON body. It needs the content type `application/json`: a browser sends that to another origin only
/// after a preflight request, which this server never grants.
pub(crate) struct Body<T>(pub(crate) T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Body<T> {
    type Rejection = Refusal;

    async fn from_request(request: Request, state: &S) -> Result<Self, Refusal> {
        if !is_json(&request) {
            return Err(undeclared());
        }
        Ok(Self(parse(&read(request, state).await?)?))
    }
}

impl<T: ToSchema> Describe for Body<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.body::<T>(true);
        Refusal::describe_body(operation);
    }
}

/// A JSON body, or none for the defaults, so that an operator can stop trading without writing JSON. A
/// browser must send a body: otherwise any web page could make it send such a request.
pub(crate) struct OptionalBody<T>(pub(crate) T);

impl<T: DeserializeOwned + Default, S: Send + Sync> FromRequest<S> for OptionalBody<T> {
    type Rejection = Refusal;

    async fn from_request(request: Request, state: &S) -> Result<Self, Refusal> {
        let is_declared = is_json(&request);
        let is_from_browser = request.headers().contains_key(header::ORIGIN);
        let body = read(request, state).await?;

        // A page of another origin cannot declare JSON without a preflight request, which is never granted.
        let needs_content_type = is_from_browser || !body.is_empty();
        if needs_content_type && !is_declared {
            return Err(undeclared());
        }

        if body.is_empty() {
            return Ok(Self(T::default()));
        }
        Ok(Self(parse(&body)?))
    }
}

impl<T: ToSchema> Describe for OptionalBody<T> {
    fn describe(operation: &mut Operation<'_>) {
        operation.body::<T>(false);
        Refusal::describe_body(operation);
    }
}

/// Reads the whole body, within the limits of time and size.
async fn read<S: Send + Sync>(request: Request, state: &S) -> Result<Bytes, Refusal> {
    let body = timeout(BODY_TIMEOUT, Bytes::from_request(request, state)).await.map_err(|_| {
        let message =
            format!("timeout: the body did not arrive within {BODY_TIMEOUT:?}; nothing was executed");
        Refusal::invalid(StatusCode::REQUEST_TIMEOUT, message, "send the request again")
    })?;

    body.map_err(|rejection| match rejection.status() {
        StatusCode::PAYLOAD_TOO_LARGE => {
            let message = format!("the body exceeds the limit of {BODY_BYTES_MAX} bytes");
            Refusal::invalid(StatusCode::PAYLOAD_TOO_LARGE, message, "send a smaller body")
        }
        _ => invalid_request(format!("the body cannot be read: {}", rejection.body_text())),
    })
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Refusal> {
    // The parser would also accept an array with the fields in order.
    if !body.trim_ascii_start().starts_with(b"{") {
        return Err(invalid_request("the body must be a JSON object"));
    }

    let parsed = Json::<T>::from_bytes(body);
    parsed.map(|Json(body)| body).map_err(|rejection| match rejection {
        JsonRejection::JsonSyntaxError(error) => {
            invalid_request(format!("the body is not JSON: {}", cause(&error)))
        }
        error => invalid_request(format!("invalid body: {}", cause(&error))),
    })
}

fn undeclared() -> Refusal {
    Refusal::invalid(
        StatusCode::UNSUPPORTED_MEDIA_TYPE,
        "the body must be JSON with the content type application/json",
        "send the header `content-type: application/json`",
    )
}

/// Whether the request declares its body as JSON. Parameters such as `; charset=utf-8` are ignored.
fn is_json(request: &Request) -> bool {
    let declared = request.headers().get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let media_type = declared.and_then(|value| value.split(';').next()).map(str::trim);
    media_type.is_some_and(|media_type| media_type.eq_ignore_ascii_case("application/json"))
}

pub(crate) fn invalid_request(message: impl Into<String>) -> Refusal {
    Refusal::invalid(StatusCode::BAD_REQUEST, message, CORRECT)
}

impl From<InvalidRequest> for Refusal {
    fn from(InvalidRequest(message): InvalidRequest) -> Self {
        invalid_request(message)
    }
}

/// Returns the innermost error, which names the field. The outer ones name internal types.
fn cause(error: &dyn Error) -> String {
    match error.source() {
        Some(source) => cause(source),
        None => error.to_string(),
    }
}
