//! Order events and transfers of an account over Binance's WebSocket API: one connection with one
//! subscription.
//!
//! Only the leader subscribes. The other nodes keep a [`Standby`] connection for the moment when they become
//! the leader.
//!
//! Nothing may depend on these events: any of them can be lost, and Binance closes a connection after at most
//! a day. The stream ends at the first error, and the caller must then subscribe again and compare the open
//! orders.

use std::borrow::Cow;
use std::time::Duration;

use domain::AccountId;
use futures_util::stream::try_unfold;
use futures_util::{FutureExt, SinkExt, StreamExt};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::sync::broadcast;
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::Message;

use super::account::Account;
use super::list::ListStatus;
use super::message::{BalanceUpdate, ExecutionReport};
use crate::binance::message::{InvalidMessage, parse_json};
use crate::binance::refusal::{ApiError, Refusal};
use crate::binance::signature::signature;
use crate::binance::socket::{
    Connection, await_on_route, connect, receive, receive_text, report_refusal, stream_error,
};
use crate::binance::transport::Transport;
use crate::breaker::Purpose;
use crate::credentials::ApiKey;
use crate::exchange::{Event, Events, ReadError};
use crate::limits::{EVENTS_SILENCE_MAX, STANDBY_CONNECT_INTERVAL};
use crate::relay::BalanceEvent;
use crate::routes::Route;

const PATH: &str = "/ws-api/v3";

