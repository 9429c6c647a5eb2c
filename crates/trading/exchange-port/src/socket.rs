//! A connection to Binance's WebSocket API. It carries requests, and once the bot subscribes, the user data
//! stream: the events of its orders and balances.
//!
//! Requests run concurrently. The methods of the *session*, which are logon and subscriptions, are answered
//! here without the cluster, so they never fail for lack of a leader.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;

use futures_util::stream::FuturesUnordered;
use futures_util::{SinkExt, StreamExt};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

use crate::events::Subscription;
use crate::filter::Filter;
use crate::key::Proof;
use crate::limits::{MESSAGE_BYTES_MAX, REQUEST_BYTES_MAX, SOCKET_READ_BYTES, SOCKET_REQUESTS_MAX};
use crate::params::Params;
use crate::refusal::Refusal;
use crate::routes::{self, Reply, check_names};
use crate::{Port, now_ms};

/// A request as JSON. Its parameters stay unparsed, because the signature covers their text.
#[derive(Deserialize)]
struct Frame<'a> {
    #[serde(default)]
    id: Value,
    method: String,
    #[serde(borrow)]
    params: Option<BTreeMap<String, Option<&'a RawValue>>>,
}

/// A parsed request. The default stands for one that cannot be parsed, whose answer has no id.
#[derive(Default)]
struct Request {
    id: Value,
    method: String,
    params: Params,
}

/// The state of one connection.
struct Session<'a> {
    port: &'a Arc<Port>,
    connected_ms: i64,
    /// The time of the logon. After it, requests need no signature.
    logon_ms: Option<i64>,
    subscription: Option<Subscription<'a>>,
    /// The filter of the subscription.
    filter: Filter,
    /// The number of subscriptions so far. Their ids count from 0.
    subscriptions: u64,
}

/// The next message to the bot.
enum Outgoing {
    /// The answer to a request; `None` if the request gets none.
    Answer(Option<String>),
    Event(String),
}

/// Completes the handshake of a WebSocket of the bot. `None` if the bot has disconnected.
pub(crate) async fn accept(upgraded: OnUpgrade) -> Option<WebSocketStream<TokioIo<Upgraded>>> {
    let upgraded = upgraded.await.ok()?;
    let config = WebSocketConfig::default()
        .read_buffer_size(SOCKET_READ_BYTES)
        .max_message_size(Some(MESSAGE_BYTES_MAX))
        .max_frame_size(Some(MESSAGE_BYTES_MAX));
    Some(WebSocketStream::from_raw_socket(TokioIo::new(upgraded), Role::Server, Some(config)).await)
}

/// Serves a connection until it closes.
pub(crate) async fn serve(port: &Arc<Port>, upgraded: OnUpgrade) {
    let Some(mut socket) = accept(upgraded).await else { return };
    let mut session = Session {
        port,
        connected_ms: now_ms(),
        logon_ms: None,
        subscription: None,
        filter: Filter::default(),
        subscriptions: 0,
    };

    let mut running = FuturesUnordered::new();
    loop {
        let has_room = running.len() < SOCKET_REQUESTS_MAX;
        let outgoing = tokio::select! {
            // Reading comes first: an answer or an event that goes to a closed connection is lost.
            biased;
            message = socket.next(), if has_room => match message {
                Some(Ok(Message::Text(text))) => match Request::parse(&text) {
                    // A method of the session is answered at once. Any other request runs beside the later
                    // ones.
                    Ok(request) => match session.handle(&request).await {
                        Some(result) => Outgoing::Answer(request.answer(result.map(Reply::Json))),
                        None => {
                            running.push(execute(port, request, session.logon_ms.is_some()));
                            continue;
                        }
                    },
                    Err(refusal) => Outgoing::Answer(Request::default().answer(Err(refusal))),
                },
                Some(Ok(Message::Close(_))) => {
                    // The flush sends the reply to the bot's close frame.
                    let _ = socket.flush().await;
                    return;
                }
                Some(Ok(_)) => continue,
                Some(Err(_)) | None => return,
            },
            Some(answer) = running.next() => Outgoing::Answer(answer),
            event = session.next_event() => Outgoing::Event(event),
        };

        match outgoing {
            Outgoing::Answer(None) => {}
            Outgoing::Answer(Some(answer)) => {
                let Ok(()) = socket.send(Message::text(answer)).await else { return };
            }
            Outgoing::Event(event) => {
                let Ok(()) = socket.send(Message::text(event)).await else { return };

                // An event leaves its queue only now. If it could not be sent, the bot's next subscription
                // gets it.
                if let Some(subscription) = &mut session.subscription {
                    subscription.advance();
                }
            }
        }
    }
}

/// Executes a request that is no method of the session, and returns the text of its answer, if it gets one.
async fn execute(port: &Arc<Port>, request: Request, is_logged_on: bool) -> Option<String> {
    let proof = request.proof(is_logged_on);
    let accepts_gzip = false;
    let reply = match port.dialect.socket_route(&request.method) {
        Ok(route) => port.handle(route, &request.params, &proof, accepts_gzip).await,
        Err(refusal) => Err(refusal),
    };
    request.answer(reply)
}

impl Request {
    /// Parses a request. Its method may have the prefix `v3/`, as at Binance.
    fn parse(text: &str) -> Result<Self, Refusal> {
        if text.len() > REQUEST_BYTES_MAX {
            return Err(Refusal::too_large());
        }

        let Frame { id, method, params } =
            serde_json::from_str(text).map_err(|_| Refusal::new(-1135, "Invalid JSON Request"))?;
        let method = method.strip_prefix("v3/").unwrap_or(&method).to_owned();
        Ok(Self { id, method, params: Params::of_json(params.unwrap_or_default()) })
    }

