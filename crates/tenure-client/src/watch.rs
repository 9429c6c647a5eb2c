//! Watches of orders and leases that resume at another node when theirs fails.
//!
//! A watch has connections of its own, with keepalives: a silent node is noticed, and a slow reader delays no
//! other call. Only a refusal of the request ends it.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use tokio::time::{sleep, timeout};
use tonic::{Response, Status, Streaming};

use crate::failover::Nodes;
use crate::limits::{OPEN_TIMEOUT, ROUND_PAUSE};
use crate::{Channel, Client, Error, Reason, v1};

/// Watches.
impl Client {
    /// Watches the orders of an account and a strategy; an empty name selects all. The watch begins after the
    /// sequence number `after`, such as the `serial` of an order, or else now. Fails if no node accepts it.
    pub async fn watch_orders(
        &self,
        account: &str,
        strategy: &str,
        after: Option<u64>,
    ) -> Result<OrderWatch, Error> {
        let request = v1::WatchOrdersRequest {
            account: account.into(),
            strategy: strategy.into(),
            ..Default::default()
        };
        self.open_order_watch(request, after).await
    }

    /// Does the same as [`Self::watch_orders`] with all filters of a request, such as `include_owned`.
    pub async fn watch_orders_with(&self, request: v1::WatchOrdersRequest) -> Result<OrderWatch, Error> {
        // In a request, 0 stands for no start.
        let after = Some(request.after_serial).filter(|serial| *serial > 0);
        self.open_order_watch(request, after).await
    }

    /// Opens a watch of the changes after the sequence number `after`, or else after the cluster's present
    /// one.
    async fn open_order_watch(
        &self,
        request: v1::WatchOrdersRequest,
        after: Option<u64>,
    ) -> Result<OrderWatch, Error> {
        let after_serial = match after {
            Some(after) => after,
            // Take a fixed start: a watch that breaks before its first change must not miss any when it is
            // reopened.
            None => {
                // Only the header of the answer is needed: it has the present sequence number.
                let request = v1::ListOrdersRequest { limit: 1, ..v1::ListOrdersRequest::default() };
                self.list_orders(request).await?.header.unwrap_or_default().serial
            }
        };

        let request = v1::WatchOrdersRequest { after_serial, progress: true, ..request };
        let stream = Resuming::open(self.with_keepalive().nodes, request).await?;
        Ok(OrderWatch { stream, returned: BTreeSet::new() })
    }

    /// Watches a lease. Fails if no node accepts the watch.
    pub async fn watch_lease(&self, name: &str) -> Result<LeaseWatch, Error> {
        LeaseWatch::open(self.with_keepalive().nodes, name).await
    }

    /// Watches the holders of all leases whose names begin with `prefix`. The watch begins after the sequence
    /// number `after`, or else now. Fails if no node accepts it, or if changes after that number are lost.
    pub async fn watch_holders(&self, prefix: &str, after: Option<u64>) -> Result<HolderWatch, Error> {
        let request = v1::WatchRequest {
            prefix: Some(prefix.into()),
            after_serial: after,
            progress: true,
            name: String::new(),
        };
        let stream = Resuming::open(self.with_keepalive().nodes, request).await?;

        // The first message fixes the start, so that a watch that breaks early misses nothing.
        let mut watch = HolderWatch { stream, unread: VecDeque::new() };
        watch.receive().await?;
        Ok(watch)
    }
}

/// Changes of orders, in their order, none of them twice. An order that changes twice quickly may appear only
/// in its newest state.
pub struct OrderWatch {
    stream: Resuming<v1::WatchOrdersRequest>,
    /// Changes that were already returned but will be sent again if the watch breaks: sequence number and
    /// order id.
    returned: BTreeSet<(u64, u64)>,
}

