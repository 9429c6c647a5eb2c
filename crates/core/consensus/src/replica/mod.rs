//! [`Replica`]: the interface of a Raft node to the rest of the process.
//!
//! The crate `node` starts it, and exits with the [`Error`](crate::Error) if that fails. The edges, the controller and the
//! binary use it to propose commands, read the state, watch for changes, and change the group. A refused proposal was
//! certainly not executed; [`ProposeError::Unknown`] means that it may have been.

pub(crate) mod backup;
mod changes;
mod controller_api;
pub(crate) mod peer_status;
mod restoring;
mod serve;
pub(crate) mod start;
mod status;
mod subscribers;
mod trading_stop;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use domain::Audit;
use domain::{Action, Interest, NodeId, Outcome, RequestId, Serial, State, Tenure};
use observe::Trace;
use planted::Bug;
use store::{Snapshots, Wal};
use tokio::time::{sleep, timeout};

use crate::admin::Admin;
use crate::health::memory::InFlight;
use crate::journal::EventBatch;
use crate::limits::{BATCH_BYTES_MAX, BATCH_COMMANDS_MAX, OUTCOME_WAIT};
use crate::metrics::Metrics;
use crate::read::reads::{Reading, Reads};
use crate::shared::Shared;
use crate::storage::raft::Raft;
use crate::storage::sealed::HistoryFiles;
use crate::storage::state_writer::StateWriter;
use crate::types::Member;
use crate::watch::{RoleWatch, Watch};
use crate::write::request_id::{ClientRequest, RequestIds};
use crate::write::router::Router;
use crate::write::sequencer::Sequencer;
use crate::{Archive, ProposeError, ReadError, Samples, Standbys};

/// A node of the group. Cheap to clone; may be used from any runtime.
#[derive(Clone)]
pub struct Replica {
    shared: Arc<Shared>,
    raft: Raft,
    wal: Wal,
    snapshots: Arc<Snapshots>,
    sequencer: Sequencer,
    router: Router,
    reads: Reads,
    naming: RequestIds,
    admin: Admin,
    sealed: Arc<HistoryFiles>,
    materialiser: Option<Arc<StateWriter>>,
}

// Proposing and reading.
impl Replica {
    /// Proposes the actions, in this order, to the leader and returns the outcome of each, in the same order. Waits for
    /// a leader for at most [`LEADER_WAIT`](crate::limits::LEADER_WAIT).
    pub async fn propose(&self, actions: Vec<Action>) -> Vec<Result<Outcome, ProposeError>> {
        if let Err(error) = self.admit(&actions) {
            return vec![Err(error); actions.len()];
        }

        // A full memory refuses single commands, so that a delete passes in a pipeline with new data.
        let rooms = match self.rooms_for(&actions, None).await {
            Ok(rooms) => rooms,
            Err(error) => return vec![Err(error); actions.len()],
        };

        let admitted =
            actions.into_iter().zip(&rooms).filter(|(_, room)| room.is_ok()).map(|(action, _)| action);
        let mut results = self.send(admitted.collect()).await.into_iter();

        let result_of =
            |room: Result<_, _>| room.and_then(|_| results.next().unwrap_or(Err(ProposeError::Unknown)));
        rooms.into_iter().map(result_of).collect()
    }

    async fn send(&self, actions: Vec<Action>) -> Vec<Result<Outcome, ProposeError>> {
        if actions.is_empty() {
            return Vec::new();
        }

        let commands: Vec<_> =
            actions.into_iter().map(|action| self.naming.name(&self.shared, action)).collect();
        let trace = Trace::current();
        let _traced: Vec<_> = commands.iter().filter_map(|it| self.shared.traces.follow(it, trace)).collect();
        if commands.len() <= BATCH_COMMANDS_MAX {
            return self.router.send(commands).await;
        }
        let mut results = Vec::with_capacity(commands.len());
        for part in commands.chunks(BATCH_COMMANDS_MAX) {
            results.extend(self.router.send(part.to_vec()).await);
        }
        results
    }

    /// Proposes one action under an id that the client chose. If the client repeats it within 30 s, it still runs once.
    /// Another request under that id is refused.
    pub async fn propose_as(&self, request: ClientRequest, action: Action) -> Result<Outcome, ProposeError> {
        let actions = std::slice::from_ref(&action);
        self.admit(actions)?;
        let _room = self.rooms_for(actions, Some(RequestId::Client(request.id))).await?.remove(0)?;

        let command = request.name(&self.shared, action);
        let _traced = self.shared.traces.follow(&command, Trace::current());
        self.router.send(vec![command]).await.pop().unwrap_or(Err(ProposeError::Unknown))
    }

