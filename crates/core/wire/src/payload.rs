//! Encoding of log entries, with their format version.
//!
//! `consensus` encodes an entry once, where it proposes it, and decodes it on every node before it applies
//! it. An entry that a node cannot decode must stop the node: it must never be skipped.
//!
//! The number of a format is also a *feature level*. An operator raises the level of the cluster when every
//! member can read that format, and until then commands that need it are refused. The functions
//! `is_…_of_level_N` return whether a command uses something that format N has added; `format_of` asks them,
//! newest first.

use bytes::Bytes;
use domain::orders::command::{Authority, BotState, Cancel, OrderAction};
use domain::orders::{Fact, PositionSide, Report};
use domain::trading::account::OnDifference;
use domain::trading::command::TradingAction;
use domain::trading::flatten::ResidualKind;
use domain::trading::{BlockCause, Draft, LedgerEntry};
use domain::{
    AccessAction, Action, Command, Credential, Decision, FeatureLevel, IdempotencyKey, LogTime, Role,
    Safeguard, Stamp,
};
use prost::Message;

use crate::error::{decode_message, required_field};
use crate::unicode_names::has_unicode_name;
use crate::{DecodeError, level, log};

/// Newest entry format that this build reads. It equals its newest [`FeatureLevel`]. Each entry is written in
/// the oldest format that can represent it, so that nodes of the previous release can read all entries until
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
/// | 9 | `long_only = false`, `stop_required = false`, mass cancels of futures stops, gaps of venues, losses of the day, disowned orders, bots that are held back | 0.7.0 |
///
/// A released format never changes: new kinds of entries get the next number.
pub const FORMAT_VERSION: u32 = FeatureLevel::NEWEST.0;
const FORMAT_VERSION_MIN: u32 = 1;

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

/// Returns the oldest format that can represent every command of the entry.
fn entry_format(payload: &Payload) -> u32 {
    match payload {
        Payload::Batch { commands, .. } => {
            let versions =
                commands.iter().map(|command| format_of(&command.action).max(format_of_id(command)));
            versions.max().unwrap_or(FORMAT_VERSION_MIN)
        }
        Payload::Blank | Payload::Membership(_) => FORMAT_VERSION_MIN,
    }
}

/// Returns the oldest format that can represent the idempotency key of the command.
pub(crate) fn format_of_id(command: &Command) -> u32 {
    match command.once {
        Some(IdempotencyKey { fingerprint: Some(_), .. }) => 6,
        _ => FORMAT_VERSION_MIN,
    }
}

/// Returns whether an order command needs at least format 5: one of its new facts, a resolution by an
/// operator, or a cancel on the authority of the cluster itself.
fn is_order_of_level_5(action: &OrderAction) -> bool {
    match action {
        OrderAction::Report(report) => {
            matches!(report.fact, Fact::Withheld(_) | Fact::Forgotten | Fact::Listed(_))
        }
        OrderAction::Resolve { .. } | OrderAction::Cancel(Cancel { by: Authority::Cluster, .. }) => true,
        OrderAction::Submit(_)
        | OrderAction::SubmitOco(_)
        | OrderAction::Cancel(_)
        | OrderAction::Replace(_)
        | OrderAction::Amend(_)
        | OrderAction::StopStep(_)
        | OrderAction::StandIn(_)
        | OrderAction::Adopt { .. }
        | OrderAction::Close(_) => false,
    }
}

/// Returns whether an order command needs at least format 6: an OCO list, an amendment, an order that closes
/// a position, an order with options, or a report with fields of that format.
fn is_order_of_level_6(action: &OrderAction) -> bool {
    match action {
        OrderAction::SubmitOco(_) | OrderAction::Amend(_) | OrderAction::Close(_) => true,
        OrderAction::Report(report) => is_report_of_level_6(report),
        _ => action.submit().is_some_and(|submit| !submit.intent.options.is_empty()),
    }
}

/// Returns whether a report about an order needs at least format 6, which has added futures and the quote
/// amounts of fills.
fn is_report_of_level_6(report: &Report) -> bool {
    use Fact::{Amend, Ended, Forced, TriggerFailed, Triggered};
    let mut fills = report.trades().iter().map(|(_, fill)| fill);

    matches!(report.fact, Amend { .. } | Triggered | TriggerFailed(_) | Ended | Forced(_))
        || report.terms.as_ref().is_some_and(|terms| terms.position_side != PositionSide::Both)
        || fills.any(|fill| fill.quote_quantity.is_some() || fill.realized_profit.is_some())
}

