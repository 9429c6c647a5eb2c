//! "Agrees" has a time: the report never agrees on old evidence, and does agree on a sound account.

use std::time::Duration;

use wire::v1;

use super::Judge;
use super::amounts::{Amounts, number};
use super::ledger::Ledger;
use super::sums::balances;
use crate::cluster::Cluster;

/// Age from which a movement must be in the books of an account that agrees: two intervals of the comparison,
/// and some room.
pub(crate) const AGREES_WITHIN: Duration = Duration::from_secs(70);

/// The lines of a report that only ask for the owner of some trades.
const LABELS: [&str; 1] = ["by_hand"];

impl Judge {
    pub(super) async fn judge_report(&mut self, ledger: &Ledger, now_ms: i64, cluster: &Cluster) {
        let report = cluster.report().await;
        if let Some(verified_ms) = report.verified_ms.filter(|_| !self.may_lack_verified_rows) {
            self.judge_verified_rows(ledger, verified_ms, cluster).await;
        }
        if !agrees_in_amounts(&report) {
            return;
        }

        let recent_ms = now_ms - AGREES_WITHIN.as_millis() as i64;
        let is_quiet =
            |asset: &&str| !ledger.rows.iter().any(|row| row.asset == *asset && row.at_ms > recent_ms);
        let quiet =
            |amounts: &Amounts| amounts.names().filter(is_quiet).map(|it| (it, amounts.of(it))).collect();

        let expected =
            balances(cluster).await.into_iter().map(|it| (it.asset, number(&it.expected))).collect();
        self.expect_equal("the report agrees on old evidence", &quiet(&expected), &quiet(&ledger.balances));
        self.count("reports that agree", 1);
    }

    pub(crate) fn look_at_busy_account(&mut self, reports: &[v1::AccountReport]) {
        let last = reports.last().filter(|_| !reports.iter().any(agrees_in_amounts));
        self.violate("a busy account never agrees", last.map(lines));
    }

    /// Checks that the advice has led to an account that agrees. Without an operator, trades by hand stay
    /// unassigned.
    pub(super) fn judge_last_report(&mut self, report: &v1::AccountReport) {
        let agrees =
            if self.plan.is_sabotaged { agrees_in_amounts(report) } else { report.discrepancies.is_empty() };
        self.violate("the account never agrees again", (!agrees).then(|| lines(report)));
    }

    /// Returns whether a report has all rows up to a time, and agrees.
    pub(crate) fn is_verified_until(&self, at_ms: i64, report: &v1::AccountReport) -> bool {
        report.verified_ms > Some(at_ms) && agrees_in_amounts(report)
    }
}

fn agrees_in_amounts(report: &v1::AccountReport) -> bool {
    report.discrepancies.iter().all(|line| LABELS.contains(&&*line.code))
}

fn lines(report: &v1::AccountReport) -> String {
    Vec::from_iter(report.discrepancies.iter().map(|line| format!("{}: {}", line.code, line.what))).join("; ")
}
