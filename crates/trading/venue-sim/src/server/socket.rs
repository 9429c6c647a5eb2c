//! WebSocket connections: the WebSocket API with the user data stream, and the market streams.
//!
//! Each connection has a bounded queue of outgoing messages, a heartbeat and a maximum age. It closes if the
//! client does not read, does not answer pings, or is banned.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::extract::{Path, State};
use axum::http::Uri;
use axum::response::Response;
use futures_util::StreamExt;
use futures_util::stream::{BoxStream, FuturesUnordered};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::Address;
use super::heartbeat::{Heartbeat, HeartbeatAction};
use super::hub::Hub;
use crate::engine::Product;
use crate::fault::RequestAct;
use crate::limits::{BODY_BYTES_MAX, CONNECTION_AGE_MAX, REQUESTS_IN_FLIGHT_MAX};
use crate::network::Block;
use crate::venue::{BANNED, Call, Frame};

/// The path of the WebSocket API of futures.
pub(super) const FUTURES_API: &str = "/ws-fapi/v1";

/// Size of one read from a client. The buffer is zeroed before each attempt, which follows every message that
/// is sent.
const READ_BYTES: usize = 4 << 10;

/// Serves the WebSocket API of spot or of futures.
pub(super) async fn api(
    State(hub): State<Arc<Hub>>,
    Extension(Address(address)): Extension<Address>,
    uri: Uri,
    upgrade: WebSocketUpgrade,
) -> Response {
    let product = if uri.path() == FUTURES_API { Product::Futures } else { Product::Spot };
    let returns_rate_limits = !uri.query().unwrap_or_default().contains("returnRateLimits=false");
    with_limits(upgrade).on_upgrade(move |socket| async move {
        let linked =
            hub.link(|venue, now_ms| venue.connect_to(product, now_ms, &address, returns_rate_limits));
        let Some((id, frames)) = linked else { return };
        let api = Api { hub: hub.clone(), product, address, id };
        run_connection(&hub, &api.address, product, socket, frames, |text| {
            tokio::spawn(api.clone().carry(text))
        })
        .await;
        hub.unlink(id);
    })
}

/// The path prefixes of all streams: none for spot, the others for futures. Futures clients use one prefix
/// for each kind of stream; here every stream is available on each.
pub(super) const PREFIXES: [&str; 8] = [
    "",
    "/public",
    "/market",
    "/private",
    "/fstream",
    "/fstream/public",
    "/fstream/market",
    "/fstream/private",
];

/// Returns the product of a stream's path: spot without a prefix, futures with one.
fn product(uri: &Uri) -> Product {
    let is_spot = uri.path().starts_with("/ws") || uri.path().starts_with("/stream");
    if is_spot { Product::Spot } else { Product::Futures }
}

/// Serves market streams by name, such as `/ws/btcusdt@trade`. Futures account streams are served too, also
/// as `/ws?listenKey=…`. Clients can subscribe to more by request.
pub(super) async fn raw(
    State(hub): State<Arc<Hub>>,
    Extension(Address(address)): Extension<Address>,
    uri: Uri,
    streams: Option<Path<String>>,
    upgrade: WebSocketUpgrade,
) -> Response {
    let wanted = streams.map_or_else(|| Wanted::of_query(&uri), |Path(streams)| Wanted::Streams(streams));
    // `false`: the messages have no envelope with the name of their stream.
    listen(hub, address, product(&uri), false, wanted, upgrade)
}

/// Serves market streams in an envelope with the name of the stream:
/// `/stream?streams=btcusdt@trade/ethusdt@trade`.
pub(super) async fn combined(
    State(hub): State<Arc<Hub>>,
    Extension(Address(address)): Extension<Address>,
    uri: Uri,
    upgrade: WebSocketUpgrade,
) -> Response {
    listen(hub, address, product(&uri), true, Wanted::of_query(&uri), upgrade)
}

/// The first subscriptions of a connection, which its URL names.
enum Wanted {
    /// Names of streams, separated by slashes.
    Streams(String),
    /// A futures user data stream, with the types of its events if the URL selects some.
    Account { listen_key: String, events: Option<String> },
}

