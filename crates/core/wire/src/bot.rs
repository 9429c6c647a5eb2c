//! Conversions of the state of leases, and of the commands that let a standby take over.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.
//!
//! The *state of a lease* is a set of named values that outlive its grants, so that a standby continues where
//! its predecessor has ended.

use domain::orders::command::{BotState, StateFiles};
use domain::{Action, BotAction, LogTime, Serial, StateChange, StateKey, StateValue, StateWrite};
use lean_string::ToLeanString;

use crate::bot_gaps::{progress_message, progress_of};
use crate::error::enum_of;
use crate::key::{bytes_of, token_of, value_of};
use crate::log::command::Action as Kind;
use crate::log::write_state::Guard;
use crate::order::{lease_name_of, order_of};
use crate::record::audit_of;
use crate::sorted_rows::ascending_map;
use crate::{DecodeError, log};

/// Encodes a command on the state of a lease, or on its bot.
pub(crate) fn message(action: &BotAction) -> Kind {
    match action {
        BotAction::WriteState(StateWrite { lease, token, guard, clear, change, claimed }) => {
            Kind::WriteState(log::WriteState {
                lease: lease.to_lean_string(),
                token: token.as_u64(),
                guard: guard
                    .as_ref()
                    .map(|(key, revision)| Guard { key: key.to_lean_string(), revision: revision.0 }),
                clear: clear.as_deref().map(Into::into),
                change: entries(change),
                claimed: claimed.iter().map(|order| order.0.0).collect(),
            })
        }
        BotAction::HandOver { lease, token, audit } => Kind::HandOver(log::HandOver {
            lease: lease.to_lean_string(),
            token: token.as_u64(),
            audit: Some((&**audit).into()),
        }),
        BotAction::Acknowledge { order, audit } => {
            Kind::AcknowledgeOrder(log::AcknowledgeOrder { order: order.0.0, audit: Some((&**audit).into()) })
        }
        BotAction::Disown { lease, token, order } => Kind::DisownOrder(log::DisownOrder {
            lease: lease.to_lean_string(),
            token: token.as_u64(),
            order: order.0.0,
        }),
        BotAction::NoteHeldBack { lease, token } => {
            Kind::NoteHeldBack(log::NoteHeldBack { lease: lease.to_lean_string(), token: token.as_u64() })
        }
        BotAction::NoteProgress { lease, token, progress } => Kind::NoteProgress(log::NoteProgress {
            lease: lease.to_lean_string(),
            token: token.as_u64(),
            ..progress_message(*progress)
        }),
    }
}

/// Decodes a write to the state of a lease. `guard` is a key with the revision that its value must have,
/// `clear` deletes all values first, and `claimed` are orders that the bot's files now contain or that its
/// successor has been shown.
pub(crate) fn write_of(message: log::WriteState) -> Result<Action, DecodeError> {
    let log::WriteState { lease, token, guard, clear, change, claimed } = message;
    let write = StateWrite {
        lease: lease_name_of("WriteState.lease", &lease)?,
        token: token_of("WriteState.token", token)?,
        guard: guard.map(|Guard { key, revision }| (key.as_str().into(), Serial(revision))),
        clear: clear.map(|audit| audit_of("WriteState.clear", Some(audit))).transpose()?,
        change: change_of(change)?,
        claimed: claimed.into_iter().map(order_of).collect(),
    };
    Ok(Action::Bot(Box::new(BotAction::WriteState(write))))
}

pub(crate) fn hand_over_of(
    log::HandOver { lease, token, audit }: log::HandOver,
) -> Result<Action, DecodeError> {
    Ok(Action::Bot(Box::new(BotAction::HandOver {
        lease: lease_name_of("HandOver.lease", &lease)?,
        token: token_of("HandOver.token", token)?,
        audit: audit_of("HandOver.audit", audit)?,
    })))
}

