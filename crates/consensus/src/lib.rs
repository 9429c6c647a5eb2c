//! Consensus: replicates commands with Raft and applies them to [`domain::State`].
//!
//! Other crates use [`Replica`], which wraps openraft. The version of openraft is pinned exactly. None of its types
//! leaves this crate, and none of its layouts reaches the disk or the wire.
//!
//! The path of a write: [`Replica`] gives the command an id. The router sends it to the leader, and again when the
//! leader changes. The leader's sequencer timestamps and batches it, openraft replicates it, and the state machine
//! applies it. The outcome goes back the same way.
//!
//! Modules in reading order: [`environment`] (clocks, connections, tasks), [`options`] and [`limits`], `replica` (the
//! interface), `watch` and `journal` (reports of applied entries), `write`, `read`, `storage`, [`archive`] (closed orders in
//! the history), `peer` (network), `leader` (log time and tenure), `failover`, `admin` (changes of the group), `health`,
//! `first_admins`, `standbys`, `samples` (figures for charts), `offline`, `activity` (log lines and traces).

mod activity;
mod admin;
pub mod archive;
pub mod environment;
mod error;
mod failover;
mod first_admins;
mod health;
mod journal;
mod leader;
pub mod limits;
pub mod metrics;
mod offline;
pub mod options;
mod peer;
mod read;
mod replica;
mod samples;
mod shared;
mod standbys;
mod status;
mod storage;
mod types;
mod watch;
mod write;

pub use activity::{AccountCounts, ActivityCounts};
pub use admin::Change;
pub use admin::restoring::{Restoration, Restored};
pub use admin::upgrade::{Build, Upgrade};
pub use archive::{Archive, ArchiveError, AuditPage, AuditQuery, AuditRecord, ChainCheck};
pub use environment::Environment;
pub use error::{AdminError, Error, ProposeError, ReadError};
pub use first_admins::FirstAdmins;
pub use health::memory::MemoryStatus;
pub use health::watchdog::abort_on_panic;
pub use health::withdrawal::Fault;
pub use journal::EventBatch;
pub use metrics::Metrics;
pub use offline::stopped::StoppedNode;
pub use options::{Options, Timeouts};
pub use peer::incoming::Incoming;
pub use read::reads::Reading;
pub use replica::Replica;
pub use replica::backup::{ArchivedEntry, BackupError};
pub use replica::peer_status::PeerStatus;
pub use replica::start::Start;
pub use samples::latency::Latencies;
pub use samples::{SampleRange, Samples};
pub use shared::{IncidentSource, StatusSource, SubscriberCounter, TradingCheck};
pub use standbys::Standbys;
pub use status::{Role, Status};
pub use storage::backup_point::BackupPoint;
pub use types::{Contact, Member};
pub use watch::{RoleWatch, Watch};
pub use write::authorized::{Authorized, ExchangeTime, Unanswered};
pub use write::request_id::ClientRequest;
pub use write::trading_stop::TradingStop;
