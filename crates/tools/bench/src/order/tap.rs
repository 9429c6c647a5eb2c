//! A relay before the simulated exchange that notes when an order arrives there, and when its fill leaves. It
//! tells orders apart by their limit prices.
//!
//! Every route passes it, so each pays the same for it. It has threads of its own, which never wait for the
//! benchmark's other work.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::thread::spawn;
use std::time::SystemTime;

use anyhow::{Context, Result, ensure};

/// Size of one read. A request or an event of one order fits many times.
const CHUNK_BYTES: usize = 16 << 10;

pub(super) struct Tap {
    pub(super) address: SocketAddr,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    exchange: OnceLock<String>,
    is_closed: AtomicBool,
    orders: Mutex<Orders>,
}

/// One client's connection to the exchange.
struct Connection {
    shared: Arc<Shared>,
    /// Whether its last request was a query. The answer can have a thousand trades, or old orders at a bot's
    /// price, so it passes unread.
    is_querying: AtomicBool,
}

/// The orders of each price in cents, the oldest first.
type Orders = BTreeMap<usize, VecDeque<Order>>;

struct Order {
    arrived: SystemTime,
    filled: Option<SystemTime>,
}

/// The times of one order at the exchange.
pub(super) struct Passage {
    pub(super) arrived: SystemTime,
    /// The first answer or event with its fill.
    pub(super) filled: SystemTime,
}

impl Tap {
    /// Starts a relay. It closes each connection until it knows the exchange.
    pub(super) fn start() -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let shared = Arc::new(Shared::default());
        let tap = Self { address: listener.local_addr()?, shared: shared.clone() };

        spawn(move || {
            for client in
                listener.incoming().flatten().take_while(|_| !shared.is_closed.load(Ordering::SeqCst))
            {
                // The client sees a failure as a closed connection.
                let _ = relay(client, &shared);
            }
        });
        Ok(tap)
    }

    pub(super) fn lead_to(&self, exchange: String) {
        self.shared.exchange.get_or_init(|| exchange);
    }

    /// Forgets all orders.
    pub(super) fn clear(&self) {
        self.shared.orders().clear();
    }

    /// Removes the oldest order of a price, and returns its times.
    pub(super) fn take(&self, cents: usize) -> Result<Passage> {
        let order = self.shared.orders().get_mut(&cents).and_then(VecDeque::pop_front);
        let Order { arrived, filled } = order.context("an order has not arrived at the exchange")?;
        Ok(Passage { arrived, filled: filled.context("the exchange has not filled an order")? })
    }

    /// Fails if an order is left. Its times could have been taken for those of another.
    pub(super) fn check_empty(&self) -> Result<()> {
        let left: usize = self.shared.orders().values().map(VecDeque::len).sum();
        ensure!(left == 0, "{left} more orders have arrived at the exchange than the bots have sent");
        Ok(())
    }
}

impl Drop for Tap {
    fn drop(&mut self) {
        // Only a connection wakes the thread of the listener.
        self.shared.is_closed.store(true, Ordering::SeqCst);
        let _ = TcpStream::connect(self.address);
    }
}

impl Connection {
    fn note_request(&self, bytes: &[u8], at: SystemTime) {
        // The event stream begins with a `GET` too, but of another path.
        let is_query = bytes.starts_with(b"GET /api/");
        self.is_querying.store(is_query, Ordering::SeqCst);
        if !is_query {
            self.shared.note_request(&String::from_utf8_lossy(bytes), at);
        }
    }

    fn note_answer(&self, bytes: &[u8], at: SystemTime) {
        if !self.is_querying.load(Ordering::SeqCst) {
            self.shared.note_answer(&String::from_utf8_lossy(bytes), at);
        }
    }
}

impl Shared {
    fn note_request(&self, text: &str, at: SystemTime) {
        // The parameters can come after the head, in a read of their own.
        let price = text.split(['?', '&', ' ', '\n']).find_map(|parameter| parameter.strip_prefix("price="));
        if let Some(price) = price.and_then(cents) {
            self.orders().entry(price).or_default().push_back(Order { arrived: at, filled: None });
        }
    }