impl Wanted {
    /// Reads `streams`, or else `listenKey` and `events`.
    fn of_query(uri: &Uri) -> Wanted {
        match (query_value(uri, "streams="), query_value(uri, "listenKey=")) {
            (None, Some(listen_key)) if product(uri) == Product::Futures => {
                Wanted::Account { listen_key, events: query_value(uri, "events=") }
            }
            (streams, _) => Wanted::Streams(streams.unwrap_or_default()),
        }
    }
}

/// Returns the decoded value of a query parameter. `name` includes the `=`.
fn query_value(uri: &Uri, name: &str) -> Option<String> {
    let value = uri.query()?.split('&').find_map(|pair| pair.strip_prefix(name))?;
    Some(percent_decode_str(value).decode_utf8_lossy().into_owned())
}

/// Upgrades the connection and serves streams on it until it closes.
fn listen(
    hub: Arc<Hub>,
    address: String,
    product: Product,
    is_combined: bool,
    wanted: Wanted,
    upgrade: WebSocketUpgrade,
) -> Response {
    with_limits(upgrade).on_upgrade(move |socket| async move {
        let linked = hub.link(|venue, now_ms| match &wanted {
            Wanted::Streams(streams) => {
                let names: Vec<&str> = streams.split('/').filter(|name| !name.is_empty()).collect();
                venue.listen(now_ms, product, is_combined, &names)
            }
            Wanted::Account { listen_key, events } => {
                venue.listen_by_query(now_ms, is_combined, listen_key, events.as_deref())
            }
        });
        let Some((id, frames)) = linked else { return };

        let shared_hub = hub.clone();
        let instruct = move |text: String| {
            let answer = shared_hub.with(|venue, _| venue.instruct(id, &text));
            tokio::spawn(async move { SocketAnswer::Text(answer.to_string()) })
        };

        run_connection(&hub, &address, product, socket, frames, instruct).await;
        hub.unlink(id);
    })
}

fn with_limits(upgrade: WebSocketUpgrade) -> WebSocketUpgrade {
    upgrade.max_message_size(BODY_BYTES_MAX).read_buffer_size(READ_BYTES)
}

/// A task that computes an answer.
type Answering = JoinHandle<SocketAnswer>;

enum SocketAnswer {
    Text(String),
    /// The answer is sent as a frame instead.
    Elsewhere,
    /// The connection closes without an answer.
    Never,
}

/// Runs one connection until either side closes it. `frames` are the exchange's messages for it. `answer`
/// starts a task for each request, and answers are sent as soon as they are ready, in any order.
async fn run_connection(
    hub: &Hub,
    address: &str,
    product: Product,
    mut socket: WebSocket,
    mut frames: BoxStream<'static, Frame>,
    answer: impl Fn(String) -> Answering,
) {
    let mut answers = FuturesUnordered::new();
    let mut heartbeat = Heartbeat::new(product, hub.pong_timeout());
    let mut age = pin!(sleep(CONNECTION_AGE_MAX));
    let mut blocked = pin!(hub.blocked(address, |block| block != Block::Nothing));
    loop {
        let has_room = answers.len() < REQUESTS_IN_FLIGHT_MAX;
        // The order is fixed instead of random, so that the same seed gives the same conversation.
        let outgoing = tokio::select! {
            biased;
            () = &mut blocked => return,
            frame = frames.next() => match frame {
                Some(Frame::Text(text)) => Message::Text(text.into()),
                // The frames end when the hub drops a client whose queue is full.
                Some(Frame::Close) | None => Message::Close(None),
            },
            Some(answered) = answers.next() => match answered {
                Ok(SocketAnswer::Text(text)) => Message::Text(text.into()),
                Ok(SocketAnswer::Elsewhere) => continue,
                Ok(SocketAnswer::Never) | Err(_) => return,
            },
            message = socket.recv(), if has_room => match message {
                Some(Ok(Message::Text(text))) => {
                    answers.push(answer(text.as_str().to_owned()));
                    continue;
                }
                Some(Ok(Message::Pong(payload))) => {
                    heartbeat.pong(&payload);
                    continue;
                }
                Some(Ok(Message::Binary(_) | Message::Ping(_))) => continue,
                Some(Ok(Message::Close(_)) | Err(_)) | None => return,
            },
            // At the limit of requests no message is read, and so no pong either. No ping may time out then.
            beat = heartbeat.next(), if has_room => match beat {
                HeartbeatAction::Ping(payload) => Message::Ping(payload.into()),
                HeartbeatAction::Silence => Message::Close(None),
            },
            () = &mut age => Message::Close(None),
        };
        let is_last = matches!(outgoing, Message::Close(_));

        // After a failed write of the journal, a message could report a change that a restart loses.
        if hub.is_broken() {
            return;
        }
        // A client that does not read blocks this for no longer than one that does not answer pings.
        let sent = timeout(heartbeat.timeout(), socket.send(outgoing)).await;
        if !matches!(sent, Ok(Ok(()))) || is_last {
            return;
        }
    }
}

