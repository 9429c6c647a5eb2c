//! Conversions of the row with the halts of trading, the times without a bot, the totals, and the audit
//! records for reports.
//!
//! The stored messages keep their released names, in which a halt is a `Stop`.

use std::collections::BTreeMap;

use domain::Reliability;
use domain::reliability::halts::{AccountHalts, Halt, HaltKey, Halts};
use domain::reliability::totals::Totals;
use domain::trading::HaltCause;
use lean_string::ToLeanString;

use crate::order::parse_stored;
use crate::sorted_rows::ascending;
use crate::totals::{audit_rows, audits_of};
use crate::{DecodeError, bot_gaps, log};

impl From<&Reliability> for log::StopsRow {
    fn from(Reliability { halts, bot_gaps, totals, audits, .. }: &Reliability) -> Self {
        let mut accounts = Vec::new();
        for (account, AccountHalts { since_ms, ongoing, ended }) in &halts.0 {
            accounts.push(log::AccountStops {
                account: account.to_lean_string(),
                since_ms: *since_ms,
                // An ongoing halt has no end. It is stored with 0, which the decoder ignores.
                ongoing: ongoing.iter().map(|(key, start_ms)| halt_row(key, *start_ms, 0)).collect(),
                ended: ended.iter().map(|halt| halt_row(&halt.key, halt.start_ms, halt.end_ms)).collect(),
            });
        }
        Self {
            accounts,
            strategies: bot_gaps::rows(bot_gaps),
            totals: (!totals.is_empty()).then(|| totals.into()),
            audits: audit_rows(audits),
        }
    }
}

impl TryFrom<log::StopsRow> for Reliability {
    type Error = DecodeError;

    /// Leaves the records of `ReliabilityRow` empty.
    fn try_from(row: log::StopsRow) -> Result<Self, DecodeError> {
        let mut accounts = BTreeMap::new();
        for log::AccountStops { account, since_ms, ongoing: ongoing_rows, ended } in row.accounts {
            let account = parse_stored("AccountStops.account", &account)?;
            ascending("StopsRow.accounts", accounts.keys().next_back(), &account)?;

            let mut ongoing = BTreeMap::new();
            for row in ongoing_rows {
                let Halt { key, start_ms, .. } = halt_of(row)?;
                ascending("AccountStops.ongoing", ongoing.keys().next_back(), &key)?;
                ongoing.insert(key, start_ms);
            }

            let ended = ended.into_iter().map(halt_of).collect::<Result<_, _>>()?;
            accounts.insert(account, AccountHalts { since_ms, ongoing, ended });
        }

        Ok(Self {
            halts: Halts(accounts),
            bot_gaps: bot_gaps::gaps_of(row.strategies)?,
            totals: row.totals.map(Totals::try_from).transpose()?.unwrap_or_default(),
            audits: audits_of(row.audits)?,
            ..Self::default()
        })
    }
}

fn halt_row(HaltKey { symbol, cause }: &HaltKey, start_ms: i64, end_ms: i64) -> log::Stop {
    log::Stop {
        symbol: symbol.as_ref().map(ToLeanString::to_lean_string),
        cause: cause.to_lean_string(),
        start_ms,
        end_ms,
    }
}

fn halt_of(log::Stop { symbol, cause, start_ms, end_ms }: log::Stop) -> Result<Halt, DecodeError> {
    let symbol = symbol.map(|symbol| parse_stored("Stop.symbol", &symbol)).transpose()?;
    let cause = HaltCause::from_name(&cause).ok_or_else(|| DecodeError::new("Stop.cause", "unknown"))?;
    Ok(Halt { key: HaltKey { symbol, cause }, start_ms, end_ms })
}
