//! [`Command`]: an operation that [`State::apply`](crate::State::apply) executes. One entry of the log can
//! hold many commands.
//!
//! `apply` has no clock and no random numbers. Times and random values are therefore part of the command: the
//! node or the leader sets them before it proposes the command.
//!
//! The edges and the leader pass their commands to `Replica::propose`. A command that `apply` refuses changes
//! nothing, and its outcome contains the reason.

use crate::AccessAction;
use crate::Audit;
use crate::BotAction;
use crate::ExpireCondition;
use crate::Expiry;
use crate::SetCondition;
use crate::bot::StateWrite;
use std::sync::Arc;

use crate::elections::ElectionAction;
use crate::limits::VALUE_BYTES_MAX;
use crate::orders::command::OrderAction;
use crate::trading::command::TradingAction;
use crate::{
    AccountId, Alteration, Cause, ClockReading, Decision, Epoch, EpochShare, FeatureLevel, Fingerprint,
    Guard, Job, Key, LogTime, NodeId, Published, Script, Side, Tenure, Token,
};

/// Command with an optional idempotency key. With the key it runs once, however often it is in the log.
/// Without, it must be harmless to repeat, like ticks, checkpoints and digest reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    pub once: Option<IdempotencyKey>,
    pub action: Action,
}

impl Command {
    /// Creates a command that is harmless to repeat.
    pub fn harmless(action: Action) -> Self {
        Self { once: None, action }
    }
}

/// Idempotency key of a command, and the log time from which the command is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdempotencyKey {
    pub id: RequestId,
    /// Set by the node that received the command: its applied log time plus
    /// [`limits::VALID_MS`](crate::limits::VALID_MS).
    pub valid_until: LogTime,
    /// The request that a client sent under its id. `None` for the ids of nodes, and below
    /// feature level 6.
    pub fingerprint: Option<Fingerprint>,
}

/// Id of a command, chosen by a client or by a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestId {
    /// 16 bytes chosen by a client, which can retry with them for 30 s after its first attempt.
    Client([u8; 16]),
    /// Chosen by a node: a random number that it draws at each start, and a sequence number.
    Node { incarnation: u64, sequence: u64 },
}

