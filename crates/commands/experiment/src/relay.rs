//! A TCP relay in front of one listener of a node or of the exchange. It applies the faults of links.
//!
//! A cut link holds bytes back and delivers them after its repair, as TCP does when packets are lost.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::network::{Direction, Network};
use crate::party::Party;

/// Size and number of the pieces that one direction of a connection has in flight. Beyond that the sender
/// blocks.
const PIECE_BYTES: usize = 16 * 1024;
const PIECES_MAX: usize = 256;

/// A narrow link sends at most the bytes of this fraction of a second at once.
const SLICES_PER_SECOND: u32 = 50;

/// Interval of the attempts to reach a server that refuses connections.
const RETRY_AFTER: Duration = Duration::from_millis(50);

#[derive(Clone)]
pub(crate) struct Relay {
    pub network: Arc<Network>,
    pub server: Party,
    pub upstream: SocketAddr,
}

/// Returns the address from which a party reaches the exchange, as if each had its own machine. The ledger
/// records it.
pub(crate) fn address_of(party: Option<Party>) -> Ipv4Addr {
    match party {
        Some(Party::Node(id)) => Ipv4Addr::new(127, 0, 1, id as u8),
        Some(Party::Bot(copy)) => Ipv4Addr::new(127, 0, 2, copy as u8),
        _ => Ipv4Addr::LOCALHOST,
    }
}