    fn note_answer(&self, text: &str, at: SystemTime) {
        // A read can have several events. In an answer, braces also part the order's price from those of its
        // fills.
        for fields in text.split(['{', '}']).filter(|fields| fields.contains("\"FILLED\"")) {
            let Some(price) = limit_price(fields) else { continue };

            // A bot sends no order before the last one is filled, so the fill is that of the newest.
            if let Some(order) = self.orders().get_mut(&price).and_then(VecDeque::back_mut) {
                order.filled.get_or_insert(at);
            }
        }
    }

    fn orders(&self) -> MutexGuard<'_, Orders> {
        self.orders.lock().expect("no thread panics")
    }
}

/// Returns the price in the JSON fields of an answer or an event, in cents.
fn limit_price(fields: &str) -> Option<usize> {
    let (_, rest) = fields.split_once(r#""price":""#).or_else(|| fields.split_once(r#""p":""#))?;
    cents(rest.split_once('"')?.0)
}

fn cents(price: &str) -> Option<usize> {
    Some((price.parse::<f64>().ok()? * 100.0).round() as usize)
}

/// Connects a client to the exchange, with a thread for each direction that notes each read before it passes
/// it on.
fn relay(client: TcpStream, shared: &Arc<Shared>) -> io::Result<()> {
    let exchange = TcpStream::connect(shared.exchange.get().ok_or(io::ErrorKind::NotConnected)?)?;
    client.set_nodelay(true)?;
    exchange.set_nodelay(true)?;

    let connection = Arc::new(Connection { shared: shared.clone(), is_querying: AtomicBool::new(false) });
    let directions = [
        (
            client.try_clone()?,
            exchange.try_clone()?,
            Connection::note_request as fn(&Connection, &[u8], SystemTime),
        ),
        (exchange, client, Connection::note_answer),
    ];
    for (mut from, mut to, note) in directions {
        let connection = connection.clone();
        spawn(move || {
            let mut chunk = vec![0; CHUNK_BYTES];
            while let Ok(length @ 1..) = from.read(&mut chunk) {
                let at = SystemTime::now();
                note(&connection, &chunk[..length], at);
                if to.write_all(&chunk[..length]).is_err() {
                    break;
                }
            }
            let _ = to.shutdown(Shutdown::Both);
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn overlapping_orders_keep_their_times() {
        let at = |ms| UNIX_EPOCH + Duration::from_millis(ms);
        let tap = Tap::start().unwrap();

        tap.shared.note_request("POST /api/v3/order?side=BUY&price=105.07&timestamp=1 HTTP/1.1", at(1));
        tap.shared.note_request("price=95.1&side=SELL", at(2));
        tap.shared.note_request("GET /api/v3/ticker/price?symbol=A HTTP/1.1", at(2));
        tap.shared.note_answer(r#"{"X":"NEW","p":"105.07000000"}{"X":"FILLED","p":"95.10000000"}"#, at(3));
        tap.shared.note_answer(r#"{"fills":[{"price":"100.01"}],"price":"105.07","status":"FILLED"}"#, at(4));
        tap.shared.note_answer(r#"{"X":"FILLED","p":"105.07000000"}"#, at(5));
        assert!(tap.check_empty().is_err());

        let times = |cents| tap.take(cents).map(|passage| [passage.arrived, passage.filled]);
        assert_eq!(times(10_507).unwrap(), [at(1), at(4)]);
        assert_eq!(times(9_510).unwrap(), [at(2), at(3)]);
        assert!(times(9_510).is_err());
        tap.check_empty().unwrap();
    }

    #[test]
    fn answer_to_query_fills_no_order() {
        let at = |ms| UNIX_EPOCH + Duration::from_millis(ms);
        let tap = Tap::start().unwrap();
        let connection = Connection { shared: tap.shared.clone(), is_querying: AtomicBool::new(false) };
        let filled = br#"{"price":"105.07","status":"FILLED"}"#;

        connection.note_request(b"POST /api/v3/order?price=105.07 HTTP/1.1", at(1));
        connection.note_request(b"GET /api/v3/allOrders?symbol=A HTTP/1.1", at(2));
        connection.note_answer(filled, at(3));
        connection.note_request(b"GET /ws-api/v3 HTTP/1.1", at(4));
        connection.note_answer(filled, at(5));
        assert_eq!(tap.take(10_507).unwrap().filled, at(5));
    }
}