    /// Returns the proof that the request is the bot's: the logon of the session, unless the request has a
    /// signature of its own.
    fn proof(&self, is_logged_on: bool) -> Proof<'_> {
        if is_logged_on && !self.params.has("signature") {
            return Proof::Logon;
        }

        // The signature covers all other parameters, sorted by name, as the map has them.
        let signed = self.params.0.iter().filter(|(name, _)| *name != "signature");
        let pairs: Vec<String> = signed.map(|(name, value)| format!("{name}={value}")).collect();
        let api_key = self.params.0.get("apiKey").map(String::as_str);
        Proof::Signature { api_key, payload: pairs.join("&") }
    }

    /// Returns a reply in the envelope of the WebSocket API, and logs a refusal. `None` if the bot must get
    /// no answer.
    fn answer(&self, reply: Result<Reply, Refusal>) -> Option<String> {
        let (status, body) = match reply {
            Ok(Reply::Json(value)) => (200, value),
            Ok(Reply::Raw(answer)) => {
                (answer.status, serde_json::from_slice(&answer.body).unwrap_or_default())
            }
            Ok(Reply::Nothing) => return None,
            Err(refusal) => {
                routes::log(&self.method, &refusal);
                (refusal.status, refusal.body())
            }
        };

        let field = if status == 200 { "result" } else { "error" };
        Some(json!({"id": self.id, "status": status, field: body, "rateLimits": []}).to_string())
    }
}

impl Session<'_> {
    /// Executes a method of the session. Returns `None` for any other method.
    async fn handle(&mut self, request: &Request) -> Option<Result<Value, Refusal>> {
        if !self.port.dialect.session_methods.iter().any(|prefix| request.method.starts_with(prefix)) {
            return None;
        }

        let result = match request.method.as_str() {
            "session.logon" => self.log_on(request),
            "session.logout" => {
                self.subscription = None;
                self.logon_ms = None;
                Ok(self.status())
            }
            "session.status" => Ok(self.status()),
            "session.subscriptions" => Ok(self.subscription.iter().map(|_| self.subscription_id()).collect()),
            "userDataStream.subscribe" if self.logon_ms.is_none() => Err(Refusal::unknown_api_key()),
            "userDataStream.subscribe" => self.subscribe(&request.params).await,
            "userDataStream.subscribe.signature" => match self.check_signature(request) {
                Ok(()) => self.subscribe(&request.params).await,
                Err(refusal) => Err(refusal),
            },
            "userDataStream.unsubscribe" => match self.subscription.take() {
                Some(_) => Ok(json!({})),
                None => Err(Refusal::new(-2036, "User Data Stream subscription not active.")),
            },
            _ => return None,
        };
        Some(result)
    }

    /// Checks the signature of a logon. Later requests on this connection need none.
    fn log_on(&mut self, request: &Request) -> Result<Value, Refusal> {
        // A logon takes no parameters besides those of its signature.
        check_names(&request.params, &[])?;
        self.check_signature(request)?;
        self.logon_ms = Some(now_ms());
        Ok(self.status())
    }

    /// Checks a method of the session that must have a signature of its own, even after a logon.
    fn check_signature(&self, request: &Request) -> Result<(), Refusal> {
        // `false` ignores the logon, so the proof is always the signature.
        self.port.key.check(&request.proof(false), &request.params, now_ms())?;
        Ok(())
    }

    /// Returns the answer to `session.status`, and to a logon or a logout.
    fn status(&self) -> Value {
        json!({
            "apiKey": self.logon_ms.map(|_| &self.port.key.api_key),
            "authorizedSince": self.logon_ms,
            "connectedSince": self.connected_ms,
            "returnRateLimits": false,
            "serverTime": now_ms(),
            "userDataStream": self.subscription.is_some(),
        })
    }

    /// Subscribes to the user data stream, and returns the id of the subscription. A connection has at most
    /// one.
    async fn subscribe(&mut self, params: &Params) -> Result<Value, Refusal> {
        check_names(params, &[&["filter"]])?;
        let filter = Filter::parse(params)?;

        // A misspelt symbol would hide all its events.
        if !filter.symbols().is_empty() {
            let desk = self.port.current_desk().await;
            if !filter.symbols().iter().all(|symbol| desk.rules.contains_key(symbol)) {
                return Err(Refusal::bad_symbol());
            }
        }

        if self.subscription.is_some() {
            return Err(Refusal::new(-2035, "User Data Stream subscription already active."));
        }

        self.subscription = Some(self.port.view.events.subscribe());
        self.filter = filter;
        self.subscriptions += 1;
        Ok(self.subscription_id())
    }

    /// Returns the id of the latest subscription, as the API shows it.
    fn subscription_id(&self) -> Value {
        json!({"subscriptionId": self.subscriptions - 1})
    }

    /// Waits for an event that passes the filter, for ever without a subscription, and returns it in its
    /// envelope. Cancel safe.
    async fn next_event(&mut self) -> String {
        let Some(subscription) = &mut self.subscription else { return pending().await };
        loop {
            let event = subscription.peek().await;
            if self.filter.passes(&event) {
                return format!(r#"{{"subscriptionId":{},"event":{event}}}"#, self.subscriptions - 1);
            }
            subscription.advance();
        }
    }
}
