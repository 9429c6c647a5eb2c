//! Disaster recovery: makes one survivor a cluster of its own when a majority is lost for good.
//! `tenure recover` runs it offline, on the data directory of a stopped node.
//!
//! No entry of this node's log is removed, not even one that was never known to be committed. Entries that
//! only the lost nodes had are lost. Therefore tokens begin a new epoch, the serials of those entries are
//! skipped, leases are blocked for their whole time, and nothing is traded until an operator releases the
//! kill switch.
//!
//! The new cluster id is written first. After a crash or an error at any point the node can be recovered
//! again; the operator sees the error. Until that is done, it does not lead, and members of the old cluster
//! do not accept it.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::Audit;
use domain::trading::Subject;
use domain::trading::command::TradingAction;
use domain::{Action, Command, Epoch, EpochShare, FeatureLevel, LogTime};
use openraft::Membership;
use store::{Disk, Identity, Note, Vote};
use tokio::sync::oneshot;
use wire::Payload;

use crate::AdminError;
use crate::offline::stopped::StoppedNode;
use crate::storage::machine::stamped;
use crate::storage::snapshot_repair;
use crate::types::{Contact, encode_membership};

impl StoppedNode {
    /// Makes this node a cluster of its own, which begins when the node is started. Returns the new cluster
    /// id.
    pub async fn recover(self, contact: Contact, audit: Audit) -> Result<[u8; 16], AdminError> {
        let failed = |error: &dyn std::error::Error| AdminError::Refused(error.to_string());
        let node = self.identity.node_id;
        let member_ids: Vec<u64> = self.membership.nodes().map(|(id, _)| *id).collect();
        if member_ids == [node] {
            return Err(AdminError::Refused(format!("node {node} is already the only member: start it")));
        }

        // A crash during the installation of a snapshot can have left a log that ends before the snapshot.
        let repaired = snapshot_repair::repair(&self.wal, &self.snapshots, &self.environment).await;
        repaired.map_err(|error| failed(&error))?;

        let cluster_id = self.replace_cluster_id().map_err(|error| failed(&error))?;

        // The new entries get a term that is later than any which this node has seen. The vote is not
        // committed, because the node must still elect itself at its start.
        let log = self.wal.log_state();
        let vote_term = log.vote.map_or(0, |vote| vote.term);
        let last_term = log.last.map_or(0, |last| last.term);
        let term = vote_term.max(last_term) + 1;
        let vote = Vote { term, node, committed: false };
        self.wal.save_vote(vote).await.map_err(|error| failed(&error))?;

        // The membership lets this node lead alone. It is written last: a crash before it leaves nothing that
        // works with the old tokens.
        let alone = Membership::new(vec![[node].into()], BTreeMap::from([(node, Arc::new(contact))]));
        let alone = alone.map_err(|error| failed(&error))?;
        let commands = fencing_commands(epoch_share(&member_ids, node), audit);
        // The first entry needs a timestamp of its own term, or its commands would be refused.
        let payloads = [
            stamped(term, LogTime::default(), commands),
            wire::encode_payload(&Payload::Membership(encode_membership(&alone))),
        ];

        let next_index = log.last.map_or(0, |last| last.index) + 1;
        let entry = |(index, payload)| store::Entry { id: store::LogId { term, index }, payload };
        let entries = (next_index..).zip(payloads).map(entry).collect();

        // `append` returns before the sync, and the callback reports its result.
        let (on_synced, synced) = oneshot::channel();
        let appended = self.wal.append(entries, Box::new(move |result| drop(on_synced.send(result)))).await;
        appended.map_err(|error| failed(&error))?;
        let sync_result = synced.await.map_err(|error| failed(&error))?;
        sync_result.map_err(|error| failed(&error))?;

        self.wal.close().await.map_err(|error| failed(&error))?;
        Ok(cluster_id)
    }

    /// Gives the directory a new cluster id, and stores the earlier ones.
    fn replace_cluster_id(&self) -> Result<[u8; 16], store::Error> {
        // The node recognises members of the old cluster by these ids, and reports to them that they are
        // replaced.
        let mut old_ids = replaced(&*self.disk)?;
        old_ids.push(self.identity.cluster_id);
        let text: String = old_ids.iter().map(|id| format!("{:032x}\n", u128::from_be_bytes(*id))).collect();
        Note::Replaced.write(&*self.disk, &text)?;

        let half = || u128::from(self.environment.random.u64());
        let cluster_id = (half() << 64 | half()).to_be_bytes();
        Identity { cluster_id, ..self.identity }.replace(&*self.disk)?;
        Ok(cluster_id)
    }
}

/// Returns the share of the epochs for `node`: its position among the members. Two survivors that are
/// recovered separately thus never grant the same token.
fn epoch_share(member_ids: &[u64], node: u64) -> EpochShare {
    // A node that its own last membership does not list gets one more share after those of the members.
    let number = member_ids.iter().position(|id| *id == node).unwrap_or(member_ids.len()) as u16;
    let shares = member_ids.len().max(usize::from(number) + 1);
    EpochShare { number, of: shares as u16 }
}

/// Returns the commands that protect against the lost entries: a new epoch, and the kill switch of all
/// trading.
fn fencing_commands(share: EpochShare, audit: Audit) -> Vec<Command> {
    let audit = Box::new(audit);
    let actions = [
        // The only member runs this build, so all members can read its newest level.
        Action::RaiseLevel { level: FeatureLevel::NEWEST, audit: audit.clone() },
        // `after` adds no lower bound here: the new epoch is always above the present one.
        Action::BeginEpoch { after: Epoch::default(), share, audit: audit.clone() },
        Action::Trading(Box::new(TradingAction::SetKillSwitch {
            subject: Subject::All,
            engaged: true,
            audit,
        })),
    ];
    actions.map(Command::harmless).into()
}

/// Returns the ids of the clusters that this directory belonged to before it was recovered.
pub(crate) fn replaced(disk: &dyn Disk) -> Result<Vec<[u8; 16]>, store::Error> {
    let note = Note::Replaced.read(disk)?.unwrap_or_default();
    let ids = note.lines().filter_map(|line| u128::from_str_radix(line.trim(), 16).ok());
    Ok(ids.map(u128::to_be_bytes).collect())
}
