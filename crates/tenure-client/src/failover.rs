//! Failover between the nodes of a cluster: one after the other, hedged, or repeated.
//!
//! A call begins at the node that answered last, or at the one after a node that failed. The caller decides whether a call may
//! be sent again; by itself this file repeats only a call that was refused for lack of a quorum.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tenure_proto::Reason;
use tenure_proto::v1::StatusRequest;
use tenure_proto::v1::cluster_service_client::ClusterServiceClient;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::{Response, Status};

use crate::limits::{CALL_TIMEOUT, HEDGE_AFTER, QUORUM_SEARCH, REPEAT_PAUSE};
use crate::{Channel, ConnectOptions, Error};

/// A channel to every endpoint.
pub(crate) struct Nodes {
    pub(crate) channels: Vec<(String, Channel)>,
    /// Index of the node that is asked first.
    first: AtomicUsize,
}

impl Nodes {
    pub(crate) fn open(
        endpoints: &[String],
        options: &ConnectOptions,
        keepalive: bool,
    ) -> Result<Self, Error> {
        let open = |address: &String| Ok((address.clone(), options.open(address, keepalive)?));
        Ok(Self {
            channels: endpoints.iter().map(open).collect::<Result<_, Error>>()?,
            first: AtomicUsize::new(0),
        })
    }

    /// Returns the index of every node, in the order in which they are asked.
    pub(crate) fn turns(&self) -> impl ExactSizeIterator<Item = usize> + Clone + use<> {
        let (first, count) = (self.first.load(Ordering::Relaxed), self.channels.len());
        (first..first + count).map(move |turn| turn % count)
    }

    /// Lets later calls begin at this node.
    pub(crate) fn prefer(&self, index: usize) {
        self.first.store(index, Ordering::Relaxed);
    }

    /// Sends a call to one node, without a timeout.
    pub(crate) async fn ask<T, Fut>(
        &self,
        index: usize,
        call: impl FnOnce(Channel) -> Fut,
    ) -> Result<T, Error>
    where
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        let (address, channel) = &self.channels[index];
        let response = call(channel.clone()).await.map_err(|status| Error::from_endpoint(address, status))?;
        self.prefer(index);
        Ok(response.into_inner())
    }

    /// Sends a call to one node after the other, as long as `tries_next` accepts their errors. A timeout ends it. After a node
    /// without a quorum it goes on at a node that has one: the first may be cut off or removed.
    pub(crate) async fn in_turn<T, F, Fut>(&self, call: F, tries_next: fn(&Error) -> bool) -> Result<T, Error>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        let mut failed = None;
        let mut turns: Vec<usize> = self.turns().collect();
        while !turns.is_empty() {
            let index = turns.remove(0);
            let error = match timeout(CALL_TIMEOUT, self.ask(index, &call)).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(error)) => error,
                Err(_) => {
                    self.prefer(index + 1);
                    return Err(Error::timeout());
                }
            };
            if !matches!(error, Error::Refused { .. }) {
                // Otherwise every retry would go to a node that is cut off from its peers.
                self.prefer(index + 1);
            }
            if error.reason() == Some(Reason::NoQuorum)
                && let Some(turn) = self.first_with_quorum(&turns).await
            {
                turns.swap(0, turn);
            } else if !tries_next(&error) {
                // The answer of this node says nothing about a request whose connection broke at the node before.
                return Err(failed
                    .filter(|earlier| matches!(earlier, Error::Unknown { .. }))
                    .unwrap_or(error));
            }
            failed = Some(error.or_worse(failed));
        }
        Err(failed.unwrap_or_else(Error::no_endpoints))
    }

    /// Returns the position in `turns` of the node that confirms a quorum first. Each would take seconds to refuse a call without one.
    async fn first_with_quorum(&self, turns: &[usize]) -> Option<usize> {
        let quorum_wait_ms = u32::try_from(QUORUM_SEARCH.as_millis()).unwrap_or(u32::MAX);
        let ask = async |(turn, index): (usize, &usize)| {
            let mut node = ClusterServiceClient::new(self.channels[*index].1.clone());
            let status = timeout(QUORUM_SEARCH, node.status(StatusRequest { quorum_wait_ms })).await;
            status.ok()?.ok()?.into_inner().proven_term.map(|_| turn)
        };
        let mut answers = FuturesUnordered::new();
        for turn in turns.iter().enumerate() {
            answers.push(ask(turn));
        }
        while let Some(answer) = answers.next().await {
            if answer.is_some() {
                return answer;
            }
        }
        None
    }

    /// Sends a call to the nodes until one succeeds, one fails with an error that `is_final`, or all have failed. The next node is
    /// asked after `pause`, or at once after another error; earlier calls continue. The caller needs a timeout.
    pub(crate) async fn hedged<T, F, Fut>(
        &self,
        call: F,
        pause: Duration,
        is_final: fn(&Error) -> bool,
    ) -> Result<T, Error>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        let mut turns = self.turns();
        let mut pending = FuturesUnordered::new();
        let mut failed = None;
        loop {
            if let Some(index) = turns.next() {
                pending.push(self.ask(index, &call));
            }
            tokio::select! {
                answer = pending.next() => match answer {
                    Some(Err(error)) if !is_final(&error) => failed = Some(error.or_worse(failed)),
                    Some(answer) => return answer,
                    None => return Err(failed.unwrap_or_else(Error::no_endpoints)),
                },
                () = sleep(pause), if turns.len() > 0 => {}
            }
        }
    }

    /// Sends a call to the nodes as [`Self::hedged`] does, and again to those that fail it. The caller needs a timeout.
    pub(crate) async fn repeated<T, F, Fut>(&self, call: F, retry_deadline: Instant) -> Result<T, Error>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        let ask = |index| self.ask(index, &call).map(move |answer| (index, answer));
        let mut idle: VecDeque<usize> = self.turns().collect();
        let mut pending = FuturesUnordered::from_iter(idle.pop_front().map(ask));
        let (mut failed, mut failures, mut next_at) = (None, 0, Instant::now() + HEDGE_AFTER);
        loop {
            let is_unknown = matches!(failed, Some(Error::Unknown { .. }));
            let is_first_round = failures + pending.len() < self.channels.len();
            tokio::select! {
                biased;
                Some((index, answer)) = pending.next() => match answer {
                    // A refusal with reasons is the logged outcome of the request. Any other says nothing about its other copies.
                    Err(error @ Error::Refused { .. }) if !error.reasons().is_empty() || (pending.is_empty() && !is_unknown) => {
                        self.prefer(index);
                        return Err(error);
                    }
                    Err(error) => {
                        (failed, failures) = (Some(error.or_worse(failed)), failures + 1);
                        let is_round_over = failures % self.channels.len() == 0;
                        next_at = Instant::now() + if is_round_over { REPEAT_PAUSE } else { Duration::ZERO };
                        idle.push_back(index);
                    }
                    answer => return answer,
                },
                () = sleep_until(next_at), if !idle.is_empty() && (is_unknown || is_first_round || next_at < retry_deadline) => {
                    pending.extend(idle.pop_front().map(ask));
                    next_at = Instant::now() + HEDGE_AFTER;
                }
                else => return Err(failed.unwrap_or_else(Error::no_endpoints)),
            }
        }
    }
}
