//! Links: the gRPC streams on which this node forwards batches of commands to a leader.
//!
//! The stream to a leader stays open, so that a command does not wait for a connection. If a stream cannot be
//! opened, its commands were certainly not executed. If it breaks, the outcome of commands without an answer
//! is unknown. A link never sends a batch again, and must never report one as refused that may have reached
//! the leader.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::{Command, NodeId, Outcome};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use wire::peer::{ForwardRequest, ForwardResponse, Forwarding};

use crate::limits::{CONNECT_TIMEOUT, REOPEN_PAUSE, SUBMISSIONS_WAITING_MAX};
use crate::peer::ConnectionPurpose;
use crate::shared::Shared;
use crate::write::verdict::{OverloadReason, Verdict};

/// Links to all peers that have ever led, one for each.
pub(crate) struct Links {
    shared: Arc<Shared>,
    /// The queue of each link, by the peer's id and address.
    queues: BTreeMap<(NodeId, String), mpsc::Sender<Outgoing>>,
}

/// A batch to forward, and the channel for the leader's verdict on it.
struct Outgoing {
    commands: Vec<Command>,
    verdict: oneshot::Sender<Verdict>,
}

impl Links {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self { shared, queues: BTreeMap::new() }
    }

    /// Queues a batch for `leader`, and returns the channel for the verdict. If it closes without one, the
    /// outcome is unknown.
    pub(crate) fn send(&mut self, leader: NodeId, commands: Vec<Command>) -> oneshot::Receiver<Verdict> {
        let (verdict, receiver) = oneshot::channel();
        let Some(address) = self.shared.peer_address(leader) else {
            // The leader is not in the membership applied here: it was added while this node was behind.
            let _ = verdict.send(Verdict::NotLeader(None));
            return receiver;
        };

        // The first batch for a peer starts its link.
        let shared = &self.shared;
        let queue = self.queues.entry((leader, address)).or_insert_with_key(|(leader, address)| {
            let (queue, outgoing) = mpsc::channel(SUBMISSIONS_WAITING_MAX);
            let link = Link { shared: shared.clone(), leader: *leader, address: address.clone() };
            shared.environment.task("link", link.run(outgoing));
            queue
        });

        if let Err(full) = queue.try_send(Outgoing { commands, verdict }) {
            // This function still holds the receiver, so the verdict arrives.
            let _ = full.into_inner().verdict.send(Verdict::Overloaded(OverloadReason::Waiting));
        }
        receiver
    }
}

/// The task that owns the stream to one peer.
struct Link {
    shared: Arc<Shared>,
    leader: NodeId,
    address: String,
}

impl Link {
    /// Opens a stream when there is something to send, and a new one after each end.
    async fn run(self, mut outgoing: mpsc::Receiver<Outgoing>) {
        while let Some(first) = outgoing.recv().await {
            let (requests, stream) = mpsc::channel(SUBMISSIONS_WAITING_MAX);
            let responses = match self.open(stream).await {
                Ok(responses) => responses,
                Err(status) => {
                    tracing::info!(leader = %self.leader, %status, "the leader cannot be reached");
                    // None of these commands was sent. The pause keeps retries to a dead leader from taking
                    // the time that the election of the next one needs.
                    refuse(first, &mut outgoing);
                    sleep(REOPEN_PAUSE).await;
                    continue;
                }
            };

            let ended = self.stream(first, requests, responses, &mut outgoing).await;
            let error = ended.err().map(|status| status.message().to_owned());
            tracing::info!(leader = %self.leader, error, "the stream of commands to the leader has ended");
        }
    }

    /// Opens the stream before anything is sent on it: commands that were never sent were certainly not
    /// executed.
    async fn open(
        &self,
        stream: mpsc::Receiver<ForwardRequest>,
    ) -> Result<Streaming<ForwardResponse>, Status> {
        let client = self.shared.channels.client(self.leader, &self.address, ConnectionPurpose::Commands);
        let mut client = client.map_err(|error| Status::unavailable(error.to_string()))?;

        let opened = timeout(2 * CONNECT_TIMEOUT, client.forward(ReceiverStream::new(stream))).await;
        let response = opened.map_err(|_| Status::deadline_exceeded("no answer"))??;
        Ok(response.into_inner())
    }

