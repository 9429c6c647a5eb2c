//! Compares the positions of a futures account with the log, and logs a finding for each difference that
//! lasts.
//!
//! The exchange's positions decide whether the log is right, but must never book a fill. A position agrees if
//! it equals the log at some moment of the read lag. Otherwise it has a mismatch, which is judged like that
//! of a [balance](super::balances), once the trades of its symbol are read. The sides of a symbol are never
//! netted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use domain::AccountId;
use domain::trading::balance::{Balances, Difference};
use domain::trading::futures::PositionName;
use domain::trading::futures::books::{FindingKind, FuturesEntry, PositionDifference};
use domain::trading::venue::{Market, Venue};
use domain::trading::{Total, Trading};
use venue::ReadError;

use super::Reconciler;
use super::balances::{Evidence, Mismatches, Verdicts, orders_with_fills};
use super::judgement::{History, Mismatch};
use super::statement::{Flows, Statement};

/// A position in the log.
#[derive(Clone, Copy)]
struct Logged {
    quantity: Total,
    finding: Option<Difference>,
}

/// The next step for one position.
enum Judgement {
    /// The log explains the position. A mismatch ends, and a finding stays as it is.
    Agrees,
    /// The mismatch stays until the read lag has passed.
    Pending,
    /// The mismatch stays until its symbol is read.
    Unread,
    /// The present statement raises a mismatch. It has a history if it continues an earlier one.
    Raise(Option<History>),
    /// Logs a finding; `None` ends the logged one.
    SetFinding(Option<PositionDifference>),
}

