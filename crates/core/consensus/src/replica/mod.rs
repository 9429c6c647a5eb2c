//! [`Replica`]: the interface of a Raft node to the rest of the process.
//!
//! The crate `node` starts it, and exits with the [`Error`](crate::Error) if that fails. The edges, the
//! controller and the binary use it to propose commands, read the state, watch for changes, and change the
//! group. A refused proposal was certainly not executed; [`ProposeError::Unknown`] means that it may have
//! been.
//!
//! A *command* is an action with the id that makes it run only once. A node is *out of service* if it was
//! removed, or its state or its data has proved faulty.

pub(crate) mod backup;
mod changes;
mod controller_api;
mod local_halt;
pub(crate) mod peer_status;
mod restoring;
mod serve;
pub(crate) mod start;
mod status;
mod subscribers;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use domain::Audit;
use domain::{Action, Command, Interest, NodeId, Outcome, RequestId, Serial, State, Tenure};
use observe::Trace;
use planted::Bug;
use store::{Snapshots, Wal};
use tokio::time::{sleep, timeout};

use crate::admin::Admin;
use crate::health::memory::InFlight;
use crate::journal::EventBatch;
use crate::limits::{BATCH_BYTES_MAX, BATCH_COMMANDS_MAX, LAST_TICK_WAIT, OUTCOME_WAIT};
use crate::metrics::Metrics;
use crate::read::reads::{Reading, Reads};
use crate::shared::Shared;
use crate::storage::raft::Raft;
use crate::storage::sealed::HistoryFiles;
use crate::storage::state_writer::StateWriter;
use crate::types::Member;
use crate::watch::{RoleWatch, Watch};
use crate::write::request_id::{ClientRequest, Deduplication, RequestIds};
use crate::write::router::{Results, Router};
use crate::write::sequencer::Sequencer;
use crate::{Archive, ProposeError, ReadError, Samples, Standbys};

/// Upper bound of the encoded size of a command's fixed parts, which [`Action::bytes`] leaves out.
const COMMAND_FIXED_BYTES: usize = 64;

/// Interval at which a stopping node checks whether all its commands are answered.
const ANSWERS_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The memory that is reserved for one action until this is dropped, or its refusal. `None`: the action has
/// run already, and needs none.
type Reservation<'a> = Result<Option<InFlight<'a>>, ProposeError>;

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
    /// Gives each command its id.
    naming: RequestIds,
    admin: Admin,
    /// The sealed files of the history.
    sealed: Arc<HistoryFiles>,
    /// Writes the state to the state store in the background, so that a restart applies less of the log.
    materialiser: Option<Arc<StateWriter>>,
}

// Proposing and reading.
impl Replica {
    /// Proposes the actions, in this order, to the leader and returns the outcome of each, in the same order.
    /// Waits for a leader for at most [`LEADER_WAIT`](crate::limits::LEADER_WAIT).
    pub async fn propose(&self, actions: Vec<Action>) -> Vec<Result<Outcome, ProposeError>> {
        self.propose_with(actions, Deduplication::Always).await
    }

    async fn propose_with(&self, actions: Vec<Action>, deduplication: Deduplication) -> Results {
        if let Err(error) = self.admit(&actions).await {
            return vec![Err(error); actions.len()];
        }

        // Each action gets its room by itself. During a shortage, an exit or a delete must pass even in a
        // batch with new data.
        let reservations = match self.reserve_room(&actions, None).await {
            Ok(reservations) => reservations,
            Err(error) => return vec![Err(error); actions.len()],
        };

        let admitted = actions
            .into_iter()
            .zip(&reservations)
            .filter(|(_, reservation)| reservation.is_ok())
            .map(|(action, _)| action);
        let mut results = self.send(admitted.collect(), deduplication).await.into_iter();

        // Only the admitted actions have results. Merging them with the refusals restores the caller's order.
        let result_of = |reservation: Result<_, _>| {
            reservation.and_then(|_| results.next().unwrap_or(Err(ProposeError::Unknown)))
        };
        reservations.into_iter().map(result_of).collect()
    }

