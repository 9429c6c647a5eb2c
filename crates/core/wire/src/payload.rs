//! Encoding of log entries, with their format version.
//!
//! `consensus` encodes an entry once, where it proposes it, and decodes it on every node before it applies
//! it. An entry that a node cannot decode must stop the node: it must never be skipped.
//!
//! The number of a format is also a *feature level*. An operator raises the level of the cluster when every
//! member can read that format, and until then commands that need it are refused.

use bytes::Bytes;
use domain::orders::command::OrderAction;
use domain::trading::BlockCause;
use domain::trading::command::TradingAction;
use domain::{Action, BotAction, Command, Decision, FeatureLevel, LogTime, Safeguard, Stamp};
use prost::Message;

use crate::error::{decode_message, required_field};
use crate::{DecodeError, level, log};

/// Newest entry format that this build reads. It equals its newest [`FeatureLevel`]. An entry has it only if
/// the format before cannot represent it, so that nodes of the previous release can read all entries until
/// the level is raised.
///
/// | format | new kinds of entries | first version |
/// |---|---|---|
/// | 1 | keys, leases, members, audit records | |
/// | 2 | transactions, copies of keys, element changes, Pub/Sub messages, scripts | |
/// | 3 | orders, desk configuration, trading controls | 0.1.0 |
/// | 4 | feature levels, automatic circuit breakers, account ledgers, market prices, token epochs, users | 0.2.0 |
/// | 5 | resolved orders, closed symbols and accounts, symbols and assets beyond ASCII, balances, adjustments, mass cancels, wall clocks, backups and drills | 0.3.0 |
/// | 6 | `limit_exits`, `long_only`, `keep_stops`, releases after a failure, setting the day, options of orders, OCO lists, quote amounts of fills, fingerprints of requests, futures accounts, amendments, closing orders | 0.4.0 |
/// | 7 | `protect_positions`, `stop_required`, delayed kill switches, readings of prices, counted rejections, conditions of reported orders, acknowledged lost stops, the state of leases, hand-overs, `price_protect`, expiries of orders, replaced account numbers, adoptions, client order ids of external orders, the role `backup`, issuers of access tokens | 0.5.0 |
/// | 8 | comparisons, verifications and corrections of the journal, runs, assignments, idempotency keys of adjustments, stand-in stops, suspensions, elections, the role `client`, venues of the kind `ccxt`, reads of direct accounts | 0.6.0 |
/// | 9 | `long_only = false`, `stop_required = false`, mass cancels of futures stops, gaps of venues, losses of the day, disowned orders, bots that are held back, `safety_stop_bps`, the leader's decisions about stops | 0.7.0 |
///
/// A released format never changes: new kinds of entries get the next number.
pub const FORMAT_VERSION: u32 = FeatureLevel::NEWEST.0;
const FORMAT_VERSION_MIN: u32 = 1;
const FORMAT_BEFORE: u32 = FeatureLevel::OLDEST_SERVED.0;

/// Payload of a log entry.
#[derive(Clone, Debug, PartialEq)]
pub enum Payload {
    /// First entry of a leader's term, without content.
    Blank,
    /// Commands that are applied in their order at one log time.
    Batch { stamp: Stamp, commands: Vec<Command> },
    /// Members of the group.
    Membership(log::Membership),
}

/// Encodes a log entry.
///
/// # Panics
///
/// If a command is [`domain::Action::Members`], which is encoded as a membership payload.
pub fn encode_payload(payload: &Payload) -> Bytes {
    use log::entry;
    let version = entry_format(payload);
    let needs = needs(payload).into();

    let payload = match payload {
        Payload::Blank => entry::Payload::Blank(log::Blank {}),
        Payload::Batch { stamp, commands } => entry::Payload::Batch(log::Batch {
            stamp: Some(log::Stamp { term: stamp.term, time_ns: stamp.time.as_ns() }),
            commands: commands.iter().map(Into::into).collect(),
        }),
        Payload::Membership(membership) => entry::Payload::Membership(membership.clone()),
    };
    log::Entry { version, payload: Some(payload), needs }.encode_to_vec().into()
}

/// Returns the format of an entry, which is the newest among those of its commands.
fn entry_format(payload: &Payload) -> u32 {
    let Payload::Batch { commands, .. } = payload else { return FORMAT_VERSION_MIN };
    commands.iter().map(format_of_command).max().unwrap_or(FORMAT_VERSION_MIN)
}

pub(crate) fn format_of_command(command: &Command) -> u32 {
    let has_fingerprint = command.once.is_some_and(|once| once.fingerprint.is_some());
    format_of(&command.action).max(if has_fingerprint { FORMAT_BEFORE } else { FORMAT_VERSION_MIN })
}

/// Returns whether a trading command is of a kind that format 9 has added, or sets one of its fields.
fn is_trading_of_level_9(action: &TradingAction) -> bool {
    match action {
        TradingAction::Configure { draft, .. } => draft.needs_level_9(),
        TradingAction::KillAndCancel { all_stops, .. } => *all_stops,
        TradingAction::EngageDelayed(switch) => switch.all_stops,
        TradingAction::RecordGaps { .. } | TradingAction::RecordLoss { .. } => true,
        TradingAction::SetBlock { block: Some(block), .. } => block.cause >= BlockCause::Assets,
        _ => false,
    }
}

