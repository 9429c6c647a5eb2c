//! All limits of the replicated state, each with its reason. They are constants, because `apply` must refuse
//! the same command on every node: limits from a node's own configuration would make the nodes diverge.

mod access;
mod elections;
mod futures;
mod journal;
mod keys;
mod orders;
mod reliability;
mod standbys;
mod storage;
mod trading;

pub use access::*;
pub use elections::*;
pub use futures::*;
pub use journal::*;
pub use keys::*;
pub use orders::*;
pub use reliability::*;
pub use standbys::*;
pub use storage::*;
pub use trading::*;