/// A connection to the WebSocket API.
#[derive(Clone)]
struct Api {
    hub: Arc<Hub>,
    product: Product,
    address: String,
    id: u64,
}

impl Api {
    /// Carries a request to the exchange and its answer back.
    async fn carry(self, text: String) -> SocketAnswer {
        self.hub.travel().await;
        let answer = self.answer(text).await;
        self.hub.travel().await;
        answer
    }

    /// Parses a request of the WebSocket API and handles it. Refuses invalid JSON, and a request without a
    /// method.
    async fn answer(&self, text: String) -> SocketAnswer {
        let request: Value = match serde_json::from_str(&text) {
            Ok(request) => request,
            Err(_) => return SocketAnswer::Text(refused(&Value::Null, 400, -1135, "Invalid JSON Request")),
        };
        let id = request["id"].clone();
        let Some(method) = request["method"].as_str() else {
            let msg = "Mandatory parameter 'method' was not sent, was empty/null, or malformed.";
            return SocketAnswer::Text(refused(&id, 400, -1102, msg));
        };
        let call = Call::ws_of(self.product, &self.address, self.id, method, request.get("params"));
        self.handle(&id, &call).await
    }

    /// Executes a request and returns its answer. If a fault applies, it does the fault's part on the
    /// connection: it delays or drops the answer, or skips the execution.
    async fn handle(&self, id: &Value, call: &Call) -> SocketAnswer {
        let arrival = self.hub.with(|venue, now_ms| venue.arrive(now_ms, call));
        let execute = || self.hub.with(|venue, now_ms| venue.execute_ws(now_ms, &arrival, call, id));
        match &arrival.act {
            None | Some(RequestAct::Answer(_) | RequestAct::Rewrite(_)) => self.answer_with(&execute()),
            Some(RequestAct::DropRequest | RequestAct::Redirect(_)) => SocketAnswer::Never,
            Some(RequestAct::DropResponse | RequestAct::CutBody(_)) => {
                execute();
                SocketAnswer::Never
            }
            Some(RequestAct::Hang(hang)) => {
                if hang.executed {
                    execute();
                }
                sleep(Duration::from_millis(hang.ms)).await;
                SocketAnswer::Never
            }
            Some(RequestAct::Delay(delay)) => {
                sleep(Duration::from_millis(delay.before_ms)).await;
                let answer = execute();
                sleep(Duration::from_millis(delay.after_ms)).await;
                self.answer_with(&answer)
            }
            Some(RequestAct::EngineDelay(delay)) => {
                let answer = execute();
                sleep(Duration::from_millis(delay.answer_after_ms)).await;
                self.answer_with(&answer)
            }
            Some(RequestAct::Close) => self.answer_and_close(&execute()),
        }
    }

    /// Answers, and then closes the connection if the client is banned.
    fn answer_with(&self, answer: &Value) -> SocketAnswer {
        if answer["status"] == BANNED {
            self.answer_and_close(answer)
        } else {
            SocketAnswer::Text(answer.to_string())
        }
    }

    /// Queues the answer as the connection's last frame, so that the close follows it.
    fn answer_and_close(&self, answer: &Value) -> SocketAnswer {
        self.hub.with(|venue, _| venue.close(self.id, answer.to_string()));
        SocketAnswer::Elsewhere
    }
}

/// Formats an error in the envelope of the WebSocket API.
fn refused(id: &Value, status: u16, code: i64, msg: &str) -> String {
    json!({"id": id, "status": status, "error": {"code": code, "msg": msg}}).to_string()
}
