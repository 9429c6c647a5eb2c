//! gRPC client of the operator's commands, with one channel for each endpoint.
//!
//! [`Client::call`] tries the nodes one after the other. [`Client::call_any`] hedges: a slow node does not delay the answer. A
//! call that changes something is never repeated unless it runs only once.
//!
//! Every command that asks nodes uses it, except `lease exec`, which has `exec/nodes.rs`. Errors are returned as a `Failure`. Its
//! exit code is 5 if no node can be reached, and 7 if the request may have been executed.

use std::pin::pin;
use std::time::Duration;

use anyhow::Result;
use api::Reason;
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use tokio::time::{sleep, timeout};
use tonic::transport::Endpoint;
use tonic::{Code, ConnectError, Status};
use wire::v1;
use wire::v1::access_service_client::AccessServiceClient;
use wire::v1::account_service_client::AccountServiceClient;
use wire::v1::cluster_service_client::ClusterServiceClient;
use wire::v1::config_service_client::ConfigServiceClient;
use wire::v1::lease_service_client::LeaseServiceClient;
use wire::v1::order_service_client::OrderServiceClient;

use crate::failure::{Exit, Failure};
pub use crate::transport::Channel;
use crate::transport::{Transport, UNIX};

/// Timeout of a connection attempt.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);

/// A connection whose other end vanished silently is noticed after the sum of these two.
pub const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
pub const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Timeout of a call. Longer than the server waits for a leader and for an outcome.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(12);

/// Delay before the next node is asked as well. A node that leads, or knows the leader, has answered by then.
const HEDGE_AFTER: Duration = Duration::from_secs(1);

/// A channel to every endpoint, connected on first use.
#[derive(Clone)]
pub struct Client {
    nodes: Vec<(String, Channel)>,
    transport: Transport,
}

impl Client {
    pub fn new(endpoints: Vec<String>, transport: Transport) -> Result<Self, Failure> {
        let nodes = endpoints.into_iter().map(|address| {
            let channel = transport.open(&endpoint(&address)?, &address);
            Ok((address, channel))
        });
        Ok(Self { nodes: nodes.collect::<Result<_, Failure>>()?, transport })
    }

    /// Returns a client for other nodes of the same cluster.
    pub fn at(&self, endpoints: Vec<String>) -> Result<Self, Failure> {
        Self::new(endpoints, self.transport.clone())
    }

    /// Returns a client with its own connections, which close when the node stops answering keepalives. Do not use it for calls
    /// that change something: a request that was sent over a closed connection would be mistaken for one that was never sent.
    pub fn with_keepalive(&self) -> Result<Self, Failure> {
        let nodes = self.nodes.iter().map(|(address, _)| {
            let endpoint = endpoint(address)?.http2_keep_alive_interval(KEEPALIVE_INTERVAL);
            let endpoint = endpoint.keep_alive_timeout(KEEPALIVE_TIMEOUT);
            Ok((address.clone(), self.transport.open(&endpoint, address)))
        });
        Ok(Self { nodes: nodes.collect::<Result<_, Failure>>()?, transport: self.transport.clone() })
    }

    pub fn channels(&self) -> impl Iterator<Item = &(String, Channel)> {
        self.nodes.iter()
    }

    /// Asks every node for its status. Each makes a quorum round of at most `quorum_wait`.
    pub async fn statuses(&self, quorum_wait: Duration) -> Vec<(String, Result<v1::StatusResponse, Status>)> {
        let ask = |(address, channel): &(String, Channel)| {
            let mut client = ClusterServiceClient::new(channel.clone());
            let quorum_wait_ms = u32::try_from(quorum_wait.as_millis()).unwrap_or(u32::MAX);
            let address = address.clone();
            async move {
                let call = client.status(v1::StatusRequest { quorum_wait_ms });
                let limit = quorum_wait + Duration::from_millis(500);
                let answer = match timeout(limit, call).await {
                    Ok(answer) => answer.map(tonic::Response::into_inner),
                    Err(_) => Err(Status::deadline_exceeded("timeout: no answer")),
                };
                (address, answer)
            }
        };
        join_all(self.nodes.iter().map(ask)).await
    }

