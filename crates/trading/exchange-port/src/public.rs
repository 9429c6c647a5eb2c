//! Market data. It goes from the bot's machine to the exchange, never through a node, and without a key.
//!
//! Bots do not back off, and the machine may share its address with the nodes. So nothing is sent during a
//! ban that the log has, during a pause that the exchange has demanded of this port, or when the address has
//! used most of its request weight. *Request weight* is the unit of Binance's rate limit, which it counts for
//! each IP address and minute.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tenure_client::Client;
use tenure_client::v1::{self, BreakerState};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use tokio_tungstenite::{WebSocketStream, client_async, tungstenite};
use venue::connect::Socket;
use venue::{Adapter, Connect, Endpoint, MarketDataEndpoints, RawAnswer, ReadError, Venue};

use crate::cluster::Deadline;
use crate::dialect::Dialect;
use crate::limits::{
    AHEAD_MS_MAX, ANSWER_TIMEOUT, BACKGROUND_PAUSE, PAUSE_DEFAULT, PAUSE_MAX, PROBE_TIMEOUT,
};
use crate::refusal::Refusal;
use crate::traffic::Traffic;
use crate::{Port, now_ms};

const BANNED: u16 = 418;
const THROTTLED: u16 = 429;

const MINUTE_MS: i64 = 60_000;

/// The characters that a query string escapes.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// A connection to the exchange's market streams.
pub(crate) type MarketSocket = WebSocketStream<Box<dyn Socket>>;

/// The exchange, as the bot's machine reaches it.
pub(crate) struct Exchange {
    /// Its name in the desk.
    pub(crate) venue: String,
    /// The host of the dialect's API.
    own_market: Arc<dyn Venue>,
    /// The hosts of the other markets, each after the beginning of its paths.
    other_markets: Vec<(&'static str, Arc<dyn Venue>)>,
    weight_max: u32,
    streams: Endpoint,
    connect: Arc<dyn Connect>,
    /// The end of a pause, and the HTTP status that has begun it.
    pause: Mutex<Option<(Instant, u16)>>,
    /// Wakes when a read of the bot was refused for the request weight.
    pub(crate) held_back: Notify,
    ping_path: &'static str,
    traffic: Traffic,
}

impl Exchange {
    /// Returns the exchange whose REST API is at `api`, with the hosts that belong to it. Opens no connection
    /// yet.
    pub(crate) fn new(
        dialect: &Dialect,
        venue: String,
        api: Endpoint,
        connect: Arc<dyn Connect>,
        traffic: Traffic,
    ) -> Self {
        let MarketDataEndpoints { streams, other_markets } = dialect.adapter.market_data(&api);

        // A read without a key is the same request in all markets, so one adapter sends them all.
        let began = Instant::now();
        let open = |endpoint: Endpoint| {
            let clock_ms = Arc::new(move || began.elapsed().as_millis() as u64);
            Adapter::BinanceSpot.open(endpoint, connect.clone(), clock_ms)
        };
        let own_market = open(api);
        let other_markets =
            other_markets.into_iter().map(|(prefix, endpoint)| (prefix, open(endpoint))).collect();

        let Dialect { public_weight_max: weight_max, ping_path, .. } = *dialect;
        Self {
            venue,
            own_market,
            other_markets,
            weight_max,
            streams,
            connect,
            pause: Mutex::default(),
            held_back: Notify::new(),
            ping_path,
            traffic,
        }
    }

    /// Sends a GET request unless market data is paused, and returns the exchange's answer, which may be an
    /// error.
    ///
    /// `accepts_gzip` allows a compressed answer: the rules of all symbols take many megabytes without it.
    pub(crate) async fn read<'a>(
        &self,
        path: &str,
        parameters: impl Iterator<Item = (&'a str, &'a str)>,
        accepts_gzip: bool,
    ) -> Result<RawAnswer, Refusal> {
        self.check_not_paused().inspect_err(|_| self.held_back.notify_one())?;

        let query = query_string(parameters);
        let other_market = self.other_markets.iter().find(|(prefix, _)| path.starts_with(prefix));
        let market = other_market.map_or(&self.own_market, |(_, market)| market);

        // The bot's watchdog needs to know whether this machine reaches the market in which the bot trades.
        let began = Instant::now();
        let answer = market.read_public(path, &query, accepts_gzip).await;
        if other_market.is_none() {
            self.traffic.note_attempt(began, answer.is_ok());
        }

        let answer = answer.map_err(|ReadError { message, .. }| unreachable(&message))?;
        self.pause_if_throttled(answer.status, answer.retry_after);

        // A node at the same address needs the rest of this minute's weight. Each market counts its own.
        if other_market.is_none() && answer.used_weight >= Some(self.weight_max) {
            // The pause lasts until the minute ends. The exchange's clock may be behind this machine's, so a
            // margin is added.
            let left_ms = MINUTE_MS - (now_ms() - AHEAD_MS_MAX).rem_euclid(MINUTE_MS);
            self.pause_if_throttled(THROTTLED, Some(Duration::from_millis(left_ms.cast_unsigned())));
        }
        Ok(answer)
    }

    /// Sends the cheapest request, without compression, and returns whether the exchange has answered it with
    /// status 200.
    pub(crate) async fn probe(&self) -> bool {
        let answer = timeout(PROBE_TIMEOUT, self.read(self.ping_path, std::iter::empty(), false)).await;
        matches!(answer, Ok(Ok(RawAnswer { status: 200, .. })))
    }