impl OrderWatch {
    /// Waits for the next change, through any failures of nodes. Cancel safe.
    pub async fn message(&mut self) -> Result<v1::Order, Error> {
        loop {
            let v1::WatchOrdersResponse { header: _, order, resume_after } = self.stream.message().await?;

            // A reopened stream repeats the changes after its resume point. `insert` is false for those that
            // were returned before.
            let new_change = order.filter(|order| self.returned.insert((order.serial, order.order_id)));

            // Every message moves the resume point, even a progress message without an order. That keeps a
            // quiet watch from falling too far behind to resume.
            let after = self.stream.request.after_serial.max(resume_after);
            self.stream.request.after_serial = after;
            self.returned.retain(|(serial, _)| *serial > after);

            if let Some(order) = new_change {
                return Ok(order);
            }
        }
    }

    /// Calls `report` when no node accepts the watch, once for each wait for a change. The watch keeps
    /// trying.
    pub fn on_outage(&mut self, report: impl FnMut(&Error) + Send + 'static) {
        self.stream.on_outage = Box::new(report);
    }
}

/// The present state of a lease, then each change of holder or token. After the failure of a node it goes on
/// with the present state; [`HolderWatch`] misses nothing even then.
pub struct LeaseWatch {
    stream: Resuming<v1::WatchRequest>,
    /// Holder and token that were returned last. A reopened watch begins with the present state again.
    returned: Option<(Option<String>, Option<u64>)>,
}

impl LeaseWatch {
    pub(crate) async fn open(nodes: Arc<Nodes>, name: &str) -> Result<Self, Error> {
        Ok(Self {
            stream: Resuming::open(nodes, v1::WatchRequest { name: name.into(), ..Default::default() })
                .await?,
            returned: None,
        })
    }

    /// Waits for the next state, through any failures of nodes. A free lease has no holder. Cancel safe.
    pub async fn message(&mut self) -> Result<v1::Lease, Error> {
        loop {
            let lease = self.stream.message().await?.lease.unwrap_or_default();
            let state = Some((lease.holder.clone(), lease.token));
            if self.returned != state {
                self.returned = state;
                return Ok(lease);
            }
        }
    }

    /// As [`OrderWatch::on_outage`].
    pub fn on_outage(&mut self, report: impl FnMut(&Error) + Send + 'static) {
        self.stream.on_outage = Box::new(report);
    }
}

/// Every change of holder, in their order, none of them twice.
pub struct HolderWatch {
    stream: Resuming<v1::WatchRequest>,
    unread: VecDeque<v1::HolderChange>,
}

impl HolderWatch {
    /// Waits for the next change, through any failures of nodes. Fails if changes are lost. Cancel safe.
    pub async fn message(&mut self) -> Result<v1::HolderChange, Error> {
        loop {
            match self.unread.pop_front() {
                Some(change) => return Ok(change),
                None => self.receive().await?,
            }
        }
    }

    /// As [`OrderWatch::on_outage`].
    pub fn on_outage(&mut self, report: impl FnMut(&Error) + Send + 'static) {
        self.stream.on_outage = Box::new(report);
    }

    async fn receive(&mut self) -> Result<(), Error> {
        let v1::WatchResponse { header, changes, .. } = self.stream.message().await?;
        self.stream.request.after_serial = Some(header.unwrap_or_default().serial);
        self.unread.extend(changes);
        Ok(())
    }
}

/// The request of a streaming method.
trait Watched: Clone {
    type Message;
    fn send(
        self,
        node: Channel,
    ) -> impl Future<Output = Result<Response<Streaming<Self::Message>>, Status>> + Send;
}

impl Watched for v1::WatchOrdersRequest {
    type Message = v1::WatchOrdersResponse;

    async fn send(self, node: Channel) -> Result<Response<Streaming<Self::Message>>, Status> {
        Client::orders(node).watch(self).await
    }
}

impl Watched for v1::WatchRequest {
    type Message = v1::WatchResponse;

    async fn send(self, node: Channel) -> Result<Response<Streaming<Self::Message>>, Status> {
        Client::leases(node).watch(self).await
    }
}

