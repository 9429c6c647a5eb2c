//! Restores a backup: founds a group whose first state is that of the backup.
//!
//! The state becomes a snapshot, one entry after the restored point, whose membership is the new group. This node installs it as
//! if a leader had sent it, and is then elected by the other founders, which are empty and receive the snapshot from it. The
//! members in the backup are ignored.
//!
//! All that protects against the lost cluster is in the snapshot itself, so no moment exists at which the group works without it:
//! * a new epoch: every new fencing token is greater than every old one, and holders of old ones are fenced;
//! * every lease is blocked for its whole time;
//! * the kill switch of all is engaged, until a person has looked;
//! * serials begin above all that the lost cluster may have used, so no order id stands for two orders.
//!
//! Before the snapshot is installed, an error or a crash leaves a node without data, and the operator can repeat the command.
//! After that, the node founds the group by itself.

use std::collections::{BTreeMap, BTreeSet};

use domain::trading::Subject;
use domain::trading::command::TradingAction;
use domain::{
    Action, Answer, Audit, Checkpoint, Command, Digest, Epoch, EpochShare, Image, Members, NodeId, Position,
    Serial, Stamp, State,
};
use openraft::Membership;
use openraft::async_runtime::watch::WatchReceiver;
use store::{BlockFile, BlockWriter, Disk, LogId};
use tokio::time::timeout;

use super::Admin;
use crate::AdminError;
use crate::limits::RESTORE_ELECTION_WAIT;
use crate::storage::machine::{digest_of, encode_meta};
use crate::storage::sealed::HistoryFiles;
use crate::types::{Contact, Member, SnapshotMeta, StoredMembership, Vote, raft_id};

/// The snapshot until Raft has copied it to its own files. A start removes files with this ending.
const TEMPORARY: &str = "snap/restored.tmp";

/// A node that never exists. The installed snapshot needs a leader that has sent it, and no founder may believe that it leads.
const NOBODY: u64 = 0;

/// The group to found from a backup.
#[derive(Clone, Debug)]
pub struct Restoration {
    pub cluster_id: [u8; 16],
    pub founders: Vec<Member>,
    /// Term and index of the last entry in the restored state.
    pub term: u64,
    pub index: u64,
    /// Epoch of all new tokens, greater than any that was ever used.
    pub epoch: Epoch,
    /// Greater than any serial that was ever used. New serials are greater than this one.
    pub serials_above: Serial,
    pub audit: Audit,
}

/// A group that was founded from a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restored {
    pub leader: NodeId,
    /// Last serial of the first state.
    pub serial: Serial,
    /// Sealed history files that the backup did not have.
    pub history_files_missing: u64,
}

impl Admin {
    pub(crate) fn check_restorable(&self, founders: &[Member]) -> Result<(), AdminError> {
        // A vote alone is no data: an interrupted restore can have left it.
        let has_log = {
            let metrics = self.raft.metrics();
            metrics.borrow_watched().last_log_index.is_some()
        };
        if has_log {
            let why = "this node already belongs to a cluster; restore a backup on nodes with empty data directories";
            return Err(AdminError::Refused(why.into()));
        }
        self.check_founders(founders)
    }

    pub(crate) async fn restore(
        &self,
        sealed: &HistoryFiles,
        restoration: Restoration,
        image: Image,
        digest: Digest,
    ) -> Result<Restored, AdminError> {
        let refuse = |why: String| Err(AdminError::Refused(why));
        let founders = restoration.founders.clone();
        self.check_restorable(&founders)?;
        let cluster_id = self.founding_id(Some(restoration.cluster_id))?;
        if cluster_id != restoration.cluster_id {
            return refuse(
                "this node belongs to a cluster that was never founded: empty its data directory".into(),
            );
        }
        self.adopt_founders(cluster_id, &founders).await?;
        if self.level_of(&founders).await < image.level {
            return refuse(format!(
                "the backup has feature level {}, which a founder cannot read",
                image.level
            ));
        }

        let id = LogId { term: restoration.term + 1, index: restoration.index + 1 };
        let begin = move || first_state(image, digest, &restoration, id);
        let mut state = self.in_background("restore state", begin).await??;
        let serial = state.serial();
        let unwritten = state.take_unwritten_history();
        if !unwritten.is_empty() {
            sealed.write(unwritten).await.map_err(|error| AdminError::Refused(error.to_string()))?;
        }
        let missing = sealed.count_missing(state.sealed_history()).await;
        let history_files_missing = missing.map_err(|error| AdminError::Refused(error.to_string()))?;

        let contacts: BTreeMap<u64, Contact> =
            founders.iter().map(|founder| (founder.id.0, founder.contact())).collect();
        let voters: BTreeSet<u64> = contacts.keys().copied().collect();
        let membership = Membership::new(vec![voters], contacts);
        let membership = membership.map_err(|error| AdminError::Refused(error.to_string()))?;
        let last_membership = StoredMembership::new(Some(raft_id(id)), membership);
        let meta = SnapshotMeta { last_log_id: Some(raft_id(id)), last_membership };
        let encoded = encode_meta(&meta, state.level(), cluster_id);
        let disk = self.disk.clone();
        let write = move || write(&*disk, id, &state, &encoded);
        let written = self.in_background("write snapshot", write).await?;
        let snapshot = written.map_err(|error| AdminError::Refused(error.to_string()))?;

        let vote = Vote::new_committed(id.term, NOBODY);
        let installed = self.raft.install_full_snapshot(vote, openraft::Snapshot { meta, snapshot }).await;
        installed.map_err(|_| AdminError::Unknown)?;
        // A start removes the file, too.
        let _ = self.disk.remove(TEMPORARY);
        let leader = self.first_leader(id.term).await?;
        self.raise_founded(&founders).await;
        Ok(Restored { leader, serial, history_files_missing })
    }

