//! Conversions of balances, findings and transfers.
//!
//! A *difference* is a balance that the log expects, with the other one that the venue shows. It becomes a
//! *finding* when it lasts and no trade or transfer explains it.
//!
//! *Provisional* opening balances were read while the account was trading. Until they are confirmed, a
//! difference corrects them.

use domain::trading::Total;
use domain::trading::balance::{Balance, BalanceEntry, Balances, Difference, Finding, Transfer};
use domain::trading::command::TradingAction;
use domain::{AccountId, Asset, Serial};
use lean_string::ToLeanString;

use crate::error::required_field;
use crate::log::balances_row as row;
use crate::log::record_balance::{Actual, Confirmed, Entry, Opening, SetDifference};
use crate::order::parse_stored;
use crate::record::audit_of;
use crate::stored::{Stored, stored, stored_map};
use crate::{DecodeError, log};

/// Encodes the command that records a fact about the balances of an account.
pub(crate) fn message(account: &AccountId, entry: &BalanceEntry) -> log::RecordBalance {
    let entry = match *entry {
        BalanceEntry::Opening { opened_ms, is_provisional, ref assets } => {
            Entry::Opening(Opening { opened_ms, is_provisional, assets: assets.store() })
        }
        BalanceEntry::Confirmed => Entry::Confirmed(Confirmed {}),
        BalanceEntry::Actual(ref assets) => Entry::Actual(Actual { assets: assets.store() }),
        BalanceEntry::Difference(ref asset, difference) => {
            Entry::Difference(SetDifference { asset: asset.to_lean_string(), difference: difference.store() })
        }
        BalanceEntry::Transfer(ref transfer) => Entry::Transfer(transfer.into()),
    };
    log::RecordBalance { account: account.to_lean_string(), entry: Some(entry) }
}

/// Decodes the command that records a fact about the balances of an account.
pub(crate) fn action_of(
    log::RecordBalance { account, entry }: log::RecordBalance,
) -> Result<TradingAction, DecodeError> {
    let entry = match required_field("RecordBalance.entry", entry)? {
        Entry::Opening(Opening { opened_ms, is_provisional, assets }) => {
            BalanceEntry::Opening { opened_ms, is_provisional, assets: Stored::load("Amount", assets)? }
        }
        Entry::Confirmed(Confirmed {}) => BalanceEntry::Confirmed,
        Entry::Actual(Actual { assets }) => BalanceEntry::Actual(Stored::load("Amount", assets)?),
        Entry::Difference(SetDifference { asset, difference }) => BalanceEntry::Difference(
            parse_stored("SetDifference.asset", &asset)?,
            difference.map(TryInto::try_into).transpose()?,
        ),
        Entry::Transfer(transfer) => BalanceEntry::Transfer(transfer.try_into()?),
    };
    Ok(TradingAction::RecordBalance { account: parse_stored("RecordBalance.account", &account)?, entry })
}

/// Decodes the command by which an operator accepts a finding.
pub(crate) fn acceptance_of(
    log::AcceptFinding { id, audit }: log::AcceptFinding,
) -> Result<TradingAction, DecodeError> {
    Ok(TradingAction::AcceptFinding { id: Serial(id), audit: audit_of("AcceptFinding.audit", audit)? })
}

stored_map! {
    AccountId => Balances as log::BalancesRow {
        account => { opened_ms, is_provisional, assets, findings, transfers }
    }
    Asset => Balance as row::Balance {
        asset => { opening, fills, fees, transfers, adjustments, actual, unrounded_fills }
    }
    Asset => Finding as row::Finding { asset => { id, difference } }
    Asset => Total as log::Amount { asset => amount }
}

stored! {
    Difference as log::Difference { expected, actual, since_ms }
    Transfer as log::Transfer { venue_ms, asset, amount }
}
