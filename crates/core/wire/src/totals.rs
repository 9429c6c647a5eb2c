//! Conversions of the totals of dropped outages, halts and gaps, and of the audit records that the state
//! keeps for reports.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;

use domain::Serial;
use domain::reliability::audits::{ReportedAudit, ReportedAudits};
use domain::reliability::totals::{DayTotal, LostRecords, Series, Totals};
use lean_string::{LeanString, ToLeanString};

use crate::error::required_field;
use crate::order::parse_stored;
use crate::sorted_rows::ascending_map;
use crate::stored::{Stored, stored};
use crate::{DecodeError, log};

impl From<&Totals> for log::Totals {
    fn from(Totals { leases, accounts, strategies, lost }: &Totals) -> Self {
        Self {
            leases: leases.as_ref().map(|series| series_row(LeanString::new(), series)),
            accounts: named_rows(accounts),
            strategies: named_rows(strategies),
            outages_lost_until_ms: lost.outages_until_ms,
            stops_lost_until_ms: lost.halts_until_ms,
            gaps_lost_until_ms: lost.gaps_until_ms,
        }
    }
}

impl TryFrom<log::Totals> for Totals {
    type Error = DecodeError;

    fn try_from(row: log::Totals) -> Result<Self, DecodeError> {
        Ok(Self {
            leases: row.leases.map(series_of).transpose()?,
            accounts: named_of("Totals.accounts", row.accounts)?,
            strategies: named_of("Totals.strategies", row.strategies)?,
            lost: LostRecords {
                outages_until_ms: row.outages_lost_until_ms,
                halts_until_ms: row.stops_lost_until_ms,
                gaps_until_ms: row.gaps_lost_until_ms,
            },
        })
    }
}

pub(crate) fn audit_rows(audits: &ReportedAudits) -> Vec<log::ReportedAudit> {
    let row = |ReportedAudit { serial, term, audit }: &ReportedAudit| log::ReportedAudit {
        serial: serial.0,
        term: *term,
        audit: Some(audit.into()),
    };
    audits.0.iter().map(row).collect()
}

pub(crate) fn audits_of(rows: Vec<log::ReportedAudit>) -> Result<ReportedAudits, DecodeError> {
    let mut audits = ReportedAudits::default();
    for log::ReportedAudit { serial, term, audit } in rows {
        let audit = required_field("ReportedAudit.audit", audit)?.into();
        audits.0.push_back(ReportedAudit { serial: Serial(serial), term, audit });
    }
    Ok(audits)
}

fn named_rows<Name: Display>(all: &BTreeMap<Name, Series>) -> Vec<log::TotalsSeries> {
    all.iter().map(|(name, series)| series_row(name.to_lean_string(), series)).collect()
}

fn named_of<Name: Ord + FromStr<Err: ToString>>(
    what: &'static str,
    rows: Vec<log::TotalsSeries>,
) -> Result<BTreeMap<Name, Series>, DecodeError> {
    let all = rows.into_iter().map(|row| Ok((parse_stored(what, &row.name)?, series_of(row)?)));
    ascending_map(what, all)
}

fn series_row(name: LeanString, Series { time, totals }: &Series) -> log::TotalsSeries {
    log::TotalsSeries { name, since_ms: time.start, until_ms: time.end, totals: totals.store() }
}

fn series_of(row: log::TotalsSeries) -> Result<Series, DecodeError> {
    Ok(Series { time: row.since_ms..row.until_ms, totals: Stored::load("TotalsSeries.totals", row.totals)? })
}

stored! {
    DayTotal as log::DayTotal {
        start_ms, end_ms, count, unplanned_ms, exchange_ms, planned_ms, unknown_ms, restore_ms,
        majority_lost_ms, failures, late_failures, longest_ms, slowest_ms
    }
}

#[cfg(test)]
mod tests {
    use domain::Reliability;
    use domain::limits::{
        ACCOUNT_SERIES_MAX, ACCOUNTS_MAX, BOT_GAPS_MAX, DAY_TOTALS_MAX, HALTS_MAX, REPORTED_AUDITS_BYTES_MAX,
        STRATEGIES_MAX, STRATEGY_SERIES_MAX,
    };
    use domain::reliability::bot_gaps::{Gap, GapCause, StrategyGaps};
    use domain::reliability::halts::{AccountHalts, Halt, HaltKey};
    use domain::trading::HaltCause;
    use prost::Message;

    use super::*;
    use crate::long_rows::{PART_BYTES, PARTS_MAX};

    const NOW_MS: i64 = 2_000_000_000_000;

    /// Returns so many copies of a value, under names of the greatest length.
    fn named<Name: Ord + FromStr, Value: Clone>(count: usize, value: &Value) -> BTreeMap<Name, Value> {
        let names = (0..count).filter_map(|number| format!("{number:064}").parse().ok());
        names.map(|name| (name, value.clone())).collect()
    }

    /// Every list is at its limit, and each total has hours of each kind of downtime.
    #[test]
    fn full_records_fit_their_parts() {
        let key = HaltKey { symbol: "X".repeat(64).parse().ok(), cause: HaltCause::UnresolvedOrder };
        let ended = vec![Halt { key, start_ms: NOW_MS, end_ms: NOW_MS }; HALTS_MAX / ACCOUNTS_MAX].into();
        let halts = AccountHalts { since_ms: NOW_MS, ended, ..AccountHalts::default() };
        let gap =
            Gap { cause: GapCause::Released, start_ms: NOW_MS, watchdog_ms: 60_000, end_ms: Some(NOW_MS) };
        let gaps = StrategyGaps {
            since_ms: NOW_MS,
            bot: None,
            gaps: vec![gap; BOT_GAPS_MAX / STRATEGIES_MAX].into(),
        };

        let hours_ms = 36_000_000;
        let total = DayTotal {
            start_ms: NOW_MS,
            end_ms: NOW_MS,
            count: 1000,
            unplanned_ms: hours_ms,
            exchange_ms: hours_ms,
            planned_ms: hours_ms,
            unknown_ms: hours_ms,
            longest_ms: hours_ms,
            slowest_ms: hours_ms,
            ..DayTotal::default()
        };
        let series = |count: usize| Series { time: 1..NOW_MS, totals: vec![total; DAY_TOTALS_MAX / count] };

        let mut records = Reliability::default();
        records.halts.0 = named(ACCOUNTS_MAX, &halts);
        records.bot_gaps.0 = named(STRATEGIES_MAX, &gaps);
        records.totals.accounts = named(ACCOUNT_SERIES_MAX, &series(ACCOUNT_SERIES_MAX));
        records.totals.strategies = named(STRATEGY_SERIES_MAX, &series(STRATEGY_SERIES_MAX));
        assert_eq!(records.totals.strategies.len(), STRATEGY_SERIES_MAX);

        let bytes = log::StopsRow::from(&records).encoded_len() + REPORTED_AUDITS_BYTES_MAX;
        assert!(bytes <= PARTS_MAX as usize * PART_BYTES, "{bytes} bytes");
    }
}
