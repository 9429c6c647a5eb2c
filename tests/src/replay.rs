//! Sends recorded HTTP requests and Redis commands to a node, and returns them with the present replies.
//!
//! The requests of a recording are a conversation: a later one may contain a token or an id of an earlier
//! reply.

use std::collections::{BTreeMap, HashMap};

use anyhow::{Context, Result, bail};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tokio::time::timeout;

use crate::http;
use crate::resp::{Body, Connection, Frame};

/// Response headers that say nothing about the answer.
const TRANSPORT: [&str; 4] = ["connection", "content-length", "date", "transfer-encoding"];

/// Time limit for a Redis reply, longer than any command of a recording blocks.
const REPLY_WITHIN: std::time::Duration = std::time::Duration::from_secs(10);

/// Requests that depend on each other, with their replies once they were sent.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Conversation {
    pub http: Vec<HttpExchange>,
    pub redis: Vec<RedisExchange>,
}

/// An HTTP request, and its response once it was sent.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HttpExchange {
    /// Method and path. `$name` stands for a kept value.
    pub request: String,
    /// Header line of the request instead of `Content-Type: application/json`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<String>,
    /// JSON to send, a text to send as it is, or null. The string `"$name"` stands for a kept value.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub body: Value,
    /// Values of the response that later requests contain: their names and JSON pointers.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub keep: BTreeMap<String, String>,
    /// Number of events to read from a response without an end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub events: Option<usize>,
    pub status: u16,
    pub headers: BTreeMap<String, String>,
    /// JSON of the response, or its text. Of metrics the types by their names.
    pub response: Value,
}

/// Words of a Redis request, and its reply.
///
/// `@new` opens a new connection and deletes all keys, `@other` sends the rest of the request on a second
/// connection, and `@next` reads one more reply without a request, such as a message.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RedisExchange(pub Vec<String>, pub Value);

impl Conversation {
    /// Sends the requests to these ports and returns them with the present replies.
    pub async fn replay(&self, http_port: u16, redis_port: u16) -> Result<Self> {
        Ok(Self { http: http(http_port, &self.http).await?, redis: redis(redis_port, &self.redis).await? })
    }
}

/// Sends the HTTP requests in order, each with the values that earlier responses gave, and returns them with
/// their responses.
async fn http(port: u16, exchanges: &[HttpExchange]) -> Result<Vec<HttpExchange>> {
    let mut kept: BTreeMap<&str, Value> = BTreeMap::new();
    let mut replayed = Vec::new();
    for exchange in exchanges {
        let sent = fill_in(&exchange.request, &kept);
        let response = send_http(port, exchange, &sent, &kept).await.with_context(|| sent.clone())?;

        for (name, pointer) in &exchange.keep {
            let value = response.response.pointer(pointer);
            let value = value.with_context(|| format!("{sent}: no {pointer} in {response:?}"))?;
            kept.insert(name, value.clone());
        }
        replayed.push(response);
    }
    Ok(replayed)
}

/// Sends one request, and returns `exchange` with the response in the form of a recording. `request` is its
/// method and path, with the kept values filled in.
async fn send_http(
    port: u16,
    exchange: &HttpExchange,
    request: &str,
    kept: &BTreeMap<&str, Value>,
) -> Result<HttpExchange> {
    let (header, body) = match &exchange.body {
        Value::Null => ("", String::new()),
        Value::String(text) => ("Content-Type: application/json", text.clone()),
        json => ("Content-Type: application/json", fill_in(&json.to_string(), kept)),
    };
    let header = exchange.header.as_deref().unwrap_or(header);
    let line_end = if header.is_empty() { "" } else { "\r\n" };

    let sent = http::send_as(port, request, &format!("{header}{line_end}"), &body).await?;
    let response = match exchange.events {
        Some(count) => sent.events(count).await?,
        None => sent.response().await?,
    };

    let mut headers = response.headers;
    headers.retain(|name, _| !TRANSPORT.contains(&name.as_str()));

    let content_type = headers.get("content-type").map_or("", String::as_str);
    let body = match content_type {
        "application/json" => serde_json::from_str(&response.body)?,
        "text/event-stream" => events(&response.body)?,
        _ if request.ends_with("/metrics") => metric_types(&response.body),
        _ => response.body.into(),
    };
    Ok(HttpExchange { status: response.code, headers, response: body, ..exchange.clone() })
}