    /// Returns the room in memory for each action, or its refusal. A retry of one that has run needs no room, and must get its outcome.
    async fn rooms_for(
        &self,
        actions: &[Action],
        id: Option<RequestId>,
    ) -> Result<Vec<Result<Option<InFlight<'_>>, ProposeError>>, ProposeError> {
        let check = || {
            let state = self.local();
            let is_new = !id.is_some_and(|id| state.remembers(id));
            let room_for = |action| is_new.then(|| self.shared.memory.admit(&state, action)).transpose();
            Vec::from_iter(actions.iter().map(room_for))
        };

        // An order needs no request id to be a retry, because it has its key.
        let may_be_retry = |action: &Action| id.is_some() || matches!(action, Action::Order(_));
        let rooms = check();
        if !actions.iter().zip(&rooms).any(|(action, room)| room.is_err() && may_be_retry(action)) {
            return Ok(rooms);
        }

        // This node may not have applied the first attempt yet.
        drop(rooms);
        self.read().await.map_err(|_| ProposeError::NoQuorum)?;
        Ok(check())
    }

    fn admit(&self, actions: &[Action]) -> Result<(), ProposeError> {
        if actions.iter().map(Action::bytes).sum::<usize>() + 64 * actions.len() > BATCH_BYTES_MAX {
            return Err(ProposeError::TooLarge);
        }
        if self.shared.space.is_short() && !actions.iter().all(Action::frees_space) {
            return Err(ProposeError::DiskLow);
        }
        if self.shared.out_of_service() {
            return Err(ProposeError::OutOfService);
        }
        if self.shared.trading_stops.forbid(actions) {
            // The log will have the kill switch as soon as there is a quorum.
            return Err(ProposeError::NoQuorum);
        }
        self.check_level(actions)?;
        // A command that stops trading is worth the wait, if this node has a cluster to wait for.
        let is_worth_waiting = self.is_member() && actions.iter().all(Action::stops_trading);
        if self.is_cut_off() && !is_worth_waiting {
            self.shared.metrics.proposals_refused.add(actions.len() as u64);
            return Err(ProposeError::NoQuorum);
        }
        Ok(())
    }

    /// Returns a linearizable read of the state. It waits for a quorum round that began after this call, and until this
    /// node has applied everything up to the round's read index.
    pub async fn read(&self) -> Result<Reading, ReadError> {
        if self.shared.out_of_service() {
            return Err(ReadError::OutOfService);
        }
        if self.is_cut_off() {
            self.shared.metrics.reads_failed.add(1);
            return Err(ReadError::NoQuorum);
        }
        let round = self.reads.round(false).await?;
        let index = if planted::is_active(Bug::ReadBeforeApplied) { 0 } else { round.index };
        if self.shared.applied.borrow().index < index {
            let mut withdrawal = self.shared.withdrawal.subscribe();
            let mut reach = withdrawal.clone();
            tokio::select! {
                biased;
                applied = timeout(OUTCOME_WAIT, self.shared.wait_applied(index)) => {
                    applied.map_err(|_| ReadError::NoQuorum)?;
                }
                // A node that was removed gets no more entries, nor does one that its peers cannot reach.
                _ = withdrawal.wait_for(|seen| seen.fault.is_some()) => {}
                _ = reach.wait_for(|seen| seen.is_cut_off) => return Err(ReadError::NoQuorum),
            }
        }
        // An entry applied during the wait may have shown that this node's state is wrong.
        if self.shared.out_of_service() {
            return Err(ReadError::OutOfService);
        }
        Ok(Reading::new(self.shared.clone(), round))
    }

    /// Returns the closed orders in the history of this node.
    pub fn archive(&self) -> &Arc<Archive> {
        self.sealed.archive()
    }

    /// Returns the state as applied here, without proof that it is the newest. For status and metrics only.
    pub fn local(&self) -> parking_lot::RwLockReadGuard<'_, State> {
        self.shared.state.read()
    }
}

// The group.
impl Replica {
    pub fn node(&self) -> NodeId {
        self.shared.node
    }

    /// Returns the random id that the group got when it was founded; `None` before this node belongs to one.
    pub fn cluster_id(&self) -> Option<[u8; 16]> {
        self.shared.cluster_id.get().copied()
    }

    pub fn members(&self) -> Vec<Member> {
        self.admin.members()
    }

