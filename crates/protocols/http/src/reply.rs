//! Responses with a JSON body, and their headers: the origin of an answer (`tenure-…`), and the link to the
//! next page.
//!
//! Handlers return these types, so that their signatures name the body for the OpenAPI document.

use std::marker::PhantomData;

use axum::Json;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse, Response};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;
use wire::v1;

use crate::openapi::{Describe, Operation};

pub(crate) const JSON: &str = "application/json";

/// All characters except those that RFC 3986 calls unreserved.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The answer of a service, with the body `T`. It is serialised at once, so `T` can borrow from the request.
pub(crate) struct Reply<T>(Response, PhantomData<fn(T)>);

/// The answer of a service, with an array of `T` as its body.
pub(crate) struct List<T>(Response, PhantomData<T>);

/// A [`List`] with the link to its next page, if there may be one.
pub(crate) struct Paged<T>(pub(crate) List<T>, pub(crate) Option<HeaderValue>);

impl<T: Serialize> Reply<T> {
    pub(crate) fn new(header: Option<v1::ReplyHeader>, body: T) -> Self {
        Self((headers(header), Json(body)).into_response(), PhantomData)
    }
}

impl<T: Serialize> List<T> {
    pub(crate) fn new(header: Option<v1::ReplyHeader>, rows: Vec<impl Into<T>>) -> Self {
        let rows: Vec<T> = rows.into_iter().map(Into::into).collect();
        Self((headers(header), Json(rows)).into_response(), PhantomData)
    }
}

impl<T> IntoResponse for Reply<T> {
    fn into_response(self) -> Response {
        self.0
    }
}

impl<T> IntoResponse for List<T> {
    fn into_response(self) -> Response {
        self.0
    }
}

impl<T> IntoResponse for Paged<T> {
    fn into_response(self) -> Response {
        let Self(List(mut response, _), next) = self;
        response.headers_mut().extend(next.map(|link| (header::LINK, link)));
        response
    }
}

impl<T: ToSchema> Describe for Json<T> {
    fn describe(operation: &mut Operation<'_>) {
        let schema = operation.schema::<T>();
        operation.response(200, "The result.", JSON, schema);
    }
}

impl<T: ToSchema> Describe for Reply<T> {
    fn describe(operation: &mut Operation<'_>) {
        let schema = operation.schema::<T>();
        describe_answer(operation, schema);
    }
}

impl<T: ToSchema> Describe for List<T> {
    fn describe(operation: &mut Operation<'_>) {
        let row = operation.schema::<T>();
        describe_answer(operation, json!({"type": "array", "items": row}));
    }
}

impl<T: ToSchema> Describe for Paged<T> {
    fn describe(operation: &mut Operation<'_>) {
        let row = operation.schema::<T>();
        let response = describe_answer(operation, json!({"type": "array", "items": row}));
        response["headers"]["Link"] = json!({
            "description": "The URL of the next page. The last page has none.",
            "schema": {"type": "string"},
        });
    }
}

/// Describes the status 200 with the headers of [`headers`].
fn describe_answer<'a>(operation: &'a mut Operation<'_>, schema: Value) -> &'a mut Value {
    let response = operation.response(200, "The result.", JSON, schema);
    for (name, kind, is_required, about) in [
        ("tenure-cluster-id", "string", false, "The id of the cluster."),
        ("tenure-node", "integer", true, "The id of the node that answers."),
        ("tenure-term", "integer", true, "The Raft term."),
        ("tenure-log-index", "integer", true, "The log index of the state."),
        ("tenure-serial", "integer", true, "The sequence number of the state. A greater one is newer."),
        ("tenure-repeated", "boolean", false, "The request had run before under the same `request_id`."),
    ] {
        response["headers"][name] =
            json!({"description": about, "required": is_required, "schema": {"type": kind}});
    }
    response
}

/// Returns the `tenure-…` headers, which name the node and the state that an answer comes from.
fn headers(header: Option<v1::ReplyHeader>) -> HeaderMap {
    let v1::ReplyHeader { cluster_id, node, term, log_index, serial, repeated } = header.unwrap_or_default();
    let mut headers = HeaderMap::new();
    if let Ok(cluster_id) = HeaderValue::try_from(cluster_id) {
        headers.insert("tenure-cluster-id", cluster_id);
    }
    headers.insert("tenure-node", node.into());
    headers.insert("tenure-term", term.into());
    headers.insert("tenure-log-index", log_index.into());
    headers.insert("tenure-serial", serial.into());
    if repeated {
        headers.insert("tenure-repeated", HeaderValue::from_static("true"));
    }
    headers
}

/// Returns the `Link` header to the next page (RFC 8288).
pub(crate) fn next_link<'a>(
    path: &str,
    parameters: impl IntoIterator<Item = (&'a str, String)>,
) -> HeaderValue {
    let pairs = parameters
        .into_iter()
        .map(|(name, value)| format!("{name}={}", utf8_percent_encode(&value, RESERVED)));
    let query = pairs.collect::<Vec<_>>().join("&");
    HeaderValue::try_from(format!("<{path}?{query}>; rel=\"next\"")).expect("everything unusual was encoded")
}
