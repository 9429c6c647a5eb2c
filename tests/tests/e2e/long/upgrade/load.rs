//! Light load of leases, Redis commands and orders at every node. A request may fail only at a node that
//! restarts.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::resp::Connection;
use tests::{grpc, trading, wait};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use wire::v1;
use wire::v1::lease_service_client::LeaseServiceClient;
use wire::v1::order_service_client::OrderServiceClient;

/// Pause between two requests of a client.
const PAUSE: Duration = Duration::from_millis(20);

/// Time limit for an answer, longer than a node takes to report an unknown outcome.
const ANSWER_WITHIN: Duration = Duration::from_secs(15);

/// Orders whose numbers are a multiple of this are neither denied nor cancelled.
const ORDER_STEP: u64 = 50;

/// How the clients connect: `None` is without TLS.
type Transport = Option<tls::Client>;

pub(super) struct Load {
    shared: Arc<Shared>,
    clients: Vec<JoinHandle<()>>,
    ports: Vec<[u16; 2]>,
    transport: watch::Sender<Transport>,
    first: u64,
}

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    /// The node that restarts; 0 means none.
    restarting: AtomicU64,
    leases: AtomicU64,
    increments: AtomicU64,
    orders: AtomicU64,
    /// Requests that failed at a node while it restarted.
    excused: AtomicU64,
    /// Clients that have connected anew, with another transport.
    reconnected: AtomicUsize,
    failed: Mutex<Vec<String>>,
}

impl Load {
    /// Starts three clients at each node, without TLS. `ports` are the gRPC and the Redis port of each node.
    /// The names of leases, keys and orders are numbered from `first`.
    pub(super) fn start(ports: Vec<[u16; 2]>, token: u64, first: u64) -> Self {
        let (shared, transport) = (Arc::<Shared>::default(), watch::Sender::new(None));
        let mut clients = Vec::new();
        for (node, [api, redis]) in (1..).zip(ports.iter().copied()) {
            let assignment = Assignment { node, api, redis, token, first };
            clients.push(tokio::spawn(repeat::<Leases>(shared.clone(), assignment, transport.subscribe())));
            clients.push(tokio::spawn(repeat::<Increments>(
                shared.clone(),
                assignment,
                transport.subscribe(),
            )));
            clients.push(tokio::spawn(repeat::<Orders>(shared.clone(), assignment, transport.subscribe())));
        }
        Self { shared, clients, ports, transport, first }
    }

    /// Lets all clients connect anew, with TLS, and returns when they have.
    pub(super) async fn connect_by(&self, client: tls::Client) -> Result<()> {
        let reconnected = || self.shared.reconnected.load(Ordering::SeqCst);
        let all = reconnected() + self.clients.len();
        self.transport.send_replace(Some(client));
        wait::until(ANSWER_WITHIN, "new connections of all clients", || async {
            Ok((reconnected() == all).then_some(()))
        })
        .await
    }

    /// Permits requests at this node to fail from now on; 0 means at no node.
    pub(super) fn restarts(&self, node: u64) {
        self.shared.restarting.store(node, Ordering::SeqCst);
    }

    /// Fails if a request failed.
    pub(super) fn check(&self) -> Result<()> {
        let failed = self.shared.failed.lock().expect("no client panics with it");
        ensure!(failed.is_empty(), "{} requests failed, first {:?}", failed.len(), failed.first());
        Ok(())
    }

    /// Ends the load and checks that no acknowledged increment is missing. Returns the numbers of requests.
    pub(super) async fn finish(&mut self) -> Result<Value> {
        self.shared.stop.store(true, Ordering::SeqCst);
        for client in self.clients.drain(..) {
            client.await?;
        }
        let failed = std::mem::take(&mut *self.shared.failed.lock().expect("no client panics with it"));
        ensure!(failed.is_empty(), "{} requests failed, first {:?}", failed.len(), failed.first());
        let count = |count: &AtomicU64| count.load(Ordering::SeqCst);
        let (acknowledged, excused) = (count(&self.shared.increments), count(&self.shared.excused));
        let mut redis = open(self.ports[0][1], &self.transport.borrow().clone()).await?;
        let mut counted = 0;
        for node in 1..=self.ports.len() {
            counted +=
                u64::try_from(redis.ask(&["GET", &counter(self.first, node as u64)]).await?.integer()?)?;
        }

        // An increment that failed at a restarting node may have been executed all the same.
        let most = acknowledged + excused;
        ensure!((acknowledged..=most).contains(&counted), "{counted} increments of {acknowledged} to {most}");
        Ok(json!({
            "leases": count(&self.shared.leases), "increments": acknowledged, "orders": count(&self.shared.orders),
            "failed_at_restarting_node": excused,
        }))
    }
}

/// The node of a client, and the names that it uses.
#[derive(Clone, Copy)]
struct Assignment {
    node: u64,
    api: u16,
    redis: u16,
    /// Fencing token of the desk's lease.
    token: u64,
    /// First number in the names of its leases, keys and orders.
    first: u64,
}

