//! Disaster recovery: makes one survivor a cluster of its own when a majority is lost for good. `tenure recover` runs
//! it offline, on the data directory of a stopped node.
//!
//! No entry of this node's log is removed, not even one that was never known to be committed. Entries that only the
//! lost nodes had are lost. Therefore tokens begin a new epoch, leases are blocked for their whole time, and nothing is
//! traded until a person has looked.
//!
//! The new cluster id is written first. After a crash or an error at any point the node can be recovered again; the
//! operator sees the error. Until that is done, it does not lead, and members of the old cluster do not accept it.

use std::collections::BTreeMap;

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
    /// Makes this node a cluster of its own, which begins when the node is started. Returns the new cluster id.
    pub async fn recover(self, contact: Contact, audit: Audit) -> Result<[u8; 16], AdminError> {
        let failed = |error: &dyn std::error::Error| AdminError::Refused(error.to_string());
        let node = self.identity.node_id;
        let ids: Vec<u64> = self.membership.nodes().map(|(id, _)| *id).collect();
        if ids == [node] {
            return Err(AdminError::Refused(format!("node {node} is already the only member: start it")));
        }
        let repaired = snapshot_repair::repair(&self.wal, &self.snapshots, &self.environment).await;
        repaired.map_err(|error| failed(&error))?;
        let cluster_id = self.rename().map_err(|error| failed(&error))?;

        let log = self.wal.log_state();
        let term = 1 + log.vote.map_or(0, |vote| vote.term).max(log.last.map_or(0, |last| last.term));
        let vote = Vote { term, node, committed: false };
        self.wal.save_vote(vote).await.map_err(|error| failed(&error))?;
        let alone = Membership::new(vec![[node].into()], BTreeMap::from([(node, contact)]));
        let alone = alone.map_err(|error| failed(&error))?;
        let number = ids.iter().position(|id| *id == node).unwrap_or(ids.len()) as u16;
        let share = EpochShare { number, of: ids.len().max(usize::from(number) + 1) as u16 };
        let audit = Box::new(audit);
        let commands = [
            Action::RaiseLevel { level: FeatureLevel::NEWEST, audit: audit.clone() },
            Action::BeginEpoch { after: Epoch::default(), share, audit: audit.clone() },
            Action::Trading(Box::new(TradingAction::SetKillSwitch {
                subject: Subject::All,
                engaged: true,
                audit,
            })),
        ];
        let commands = commands.map(Command::harmless).into();
        // The membership lets this node lead alone. It is written last: a crash before it leaves nothing that works
        // with the old tokens.
        let payloads = [
            stamped(term, LogTime::default(), commands),
            wire::encode_payload(&Payload::Membership(encode_membership(&alone))),
        ];
        let indices = log.last.map_or(0, |last| last.index) + 1..;
        let entry = |(index, payload)| store::Entry { id: store::LogId { term, index }, payload };
        let (done, durable) = oneshot::channel();
        let entries = indices.zip(payloads).map(entry).collect();
        let appended = self.wal.append(entries, Box::new(move |result| drop(done.send(result)))).await;
        appended.map_err(|error| failed(&error))?;
        durable.await.map_err(|error| failed(&error))?.map_err(|error| failed(&error))?;
        self.wal.close().await.map_err(|error| failed(&error))?;
        Ok(cluster_id)
    }

    /// Gives the directory a new cluster id, and stores the earlier ones.
    fn rename(&self) -> Result<[u8; 16], store::Error> {
        let mut before = replaced(&*self.disk)?;
        before.push(self.identity.cluster_id);
        let text: String = before.iter().map(|id| format!("{:032x}\n", u128::from_be_bytes(*id))).collect();
        Note::Replaced.write(&*self.disk, &text)?;
        let half = || u128::from(self.environment.random.u64());
        let cluster_id = (half() << 64 | half()).to_be_bytes();
        Identity { cluster_id, ..self.identity }.replace(&*self.disk)?;
        Ok(cluster_id)
    }
}

/// Returns the ids of the clusters that this directory belonged to before it was recovered.
pub(crate) fn replaced(disk: &dyn Disk) -> Result<Vec<[u8; 16]>, store::Error> {
    let note = Note::Replaced.read(disk)?.unwrap_or_default();
    let ids = note.lines().filter_map(|line| u128::from_str_radix(line.trim(), 16).ok());
    Ok(ids.map(u128::to_be_bytes).collect())
}
