//! The failure detector of a follower. It suspects the leader if its process is gone, or after six heartbeats
//! of silence. It then asks the other voters, and stands for election if their answers make this node the
//! *successor*: the fit node with the longest log, if it and a majority suspect the leader.
//!
//! A voter that does not answer, or whose build does not know the request, counts as one that trusts the
//! leader. The detector only starts an election early. It never decides one, so a false suspicion cannot harm
//! safety.

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::time::Duration;

use domain::NodeId;
use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use store::Wal;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::Status;
use wire::peer::{LogId, SuspectRequest, SuspectResponse};

use super::successor::successor;
use crate::admin::Admin;
use crate::limits::{PROBE_PAUSE_MIN, SILENT_HEARTBEATS_MAX, SUSPICION_INTERVAL};
use crate::peer::channels::ConnectionPurpose;
use crate::shared::Leadership;
use crate::types::Vote;

pub(crate) struct Detector {
    pub(crate) admin: Admin,
    pub(crate) wal: Wal,
}

impl Detector {
    /// Watches the leader of each term, for the life of the node.
    pub(crate) async fn run(self) {
        let mut leadership = self.admin.shared.leadership.subscribe();
        loop {
            let Leadership { term, leader, .. } = *leadership.borrow_and_update();
            let leads = leader == Some(self.admin.shared.node);

            // Never completes: only a change of leadership starts the next watch.
            let watch_leader = async {
                if let Some(leader) = leader
                    && !leads
                {
                    self.watch(leader, term).await;
                }
                std::future::pending().await
            };
            tokio::select! {
                biased;
                changed = leadership.changed() => changed.expect("the sender is in `shared`"),
                () = watch_leader => {}
            }
        }
    }

    /// Watches one leader. Returns when this node has stood for election against it, which it does once in a
    /// term.
    async fn watch(&self, leader: NodeId, term: u64) {
        let signs = &self.admin.shared.signs;
        loop {
            let evidence = tokio::select! {
                () = self.wait_until_gone(leader, term) => "its process is gone",
                () = self.wait_for_silence() => "it is silent",
            };

            // This also starts Raft's timer, the fallback if the voters choose no successor.
            signs.suspect(term);
            tracing::info!(peer = %leader, term, evidence, "suspects the leader");

            // A message from the leader ends the suspicion, and takes precedence over an election.
            tokio::select! {
                biased;
                () = signs.wait_for(|signs| signs.suspected != Some(term)) => {}
                () = self.wait_until_successor(leader, term) => return self.stand_for_election(leader, term).await,
            }
        }
    }

    /// Returns when a stream from the leader has ended, and its port refuses connections or its process no
    /// longer leads. An ended stream alone is no evidence.
    async fn wait_until_gone(&self, leader: NodeId, term: u64) {
        let signs = &self.admin.shared.signs;
        let mut pause = PROBE_PAUSE_MIN;
        loop {
            // The leader is probed only while a stream from it is broken, with a pause that doubles each
            // time.
            if !signs.get().broken {
                pause = PROBE_PAUSE_MIN;
                signs.wait_for(|signs| signs.broken).await;
            }

            // A leader that "suspects" itself was restarted: it is still in the term, but no longer leads.
            match self.ask(leader, term).await {
                Ok(SuspectResponse { suspects: true, .. }) => return,
                Err(status) if is_connection_refused(&status) => return,
                // A process that is ending can close its listener after its connections.
                _ => sleep(pause).await,
            }
            pause *= 2;
        }
    }

    /// Returns when the leader has been silent for [`SILENT_HEARTBEATS_MAX`]. A pause of this process counts
    /// for two heartbeats at most: the leader's messages may be waiting in its sockets.
    async fn wait_for_silence(&self) {
        let shared = &self.admin.shared;
        let heartbeat = shared.options.timeouts.heartbeat;
        let limit = heartbeat * SILENT_HEARTBEATS_MAX;

        let mut silence = Duration::ZERO;
        let mut heard_ns = shared.signs.get().heard_ns;
        while silence < limit {
            let step = (limit - silence).min(2 * heartbeat);
            sleep(step).await;

            let latest_ns = shared.signs.get().heard_ns;
            let was_heard = latest_ns != heard_ns;
            heard_ns = latest_ns;

            // A sleep counts for at most `step`, however long it really took.
            let age = Duration::from_nanos(shared.environment.clock.monotonic_ns().saturating_sub(heard_ns));
            silence = if was_heard { age.min(step) } else { silence + step };
        }
    }

