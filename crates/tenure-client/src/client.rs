//! The client, and its four ways to send a call. A call that changes something is never repeated unless it
//! runs only once.
//!
//! The methods for requests, leases and watches choose the right one themselves.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::{Code, Response, Status};

use crate::error::is_of_the_connection;
use crate::failover::{Hedge, Nodes};
use crate::limits::{CALL_TIMEOUT, HEDGE_AFTER, STATUS_TIMEOUT};
use crate::v1::access_service_client::AccessServiceClient;
use crate::v1::account_service_client::AccountServiceClient;
use crate::v1::cluster_service_client::ClusterServiceClient;
use crate::v1::config_service_client::ConfigServiceClient;
use crate::v1::lease_service_client::LeaseServiceClient;
use crate::v1::order_service_client::OrderServiceClient;
use crate::v1::venue_service_client::VenueServiceClient;
use crate::{Channel, ConnectOptions, Error, Reason, is_unreachable, v1};

/// A client of one cluster. Any node answers any request except a read that the leader relays to an exchange,
/// so the client need not find the leader. Clones share their connections.
#[derive(Clone)]
pub struct Client {
    pub(crate) nodes: Arc<Nodes>,
    /// Connections for leases alone, so that other calls cannot delay a renewal.
    pub(crate) lease_nodes: Arc<Nodes>,
    /// Whether a node has shown a version that this client can use.
    pub(crate) knows_nodes: Arc<AtomicBool>,
    options: ConnectOptions,
}

impl Client {
    /// Returns a client for the nodes at these endpoints, each HOST:PORT or unix:PATH. It connects at the
    /// first call, so it succeeds while nodes are down.
    ///
    /// # Panics
    ///
    /// Panics outside a Tokio runtime.
    pub fn new(
        endpoints: impl IntoIterator<Item = impl Into<String>>,
        options: ConnectOptions,
    ) -> Result<Self, Error> {
        let endpoints: Vec<String> = endpoints.into_iter().map(Into::into).collect();
        if endpoints.is_empty() {
            return Err(Error::no_endpoints());
        }
        // `false`: no keepalives, which could close the connection under a call that still runs.
        Self::open(&endpoints, options, false)
    }

    /// Returns a client with the same options for other nodes.
    pub fn at(&self, endpoints: Vec<String>) -> Result<Self, Error> {
        Self::open(&endpoints, self.options.clone(), false)
    }

    /// Returns a client for the same nodes that logs in with another access token.
    pub fn with_token(&self, token: &str) -> Result<Self, Error> {
        let endpoints: Vec<String> = self.channels().map(|(address, _)| address.clone()).collect();
        Self::open(&endpoints, self.options.clone().with_token(token)?, false)
    }

    /// Returns a client with its own connections, which close when the node stops answering keepalives. It is
    /// for long reads. Do not use it for calls that change something: a node that only hangs may still
    /// execute them.
    pub fn with_keepalive(&self) -> Self {
        let endpoints: Vec<String> = self.channels().map(|(address, _)| address.clone()).collect();
        Self::open(&endpoints, self.options.clone(), true).expect("the endpoints were valid before")
    }

    /// Creates both sets of connections. Those for leases always have keepalives, and the others only with
    /// `keepalive`.
    fn open(endpoints: &[String], options: ConnectOptions, keepalive: bool) -> Result<Self, Error> {
        let nodes = Arc::new(Nodes::open(endpoints, &options, keepalive)?);
        let lease_nodes = Arc::new(Nodes::open(endpoints, &options, true)?);
        Ok(Self { nodes, lease_nodes, knows_nodes: Arc::default(), options })
    }

