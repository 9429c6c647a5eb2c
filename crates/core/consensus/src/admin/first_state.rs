//! Initialises a cluster from a first state instead of an empty log: that of a backup, or one with the first
//! users.
//!
//! The state becomes a snapshot whose membership is the new group. This node installs it as if a leader had
//! sent it, and is then elected by the other founders, which are empty and receive the snapshot from it. So
//! no node ever has a part of that state.
//!
//! Before the snapshot is installed, an error or a crash leaves a node without data, and the operator can
//! repeat the command. After that, the node completes the initialisation by itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use domain::{
    AccessAnswer, Action, Answer, Audit, Command, FeatureLevel, NodeId, Position, Stamp, State, UserName,
};
use openraft::Membership;
use openraft::async_runtime::watch::WatchReceiver;
use store::{BlockFile, BlockWriter, Disk, LogId};
use tokio::time::timeout;

use super::Admin;
use crate::AdminError;
use crate::first_users::{Admission, FirstUsers};
use crate::limits::RESTORE_ELECTION_WAIT;
use crate::storage::snapshot::encode_meta;
use crate::types::{Contact, Member, SnapshotMeta, StoredMembership, Vote, raft_id};

/// File of the snapshot until Raft has copied it to its own files. A start removes files with this ending.
const TEMPORARY_SNAPSHOT: &str = "snap/restored.tmp";

/// A node that never exists. The installed snapshot needs a leader that has sent it, and no founder may
/// believe that it leads.
const NOBODY: u64 = 0;

/// The first state of a group, and the log position that it stands for.
pub(super) struct FirstState {
    pub(super) state: State,
    pub(super) id: LogId,
}

impl FirstState {
    /// Applies the actions as if they were in the log entry at this state's position. Fails at the first
    /// refusal.
    pub(super) fn apply(&mut self, actions: impl IntoIterator<Item = Action>) -> Result<(), AdminError> {
        let LogId { term, index } = self.id;
        for (offset, action) in (0..).zip(actions) {
            let stamp = Some(Stamp { term, time: self.state.now() });
            let at = Position { index, offset, term, stamp };

            let why = match self.state.apply(at, Command::harmless(action)).answer {
                Answer::Refused(refusal) => format!("the first state refuses to begin: {refusal:?}"),
                Answer::Access(AccessAnswer::Full) => {
                    "the backup has no room for the users of access.first_admins and access.first_users; remove these settings".into()
                }
                Answer::Access(AccessAnswer::NoAdmin) => {
                    "the backup has no admin, and has each name of access.first_admins with another role; choose other names"
                        .into()
                }
                _ => continue,
            };
            return Err(AdminError::Refused(why));
        }
        Ok(())
    }

    /// Raises this state to the feature level of its founders, unless it has that.
    pub(super) fn raise(&mut self, level: FeatureLevel, cause: &Audit) -> Result<(), AdminError> {
        let audit = Box::new(Audit { subject: format!("feature level {level}"), ..cause.clone() });
        self.apply((self.state.level() < level).then_some(Action::RaiseLevel { level, audit }))
    }

    /// Adds the first users, and enforces permissions. Returns the users whose tokens were added.
    ///
    /// `remembered` has the tokens of first users that the state's history names. They may have been
    /// revoked, and are not added again. `None` means that the history could not be read.
    pub(super) fn admit(
        &mut self,
        users: &FirstUsers,
        remembered: Option<&BTreeSet<String>>,
        cause: &Audit,
    ) -> Result<Vec<UserName>, AdminError> {
        let Admission { actions, added } = users.admission(self.state.access(), remembered, cause);
        self.apply(actions)?;
        Ok(added)
    }
}

impl Admin {
    /// Returns whether this node has log entries or a snapshot. A vote alone is no data: an interrupted
    /// initialisation can have left it.
    pub(super) fn has_log(&self) -> bool {
        let metrics = self.raft.metrics();
        metrics.borrow_watched().last_log_index.is_some()
    }

    /// Installs the first state here, and returns the first leader. All founders must have been adopted: they
    /// must know the cluster id.
    pub(super) async fn found_with(
        &self,
        FirstState { state, id }: FirstState,
        cluster_id: [u8; 16],
        founders: &[Member],
    ) -> Result<NodeId, AdminError> {
        // The membership of the snapshot makes every founder a voter.
        let contacts: BTreeMap<u64, Arc<Contact>> =
            founders.iter().map(|founder| (founder.id.0, Arc::new(founder.contact()))).collect();
        let voters: BTreeSet<u64> = contacts.keys().copied().collect();
        let membership = Membership::new(vec![voters], contacts);
        let membership = membership.map_err(|error| AdminError::Refused(error.to_string()))?;
        let last_membership = StoredMembership::new(Some(raft_id(id)), membership);
        let meta = SnapshotMeta { last_log_id: Some(raft_id(id)), last_membership };

        let encoded_meta = encode_meta(&meta, state.level(), cluster_id);
        let disk = self.disk.clone();
        let write = move || write_snapshot(&*disk, id, &state, &encoded_meta);
        let written = self.in_background("write snapshot", write).await?;
        let snapshot = written.map_err(|error| AdminError::Refused(error.to_string()))?;

        // openraft installs only a snapshot that a leader has sent, so it gets the vote of a made-up one.
        let vote = Vote::new_committed(id.term, NOBODY);
        let installed = self.raft.install_full_snapshot(vote, openraft::Snapshot { meta, snapshot }).await;
        installed.map_err(|_| AdminError::Unknown)?;

        // A failure does not matter: the next start removes the file.
        let _ = self.disk.remove(TEMPORARY_SNAPSHOT);

        self.first_leader(id.term).await
    }

    /// Waits until a founder leads in a term after that of the first state.
    async fn first_leader(&self, term: u64) -> Result<NodeId, AdminError> {
        // `false` skips the pre-vote. An error means that Raft has stopped, or that it stands for election
        // already.
        let _ = self.raft.trigger().elect(false).await;

        let mut leadership = self.shared.leadership.subscribe();
        let elected = leadership.wait_for(|current| current.term > term && current.leader.is_some());
        match timeout(RESTORE_ELECTION_WAIT, elected).await {
            Ok(Ok(current)) => Ok(current.leader.expect("it was waited for")),
            _ => Err(AdminError::Unknown),
        }
    }

    /// Runs blocking work outside the thread of Raft, and returns its result.
    pub(super) async fn in_background<T: Send + 'static>(
        &self,
        name: &'static str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, AdminError> {
        let done = self.shared.environment.blocking(name, work).await;
        done.ok_or_else(|| AdminError::Refused("the node is stopping".into()))
    }
}

/// Writes the state to [`TEMPORARY_SNAPSHOT`], syncs the file, and opens it for reading.
fn write_snapshot(disk: &dyn Disk, id: LogId, state: &State, meta: &[u8]) -> Result<BlockFile, store::Error> {
    let mut writer = BlockWriter::create(disk, TEMPORARY_SNAPSHOT, id)?;
    for block in wire::encode_state(&state.image(), state.digest()) {
        writer.write_block(&block)?;
    }
    writer.end(meta)?;
    writer.sync()?;
    BlockFile::open(disk, TEMPORARY_SNAPSHOT, id)
}
