//! Failover by evidence: when a majority suspects the leader, its best successor stands for election at once.
//!
//! In every other case the timeouts of Raft apply. Safety does not depend on a suspicion: the election is
//! Raft's own, with its checks of terms and logs. A false suspicion costs one change of leader.
//!
//! In reading order: `signs` of the leader, the `detector` that suspects it and asks the other voters, the
//! choice of the `successor`, and Raft's own `timer`.

pub(crate) mod detector;
pub(crate) mod signs;
mod successor;
pub(crate) mod timer;