    /// Gives a new id to each action that needs one, sends the commands to the leader, and returns their
    /// results in the same order.
    async fn send(&self, actions: Vec<Action>, deduplication: Deduplication) -> Results {
        if actions.is_empty() {
            return Vec::new();
        }

        let mut commands = Vec::with_capacity(actions.len());
        for action in actions {
            let needs_id = deduplication.applies_to(&self.shared, &action);
            commands.push(if needs_id {
                self.naming.name(&self.shared, action)
            } else {
                Command::harmless(action)
            });
        }

        // A trace never enters the log. These guards keep it under each command's id until the command is
        // answered.
        let trace = Trace::current();
        let _traced: Vec<_> =
            commands.iter().filter_map(|command| self.shared.traces.follow(command, trace)).collect();

        if commands.len() <= BATCH_COMMANDS_MAX {
            return self.router.send(commands).await;
        }

        // More commands than one log entry takes go in parts. Each part waits for the one before, which keeps
        // their order.
        let mut results = Vec::with_capacity(commands.len());
        for part in commands.chunks(BATCH_COMMANDS_MAX) {
            results.extend(self.router.send(part.to_vec()).await);
        }
        results
    }

    /// Proposes one action under an id that the client chose. If the client repeats it within 30 s, it still
    /// runs once. Another request under that id is refused.
    pub async fn propose_as(&self, request: ClientRequest, action: Action) -> Result<Outcome, ProposeError> {
        let actions = std::slice::from_ref(&action);
        self.admit(actions).await?;
        // The first `?` is for the whole call, the second for the only action. The memory stays reserved
        // until the answer.
        let _reservation =
            self.reserve_room(actions, Some(RequestId::Client(request.id))).await?.remove(0)?;

        let command = request.name(&self.shared, action);
        let _traced = self.shared.traces.follow(&command, Trace::current());
        self.router.send(vec![command]).await.pop().unwrap_or(Err(ProposeError::Unknown))
    }

    /// Checks the disk space for each action, and reserves the memory that it can add to the state. `id` is
    /// the request id, if the client chose one.
    ///
    /// A retry of an action that has run must get its outcome, even during a shortage. The whole call
    /// fails if this node cannot find out whether a refused action is such a retry.
    async fn reserve_room(
        &self,
        actions: &[Action],
        id: Option<RequestId>,
    ) -> Result<Vec<Reservation<'_>>, ProposeError> {
        let reserve_all = || {
            let state = self.local();
            let is_new = !id.is_some_and(|id| state.outcomes().contains(id));
            let admit = |action| {
                self.shared.space.admit(&state, action)?;
                self.shared.memory.admit(&state, action)
            };
            let reserve = |action| is_new.then(|| admit(action)).transpose();
            Vec::from_iter(actions.iter().map(reserve))
        };

        // An order needs no request id to be a retry, because it has its idempotency key.
        let may_be_retry = |action: &Action| id.is_some() || matches!(action, Action::Order(_));
        let reservations = reserve_all();
        let may_refuse_retry = actions
            .iter()
            .zip(&reservations)
            .any(|(action, reservation)| reservation.is_err() && may_be_retry(action));
        if !may_refuse_retry {
            return Ok(reservations);
        }

