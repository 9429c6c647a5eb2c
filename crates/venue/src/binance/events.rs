//! Order events and transfers of an account over Binance's WebSocket API: one connection with one subscription.
//!
//! The controller subscribes while its node leads (`listener.rs`). Nothing may depend on these events: any of them can be lost,
//! and Binance closes a connection after at most a day. The stream ends at the first error, and the controller then subscribes
//! again and compares the open orders. The other nodes keep a [`Standby`] connection.

use std::fmt::Display;
use std::time::Duration;

use domain::AccountId;
use futures_util::stream::try_unfold;
use futures_util::{FutureExt, SinkExt, StreamExt};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::broadcast;
use tokio::time::{Instant, timeout};
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{ClientRequestBuilder, Error, Message};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use super::account::Account;
use super::message::{BalanceUpdate, ExecutionReport, InvalidMessage};
use super::refusal::{ApiError, Refusal};
use super::signature::ApiKey;
use super::transport::{AGENT, Transport};
use crate::breaker::Purpose;
use crate::connect::{Endpoint, Socket};
use crate::exchange::{Event, Events, ReadError, Signal};
use crate::limits::{EVENT_BYTES_MAX, EVENTS_SILENCE_MAX, READ_TIMEOUT, STANDBY_CONNECT_INTERVAL};
use crate::pool::Reply;
use crate::relay::BalanceEvent;
use crate::routes::Route;

const PATH: &str = "/ws-api/v3";

/// Hosts that serve only REST, each with the host of its WebSocket API. Any other host is assumed to serve both.
const HOSTS: [(&str, &str); 8] = [
    ("api.binance.com", "ws-api.binance.com"),
    ("api-gcp.binance.com", "ws-api.binance.com"),
    ("api1.binance.com", "ws-api.binance.com"),
    ("api2.binance.com", "ws-api.binance.com"),
    ("api3.binance.com", "ws-api.binance.com"),
    ("api4.binance.com", "ws-api.binance.com"),
    ("testnet.binance.vision", "ws-api.testnet.binance.vision"),
    ("demo-api.binance.com", "demo-ws-api.binance.com"),
];

type Connection = WebSocketStream<Box<dyn Socket>>;

/// Returns the event endpoint for the endpoint of a REST API.
pub(super) fn endpoint(rest: &Endpoint) -> Endpoint {
    let host = HOSTS.iter().find(|(host, _)| *host == rest.host).map_or(&*rest.host, |(_, events)| events);
    Endpoint { host: host.to_owned(), ..rest.clone() }
}

/// The connection of a node that does not lead. It has no subscription, and saves a take-over three round trips.
#[derive(Default)]
pub(super) struct Standby(Mutex<StandbyState>);

#[derive(Default)]
struct StandbyState {
    /// The connection, and the steady time at which the exchange was last heard on it.
    open: Option<(Route, Connection, u64)>,
    next_attempt: Option<Instant>,
}

impl Standby {
    /// Answers the pings of the connection, or opens one if the last attempt was long enough ago.
    pub(super) async fn keep(&self, transport: &Transport) {
        {
            let mut state = self.0.lock();
            state.answer_pings(transport);
            let is_early = state.next_attempt.is_some_and(|at| Instant::now() < at);
            if state.open.is_some() || is_early || transport.admit(Purpose::Question).is_err() {
                return;
            }
            state.next_attempt = Some(Instant::now() + STANDBY_CONNECT_INTERVAL);
        }
        match connect(transport).await {
            Ok((way, connection)) => {
                self.0.lock().open = Some((way, connection, transport.clock.steady_ms()))
            }
            Err(error) => tracing::debug!(%error, "a take-over will have to connect for events"),
        }
    }

    fn take(&self, transport: &Transport) -> Option<(Route, Connection)> {
        let mut state = self.0.lock();
        state.answer_pings(transport);
        state.open.take().map(|(way, connection, _)| (way, connection))
    }
}

