//! WebSocket connections for the events of an account.
//!
//! A failure of the stream must never count as one of the exchange: trading goes on without events. An error
//! must never show the path of a connection, which can contain a secret.

use std::fmt::Display;
use std::time::Duration;

use futures_util::StreamExt;
use serde_json::Value;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{ClientRequestBuilder, Error, Message, Utf8Bytes};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use super::refusal::Refusal;
use super::transport::{AGENT, Transport};
use crate::breaker::Purpose;
use crate::connect::{Endpoint, Socket};
use crate::exchange::{ReadError, Signal};
use crate::limits::{EVENT_BYTES_MAX, EVENT_READ_BYTES, READ_TIMEOUT};
use crate::pool::Reply;
use crate::routes::Route;

pub(super) type Connection = WebSocketStream<Box<dyn Socket>>;

/// Opens a WebSocket on the first route that accepts a connection, and returns it with that route. A failed
/// handshake is not repeated on another route.
pub(super) async fn connect(transport: &Transport, path: &str) -> Result<(Route, Connection), ReadError> {
    let (route, socket) = transport.events.open().await.map_err(|error| stream_error(&error))?;
    let handshake = upgrade(transport, transport.events.endpoint(route), path, socket);
    let connection = await_on_route(transport, route, handshake).await?;
    Ok((route, connection))
}

/// Awaits an answer of the exchange, with a timeout. After a failure the next connection takes another route.
pub(super) async fn await_on_route<T>(
    transport: &Transport,
    route: Route,
    answer: impl Future<Output = Result<T, ReadError>>,
) -> Result<T, ReadError> {
    let answer = timeout(READ_TIMEOUT, answer).await.unwrap_or_else(|elapsed| Err(stream_error(&elapsed)));
    answer.inspect_err(|_| transport.events.leave(route))
}

/// Runs the WebSocket handshake on an open socket.
async fn upgrade(
    transport: &Transport,
    to: &Endpoint,
    path: &str,
    socket: Box<dyn Socket>,
) -> Result<Connection, ReadError> {
    let config = WebSocketConfig::default()
        .read_buffer_size(EVENT_READ_BYTES)
        .max_message_size(Some(EVENT_BYTES_MAX))
        .max_frame_size(Some(EVENT_BYTES_MAX));

    // The socket is already encrypted if the endpoint demands it, so the URL is always `ws`.
    let url = format!("ws://{to}{path}").parse().map_err(|error| stream_error(&error))?;
    let upgrade = ClientRequestBuilder::new(url).with_header("User-Agent", AGENT);

    match client_async_with_config(upgrade, socket, Some(config)).await {
        Ok((connection, _)) => Ok(connection),
        // An HTTP answer instead of the upgrade can be a rate limit or a ban, so it is classified like a REST
        // answer.
        Err(Error::Http(response)) => {
            let (head, body) = response.into_parts();
            let body = body.unwrap_or_default().into();
            let reply =
                Reply { status: head.status.as_u16(), headers: head.headers, body, took: Duration::ZERO };
            match Refusal::from_reply(&reply) {
                Some(refusal) => Err(report_refusal(transport, &refusal)),
                None => Err(stream_error(&"the endpoint did not switch to WebSocket")),
            }
        }
        Err(error) => Err(stream_error(&error)),
    }
}

/// Returns the next message as JSON of any shape.
pub(super) async fn receive(connection: &mut Connection, silence_max: Duration) -> Result<Value, ReadError> {
    let text = receive_text(connection, silence_max).await?;
    serde_json::from_str(text.as_str()).map_err(|error| stream_error(&error))
}

/// Returns the next message, not parsed yet. The WebSocket library answers pings by itself, with the next
/// read.
pub(super) async fn receive_text(
    connection: &mut Connection,
    silence_max: Duration,
) -> Result<Utf8Bytes, ReadError> {
    loop {
        let received = timeout(silence_max, connection.next()).await;
        let Ok(received) = received else {
            return Err(stream_error(&"the exchange sent neither a message nor a ping for too long"));
        };

        match received {
            Some(Ok(Message::Text(text))) => return Ok(text),
            Some(Ok(Message::Close(_))) | None => {
                return Err(stream_error(&"the exchange closed the connection"));
            }
            Some(Ok(_)) => {}
            Some(Err(error)) => return Err(stream_error(&error)),
        }
    }
}

/// Returns the error for a refused subscription, and reports it to the circuit breaker if it also concerns
/// REST requests.
pub(super) fn report_refusal(transport: &Transport, refusal: &Refusal) -> ReadError {
    let ReadError { message, signal } = transport.error(refusal);

    // Rate limits and bans hold for REST too. A firewall or a failure at this other host does not.
    if matches!(signal, Signal::Blocked(_) | Signal::Failing) {
        return stream_error(&message);
    }

    transport.observe(Purpose::Query, signal, &message);
    ReadError { message, signal }
}

/// Returns an error without a health signal: the health of the exchange is judged by its answers to requests.
pub(super) fn stream_error(why: &dyn Display) -> ReadError {
    ReadError { message: format!("no event stream for the account: {why}"), signal: Signal::None }
}
