//! Conversions of account ledgers: the facts that the elected node has learned from the venue.
//!
//! A ledger has the account's `number` at the venue, and for each symbol the trade up to which the log is
//! complete (`read_to`).

use domain::trading::command::TradingAction;
use domain::trading::{Ledger, LedgerEntry};
use domain::{AccountId, Symbol, TradeCursor};
use lean_string::ToLeanString;

use crate::error::required_field;
use crate::log::record_ledger::Entry;
use crate::order::parse_stored;
use crate::stored::{Stored, stored_map};
use crate::{DecodeError, log};

/// Decodes the command that records one fact in the ledger of an account.
pub(crate) fn action_of(message: log::RecordLedger) -> Result<TradingAction, DecodeError> {
    let log::RecordLedger { account, entry } = message;
    let entry = match required_field("RecordLedger.entry", entry)? {
        Entry::Number(number) => LedgerEntry::Number(parse_stored("RecordLedger.number", &number)?),
        Entry::Renumber(log::Renumber { former, number }) => LedgerEntry::Renumber {
            former: parse_stored("Renumber.former", &former)?,
            number: parse_stored("Renumber.number", &number)?,
        },
        Entry::ReadTo(log::ReadTo { symbol, cursor }) => LedgerEntry::ReadTo {
            symbol: parse_stored("ReadTo.symbol", &symbol)?,
            cursor: parse_stored("ReadTo.cursor", &cursor)?,
        },
    };
    Ok(TradingAction::RecordLedger { account: parse_stored("RecordLedger.account", &account)?, entry })
}

/// Encodes the command that records one fact in the ledger of an account.
pub(crate) fn message(account: &AccountId, entry: &LedgerEntry) -> log::RecordLedger {
    let entry = match entry {
        LedgerEntry::Number(number) => Entry::Number(number.to_lean_string()),
        LedgerEntry::Renumber { former, number } => Entry::Renumber(log::Renumber {
            former: former.to_lean_string(),
            number: number.to_lean_string(),
        }),
        LedgerEntry::ReadTo { symbol, cursor } => {
            Entry::ReadTo(log::ReadTo { symbol: symbol.store(), cursor: cursor.store() })
        }
    };
    log::RecordLedger { account: account.to_lean_string(), entry: Some(entry) }
}

stored_map! {
    AccountId => Ledger as log::LedgerRow { account => { number, read_to } }
    Symbol => TradeCursor as log::ReadTo { symbol => cursor }
}