impl StandbyState {
    /// Reads what has arrived. Drops the connection if that is more than pings, or if the exchange has been silent for too long.
    fn answer_pings(&mut self, transport: &Transport) {
        let now_ms = transport.clock.steady_ms();
        self.open.take_if(|(_, connection, heard_ms)| {
            loop {
                match connection.next().now_or_never() {
                    Some(Some(Ok(Message::Ping(_)))) => *heard_ms = now_ms,
                    Some(_) => return true,
                    None => {
                        return Duration::from_millis(now_ms.saturating_sub(*heard_ms)) > EVENTS_SILENCE_MAX;
                    }
                }
            }
        });
    }
}

/// The state of a stream of events.
struct Subscription {
    connection: Connection,
    account: AccountId,
    relayed: broadcast::Sender<BalanceEvent>,
}

pub(super) async fn subscribe(account: &Account) -> Result<Events, ReadError> {
    let (opened, relayed) = (open(account).await, account.balance_events.clone());
    // Also after a failure: bots then learn their balances at least once for each attempt.
    let _ = relayed.send(BalanceEvent::Gap);
    Ok(try_unfold(Subscription { connection: opened?, account: account.id.clone(), relayed }, next).boxed())
}

async fn open(Account { transport, key, standby, .. }: &Account) -> Result<Connection, ReadError> {
    let key = transport.admit(Purpose::Question).and_then(|()| key.get()).map_err(|why| lost(&why.0))?;
    let (way, mut connection) = match standby.take(transport) {
        Some(open) => open,
        None => connect(transport).await?,
    };
    on_way(transport, way, send_subscription(transport, &mut connection, &key)).await?;
    Ok(connection)
}

async fn connect(transport: &Transport) -> Result<(Route, Connection), ReadError> {
    let (way, socket) = transport.events.open().await.map_err(|error| lost(&error))?;
    Ok((way, on_way(transport, way, upgrade(transport, transport.events.endpoint(way), socket)).await?))
}

/// Awaits an answer of the exchange. After a failure the next connection takes another way.
async fn on_way<T>(
    transport: &Transport,
    way: Route,
    answer: impl Future<Output = Result<T, ReadError>>,
) -> Result<T, ReadError> {
    let answer = timeout(READ_TIMEOUT, answer).await.unwrap_or_else(|elapsed| Err(lost(&elapsed)));
    answer.inspect_err(|_| transport.events.leave(way))
}

async fn upgrade(
    transport: &Transport,
    to: &Endpoint,
    socket: Box<dyn Socket>,
) -> Result<Connection, ReadError> {
    let config = WebSocketConfig::default()
        .max_message_size(Some(EVENT_BYTES_MAX))
        .max_frame_size(Some(EVENT_BYTES_MAX));
    // The socket is already encrypted if the endpoint demands it, so the URL is always `ws`.
    let url = format!("ws://{to}{PATH}").parse().map_err(|error| lost(&error))?;
    let upgrade = ClientRequestBuilder::new(url).with_header("User-Agent", AGENT);
    let opened = client_async_with_config(upgrade, socket, Some(config)).await;
    let (connection, _) = opened.map_err(|error| match error {
        Error::Http(response) => {
            let (head, body) = response.into_parts();
            let (status, body) = (head.status.as_u16(), body.unwrap_or_default().into());
            let reply = Reply { status, headers: head.headers, body, took: Duration::ZERO };
            Refusal::of(&reply).map_or_else(
                || lost(&"the endpoint did not switch to WebSocket"),
                |refusal| refused(transport, &refusal),
            )
        }
        error => lost(&error),
    })?;
    Ok(connection)
}

async fn send_subscription(
    transport: &Transport,
    connection: &mut Connection,
    key: &ApiKey,
) -> Result<(), ReadError> {
    let now_ms = transport.clock.now_ms();
    let now_ms =
        now_ms.ok_or_else(|| lost(&"the exchange's time is unknown: its clock was not measured lately"))?;
    // The signature covers the parameters in alphabetical order.
    let signature = key.signature(&format!("apiKey={}&timestamp={now_ms}", key.id()));
    let params = json!({"apiKey": key.id(), "timestamp": now_ms, "signature": signature});
    let request = json!({"id": 1, "method": "userDataStream.subscribe.signature", "params": params});
    connection.send(Message::text(request.to_string())).await.map_err(|error| lost(&error))?;
    let answer = receive(connection).await?;
    match answer["status"].as_u64().and_then(|status| u16::try_from(status).ok()) {
        Some(200) => {
            if let Some(per_minute) = weight_per_minute(&answer["rateLimits"]) {
                transport.count.learn_limit(per_minute);
            }
            Ok(())
        }
        Some(status) => {
            let error = &answer["error"];
            let time_ms = |name: &str| error["data"][name].as_u64();
            let pause_ms = time_ms("retryAfter").zip(time_ms("serverTime"));
            let retry_after = pause_ms.map(|(until, now)| Duration::from_millis(until.saturating_sub(now)));
            Err(refused(
                transport,
                &Refusal { status, error: ApiError::deserialize(error).ok(), retry_after },
            ))
        }
        None => Err(lost(&"the answer to the subscription has no status")),
    }
}

