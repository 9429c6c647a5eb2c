//! Linearizable reads, and the quorum rounds that prove them.
//!
//! `reads` batches the reads of a node, and obtains a read index for each batch. `rounds` is the leader's
//! proof that it still leads, without which that index could be stale.

pub(crate) mod reads;
pub(crate) mod rounds;