    /// Opens a connection to the market streams at this path and query, unless market data is paused.
    pub(crate) async fn open_stream(&self, target: &str) -> Result<MarketSocket, Refusal> {
        self.check_not_paused()?;

        // The connection brings its own TLS, so the scheme says nothing.
        let handshake = async {
            let socket = self.connect.connect(self.streams.clone()).await?;
            client_async(format!("ws://{}{target}", self.streams), socket).await
        };

        match timeout(ANSWER_TIMEOUT, handshake).await {
            Ok(Ok((socket, _))) => Ok(socket),
            Ok(Err(tungstenite::Error::Http(answer))) => {
                let status = answer.status();
                self.pause_if_throttled(status.as_u16(), None);

                let msg = format!("tenure: REFUSED: the exchange answered {status} to the handshake");
                // The bot gets the exchange's status, but always as an error.
                Err(Refusal::new(-1000, msg).with_status(status.as_u16().max(400)))
            }
            Ok(Err(error)) => Err(unreachable(&format!("{}: {error}", self.streams))),
            Err(elapsed) => Err(unreachable(&format!("{}: {elapsed}", self.streams))),
        }
    }

    /// Refuses a request during a pause, with the status that has begun the pause and the time that is left
    /// of it.
    fn check_not_paused(&self) -> Result<(), Refusal> {
        match self.pause.lock().filter(|(until, _)| *until > Instant::now()) {
            Some((until, status)) => {
                let text = if status == BANNED {
                    "the exchange has banned the address"
                } else {
                    "the address has used its request weight; market data is paused"
                };
                Err(Refusal::throttled(status, "BREAKER_OPEN", text, until - Instant::now()))
            }
            None => Ok(()),
        }
    }

    /// Begins or extends a pause if `status` is that of a ban or of a rate limit. Never shortens one.
    fn pause_if_throttled(&self, status: u16, retry_after: Option<Duration>) {
        if !matches!(status, BANNED | THROTTLED) {
            return;
        }
        let until = Instant::now() + retry_after.unwrap_or(PAUSE_DEFAULT).min(PAUSE_MAX);

        let is_new_pause = self.check_not_paused().is_ok();
        if is_new_pause {
            tracing::warn!(
                status,
                ?retry_after,
                "market data is paused: the address is banned, or has used its request weight"
            );
        }

        let mut pause = self.pause.lock();
        *pause = pause.max(Some((until, status)));
    }
}

impl Port {
    /// Polls the cluster for a ban, for as long as the port runs.
    pub(crate) async fn follow_ban(self: Arc<Self>) {
        loop {
            sleep(BACKGROUND_PAUSE).await;
            self.read_ban().await;
        }
    }

    /// Tells the cluster of refused reads, at most once a second. A bot backs off after one, also between the
    /// cancel of a stop and the next, so the cluster then places a stand-in stop.
    pub(crate) async fn report_held_back(self: Arc<Self>) {
        loop {
            self.exchange.held_back.notified().await;
            let request = v1::WriteStateRequest { held_back: true, ..Default::default() };
            if let Err(error) = self.write_claims(request, Deadline::from_now()).await {
                tracing::debug!(%error, "the cluster has not noted a refused read");
            }
            sleep(BACKGROUND_PAUSE).await;
        }
    }

    /// Probes the exchange while this machine does not reach it. The bot sleeps after an error, and would not
    /// notice its return.
    pub(crate) async fn follow_route(self: Arc<Self>) {
        loop {
            sleep(BACKGROUND_PAUSE).await;
            if self.traffic.cut_off_time().is_some() {
                self.exchange.probe().await;
            }
        }
    }

    /// Reads the circuit breaker of the venue from the log, and pauses market data if it shows a ban. A
    /// failed read changes nothing.
    pub(crate) async fn read_ban(&self) {
        let Deadline { retry_deadline, limit } = Deadline::from_now();
        let read = async |node| Client::config(node).switches(v1::SwitchesRequest {}).await;
        let switches = self.client.call_until(retry_deadline, limit, read).await.unwrap_or_default();

        for breaker in &switches.turned_breakers {
            let venue = breaker.turn.as_ref().and_then(|turn| turn.subject.as_ref());
            let is_own_venue = venue.is_some_and(|venue| venue.name == self.exchange.venue);

            if is_own_venue && breaker.state() == BreakerState::Banned {
                // The pause must outlast the interval to the next read.
                let left = breaker.retry_after_ms.map(Duration::from_millis).unwrap_or_default();
                self.exchange.pause_if_throttled(BANNED, Some(left.max(2 * BACKGROUND_PAUSE)));
            }
        }
    }
}

fn query_string<'a>(parameters: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let encode = |text| utf8_percent_encode(text, RESERVED);
    let pairs: Vec<String> =
        parameters.map(|(name, value)| format!("{}={}", encode(name), encode(value))).collect();
    pairs.join("&")
}

/// Returns the error for a request that did not reach the exchange, or got no answer.
fn unreachable(cause: &str) -> Refusal {
    let msg = format!(
        "tenure: UNREACHABLE: this machine gets no market data; check --exchange-url and --exchange-proxy: {cause}"
    );
    Refusal::new(-1001, msg).with_status(503)
}
