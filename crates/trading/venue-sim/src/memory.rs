//! Runs the simulated exchange within one process, on in-memory connections.
//!
//! The tests of the adapter and of the controller use it. Clients call [`Memory::connect`], and a test
//! changes the exchange with [`Memory::operate`]. If the exchange has stopped, a new connection is closed at
//! once, and [`Memory::operate`] returns an error.

use std::io;

use futures_util::{Stream, stream};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;

use crate::network::Network;
use crate::server::{Clock, Connection, serve_venue};
use crate::venue::{Options, Venue};

/// Bytes that a connection buffers before its writer blocks.
const BUFFER_BYTES: usize = 64 * 1024;

/// A handle to an exchange in this process.
#[derive(Clone)]
pub struct Memory {
    exchange: UnboundedSender<Connection>,
    control: UnboundedSender<Connection>,
    network: watch::Receiver<Network>,
}

impl Memory {
    /// Returns the handle and the exchange itself, which runs while that future is polled.
    pub fn new(options: Options, clock: Clock) -> (Self, impl Future<Output = ()> + Send) {
        let (exchange, clients) = unbounded_channel();
        let (control, operators) = unbounded_channel();
        let venue = Venue::new(options, clock());
        let network = venue.network();
        let run = async {
            // It ends only with the last `Memory`, and then nobody is left to receive an error.
            let _ =
                serve_venue(venue, None, clock, accept(clients), accept(operators), std::future::pending())
                    .await;
        };
        (Self { exchange, control, network }, run)
    }

    /// Opens a connection to the exchange from this address. It is closed at once if the exchange has
    /// stopped.
    pub fn connect(&self, address: &str) -> DuplexStream {
        connect(&self.exchange, address)
    }

    /// Like [`Memory::connect`], but fails as a socket does if the network refuses the address.
    pub fn try_connect(&self, address: &str) -> io::Result<DuplexStream> {
        if self.network.borrow().refuses(address) {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        Ok(self.connect(address))
    }

    /// Sends a request to the control API, for example `operate("POST", "/faults", …)`.
    ///
    /// The error contains the answer if its status is not 200.
    pub async fn operate(&self, method: &str, path: &str, body: &Value) -> io::Result<Value> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let length = body.len();
        let request = format!(
            "{method} {path} HTTP/1.1\r\nhost: sim\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
        );

        let mut socket = connect(&self.control, "operator");
        socket.write_all(request.as_bytes()).await?;
        let mut answer = String::new();
        socket.read_to_string(&mut answer).await?;

        match answer.split_once("\r\n\r\n") {
            Some((head, body)) if head.starts_with("HTTP/1.1 200") => Ok(serde_json::from_str(body)?),
            _ => Err(io::Error::other(answer)),
        }
    }
}

/// Creates a connection, passes one end to a listener, and returns the client's end.
fn connect(to: &UnboundedSender<Connection>, address: &str) -> DuplexStream {
    let (client_end, server_end) = duplex(BUFFER_BYTES);
    // If the exchange has stopped, its end is dropped, which closes the connection.
    let _ = to.send(Connection { address: address.into(), socket: Box::new(server_end) });
    client_end
}

/// Turns a channel of connections into the listener that the server expects.
fn accept(
    connections: UnboundedReceiver<Connection>,
) -> impl Stream<Item = io::Result<Connection>> + Send + Unpin {
    Box::pin(stream::unfold(connections, |mut connections| async {
        connections.recv().await.map(|connection| (Ok(connection), connections))
    }))
}