/// Operation of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Only advances log time: everything that is due at the entry's timestamp expires.
    Tick,

    /// Writes one key.
    Set { key: Key, value: Arc<[u8]>, condition: SetCondition, expiry: Expiry, previous: bool },
    /// Writes several keys of one database; with `if_none_exist`, all or none. Removes their expiry, like
    /// `MSET`.
    SetMany { pairs: Vec<(Key, Arc<[u8]>)>, if_none_exist: bool },
    /// Removes keys; with `holder`, only those with that value.
    Remove { keys: Vec<Key>, holder: Option<Arc<[u8]>> },
    /// Removes one key and returns its value.
    Take { key: Key },
    /// Changes the expiry of a key if it exists, has the value `holder` (if given), and meets `condition`.
    Expire { key: Key, expiry: Expiry, condition: ExpireCondition, holder: Option<Arc<[u8]>> },
    /// Changes the expiry of a key and returns its value.
    Touch { key: Key, expiry: Expiry },
    /// Adds to a decimal integer and returns the sum. An absent key counts as 0.
    Increment { key: Key, by: i64 },
    /// Copies the value and expiry of `from` to `to`. With `moves`, removes `from`, which must exist. With
    /// `if_absent`, does nothing if `to` exists.
    Copy { from: Key, to: Key, if_absent: bool, moves: bool },
    /// Changes the elements of a hash, a list, a set or a sorted set.
    Alter { key: Key, alteration: Alteration },
    /// Moves the element at one end of a list to one end of another list, or of the same, and returns it.
    MoveElement { from: Key, from_side: Side, to: Key, to_side: Side },
    /// Removes all keys of one database, or of all databases.
    Flush { database: Option<u8>, audit: Box<Audit> },

    /// Acquires a free lease. In a *take-over* (`take_over`), a holder also acquires the lease that it has
    /// already, under a new token.
    Acquire { key: Key, holder: Arc<[u8]>, ttl_ms: u64, take_over: bool },
    /// Renews a lease that `holder` still has, under `token` if given. Uses the last TTL unless `ttl_ms` is
    /// given.
    Renew { key: Key, holder: Arc<[u8]>, token: Option<Token>, ttl_ms: Option<u64> },
    /// Releases a lease that `holder` still has, under `token` if given. `is_failure`: the holder's program
    /// has failed.
    Release { key: Key, holder: Arc<[u8]>, token: Option<Token>, is_failure: bool },

    /// Publishes a message to the subscribers of a channel on every node, in the order of the log. It is not
    /// stored.
    Publish(Published),

    /// Stores a script under its SHA-1. An existing script stays.
    LoadScript(Script),
    /// Removes all loaded scripts.
    FlushScripts,

    /// Runs actions in order as one command, if all guards hold; otherwise none of them. Each action takes
    /// its own serial, and a refused one does not undo the others. [`Action::is_allowed_in_transaction`]
    /// tells which actions are allowed.
    Transaction { guards: Vec<Guard>, actions: Vec<Action> },

    /// Submits, cancels or replaces an order, or reports its state.
    Order(Box<OrderAction>),
    /// Changes the trading configuration, its switches or its records.
    Trading(Box<TradingAction>),

    /// Writes the state of a lease, or concerns the take-over by its standby in another way.
    Bot(Box<BotAction>),

    /// Changes users, their rights and their access tokens.
    Access(Box<AccessAction>),

    /// Declares or removes an election.
    Election(Box<ElectionAction>),

    /// Records the members of a Raft membership entry. Each node creates this action itself when it applies
    /// that entry.
    Members { voters: Vec<NodeId>, learners: Vec<NodeId> },
    /// Reserves the id of a future member: the serial of this command.
    ReserveNode { audit: Box<Audit> },
    /// Records the tenure of a term: the leader is ready to act.
    RecordTenure(Box<Tenure>),
    /// Accepts that the cluster has fewer voters than it needs to tolerate a failure.
    AcceptFewerVoters { audit: Box<Audit> },
    /// Records whether no majority of the voters has disk space, so that new orders are refused before they
    /// reach the log.
    RecordDiskLow(bool),
    /// Records the leader's wall clock, by which outages are dated.
    RecordClock(Box<ClockReading>),
    /// Records a finished backup or drill.
    RecordJob { job: Box<Job>, audit: Option<Box<Audit>> },
    /// Accepts the absence of a safeguard, or begins or ends a silence of notifications.
    RecordDecision { decision: Box<Decision>, audit: Box<Audit> },
    /// Makes every node compute its digest at this entry.
    Checkpoint,
    /// Reports a node's digest at a checkpoint.
    ReportDigest { node: NodeId, checkpoint: u64, digest: u128 },
    /// Adds a record to the audit history and does nothing else.
    Audit(Box<Audit>),
    /// Raises the feature level of the group. A level that the group already has changes nothing.
    RaiseLevel { level: FeatureLevel, audit: Box<Audit> },
    /// Begins an epoch after the present one and after `after`: new tokens are greater than all earlier ones.
    /// Existing leases stay blocked, without a holder, for their whole TTL, because their last holder may be
    /// unknown.
    BeginEpoch { after: Epoch, share: EpochShare, audit: Box<Audit> },
}

