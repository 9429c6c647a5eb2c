//! A relay before the simulated exchange that notes when an order of one symbol arrives there, and when its
//! fill leaves.
//!
//! Every route passes it, so each pays the same for it. It has threads of its own, which never wait for the
//! benchmark's other work.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread::spawn;
use std::time::SystemTime;

use anyhow::{Context, Result};

/// Size of one read. A request or an event of one order fits many times.
const CHUNK_BYTES: usize = 16 << 10;

pub(super) struct Tap {
    pub(super) address: SocketAddr,
    shared: Arc<Shared>,
}

struct Shared {
    symbol: String,
    exchange: OnceLock<String>,
    is_closed: AtomicBool,
    arrived: Mutex<Option<SystemTime>>,
    filled: Mutex<Option<SystemTime>>,
}

/// The times of one order at the exchange.
pub(super) struct Passage {
    pub(super) arrived: SystemTime,
    /// The first answer or event with its fill.
    pub(super) filled: SystemTime,
}

impl Tap {
    /// Starts a relay. It closes each connection until it knows the exchange.
    pub(super) fn start(symbol: &str) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let shared = Arc::new(Shared {
            symbol: symbol.into(),
            exchange: OnceLock::new(),
            is_closed: AtomicBool::new(false),
            arrived: Mutex::default(),
            filled: Mutex::default(),
        });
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

    /// Returns the times of the symbol's order since the last call.
    pub(super) fn passage(&self) -> Result<Passage> {
        let take = |time: &Mutex<Option<SystemTime>>| time.lock().expect("no thread panics").take();
        let arrived = take(&self.shared.arrived).context("no order has arrived at the exchange")?;
        let filled = take(&self.shared.filled).context("the exchange has not filled the order")?;
        Ok(Passage { arrived, filled })
    }
}

impl Drop for Tap {
    fn drop(&mut self) {
        // Only a connection wakes the thread of the listener.
        self.shared.is_closed.store(true, Ordering::SeqCst);
        let _ = TcpStream::connect(self.address);
    }
}

impl Shared {
    fn note_request(&self, text: &str, at: SystemTime) {
        // The parameters can come after the head, in a read of their own.
        if text.contains("timeInForce=") && text.contains(&self.symbol) {
            *self.arrived.lock().expect("no thread panics") = Some(at);

            // The event of the last order can come after its answer.
            *self.filled.lock().expect("no thread panics") = None;
        }
    }

    fn note_answer(&self, text: &str, at: SystemTime) {
        if text.contains("\"FILLED\"") && text.contains(&self.symbol) {
            self.filled.lock().expect("no thread panics").get_or_insert(at);
        }
    }
}

/// Connects a client to the exchange, with a thread for each direction that notes each read before it passes
/// it on.
fn relay(client: TcpStream, shared: &Arc<Shared>) -> io::Result<()> {
    let exchange = TcpStream::connect(shared.exchange.get().ok_or(io::ErrorKind::NotConnected)?)?;
    client.set_nodelay(true)?;
    exchange.set_nodelay(true)?;

    let directions = [
        (client.try_clone()?, exchange.try_clone()?, Shared::note_request as fn(&Shared, &str, SystemTime)),
        (exchange, client, Shared::note_answer),
    ];
    for (mut from, mut to, note) in directions {
        let shared = shared.clone();
        spawn(move || {
            let mut chunk = vec![0; CHUNK_BYTES];
            while let Ok(length @ 1..) = from.read(&mut chunk) {
                let at = SystemTime::now();
                note(&shared, &String::from_utf8_lossy(&chunk[..length]), at);
                if to.write_all(&chunk[..length]).is_err() {
                    break;
                }
            }
            let _ = to.shutdown(Shutdown::Both);
        });
    }
    Ok(())
}