    /// Sends a call to one node, which has just answered a probe, a request without any effect. A frozen node
    /// delays it by 0.5 s, and never gets it. Use it for every call that can resume trading.
    ///
    /// The next node is tried only if this one certainly did nothing: it was unreachable, it refuses all
    /// calls now, its version does not support this one, or it has no quorum and another node has.
    ///
    /// ```no_run
    /// # use tenure_client::{Client, Error, v1};
    /// # async fn members(client: Client) -> Result<(), Error> {
    /// let members = client.call(async |node| Client::cluster(node).members(v1::MembersRequest {}).await).await?;
    /// # Ok(()) }
    /// ```
    pub async fn call<T, F, Fut>(&self, call: F) -> Result<T, Error>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        self.nodes.in_turn(call, did_nothing).await
    }

    /// Like [`Client::call`], for a call that is safe to repeat: it reads, or it runs only once because of
    /// its [`request_id`] or order key. So the next node is also tried when the connection breaks during the
    /// call.
    pub async fn call_repeatable<T, F, Fut>(&self, call: F) -> Result<T, Error>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        let tries_next =
            |error: &Error| did_nothing(error) || error.status().is_some_and(is_of_the_connection);
        self.nodes.in_turn(call, tries_next).await
    }

    /// Sends a call to several nodes and returns the first answer. The call must read, or stop something
    /// under a [`request_id`]. A node that hangs delays it by 0.5 s: then the next one is asked as well.
    ///
    /// Never use it for a call that resumes trading: a node that hung may still execute the request after its
    /// id is forgotten.
    pub async fn call_any<T, F, Fut>(&self, call: F) -> Result<T, Error>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        self.call_hedged(Hedge::AnyNode { pause: HEDGE_AFTER }, call).await
    }

    /// Sends a call to one node, and copies of it to others while that one is silent. Returns the first
    /// answer, or an unknown outcome after [`CALL_TIMEOUT`].
    pub(crate) async fn call_hedged<T, F, Fut>(&self, hedge: Hedge, call: F) -> Result<T, Error>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        let answer = timeout(CALL_TIMEOUT, self.nodes.hedged(hedge, call)).await;
        answer.unwrap_or_else(|_| Err(Error::timeout()))
    }

    /// Like [`Client::call_any`], for a call that must outlast a failover: it is repeated until a node
    /// answers or refuses it. The call must read, or run only once because of its [`request_id`].
    ///
    /// After `retry_deadline`, or with `DISK_LOW`, the call ends as soon as every node has certainly not
    /// executed it. After `limit` its outcome is unknown. If a node hung, it can still execute a write once
    /// the request id is forgotten.
    pub async fn call_until<T, F, Fut>(
        &self,
        retry_deadline: Instant,
        limit: Instant,
        call: F,
    ) -> Result<T, Error>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        timeout_at(limit, self.nodes.repeated(call, retry_deadline))
            .await
            .unwrap_or_else(|_| Err(Error::timeout()))
    }

    /// Returns every endpoint with its channel, for calls to a certain node.
    pub fn channels(&self) -> impl Iterator<Item = &(String, Channel)> {
        self.nodes.channels.iter()
    }

    /// Asks all nodes for their status at once, and returns each endpoint with its answer. A node waits at
    /// most `quorum_wait` for a majority to confirm the leader.
    pub async fn statuses(&self, quorum_wait: Duration) -> Vec<(String, Result<v1::StatusResponse, Status>)> {
        let quorum_wait_ms = u32::try_from(quorum_wait.as_millis()).unwrap_or(u32::MAX);
        let ask = |(address, channel): (String, Channel)| async move {
            let mut node = Self::cluster(channel);
            let call = node.status(v1::StatusRequest { quorum_wait_ms });
            let answer = timeout(quorum_wait + STATUS_TIMEOUT, call).await;
            let answer = answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("timeout: no answer")));
            (address, answer.map(Response::into_inner))
        };
        join_all(self.nodes.channels.clone().into_iter().map(ask)).await
    }

    /// Returns the stub for leases.
    pub fn leases(channel: Channel) -> LeaseServiceClient<Channel> {
        LeaseServiceClient::new(channel)
    }

    /// Returns the stub for the desk and its switches.
    pub fn config(channel: Channel) -> ConfigServiceClient<Channel> {
        ConfigServiceClient::new(channel)
    }

    /// Returns the stub for orders.
    pub fn orders(channel: Channel) -> OrderServiceClient<Channel> {
        OrderServiceClient::new(channel)
    }

    /// Returns the stub for positions and balances. It accepts answers of any size: those of a large desk
    /// exceed the default limit.
    pub fn accounts(channel: Channel) -> AccountServiceClient<Channel> {
        AccountServiceClient::new(channel).max_decoding_message_size(usize::MAX)
    }

    /// Returns the stub for exchanges. It accepts answers of any size, as [`Self::accounts`] does.
    pub fn venues(channel: Channel) -> VenueServiceClient<Channel> {
        VenueServiceClient::new(channel).max_decoding_message_size(usize::MAX)
    }

    /// Returns the stub for users and access tokens.
    pub fn access(channel: Channel) -> AccessServiceClient<Channel> {
        AccessServiceClient::new(channel)
    }

    /// Returns the stub for status and members. It accepts answers of any size, as [`Self::accounts`] does.
    pub fn cluster(channel: Channel) -> ClusterServiceClient<Channel> {
        ClusterServiceClient::new(channel).max_decoding_message_size(usize::MAX)
    }
}

/// Returns a new request id. The cluster executes a request once, however often it is sent under the same id
/// within 30 s.
pub fn request_id() -> Bytes {
    Bytes::copy_from_slice(uuid::Uuid::now_v7().as_bytes())
}

/// Returns whether the node has certainly not executed the call, and another one may: it was unreachable,
/// refuses all calls now, or does not serve this one.
fn did_nothing(error: &Error) -> bool {
    let is_not_serving = matches!(
        error.reason(),
        Some(Reason::OutOfService | Reason::Draining | Reason::DiskLow | Reason::NotLeader)
    );
    is_not_serving
        || error.status().is_some_and(|status| is_unreachable(status) || status.code() == Code::Unimplemented)
}