pub(crate) fn disowning_of(message: &log::DisownOrder) -> Result<Action, DecodeError> {
    Ok(Action::Bot(Box::new(BotAction::Disown {
        lease: lease_name_of("DisownOrder.lease", &message.lease)?,
        token: token_of("DisownOrder.token", message.token)?,
        order: order_of(message.order),
    })))
}

pub(crate) fn holding_back_of(message: &log::NoteHeldBack) -> Result<Action, DecodeError> {
    Ok(Action::Bot(Box::new(BotAction::NoteHeldBack {
        lease: lease_name_of("NoteHeldBack.lease", &message.lease)?,
        token: token_of("NoteHeldBack.token", message.token)?,
    })))
}

pub(crate) fn acknowledgement_of(message: log::AcknowledgeOrder) -> Result<Action, DecodeError> {
    let log::AcknowledgeOrder { order, audit } = message;
    let audit = audit_of("AcknowledgeOrder.audit", audit)?;
    Ok(Action::Bot(Box::new(BotAction::Acknowledge { order: order_of(order), audit })))
}

pub(crate) fn progress_note_of(message: &log::NoteProgress) -> Result<Action, DecodeError> {
    Ok(Action::Bot(Box::new(BotAction::NoteProgress {
        lease: lease_name_of("NoteProgress.lease", &message.lease)?,
        token: token_of("NoteProgress.token", message.token)?,
        progress: progress_of(message)?,
    })))
}

/// Encodes the two fields of a submitted order that concern its bot: the values to write into the state of
/// the lease, and whether the files of the bot are saved.
pub(crate) fn bot_state_parts(
    BotState { change, files }: &BotState,
) -> (Vec<log::StateEntry>, log::StateFiles) {
    let files = match files {
        StateFiles::None => log::StateFiles::None,
        StateFiles::Saved => log::StateFiles::Saved,
        StateFiles::Unsaved => log::StateFiles::Unsaved,
    };
    (entries(change), files)
}

pub(crate) fn bot_state_of(change: Vec<log::StateEntry>, files: i32) -> Result<BotState, DecodeError> {
    let files = match enum_of("SubmitOrder.state_files", files)? {
        log::StateFiles::None => StateFiles::None,
        log::StateFiles::Saved => StateFiles::Saved,
        log::StateFiles::Unsaved => StateFiles::Unsaved,
    };
    Ok(BotState { change: change_of(change)?, files })
}

/// Encodes one value of the state of a lease, as a row of a snapshot.
pub(crate) fn state_row((lease, key): &StateKey, value: &StateValue) -> log::StateRow {
    let StateValue { bytes, revision, written_at } = value;
    log::StateRow {
        lease: lease.to_lean_string(),
        key: key.to_lean_string(),
        value: bytes_of(bytes),
        revision: revision.0,
        written_at_ns: written_at.as_ns(),
    }
}

pub(crate) fn state_of(row: log::StateRow) -> Result<(StateKey, StateValue), DecodeError> {
    let log::StateRow { lease, key, value, revision, written_at_ns } = row;
    let value = StateValue {
        bytes: value_of(&value),
        revision: Serial(revision),
        written_at: LogTime::from_ns(written_at_ns),
    };
    Ok(((lease_name_of("StateRow.lease", &lease)?, key.as_str().into()), value))
}

/// Encodes the values that a command writes into the state of a lease. An entry without a value deletes its
/// key.
fn entries(StateChange(change): &StateChange) -> Vec<log::StateEntry> {
    let entries = change.iter();
    entries
        .map(|(key, value)| log::StateEntry {
            key: key.to_lean_string(),
            value: value.as_deref().map(bytes_of),
        })
        .collect()
}

fn change_of(entries: Vec<log::StateEntry>) -> Result<StateChange, DecodeError> {
    let entries =
        entries.into_iter().map(|entry| Ok((entry.key.as_str().into(), entry.value.as_ref().map(value_of))));
    ascending_map("StateEntry.key", entries).map(StateChange)
}