impl Relay {
    /// Relays connections until the task is aborted. While the server refuses connections the relay does,
    /// too: a client knows of a refused connection that its request was not executed.
    pub(crate) async fn serve(self, mut listener: TcpListener) -> io::Result<()> {
        let address = listener.local_addr()?;
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((client, _)) => drop(connections.spawn(self.clone().connect(client))),
                    Err(_) => sleep(RETRY_AFTER).await,
                },
                // A connection has failed. If the server refused it, the relay closes its own port.
                Some(Ok(Err(error))) = connections.join_next(), if !connections.is_empty() => {
                    if error.kind() == io::ErrorKind::ConnectionRefused {
                        drop(listener);
                        listener = self.reopen(address).await;
                    }
                }
            }
        }
    }

    /// Waits until the server accepts connections again, and then listens again.
    async fn reopen(&self, address: SocketAddr) -> TcpListener {
        loop {
            if TcpStream::connect(self.upstream).await.is_ok()
                && let Ok(listener) = TcpListener::bind(address).await
            {
                return listener;
            }
            sleep(RETRY_AFTER).await;
        }
    }

    /// Connects an accepted client to the server, and relays both directions until they close.
    async fn connect(self, mut client: TcpStream) -> io::Result<()> {
        // Faults apply between parties, so the relay must know which process has connected.
        let network = self.network.clone();
        let from = client.peer_addr()?;
        let to = client.local_addr()?;
        let owner = tokio::task::spawn_blocking(move || network.owner(from, to)).await?;
        let inward = (owner, Some(self.server));
        let outward = (Some(self.server), owner);

        if self.network.condition(inward).is_cut {
            self.network.passable(inward).await;
            // On a real network this client would have given up before it could send anything.
            let ready = client.ready(Interest::READABLE).now_or_never().transpose()?;
            if ready.is_some_and(|ready| ready.is_read_closed()) {
                return Ok(());
            }
        }

        // The exchange's ledger identifies the sender of an order by its source address.
        let socket = TcpSocket::new_v4()?;
        if self.server == Party::Exchange {
            socket.bind((address_of(owner), 0).into())?;
        }
        let mut server = socket.connect(self.upstream).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;

        let (from_client, to_client) = client.split();
        let (from_server, to_server) = server.split();
        tokio::join!(self.carry(inward, from_client, to_server), self.carry(outward, from_server, to_client));
        Ok(())
    }

    /// Carries one direction until the sender closes it or the receiver is gone. The end travels like data,
    /// as an empty piece.
    async fn carry(&self, direction: Direction, mut from: ReadHalf<'_>, mut to: WriteHalf<'_>) {
        let (queue, mut pieces) = mpsc::channel::<(Instant, Vec<u8>)>(PIECES_MAX);

        let read = async {
            let mut buffer = vec![0; PIECE_BYTES];
            loop {
                let length = from.read(&mut buffer).await.unwrap_or(0);
                self.network.overhear(direction, &buffer[..length]);
                let due = Instant::now() + self.network.condition(direction).delay;
                if queue.send((due, buffer[..length].to_vec())).await.is_err() || length == 0 {
                    // Returning would cancel the writer, which must still deliver the queued pieces.
                    return std::future::pending().await;
                }
            }
        };

        let write = async {
            while let Some((due, piece)) = pieces.recv().await {
                // A timer would add a millisecond to a link without faults.
                if due > Instant::now() {
                    sleep_until(due).await;
                }
                if piece.is_empty() || self.deliver(direction, &piece, &mut to).await.is_err() {
                    break;
                }
            }

            // A cut link also holds back the close.
            self.network.passable(direction).await;
            // The receiver may be gone.
            let _ = to.shutdown().await;
        };
        tokio::select! {
            () = read => {}
            () = write => {}
        }
    }

    /// Writes the bytes once the link is not cut. On a narrow link each slice first waits for its time of
    /// transfer.
    async fn deliver(
        &self,
        direction: Direction,
        mut bytes: &[u8],
        to: &mut WriteHalf<'_>,
    ) -> io::Result<()> {
        while !bytes.is_empty() {
            let mut length = bytes.len();
            if let Some(rate) = self.network.passable(direction).await.bytes_per_second {
                length = length.min(rate.div_ceil(SLICES_PER_SECOND) as usize);
                sleep_until(self.network.reserve(direction, Duration::from_secs(length as u64) / rate)).await;
            }
            to.write_all(&bytes[..length]).await?;
            bytes = &bytes[length..];
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::fault::Impairment;
    use super::*;

    const LEAST: Duration = Duration::from_millis(100);

    /// Returns a connection of node 1 to the exchange through a relay, after the link got this fault.
    async fn impaired(impairment: Impairment) -> (Arc<Network>, TcpStream, TcpStream) {
        let bind = || TcpListener::bind("127.0.0.1:0");
        let (front, back) = (bind().await.unwrap(), bind().await.unwrap());
        let network = Arc::new(Network::default());
        network.register(Party::Node(1), Some(rustix::process::getpid()));
        let client = TcpStream::connect(front.local_addr().unwrap()).await.unwrap();
        let relay =
            Relay { network: network.clone(), server: Party::Exchange, upstream: back.local_addr().unwrap() };
        tokio::spawn(relay.serve(front));
        let (server, source) = back.accept().await.unwrap();
        assert_eq!(source.ip().to_string(), "127.0.1.1");
        network.impair(0, [vec![Party::Node(1)], vec![Party::Exchange]], impairment);
        (network, client, server)
    }

    #[tokio::test]
    async fn slow_link_delivers_everything_late() {
        for impairment in [Impairment::Delay(LEAST), Impairment::Narrow(1000)] {
            let (_, mut client, mut server) = impaired(impairment).await;
            let (sent, started): (Vec<u8>, _) = ((0..100).collect(), Instant::now());
            client.write_all(&sent).await.unwrap();
            drop(client);
            let mut received = Vec::new();
            server.read_to_end(&mut received).await.unwrap();
            assert!(received == sent && started.elapsed() >= LEAST, "{impairment:?}");
        }
    }

    #[tokio::test]
    async fn cut_link_delivers_after_repair() {
        let (network, mut client, mut server) = impaired(Impairment::Cut).await;
        server.write_u8(7).await.unwrap();
        assert!(tokio::time::timeout(LEAST, client.read_u8()).await.is_err());
        network.repair(0);
        assert_eq!(client.read_u8().await.unwrap(), 7);
    }
}