/// Returns the format in which an action is written. Those that a cluster takes at every level have one that
/// every release reads, so that an operator can still go back.
pub(crate) fn format_of(action: &Action) -> u32 {
    match action {
        // A build that cannot read the new level must stop at this entry, and not at a later one.
        Action::RaiseLevel { level, .. } => level.0,

        Action::Tick
        | Action::Members { .. }
        | Action::ReserveNode { .. }
        | Action::RecordTenure(_)
        | Action::Checkpoint
        | Action::ReportDigest { .. }
        | Action::Audit(_) => FORMAT_VERSION_MIN,
        Action::Trading(trading) if matches!(**trading, TradingAction::SetKillSwitch { .. }) => {
            FeatureLevel::UNRECORDED.0
        }

        Action::Trading(trading) if is_trading_of_level_9(trading) => 9,
        Action::Bot(bot) if matches!(**bot, BotAction::Disown { .. } | BotAction::NoteHeldBack { .. }) => 9,
        Action::Order(order) if matches!(&**order, OrderAction::StandIn(it) if it.decision.is_some()) => 9,
        Action::RecordDecision { decision, .. }
            if **decision == Decision::AcceptAbsence(Safeguard::Alerts) =>
        {
            9
        }

        Action::Transaction { actions, .. } => actions.iter().map(format_of).fold(FORMAT_BEFORE, u32::max),
        _ => FORMAT_BEFORE,
    }
}

/// Returns the first release of the program that can read the entries after this one. It is empty except on
/// the entry that raises the level: an older build stops there, and names that release in its error.
fn needs(payload: &Payload) -> String {
    let Payload::Batch { commands, .. } = payload else { return String::new() };
    let raised = commands.iter().filter_map(|command| match command.action {
        Action::RaiseLevel { level, .. } => Some(level),
        _ => None,
    });
    raised.max().map(level::needs).unwrap_or_default()
}

/// Decodes a log entry. On any error the caller must stop before it applies the entry: a node that skipped an
/// entry would differ from the others.
pub fn decode_payload(bytes: &[u8]) -> Result<Payload, DecodeError> {
    use log::entry;
    let log::Entry { version, payload, needs } = decode_message("Entry", bytes)?;

    // The version comes first: a newer entry can have a command that would otherwise be reported as damaged.
    match version {
        FORMAT_VERSION_MIN..=FORMAT_VERSION => {}
        0 => return Err(DecodeError::new("Entry.version", "missing")),
        found => return Err(DecodeError::NewerFormat { found, needs: needs.into() }),
    }

    Ok(match required_field("Entry.payload", payload)? {
        entry::Payload::Blank(log::Blank {}) => Payload::Blank,
        entry::Payload::Batch(log::Batch { stamp, commands }) => {
            let log::Stamp { term, time_ns } = required_field("Batch.stamp", stamp)?;
            Payload::Batch {
                stamp: Stamp { term, time: LogTime::from_ns(time_ns) },
                commands: commands.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
            }
        }
        entry::Payload::Membership(membership) => Payload::Membership(membership),
    })
}

/// Kind of a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PayloadKind {
    Blank,
    Batch,
    Membership,
}

/// Returns the kind of an entry from its first bytes, because the log is read more often to be copied than to
/// be applied. Relies on the field order of [`encode_payload`]: the version first, then the payload.
pub fn payload_kind(entry: &[u8]) -> Result<PayloadKind, DecodeError> {
    use prost::encoding::{WireType, decode_key, decode_varint};
    let unreadable = |source| DecodeError::Unreadable { what: "Entry", source };

    // Field 1 of the message `Entry` is the version. Protobuf leaves out a field that is 0.
    let mut bytes = entry;
    let version = match decode_key(&mut bytes).map_err(unreadable)? {
        (1, WireType::Varint) => decode_varint(&mut bytes).map_err(unreadable)?,
        _ => 0,
    };

    match u32::try_from(version).unwrap_or(u32::MAX) {
        FORMAT_VERSION_MIN..=FORMAT_VERSION => {}
        0 => return Err(DecodeError::new("Entry.version", "missing")),
        found => {
            // `needs` comes after the payload, so only this case decodes the whole entry.
            let whole = decode_message::<log::Entry>("Entry", entry);
            let needs = whole.map(|entry| entry.needs).unwrap_or_default();
            return Err(DecodeError::NewerFormat { found, needs: needs.into() });
        }
    }

    // The number of the next field is the kind of the payload.
    match decode_key(&mut bytes).map_err(unreadable)? {
        (2, WireType::LengthDelimited) => Ok(PayloadKind::Blank),
        (3, WireType::LengthDelimited) => Ok(PayloadKind::Batch),
        (4, WireType::LengthDelimited) => Ok(PayloadKind::Membership),
        (field, _) => Err(DecodeError::new("Entry.payload", format!("field {field} is not a payload"))),
    }
}
