//! Failover between the nodes of a cluster: one after the other, or hedged.
//!
//! A call begins at the node that answered last, or at the one after a node that failed. The caller decides which errors let the
//! next node be asked; this file never repeats a call on its own judgement.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::{sleep, timeout};
use tonic::{Response, Status};

use crate::limits::CALL_TIMEOUT;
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

    /// Sends a call to one node after the other, as long as `tries_next` accepts their errors. A timeout ends it.
    pub(crate) async fn in_turn<T, F, Fut>(&self, call: F, tries_next: fn(&Error) -> bool) -> Result<T, Error>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        let mut failed = None;
        for index in self.turns() {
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
            if !tries_next(&error) {
                // The answer of this node says nothing about a request whose connection broke at the node before.
                return Err(failed
                    .filter(|earlier| matches!(earlier, Error::Unknown { .. }))
                    .unwrap_or(error));
            }
            failed = Some(error.or_worse(failed));
        }
        Err(failed.unwrap_or_else(Error::no_endpoints))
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
}