    /// Returns the changes of leadership, oldest first, as recorded in the state here.
    pub fn tenures(&self) -> Vec<Tenure> {
        self.shared.state.read().tenures().cloned().collect()
    }

    /// Returns a watch that wakes when an entry was applied here, and whenever [`Replica::watch_role`] does.
    pub fn watch(&self) -> Watch {
        Watch::new(&self.shared)
    }

    /// Sets which events [`Replica::next_events`] reports; an empty interest ends it. Events of entries applied after the
    /// returned index are certainly reported, those of earlier entries perhaps.
    pub fn set_event_interest(&self, interest: Interest) -> u64 {
        let mut state = self.shared.state.write();
        state.listen(interest);
        // The state may be one entry ahead of this index: its events may be reported, too.
        self.shared.applied.borrow().index
    }

    /// Waits for events and returns all since the last call. For one caller, which loses no event if it stops waiting.
    pub async fn next_events(&self) -> EventBatch {
        self.shared.journal.take().await
    }

    /// Returns a watch of the users and their rights, as this node has applied them.
    pub fn access(&self) -> tokio::sync::watch::Receiver<Arc<domain::Access>> {
        self.shared.access.subscribe()
    }

    /// Returns when all scripts were last flushed, as far as this node has applied the log. Callers check their own
    /// caches of scripts against it.
    pub fn scripts_flushed(&self) -> Serial {
        Serial(self.shared.scripts_flushed.load(Ordering::Acquire))
    }

    /// Returns a watch that wakes when the leader changed, when this node began or stopped draining or being cut off,
    /// and when it went out of service.
    pub fn watch_role(&self) -> RoleWatch {
        RoleWatch::new(&self.shared)
    }

    pub fn is_draining(&self) -> bool {
        self.shared.is_draining()
    }

    /// Returns whether this node refuses requests at once, because it belongs to no cluster, is out of service, or has reached no leader
    /// for 3 s.
    pub fn is_cut_off(&self) -> bool {
        self.shared.is_cut_off() || self.shared.out_of_service()
    }

    /// Returns whether this node belongs to a cluster, and has its state.
    pub fn is_member(&self) -> bool {
        self.shared.is_member()
    }

    pub fn standbys(&self) -> &Standbys {
        &self.shared.standbys
    }

    pub fn samples(&self) -> &Samples {
        &self.shared.samples
    }

    pub fn metrics(&self) -> Arc<Metrics> {
        self.shared.metrics.clone()
    }

    pub fn log_metrics(&self) -> Arc<store::WalMetrics> {
        self.wal.metrics()
    }
}

// Stopping.
impl Replica {
    /// First half of a planned stop: keeps this node out of elections and hands leadership over. Commands that entered
    /// here go on and are answered, through the new leader.
    pub async fn drain(&self) {
        self.shared.set_draining(true);
        let leads = self.shared.leadership.borrow().leader == Some(self.shared.node);
        if leads && self.members().iter().filter(|member| member.voter).count() > 1 {
            let audit = Audit {
                wall_ms: self.shared.environment.clock.wall_ms(),
                actor: format!("node {}", self.shared.node),
                action: "drain".into(),
                subject: self.shared.node.to_string(),
                reason: "planned stop".into(),
            };
            if let Err(error) = self.admin.hand_over_for_stop(&audit).await {
                tracing::warn!(%error, "leadership was not handed over");
            }
        }
    }

    /// Stops Raft at once, as a crash would. For simulations.
    pub async fn halt(&self) {
        // The result does not matter: this stop is not meant to be clean.
        let _ = self.raft.shutdown().await;
    }

    /// Second half of a planned stop: waits until everything that entered here is answered, then stops Raft and closes
    /// the log.
    pub async fn shutdown(&self) {
        // A hand-over that was under way when this node began to drain may have made it the leader.
        let leads = self.shared.leadership.borrow().leader == Some(self.shared.node);
        if leads && self.members().iter().filter(|member| member.voter).count() > 1 {
            let _ = self.admin.hand_over(None, None).await;
        }
        let answered = async {
            while self.router.waiting() > 0 {
                sleep(Duration::from_millis(5)).await;
            }
        };
        if timeout(OUTCOME_WAIT, answered).await.is_err() {
            tracing::warn!(commands = self.router.waiting(), "stopping with commands unanswered");
        }
        if let Some(materialiser) = &self.materialiser {
            materialiser.finish().await;
        }
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "Raft did not stop cleanly");
        }
        if let Err(error) = self.wal.close().await {
            tracing::warn!(%error, "the log was not closed cleanly");
        }
    }
}
