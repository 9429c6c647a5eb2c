//! A WebSocket of the bot at `/ws` or `/stream`. It carries market streams of the exchange, the bot's user
//! data stream, or both.
//!
//! The bot names its streams in the URL, or later by `SUBSCRIBE`. The *listen key* is the secret name of its
//! user data stream. The port takes it out of the URL and of every request, and never sends it to the
//! exchange. Market data is passed on unparsed.

use std::future::pending;
use std::sync::Arc;

use futures_util::stream::ReadyChunks;
use futures_util::{SinkExt, StreamExt, stream};
use hyper::upgrade::OnUpgrade;
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio_tungstenite::tungstenite::Message;

use crate::Port;
use crate::events::Subscription;
use crate::filter::Filter;
use crate::limits::{MARKET_BATCH_MAX, SOCKET_REQUESTS_MAX};
use crate::public::MarketSocket;
use crate::refusal::Refusal;
use crate::{routes, socket};

/// Binance's code for an invalid request on a stream connection.
const INVALID_REQUEST: i64 = 2;

/// The streams that the URL of a connection names.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Target {
    /// The path and the query at the exchange, without the listen key.
    pub(crate) market: String,
    /// Whether the URL names the listen key.
    has_events: bool,
    /// Whether the connection is only for the user data stream. The exchange is then not needed yet.
    pub(crate) has_only_events: bool,
    /// Whether each message has the name of its stream around it.
    is_combined: bool,
    /// The events of the user data stream that the bot wants.
    pub(crate) filter: Filter,
}

/// A connection whose handshake can be answered.
pub(crate) struct Streams {
    target: Target,
    /// The connection to the exchange. It is opened when it is first needed.
    market: Option<ReadyChunks<MarketSocket>>,
    /// The ids of the requests `LIST_SUBSCRIPTIONS` that the exchange has not answered.
    listings: Vec<Value>,
}

impl Target {
    /// Parses the path and the query of a handshake. `None` if they are not those of streams.
    pub(crate) fn parse(path: &str, query: Option<&str>, listen_key: &str) -> Option<Self> {
        let path = path.trim_end_matches('/');
        let is_combined = path == "/stream";
        let mut options: Vec<&str> = query.into_iter().flat_map(|query| query.split('&')).collect();

        // A combined connection has the names in its query, and a raw one in its path. Slashes separate them.
        let named = match options.iter().position(|option| option.starts_with("streams=")) {
            Some(at) if is_combined => options.remove(at).trim_start_matches("streams="),
            _ if is_combined || path == "/ws" => "",
            _ => path.strip_prefix("/ws/")?,
        };
        // `keys` has each mention of the listen key, and `names` the market streams.
        let (keys, names): (Vec<&str>, Vec<&str>) =
            named.split('/').filter(|name| !name.is_empty()).partition(|name| *name == listen_key);
        let names = names.join("/");

        // The URL at the exchange has the same form, with the names that remain.
        let streams = format!("streams={names}");
        let mut market = if is_combined { "/stream".to_owned() } else { "/ws".to_owned() };
        match (names.is_empty(), is_combined) {
            (true, _) => {}
            (false, true) => options.insert(0, &streams),
            (false, false) => market += &format!("/{names}"),
        }
        if !options.is_empty() {
            market += &format!("?{}", options.join("&"));
        }

        let has_events = !keys.is_empty();
        let has_only_events = has_events && names.is_empty();
        Some(Self { market, has_events, has_only_events, is_combined, filter: Filter::default() })
    }

    pub(crate) fn has_events(&self) -> bool {
        self.has_events
    }
}

impl Streams {
    /// Connects to the exchange, unless the connection is only for events. A failure thus fails the bot's
    /// handshake.
    pub(crate) async fn open(port: &Port, target: Target) -> Result<Self, Refusal> {
        // The key was taken out of the names of streams. Anywhere else in the URL it would reach the
        // exchange.
        if target.market.contains(&port.key.listen_key) {
            return Err(misplaced_key());
        }

        let mut streams = Self { target, market: None, listings: Vec::new() };
        if !streams.target.has_only_events {
            streams.connected(port).await?;
        }
        Ok(streams)
    }