    /// Runs one stream to its end. Commands without an answer may then have been executed: dropping their
    /// senders reports them as unknown.
    async fn stream(
        &self,
        first: Outgoing,
        requests: mpsc::Sender<ForwardRequest>,
        mut responses: Streaming<ForwardResponse>,
        outgoing: &mut mpsc::Receiver<Outgoing>,
    ) -> Result<(), Status> {
        let mut unanswered: BTreeMap<u64, oneshot::Sender<Verdict>> = BTreeMap::new();
        let mut next = Some(first);

        // Batches are numbered within the stream, and each response has the number of its batch.
        for batch in 0.. {
            // Deliver verdicts until there is a batch to send.
            while next.is_none() {
                tokio::select! {
                    outgoing = outgoing.recv() => match outgoing {
                        Some(outgoing) => next = Some(outgoing),
                        None => return Ok(()),
                    },
                    response = responses.message() => {
                        let Some(response) = response? else { return Ok(()) };
                        if let Some(verdict) = unanswered.remove(&response.batch) {
                            let _ = verdict.send(decode(response));
                        }
                    }
                }
            }

            let Some(Outgoing { commands, verdict }) = next.take() else { continue };
            let request = self.request(batch, &commands);

            // Does not wait for room: answers must be received all the while. A request that finds none was
            // never sent.
            match requests.try_send(request) {
                Ok(()) => drop(unanswered.insert(batch, verdict)),
                Err(TrySendError::Full(_)) => {
                    let _ = verdict.send(Verdict::Overloaded(OverloadReason::Waiting));
                }
                // The stream has ended before it took the request.
                Err(TrySendError::Closed(_)) => {
                    let _ = verdict.send(Verdict::NotLeader(None));
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Encodes a batch. Traces travel beside the commands, by their position in the batch, and never enter
    /// the log.
    fn request(&self, batch: u64, commands: &[Command]) -> ForwardRequest {
        let trace = |(position, command)| Some((position, self.shared.traces.of(command)?.to_string()));
        let traces = (0..).zip(commands).filter_map(trace).collect();
        let commands = commands.iter().map(Into::into).collect();
        ForwardRequest { route: Some(self.shared.route(self.leader.0)), batch, commands, traces }
    }
}

/// Reports `first` and everything queued behind it as not executed.
fn refuse(first: Outgoing, outgoing: &mut mpsc::Receiver<Outgoing>) {
    // The callers may be gone.
    let _ = first.verdict.send(Verdict::NotLeader(None));
    while let Ok(queued) = outgoing.try_recv() {
        let _ = queued.verdict.send(Verdict::NotLeader(None));
    }
}

/// Decodes the leader's answer to a batch.
fn decode(response: ForwardResponse) -> Verdict {
    // On the wire, 0 means that no leader is known.
    let leader = (response.leader != 0).then_some(NodeId(response.leader));

    // Despite its name, the field `refused` also reports success.
    match response.refused() {
        Forwarding::NotLeader => Verdict::NotLeader(leader),
        Forwarding::Overloaded => Verdict::Overloaded(OverloadReason::Waiting),
        Forwarding::OutcomesFull => Verdict::Overloaded(OverloadReason::Outcomes),
        Forwarding::OutOfService => Verdict::OutOfService,
        Forwarding::Unknown => Verdict::Unknown,
        Forwarding::Executed => {
            match response.outcomes.into_iter().map(Outcome::try_from).collect() {
                Ok(outcomes) => Verdict::Outcomes(outcomes),
                // The commands have run, so this must not look like a refusal.
                Err(error) => {
                    tracing::error!(%error, "cannot decode the outcomes from the leader");
                    Verdict::Unknown
                }
            }
        }
    }
}

/// Encodes the answer to a batch that came over a link.
pub(crate) fn encode(batch: u64, verdict: Verdict) -> ForwardResponse {
    let mut response = ForwardResponse { batch, ..ForwardResponse::default() };
    match verdict {
        Verdict::Outcomes(outcomes) => {
            response.outcomes = outcomes.iter().map(Into::into).collect();
            response.set_refused(Forwarding::Executed);
        }
        Verdict::NotLeader(leader) => {
            response.leader = leader.map_or(0, |leader| leader.0);
            response.set_refused(Forwarding::NotLeader);
        }
        Verdict::Overloaded(OverloadReason::Waiting) => response.set_refused(Forwarding::Overloaded),
        Verdict::Overloaded(OverloadReason::Outcomes) => response.set_refused(Forwarding::OutcomesFull),
        Verdict::OutOfService => response.set_refused(Forwarding::OutOfService),
        Verdict::Unknown => response.set_refused(Forwarding::Unknown),
    }
    response
}
