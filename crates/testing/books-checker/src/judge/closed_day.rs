//! A closed day does not change in silence: one revision of a final statement always has the same figures,
//! also after a restore.

use tonic::Request;
use wire::v1;
use wire::v1::account_service_server::AccountService;

use super::Judge;
use super::amounts::number;
use super::ledger::Ledger;
use crate::cluster::Cluster;
use crate::desk::{ACCOUNT, FIRST_DAY};

impl Judge {
    /// Compares the latest revision, and each earlier one that can still be printed, with its first print.
    pub(super) async fn judge_revisions(&mut self, cluster: &Cluster) {
        let earlier = Vec::from_iter(self.statements.keys().copied().map(Some));
        for revision in earlier.into_iter().chain([None]) {
            let Some(statement) = first_day(cluster, revision).await.filter(|it| it.is_final) else {
                continue;
            };
            let figures = format!("{:?} {:?}", statement.balances, statement.strategies);
            if statement.revision > 1 && !self.statements.contains_key(&statement.revision) {
                self.count("revised statements", 1);
            }

            let first = self.statements.entry(statement.revision).or_insert_with(|| figures.clone());
            let detail = (*first != figures)
                .then(|| format!("revision {} was {first}, and is {figures}", statement.revision));
            self.violate("a final statement has changed", detail);
        }
    }

    /// Checks that the first day has become final, with the balances that the ledger had at its end.
    pub(super) async fn judge_closing_balances(&mut self, ledger: &Ledger, cluster: &Cluster) {
        let statement = first_day(cluster, None).await.expect("the history is complete");
        self.violate("a closed day is not final", (!statement.is_final).then(|| FIRST_DAY.to_owned()));

        let mut listed = self.opening.balances.clone();
        for row in ledger.rows.iter().filter(|row| row.at_ms < statement.to_ms && !row.is_contract()) {
            listed.add(&row.asset, row.amount);
        }
        let stated = statement.balances.iter().map(|it| (&it.asset, number(&it.closing))).collect();
        self.expect_equal("a closing balance is wrong", &stated, &listed);
    }
}

/// Returns the statement of the first day; `None` if it has no such revision.
async fn first_day(cluster: &Cluster, revision: Option<u32>) -> Option<v1::Statement> {
    let request = v1::StatementRequest {
        account: ACCOUNT.into(),
        day: FIRST_DAY.into(),
        revision,
        ..Default::default()
    };
    cluster.accounts().statement(Request::new(request)).await.ok()?.into_inner().statement
}
