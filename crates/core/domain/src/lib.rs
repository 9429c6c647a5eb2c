//! The replicated state machine: keys, leases, orders, trading limits and the audit history.
//!
//! [`State::apply`] is the only function that changes the state. Every node applies the same log with it and
//! must reach the same state. It is therefore pure, synchronous and total: it reads no clock, draws no random
//! numbers, iterates no hash map and never panics on input. It uses floating point only to add and compare
//! the scores of sorted sets, which gives the same result on every processor. A refusal is an [`Outcome`]
//! like any other.
//!
//! Modules, in reading order:
//! * Commands: [`time`] (log time), [`token`] (serials, epochs, fencing tokens), [`command`], [`outcome`].
//! * State: [`state`] (`apply`), [`deduplication`] (a command sent twice runs once), [`transaction`]
//!   (guards), [`scratch`] (dry runs), [`membership`], [`tenures`] (history of leaders), `slab`
//!   (copy-on-write).
//! * Keys: [`keyspace`], with [`key`] and [`lease`]; [`elections`] (declared leases and their holders);
//!   [`scripts`] (loaded Redis scripts).
//! * Trading: [`names`] and [`decimal`] are the vocabulary, [`orders`] and [`trading`] the records, and
//!   [`desk`] has the rules that join them. [`lease_state`] and [`bot`] serve a standby that takes over.
//! * Operation: [`access`] (users and their rights), [`reliability`] (outages, backups, drills), and
//!   [`monitoring`], which keeps those records.
//! * Output: [`events`] (for subscribers), [`history`] (audit trail), [`image`] (snapshots), [`changes`]
//!   (incremental copies), [`activity`] (for log lines).
//! * Consistency: [`digest`], [`checkpoint`] (comparison of the nodes), [`level`] (features that need all
//!   nodes upgraded).

pub mod access;
pub mod activity;
pub mod audit;
mod audit_trail;
pub mod bot;
mod change_tracker;
pub mod changes;
pub mod checkpoint;
mod clock;
pub mod command;
pub mod decimal;
pub mod deduplication;
pub mod desk;
pub mod digest;
pub mod elections;
pub mod events;
mod fingerprint;
pub mod history;
pub mod image;
pub mod key;
pub mod keyspace;
pub mod lease;
pub mod lease_state;
pub mod level;
pub mod limits;
pub mod membership;
pub mod monitoring;
pub mod names;
pub mod orders;
pub mod outcome;
pub mod refusal;
pub mod reliability;
pub mod scratch;
pub mod scripts;
mod slab;
pub mod state;
pub mod tenures;
pub mod time;
pub mod token;
pub mod trading;
pub mod transaction;
mod words;

pub use access::{
    Access, AccessAction, AccessAnswer, AccessToken, Accounts, Credential, Denial, LeasePrefix, PasswordHash,
    Permission, Rights, RightsChange, Role, TokenHash, User,
};
pub use activity::Activity;
pub use audit::Audit;
pub use bot::{BotAction, StateWrite};
pub use change_tracker::Extent;
pub use changes::{Changes, RowCounts, TakenChanges};
pub use checkpoint::{Checkpoint, Integrity};
pub use command::{Action, Command, IdempotencyKey, RequestId};
pub use decimal::Decimal;
pub use digest::Digest;
pub use elections::Elections;
pub use events::{Classes, Event, Interest, KeyEvent, Published};
pub use fingerprint::Fingerprint;
pub use history::{HistoryEvent, HistoryRecord, SealedHistory};
pub use image::{Image, StateSnapshot};
pub use key::Key;
pub use keyspace::alteration::Alteration;
pub use keyspace::hash::{Hash, HashChange};
pub use keyspace::holders::HolderChange;
pub use keyspace::list::{List, ListChange, Side};
pub use keyspace::options::{ExpireCondition, Expiry, SetCondition};
pub use keyspace::reserved::ReservedKeys;
pub use keyspace::scan::{SCAN_POSITION_MAX, scan_position};
pub use keyspace::score::{Score, Scored};
pub use keyspace::set::{Set, SetChange};
pub use keyspace::sorted_set::{ScoreBound, ScoreCondition, ScoreRange, SortedSet, SortedSetChange};
pub use keyspace::summed::Summed;
pub use keyspace::value::{Kind, Value};
pub use keyspace::{Entry, KeyCounts};
pub use lease::Lease;
pub use lease_state::{StateChange, StateKey, StateValue};
pub use level::FeatureLevel;
pub use membership::Members;
pub use names::{
    AccountId, AccountNumber, AlgorithmId, Asset, ExternalClientId, IncomeId, InvalidName, LeaseName,
    ListName, OrderKey, StrategyId, Symbol, TradeCursor, TradeId, TraderId, UserName, VenueId, VenueKind,
    VenueOrderId,
};
pub use outcome::{Answer, Made, Outcome};
pub use refusal::Refusal;
pub use reliability::Reliability;
pub use reliability::decisions::{Decision, Safeguard, SilenceScope};
pub use reliability::jobs::{Job, JobKind, Jobs};
pub use reliability::uptime::{ClockReading, Outage, OutageCause, Uptime};
pub use scratch::Scratch;
pub use scripts::{Script, Scripts, Sha1};
pub use state::{Room, Shortage, State};
pub use tenures::{Cause, Tenure};
pub use time::{LogTime, Position, Stamp, TermClock, WallClockOffset};
pub use token::{Epoch, EpochShare, NodeId, Serial, Token};
pub use transaction::{Guard, Traces};