/// Returns the request weight that the exchange allows an address per minute.
fn weight_per_minute(limits: &Value) -> Option<u32> {
    let is_meant = |it: &&Value| {
        (&it["rateLimitType"], &it["interval"], &it["intervalNum"])
            == (&json!("REQUEST_WEIGHT"), &json!("MINUTE"), &json!(1))
    };
    limits.as_array()?.iter().find(is_meant)?["limit"].as_u64()?.try_into().ok()
}

/// Reports a refused subscription. Rate limits and bans hold for REST too. A firewall or a failure at this other host does not.
fn refused(transport: &Transport, refusal: &Refusal) -> ReadError {
    let (signal, message) = (refusal.signal(), refusal.message());
    if matches!(signal, Signal::Blocked(_) | Signal::Failing) {
        return lost(&message);
    }
    transport.observe(Purpose::Question, signal, &message);
    ReadError { message, signal }
}

/// Returns an error without a health signal: the health of the exchange is judged by its answers to requests.
fn lost(why: &dyn Display) -> ReadError {
    ReadError { message: format!("no event stream for the account: {why}"), signal: Signal::None }
}

/// Returns the next event. An error ends the stream.
async fn next(mut subscription: Subscription) -> Result<Option<(Event, Subscription)>, ReadError> {
    loop {
        let Subscription { connection, account, relayed } = &mut subscription;
        let message = receive(connection).await?;
        let event = &message["event"];
        let is_of_balances = matches!(event["e"].as_str(), Some("balanceUpdate" | "outboundAccountPosition"));
        if is_of_balances && relayed.receiver_count() > 0 {
            let _ = relayed.send(BalanceEvent::Json(event.to_string()));
        }
        let parsed = match event["e"].as_str() {
            Some("executionReport") => {
                ExecutionReport::deserialize(event).map(|it| it.reports(account).map(Event::Order))
            }
            Some("balanceUpdate") => {
                BalanceUpdate::deserialize(event).map(|it| it.transfer().map(Event::Transfer))
            }
            // The exchange is about to close this connection. A new one reaches another server.
            Some(last @ ("serverShutdown" | "eventStreamTerminated")) => return Err(lost(&last)),
            _ => continue,
        };
        match parsed {
            Ok(Ok(event)) => return Ok(Some((event, subscription))),
            Ok(Err(InvalidMessage)) | Err(_) => {
                tracing::warn!(%account, %event, "skipped an event that cannot be parsed")
            }
        }
    }
}

/// Returns the next JSON message. The WebSocket library answers pings by itself, with the next read.
async fn receive(connection: &mut Connection) -> Result<Value, ReadError> {
    loop {
        let received = timeout(EVENTS_SILENCE_MAX, connection.next()).await;
        match received.map_err(|_| lost(&"the exchange sent neither a message nor a ping for too long"))? {
            Some(Ok(Message::Text(text))) => {
                return serde_json::from_str(&text).map_err(|error| lost(&error));
            }
            Some(Ok(Message::Close(_))) | None => return Err(lost(&"the exchange closed the connection")),
            Some(Ok(_)) => {}
            Some(Err(error)) => return Err(lost(&error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_hosts_have_separate_event_endpoints() {
        let events = |rest: &str| endpoint(&rest.parse().expect("an address")).to_string();
        assert_eq!(events("https://testnet.binance.vision"), "ws-api.testnet.binance.vision:443");
        assert_eq!(events("https://api3.binance.com"), "ws-api.binance.com:443");
        assert_eq!(events("http://127.0.0.1:7900"), "127.0.0.1:7900");
    }
}
