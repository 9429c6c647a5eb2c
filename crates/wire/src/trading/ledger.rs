//! Conversions of account ledgers: the facts that the elected node has learned from the venue.
//!
//! `command.rs` uses them for the commands that record these facts, and `records.rs` for snapshots. Invalid data is a
//! [`DecodeError`]; `error.rs` says what follows.

use std::sync::Arc;

use domain::trading::command::TradingAction;
use domain::trading::{Baseline, Ledger, LedgerEntry, Ledgers};
use domain::{AccountId, Symbol, TradeId};

use crate::error::required_field;
use crate::log::record_ledger::Entry;
use crate::order::{parse_stored, parse_stored_option};
use crate::sorted_rows::ascending_map;
use crate::{DecodeError, log};

pub(crate) fn action_of(message: log::RecordLedger) -> Result<TradingAction, DecodeError> {
    let log::RecordLedger { account, entry } = message;
    let entry = match required_field("RecordLedger.entry", entry)? {
        Entry::Number(number) => LedgerEntry::Number(parse_stored("RecordLedger.number", &number)?),
        Entry::Baseline(baseline) => LedgerEntry::Baseline(baseline_of(baseline)?),
        Entry::ReadTo(read_to) => {
            let (symbol, trade) = read_to_of(read_to)?;
            LedgerEntry::ReadTo { symbol, trade }
        }
    };
    Ok(TradingAction::RecordLedger { account: parse_stored("RecordLedger.account", &account)?, entry })
}

pub(crate) fn message(account: &AccountId, entry: &LedgerEntry) -> log::RecordLedger {
    let entry = match entry {
        LedgerEntry::Number(number) => Entry::Number(number.to_string()),
        LedgerEntry::Baseline(baseline) => Entry::Baseline(baseline_message(baseline)),
        LedgerEntry::ReadTo { symbol, trade } => Entry::ReadTo(read_to((symbol, trade))),
    };
    log::RecordLedger { account: account.to_string(), entry: Some(entry) }
}

fn read_to((symbol, trade): (&Symbol, &TradeId)) -> log::ReadTo {
    log::ReadTo { symbol: symbol.to_string(), trade: trade.to_string() }
}

fn read_to_of(message: log::ReadTo) -> Result<(Symbol, TradeId), DecodeError> {
    let log::ReadTo { symbol, trade } = message;
    Ok((parse_stored("ReadTo.symbol", &symbol)?, parse_stored("ReadTo.trade", &trade)?))
}

fn baseline_message(Baseline { opened_ms, assets }: &Baseline) -> log::Baseline {
    let assets = assets
        .iter()
        .map(|(asset, value)| log::BaselineAsset { asset: asset.to_string(), value: value.to_string() });
    log::Baseline { opened_ms: *opened_ms, assets: assets.collect() }
}

fn baseline_of(log::Baseline { opened_ms, assets }: log::Baseline) -> Result<Baseline, DecodeError> {
    let assets = assets.into_iter().map(|log::BaselineAsset { asset, value }| {
        Ok((parse_stored("BaselineAsset.asset", &asset)?, parse_stored("BaselineAsset.value", &value)?))
    });
    Ok(Baseline { opened_ms, assets: ascending_map("Baseline.assets", assets)? })
}

pub(crate) fn ledger_rows(ledgers: &Ledgers) -> Vec<log::LedgerRow> {
    let row = |(account, Ledger { number, read_to: read, baseline }): (&AccountId, &Ledger)| log::LedgerRow {
        account: account.to_string(),
        number: number.as_ref().map(ToString::to_string),
        read_to: read.iter().map(read_to).collect(),
        baseline: baseline.as_deref().map(baseline_message),
    };
    ledgers.0.iter().map(row).collect()
}

pub(crate) fn ledgers_of(rows: Vec<log::LedgerRow>) -> Result<Ledgers, DecodeError> {
    let row = |row: log::LedgerRow| {
        let log::LedgerRow { account, number, read_to, baseline } = row;
        let ledger = Ledger {
            number: parse_stored_option("LedgerRow.number", number)?,
            read_to: ascending_map("LedgerRow.read_to", read_to.into_iter().map(read_to_of))?,
            baseline: baseline.map(baseline_of).transpose()?.map(Arc::new),
        };
        Ok((parse_stored("LedgerRow.account", &account)?, ledger))
    };
    Ok(Ledgers(ascending_map("TradingRow.ledgers", rows.into_iter().map(row))?))
}
