//! Relay between the nodes and an exchange: records when each new order arrives, and when its answer returns.
//!
//! The times come from the clock of the test and are exact to the microsecond; the ledger of the exchange has
//! milliseconds. Each connection of a node carries one request at a time.
//!
//! The *name* of an order is its client order id.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Buffer size, larger than any request for an order and its answer.
const MESSAGE_BYTES: usize = 64 * 1024;

/// Parameter of a request that holds the name of a new order.
const NAME: &str = "newClientOrderId=";

/// Time limit for an answer, longer than the exchange takes.
const ANSWER_WAIT: Duration = Duration::from_secs(10);

/// Times at which an order passed the relay.
#[derive(Clone, Copy, Debug)]
pub struct Passage {
    /// Time at which the request's first byte had arrived.
    pub arrived: Instant,
    /// Time at which the answer had arrived.
    pub answered: Instant,
}

/// Arrival of each order and of its answer, by the order's name.
type Passages = watch::Sender<BTreeMap<String, (Instant, Option<Instant>)>>;

/// Relays connections until it is dropped.
pub struct Relay {
    port: u16,
    passages: Passages,
    _connections: JoinSet<()>,
}

impl Relay {
    /// Starts a relay to the exchange at `address`.
    pub async fn start(address: String) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let (port, passages) = (listener.local_addr()?.port(), Passages::default());
        let mut connections = JoinSet::new();
        connections.spawn(accept(listener, address, passages.clone()));
        Ok(Self { port, passages, _connections: connections })
    }

    /// Returns the URL at which nodes reach the exchange.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Returns when the order with this `client_order_id` passed, as soon as it has its answer.
    pub async fn passage(&self, name: &str) -> Result<Passage> {
        let mut passages = self.passages.subscribe();
        let answered = passages.wait_for(|all| matches!(all.get(name), Some((_, Some(_)))));
        let all = timeout(ANSWER_WAIT, answered).await.with_context(|| format!("{name} has no answer"))??;
        let (arrived, answered) = all[name];
        Ok(Passage { arrived, answered: answered.context("the order has no answer")? })
    }
}

/// Relays each connection of a node to the exchange at `address`. The connections end with this task.
async fn accept(listener: TcpListener, address: String, passages: Passages) {
    let mut connections = JoinSet::new();
    while let Ok((node, _)) = listener.accept().await {
        let (address, passages) = (address.clone(), passages.clone());
        connections.spawn(async move {
            // Either side may close the connection at any time.
            let _ = relay(node, &address, &passages).await;
        });
    }
}

/// Copies the bytes of one connection both ways until a side closes it, and records the times of each new
/// order.
async fn relay(mut node: TcpStream, address: &str, passages: &Passages) -> std::io::Result<()> {
    let mut exchange = TcpStream::connect(address).await?;
    node.set_nodelay(true)?;
    exchange.set_nodelay(true)?;

    let mut request = vec![0; MESSAGE_BYTES];
    let mut answer = vec![0; MESSAGE_BYTES];

    // Name and arrival of the order whose answer comes next.
    let mut pending_order = None;
    loop {
        tokio::select! {
            length = node.read(&mut request) => {
                let (now, length) = (Instant::now(), length?);
                if length == 0 {
                    return Ok(());
                }
                pending_order = new_order_name(&request[..length]).map(|name| (name, now));
                if let Some((name, arrived)) = pending_order.clone() {
                    passages.send_modify(|all| _ = all.insert(name, (arrived, None)));
                }
                exchange.write_all(&request[..length]).await?;
            }
            length = exchange.read(&mut answer) => {
                let (now, length) = (Instant::now(), length?);
                if length == 0 {
                    return Ok(());
                }
                if let Some((name, arrived)) = pending_order.take() {
                    passages.send_modify(|all| _ = all.insert(name, (arrived, Some(now))));
                }
                node.write_all(&answer[..length]).await?;
            }
        }
    }
}

/// Returns the name of the new order in a request, or `None` if the request is no new order.
fn new_order_name(request: &[u8]) -> Option<String> {
    let line = std::str::from_utf8(request).ok()?.lines().next()?;
    let (_, rest) = line.strip_prefix("POST /api/v3/order?")?.split_once(NAME)?;
    rest.split(['&', ' ']).next().map(str::to_owned)
}