impl Action {
    /// Converts wall-clock expiries to TTLs, by the leader's wall clock, and dates a reading of that clock.
    pub fn resolve_wall_clock(&mut self, wall_ms: i64) {
        match self {
            Self::Transaction { actions, .. } => {
                actions.iter_mut().for_each(|action| action.resolve_wall_clock(wall_ms));
            }
            Self::Order(action) => action.resolve_wall_clock(wall_ms),
            Self::RecordClock(reading) => reading.wall_ms = wall_ms,
            _ => {}
        }

        if let Self::Set { expiry, .. } | Self::Expire { expiry, .. } | Self::Touch { expiry, .. } = self
            && let Expiry::AtWallMs(at_ms) = *expiry
        {
            *expiry = Expiry::InMs(at_ms.saturating_sub(wall_ms));
        }
    }

    /// Sets the time that the sender of an order signs: that of the exchange if the cluster sends the order
    /// and `exchange_ms` knows it, and else `majority_ms`. A new configuration gets `majority_ms` too,
    /// because the trading day depends on its time. `majority_ms` is the wall time of a majority of the
    /// nodes.
    pub fn resolve_signing_clock(
        &mut self,
        majority_ms: i64,
        exchange_ms: &dyn Fn(&AccountId) -> Option<i64>,
    ) {
        match self {
            Self::Transaction { actions, .. } => {
                actions.iter_mut().for_each(|action| action.resolve_signing_clock(majority_ms, exchange_ms));
            }
            Self::Order(action) => action.resolve_signing_clock(majority_ms, exchange_ms),
            Self::Trading(action) => {
                if let TradingAction::Configure { audit, .. } = &mut **action {
                    audit.wall_ms = majority_ms;
                }
            }
            _ => {}
        }
    }

    /// Whether the action is allowed in a transaction: actions on keys, scripts and orders, and messages.
    pub fn is_allowed_in_transaction(&self) -> bool {
        match self {
            Self::Set { .. }
            | Self::SetMany { .. }
            | Self::Remove { .. }
            | Self::Take { .. }
            | Self::Expire { .. }
            | Self::Touch { .. }
            | Self::Increment { .. }
            | Self::Copy { .. }
            | Self::Alter { .. }
            | Self::MoveElement { .. }
            | Self::Flush { .. }
            | Self::Acquire { .. }
            | Self::Renew { .. }
            | Self::Release { .. }
            | Self::Publish(_)
            | Self::LoadScript(_)
            | Self::FlushScripts
            | Self::Order(_) => true,
            Self::Transaction { .. }
            | Self::Trading(_)
            | Self::Bot(_)
            | Self::Access(_)
            | Self::Election(_)
            | Self::Tick
            | Self::Members { .. }
            | Self::ReserveNode { .. }
            | Self::RecordTenure(_)
            | Self::RecordClock(_)
            | Self::RecordDiskLow(_)
            | Self::Checkpoint
            | Self::ReportDigest { .. }
            | Self::Audit(_)
            | Self::RaiseLevel { .. }
            | Self::RecordJob { .. }
            | Self::RecordDecision { .. }
            | Self::AcceptFewerVoters { .. }
            | Self::BeginEpoch { .. } => false,
        }
    }

    /// Whether the action stops or restricts trading. Such actions must never be delayed.
    pub fn stops_trading(&self) -> bool {
        matches!(self, Self::Trading(trading) if trading.stops())
    }

    /// Returns the keys that the action can create.
    pub fn created_keys(&self) -> impl Iterator<Item = &Key> {
        // An action has one key or a list. The pair gives all arms one type, without an allocation.
        let (one, many) = match self {
            Self::Set { key, .. }
            | Self::Increment { key, .. }
            | Self::Copy { to: key, .. }
            | Self::MoveElement { to: key, .. }
            | Self::Acquire { key, .. } => (Some(key), &[][..]),
            Self::Alter { key, alteration } if alteration.can_create_key() => (Some(key), &[][..]),
            Self::SetMany { pairs, .. } => (None, &pairs[..]),
            _ => (None, &[][..]),
        };
        one.into_iter().chain(many.iter().map(|(key, _)| key))
    }