    /// Creates the cluster from the nodes that answered, through the first of them.
    pub async fn init(
        &self,
        statuses: &[&v1::StatusResponse],
        tokens_above: Option<u64>,
    ) -> Result<(), Failure> {
        let mut members: Vec<v1::Member> = statuses
            .iter()
            .filter_map(|status| status.node.as_ref()?.member.clone())
            .map(|member| v1::Member { voter: true, ..member })
            .collect();
        members.sort_by_key(|member| member.id);
        let Some(first) = members.first() else { return Err(Failure::usage("no node answers".into())) };
        let mut client = ClusterServiceClient::new(self.transport.open(&endpoint(&first.api)?, &first.api));
        let call = timeout(CALL_TIMEOUT, client.init(v1::InitRequest { members, tokens_above })).await;
        call.map_err(|_| Failure::deadline())?.map_err(Failure::from_status)?;
        Ok(())
    }

    /// Sends one call to the first node that accepts it. The next node is tried only if this one certainly did nothing: it was
    /// unreachable, it refuses all calls now, or its version does not support this one.
    pub async fn call<T, F, Fut>(&self, call: F) -> Result<T, Failure>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        self.call_in_turn(call, unreachable).await
    }

    /// Like [`Client::call`], for a call that is safe to repeat: it reads, or it runs only once because of its request id or
    /// order key. So the next node is also tried when the connection breaks during the call.
    pub async fn call_repeatable<T, F, Fut>(&self, call: F) -> Result<T, Failure>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        self.call_in_turn(call, is_of_the_connection).await
    }

    async fn call_in_turn<T, F, Fut>(
        &self,
        call: F,
        is_passed_over: fn(&Status) -> bool,
    ) -> Result<T, Failure>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let mut failed: Option<Failure> = None;
        for (address, channel) in &self.nodes {
            let failure = match timeout(CALL_TIMEOUT, call(channel.clone())).await {
                Ok(Ok(response)) => return Ok(response.into_inner()),
                Ok(Err(status)) if unreachable(&status) => Failure::unreachable(address, &status),
                Ok(Err(status)) if did_nothing(&status) || is_passed_over(&status) => {
                    Failure::from_status(status)
                }
                Ok(Err(status)) => {
                    // The refusal of this node says nothing about a request whose connection broke at the node before.
                    let unknown = failed.filter(|before| before.exit == Exit::Unknown);
                    return Err(unknown.unwrap_or_else(|| Failure::from_status(status)));
                }
                Err(_) => return Err(Failure::deadline()),
            };
            failed = Some(failed.map_or(failure.clone(), |before| more_severe(before, failure)));
        }
        Err(failed.unwrap_or_else(|| Failure::usage("no endpoints: set --endpoints".into())))
    }

    /// Sends one call to several nodes and returns the first answer. The call must read, or stop something under a request id. A
    /// node that hangs delays nobody: the next one is asked after [`HEDGE_AFTER`].
    ///
    /// Never use it for a call that resumes trading: a node that hung may still execute the request after its id is forgotten.
    pub async fn call_any<T, F, Fut>(&self, call: F) -> Result<T, Failure>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        let ask = |(address, channel): &(String, Channel)| {
            let (address, answer) = (address.clone(), call(channel.clone()));
            async move { (address, answer.await) }
        };
        let mut others = self.nodes.iter();
        let mut asked: FuturesUnordered<_> = others.next().map(ask).into_iter().collect();
        let mut failed: Option<Failure> = None;
        let mut deadline = pin!(sleep(CALL_TIMEOUT));
        while !asked.is_empty() {
            tokio::select! {
                Some((address, answer)) = asked.next() => match answer {
                    Ok(response) => return Ok(response.into_inner()),
                    Err(status) if is_of_this_node(&status) => {
                        let failure = match unreachable(&status) {
                            true => Failure::unreachable(&address, &status),
                            false => Failure::from_status(status),
                        };
                        failed = Some(failed.map_or(failure.clone(), |before| more_severe(before, failure)));
                        asked.extend(others.next().map(ask));
                    }
                    Err(status) => return Err(Failure::from_status(status)),
                },
                () = sleep(HEDGE_AFTER), if others.len() > 0 => asked.extend(others.next().map(ask)),
                () = &mut deadline => return Err(Failure::deadline()),
            }
        }
        Err(failed.unwrap_or_else(|| Failure::usage("no endpoints: set --endpoints".into())))
    }

    pub fn leases(channel: Channel) -> LeaseServiceClient<Channel> {
        LeaseServiceClient::new(channel)
    }

    pub fn config(channel: Channel) -> ConfigServiceClient<Channel> {
        ConfigServiceClient::new(channel)
    }

    pub fn orders(channel: Channel) -> OrderServiceClient<Channel> {
        OrderServiceClient::new(channel)
    }

    /// The list of positions of a large desk exceeds the default limit of an answer.
    pub fn accounts(channel: Channel) -> AccountServiceClient<Channel> {
        AccountServiceClient::new(channel).max_decoding_message_size(usize::MAX)
    }

    pub fn access(channel: Channel) -> AccessServiceClient<Channel> {
        AccessServiceClient::new(channel)
    }

    pub fn cluster(channel: Channel) -> ClusterServiceClient<Channel> {
        ClusterServiceClient::new(channel)
    }
}