    /// Returns when the answers of the voters make this node the successor. It asks them until Raft's own
    /// election is due, and never returns after that.
    async fn wait_until_successor(&self, leader: NodeId, term: u64) {
        let shared = &self.admin.shared;

        // Raft's own election begins at most two election timeouts after the leader's last message.
        let deadline = Instant::now() + 2 * shared.options.timeouts.election_max;

        while Instant::now() < deadline {
            let next_poll = Instant::now() + SUSPICION_INTERVAL;
            let membership = self.admin.raft.metrics().borrow_watched().membership_config.clone();

            // A voter without an answer is left out, and so counts as one that trusts the leader.
            let others = membership.voter_ids().filter(|id| ![leader.0, shared.node.0].contains(id));
            let ask = async |voter: u64| Some((voter, self.ask(NodeId(voter), term).await.ok()?));
            let mut answers: BTreeMap<_, _> = join_all(others.map(ask)).await.into_iter().flatten().collect();
            answers.insert(shared.node.0, self.own_answer(term));

            if successor(membership.membership().get_joint_config(), &answers) == Some(shared.node.0) {
                return;
            }
            sleep_until(next_poll).await;
        }
        std::future::pending().await
    }

    /// Starts an election as if the leader had handed over to this node. Only then do voters grant their vote
    /// before their timeout. openraft ignores the call if this node has left the term.
    async fn stand_for_election(&self, leader: NodeId, term: u64) {
        tracing::info!(peer = %leader, term, "a majority suspects the leader: this node stands for election");
        let leader_vote = Vote::new_committed(term, leader.0);
        // `None`: this node need not wait for any log entry before it stands.
        let request = TransferLeaderRequest::new(leader_vote, self.admin.shared.node.0, None);

        // After a refusal the timeouts apply. Other tasks notice if Raft has stopped.
        let _ = self.admin.raft.handle_transfer_leader(request).await;
    }

    /// Asks a node whether it suspects the leader of `term`.
    async fn ask(&self, node: NodeId, term: u64) -> Result<SuspectResponse, Status> {
        let shared = &self.admin.shared;
        let address = shared.peer_address(node).ok_or_else(|| Status::not_found("no such member"))?;

        // The periodic survey of the members keeps this connection open, so a failover waits for no
        // handshake.
        let client = shared.channels.client(node, &address, ConnectionPurpose::Commands);
        let mut client = client.map_err(|error| Status::unavailable(error.to_string()))?;

        // The node may delay its answer by one interval.
        let request = SuspectRequest { route: Some(shared.route(node.0)), term };
        let time_limit = shared.options.timeouts.heartbeat + SUSPICION_INTERVAL;
        let response = timeout(time_limit, client.suspect(request)).await;
        Ok(response.map_err(|_| Status::deadline_exceeded("no answer"))??.into_inner())
    }

    /// Answers another node's request whether this node suspects the leader of `term`.
    ///
    /// The voters see a failure at almost the same time, so a *no* is delayed for one interval, in which it
    /// may become a *yes*.
    pub(crate) async fn answer(&self, term: u64) -> SuspectResponse {
        let suspected = self.admin.shared.signs.wait_for(|signs| signs.suspected == Some(term));
        if !self.has_resigned(term) {
            let _ = timeout(SUSPICION_INTERVAL, suspected).await;
        }
        self.own_answer(term)
    }

    /// Returns whether this node suspects the leader of `term`, how long its log is, and whether it is fit to
    /// succeed.
    fn own_answer(&self, term: u64) -> SuspectResponse {
        let shared = &self.admin.shared;
        let log = self.wal.log_state();

        // After its start a node does not vote until it has asked the others whether it has lost data
        // (`looked_back`).
        let may_vote = *shared.looked_back.borrow() && log.vote.is_some_and(|vote| vote.term == term);
        let is_voter = self.is_voter();

        SuspectResponse {
            // A restarted leader answers yes about its own term, which shows its followers that it is gone.
            suspects: self.has_resigned(term) || (may_vote && shared.signs.get().suspected == Some(term)),
            last_log: log.last.or(log.purged).map(|id| LogId { term: id.term, index: id.index }),
            // A leader with a full disk would hand over at once.
            fit: may_vote && is_voter && self.admin.unfit().is_none() && !shared.space.is_low(shared.node),
        }
    }

    fn is_voter(&self) -> bool {
        let node = self.admin.shared.node.0;
        self.admin.raft.metrics().borrow_watched().membership_config.voter_ids().any(|id| id == node)
    }

    /// Whether this node voted for itself in `term`, knows of no later term, and does not lead: it was
    /// restarted.
    fn has_resigned(&self, term: u64) -> bool {
        let node = self.admin.shared.node.0;
        let is_own_term =
            self.wal.log_state().vote.is_some_and(|vote| (vote.term, vote.node) == (term, node));
        is_own_term && self.admin.raft.metrics().borrow_watched().current_leader != Some(node)
    }
}

/// Returns whether the peer's port refused the connection. Unlike a timeout, that shows that no process
/// listens there.
fn is_connection_refused(status: &Status) -> bool {
    let mut next = status.source();
    while let Some(cause) = next {
        if let Some(error) = cause.downcast_ref::<io::Error>()
            && error.kind() == io::ErrorKind::ConnectionRefused
        {
            return true;
        }
        next = cause.source();
    }
    false
}
