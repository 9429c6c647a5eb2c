//! Trading in the audit history: when each account took orders again after an outage, and when circuit
//! breakers were open.

use std::collections::{BTreeMap, BTreeSet};

use cli_common::output::rfc3339;
use domain::limits::HALT_PRECISION_MS;
use domain::reliability::audits::RECONCILED;
use domain::trading::HaltCause;
use serde::Serialize;
use wire::v1;

use super::records::Records;

/// The recovery of one gateway account from an outage.
#[derive(Serialize)]
pub(super) struct Recovery {
    pub(super) account: String,
    /// Time from the start of the outage until the account took orders again in each symbol that it uses;
    /// `None` if it still does not.
    pub(super) recovered_ms: Option<u64>,
}

/// Returns the recovery of each account that had been open before the outage.
pub(super) fn recoveries(records: &Records, outage: &v1::Outage) -> Vec<Recovery> {
    let reconciled = || records.audits.iter().flatten().filter(|record| record.action == RECONCILED);
    let has_new_leader = records.tenure_after(outage).is_some();

    // Only an account that was reconciled before the outage can recover from it. `outage.term` is the term in
    // which it ended, so under the same leader the time must decide.
    let is_earlier = |record: &&v1::AuditRecord| {
        record.term < outage.term || (!has_new_leader && record.at_ms <= outage.at_unix_ms)
    };
    let mut accounts: BTreeSet<&str> =
        reconciled().filter(is_earlier).map(|record| record.subject.as_str()).collect();
    if !has_new_leader {
        // Accounts stay open while their leader stays. Their reconciliation may be older than the records
        // that were read.
        let is_older = |account: &&str| !reconciled().any(|record| record.subject == *account);
        let open_now = records.accounts.iter().filter(|gateway| gateway.reconciled);
        accounts.extend(open_now.map(|gateway| gateway.account.as_str()).filter(is_older));
    }

    let mut recoveries = Vec::new();
    for account in accounts {
        let reopened = reconciled().find(|record| record.subject == account && record.term >= outage.term);
        let current = records.accounts.iter().find(|gateway| gateway.account == account);
        let account_ms = match (reopened, current) {
            (Some(reopened), _) => {
                // No account takes orders before leases are available again.
                Some(records.elapsed_ms(outage.at_unix_ms, reopened.at_ms).max(outage.duration_ms))
            }
            // The account is still closed.
            (None, Some(current)) if !current.reconciled => None,
            // The same leader went on, and needed no reconciliation.
            (None, Some(_)) if !has_new_leader => Some(outage.duration_ms),
            // The account was removed, or its record was lost.
            (None, _) => continue,
        };

        let recovered_ms =
            account_ms.and_then(|ms| until_last_symbol(records, account, outage.at_unix_ms, ms));
        recoveries.push(Recovery { account: account.to_owned(), recovered_ms });
    }
    recoveries
}

/// Extends the time in which an account recovered by that in which a symbol still waited for the same
/// failover. `from_ms` is the start of the outage. Returns `None` while a symbol still waits.
fn until_last_symbol(records: &Records, account: &str, from_ms: i64, mut recovered_ms: u64) -> Option<u64> {
    let stops = records
        .leases
        .trading
        .iter()
        .filter(|trading| trading.account == account)
        .flat_map(|trading| &trading.stops);
    let is_of_failover =
        |stop: &&v1::TradingStop| HaltCause::from_name(&stop.cause).is_some_and(HaltCause::is_of_failover);

    for stop in stops.filter(|stop| stop.at_unix_ms >= from_ms).filter(is_of_failover) {
        let after_ms = records.elapsed_ms(from_ms, stop.at_unix_ms);

        // A stop that began after the account had recovered belongs to a later failover.
        if after_ms > recovered_ms + HALT_PRECISION_MS {
            break;
        }
        if stop.ongoing {
            return None;
        }
        recovered_ms = recovered_ms.max(after_ms + stop.duration_ms);
    }
    Some(recovered_ms)
}

/// One period in which the circuit breaker of an exchange was not closed.
#[derive(Serialize)]
pub(super) struct BreakerOpening {
    pub(super) at: String,
    pub(super) venue: String,
    /// The first state: `open`, `throttled`, `banned`, `authentication_failed`, or `trip` by an operator.
    pub(super) state: String,
    pub(super) reason: String,
    /// `None` while it lasts.
    pub(super) duration_ms: Option<u64>,
}

/// Returns the openings that began in the period. Failed probes belong to the opening before them.
pub(super) fn breaker_openings(records: &Records) -> Vec<BreakerOpening> {
    // Each opening with its first record, its first state and the time of its end.
    let mut openings: Vec<(&v1::AuditRecord, &str, Option<i64>)> = Vec::new();
    // The openings that last, by venue and by whether an operator forced them. Only a reset ends a forced
    // one.
    let mut lasting: BTreeMap<(&str, bool), usize> = BTreeMap::new();
    for record in records.audits.iter().flatten() {
        let Some(state) = record.action.strip_prefix("breaker ") else { continue };

        // The kinds of opening that this record ends: `false` is the automatic one, `true` the forced one.
        let ended: &[bool] = match state {
            "closed" => &[false],
            "reset" => &[false, true],
            "half_open" => &[],
            _ => {
                lasting.entry((&record.subject, state == "trip")).or_insert_with(|| {
                    openings.push((record, state, None));
                    openings.len() - 1
                });
                &[]
            }
        };
        for is_forced in ended {
            if let Some(index) = lasting.remove(&(record.subject.as_str(), *is_forced)) {
                let (_, _, end_ms) = &mut openings[index];
                *end_ms = Some(record.at_ms);
            }
        }
    }

    let opening = |(first, state, end_ms): (&v1::AuditRecord, &str, Option<i64>)| BreakerOpening {
        at: rfc3339(first.at_ms),
        venue: first.subject.clone(),
        state: state.to_owned(),
        reason: first.reason.clone(),
        duration_ms: end_ms.map(|end_ms| records.elapsed_ms(first.at_ms, end_ms)),
    };
    openings.into_iter().filter(|(first, ..)| records.contains(first.at_ms)).map(opening).collect()
}
