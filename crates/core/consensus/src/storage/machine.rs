//! The replicated state machine: decodes committed entries, applies them to [`State`], and returns the
//! outcomes.
//!
//! openraft calls it for each committed entry and for each snapshot. An entry that cannot be decoded stops
//! the process before anything of it is applied: a node that skipped a command would have another state than
//! its peers. A history file that an entry seals is only queued (`archive::writer`). Any other error stops
//! openraft, and the process ends.
//!
//! Branches under `planted::is_active` are deliberate bugs, which only tests switch on.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use domain::{Action, Activity, Answer, Command, Event, LogTime, NodeId, Outcome, Position, Stamp, State};
use futures_util::{Stream, TryStreamExt};
use observe::Trace;
use openraft::alias::SnapshotOf;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use planted::Bug;
use store::Wal;
use wire::Payload;

use crate::activity;
use crate::last_batch::LastBatch;
use crate::shared::{Applied, Shared};
use crate::storage::backup_point::BackupPoint;
use crate::storage::sealed::HistoryFiles;
use crate::storage::snapshot::{Builder, decode_meta, persist, read_state};
use crate::storage::state_writer::{MachineChanges, Restored};
use crate::types::{Entry, LogId, SnapshotMeta, StoredMembership, TypeConfig};

pub(crate) struct Machine {
    shared: Arc<Shared>,
    snapshots: Arc<store::Snapshots>,
    sealed: Arc<HistoryFiles>,
    last_applied: Option<LogId>,
    membership: StoredMembership,
    /// Events of the last entry, if there are listeners.
    events: Vec<Event>,
    /// Whether changed rows are recorded for the state store.
    is_tracked: bool,
}

impl Machine {
    pub(crate) fn new(
        shared: Arc<Shared>,
        snapshots: Arc<store::Snapshots>,
        sealed: Arc<HistoryFiles>,
    ) -> Self {
        Self {
            shared,
            snapshots,
            sealed,
            last_applied: None,
            membership: StoredMembership::default(),
            events: Vec::new(),
            is_tracked: false,
        }
    }

    /// Records from now on which rows change. Begins with the state from the state store, if it held one.
    pub(crate) fn track(&mut self, restored: Option<Restored>) {
        self.is_tracked = true;
        match restored {
            // The store is empty, so `true` makes every row count as changed.
            None => self.shared.state.write().track_changes(true),
            Some(Restored { state, meta }) => {
                self.replace(&meta, state);

                // The store has these rows already.
                self.shared.state.write().track_changes(false);
            }
        }
    }

    /// Returns the changes since the last call and the log position that they lead to; `None` while the log
    /// on this node's disk does not reach that far.
    pub(crate) fn take_changes(&mut self, wal: &Wal) -> Option<MachineChanges> {
        let last_applied = self.last_applied?;

        // An entry can be committed by the other nodes before it is synced here. After a crash the state
        // store would then be ahead of the log.
        let may_be_ahead = planted::is_active(Bug::StateStoreTrusted);
        if !may_be_ahead && wal.synced().is_none_or(|synced| synced.index < last_applied.index) {
            return None;
        }

        let mut state = self.shared.state.write();
        let changes = state.take_changes();
        let digest = state.digest();
        Some(MachineChanges { last_applied, changes, digest, meta: self.meta() })
    }

    /// Returns the last applied position, for a backup.
    pub(crate) fn backup_point(&self) -> Option<BackupPoint> {
        let last = self.last_applied?;
        let state = self.shared.state.read();
        Some(BackupPoint {
            term: *last.leader_id,
            index: last.index,
            serial: state.serial(),
            log_time: state.now(),
            digest: state.digest(),
            epoch: state.epoch(),
            level: state.level(),
            history_files: state.history().sealed_count(),
            logged_wall_ms: state.wall_ms().or(state.tenure().map(|tenure| tenure.wall_ms)).unwrap_or(0),
        })
    }