    /// Serves the connection until the bot or the exchange closes it. Signals `ready` when the handshake may
    /// be answered: a listen key in the URL is then subscribed.
    pub(crate) async fn serve(mut self, port: &Arc<Port>, upgraded: OnUpgrade, ready: oneshot::Sender<()>) {
        let mut subscription = self.target.has_events.then(|| port.view.events.subscribe());
        let _ = ready.send(());
        let Some(mut bot) = socket::accept(upgraded).await else { return };

        loop {
            tokio::select! {
                // Reading comes first: an event that goes to a closed connection is lost. A busy market must
                // not delay events.
                biased;
                message = bot.next() => match message {
                    Some(Ok(Message::Text(text))) => match self.handle(port, &text, &mut subscription).await {
                        Ok(None) => {}
                        Ok(Some(answer)) => {
                            let Ok(()) = bot.send(Message::text(answer.to_string())).await else { return };
                        }
                        Err(refusal) => {
                            routes::log("a market stream", &refusal);
                            break;
                        }
                    },
                    Some(Ok(Message::Close(_))) => break,
                    Some(Ok(_)) => {}
                    Some(Err(_)) | None => return,
                },
                event = next_event(&mut subscription) => {
                    if self.target.filter.passes(&event) {
                        let event = self.in_envelope(&event, &port.key.listen_key);
                        let Ok(()) = bot.send(Message::text(event)).await else { return };
                    }

                    // An event leaves its queue only now. If it could not be sent, the bot's next
                    // subscription gets it.
                    if let Some(subscription) = &mut subscription {
                        subscription.advance();
                    }
                }
                messages = next_messages(&mut self.market) => {
                    let Some(messages) = messages else { break };
                    let listed_key = subscription.as_ref().map(|_| port.key.listen_key.as_str());
                    let messages: Vec<Message> =
                        messages.into_iter().map(|message| self.with_listen_key_listed(message, listed_key)).collect();
                    let Ok(()) = bot.send_all(&mut stream::iter(messages).map(Ok)).await else { return };
                }
            }
        }

        // The queue is parked before the bot learns of the end, so that its next connection begins with it.
        drop(subscription);
        let _ = SinkExt::close(&mut bot).await;
    }

    /// Executes the part of a request that concerns the listen key, and forwards the rest. Returns the
    /// answer, unless the exchange gives it. Fails if the exchange cannot be reached, or market data is
    /// paused.
    async fn handle<'a>(
        &mut self,
        port: &'a Port,
        text: &str,
        subscription: &mut Option<Subscription<'a>>,
    ) -> Result<Option<Value>, Refusal> {
        let listen_key = port.key.listen_key.as_str();
        let mut request: Value = serde_json::from_str(text).unwrap_or_default();
        let id = request["id"].clone();
        let mut forwarded = text.to_owned();

        match request["method"].as_str() {
            Some(method @ ("SUBSCRIBE" | "UNSUBSCRIBE")) => {
                let subscribes = method == "SUBSCRIBE";
                if remove_name(&mut request, listen_key) {
                    // A repeated `SUBSCRIBE` keeps the present queue.
                    if !subscribes {
                        *subscription = None;
                    } else if subscription.is_none() {
                        *subscription = Some(port.view.events.subscribe());
                    }

                    // The request has named only the listen key, so nothing is left for the exchange.
                    if request["params"] == json!([]) {
                        return Ok(Some(json!({"result": null, "id": id})));
                    }
                    forwarded = request.to_string();
                }
            }
            // The exchange's answer will lack the listen key, so it must be recognised by its id.
            Some("LIST_SUBSCRIPTIONS") if self.listings.len() < SOCKET_REQUESTS_MAX => {
                self.listings.push(id.clone());
            }
            // The port's own events must have the same envelope as the exchange's messages.
            Some("SET_PROPERTY") if request["params"][0] == "combined" => {
                self.target.is_combined = request["params"][1].as_bool().unwrap_or(self.target.is_combined);
            }
            _ => {}
        }

        // The listen key is a secret, and must not reach the exchange in any other place either.
        if forwarded.contains(listen_key) {
            return Ok(Some(json!({"code": INVALID_REQUEST, "msg": misplaced_key().msg, "id": id})));
        }

        // If this fails, the next read ends the connection.
        let _ = self.connected(port).await?.send(Message::text(forwarded)).await;
        Ok(None)
    }

    /// Returns the connection to the exchange, and opens it if there is none.
    async fn connected(&mut self, port: &Port) -> Result<&mut ReadyChunks<MarketSocket>, Refusal> {
        let market = match self.market.take() {
            Some(market) => market,
            None => port.exchange.open_stream(&self.target.market).await?.ready_chunks(MARKET_BATCH_MAX),
        };
        Ok(self.market.insert(market))
    }

    /// Adds the listen key, if it is subscribed, to the exchange's answer to `LIST_SUBSCRIPTIONS`. Any other
    /// message stays as it is.
    fn with_listen_key_listed(&mut self, message: Message, listen_key: Option<&str>) -> Message {
        if self.listings.is_empty() {
            return message;
        }
        let Ok(mut answer) = serde_json::from_str::<Value>(message.to_text().unwrap_or_default()) else {
            return message;
        };
        let Some(at) = self.listings.iter().position(|id| answer.get("id") == Some(id)) else {
            return message;
        };
        self.listings.remove(at);

        if let Some(Value::Array(names)) = answer.get_mut("result") {
            names.extend(listen_key.map(Value::from));
        }
        Message::text(answer.to_string())
    }

    /// Returns an event as the connection carries it: in a combined one with the name of its stream, which is
    /// the listen key.
    fn in_envelope(&self, event: &str, listen_key: &str) -> String {
        if self.target.is_combined {
            format!(r#"{{"stream":"{listen_key}","data":{event}}}"#)
        } else {
            event.to_owned()
        }
    }
}

