//! An exchange that gives prepared answers, for those that the simulated exchange would never give.

use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream, duplex};
use venue::{Adapter, ApiKey, Connect, Endpoint, Endpoints, Exchange, Purpose, Socket};

use crate::fixture::parsed;

/// The exchange's time, which stands still.
pub(crate) const NOW_MS: i64 = 1_700_000_000_000;

#[derive(Clone, Default)]
pub(crate) struct Canned(Arc<Mutex<Script>>);

#[derive(Default)]
struct Script {
    /// A part of the request line, with the status and the body of its answer. The last match counts.
    answers: Vec<(String, u16, String)>,
    requests: Vec<String>,
}

impl Canned {
    /// Returns an exchange that answers 404 to all but the query of its time, and an adapter that has
    /// measured that.
    pub(crate) async fn start() -> (Self, Arc<dyn Exchange>) {
        Self::start_at("http://primary").await
    }

    /// Does the same as [`Self::start`] with this primary URL. Every connection leads to the canned exchange,
    /// whatever its host.
    pub(crate) async fn start_at(url: &str) -> (Self, Arc<dyn Exchange>) {
        Self::start_with(Adapter::BinanceSpot, url).await
    }

    /// Does the same as [`Self::start_at`] with this adapter.
    pub(crate) async fn start_with(adapter: Adapter, url: &str) -> (Self, Arc<dyn Exchange>) {
        let exchange = Self::default();
        exchange.answer("", 404, &json!("<html>"));
        exchange.answer("/time ", 200, &json!({"serverTime": NOW_MS}));

        let endpoints =
            Endpoints { primary: parsed(url), fallbacks: vec![parsed("http://fallback")], events: None };
        let venue = adapter.open(endpoints, Arc::new(exchange.clone()), Arc::new(|| 0));
        let key = ApiKey::new("key", "secret").expect("a key");
        let account = venue.account(parsed("main"), key.into());
        account.venue().measure_clock(Purpose::Probe).await.expect("the exchange answers");
        (exchange, account)
    }

    /// Sets the answer to the requests whose first line contains `part`.
    pub(crate) fn answer(&self, part: &str, status: u16, body: &Value) {
        self.0.lock().answers.push((part.into(), status, body.to_string()));
    }

    /// Returns the first lines of the requests that contain `part`.
    pub(crate) fn requests(&self, part: &str) -> Vec<String> {
        self.0.lock().requests.iter().filter(|line| line.contains(part)).cloned().collect()
    }

    /// Answers the HTTP requests on one connection.
    async fn serve(self, socket: DuplexStream) -> io::Result<()> {
        let mut lines = BufReader::new(socket).lines();
        while let Some(request) = lines.next_line().await? {
            // Skips the headers. No request of an adapter has a body.
            while lines.next_line().await?.is_some_and(|header| !header.is_empty()) {}
            lines.get_mut().write_all(self.reply_to(request).as_bytes()).await?;
        }
        Ok(())
    }

    /// Records the first line of a request, and returns the whole HTTP answer to it.
    fn reply_to(&self, request: String) -> String {
        let mut script = self.0.lock();
        let (_, status, body) =
            script.answers.iter().rfind(|(part, ..)| request.contains(part)).expect("one matches all");
        let reply = format!("HTTP/1.1 {status} \r\ncontent-length: {}\r\n\r\n{body}", body.len());
        script.requests.push(request);
        reply
    }
}

impl Connect for Canned {
    fn connect(&self, _: Endpoint) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        let (near, far) = duplex(1 << 16);
        tokio::spawn(self.clone().serve(far));
        Box::pin(async { Ok(Box::new(near) as Box<dyn Socket>) })
    }
}
