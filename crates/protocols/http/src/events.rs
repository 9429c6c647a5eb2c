//! [`Events`]: the answers of a streaming method as server-sent events.
//!
//! If the service ends the stream, the last event is `error`, with the body of an error response.

use std::convert::Infallible;
use std::marker::PhantomData;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use serde::Serialize;
use serde_json::json;
use tonic::Status;
use utoipa::ToSchema;

use crate::input::invalid_request;
use crate::openapi::{Describe, Operation};
use crate::refusal::Refusal;

/// The data of an event.
pub(crate) trait EventData: Serialize + ToSchema + 'static {
    /// The name of the event.
    const EVENT: &'static str;
}

/// A stream of events whose data is `T`.
pub(crate) struct Events<T>(BoxStream<'static, Event>, PhantomData<T>);

impl<T: EventData> Events<T> {
    /// Takes the data of each event, and its id if a client can resume after it.
    pub(crate) fn new(
        changes: impl Stream<Item = Result<(T, Option<u64>), Status>> + Send + 'static,
    ) -> Self {
        let events = changes.map(|change| match change {
            Ok((data, id)) => event(T::EVENT, serde_json::to_string(&data), id),
            Err(ended) => event("error", Refusal::from(ended).json(), None),
        });
        Self(events.boxed(), PhantomData)
    }

    /// Sends an id first: without one a client that reconnects would miss changes.
    pub(crate) fn after(self, id: u64) -> Self {
        let first = stream::iter([Event::default().id(id.to_string())]);
        Self(first.chain(self.0).boxed(), PhantomData)
    }
}

fn event(name: &str, data: serde_json::Result<String>, id: Option<u64>) -> Event {
    let event = Event::default().event(name).data(data.expect("strings and numbers"));
    match id {
        Some(id) => event.id(id.to_string()),
        None => event,
    }
}

impl<T> IntoResponse for Events<T> {
    fn into_response(self) -> Response {
        Sse::new(self.0.map(Ok::<_, Infallible>)).keep_alive(KeepAlive::default()).into_response()
    }
}

impl<T: EventData> Describe for Events<T> {
    fn describe(operation: &mut Operation<'_>) {
        let events = json!({T::EVENT: operation.schema::<T>(), "error": Refusal::schema(operation)});
        let about =
            "Server-sent events. `x-events` has the schema of the data of each. `error` is the last one.";
        operation.response(200, about, "text/event-stream", json!({"type": "string"}))["x-events"] = events;
    }
}

/// The header of a browser that reopens an event stream, with the id of the last event that it received.
pub(crate) struct LastEventId(pub(crate) Option<u64>);

impl<S: Send + Sync> FromRequestParts<S> for LastEventId {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refusal> {
        let Some(header) = parts.headers.get("last-event-id") else { return Ok(Self(None)) };
        match header.to_str().unwrap_or_default().parse::<u64>() {
            Ok(id) => Ok(Self(Some(id))),
            Err(_) => Err(invalid_request("last-event-id: must be the id of an event")),
        }
    }
}

impl Describe for LastEventId {
    fn describe(operation: &mut Operation<'_>) {
        operation.parameter(json!({
            "name": "Last-Event-ID",
            "in": "header",
            "description": "Starts after this event. It takes precedence over `after`.",
            "schema": {"type": "integer", "minimum": 0},
        }));
    }
}