/// A stream that is opened again, with the current `request`, whenever it breaks.
struct Resuming<R: Watched> {
    nodes: Arc<Nodes>,
    request: R,
    /// The stream, and the index of its node.
    open: Option<(Streaming<R::Message>, usize)>,
    on_outage: Box<dyn FnMut(&Error) + Send>,
}

impl<R: Watched> Resuming<R> {
    async fn open(nodes: Arc<Nodes>, request: R) -> Result<Self, Error> {
        let on_outage = Box::new(|error: &Error| tracing::warn!(%error, "no node accepts a watch; retrying"));
        let mut stream = Self { nodes, request, open: None, on_outage };
        stream.reopen().await?;
        Ok(stream)
    }

    /// Waits for the next message, and reopens the stream as often as needed. Fails only if a node refuses
    /// the request itself.
    async fn message(&mut self) -> Result<R::Message, Error> {
        let mut is_outage_reported = false;
        let mut breaks = 0;
        loop {
            let Some((stream, index)) = &mut self.open else {
                match self.reopen().await {
                    Ok(()) => {}
                    // No node has accepted the watch in this round.
                    Err(error @ Error::NotExecuted { unreachable: Some(_), .. }) => {
                        if !is_outage_reported {
                            is_outage_reported = true;
                            (self.on_outage)(&error);
                        }
                        sleep(ROUND_PAUSE).await;
                    }
                    Err(error) => return Err(error),
                }
                continue;
            };

            let failure = match stream.message().await {
                Ok(Some(message)) => return Ok(message),
                Ok(None) => None,
                Err(status) => Some(status),
            };

            // The stream has ended, with or without an error. It is reopened at another node, if that can
            // help.
            self.nodes.avoid(*index);
            self.open = None;
            if let Some(status) = failure.filter(|status| !is_transient(status)) {
                return Err(status.into());
            }

            // Nodes that accept the watch and end it at once must not cause a busy loop.
            breaks += 1;
            if breaks > self.nodes.channels.len() {
                sleep(ROUND_PAUSE).await;
            }
        }
    }

    /// Opens the stream at the first node that accepts it. If none does, the error has the last one's
    /// endpoint in `unreachable`.
    async fn reopen(&mut self) -> Result<(), Error> {
        let mut last_error = Error::no_endpoints();
        let mut missed = None;
        let mut unasked: Vec<usize> = self.nodes.turns().collect();
        while let Some(&first) = unasked.first() {
            // The caller can cancel this future at either await. So each node is marked as failed before it
            // is asked, and the next call does not begin at the same silent one.
            self.nodes.avoid(first);
            let index = self.nodes.first_to_answer(&unasked).await.unwrap_or(first);
            self.nodes.avoid(index);

            unasked.retain(|other| *other != index);
            let (address, channel) = self.nodes.channels[index].clone();
            let status = match timeout(OPEN_TIMEOUT, self.request.clone().send(channel)).await {
                Ok(Ok(stream)) => {
                    self.nodes.prefer(index);
                    self.open = Some((stream.into_inner(), index));
                    return Ok(());
                }
                // A node that has run for longer may still have the changes that this one lacks.
                Ok(Err(status)) if tenure_proto::reason_of(&status) == Some(Reason::NotFound) => {
                    missed = Some(status);
                    continue;
                }
                Ok(Err(status)) if !is_transient(&status) => return Err(status.into()),
                Ok(Err(status)) => status,
                Err(_) => Status::deadline_exceeded("timeout: no answer"),
            };
            last_error = Error::NotExecuted { status, unreachable: Some(address) };
        }
        Err(missed.map_or(last_error, Error::from))
    }
}

/// Whether another node, or the same node later, may continue the watch. A status without a reason code, as
/// from a broken connection, counts as transient.
fn is_transient(status: &Status) -> bool {
    matches!(
        tenure_proto::reason_of(status),
        None | Some(Reason::NoQuorum | Reason::OutOfService | Reason::Draining | Reason::Limit)
    )
}