    /// Returns the keys to which the action can write a string, with the length of each string.
    pub(crate) fn values(&self) -> impl Iterator<Item = (&Key, usize)> {
        let (one, pairs) = match self {
            Self::Set { key, value, .. } | Self::Acquire { key, holder: value, .. } => {
                (Some((key, value.len())), &[][..])
            }
            // Length of the longest integer.
            Self::Increment { key, .. } => (Some((key, 20)), &[][..]),
            Self::SetMany { pairs, .. } => (None, &pairs[..]),
            _ => (None, &[][..]),
        };
        one.into_iter().chain(pairs.iter().map(|(key, value)| (key, value.len())))
    }

    /// Returns the maximum size of the values in the answer.
    pub fn answer_bytes_max(&self) -> usize {
        match self {
            Self::Set { previous: true, .. }
            | Self::Take { .. }
            | Self::Touch { .. }
            | Self::MoveElement { .. } => VALUE_BYTES_MAX,
            // A pop is among these, and returns the elements that it removes.
            Self::Alter { alteration, .. } if alteration.only_shrinks() => VALUE_BYTES_MAX,
            Self::Transaction { actions, .. } => actions.iter().map(Self::answer_bytes_max).sum(),
            _ => 0,
        }
    }

    /// Returns the key whose value or holder the answer can contain.
    pub(crate) fn returned_key(&self) -> Option<&Key> {
        match self {
            Self::Set { key, previous: true, .. }
            | Self::Take { key }
            | Self::Touch { key, .. }
            | Self::Acquire { key, .. }
            | Self::Renew { key, .. }
            | Self::Release { key, .. } => Some(key),
            _ => None,
        }
    }

    /// Returns the keys that the action can change, except those of [`Action::Flush`], which names none.
    pub fn changed_keys(&self) -> impl Iterator<Item = &Key> {
        // An action has up to two single keys, or one of two kinds of list. The tuple gives all arms one
        // type, without an allocation.
        let (named, pairs, keys) = match self {
            Self::Copy { from, to, .. } | Self::MoveElement { from, to, .. } => {
                ([Some(from), Some(to)], &[][..], &[][..])
            }
            Self::Set { key, .. }
            | Self::Take { key }
            | Self::Expire { key, .. }
            | Self::Touch { key, .. }
            | Self::Increment { key, .. }
            | Self::Alter { key, .. }
            | Self::Acquire { key, .. }
            | Self::Renew { key, .. }
            | Self::Release { key, .. } => ([Some(key), None], &[][..], &[][..]),
            Self::SetMany { pairs, .. } => ([None, None], &pairs[..], &[][..]),
            Self::Remove { keys, .. } => ([None, None], &[][..], &keys[..]),
            _ => ([None, None], &[][..], &[][..]),
        };
        named.into_iter().flatten().chain(pairs.iter().map(|(key, _)| key)).chain(keys)
    }

    /// Whether the action is more than the cluster's own routine: ticks, readings of the clock, checkpoints
    /// and digest reports.
    pub fn is_activity(&self) -> bool {
        !matches!(self, Self::Tick | Self::RecordClock(_) | Self::Checkpoint | Self::ReportDigest { .. })
    }

    /// Whether a single action needs no additional disk space, whatever the state is.
    pub fn frees_space(&self) -> bool {
        match self {
            Self::Alter { alteration, .. } => return alteration.only_shrinks(),
            Self::Order(action) => return action.frees_space(),
            Self::Trading(action) => return action.frees_space(),
            Self::Bot(action) => return action.frees_space(),
            Self::Access(action) => return action.frees_space(),
            _ => {}
        }
        matches!(
            self,
            Self::Tick
                | Self::Remove { .. }
                | Self::Take { .. }
                | Self::Release { .. }
                | Self::Flush { .. }
                | Self::FlushScripts
                // The scripts have a limit of their own, and a lock is renewed and released with one.
                | Self::LoadScript(_)
                // Refusing renewals would cost holders their leases and save nothing: the next snapshot frees
                // the space.
                | Self::Renew { .. }
                | Self::Expire { .. }
                | Self::Touch { .. }
                | Self::Members { .. }
                | Self::RecordTenure(_)
                | Self::RecordClock(_)
                | Self::RecordDiskLow(_)
                | Self::Checkpoint
                | Self::ReportDigest { .. }
        )
    }