        // This node may not have applied the first attempt yet. After a linearizable read it has, so the
        // second try is final.
        drop(reservations);
        self.read().await.map_err(|_| ProposeError::NoQuorum)?;
        Ok(reserve_all())
    }

    /// Refuses the whole batch if this node cannot propose it now. These checks cannot be part of `apply`,
    /// which must compute the same result on every node.
    async fn admit(&self, actions: &[Action]) -> Result<(), ProposeError> {
        let variable_bytes: usize = actions.iter().map(Action::bytes).sum();
        if variable_bytes + COMMAND_FIXED_BYTES * actions.len() > BATCH_BYTES_MAX {
            return Err(ProposeError::TooLarge);
        }
        if self.shared.out_of_service() {
            return Err(ProposeError::OutOfService);
        }

        // A kill switch that has found no quorum forbids new orders at this node until the log has it.
        if self.shared.local_halts.forbid(actions) {
            return Err(ProposeError::NoQuorum);
        }

        // A node that reaches no leader refuses at once. Only commands that stop trading wait for one, if
        // this node has a cluster to wait for.
        let is_worth_waiting = self.is_member() && actions.iter().all(Action::stops_trading);
        if self.is_cut_off() && !is_worth_waiting {
            self.shared.metrics.proposals_refused.add(actions.len() as u64);
            return Err(ProposeError::NoQuorum);
        }
        self.require_level(actions.iter().map(wire::required_level).max().unwrap_or_default()).await
    }

    /// Returns a linearizable read of the state. It waits for a quorum round that began after this call, and
    /// until this node has applied everything up to the round's read index.
    pub async fn read(&self) -> Result<Reading, ReadError> {
        if self.shared.out_of_service() {
            return Err(ReadError::OutOfService);
        }
        if self.is_cut_off() {
            self.shared.metrics.reads_failed.add(1);
            return Err(ReadError::NoQuorum);
        }

        let for_peer = false;
        let round = self.reads.round(for_peer).await?;

        // The state here can lag behind the leader's, so the read waits for the entries that the round has
        // covered.
        let index = if planted::is_active(Bug::ReadBeforeApplied) { 0 } else { round.index };
        if self.shared.applied.borrow().index < index {
            let mut withdrawal = self.shared.withdrawal.subscribe();
            let mut reach = withdrawal.clone();
            tokio::select! {
                biased;
                applied = timeout(OUTCOME_WAIT, self.shared.wait_applied(index)) => {
                    applied.map_err(|_| ReadError::NoQuorum)?;
                }
                // A node that was removed gets no more entries, nor does one that its peers cannot reach. A
                // fault becomes an error below.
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

    /// Returns the random id that the group got when it was initialised; `None` before this node belongs to
    /// one.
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

    /// Sets which events [`Replica::next_events`] reports; an empty interest ends it. Events of entries
    /// applied after the returned index are certainly reported, those of earlier entries perhaps.
    pub fn set_event_interest(&self, interest: Interest) -> u64 {
        let mut state = self.shared.state.write();
        state.listen(interest);
        // The state may be one entry ahead of this index: its events may be reported, too.
        self.shared.applied.borrow().index
    }

    /// Waits for events and returns all since the last call. For one caller, which loses no event if it stops
    /// waiting.
    pub async fn next_events(&self) -> EventBatch {
        self.shared.journal.take().await
    }

    /// Returns a watch of the users and their permissions, as this node has applied them.
    pub fn access(&self) -> tokio::sync::watch::Receiver<Arc<domain::Access>> {
        self.shared.access.subscribe()
    }

    /// Returns the keys with room of their own, which can be read without locking the state.
    pub fn reserved_keys(&self) -> tokio::sync::watch::Receiver<Arc<domain::ReservedKeys>> {
        self.shared.reserved_keys.subscribe()
    }

    /// Returns when all scripts were last flushed, as far as this node has applied the log. Callers check
    /// their own caches of scripts against it.
    pub fn scripts_flushed(&self) -> Serial {
        Serial(self.shared.scripts_flushed.load(Ordering::Acquire))
    }

    /// Returns a watch that wakes when the leader changed, when this node began or stopped draining or being
    /// cut off, and when it went out of service.
    pub fn watch_role(&self) -> RoleWatch {
        RoleWatch::new(&self.shared)
    }

    /// Returns whether this node keeps out of elections, as before a planned stop.
    pub fn is_draining(&self) -> bool {
        self.shared.is_draining()
    }

    /// Returns whether this node refuses requests at once, because it belongs to no cluster, is out of
    /// service, or has reached no leader for 3 s.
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
    /// First half of a planned stop: keeps this node out of elections and hands leadership over. Commands
    /// that entered here go on and are answered, through the new leader.
    pub async fn drain(&self) {
        self.shared.set_draining(true);

        // If all nodes stop, the outage counts from the last entry, which in an idle log can be a second old.
        let leads = self.shared.leadership.borrow().clock_runs;
        if leads {
            let _ =
                timeout(LAST_TICK_WAIT, self.sequencer.submit(vec![Command::harmless(Action::Tick)])).await;
        }

        if self.leads_other_voters() {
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

    /// Second half of a planned stop: waits until everything that entered here is answered, then stops Raft
    /// and closes the log.
    pub async fn shutdown(&self) {
        // A hand-over that was under way when this node began to drain may have made it the leader.
        if self.leads_other_voters() {
            let _ = self.admin.hand_over(None, None).await;
        }

        let answered = async {
            while self.router.waiting() > 0 {
                sleep(ANSWERS_POLL_INTERVAL).await;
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

    /// Returns whether this node is the leader, and there is another voter to hand leadership to.
    fn leads_other_voters(&self) -> bool {
        let leads = self.shared.leadership.borrow().leader == Some(self.shared.node);
        leads && self.members().iter().filter(|member| member.voter).count() > 1
    }
}