/// Returns whether an order command is of a kind that format 7 has added, or sets one of its fields.
fn is_order_of_level_7(action: &OrderAction) -> bool {
    match action {
        OrderAction::StopStep(_) | OrderAction::Adopt { .. } => true,
        OrderAction::Report(report) => report.has_conditions() || report.client_id.is_some(),
        // An order can also write the state of its lease, or report on the files of its bot.
        _ => action.submit().is_some_and(|submit| {
            submit.state != BotState::default() || submit.intent.options.needs_level_7()
        }),
    }
}

/// Returns whether a trading command is of a kind that format 4 has added.
fn is_trading_of_level_4(action: &TradingAction) -> bool {
    use TradingAction::{RecordLedger, RecordPrice, TurnBreaker};
    matches!(action, TurnBreaker { .. } | RecordLedger { .. } | RecordPrice { .. })
}

/// Returns whether a trading command is of a kind that format 5 has added, or sets one of its settings.
fn is_trading_of_level_5(action: &TradingAction) -> bool {
    use TradingAction::{
        AcceptFinding, AdjustPosition, AdvanceMassCancel, Configure, KillAndCancel, RecordBalance, SetBlock,
    };
    match action {
        Configure { draft, .. } => is_draft_of_level_5(draft),
        _ => matches!(
            action,
            SetBlock { .. }
                | KillAndCancel { .. }
                | AdvanceMassCancel { .. }
                | AdjustPosition { .. }
                | RecordBalance { .. }
                | AcceptFinding { .. }
        ),
    }
}

/// Returns whether a desk configuration sets a setting that format 5 has added. An older node would ignore
/// it.
fn is_draft_of_level_5(draft: &Draft) -> bool {
    let Draft { accounts, strategies, .. } = draft;
    draft.all_limits().any(|limits| limits.daily_loss_max.is_some())
        || accounts.iter().any(|account| account.watch || account.on_difference != OnDifference::Warn)
        || strategies.iter().any(|strategy| strategy.cancel_after_lease_loss_ms.is_some())
}

/// Returns whether a trading command is of a kind that format 6 has added, or sets one of its fields. An
/// older node would ignore such a field, and so compute another state.
fn is_trading_of_level_6(action: &TradingAction) -> bool {
    match action {
        TradingAction::Configure { draft, .. } => {
            draft.all_limits().any(|limits| limits.limit_exits.or(limits.long_only).is_some())
                || draft.accounts.iter().any(|account| account.close_on_unknown || account.futures.is_some())
                || draft.strategies.iter().any(|strategy| strategy.keep_stops || strategy.standbys_min > 0)
        }
        TradingAction::KillAndCancel { keep_stops, flatten, .. } => *keep_stops || *flatten,
        // The causes are declared from the oldest to the newest, and `TooLate` is the first of format 6.
        TradingAction::SetBlock { block: Some(block), .. } => block.cause >= BlockCause::TooLate,
        TradingAction::AdjustPosition { adjustment, .. } => adjustment.position_side != PositionSide::Both,
        TradingAction::SetDay { .. }
        | TradingAction::EndFlatten { .. }
        | TradingAction::RecordFutures { .. } => true,
        _ => false,
    }
}

/// Returns whether a trading command is of a kind that format 9 has added, or sets one of its fields.
fn is_trading_of_level_9(action: &TradingAction) -> bool {
    match action {
        TradingAction::Configure { draft, .. } => draft.has_opt_outs(),
        TradingAction::KillAndCancel { all_stops, .. } => *all_stops,
        TradingAction::EngageDelayed(switch) => switch.all_stops,
        TradingAction::RecordGaps { .. } | TradingAction::RecordLoss { .. } => true,
        TradingAction::SetBlock { block: Some(block), .. } => block.cause >= BlockCause::Assets,
        _ => false,
    }
}

fn is_order_of_level_8(action: &OrderAction) -> bool {
    match action {
        OrderAction::Report(report) => report.created_ms.is_some() || report.fact == Fact::Activated,
        _ => matches!(action, OrderAction::StandIn(_)),
    }
}

fn is_trading_of_level_8(action: &TradingAction) -> bool {
    use TradingAction::{AdjustPosition, Configure, Journal, RecordReads, Resume, Suspend};
    match action {
        Configure { draft, .. } => draft.venues.iter().any(|venue| venue.kind.bridged_exchange().is_some()),
        Journal { .. } | AdjustPosition { key: Some(_), .. } | RecordReads { .. } => true,
        Suspend { .. } | Resume { .. } => true,
        _ => false,
    }
}

