//! Order events and transfers of an account over Binance's WebSocket API: one connection with one subscription.
//!
//! Only the leader subscribes. The other nodes keep a [`Standby`] connection for a *take-over*, the moment when they become the
//! leader. A *route* is one of the URLs of the event stream.
//!
//! Nothing may depend on these events: any of them can be lost, and Binance closes a connection after at most a day. The stream
//! ends at the first error, and the caller must then subscribe again and compare the open orders.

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
use super::list::ListStatus;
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
    let host = match HOSTS.iter().find(|(rest_host, _)| *rest_host == rest.host) {
        Some((_, events_host)) => *events_host,
        None => rest.host.as_str(),
    };
    Endpoint { host: host.to_owned(), ..rest.clone() }
}

/// The connection of a node that does not lead. It has no subscription, and saves a take-over three round trips.
#[derive(Default)]
pub(super) struct Standby(Mutex<StandbyState>);

#[derive(Default)]
struct StandbyState {
    open: Option<IdleConnection>,
    /// The earliest time for a new connection. Binance limits the connections that an address may open.
    next_attempt: Option<Instant>,
}

struct IdleConnection {
    route: Route,
    connection: Connection,
    /// The steady time at which the exchange was last heard on it.
    heard_ms: u64,
}

impl Standby {
    /// Answers the pings of the connection, or opens one if the last attempt was long enough ago.
    pub(super) async fn keep(&self, transport: &Transport) {
        // The lock is released before the connection is opened.
        {
            let mut state = self.0.lock();
            state.answer_pings(transport);

            let is_early = state.next_attempt.is_some_and(|at| Instant::now() < at);
            if state.open.is_some() || is_early || transport.admit(Purpose::Query).is_err() {
                return;
            }
            state.next_attempt = Some(Instant::now() + STANDBY_CONNECT_INTERVAL);
        }

        match connect(transport).await {
            Ok((route, connection)) => {
                let heard_ms = transport.clock.steady_ms();
                self.0.lock().open = Some(IdleConnection { route, connection, heard_ms });
            }
            Err(error) => tracing::debug!(%error, "a take-over will have to connect for events"),
        }
    }

    /// Takes the connection for a subscription, if there is one and it is still alive.
    fn take(&self, transport: &Transport) -> Option<(Route, Connection)> {
        let mut state = self.0.lock();
        state.answer_pings(transport);
        let idle = state.open.take()?;
        Some((idle.route, idle.connection))
    }
}

impl StandbyState {
    /// Reads what has arrived, without waiting: the WebSocket library answers a ping with the next read. Drops a dead connection.
    fn answer_pings(&mut self, transport: &Transport) {
        let now_ms = transport.clock.steady_ms();
        let Some(idle) = &mut self.open else { return };

        let is_dead = loop {
            match idle.connection.next().now_or_never() {
                Some(Some(Ok(Message::Ping(_)))) => idle.heard_ms = now_ms,
                // Without a subscription only pings are expected. Anything else is an error or the end of the connection.
                Some(_) => break true,
                None => {
                    break Duration::from_millis(now_ms.saturating_sub(idle.heard_ms)) > EVENTS_SILENCE_MAX;
                }
            }
        };
        if is_dead {
            self.open = None;
        }
    }
}

/// The state of a stream of events.
struct Subscription {
    connection: Connection,
    account: AccountId,
    /// Gets the balance events unparsed, for bots.
    relayed: broadcast::Sender<BalanceEvent>,
}

/// Subscribes to the events of an account.
pub(super) async fn subscribe(account: &Account) -> Result<Events, ReadError> {
    let opened = open_subscribed(account).await;

    // Events may have been missed before now, and a gap makes bots read their balances. It is sent also after a failure: bots
    // then learn their balances at least once for each attempt.
    let relayed = account.balance_events.clone();
    let _ = relayed.send(BalanceEvent::Gap);

    let subscription = Subscription { connection: opened?, account: account.id.clone(), relayed };
    Ok(try_unfold(subscription, next_event).boxed())
}

/// Returns a connection with a subscription: the standby's connection if there is one, or else a new one.
async fn open_subscribed(account: &Account) -> Result<Connection, ReadError> {
    let transport = &account.transport;
    transport.admit(Purpose::Query).map_err(|why| stream_error(&why.0))?;
    let key = account.key.get().map_err(|why| stream_error(&why.0))?;

    let (route, mut connection) = match account.standby.take(transport) {
        Some(open) => open,
        None => connect(transport).await?,
    };
    await_on_route(transport, route, send_subscription(transport, &mut connection, &key)).await?;
    Ok(connection)
}

/// Opens a WebSocket connection, without a subscription.
async fn connect(transport: &Transport) -> Result<(Route, Connection), ReadError> {
    let (route, socket) = transport.events.open().await.map_err(|error| stream_error(&error))?;
    let handshake = upgrade(transport, transport.events.endpoint(route), socket);
    let connection = await_on_route(transport, route, handshake).await?;
    Ok((route, connection))
}

