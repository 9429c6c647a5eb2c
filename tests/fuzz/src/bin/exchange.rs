//! Fuzz target for the answers, refusals and events of Binance, through the adapter's public interface.
//!
//! Every report must survive the encoding of the log, no call sends an order twice, and no pause outlasts the
//! longest ban. A [`CALL`] part names a call of the adapter. The other parts are the answers of an exchange
//! in memory, in their order.

#![cfg_attr(feature = "libfuzzer", no_main)]

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use domain::orders::amendment::Size;
use domain::orders::command::OrderAction;
use domain::orders::id::ClientOrderId;
use domain::orders::intent::{Intent, OrderType, Side};
use domain::orders::report::Report;
use domain::{Action, Command, Decimal, LeaseName, LogTime, Serial, Stamp, Token};
use futures_util::future::BoxFuture;
use futures_util::{SinkExt, StreamExt};
use fuzz::parts::{self, Part};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};
use tokio::time::Instant;
use tokio_tungstenite::tungstenite::Message;
use venue::{
    Adapter, AmendRequest, ApiKey, Connect, Endpoint, Event, Exchange, OrderQuery, OrderRef, Outcome,
    Placement, Resolution, Signal, Socket, TradesFrom,
};
use wire::Payload;

/// Kind of a call. Its first byte selects it in [`call`].
const CALL: u8 = b'c';
/// Kind of a part that selects the adapter for futures. Without one, the adapter is that of Spot.
const FUTURES: u8 = b'f';
/// Kind of an answer with a full page, in which this row is repeated.
const PAGE: u8 = b'p';
/// Kind of a WebSocket message. A part of any other kind is an HTTP answer: status, headers, an empty line,
/// body.
const MESSAGE: u8 = b'w';

/// More calls only slow the target down.
const CALLS_MAX: usize = 4;

/// Length of the longest ban of Binance.
const PAUSE_MAX: Duration = Duration::from_secs(3 * 24 * 3_600);

const NOW_MS: i64 = 1_700_000_000_000;
const CLIENT_ID: &str = "qtag001000000010";

fuzz::target!(seeds, run);

#[cfg(feature = "libfuzzer")]
libfuzzer_sys::fuzz_mutator!(|data: &mut [u8], size: usize, size_max: usize, seed: u32| {
    fuzz::mutator::mutate(data, size, size_max, seed)
});

/// Returns whether the adapter understood the answer to the last call.
fn run(input: &[u8]) -> bool {
    let mut parts = parts::split(input);
    let is_futures = parts.iter().any(|(kind, _)| *kind == FUTURES);
    let adapter = if is_futures { Adapter::BinanceUsdm } else { Adapter::BinanceSpot };
    parts.retain(|(kind, _)| *kind != FUTURES);

    let (calls, answers): (Vec<_>, Vec<_>) = parts.into_iter().partition(|(kind, _)| *kind == CALL);
    let answers = answers.into_iter().map(|(kind, bytes)| (kind, bytes.to_vec())).collect();
    let script = Script(Arc::new(Mutex::new(ScriptState { answers, changes: 0 })));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime").block_on(async {
        let begun = Instant::now();
        let steady_ms = Arc::new(move || begun.elapsed().as_millis() as u64);
        let venue = adapter.open(name::<Endpoint>("http://127.0.0.1"), Arc::new(script.clone()), steady_ms);
        let account = venue.account(name("main"), ApiKey::new("key", "secret").expect("a key").into());
        let mut is_understood = false;
        for selector in calls.iter().filter_map(|(_, bytes)| bytes.first()).take(CALLS_MAX) {
            is_understood = call(&*account, *selector).await;

            // On futures a replacement is two different requests, and so can be the cancel of a stop.
            let changes_max = if is_futures && b"rC".contains(selector) { 2 } else { 1 };
            assert!(
                std::mem::take(&mut script.state().changes) <= changes_max,
                "a change is sent at most once"
            );
            account.venue().weight_budget();
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        is_understood
    })
}

