//! A cluster in memory: disks and connections are simulated; Raft, the services and the HTTP server are real.

use std::collections::HashMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};

use consensus::Replica;
use consensus::environment::{Accepted, BoxFuture, Connect, Socket};
use domain::NodeId;
use futures_util::Stream;
use http::Metrics;
use store::{FaultyDisk, MemoryIndex};
pub(crate) use testing::node::member;
use testing::node::{self, TestClock, WALL_MS};
use tokio::io::{DuplexStream, duplex};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use crate::client::{Answer, request};

/// In-memory listeners by address.
#[derive(Clone, Default)]
pub(crate) struct Network(Arc<Mutex<HashMap<String, mpsc::UnboundedSender<DuplexStream>>>>);

impl Network {
    fn listen(&self, address: &str) -> Incoming {
        let (tx, rx) = mpsc::unbounded_channel();
        self.0.lock().unwrap().insert(address.into(), tx);
        Incoming(rx)
    }

    pub(crate) fn open(&self, address: &str) -> io::Result<DuplexStream> {
        let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
        let (here, there) = duplex(64 * 1024);
        self.0.lock().unwrap().get(address).ok_or_else(refused)?.send(there).map_err(|_| refused())?;
        Ok(here)
    }
}

impl Connect for Network {
    fn connect(&self, _: NodeId, address: String) -> BoxFuture<'static, io::Result<Box<dyn Socket>>> {
        let opened = self.open(&address);
        Box::pin(async move { Ok(Box::new(opened?) as Box<dyn Socket>) })
    }
}

struct Incoming(mpsc::UnboundedReceiver<DuplexStream>);

impl Stream for Incoming {
    type Item = io::Result<Accepted>;

    fn poll_next(
        mut self: Pin<&mut Self>,
        cx: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<Self::Item>> {
        self.0.poll_recv(cx).map(|socket| Some(Ok(socket?.into())))
    }
}

/// A node with its listeners for peers and for HTTP.
pub(crate) struct Node {
    pub(crate) replica: Replica,
    pub(crate) metrics: Arc<Metrics>,
    network: Network,
    address: String,
    stop: watch::Sender<bool>,
    pub(crate) served: JoinHandle<io::Result<()>>,
    peers: Mutex<Option<JoinHandle<()>>>,
}

/// Starts a node that does not belong to a cluster yet.
pub(crate) async fn start(id: u64, network: &Network, disk: &FaultyDisk) -> Node {
    start_guarded(id, network, disk, access::Gate::default()).await
}

/// Starts such a node with the users and permissions of `gate`.
pub(crate) async fn start_guarded(id: u64, network: &Network, disk: &FaultyDisk, gate: access::Gate) -> Node {
    let index = Box::<MemoryIndex>::default();
    let replica = node::start(
        id,
        disk,
        TestClock::default(),
        Arc::new(network.clone()),
        index,
        domain::FeatureLevel::NEWEST,
    )
    .await;

    let (stop, stopped) = watch::channel(false);
    let peer_replica = replica.clone();
    let peer_listener = network.listen(&format!("peer{id}"));
    let peer_stop = until(stopped.clone());
    let peers =
        tokio::spawn(async move { peer_replica.serve_peers(peer_listener, peer_stop).await.unwrap() });

    let metrics = Arc::new(Metrics::default());
    let options = http::Options {
        metrics_text: Arc::new(|| {
            "# HELP tenure_test Test.\n# TYPE tenure_test gauge\ntenure_test 1\n".into()
        }),
        metrics: metrics.clone(),
        gate: gate.clone(),
        client_memory: client_memory::Budget::default(),
        browser_hosts: vec!["node".into()],
    };
    let address = format!("http{id}");
    let wall_ms: api::cluster::WallClock = Arc::new(|| WALL_MS);
    let services = api::Services::new(&gate, &replica, &wall_ms, Arc::new(api::cluster::LocalFacts::default));
    let services = http::Services {
        leases: Arc::new(services.leases),
        orders: Arc::new(services.orders),
        config: Arc::new(services.config),
        accounts: Arc::new(services.accounts),
        access: Arc::new(services.access),
        cluster: Arc::new(services.cluster),
        backups: Arc::new(services.backups),
        venues: Arc::new(services.venues),
    };

    let incoming = network.listen(&address);
    let served = tokio::spawn(http::serve(replica.clone(), services, options, incoming, until(stopped)));
    Node { replica, metrics, network: network.clone(), address, stop, served, peers: Mutex::new(Some(peers)) }
}

/// Starts a cluster of one node, and waits until it leads.
pub(crate) async fn single() -> Node {
    let node = start(1, &Network::default(), &FaultyDisk::new(1)).await;
    node.replica.init(&[member(1)]).await.unwrap();
    node.wait_for_active().await;
    node
}

/// Starts a cluster of two nodes, neither of which has a quorum alone. Returns the leader first.
pub(crate) async fn pair() -> (Node, Node) {
    let network = Network::default();
    let first = start(1, &network, &FaultyDisk::new(1)).await;
    let second = start(2, &network, &FaultyDisk::new(2)).await;
    first.replica.init(&[member(1), member(2)]).await.unwrap();
    let leader = first.wait_for_active().await;
    if leader == NodeId(1) { (first, second) } else { (second, first) }
}

async fn until(mut stopped: watch::Receiver<bool>) {
    let _ = stopped.wait_for(|stopped| *stopped).await;
}

impl Node {
    pub(crate) async fn wait_for_active(&self) -> NodeId {
        node::wait_for_active(&self.replica).await
    }

    pub(crate) fn open(&self) -> DuplexStream {
        self.network.open(&self.address).unwrap()
    }

    pub(crate) async fn get(&self, path: &str) -> Answer {
        self.send(&format!("GET {path} HTTP/1.1\r\nhost: node\r\nconnection: close\r\n\r\n")).await
    }

    pub(crate) async fn post(&self, path: &str, body: &str) -> Answer {
        self.post_as("content-type: application/json\r\n", path, body).await
    }

    /// Posts with these header lines in place of the content type. Each must end with `\r\n`.
    pub(crate) async fn post_as(&self, headers: &str, path: &str, body: &str) -> Answer {
        let length = body.len();
        let head = format!("POST {path} HTTP/1.1\r\nhost: node\r\nconnection: close\r\n{headers}");
        self.send(&format!("{head}content-length: {length}\r\n\r\n{body}")).await
    }

    pub(crate) async fn put(&self, path: &str, body: &str) -> Answer {
        let length = body.len();
        let head = format!("PUT {path} HTTP/1.1\r\nhost: node\r\nconnection: close\r\n");
        let head = format!("{head}content-type: application/json\r\ncontent-length: {length}\r\n");
        self.send(&format!("{head}\r\n{body}")).await
    }

    pub(crate) async fn send(&self, bytes: &str) -> Answer {
        request(self.open(), bytes).await
    }

    /// Closes the listeners. Pending requests are still answered.
    pub(crate) fn stop(&self) {
        self.stop.send(true).unwrap();
    }

    /// Shuts the node down, as if it had crashed from its peers' point of view.
    pub(crate) async fn kill(&self) {
        self.stop();
        self.replica.shutdown().await;
        // Until the peer listener is closed, this node still confirms the leader, which is correct.
        let peers = self.peers.lock().unwrap().take().expect("a node ends once");
        peers.await.unwrap();
    }
}