/// Awaits an answer of the exchange, with a timeout. After a failure the next connection takes another route.
async fn await_on_route<T>(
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
    socket: Box<dyn Socket>,
) -> Result<Connection, ReadError> {
    let config = WebSocketConfig::default()
        .max_message_size(Some(EVENT_BYTES_MAX))
        .max_frame_size(Some(EVENT_BYTES_MAX));

    // The socket is already encrypted if the endpoint demands it, so the URL is always `ws`.
    let url = format!("ws://{to}{PATH}").parse().map_err(|error| stream_error(&error))?;
    let upgrade = ClientRequestBuilder::new(url).with_header("User-Agent", AGENT);

    match client_async_with_config(upgrade, socket, Some(config)).await {
        Ok((connection, _)) => Ok(connection),
        // An HTTP answer instead of the upgrade can be a rate limit or a ban, so it is classified like a REST answer.
        Err(Error::Http(response)) => {
            let (head, body) = response.into_parts();
            let body = body.unwrap_or_default().into();
            let reply =
                Reply { status: head.status.as_u16(), headers: head.headers, body, took: Duration::ZERO };
            match Refusal::of(&reply) {
                Some(refusal) => Err(report_refusal(transport, &refusal)),
                None => Err(stream_error(&"the endpoint did not switch to WebSocket")),
            }
        }
        Err(error) => Err(stream_error(&error)),
    }
}

/// Sends the signed request for the account's events, and waits for its answer.
async fn send_subscription(
    transport: &Transport,
    connection: &mut Connection,
    key: &ApiKey,
) -> Result<(), ReadError> {
    let Some(now_ms) = transport.clock.now_ms() else {
        return Err(stream_error(&"the exchange's time is unknown: its clock was not measured lately"));
    };

    // The signature covers the parameters in alphabetical order.
    let signature = key.signature(&format!("apiKey={}&timestamp={now_ms}", key.id()));
    let params = json!({"apiKey": key.id(), "timestamp": now_ms, "signature": signature});
    let request = json!({"id": 1, "method": "userDataStream.subscribe.signature", "params": params});
    connection.send(Message::text(request.to_string())).await.map_err(|error| stream_error(&error))?;

    let answer = receive(connection).await?;
    let Some(status) = answer["status"].as_u64().and_then(|status| u16::try_from(status).ok()) else {
        return Err(stream_error(&"the answer to the subscription has no status"));
    };
    if status != 200 {
        let error = &answer["error"];
        let retry_after = retry_after(error);
        let refusal = Refusal { status, error: ApiError::deserialize(error).ok(), retry_after };
        return Err(report_refusal(transport, &refusal));
    }

    // The headers of REST answers have only the used weight. This answer also has the limit.
    if let Some(per_minute) = weight_per_minute(&answer["rateLimits"]) {
        transport.weight.learn_limit(per_minute);
    }
    Ok(())
}

/// Returns the pause that an error demands. The WebSocket API gives the time at which it ends, not its length.
fn retry_after(error: &Value) -> Option<Duration> {
    let until_ms = error["data"]["retryAfter"].as_u64()?;
    let now_ms = error["data"]["serverTime"].as_u64()?;
    Some(Duration::from_millis(until_ms.saturating_sub(now_ms)))
}

/// Returns the request weight that the exchange allows an address per minute.
fn weight_per_minute(limits: &Value) -> Option<u32> {
    for limit in limits.as_array()? {
        let is_per_minute = limit["interval"] == json!("MINUTE") && limit["intervalNum"] == json!(1);
        if limit["rateLimitType"] == json!("REQUEST_WEIGHT") && is_per_minute {
            return limit["limit"].as_u64()?.try_into().ok();
        }
    }
    None
}

/// Returns the error for a refused subscription, and reports it to the circuit breaker if it also concerns REST requests.
fn report_refusal(transport: &Transport, refusal: &Refusal) -> ReadError {
    let signal = refusal.signal();
    let message = refusal.message();

    // Rate limits and bans hold for REST too. A firewall or a failure at this other host does not.
    if matches!(signal, Signal::Blocked(_) | Signal::Failing) {
        return stream_error(&message);
    }

    transport.observe(Purpose::Query, signal, &message);
    ReadError { message, signal }
}

/// Returns an error without a health signal: the health of the exchange is judged by its answers to requests.
fn stream_error(why: &dyn Display) -> ReadError {
    ReadError { message: format!("no event stream for the account: {why}"), signal: Signal::None }
}

/// Returns the next order event or transfer, and relays balance events on the side. An error ends the stream.
async fn next_event(mut subscription: Subscription) -> Result<Option<(Event, Subscription)>, ReadError> {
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
                ExecutionReport::deserialize(event).map(|report| report.reports(account).map(Event::Order))
            }
            Some("balanceUpdate") => {
                BalanceUpdate::deserialize(event).map(|update| update.transfer().map(Event::Transfer))
            }
            Some("listStatus") if event["L"] == "ALL_DONE" => {
                ListStatus::deserialize(event).map(|list| list.closed())
            }
            // The exchange is about to close this connection. A new one reaches another server.
            Some(last @ ("serverShutdown" | "eventStreamTerminated")) => return Err(stream_error(&last)),
            _ => continue,
        };

        // Nothing depends on a single event, so a bad one does not end the stream.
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
        let Ok(received) = received else {
            return Err(stream_error(&"the exchange sent neither a message nor a ping for too long"));
        };

        match received {
            Some(Ok(Message::Text(text))) => {
                return serde_json::from_str(&text).map_err(|error| stream_error(&error));
            }
            Some(Ok(Message::Close(_))) | None => {
                return Err(stream_error(&"the exchange closed the connection"));
            }
            Some(Ok(_)) => {}
            Some(Err(error)) => return Err(stream_error(&error)),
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