/// Replaces the names of kept values. A name in quotes is replaced together with them, so that numbers stay
/// numbers.
fn fill_in(text: &str, kept: &BTreeMap<&str, Value>) -> String {
    let mut text = text.to_owned();
    for (name, value) in kept {
        text = text.replace(&format!("\"${name}\""), &value.to_string());
        text = text.replace(&format!("${name}"), value.to_string().trim_matches('"'));
    }
    text
}

/// Returns the events that have data, with their data as JSON. Clients ignore all others.
fn events(body: &str) -> Result<Value> {
    let (mut events, mut event) = (Vec::new(), Map::new());
    for line in body.lines() {
        match line.split_once(": ").or_else(|| line.split_once(':')) {
            Some(("data", data)) => {
                event.insert("data".into(), serde_json::from_str(data)?);
                events.push(Value::Object(std::mem::take(&mut event)));
            }
            Some((name @ ("event" | "id"), value)) => drop(event.insert(name.into(), value.into())),
            _ => {}
        }
    }
    Ok(events.into())
}

/// Returns the type of each metric by its name. The values are left out, because they differ in each run.
fn metric_types(text: &str) -> Value {
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    types.map(|(name, kind)| (name.to_owned(), Value::from(kind))).collect::<Map<_, _>>().into()
}

/// Sends the Redis requests in order, and returns them with their replies. [`RedisExchange`] explains the
/// words with `@`.
async fn redis(port: u16, exchanges: &[RedisExchange]) -> Result<Vec<RedisExchange>> {
    let mut connections = HashMap::new();
    let mut replayed = Vec::new();
    for RedisExchange(request, _) in exchanges {
        let words: Vec<&str> = request.iter().map(String::as_str).collect();
        let (connection_name, words) = match words.as_slice() {
            ["@new"] => {
                connections.clear();
                ("", &["FLUSHALL"][..])
            }
            ["@next"] => ("", &[][..]),
            ["@other", words @ ..] => ("other", words),
            words => ("", words),
        };

        if !connections.contains_key(connection_name) {
            connections.insert(connection_name, Connection::open(port).await?);
        }
        let connection = connections.get_mut(connection_name).expect("it was just opened");

        if !words.is_empty() {
            connection.push_words(words);
            connection.flush().await?;
        }

        let reply = timeout(REPLY_WITHIN, async { connection.next_as(to_json).await? }).await;
        let reply = reply.with_context(|| format!("{request:?} has no reply"))?;
        let reply = reply.with_context(|| format!("the reply to {request:?}"))?;
        replayed.push(RedisExchange(request.clone(), reply));
    }
    Ok(replayed)
}

/// Converts a reply of RESP2 or RESP3. A scalar becomes a string that begins with its type, as in the
/// protocol. An array becomes a JSON array, a map an object, and any other collection an object with its type
/// and items.
fn to_json(frame: &Frame<'_>) -> Result<Value> {
    let kind = char::from(frame.kind());
    Ok(match (kind, &frame.body) {
        ('_', _) => "null".into(),
        ('$', Body::Null) => "null string".into(),
        (_, Body::Null) => "null array".into(),
        (_, Body::Line(line)) => format!("{kind}{}", str::from_utf8(line)?).into(),
        ('$' | '=', Body::Bulk(bytes)) => format!("{kind}{}", String::from_utf8_lossy(bytes)).into(),
        (_, Body::Bulk(_)) => bail!("unexpected bulk error: {}", frame.raw.escape_ascii()),
        ('%', Body::Items(items)) => {
            let mut map = Map::new();
            for entry in items.chunks(2) {
                let key = to_json(&entry[0])?;
                let key = key.as_str().context("the key of a map is a scalar")?;
                map.insert(key.to_owned(), to_json(&entry[1])?);
            }
            map.into()
        }
        (_, Body::Items(items)) => {
            let items = items.iter().map(to_json).collect::<Result<Value>>()?;
            if kind == '*' { items } else { Map::from_iter([(kind.to_string(), items)]).into() }
        }
    })
}