async fn call(account: &dyn Exchange, selector: u8) -> bool {
    let (placement, gate) = (placement(), &|| Ok(()));
    let symbol = &placement.intent.symbol;
    let symbols = BTreeSet::from([symbol.clone()]);
    let client_order_id = Some(placement.client_order_id);
    let order = OrderRef {
        symbol: symbol.clone(),
        client_order_id,
        venue_order_id: None,
        venue_stop_id: None,
        is_stop: b"CS".contains(&selector),
    };
    match selector {
        b't' => account.venue().measure_clock(venue::Purpose::Probe).await.is_ok(),
        b'o' => {
            let answer = account.place(&placement, gate).await;
            check_outcome(answer.outcome, answer.signal)
        }
        b'c' | b'C' => {
            let answer = account.cancel(&order, Serial(1), gate).await;
            check_outcome(answer.outcome, answer.signal)
        }
        b'r' => {
            let answer = account.replace(&order, Serial(1), &placement, gate).await;
            check_outcome(answer.cancel, answer.signal) & check_outcome(answer.order, answer.signal)
        }
        b'm' => {
            let size = Size { quantity: name("1"), price: name("1") };
            let amendment = AmendRequest {
                order,
                serial: Serial(1),
                side: Side::Sell,
                reduce_only: false,
                size,
                timestamp_ms: NOW_MS,
                window_ms: 2_000,
            };
            let answer = account.amend(&amendment, gate).await;
            check_outcome(answer.outcome, answer.signal)
        }
        b'i' => account.income(NOW_MS - 60_000).await.is_ok(),
        b'g' => account.settings().await.is_ok(),
        b'k' => account.check_key(symbol).await.is_ok(),
        b'p' => account.prices(&symbols).await.is_ok_and(|prices| !prices.by_symbol.is_empty()),
        b's' => account.symbol_rules(&symbols).await.is_ok_and(|rules| !rules.is_empty()),
        b'h' => account.holdings().await.is_ok(),
        b'O' => account.open_orders().await.is_ok_and(|open| check_reports(open.reports)),
        b'a' => account.trades(symbol, &TradesFrom::After(name("5"))).await.is_ok(),
        b'f' => account.trades(symbol, &TradesFrom::Time(1)).await.is_ok(),
        b'n' => account.trades(symbol, &TradesFrom::Now).await.is_ok(),
        b'l' | b'L' => {
            let ids = (28..if selector == b'l' { 29 } else { 40 }).map(|id| name(&id.to_string())).collect();
            let found = account.orders(symbol, &ids).await;
            found.is_ok_and(|found| check_reports(found.into_values().flatten().collect()))
        }
        b'q' | b'Q' | b'S' => {
            let (deadline_ms, seen_ms) = (Some(NOW_MS - 60_000), Some(NOW_MS));
            let not_found_ms = (selector != b'q').then_some(NOW_MS - 10_000);
            let query = OrderQuery { order, deadline_ms, seen_ms, known_fills: Decimal::ZERO, not_found_ms };
            match account.resolve(&query).await {
                Ok(Resolution::Found(reports)) => check_reports(reports),
                resolved => resolved.is_ok(),
            }
        }
        b'e' => match account.events().await {
            Ok(mut events) => {
                let mut has_reports = false;
                while let Some(Ok(event)) = events.next().await {
                    has_reports |= matches!(event, Event::Order(reports) if check_reports(reports.clone()));
                }
                has_reports
            }
            Err(error) => check_signal(error.signal),
        },
        _ => false,
    }
}

/// Returns whether the outcome is certain.
fn check_outcome(outcome: Outcome, signal: Signal) -> bool {
    check_signal(signal);
    match outcome {
        Outcome::Accepted(reports) => check_reports(reports),
        Outcome::Refused(_) | Outcome::NotSent(_) => true,
        Outcome::Unknown(_) => false,
    }
}

/// Returns whether the signal is a pause.
fn check_signal(signal: Signal) -> bool {
    use Signal::{Banned, Blocked, OrderCount, Throttled};
    let (Throttled(pause) | Blocked(pause) | OrderCount(pause) | Banned(pause)) = signal else {
        return false;
    };
    assert!(pause <= PAUSE_MAX, "{signal:?}");
    true
}

/// Returns whether there is a report. An entry that cannot be decoded would stop every node.
fn check_reports(reports: Vec<Report>) -> bool {
    let has_reports = !reports.is_empty();
    let command = |report| Command::harmless(Action::Order(Box::new(OrderAction::Report(report))));
    let stamp = Stamp { term: 1, time: LogTime::ZERO };
    let payload = Payload::Batch { stamp, commands: reports.into_iter().map(command).collect() };
    assert_eq!(wire::decode_payload(&wire::encode_payload(&payload)).expect("a valid entry"), payload);
    has_reports
}

/// Exchange in memory that returns the answers of the input, whatever the request is.
#[derive(Clone)]
struct Script(Arc<Mutex<ScriptState>>);