impl Reconciler<'_> {
    /// Judges the positions of a statement, logs the findings that have changed, and updates `mismatches` and
    /// `verdicts`.
    pub(super) async fn compare_positions(
        &self,
        venue: &Venue,
        statement: &Arc<Statement>,
        mismatches: &mut Mismatches,
        verdicts: &mut Verdicts,
    ) -> Result<(), ReadError> {
        let (positions, flows) = self.logged_positions(venue, statement, mismatches);
        let mut earlier = std::mem::take(&mut mismatches.positions);

        let mut entries = Vec::new();
        // A position's name is its symbol and its side.
        for (name, logged) in positions {
            let symbol = name.0.clone();

            // Without its row only the trades of its symbol can show a change, and a finding stays as it is.
            if statement.unreadable.iter().any(|row| row.may_be_position_in(&symbol)) {
                verdicts.changed_positions.insert(symbol);
                continue;
            }

            if logged.quantity.plus(logged.finding_amount()) != statement.position(&name) {
                verdicts.changed_positions.insert(symbol.clone());
            }

            let mismatch = earlier.remove(&name);
            match self.judge_position(&name, logged, statement, &flows, mismatch.as_ref()) {
                Judgement::Agrees => {}
                Judgement::Pending => mismatches.positions.extend(mismatch.map(|mismatch| (name, mismatch))),
                Judgement::Unread => {
                    verdicts.to_read.insert(symbol);
                    mismatches.positions.extend(mismatch.map(|mismatch| (name, mismatch)));
                }
                Judgement::Raise(history) => {
                    let raised = Mismatch::new(statement, Arc::new([symbol].into()), history);
                    mismatches.positions.insert(name, raised);
                }
                Judgement::SetFinding(finding) => {
                    if let Some(PositionDifference {
                        difference: Difference { expected, actual, .. }, ..
                    }) = &finding
                    {
                        tracing::warn!(account = %self.handle.account, %symbol, side = %name.1, %expected, %actual, "a position differs from the log");
                    }

                    // A finding comes from an earlier statement, and the present one can differ from it.
                    let amount = finding.as_ref().map_or(Total::ZERO, |finding| finding.difference.amount());
                    let now = statement.position_differences(&name, logged.quantity, &flows);
                    if !now.possible.contains(&amount) {
                        let raised = Mismatch::new(statement, Arc::new([symbol].into()), None);
                        mismatches.positions.insert(name.clone(), raised);
                    }
                    entries.push(FuturesEntry::PositionDifference(name, finding));
                }
            }
        }
        self.record_futures(entries).await
    }

    /// Decides the next step for one position. `mismatch` is the one that an earlier statement has raised for
    /// it, if any.
    fn judge_position(
        &self,
        name: &PositionName,
        logged: Logged,
        statement: &Statement,
        flows: &Flows,
        mismatch: Option<&Mismatch>,
    ) -> Judgement {
        let finding_amount = logged.finding_amount();
        let possible_now = statement.position_differences(name, logged.quantity, flows).possible;
        // The amount is zero without a finding, so this is also the usual case of a position that agrees.
        if possible_now.contains(&finding_amount) {
            return Judgement::Agrees;
        }

        // The position has a finding, but is back at the expected quantity.
        if possible_now.contains(&Total::ZERO) {
            return Judgement::SetFinding(None);
        }

        let Some(mismatch) = mismatch else { return Judgement::Raise(None) };
        match self.evidence(mismatch) {
            Evidence::TooEarly => return Judgement::Pending,
            Evidence::Missing(_) => return Judgement::Unread,
            Evidence::Complete | Evidence::TimedOut(_) => {}
        }

        // The log now explains the old statement. The present one differs too, so it begins a mismatch of its
        // own.
        let then = mismatch.statement.position_differences(name, logged.quantity, flows);
        if then.are_explained(finding_amount) {
            return Judgement::Raise(None);
        }

        let since_ms = mismatch.history.since_ms;
        // A finding needs a difference that two statements share, or one that no order of the fills explains.
        // Otherwise the mismatch begins again, and remembers these.
        let Some(amount) = mismatch.lasting_amount(&then, &possible_now, finding_amount) else {
            return Judgement::Raise(Some(History { since_ms, differences: then.possible }));
        };

        // A finding that only changes its amount keeps its start.
        let since_ms = logged.finding.map_or(since_ms, |finding| finding.since_ms);
        let actual = mismatch.statement.position(name);
        Judgement::SetFinding(Some(PositionDifference {
            difference: Difference { expected: actual.minus(amount), actual, since_ms },
            entry_price: mismatch.statement.positions.get(name).map(|shown| shown.entry_price),
        }))
    }

    /// Returns the positions in the desk's futures symbols that the log or the statement has, and the fills
    /// among them that this statement or that of a mismatch may lack.
    fn logged_positions(
        &self,
        venue: &Venue,
        statement: &Statement,
        mismatches: &Mismatches,
    ) -> (BTreeMap<PositionName, Logged>, Flows) {
        // Positions and orders are read under one lock, so that the positions contain exactly these fills.
        let state = self.state();
        let trading = state.trading();
        let account = &self.handle.account;
        let findings = position_findings(trading, account);

        let keys = trading.figures().positions().keys().filter(|key| key.account == *account);
        let mut names: BTreeSet<PositionName> =
            keys.map(|key| (key.symbol.clone(), key.position_side)).collect();
        names.extend(statement.positions.keys().chain(findings.keys()).cloned());
        names.retain(|(symbol, _)| {
            venue.symbols.get(symbol).is_some_and(|instrument| instrument.market == Market::Linear)
        });

        let mut positions = BTreeMap::new();
        for name in names {
            let quantity = trading.account_position(account, &name.0, name.1);
            let finding = findings.get(&name).copied();
            positions.insert(name, Logged { quantity, finding });
        }

        // If every position is as expected, no fill is needed to explain one.
        if positions.iter().all(|(name, logged)| logged.quantity == statement.position(name)) {
            return (positions, Flows::default());
        }

        let earlier = mismatches.positions.values().map(|mismatch| mismatch.statement.fills_logged_from);
        let orders = orders_with_fills(&state, account, earlier.fold(statement.fills_logged_from, Ord::min));
        drop(state);
        // Transfers and income change no position, so none are passed.
        (positions, Flows::new(&orders, venue, &Balances::default(), &[]))
    }
}

impl Logged {
    fn finding_amount(self) -> Total {
        self.finding.map_or(Total::ZERO, Difference::amount)
    }
}

/// Returns the difference of each position of an account that has a finding.
pub(super) fn position_findings(
    trading: &Trading,
    account: &AccountId,
) -> BTreeMap<PositionName, Difference> {
    let mut findings = BTreeMap::new();
    for finding in trading.books().futures_of(account).into_iter().flat_map(|books| books.findings.values()) {
        if let FindingKind::Position(side, position) = &finding.kind {
            findings.insert((finding.symbol.clone(), *side), position.difference);
        }
    }
    findings
}
