//! Types that openraft needs from this crate, and their conversion to our own formats. No type of openraft
//! leaves this crate.
//!
//! An entry that cannot be decoded is an error: from the log it ends the process, and from a peer it is
//! refused.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use domain::{NodeId, Outcome};
use openraft::alias::{EntryOf, LogIdOf, SnapshotMetaOf, StoredMembershipOf, VoteOf};
use openraft::impls::leader_id_std;
use openraft::vote::RaftLeaderId;
use openraft::{EntryPayload, Membership};
use wire::{DecodeError, Payload, log};

openraft::declare_raft_types!(
    pub(crate) TypeConfig:
        D = Batch,
        R = Vec<Outcome>,
        NodeId = u64,
        // Shared, because a follower's core clones the leader's contact several times for each event.
        Node = Arc<Contact>,
        Term = u64,
        // One leader per term: then a bare term identifies the leader, in timestamps and in `with_leader`.
        LeaderId = leader_id_std::LeaderId<u64, u64>,
);

pub(crate) type LogId = LogIdOf<TypeConfig>;
pub(crate) type Vote = VoteOf<TypeConfig>;
pub(crate) type Entry = EntryOf<TypeConfig>;
pub(crate) type StoredMembership = StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = SnapshotMetaOf<TypeConfig>;

/// A batch of commands with its timestamp. It is encoded once, where it was proposed: the same bytes go to
/// the log, over the wire, and into `apply`.
#[derive(Clone)]
pub(crate) struct Batch(pub(crate) Bytes);

impl fmt::Debug for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "batch of {} bytes", self.0.len())
    }
}

/// Name and addresses of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contact {
    pub name: String,
    pub peer: String,
    pub api: String,
    pub redis: String,
    /// Empty for a member that was added before Sentinel was supported.
    pub sentinel: String,
    pub http: String,
}

/// A member of the group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: NodeId,
    pub name: String,
    pub peer: String,
    pub api: String,
    pub redis: String,
    pub sentinel: String,
    pub http: String,
    /// Learners receive the log and do not vote.
    pub voter: bool,
}

impl Contact {
    /// Returns a member with these addresses.
    pub fn member(self, id: NodeId, voter: bool) -> Member {
        let Self { name, peer, api, redis, sentinel, http } = self;
        Member { id, name, peer, api, redis, sentinel, http, voter }
    }
}

impl Member {
    /// Returns this member with every field of `new` that is not empty.
    pub fn with(self, new: Self) -> Self {
        let updated = |known: String, new: String| if new.is_empty() { known } else { new };
        Self {
            id: self.id,
            name: updated(self.name, new.name),
            peer: updated(self.peer, new.peer),
            api: updated(self.api, new.api),
            redis: updated(self.redis, new.redis),
            sentinel: updated(self.sentinel, new.sentinel),
            http: updated(self.http, new.http),
            voter: self.voter,
        }
    }

    pub fn contact(&self) -> Contact {
        let Self { name, peer, api, redis, sentinel, http, .. } = self.clone();
        Contact { name, peer, api, redis, sentinel, http }
    }
}

/// Returns openraft's id of the elected leader of `term`.
pub(crate) fn committed_leader(term: u64) -> openraft::alias::CommittedLeaderIdOf<TypeConfig> {
    // The committed form does not include the node: in standard Raft the term identifies the leader.
    leader_id_std::LeaderId::<u64, u64>::new(term, 0).to_committed()
}

/// Returns whether the voters that `agree` are a majority of each configuration. There are two while the
/// voters change.
pub(crate) fn is_majority(configs: &[BTreeSet<u64>], agree: impl Fn(u64) -> bool) -> bool {
    configs.iter().all(|config| {
        let agreeing = config.iter().filter(|voter| agree(**voter)).count();
        2 * agreeing > config.len()
    })
}

pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(committed_leader(term), index)
}

pub(crate) fn stored_id(id: &LogId) -> store::LogId {
    store::LogId { term: *id.leader_id, index: id.index }
}

pub(crate) fn raft_id(id: store::LogId) -> LogId {
    log_id(id.term, id.index)
}

pub(crate) fn stored_vote(vote: &Vote) -> store::Vote {
    store::Vote { term: vote.leader_id.term, node: vote.leader_id.voted_for, committed: vote.committed }
}

pub(crate) fn raft_vote(vote: store::Vote) -> Vote {
    if vote.committed { Vote::new_committed(vote.term, vote.node) } else { Vote::new(vote.term, vote.node) }
}

/// Encodes the payload of an entry for the log and the wire.
pub(crate) fn encode_entry(entry: &Entry) -> Bytes {
    match &entry.payload {
        EntryPayload::Blank => wire::encode_payload(&Payload::Blank),
        EntryPayload::Normal(batch) => batch.0.clone(),
        EntryPayload::Membership(membership) => {
            wire::encode_payload(&Payload::Membership(encode_membership(membership)))
        }
    }
}

/// Decodes an entry from the log or the wire. A batch stays encoded until it is applied.
pub(crate) fn decode_entry(id: LogId, payload: Bytes) -> Result<Entry, DecodeError> {
    let payload = match wire::payload_kind(&payload)? {
        wire::PayloadKind::Batch => EntryPayload::Normal(Batch(payload)),
        wire::PayloadKind::Blank => EntryPayload::Blank,
        wire::PayloadKind::Membership => match wire::decode_payload(&payload)? {
            Payload::Membership(membership) => EntryPayload::Membership(decode_membership(&membership)?),
            other => unreachable!("the kind said membership, the bytes say {other:?}"),
        },
    };
    Ok(Entry { log_id: id, payload })
}

pub(crate) fn encode_membership(membership: &Membership<u64, Arc<Contact>>) -> log::Membership {
    let configs = membership.get_joint_config().iter();
    log::Membership {
        configs: configs.map(|config| log::NodeSet { ids: config.iter().copied().collect() }).collect(),
        nodes: membership.nodes().map(|(id, contact)| encode_contact(*id, contact)).collect(),
    }
}

pub(crate) fn decode_membership(
    membership: &log::Membership,
) -> Result<Membership<u64, Arc<Contact>>, DecodeError> {
    let configs: Vec<BTreeSet<u64>> =
        membership.configs.iter().map(|config| config.ids.iter().copied().collect()).collect();
    let nodes: BTreeMap<u64, Arc<Contact>> =
        membership.nodes.iter().map(|node| (node.id, Arc::new(decode_contact(node)))).collect();

    // openraft checks that the membership is valid.
    let invalid = |why| DecodeError::Malformed { what: "Membership", why };
    Membership::new(configs, nodes).map_err(|error| invalid(error.to_string()))
}

pub(crate) fn encode_contact(id: u64, contact: &Contact) -> log::Node {
    let Contact { name, peer, api, redis, sentinel, http } = contact;
    log::Node {
        id,
        name: name.into(),
        peer: peer.into(),
        api: api.into(),
        redis: redis.into(),
        sentinel: sentinel.into(),
        http: http.into(),
    }
}

pub(crate) fn decode_contact(node: &log::Node) -> Contact {
    let log::Node { name, peer, api, redis, sentinel, http, .. } = node;
    Contact {
        name: name.into(),
        peer: peer.into(),
        api: api.into(),
        redis: redis.into(),
        sentinel: sentinel.into(),
        http: http.into(),
    }
}
