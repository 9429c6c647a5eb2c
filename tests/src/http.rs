//! HTTP requests on one connection each, like those of `curl` or a load balancer's health check.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Time limit, longer than any answer of a running node takes, also without a leader.
const LIMIT: Duration = Duration::from_secs(10);

pub struct Response {
    pub code: u16,
    /// Header fields, with names in lower case.
    pub headers: BTreeMap<String, String>,
    pub body: String,
}

/// Request that was sent and is not answered yet.
pub struct Sent(TcpStream);

pub async fn get(port: u16, path: &str) -> Result<Response> {
    timeout(LIMIT, send(port, path)).await.context("no connection")??.response().await
}

pub async fn code(port: u16, path: &str) -> Result<u16> {
    Ok(get(port, path).await?.code)
}

/// Sends a POST request with a JSON body.
pub async fn post(port: u16, path: &str, body: &Value) -> Result<Response> {
    let body = body.to_string();
    let head = format!("Content-Type: application/json\r\nContent-Length: {}\r\n", body.len());
    let what = format!("POST {path}");
    let sent = send_request(port, &what, &head, &body);
    timeout(LIMIT, sent).await.context("no connection")??.response().await
}

/// Sends a request without a body.
pub async fn request(port: u16, method: &str, path: &str) -> Result<Response> {
    let what = format!("{method} {path}");
    let sent = send_request(port, &what, "", "");
    timeout(LIMIT, sent).await.context("no connection")??.response().await
}

/// Sends a request without reading its response. `what` is method and path, such as `GET /metrics`. Each
/// header line in `head` has its line end.
pub async fn send_as(port: u16, what: &str, head: &str, body: &str) -> Result<Sent> {
    let head = format!("{head}Content-Length: {}\r\n", body.len());
    timeout(LIMIT, send_request(port, what, &head, body)).await.context("no connection")?
}

/// Sends a GET request without reading its response.
pub async fn send(port: u16, path: &str) -> Result<Sent> {
    send_request(port, &format!("GET {path}"), "", "").await
}

/// Opens a connection and writes one request. A `head` that begins with `Host:` replaces the default of that
/// header.
async fn send_request(port: u16, what: &str, head: &str, body: &str) -> Result<Sent> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
    let host = if head.starts_with("Host:") { "" } else { "Host: 127.0.0.1\r\n" };
    let request = format!("{what} HTTP/1.1\r\n{host}Connection: close\r\n{head}\r\n{body}");
    stream.write_all(request.as_bytes()).await?;
    Ok(Sent(stream))
}

/// Returns the value of a metric from the text of `/metrics`. Its name includes the labels.
pub fn metric(metrics: &str, name: &str) -> Result<u64> {
    let value = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    Ok(value.with_context(|| format!("/metrics has no {name}"))?.parse()?)
}

impl Sent {
    /// Reads the response until the server closes the connection.
    pub async fn response(mut self) -> Result<Response> {
        let mut bytes = Vec::new();
        timeout(LIMIT, self.0.read_to_end(&mut bytes)).await.context("no answer")??;
        Response::parse(&bytes)
    }

    /// Returns the response, or only the head of a stream of events, which has no end.
    pub async fn response_or_stream(mut self) -> Result<Response> {
        let is_stream = |bytes: &[u8]| {
            let text = String::from_utf8_lossy(bytes);
            text.split_once("\r\n\r\n").is_some_and(|(head, _)| head.contains("text/event-stream"))
        };

        let mut bytes = Vec::new();
        let complete = async {
            while !is_stream(&bytes) && self.0.read_buf(&mut bytes).await? > 0 {}
            anyhow::Ok(())
        };
        timeout(LIMIT, complete).await.context("no answer")??;
        Response::parse(&bytes)
    }

    /// Returns the first part of a response without an end, once it has this many events with data.
    pub async fn events(mut self, count: usize) -> Result<Response> {
        // The response is chunked. An event ends with an empty line, and its chunk with CRLF.
        let has_all_events = |bytes: &[u8]| {
            let events = bytes.windows(6).filter(|six| six == b"\ndata:").count();
            events >= count && bytes.ends_with(b"\n\r\n")
        };

        let mut bytes = Vec::new();
        let complete = async {
            while !has_all_events(&bytes) {
                ensure!(self.0.read_buf(&mut bytes).await? > 0, "the stream has ended");
            }
            Ok(())
        };
        timeout(LIMIT, complete).await.context("no event")??;
        Response::parse(&bytes)
    }
}

impl Response {
    /// Splits a response into status, headers and body. A chunked body keeps its framing.
    fn parse(bytes: &[u8]) -> Result<Self> {
        let text = str::from_utf8(bytes)?;
        let (head, body) = text.split_once("\r\n\r\n").unwrap_or((text, ""));
        let code = head.split_ascii_whitespace().nth(1).context("no status line")?.parse()?;
        let fields = head.lines().filter_map(|line| line.split_once(": "));
        let headers = fields.map(|(name, value)| (name.to_ascii_lowercase(), value.to_owned())).collect();
        Ok(Self { code, headers, body: body.to_owned() })
    }
}
