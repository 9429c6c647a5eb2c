//! The commands that set up, watch, maintain and repair a cluster, and those for its leases.
//!
//! * set up: [`node_check`], [`members`];
//! * watch: [`status`], [`check`], [`history`], [`report`], [`notify`], [`silence`], [`safeguard`];
//! * maintain: [`upgrade`], [`backup`], [`drill`], [`bench`](mod@bench);
//! * repair: [`recover`], [`stopped`];
//! * leases: [`lease`], [`election`].

pub mod backup;
pub mod bench;
pub mod check;
pub mod drill;
pub mod election;
pub mod founders;
pub mod history;
pub mod init;
pub mod lease;
pub mod members;
pub mod node_check;
pub mod notify;
pub mod recover;
pub mod report;
pub mod safeguard;
pub mod silence;
pub mod status;
pub mod stopped;
pub mod upgrade;