/// Returns the endpoint of a node at HOST:PORT or unix:PATH.
pub fn endpoint(address: &str) -> Result<Endpoint, Failure> {
    let host = if address.starts_with(UNIX) { "localhost" } else { address };
    let endpoint = Endpoint::from_shared(format!("http://{host}"))
        .map_err(|_| Failure::usage(format!("{address:?} is neither HOST:PORT nor unix:PATH")))?;
    Ok(endpoint.connect_timeout(CONNECT_TIMEOUT).tcp_nodelay(true))
}

/// Whether the connection could not be made, so that the request never left this process. `UNAVAILABLE` alone does not prove
/// that: a proxy also returns it for a call that may have run.
pub fn unreachable(status: &Status) -> bool {
    let first = std::error::Error::source(status);
    std::iter::successors(first, |error| error.source()).any(|error| error.is::<ConnectError>())
}

/// Whether the connection failed, before or during the call. A status that a server sends has no source.
fn is_of_the_connection(status: &Status) -> bool {
    std::error::Error::source(status).is_some()
}

/// Whether the node refuses all calls now, or does not support this one. It has done nothing.
fn did_nothing(status: &Status) -> bool {
    let serves_nobody =
        matches!(api::reason_of(status), Some(Reason::OutOfService | Reason::Draining | Reason::DiskLow));
    serves_nobody || status.code() == Code::Unimplemented
}

/// Whether another node may answer differently. Only an answer to the request itself is final.
fn is_of_this_node(status: &Status) -> bool {
    !matches!(
        api::reason_of(status),
        Some(
            Reason::Invalid
                | Reason::UnknownName
                | Reason::UnknownUser
                | Reason::LoginRequired
                | Reason::AccessDenied
                | Reason::BreakerOpen
                | Reason::Full
                | Reason::StaleRevision
        )
    )
}

/// Returns the more important failure: an unknown outcome before a refusal, a refusal before an unreachable node.
fn more_severe(one: Failure, other: Failure) -> Failure {
    let gravity = |failure: &Failure| match failure.exit {
        Exit::Unknown => 2,
        _ if failure.reason != "UNREACHABLE" => 1,
        _ => 0,
    };
    if gravity(&other) > gravity(&one) { other } else { one }
}