    /// Waits until a founder leads in a term after the restored ones.
    async fn first_leader(&self, term: u64) -> Result<NodeId, AdminError> {
        // An error means that Raft has stopped, or that it stands for election already.
        let _ = self.raft.trigger().elect(false).await;
        let mut leadership = self.shared.leadership.subscribe();
        let elected = leadership.wait_for(|seen| seen.term > term && seen.leader.is_some());
        match timeout(RESTORE_ELECTION_WAIT, elected).await {
            Ok(Ok(seen)) => Ok(seen.leader.expect("it was waited for")),
            _ => Err(AdminError::Unknown),
        }
    }

    async fn in_background<T: Send + 'static>(
        &self,
        name: &'static str,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, AdminError> {
        let done = self.shared.environment.blocking(name, work).await;
        done.ok_or_else(|| AdminError::Refused("the node is stopping".into()))
    }
}

/// Returns the first state of the new group.
fn first_state(image: Image, digest: Digest, plan: &Restoration, id: LogId) -> Result<State, AdminError> {
    let refuse = |why: String| AdminError::Refused(why);
    let restored = State::from_image(image, digest).map_err(|wrong| refuse(wrong.to_string()))?;
    let mut image = restored.image();
    drop(restored);
    let founders: BTreeSet<NodeId> = plan.founders.iter().map(|founder| founder.id).collect();
    let known = image.members.known.union(&founders).copied().collect();
    // The founders are new nodes. What is known of the log of their predecessors would take them out of service.
    image.members = Members { voters: founders, known, ..Members::default() };
    image.checkpoint = Checkpoint::default();
    if plan.serials_above <= image.serial {
        return Err(refuse(format!("serials must begin above {}, the last one of the backup", image.serial)));
    }
    image.serial = plan.serials_above;
    let digest = digest_of(&image);
    let mut state = State::from_image(image, digest).map_err(|wrong| refuse(wrong.to_string()))?;

    let audit = Box::new(plan.audit.clone());
    let after = plan.epoch.get().checked_sub(1).and_then(Epoch::new);
    let after = after.ok_or_else(|| refuse("the epoch must be greater than 0".into()))?;
    let actions = [
        Action::BeginEpoch { after, share: EpochShare::ALL, audit: audit.clone() },
        Action::Trading(Box::new(TradingAction::SetKillSwitch {
            subject: Subject::All,
            engaged: true,
            audit,
        })),
    ];
    for (offset, action) in (0..).zip(actions) {
        let stamp = Some(Stamp { term: id.term, time: state.now() });
        let at = Position { index: id.index, offset, term: id.term, stamp };
        if let Answer::Refused(refusal) = state.apply(at, Command::harmless(action)).answer {
            return Err(refuse(format!("the restored state refuses to begin: {refusal:?}")));
        }
    }
    if state.epoch() != plan.epoch {
        return Err(refuse(format!(
            "the backup has fencing tokens of epoch {}, so the new epoch cannot be {}",
            state.epoch().get().saturating_sub(1),
            plan.epoch.get()
        )));
    }
    Ok(state)
}

fn write(disk: &dyn Disk, id: LogId, state: &State, meta: &[u8]) -> Result<BlockFile, store::Error> {
    let mut writer = BlockWriter::create(disk, TEMPORARY, id)?;
    for block in wire::encode_state(&state.image(), state.digest()) {
        writer.write_block(&block)?;
    }
    writer.end(meta)?;
    writer.sync()?;
    BlockFile::open(disk, TEMPORARY, id)
}