/// Waits for an event, for ever without a subscription. Cancel safe.
async fn next_event(subscription: &mut Option<Subscription<'_>>) -> Arc<str> {
    match subscription {
        Some(subscription) => subscription.peek().await,
        None => pending().await,
    }
}

/// Waits for messages of the exchange, for ever without a connection. `None` once the connection has ended.
/// Cancel safe.
///
/// Pings are passed on too, although the port answers them: some bots reconnect if they see none.
async fn next_messages(market: &mut Option<ReadyChunks<MarketSocket>>) -> Option<Vec<Message>> {
    let Some(market) = market else { return pending().await };
    let messages: Vec<Message> = market.next().await?.into_iter().map_while(Result::ok).collect();
    (!messages.is_empty()).then_some(messages)
}

/// Removes a stream from the parameters of a request. Returns whether they had it.
fn remove_name(request: &mut Value, name: &str) -> bool {
    let Some(Value::Array(names)) = request.get_mut("params") else { return false };
    let count = names.len();
    names.retain(|listed| listed != name);
    names.len() < count
}

/// Returns the error for a request that has the listen key anywhere else than as the name of a stream.
fn misplaced_key() -> Refusal {
    Refusal::unsupported(
        "the listen key must be the name of a stream: at /ws/KEY, /stream?streams=KEY or in SUBSCRIBE",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row has the bot's URL, the URL at the exchange, whether the first names the listen key `KEY`, and
    /// whether it names nothing else.
    #[test]
    fn listen_key_is_taken_out() {
        for (url, market, has_events, has_only_events) in [
            ("/ws", "/ws", false, false),
            ("/ws/0", "/ws/0", false, false),
            ("/ws/KEY/", "/ws", true, true),
            ("/ws/a@trade/KEY/b@trade?timeUnit=x", "/ws/a@trade/b@trade?timeUnit=x", true, false),
            ("/stream", "/stream", false, false),
            ("/stream?streams=KEY", "/stream", true, true),
            ("/stream?timeUnit=x&streams=KEY/a@trade", "/stream?streams=a@trade&timeUnit=x", true, false),
        ] {
            let is_combined = url.starts_with("/stream");
            let filter = Filter::default();
            let expected = Target { market: market.into(), has_events, has_only_events, is_combined, filter };
            let uri: hyper::Uri = url.parse().unwrap();
            assert_eq!(Target::parse(uri.path(), uri.query(), "KEY"), Some(expected), "{url}");
        }
        assert_eq!(Target::parse("/ws-fapi/v1", None, "KEY"), None);
    }
}