    /// Applies a committed entry, and returns one outcome for each command of a batch. `is_own` means that
    /// this process has proposed the entry.
    fn apply_entry(&mut self, entry: Entry, is_own: bool) -> Result<Vec<Outcome>, wire::DecodeError> {
        let Entry { log_id, payload } = entry;

        // The index that a linearizable read waits for comes from `known`. It must cover this entry before
        // any client can see the entry in the state, or a later read at another node could miss it.
        self.shared.known.fetch_max(log_id.index, Ordering::Release);

        let outcomes = match payload {
            EntryPayload::Blank => Vec::new(),
            EntryPayload::Normal(batch) => self.apply_batch(log_id, &batch.0, is_own)?,
            EntryPayload::Membership(membership) => {
                let voters = membership.voter_ids().map(NodeId).collect();
                let learners = membership.non_write_voter_ids().map(NodeId).collect();
                let at = Position { index: log_id.index, offset: 0, term: *log_id.leader_id, stamp: None };
                self.shared.state.write().apply(at, Command::harmless(Action::Members { voters, learners }));

                self.membership = StoredMembership::new(Some(log_id), membership);
                *self.shared.membership.write() = self.membership.clone();

                // The operator's next command may go to any node, so the followers must learn of this at
                // once.
                self.shared.as_leader.long_pauses.end();
                Vec::new()
            }
        };
        self.last_applied = Some(log_id);
        Ok(outcomes)
    }

    /// Applies all commands of an entry under one lock of the state, so that no reader sees a part of it.
    fn apply_batch(
        &mut self,
        id: LogId,
        payload: &[u8],
        is_own: bool,
    ) -> Result<Vec<Outcome>, wire::DecodeError> {
        let Payload::Batch { stamp, commands } = wire::decode_payload(payload)? else {
            unreachable!("only batches are proposed as commands")
        };

        let mut outcomes = Vec::with_capacity(commands.len());
        let mut checkpoint = None;
        let mut is_active = false;
        let mut activities = Vec::new();

        let mut state = self.shared.state.write();
        let expired_before = state.keys().expired_count();
        let serial_before = state.serial();
        for (offset, command) in (0..).zip(commands) {
            // All nodes take the digest at the same command, so that their digests can be compared.
            if command.action == Action::Checkpoint {
                checkpoint = Some((id.index, state.digest()));
            }

            // Noted for the metrics now, because `apply` consumes the command.
            let is_acquire = matches!(command.action, Action::Acquire { .. });
            let is_renew = matches!(command.action, Action::Renew { .. });
            is_active |= command.action.is_activity();

            // Only the proposer collects the activity, so that one node writes each log line, and only once.
            let at = Position { index: id.index, offset, term: *id.leader_id, stamp: Some(stamp) };
            let outcome = if is_own {
                let trace = self.shared.traces.of(&command);
                let (outcome, activity) = state.apply_observed(at, command);
                if !activity.is_empty() {
                    activities.push((trace, activity));
                }
                outcome
            } else {
                state.apply(at, command)
            };

            self.count_outcome(&outcome, is_acquire, is_renew);
            outcomes.push(outcome);
        }
        let keys_expired = state.keys().expired_count() - expired_before;
        let next_end = state.next_end();
        self.note_batch(is_active);

        // Still under the lock: a reader that sees this entry must not find older scripts or users, and must
        // find the orders that the entry has moved into a sealed file.
        self.shared.scripts_flushed.store(state.scripts().flushed().0, Ordering::Release);
        self.shared.publish_access(&state);
        self.sealed.archive().note(state.take_unwritten_history());

        self.events = state.take_events();
        // Measures the latency of the orders that this entry has changed.
        self.shared.samples.timer.lock().observe(&state, serial_before, *id.leader_id);
        drop(state);

        self.report_activities(activities);

        // The task that proposes ticks is woken only if the next expiry has moved.
        self.shared.next_end.send_if_modified(|published| std::mem::replace(published, next_end) != next_end);

        self.shared.metrics.commands_applied.add(outcomes.len() as u64);
        self.shared.metrics.entries_active.add(u64::from(is_active));
        self.shared.metrics.keys_expired.add(keys_expired);

        if checkpoint.is_some() {
            self.shared.checkpoint.send_replace(checkpoint);
        }
        Ok(outcomes)
    }

    /// Notes that the state has just got its log time.
    fn note_batch(&self, is_active: bool) {
        let applied_ns = self.shared.environment.clock.monotonic_ns();
        *self.shared.last_batch.lock() = LastBatch::new(applied_ns, is_active);
    }

    /// Reports the activity of each command, in its trace, as log lines and counters.
    fn report_activities(&self, commands: Vec<(Option<Trace>, Vec<Activity>)>) {
        for (trace, activities) in commands {
            // An operator has acted. The next command may go to any node, so the followers must not lag.
            if activities.iter().any(|activity| matches!(activity, Activity::Audit(_))) {
                self.shared.as_leader.long_pauses.end();
            }
            activity::report(&self.shared, trace, &activities);
        }
    }