/// Client at one node.
trait Client: Sized + Send + 'static {
    const WHAT: &str;

    /// Returns the counter of the successful requests of this kind of client.
    fn done(shared: &Shared) -> &AtomicU64;

    fn new(assignment: Assignment, transport: Transport) -> Result<Self>;

    /// Does one piece of work. `number` grows with each call.
    fn work(&mut self, number: u64) -> impl Future<Output = Result<()>> + Send;
}

/// Works until the load ends.
async fn repeat<C: Client>(
    shared: Arc<Shared>,
    assignment: Assignment,
    mut transport: watch::Receiver<Transport>,
) {
    let connect = |transport: &Transport| {
        C::new(assignment, transport.clone()).expect("the address of a node is valid")
    };
    let mut client = connect(&transport.borrow());
    for number in assignment.first.. {
        if shared.stop.load(Ordering::SeqCst) {
            return;
        }
        let before = shared.restarting.load(Ordering::SeqCst);
        if transport.has_changed().unwrap_or(false) {
            client = connect(&transport.borrow_and_update());
            shared.reconnected.fetch_add(1, Ordering::SeqCst);
        }
        let worked = timeout(ANSWER_WITHIN, client.work(number)).await.context("no answer").flatten();

        // A failure is excused if the node restarted at the start or at the end of the request.
        let restarts = [before, shared.restarting.load(Ordering::SeqCst)].contains(&assignment.node);
        match worked {
            Ok(()) => drop(C::done(&shared).fetch_add(1, Ordering::SeqCst)),
            Err(_) if restarts => drop(shared.excused.fetch_add(1, Ordering::SeqCst)),
            Err(error) => {
                let failed = format!("{} at node {}: {error:#}", C::WHAT, assignment.node);
                shared.failed.lock().expect("no client panics with it").push(failed);
            }
        }
        sleep(PAUSE).await;
    }
}

fn channel(port: u16, transport: Transport) -> Result<Channel> {
    match transport {
        Some(client) => grpc::secured_channel(port, &client),
        None => grpc::channel(port),
    }
}

async fn open(port: u16, transport: &Transport) -> Result<Connection> {
    Ok(match transport {
        Some(client) => Connection::open_secured(port, client).await?,
        None => Connection::open(port).await?,
    })
}

/// Returns the key that a node's client increments.
fn counter(first: u64, node: u64) -> String {
    format!("load:{first}:{node}")
}

struct Leases(Assignment, LeaseServiceClient<Channel>);

impl Client for Leases {
    const WHAT: &str = "a lease";

    fn done(shared: &Shared) -> &AtomicU64 {
        &shared.leases
    }

    fn new(assignment: Assignment, transport: Transport) -> Result<Self> {
        Ok(Self(assignment, LeaseServiceClient::new(channel(assignment.api, transport)?)))
    }

    async fn work(&mut self, number: u64) -> Result<()> {
        let Self(assignment, client) = self;
        let name = format!("load-{}-{number}", assignment.node);
        let granted = client.acquire(grpc::acquire(&name, "load", 5_000)).await?;
        let token = grpc::token(&granted.into_inner())?;
        client.renew(grpc::renew(&name, "load", token)).await?;
        let request_id = grpc::request_id();
        client
            .release(v1::ReleaseRequest {
                name,
                holder: "load".into(),
                token,
                request_id,
                ..Default::default()
            })
            .await?;
        Ok(())
    }
}

struct Increments {
    assignment: Assignment,
    transport: Transport,
    open: Option<Connection>,
}

impl Client for Increments {
    const WHAT: &str = "INCR";

    fn done(shared: &Shared) -> &AtomicU64 {
        &shared.increments
    }

    fn new(assignment: Assignment, transport: Transport) -> Result<Self> {
        Ok(Self { assignment, transport, open: None })
    }

    async fn work(&mut self, _: u64) -> Result<()> {
        // A connection that failed is not used again.
        let mut redis = match self.open.take() {
            Some(redis) => redis,
            None => open(self.assignment.redis, &self.transport).await?,
        };
        redis.ask(&["INCR", &counter(self.assignment.first, self.assignment.node)]).await?.integer()?;
        self.open = Some(redis);
        Ok(())
    }
}

struct Orders(Assignment, OrderServiceClient<Channel>);

impl Client for Orders {
    const WHAT: &str = "an order";

    fn done(shared: &Shared) -> &AtomicU64 {
        &shared.orders
    }

    fn new(assignment: Assignment, transport: Transport) -> Result<Self> {
        Ok(Self(assignment, OrderServiceClient::new(channel(assignment.api, transport)?)))
    }

    async fn work(&mut self, number: u64) -> Result<()> {
        let Self(assignment, client) = self;

        // The three nodes get different numbers.
        let number = usize::try_from((3 * number + assignment.node) * ORDER_STEP)?;
        let order = Some(trading::order(number, assignment.token));
        let request = v1::AuthorizeRequest { order, request_id: grpc::request_id() };
        let order = client.authorize(request).await?.into_inner().order.context("the reply has no order")?;
        let reports = vec![trading::report(number, order.order_id)];
        let request = v1::ReportRequest { reports, request_id: grpc::request_id() };
        let reported = client.report(request).await?;
        ensure!(reported.get_ref().results.iter().all(|result| result.order.is_some()), "{reported:?}");
        Ok(())
    }
}