/// Returns whether a trading command is of a kind that format 7 has added, or sets one of its fields.
fn is_trading_of_level_7(action: &TradingAction) -> bool {
    match action {
        TradingAction::EndFlatten { residuals, .. } => {
            residuals.iter().any(|residual| residual.kind != ResidualKind::Final)
        }
        TradingAction::Configure { draft, .. } => draft
            .strategies
            .iter()
            .any(|strategy| strategy.protect_positions || strategy.stop_required.is_some()),
        TradingAction::EngageDelayed(_)
        | TradingAction::RecordPrices { .. }
        | TradingAction::CountRejection(_)
        | TradingAction::RecordLedger { entry: LedgerEntry::Renumber { .. }, .. }
        | TradingAction::AcknowledgeLostStop { .. } => true,
        _ => false,
    }
}

/// Returns whether a command on users has the role `backup` or the issuer of a token, which format 7 has
/// added.
fn is_access_of_level_7(action: &AccessAction) -> bool {
    match action {
        AccessAction::SetCredential { credential: Credential::Token { issuer, .. }, .. } => issuer.is_some(),
        _ => role_of(action) == Some(Role::Backup),
    }
}

/// Returns the role that a command gives a user.
fn role_of(action: &AccessAction) -> Option<Role> {
    match action {
        AccessAction::AddUser { rights, .. } => Some(rights.role),
        AccessAction::ChangeRights { change, .. } => change.role,
        _ => None,
    }
}

/// Returns the oldest format that can represent the action with all fields that are set in it.
pub(crate) fn format_of(action: &Action) -> u32 {
    // The arms go from the newest format to the oldest, so that the newest thing in an action decides.
    match action {
        // A build that cannot read the new level must stop at this entry, and not at a later one. The command
        // itself exists since format 4.
        Action::RaiseLevel { level, .. } => level.0.max(4),

        Action::Trading(trading) if is_trading_of_level_9(trading) => 9,
        Action::Bot(bot)
            if matches!(**bot, domain::BotAction::Disown { .. } | domain::BotAction::NoteHeldBack { .. }) =>
        {
            9
        }
        Action::RecordDecision { decision, .. }
            if **decision == Decision::AcceptAbsence(Safeguard::Alerts) =>
        {
            9
        }

        Action::Trading(trading) if is_trading_of_level_8(trading) => 8,
        Action::Order(order) if is_order_of_level_8(order) => 8,
        Action::Access(access) if role_of(access) == Some(Role::Client) => 8,
        Action::Election(_) => 8,

        Action::Order(order) if is_order_of_level_7(order) => 7,
        Action::Trading(trading) if is_trading_of_level_7(trading) => 7,
        Action::Access(access) if is_access_of_level_7(access) => 7,
        Action::RecordJob { job, .. } if !job.warning.is_empty() => 7,
        Action::Bot(_) | Action::RecordDecision { .. } => 7,

        Action::Release { is_failure: true, .. }
        | Action::MoveElement { .. }
        | Action::AcceptFewerVoters { .. }
        | Action::RecordDiskLow(_) => 6,
        Action::Order(order) if is_order_of_level_6(order) => 6,
        Action::Trading(trading) if is_trading_of_level_6(trading) => 6,

        // Transactions exist since format 2, and their actions can need a newer one.
        Action::Transaction { actions, .. } => actions.iter().map(format_of).fold(2, u32::max),

        _ if has_unicode_name(action) => 5,
        Action::RecordClock(_) | Action::RecordJob { .. } => 5,
        Action::Order(order) if is_order_of_level_5(order) => 5,
        Action::Trading(trading) if is_trading_of_level_5(trading) => 5,

        Action::Trading(trading) if is_trading_of_level_4(trading) => 4,
        Action::BeginEpoch { .. } | Action::Access(_) => 4,

        Action::Order(_) | Action::Trading(_) => 3,
        Action::Copy { .. }
        | Action::Alter { .. }
        | Action::Publish(_)
        | Action::LoadScript(_)
        | Action::FlushScripts => 2,
        _ => FORMAT_VERSION_MIN,
    }
}

/// Returns the first release of the program, such as `0.3.0`, that can read the entries after this one. It is
/// empty except on the entry that raises the level: an older build stops there, and names that release in its
/// error.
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
