//! Conversions of balances, findings and transfers.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.
//!
//! A *difference* is a balance that the log expects, with the other one that the venue shows. It becomes a
//! *finding* when it lasts and no trade or transfer explains it.
//!
//! *Provisional* opening balances were read while the account was trading. Until they are confirmed, a
//! difference corrects them.

use std::collections::BTreeMap;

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
use crate::sorted_rows::{ascending_map, ascending_set};
use crate::{DecodeError, log};

/// Encodes the command that records a fact about the balances of an account.
pub(crate) fn message(account: &AccountId, entry: &BalanceEntry) -> log::RecordBalance {
    let entry = match *entry {
        BalanceEntry::Opening { opened_ms, is_provisional, ref assets } => {
            Entry::Opening(Opening { opened_ms, is_provisional, assets: amounts(assets) })
        }
        BalanceEntry::Confirmed => Entry::Confirmed(Confirmed {}),
        BalanceEntry::Actual(ref assets) => Entry::Actual(Actual { assets: amounts(assets) }),
        BalanceEntry::Difference(ref asset, difference) => Entry::Difference(SetDifference {
            asset: asset.to_lean_string(),
            difference: difference.map(Into::into),
        }),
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
            BalanceEntry::Opening { opened_ms, is_provisional, assets: amounts_of(assets)? }
        }
        Entry::Confirmed(Confirmed {}) => BalanceEntry::Confirmed,
        Entry::Actual(Actual { assets }) => BalanceEntry::Actual(amounts_of(assets)?),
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

pub(super) fn balances_row((account, balances): (&AccountId, &Balances)) -> log::BalancesRow {
    let Balances { opened_ms, is_provisional, assets, findings, transfers } = balances;
    let asset = |(asset, balance): (&Asset, &Balance)| row::Balance {
        asset: asset.to_lean_string(),
        opening: balance.opening.to_lean_string(),
        fills: balance.fills.to_lean_string(),
        fees: balance.fees.to_lean_string(),
        transfers: balance.transfers.to_lean_string(),
        adjustments: balance.adjustments.to_lean_string(),
        actual: balance.actual.to_lean_string(),
        unrounded_fills: balance.unrounded_fills,
    };
    let finding = |(asset, finding): (&Asset, &Finding)| row::Finding {
        asset: asset.to_lean_string(),
        id: finding.id.0,
        difference: Some(finding.difference.into()),
    };
    log::BalancesRow {
        account: account.to_lean_string(),
        opened_ms: *opened_ms,
        is_provisional: *is_provisional,
        assets: assets.iter().map(asset).collect(),
        findings: findings.iter().map(finding).collect(),
        transfers: transfers.iter().map(Into::into).collect(),
    }
}

pub(super) fn balances_of(row: log::BalancesRow) -> Result<(AccountId, Balances), DecodeError> {
    let log::BalancesRow { account, opened_ms, is_provisional, assets, findings, transfers } = row;
    let assets = assets.into_iter().map(|stored| {
        let balance = Balance {
            opening: parse_stored("Balance.opening", &stored.opening)?,
            fills: parse_stored("Balance.fills", &stored.fills)?,
            fees: parse_stored("Balance.fees", &stored.fees)?,
            transfers: parse_stored("Balance.transfers", &stored.transfers)?,
            adjustments: parse_stored("Balance.adjustments", &stored.adjustments)?,
            actual: parse_stored("Balance.actual", &stored.actual)?,
            unrounded_fills: stored.unrounded_fills,
        };
        Ok((parse_stored("Balance.asset", &stored.asset)?, balance))
    });
    let findings = findings.into_iter().map(|row::Finding { asset, id, difference }| {
        let difference = required_field("Finding.difference", difference)?.try_into()?;
        Ok((parse_stored("Finding.asset", &asset)?, Finding { id: Serial(id), difference }))
    });

    let balances = Balances {
        opened_ms,
        is_provisional,
        assets: ascending_map("BalancesRow.assets", assets)?,
        findings: ascending_map("BalancesRow.findings", findings)?,
        transfers: ascending_set("BalancesRow.transfers", transfers.into_iter().map(TryInto::try_into))?,
    };
    Ok((parse_stored("BalancesRow.account", &account)?, balances))
}

pub(super) fn amounts(assets: &BTreeMap<Asset, Total>) -> Vec<log::Amount> {
    assets
        .iter()
        .map(|(asset, amount)| log::Amount { asset: asset.to_lean_string(), amount: amount.to_lean_string() })
        .collect()
}

pub(super) fn amounts_of(rows: Vec<log::Amount>) -> Result<BTreeMap<Asset, Total>, DecodeError> {
    let rows = rows.into_iter().map(|log::Amount { asset, amount }| {
        Ok((parse_stored("Amount.asset", &asset)?, parse_stored("Amount.amount", &amount)?))
    });
    ascending_map("Amount", rows)
}

impl From<Difference> for log::Difference {
    fn from(Difference { expected, actual, since_ms }: Difference) -> Self {
        Self { expected: expected.to_lean_string(), actual: actual.to_lean_string(), since_ms }
    }
}

impl TryFrom<log::Difference> for Difference {
    type Error = DecodeError;

    fn try_from(
        log::Difference { expected, actual, since_ms }: log::Difference,
    ) -> Result<Self, DecodeError> {
        let expected = parse_stored("Difference.expected", &expected)?;
        Ok(Self { expected, actual: parse_stored("Difference.actual", &actual)?, since_ms })
    }
}

impl From<&Transfer> for log::Transfer {
    fn from(Transfer { venue_ms, asset, amount }: &Transfer) -> Self {
        Self { venue_ms: *venue_ms, asset: asset.to_lean_string(), amount: amount.to_lean_string() }
    }
}

impl TryFrom<log::Transfer> for Transfer {
    type Error = DecodeError;

    fn try_from(log::Transfer { venue_ms, asset, amount }: log::Transfer) -> Result<Self, DecodeError> {
        let asset = parse_stored("Transfer.asset", &asset)?;
        Ok(Self { venue_ms, asset, amount: parse_stored("Transfer.amount", &amount)? })
    }
}