struct ScriptState {
    answers: VecDeque<Part>,
    /// Requests of the current call that change something.
    changes: usize,
}

impl Connect for Script {
    fn connect(&self, _: Endpoint) -> BoxFuture<'static, std::io::Result<Box<dyn Socket>>> {
        let (near, far) = tokio::io::duplex(1 << 20);
        tokio::spawn(self.clone().serve(BufReader::new(far)));
        Box::pin(async { Ok(Box::new(near) as Box<dyn Socket>) })
    }
}

impl Script {
    fn state(&self) -> std::sync::MutexGuard<'_, ScriptState> {
        self.0.lock().expect("a panic ends the process")
    }

    /// Closes the connection when no answer is left.
    async fn serve(self, mut socket: BufReader<DuplexStream>) -> Option<()> {
        loop {
            let request = socket.fill_buf().await.ok().filter(|request| !request.is_empty())?;
            self.state().changes += usize::from(!request.starts_with(b"GET"));
            let awaits_subscription = request.starts_with(b"GET /ws-api");
            let is_stream = awaits_subscription || request.starts_with(b"GET /private/ws");
            if is_stream && self.state().answers.front()?.0 == MESSAGE {
                return self.send_messages(socket, awaits_subscription).await;
            }
            // A request has no body, and arrives in one piece.
            let length = request.len();
            socket.consume(length);
            let answer = self.state().answers.pop_front()?;
            socket.write_all(&http(answer)).await.ok()?;
        }
    }

    async fn send_messages(self, socket: BufReader<DuplexStream>, awaits_subscription: bool) -> Option<()> {
        let mut connection = tokio_tungstenite::accept_async(socket).await.ok()?;
        if awaits_subscription {
            connection.next().await?.ok()?;
        }
        loop {
            let (_, text) = self.state().answers.pop_front_if(|(kind, _)| *kind == MESSAGE)?;
            connection.send(Message::text(String::from_utf8_lossy(&text).into_owned())).await.ok()?;
        }
    }
}

fn http((kind, bytes): Part) -> Vec<u8> {
    let text = String::from_utf8_lossy(&bytes);
    let (head, body) = match kind {
        PAGE => ("200", format!("[{}]", vec![text.as_ref(); venue::limits::PAGE_ROWS].join(","))),
        _ => {
            text.split_once("\n\n").map_or((text.as_ref(), String::new()), |(head, body)| (head, body.into()))
        }
    };
    format!("HTTP/1.1 {}\r\ncontent-length: {}\r\n\r\n{body}", head.replace('\n', "\r\n"), body.len())
        .into_bytes()
}

fn name<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> T {
    text.parse().expect("a valid name or number")
}

fn placement() -> Placement {
    let intent = Intent {
        key: name("k"),
        account: name("main"),
        strategy: name("s"),
        algorithm: name("a"),
        trader: name("t"),
        symbol: name("BTCUSDT"),
        side: Side::Sell,
        order_type: OrderType::Market,
        time_in_force: None,
        quantity: name("10"),
        price: None,
        stop_price: None,
        reduce_only: false,
        options: Default::default(),
        lease: LeaseName::new("l").expect("a valid name"),
        token: Token::from_u64(1).expect("a valid token"),
    };
    let client_order_id = ClientOrderId::parse(CLIENT_ID).expect("a valid id");
    Placement {
        client_order_id,
        intent,
        only_if_unfilled: false,
        purpose: venue::Purpose::Order,
        timestamp_ms: NOW_MS,
        window_ms: 2_000,
    }
}

/// Returns one input for each paragraph of `exchange.txt`, after a measurement of the clock.
fn seeds() -> Vec<Vec<u8>> {
    let text = include_str!("exchange.txt");
    let (names, paragraphs) = text.split_once("\n\n").expect("several paragraphs");
    let expand = |text: String, (name, value)| text.replace(name, value);
    let paragraphs = names.lines().filter_map(|line| line.split_once(" = ")).fold(paragraphs.into(), expand);
    let seed = |paragraph: &str| {
        let lines = format!("c t\nh 200||{{\"serverTime\":{NOW_MS}}}\n{paragraph}");
        let part = |line: &str| (line.as_bytes()[0], line[2..].replace('|', "\n"));
        parts::join(&lines.lines().map(part).collect::<Vec<_>>())
    };
    paragraphs.split("\n\n").map(seed).collect()
}
