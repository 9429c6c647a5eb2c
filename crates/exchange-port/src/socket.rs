//! One WebSocket of the bot: requests of the WebSocket API, its session, and the user data stream.
//!
//! Requests run concurrently. Logon and subscriptions are local, so they never fail for lack of a leader.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;

use futures_util::stream::FuturesUnordered;
use futures_util::{SinkExt, StreamExt};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

use crate::events::Subscription;
use crate::key::Proof;
use crate::limits::{MESSAGE_BYTES_MAX, REQUEST_BYTES_MAX, SOCKET_REQUESTS_MAX};
use crate::params::Params;
use crate::refusal::Refusal;
use crate::routes::{self, Reply, Route, check_names};
use crate::{Port, now_ms};

/// The purpose of a connection, by its path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Service {
    Api,
    /// The user data stream of the listen key.
    Events,
    /// The same, with the name of the stream around each event.
    NamedEvents,
}

#[derive(Deserialize)]
struct Frame<'a> {
    #[serde(default)]
    id: Value,
    method: String,
    #[serde(borrow)]
    params: Option<BTreeMap<String, Option<&'a RawValue>>>,
}

#[derive(Default)]
struct Request {
    id: Value,
    method: String,
    params: Params,
}

struct Session<'a> {
    port: &'a Arc<Port>,
    connected_ms: i64,
    logon_ms: Option<i64>,
    subscription: Option<Subscription<'a>>,
    /// The number of subscriptions so far. The last one has the id before it.
    subscriptions: u64,
}

/// Serves a connection until it closes. Sends `ready` once a stream of events has subscribed.
pub(crate) async fn serve(
    port: &Arc<Port>,
    service: Service,
    upgraded: OnUpgrade,
    ready: oneshot::Sender<()>,
) {
    let subscription = (service != Service::Api).then(|| port.view.events.subscribe());
    let mut session =
        Session { port, connected_ms: now_ms(), logon_ms: None, subscription, subscriptions: 0 };
    let _ = ready.send(());
    let Ok(upgraded) = upgraded.await else { return };
    let config = WebSocketConfig::default()
        .max_message_size(Some(MESSAGE_BYTES_MAX))
        .max_frame_size(Some(MESSAGE_BYTES_MAX));
    let mut socket =
        WebSocketStream::from_raw_socket(TokioIo::new(upgraded), Role::Server, Some(config)).await;
    let mut running = FuturesUnordered::new();
    loop {
        let (mut is_event, has_room) = (false, running.len() < SOCKET_REQUESTS_MAX);
        let text = tokio::select! {
            // Reading comes first: an answer or an event that goes to a closed connection is lost.
            biased;
            message = socket.next(), if has_room => match message {
                Some(Ok(Message::Text(text))) if service == Service::Api => match Request::parse(&text) {
                    Ok(request) => match session.handle(&request) {
                        Some(result) => request.answer(result.map(Reply::Json)),
                        None => {
                            running.push(execute(port, request, session.logon_ms.is_some()));
                            continue;
                        }
                    },
                    Err(refusal) => Request::default().answer(Err(refusal)),
                },
                Some(Ok(Message::Close(_))) => return drop(socket.flush().await),
                Some(Ok(_)) => continue,
                Some(Err(_)) | None => return,
            },
            Some(answer) = running.next() => answer,
            event = session.next_event(service) => {
                is_event = true;
                Some(event)
            }
        };
        let Some(text) = text else { continue };
        if socket.send(Message::text(text)).await.is_err() {
            return;
        }
        if let (true, Some(subscription)) = (is_event, &mut session.subscription) {
            subscription.advance();
        }
    }
}

async fn execute(port: &Arc<Port>, request: Request, is_logged_on: bool) -> Option<String> {
    let proof = request.proof(is_logged_on);
    let reply =
        async { port.handle(Route::of_socket(&request.method)?, &request.params, &proof, false).await };
    request.answer(reply.await)
}

impl Request {
    fn parse(text: &str) -> Result<Self, Refusal> {
        if text.len() > REQUEST_BYTES_MAX {
            return Err(Refusal::too_large());
        }
        let Frame { id, method, params } =
            serde_json::from_str(text).map_err(|_| Refusal::new(-1135, "Invalid JSON Request"))?;
        let method = method.strip_prefix("v3/").unwrap_or(&method).to_owned();
        Ok(Self { id, method, params: Params::of_json(params.unwrap_or_default()) })
    }

    /// Returns the logon of the session, unless the request has a signature of its own. That covers the sorted parameters.
    fn proof(&self, is_logged_on: bool) -> Proof<'_> {
        if is_logged_on && !self.params.has("signature") {
            return Proof::Logon;
        }
        let signed = self.params.0.iter().filter(|(name, _)| *name != "signature");
        let payload = Vec::from_iter(signed.map(|(name, value)| format!("{name}={value}"))).join("&");
        Proof::Signature { api_key: self.params.0.get("apiKey").map(String::as_str), payload }
    }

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
    /// Executes a method of the session. Returns `None` for any other.
    fn handle(&mut self, request: &Request) -> Option<Result<Value, Refusal>> {
        let Request { method, params, .. } = request;
        let key = &self.port.key;
        let signed =
            || check_names(params, &[]).and_then(|()| key.check(&request.proof(false), params, now_ms()));
        Some(match method.as_str() {
            "session.logon" => signed().map(|_| self.log_on(Some(now_ms()))),
            "session.logout" => {
                self.subscription = None;
                Ok(self.log_on(None))
            }
            "session.status" => Ok(self.log_on(self.logon_ms)),
            "session.subscriptions" => Ok(self.subscription.iter().map(|_| self.subscription_id()).collect()),
            "userDataStream.subscribe" => {
                self.logon_ms.ok_or_else(Refusal::unknown_api_key).and_then(|_| self.subscribe())
            }
            "userDataStream.subscribe.signature" => signed().and_then(|_| self.subscribe()),
            "userDataStream.unsubscribe" => match self.subscription.take() {
                Some(_) => Ok(json!({})),
                None => Err(Refusal::new(-2036, "User Data Stream subscription not active.")),
            },
            _ => return None,
        })
    }

    /// Sets the time of the logon, and returns the status of the session.
    fn log_on(&mut self, since_ms: Option<i64>) -> Value {
        self.logon_ms = since_ms;
        json!({
            "apiKey": since_ms.map(|_| &self.port.key.api_key),
            "authorizedSince": since_ms,
            "connectedSince": self.connected_ms,
            "returnRateLimits": false,
            "serverTime": now_ms(),
            "userDataStream": self.subscription.is_some(),
        })
    }

    fn subscribe(&mut self) -> Result<Value, Refusal> {
        if self.subscription.is_some() {
            return Err(Refusal::new(-2035, "User Data Stream subscription already active."));
        }
        self.subscription = Some(self.port.view.events.subscribe());
        self.subscriptions += 1;
        Ok(self.subscription_id())
    }

    fn subscription_id(&self) -> Value {
        json!({"subscriptionId": self.subscriptions - 1})
    }

    /// Waits for an event, and returns it in the envelope of the service. Cancel safe.
    async fn next_event(&mut self, service: Service) -> String {
        let Some(subscription) = &mut self.subscription else { return pending().await };
        let event = subscription.peek().await;
        match service {
            Service::Api => format!(r#"{{"subscriptionId":{},"event":{event}}}"#, self.subscriptions - 1),
            Service::Events => event.to_string(),
            Service::NamedEvents => format!(r#"{{"stream":"{}","data":{event}}}"#, self.port.key.listen_key),
        }
    }
}
