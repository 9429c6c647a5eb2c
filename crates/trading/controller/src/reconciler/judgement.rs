//! Judges the balance of one asset: whether the log explains it, or it becomes a finding.
//!
//! Nothing here does I/O, or decides when the evidence is complete.
//!
//! A statement can lag, so it can mean several differences from the log. Only one that lasts becomes a
//! finding.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use domain::limits::BALANCE_ASSETS_MAX;
use domain::trading::Total;
use domain::trading::balance::{BalanceEntry, Balances, Difference};
use domain::{Asset, Symbol};

use super::statement::{Differences, Flows, Statement};
use super::wallet::{Searches, Wanted};

/// A *mismatch* is a balance or a position that differs from the log, and that a late trade may still
/// explain.
pub(super) struct Mismatch {
    /// The statement that raised it.
    pub(super) statement: Arc<Statement>,
    /// Symbols whose trades may explain it.
    pub(super) symbols: Arc<BTreeSet<Symbol>>,
    pub(super) history: History,
}

/// The past of a mismatch that was judged without a result, and raised again.
pub(super) struct History {
    /// Exchange's time at which it began to differ.
    pub(super) since_ms: i64,
    /// Differences that the statement before could mean; empty for a new mismatch.
    pub(super) differences: Vec<Total>,
}

/// Result for one balance or position, as far as it shows whether its symbols have unseen trades.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Equal to the expected balance with all logged fills, or different by exactly its finding.
    AsLogged,
    Changed,
    /// The exchange did not list the asset, or the log has nothing to compare it with.
    Missing,
}

/// One statement, and the log at one moment after it.
pub(super) struct Comparison<'a> {
    pub(super) statement: &'a Arc<Statement>,
    pub(super) logged: &'a Balances,
    pub(super) flows: &'a Flows,
}

/// The next step for one asset.
pub(super) enum Judgement {
    /// The log explains the balance. A mismatch ends, and a finding stays as it is.
    Agrees,
    /// The mismatch stays until its symbols are read.
    Pending,
    /// The mismatch stays until the wallet's histories were searched for this difference.
    AwaitsWallet(Wanted),
    /// The present statement raises a mismatch. It has a history if it continues an earlier one.
    Raise(Option<History>),
    /// Logs a finding; `None` ends the logged one.
    SetFinding(Option<Difference>),
}

impl Mismatch {
    /// Creates the mismatch that a statement raises. It has a history if it continues an earlier one.
    pub(super) fn new(
        statement: &Arc<Statement>,
        symbols: Arc<BTreeSet<Symbol>>,
        history: Option<History>,
    ) -> Self {
        let history = history.unwrap_or(History { since_ms: statement.asked_ms, differences: Vec::new() });
        Self { statement: statement.clone(), symbols, history }
    }

    /// Returns the difference that becomes a finding, if there is one. `then` has those that its own
    /// statement can mean, and `possible_now` those of the present one. `known` is the amount of the logged
    /// finding.
    pub(super) fn lasting_amount(
        &self,
        then: &Differences,
        possible_now: &[Total],
        known: Total,
    ) -> Option<Total> {
        // Fills that the exchange has booked in another order leave a difference too, but not the same one
        // twice. So a finding needs a difference that two statements share, or one that no order of the fills
        // explains.
        let possible_before = &self.history.differences;
        let repeated = then
            .possible
            .iter()
            .find(|amount| possible_now.contains(amount) || possible_before.contains(amount));

        // No selection of the recent fills gives the logged finding, or no difference at all.
        let is_certain = then.excludes(known) && then.excludes(Total::ZERO);
        let certain = if is_certain { then.possible.first() } else { None };
        repeated.or(certain).copied()
    }
}