    /// Returns the write if the action changes the state of a lease.
    pub fn state_write(&self) -> Option<&StateWrite> {
        let Self::Bot(action) = self else { return None };
        let BotAction::WriteState(write) = &**action else { return None };
        Some(write)
    }
}

impl Tenure {
    /// Returns the command that records this tenure.
    pub fn into_command(self) -> Command {
        Command::harmless(Action::RecordTenure(Box::new(self)))
    }
}

impl Cause {
    pub const ALL: [Self; 5] = [Self::Start, Self::Crash, Self::Timeout, Self::Transfer, Self::Drain];
}

impl Action {
    /// Returns the size of the parts with variable length: keys, values and texts.
    /// The constants stand for the framing of each key of a list, and of each action of a transaction.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Set { key, value, condition, .. } => {
                let operand = match condition {
                    SetCondition::IfEqual(value) | SetCondition::IfNotEqual(value) => value.len(),
                    SetCondition::Always | SetCondition::IfAbsent | SetCondition::IfPresent => 0,
                };
                key.name.len() + value.len() + operand
            }
            Self::SetMany { pairs, .. } => {
                pairs.iter().map(|(key, value)| 16 + key.name.len() + value.len()).sum()
            }
            Self::Remove { keys, holder } => {
                keys.iter().map(|key| 16 + key.name.len()).sum::<usize>()
                    + holder.as_ref().map_or(0, |holder| holder.len())
            }
            Self::Expire { key, holder, .. } => {
                key.name.len() + holder.as_ref().map_or(0, |holder| holder.len())
            }
            Self::Take { key } | Self::Touch { key, .. } | Self::Increment { key, .. } => key.name.len(),
            Self::Copy { from, to, .. } | Self::MoveElement { from, to, .. } => {
                from.name.len() + to.name.len()
            }
            Self::Alter { key, alteration } => key.name.len() + alteration.bytes(),
            Self::Acquire { key, holder, .. }
            | Self::Renew { key, holder, .. }
            | Self::Release { key, holder, .. } => key.name.len() + holder.len(),
            Self::Publish(Published { channel, message, .. }) => channel.len() + message.len(),
            Self::LoadScript(script) => script.source().len(),
            Self::Transaction { guards, actions } => {
                guards.iter().map(Guard::bytes).sum::<usize>()
                    + actions.iter().map(|action| 64 + action.bytes()).sum::<usize>()
            }
            Self::Flush { audit, .. }
            | Self::ReserveNode { audit }
            | Self::AcceptFewerVoters { audit }
            | Self::Audit(audit)
            | Self::RaiseLevel { audit, .. }
            | Self::BeginEpoch { audit, .. } => audit.bytes(),
            Self::RecordJob { job, audit } => {
                job.summary.len() + job.warning.len() + audit.as_ref().map_or(0, |audit| audit.bytes())
            }
            Self::RecordDecision { decision, audit } => decision.bytes() + audit.bytes(),
            Self::Order(action) => action.bytes(),
            Self::Trading(action) => action.bytes(),
            Self::Bot(action) => action.bytes(),
            Self::Access(action) => action.bytes(),
            Self::Election(action) => action.bytes(),
            Self::Tick
            | Self::FlushScripts
            | Self::Members { .. }
            | Self::RecordTenure(_)
            | Self::RecordClock(_)
            | Self::RecordDiskLow(_)
            | Self::Checkpoint
            | Self::ReportDigest { .. } => 0,
        }
    }
}