/// The connection of a node that does not lead. It has no subscription, and saves a take-over three round
/// trips.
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
    /// Keeps a connection ready for a take-over: answers the pings of the open one, or opens one if the last
    /// attempt was long enough ago.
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

        match connect(transport, PATH).await {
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
    /// Reads what has arrived, without waiting: the WebSocket library answers a ping with the next read.
    /// Drops a dead connection.
    fn answer_pings(&mut self, transport: &Transport) {
        let now_ms = transport.clock.steady_ms();
        let Some(idle) = &mut self.open else { return };

        let is_dead = loop {
            match idle.connection.next().now_or_never() {
                Some(Some(Ok(Message::Ping(_)))) => idle.heard_ms = now_ms,
                // Without a subscription only pings are expected. Anything else is an error or the end of the
                // connection.
                Some(_) => break true,
                // Nothing more has arrived. The exchange pings regularly, so a long silence shows a dead
                // connection.
                None => {
                    let silence = Duration::from_millis(now_ms.saturating_sub(idle.heard_ms));
                    break silence > EVENTS_SILENCE_MAX;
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

/// A message with an event, which is not parsed yet.
#[derive(Deserialize)]
struct Envelope<'a> {
    #[serde(borrow)]
    event: &'a RawValue,
}

/// The field of an event that decides how it is parsed.
#[derive(Deserialize)]
struct EventHead<'a> {
    #[serde(rename = "e", borrow)]
    kind: Cow<'a, str>,
}

/// Subscribes to the events of an account.
pub(super) async fn subscribe(account: &Account) -> Result<Events, ReadError> {
    let opened = open_subscribed(account).await;

    // Events may have been missed before now, and a gap makes bots read their balances. It is sent also after
    // a failure: bots then learn their balances at least once for each attempt.
    let relayed = account.session.balance_events.clone();
    let _ = relayed.send(BalanceEvent::Gap);

    let subscription = Subscription { connection: opened?, account: account.session.id.clone(), relayed };
    Ok(try_unfold(subscription, next_event).boxed())
}

/// Returns a connection with a subscription: the standby's connection if there is one, or else a new one.
async fn open_subscribed(account: &Account) -> Result<Connection, ReadError> {
    let transport = &account.session.transport;

    // A pause of the circuit breaker holds for subscriptions too.
    transport.admit(Purpose::Query).map_err(|why| stream_error(&why.0))?;
    let key = account.session.key.get().map_err(|why| stream_error(&why.0))?;

    let (route, mut connection) = match account.standby.take(transport) {
        Some(open) => open,
        None => connect(transport, PATH).await?,
    };
    await_on_route(transport, route, send_subscription(transport, &mut connection, &key)).await?;
    Ok(connection)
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
    let signature = signature(key, &format!("apiKey={}&timestamp={now_ms}", key.id()));
    let params = json!({"apiKey": key.id(), "timestamp": now_ms, "signature": signature});
    let request = json!({"id": 1, "method": "userDataStream.subscribe.signature", "params": params});
    connection.send(Message::text(request.to_string())).await.map_err(|error| stream_error(&error))?;

    let answer = receive(connection, EVENTS_SILENCE_MAX).await?;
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
    transport.weight.learn_limit(&answer["rateLimits"]);
    Ok(())
}

/// Returns the pause that an error demands. The WebSocket API gives the time at which it ends, not its
/// length.
fn retry_after(error: &Value) -> Option<Duration> {
    let until_ms = error["data"]["retryAfter"].as_u64()?;
    let now_ms = error["data"]["serverTime"].as_u64()?;
    Some(Duration::from_millis(until_ms.saturating_sub(now_ms)))
}

/// Returns the next order event or transfer, and relays balance events on the side. An error ends the stream.
async fn next_event(mut subscription: Subscription) -> Result<Option<(Event, Subscription)>, ReadError> {
    loop {
        let Subscription { connection, account, relayed } = &mut subscription;
        let message = receive_text(connection, EVENTS_SILENCE_MAX).await?;
        let Some((EventHead { kind }, event)) = event_in(message.as_str())? else { continue };

        // The exchange is about to close this connection. A new one reaches another server.
        if matches!(&*kind, "serverShutdown" | "eventStreamTerminated") {
            return Err(stream_error(&kind));
        }

        let is_of_balances = matches!(&*kind, "balanceUpdate" | "outboundAccountPosition");
        if is_of_balances && relayed.receiver_count() > 0 {
            let _ = relayed.send(BalanceEvent::Json(event.to_owned()));
        }

        // Nothing depends on a single event, so a bad one does not end the stream.
        match convert(&kind, event.as_bytes(), account) {
            Ok(Some(event)) => return Ok(Some((event, subscription))),
            Ok(None) => {}
            Err(InvalidMessage) => tracing::warn!(%account, %event, "skipped an event that cannot be parsed"),
        }
    }
}

/// Returns the head and the JSON of the event in a message; `None` if it has none. Fails if the message is no
/// JSON.
fn event_in(message: &str) -> Result<Option<(EventHead<'_>, &str)>, ReadError> {
    let event = match serde_json::from_str::<Envelope<'_>>(message) {
        Ok(envelope) => envelope.event.get(),
        Err(error) if error.is_data() => return Ok(None),
        Err(error) => return Err(stream_error(&error)),
    };
    let head = serde_json::from_str::<EventHead<'_>>(event).ok();
    Ok(head.map(|head| (head, event)))
}

/// Converts an event; `None` if it has no news for the log.
fn convert(kind: &str, event: &[u8], account: &AccountId) -> Result<Option<Event>, InvalidMessage> {
    Ok(match kind {
        "executionReport" => Some(Event::Order(parse_json::<ExecutionReport>(event)?.reports(account)?)),
        "balanceUpdate" => Some(Event::Transfer(parse_json::<BalanceUpdate>(event)?.transfer()?)),
        "listStatus" => parse_json::<ListStatus>(event)?.closed()?,
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_event_shows_its_fill() {
        let event = include_bytes!("../../../tests/recorded/annium/spot-event-1-order-filled.json");
        let Ok(Some(Event::Order(reports))) = convert("executionReport", event, &"main".parse().unwrap())
        else {
            panic!("no order")
        };

        let (_, fill) = reports.iter().flat_map(|report| report.trades()).next().unwrap();
        assert_eq!([fill.quantity, fill.price].map(|it| it.to_string()), ["5.85000000", "1.19800000"]);
    }

    #[test]
    fn event_is_found_in_its_envelope() {
        let event = r#"{"E":7,"e":"balanceUpdate","B":[{"e":1}]}"#;
        let message = format!(r#"{{"subscriptionId":0,"event":{event}}}"#);
        let (head, found) = event_in(&message).unwrap().unwrap();
        assert_eq!((&*head.kind, found), ("balanceUpdate", event));
    }

    #[test]
    fn only_invalid_json_ends_the_stream() {
        for message in ["7", "[]", r#"{"id":1}"#, r#"{"event":null}"#, r#"{"event":{"e":7}}"#] {
            assert!(matches!(event_in(message), Ok(None)), "{message}");
        }
        for message in ["", "<html>", r#"{"event":{"e":"#] {
            assert!(event_in(message).is_err(), "{message}");
        }
    }

    #[test]
    fn only_end_of_list_is_reported() {
        let is_reported = |status: &str| {
            let event = format!(r#"{{"s":"BTCUSDT","L":"{status}","O":[{{"i":8}}]}}"#);
            convert("listStatus", event.as_bytes(), &"main".parse().unwrap()).unwrap().is_some()
        };
        assert_eq!(["EXECUTING", "ALL_DONE"].map(is_reported), [false, true]);
    }
}