impl Comparison<'_> {
    /// Returns the entry for the balances that have changed since the last logged answer of the exchange, if
    /// any has.
    pub(super) fn changed_balances(&self) -> Option<BalanceEntry> {
        let mut changed = BTreeMap::new();
        for (asset, actual) in &self.statement.balances {
            let has_changed = self.logged.of(asset).actual != *actual;
            if has_changed && self.logged.has_room_for(asset) && changed.len() < BALANCE_ASSETS_MAX {
                changed.insert(asset.clone(), *actual);
            }
        }
        if changed.is_empty() { None } else { Some(BalanceEntry::Actual(changed)) }
    }

    /// Returns the differences from the log that the statement can mean, one for each moment that it can
    /// show.
    pub(super) fn possible_differences(&self, asset: &Asset) -> Vec<Total> {
        self.differences(self.statement, asset).possible
    }

    /// Compares an asset of a statement with the log. A difference that the exchange's rounding explains
    /// counts as none, or as that of the finding.
    fn differences(&self, statement: &Statement, asset: &Asset) -> Differences {
        let balance = self.logged.of(asset);
        let mut differences = statement.differences(asset, balance.expected(), self.flows);

        let rounding = balance.tolerance().negated()..=balance.tolerance();
        let exact = [Total::ZERO, self.finding_amount(asset)];
        for amount in &mut differences.possible {
            if let Some(near) = exact.iter().find(|exact| rounding.contains(&amount.minus(**exact))) {
                *amount = *near;
            }
        }
        differences
    }

    /// Returns the difference of an asset's finding. An entry that explains it can reach the wallet's
    /// histories late.
    pub(super) fn wanted_for_finding(&self, asset: &Asset) -> Option<Wanted> {
        let difference = self.logged.findings.get(asset)?.difference;
        let Difference { since_ms, .. } = difference;
        let transferred = self.logged.of(asset).transfers;
        Some(Wanted { amounts: [difference.amount()].into(), since_ms, seen_ms: since_ms, transferred })
    }

    /// Decides about a mismatch whose symbols were read. `possible_now` has the differences that the present
    /// statement can mean.
    pub(super) fn judge_mismatch(
        &self,
        asset: &Asset,
        mismatch: &Mismatch,
        possible_now: &[Total],
        searches: Option<&Searches>,
    ) -> Judgement {
        let known = self.finding_amount(asset);
        let then = self.differences(&mismatch.statement, asset);

        // The log now explains the old statement. The present one differs too, so it begins a mismatch of its
        // own.
        if then.are_explained(known) {
            return Judgement::Raise(None);
        }

        // Missed transfers can explain the whole difference, or the part beyond the finding.
        let since_ms = mismatch.history.since_ms;
        let wanted = Wanted {
            amounts: then.possible.iter().flat_map(|amount| [*amount, amount.minus(known)]).collect(),
            since_ms,
            seen_ms: mismatch.statement.asked_ms,
            transferred: self.logged.of(asset).transfers,
        };
        if searches.is_some_and(|searches| !searches.has_ended(asset, &wanted)) {
            return Judgement::AwaitsWallet(wanted);
        }

        // Without a lasting difference the mismatch begins again, and remembers these for the next judgement.
        let Some(amount) = mismatch.lasting_amount(&then, possible_now, known) else {
            return Judgement::Raise(Some(History { since_ms, differences: then.possible }));
        };

        // A finding that only changes its amount keeps its start.
        let since_ms =
            self.logged.findings.get(asset).map_or(since_ms, |finding| finding.difference.since_ms);
        let actual = mismatch.statement.balances[asset];
        Judgement::SetFinding(Some(Difference { expected: actual.minus(amount), actual, since_ms }))
    }

    /// Returns whether a balance is exactly as the log has it, with the finding that it has after
    /// `judgement`.
    pub(super) fn verdict(&self, asset: &Asset, judgement: &Judgement) -> Verdict {
        let finding_amount = match judgement {
            Judgement::SetFinding(difference) => difference.map_or(Total::ZERO, Difference::amount),
            _ => self.finding_amount(asset),
        };
        let is_exact =
            self.logged.of(asset).expected().plus(finding_amount) == self.statement.balances[asset];
        if is_exact { Verdict::AsLogged } else { Verdict::Changed }
    }

    /// Returns the amount of the asset's logged finding; zero if it has none.
    pub(super) fn finding_amount(&self, asset: &Asset) -> Total {
        self.logged.findings.get(asset).map_or(Total::ZERO, |finding| finding.difference.amount())
    }
}
