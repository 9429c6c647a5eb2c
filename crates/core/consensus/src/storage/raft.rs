//! openraft's handle, for our types and our state machine.

use crate::storage::machine::Machine;
use crate::types::TypeConfig;

pub(crate) type Raft = openraft::Raft<TypeConfig, Machine>;
