//! Conversions of account ledgers: the facts that the elected node has learned from the venue.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.
//!
//! A ledger has the account's `number` at the venue, and for each symbol the trade up to which the log is
//! complete (`read_to`).

use domain::trading::command::TradingAction;
use domain::trading::{Ledger, LedgerEntry, Ledgers};
use domain::{AccountId, Symbol, TradeCursor};
use lean_string::ToLeanString;

use crate::error::required_field;
use crate::log::record_ledger::Entry;
use crate::order::{parse_stored, parse_stored_option};
use crate::sorted_rows::ascending_map;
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
        Entry::ReadTo(read_to) => {
            let (symbol, cursor) = read_to_of(read_to)?;
            LedgerEntry::ReadTo { symbol, cursor }
        }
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
        LedgerEntry::ReadTo { symbol, cursor } => Entry::ReadTo(read_to((symbol, cursor))),
    };
    log::RecordLedger { account: account.to_lean_string(), entry: Some(entry) }
}

fn read_to((symbol, cursor): (&Symbol, &TradeCursor)) -> log::ReadTo {
    log::ReadTo { symbol: symbol.to_lean_string(), cursor: cursor.to_lean_string() }
}

fn read_to_of(message: log::ReadTo) -> Result<(Symbol, TradeCursor), DecodeError> {
    let log::ReadTo { symbol, cursor } = message;
    Ok((parse_stored("ReadTo.symbol", &symbol)?, parse_stored("ReadTo.cursor", &cursor)?))
}

pub(crate) fn ledger_rows(ledgers: &Ledgers) -> Vec<log::LedgerRow> {
    let row = |(account, Ledger { number, read_to: read }): (&AccountId, &Ledger)| log::LedgerRow {
        account: account.to_lean_string(),
        number: number.as_ref().map(ToLeanString::to_lean_string),
        read_to: read.iter().map(read_to).collect(),
    };
    ledgers.0.iter().map(row).collect()
}

pub(crate) fn ledgers_of(rows: Vec<log::LedgerRow>) -> Result<Ledgers, DecodeError> {
    let row = |row: log::LedgerRow| {
        let log::LedgerRow { account, number, read_to } = row;
        let ledger = Ledger {
            number: parse_stored_option("LedgerRow.number", number)?,
            read_to: ascending_map("LedgerRow.read_to", read_to.into_iter().map(read_to_of))?,
        };
        Ok((parse_stored("LedgerRow.account", &account)?, ledger))
    };
    Ok(Ledgers(ascending_map("TradingRow.ledgers", rows.into_iter().map(row))?))
}