    /// Counts a repeated command, or the result of a command on a lease.
    fn count_outcome(&self, outcome: &Outcome, is_acquire: bool, is_renew: bool) {
        let metrics = &self.shared.metrics;
        if outcome.repeated {
            metrics.commands_repeated.add(1);
            return;
        }

        // A grant, a renewal and a release have the same kind of answer. Only the action distinguishes them.
        match outcome.answer {
            Answer::Lease { granted: false, .. } => metrics.leases_refused.add(1),
            Answer::Lease { .. } if is_acquire => metrics.leases_granted.add(1),
            Answer::Lease { .. } if is_renew => metrics.leases_renewed.add(1),
            Answer::Lease { .. } => metrics.leases_released.add(1),
            _ => {}
        }
    }

    /// Publishes the applied position, and the events of the last entry.
    fn publish_applied(&mut self) {
        if let Some(id) = self.last_applied {
            self.shared.journal.put(id.index, std::mem::take(&mut self.events));
            self.shared.applied.send_replace(Applied { term: *id.leader_id, index: id.index });
        }
    }

    fn meta(&self) -> SnapshotMeta {
        SnapshotMeta { last_log_id: self.last_applied, last_membership: self.membership.clone() }
    }

    /// Replaces the state with one from a snapshot or a state store.
    fn replace(&mut self, meta: &SnapshotMeta, mut state: State) {
        // The state store has none of the new rows.
        if self.is_tracked {
            state.track_changes(true);
        }

        // As for an entry, the read index, the scripts and the users are updated before a reader sees the
        // state.
        self.shared.known.fetch_max(meta.last_log_id.map_or(0, |id| id.index), Ordering::Release);
        let mut current = self.shared.state.write();
        let interest = current.keys().interest();
        self.shared.scripts_flushed.store(state.scripts().flushed().0, Ordering::Release);
        self.shared.publish_access(&state);

        // `interest` selects the events that this node's subscribers need. It is in no snapshot.
        state.listen(interest);
        state.keep_holder_changes();
        *current = state;
        self.note_batch(true);
        drop(current);

        // The subscribers have missed the events of the entries that the new state skips.
        if !interest.is_none() {
            self.shared.journal.lose();
        }

        self.last_applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        *self.shared.membership.write() = self.membership.clone();
        self.publish_applied();
    }
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = store::Snapshot;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            // openraft's `leader_id` is only the term here, because a term has one leader.
            let term = *entry.log_id.leader_id;

            // openraft has a responder only for an entry that this process has proposed.
            let outcomes = match self.apply_entry(entry, responder.is_some()) {
                Ok(outcomes) => outcomes,
                Err(error) => {
                    self.shared.crash(&format!("a log entry cannot be applied: {error}"));
                    return Err(io::Error::other(error));
                }
            };

            // Backpressure: a node that catches up seals files faster than its turns to write come.
            let archive = self.sealed.archive();
            if archive.has_too_many_unwritten() {
                archive.write_in_background().await.map_err(io::Error::other)?;
            }

            if let Some(responder) = responder {
                responder.send(outcomes);
            } else if planted::is_active(Bug::SentWhileApplied) {
                self.shared.as_leader.orders.pass_on(term, &outcomes).await;
            }
            self.publish_applied();
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, _force: bool) -> Option<Builder> {
        Some(self.get_snapshot_builder().await)
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder::freeze(
            self.shared.clone(),
            self.snapshots.clone(),
            self.sealed.archive().clone(),
            self.meta(),
        )
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: store::Snapshot) -> io::Result<()> {
        let snapshots = self.snapshots.clone();
        let read = move || {
            persist(&snapshots, &snapshot)?;
            read_state(&snapshot)
        };

        // While the flag is set, the watchdog allows more time without an applied entry.
        self.shared.installing.store(true, Ordering::Relaxed);
        let result = self.shared.environment.blocking("read snapshot", read).await;
        let state = result.ok_or_else(|| io::Error::other("the process is stopping"))??;
        self.replace(meta, state);
        self.shared.installing.store(false, Ordering::Relaxed);

        // The skipped entries may have sealed history files, which must now be fetched from a peer.
        self.sealed.look_again();
        self.shared.metrics.snapshots_installed.add(1);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<TypeConfig, store::Snapshot>>> {
        let Some(snapshot) = self.snapshots.latest().map_err(io::Error::other)? else { return Ok(None) };
        let meta = decode_meta(&snapshot.meta)?;
        Ok(Some(openraft::Snapshot { meta, snapshot }))
    }
}

/// Encodes a batch with the timestamp of a leader: its `term` and the log `time`.
pub(crate) fn stamped(term: u64, time: LogTime, commands: Vec<Command>) -> Bytes {
    wire::encode_payload(&Payload::Batch { stamp: Stamp { term, time }, commands })
}
