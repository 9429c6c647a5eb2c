//! Linearizable reads, and the quorum rounds that prove them.

pub(crate) mod reads;
pub(crate) mod rounds;
