//! Handles REST requests: reads the request, applies a fault, and sends the answer.
//!
//! [`answer`] serves every path that is not a WebSocket. Only a fault or a failed journal leaves a request
//! without an answer.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Body as Bytes;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::Response;
use futures_util::{StreamExt, stream};
use tokio::task::yield_now;
use tokio::time::sleep;

use super::hub::Hub;
use super::{Address, DropConnection};
use crate::fault::{Redirect, RequestAct};
use crate::venue::{Arrival, Body, Call, Reply};

/// Turns an HTTP request into a [`Call`] and handles it.
pub(super) async fn answer(
    State(hub): State<Arc<Hub>>,
    Extension(Address(address)): Extension<Address>,
    head: Parts,
    body: axum::body::Bytes,
) -> Response {
    let text = String::from_utf8_lossy(&body);
    let api_key = head.headers.get("x-mbx-apikey").and_then(|key| key.to_str().ok());
    let query = head.uri.query().unwrap_or_default();
    let call = Call::rest(&address, head.method.as_str(), head.uri.path(), query, &text, api_key);
    handle(hub, call).await
}

/// Executes a request and returns its answer. If a fault applies, it does the fault's part on the connection:
/// it delays, cuts or drops the answer, or skips the execution.
async fn handle(hub: Arc<Hub>, call: Call) -> Response {
    let arrival = hub.with(|venue, now_ms| venue.arrive(now_ms, &call));
    let execute = || hub.with(|venue, now_ms| venue.execute(now_ms, &arrival, &call));
    match &arrival.act {
        // The exchange applies these two faults itself, within `execute`.
        None | Some(RequestAct::Answer(_) | RequestAct::Rewrite(_)) => to_response(execute()),
        Some(RequestAct::DropRequest) => abandoned(),
        Some(RequestAct::DropResponse) => {
            execute();
            abandoned()
        }
        Some(RequestAct::Hang(hang)) => {
            if hang.executed {
                execute();
            }
            sleep(Duration::from_millis(hang.ms)).await;
            abandoned()
        }
        Some(RequestAct::CutBody(cut)) => cut_short(execute(), cut.after_bytes),
        Some(RequestAct::Delay(_)) => delayed(&hub, &arrival, &call).await,
        Some(RequestAct::EngineDelay(delay)) => {
            let reply = execute();
            sleep(Duration::from_millis(delay.answer_after_ms)).await;
            to_response(reply)
        }
        Some(RequestAct::Close) => {
            let mut response = to_response(execute());
            response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
            response
        }
        Some(RequestAct::Redirect(redirect)) => redirected(redirect),
    }
}

/// Applies the fault `delay`: waits before the execution, and again before the answer.
async fn delayed(hub: &Hub, arrival: &Arrival, call: &Call) -> Response {
    let Some(RequestAct::Delay(delay)) = &arrival.act else { return abandoned() };
    sleep(Duration::from_millis(delay.before_ms)).await;
    let reply = hub.with(|venue, now_ms| venue.execute(now_ms, arrival, call));
    sleep(Duration::from_millis(delay.after_ms)).await;
    to_response(reply)
}

/// Converts an answer of the exchange to a complete HTTP response.
fn to_response(reply: Reply) -> Response {
    let (content_type, body) = encode_body(&reply.body);
    head(&reply, content_type, Bytes::from(body))
}

/// Returns the content type and the text of a body.
fn encode_body(body: &Body) -> (&'static str, String) {
    match body {
        Body::Json(text) => ("application/json;charset=UTF-8", text.clone()),
        Body::Html(text) => ("text/html", text.clone()),
    }
}

/// Builds a response with the status and the headers of `reply`, around the given body.
fn head(reply: &Reply, content_type: &'static str, body: Bytes) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = StatusCode::from_u16(reply.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    for (name, value) in &reply.headers {
        if let Ok(value) = HeaderValue::from_str(value) {
            headers.insert(HeaderName::from_static(name), value);
        }
    }
    response
}

/// Announces the full length, sends only some bytes, then closes the connection.
fn cut_short(reply: Reply, after_bytes: usize) -> Response {
    let (content_type, body) = encode_body(&reply.body);
    let length = body.len();
    let first_bytes = body.into_bytes().into_iter().take(after_bytes).collect::<Vec<u8>>();
    let cut = async {
        // Lets the bytes before the error go out first.
        yield_now().await;
        Err(io::Error::other("a fault cuts the body"))
    };
    let parts = stream::iter([Ok(first_bytes)]).chain(stream::once(cut));
    let mut response = head(&reply, content_type, Bytes::from_stream(parts));
    response.headers_mut().insert(header::CONTENT_LENGTH, HeaderValue::from(length));
    response
}

fn redirected(redirect: &Redirect) -> Response {
    let mut response = plain(StatusCode::from_u16(redirect.status).unwrap_or(StatusCode::FOUND));
    if let Ok(location) = HeaderValue::from_str(&redirect.location) {
        response.headers_mut().insert(header::LOCATION, location);
    }
    response
}

fn plain(status: StatusCode) -> Response {
    let mut response = Response::new(Bytes::empty());
    *response.status_mut() = status;
    response
}

/// Returns a response that is never sent: its mark makes the server close the connection instead.
fn abandoned() -> Response {
    let mut response = plain(StatusCode::INTERNAL_SERVER_ERROR);
    response.extensions_mut().insert(DropConnection);
    response
}
