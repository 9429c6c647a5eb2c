//! A server on loopback that stands for the receivers of notifications, and records their requests.
//!
//! A receiver's name is the first part of its path. The receiver `echo` refuses every request and quotes it,
//! `hang` never answers, and all others accept.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::wait;

/// The token in every URL. No output of a node may have it.
pub const TOKEN: &str = "s3cr3t-of-the-webhook";

pub struct Webhook {
    port: u16,
    requests: Arc<Mutex<Vec<Request>>>,
    files: TempDir,
    _server: JoinSet<()>,
}

#[derive(Clone, Debug)]
pub struct Request {
    pub receiver: String,
    /// Null for a request without one.
    pub body: Value,
    pub at: Instant,
}

impl Webhook {
    pub async fn start() -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let port = listener.local_addr()?.port();
        let requests = Arc::<Mutex<Vec<Request>>>::default();

        let recorded = requests.clone();
        let mut server = JoinSet::new();
        server.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(stream, recorded.clone()));
            }
        });
        Ok(Self { port, requests, files: tempfile::tempdir()?, _server: server })
    }

    /// Returns the file with the URL of a receiver.
    pub fn file(&self, name: &str) -> PathBuf {
        self.files.path().join(name)
    }

    /// Writes the file with the URL of a receiver, and returns its table for a node's config file. `kind` is
    /// the format, such as `json`.
    pub fn receiver(&self, name: &str, kind: &str) -> Result<String> {
        let (port, file) = (self.port, self.file(name));
        let url =
            format!("http://127.0.0.1:{port}/{name}/{TOKEN}/sendMessage?chat_id=1&routing_key={TOKEN}\n");
        crate::node::write_secret(&file, &url)?;
        Ok(format!("[notify.{name}]\nkind = \"{kind}\"\nurl = {{ file = {file:?} }}\n"))
    }

    pub fn requests(&self, receiver: &str) -> Vec<Request> {
        let requests = self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        requests.iter().filter(|request| request.receiver == receiver).cloned().collect()
    }

    /// Waits until the receiver `json` has got this event for a problem with this code, later than `after`.
    pub async fn wait_for(
        &self,
        event: &str,
        code: &str,
        after: Instant,
        limit: Duration,
    ) -> Result<Request> {
        let is_awaited = |request: &Request| {
            request.at > after && request.body["event"] == event && request.body["code"] == code
        };
        let what = format!("the {event} of {code}");
        let found =
            wait::until(limit, &what, || async { Ok(self.requests("json").into_iter().find(is_awaited)) });
        found.await.with_context(|| format!("the receiver has got {:#?}", self.requests("json")))
    }
}

/// Records one HTTP request, and answers as its receiver does.
async fn serve(stream: TcpStream, requests: Arc<Mutex<Vec<Request>>>) -> Result<()> {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        ensure!(stream.read_line(&mut head).await? > 0, "the request ends in its head");
    }

    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(Ok(0), str::parse)?];
    stream.read_exact(&mut body).await?;

    let path = head.split(' ').nth(1).context("the request has no path")?;
    let receiver = path.split('/').nth(1).unwrap_or_default();
    let body = serde_json::from_slice(&body).unwrap_or_default();
    let request = Request { receiver: receiver.into(), body, at: Instant::now() };
    requests.lock().unwrap_or_else(PoisonError::into_inner).push(request);

    let answer = match receiver {
        // The read keeps the connection open until the node gives up.
        "hang" => return Ok(stream.read_to_end(&mut Vec::new()).await.map(drop)?),
        // The path has the token. It comes back in three places, none of which a node may print.
        "echo" => {
            format!("HTTP/1.1 404 {path}\r\nlocation: {path}\r\ncontent-length: {}\r\n\r\n{path}", path.len())
        }
        _ => "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n".to_owned(),
    };
    Ok(stream.write_all(answer.as_bytes()).await?)
}
