//! Errors of this crate. A variant tells the caller what to do next.
//!
//! `api`, `http` and `redis` turn the first three types into answers to their clients, with a reason code or
//! a Redis error. An [`Error`] ends the start of a node, or a command on a stopped node.

use domain::{FeatureLevel, NodeId};

/// A proposal without an outcome. Every error but [`ProposeError::Unknown`] means that the command was
/// certainly not executed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    #[error("no leader was reachable in time; the command was not executed")]
    NoQuorum,
    #[error("unknown outcome: the command was proposed and may have been executed")]
    Unknown,
    #[error("overloaded: {0}; the command was not executed, retry later")]
    Overloaded(&'static str),
    /// At least one voter's disk is low, and no majority of voters is known to have free space.
    #[error(
        "the disks of the cluster are almost full: only renewals, stops, exits and commands that free space are accepted; `tenure status` shows the nodes"
    )]
    DiskLow,
    #[error(
        "the memory of the cluster is full: new keys, new state and entries are refused; `tenure status` shows the limit"
    )]
    MemoryLow,
    #[error("this node is out of service: `tenure status` shows the reason")]
    OutOfService,
    #[error("the command exceeds the limit of {} bytes", crate::limits::BATCH_BYTES_MAX)]
    TooLarge,
    #[error(
        "the command needs feature level {needed}: run `tenure upgrade finish` once all nodes run this version"
    )]
    LevelTooLow { needed: FeatureLevel },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    #[error("no leader could confirm its leadership with a majority in time")]
    NoQuorum,
    #[error("this node is out of service: `tenure status` shows the reason")]
    OutOfService,
    #[error("overloaded: too many reads are waiting; retry later")]
    Overloaded,
}

/// A change of the group that was not made, or whose outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdminError {
    #[error("no leader was reachable in time")]
    NoQuorum,
    #[error("node {0} is not a member of this group")]
    NotFound(NodeId),
    #[error("{0}")]
    Refused(String),
    #[error("the outcome of the change is unknown: check `tenure member list` and `tenure status`")]
    Unknown,
}

/// An error because of which a node cannot start or go on.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("invalid settings: {0}")]
    Options(String),
    #[error("the data directory cannot be used")]
    Store(#[from] store::Error),
    #[error(
        "the data directory belongs to node {found}, but this node's config file says node {configured}: use the directory of node {configured}, or correct `node.id`"
    )]
    ForeignNode { found: NodeId, configured: NodeId },
    #[error(
        "the log of node {node} is missing from its data directory, and with it the votes that \
         this node gave; remove node {node} from the group and add a new member"
    )]
    LogLost { node: NodeId },
    #[error(
        "snapshot {snapshot} contradicts the log, which has committed entry {committed}: the data directory holds \
         files of two clusters; remove this node from its cluster and add it again under a new id, with an empty directory"
    )]
    Contradiction { snapshot: store::LogId, committed: store::LogId },
    #[error("the data directory belongs to no cluster")]
    NoCluster,
    #[error("cannot read an entry of the log")]
    Entry(#[from] wire::DecodeError),
    #[error("Raft did not start: {0}")]
    Raft(String),
}
