//! Consensus: replicates commands with Raft and applies them to [`domain::State`].
//!
//! Other crates use [`Replica`]: [`Replica::propose`] writes, and [`Replica::read`] is a linearizable read.
//! Any node serves both. `RULES.md` of this crate lists the invariants and their tests.
//!
//! # The part of openraft
//!
//! openraft runs the protocol: elections with pre-vote, log replication, the commit index, the installation
//! of snapshots, changes of membership, and the transfer of leadership. This crate supplies its log and its
//! state machine (`storage`), and its network (`peer`).
//!
//! The version of openraft is pinned exactly. None of its types leaves this crate, and none of its layouts
//! reaches the disk or the wire. So nodes with different versions of it form one group.
//!
//! # Additions to Raft
//!
//! **A command runs once.** When a leader fails, a client cannot know whether its command was committed, and
//! a blind retry could place an order twice. So the node that receives a command gives it an id, and sends it
//! to each new leader until it has an outcome. The state machine deduplicates by that id. A command is
//! reported as not executed only if every attempt was certainly refused; otherwise the error is
//! [`ProposeError::Unknown`].
//!
//! **The log has a clock.** A lease must expire at the same entry on every node, whatever their wall clocks
//! show. So the leader gives each batch of commands a log time: the last log time before its term, plus a
//! monotonic stopwatch. Log time stands still while there is no leader, so a failover never shortens a lease.
//! An idle leader commits ticks, which advance it.
//!
//! **A read asks a majority.** Reads use the ReadIndex method, and many share one quorum round. There are no
//! lease reads, because a leader can freeze between its check of the time and its answer. The rounds have
//! their own requests: openraft can take a delayed acknowledgement for the answer to a newer request.
//!
//! **A failover need not wait for the election timeout.** A follower suspects the leader when its port
//! refuses connections, or after six silent heartbeats. If a majority agrees, one successor stands for
//! election at once. The election is Raft's own, so a false suspicion cannot harm safety. This crate also
//! times the heartbeats and switches the election timer, because openraft would take a pause of this process
//! for silence of its peers.
//!
//! **Slow followers get fewer messages.** A commit needs only a majority. A follower that the majority did
//! not need gets its entries a few milliseconds later and in larger batches, which saves messages and syncs.
//!
//! **Disks and state machines are checked.** Raft assumes that a node never forgets a vote or an entry, and
//! that all nodes compute the same state. Here a member that lost its data cannot rejoin under its id, and a
//! starting node asks the others whether its log was once longer. At *checkpoints* the nodes compare digests
//! of their states, and a node that differs from the majority goes out of service.
//!
//! # The path of a write
//!
//! 1. [`Replica`] gives the command an id.
//! 2. The *router* of this node sends it to the leader, and again when the leader changes.
//! 3. The leader's *sequencer* joins the queued commands into one entry with a timestamp, and proposes it.
//! 4. openraft replicates and commits the entry, and every node applies it.
//! 5. The outcome goes back the same way. The leader passes an authorised order to its controller first.
//!
//! # Modules in reading order
//!
//! | module | subject |
//! |---|---|
//! | [`environment`] | clocks, connections and tasks, which a simulation replaces |
//! | [`options`], [`limits`] | settings; limits and timeouts with their reasons |
//! | `types`, `shared` | openraft's types and our formats; the state that a node's tasks share |
//! | `replica`, `error`, `status` | the interface, and the start of all tasks |
//! | `write` | request ids, router, sequencer, backpressure |
//! | `read` | linearizable reads and quorum rounds |
//! | `storage`, `turn` | log, state machine, snapshots, state store, history files; when to write them |
//! | `peer` | gRPC between nodes, and the pacing of replication |
//! | `leader` | log time, heartbeats, ticks and checkpoints |
//! | `failover` | the failure detector, and the choice of a successor |
//! | `admin`, `first_users` | initialisation, members, hand-overs, upgrades, restores |
//! | `health` | checks of this node and the voters; faults that end its service |
//! | `offline` | changes to the data directory of a stopped node |
//! | `watch`, `journal` | notifications of applied entries and of their events |
//! | [`archive`] | writes and indexes the history, and finds closed orders in it |
//! | `standbys`, `samples` | data outside the log: waiting clients, figures for charts |
//! | `activity`, [`metrics`] | log lines, traces and counters |

mod activity;
mod admin;
pub mod archive;
pub mod environment;
mod error;
mod failover;
mod first_users;
mod health;
mod journal;
mod last_batch;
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
mod turn;
mod types;
mod watch;
mod write;

pub use activity::{AccountCounts, ActivityCounts, RefusalSeries, Refusals};
pub use admin::restoring::{Restoration, Restored};
pub use admin::upgrade::{Build, Upgrade};
pub use admin::{Beginning, Change};
pub use archive::{Archive, ArchiveError, AuditPage, AuditQuery, AuditRecord, ChainCheck};
pub use environment::Environment;
pub use error::{AdminError, Error, ProposeError, ReadError};
pub use first_users::{FirstUser, FirstUsers};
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
pub use write::local_halt::LocalHalt;
pub use write::request_id::ClientRequest;
