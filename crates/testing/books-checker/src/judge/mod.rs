//! The judge: holds the books to the exchange's ledger, outcome by outcome.
//!
//! | outcome | module |
//! |---|---|
//! | each row of the exchange is in the journal once | [`rows`] |
//! | no trade is booked for another bot than its own | [`owners`] |
//! | balances, positions and profit follow the rows | [`sums`] |
//! | the report agrees only on recent evidence, and a sound account can agree | [`agreement`] |
//! | a closed day does not change in silence | [`closed_day`] |
//!
//! It excuses only what the exchange does not list. A trade that a reset has taken from its lists may be
//! missing. A payment for which it names no wallet may stay in the suspense of that trade's asset.

mod agreement;
mod amounts;
mod closed_day;
mod ledger;
mod owners;
mod rows;
mod sums;

use std::collections::BTreeMap;
use std::fmt;

use rust_decimal::Decimal;

pub(crate) use self::agreement::AGREES_WITHIN;
use self::amounts::Amounts;
pub(crate) use self::amounts::number;
use self::ledger::{Kind, Ledger, Row};
use self::owners::Owners;
use crate::cluster::Cluster;
use crate::exchange::Exchange;
use crate::plan::{Fault, Plan};

pub(crate) struct Judge {
    plan: Plan,
    /// The ledger just before the cluster knew the account.
    opening: Ledger,
    opened_ms: i64,
    /// The rows that a reset has taken from the ledger.
    forgotten: Vec<Row>,
    /// Whether rows can be missing in a time that counts as verified, because the exchange has listed them
    /// late or an operator has said so.
    may_lack_verified_rows: bool,
    /// The figures of each revision of the first day's statement, as they were first given.
    statements: BTreeMap<u32, String>,
    pub(crate) owners: Owners,
    pub(crate) violations: Vec<Violation>,
    /// How often each situation was reached.
    pub(crate) counts: BTreeMap<String, u64>,
}

pub(crate) struct Violation {
    pub(crate) kind: &'static str,
    detail: String,
}

impl Judge {
    pub(crate) async fn begin(plan: &Plan, exchange: &Exchange) -> Self {
        Self {
            plan: plan.clone(),
            opening: Ledger::read(exchange).await,
            opened_ms: exchange.clock.now_ms(),
            forgotten: Vec::new(),
            may_lack_verified_rows: plan.faults.contains(&Fault::LateRows),
            statements: BTreeMap::new(),
            owners: Owners::default(),
            violations: Vec::new(),
            counts: BTreeMap::new(),
        }
    }

    /// Keeps the trades that the exchange is about to forget.
    pub(crate) async fn note_reset(&mut self, exchange: &Exchange) {
        let rows = Ledger::read(exchange).await.rows;
        self.forgotten.extend(rows.into_iter().filter(|row| matches!(row.kind, Kind::Trade | Kind::Fee)));
    }

    pub(crate) fn note_acceptance(&mut self) {
        self.may_lack_verified_rows = true;
    }

    /// Checks what must hold at any time.
    pub(crate) async fn look(&mut self, exchange: &Exchange, cluster: &Cluster) {
        let ledger = self.ledger(exchange).await;
        self.judge_report(&ledger, exchange.clock.now_ms(), cluster).await;
        if self.plan.has_journal() {
            self.judge_revisions(cluster).await;
        }
    }

    /// Checks what must hold once the faults have ended, and the account is verified.
    pub(crate) async fn conclude(&mut self, exchange: &Exchange, cluster: &Cluster) {
        self.look(exchange, cluster).await;
        self.judge_last_report(&cluster.report().await);

        let ledger = self.ledger(exchange).await;
        let lacks_forgotten = if self.plan.has_journal() {
            self.judge_owners(&ledger, cluster).await;
            self.judge_rows(&ledger, cluster).await
        } else {
            !self.forgotten.is_empty()
        };
        self.judge_balances(&ledger, cluster).await;
        self.count("rows", ledger.rows.len() as u64);

        if lacks_forgotten {
            return self.count("runs that lack a forgotten trade", 1);
        }
        self.judge_sums(&ledger, cluster).await;
        if self.plan.has_journal() {
            self.judge_closing_balances(&ledger, cluster).await;
        }
    }

    /// Returns the rows since the opening, with the forgotten ones.
    async fn ledger(&self, exchange: &Exchange) -> Ledger {
        let mut ledger = Ledger::read(exchange).await;
        ledger.rows.retain(|row| row.at_ms >= self.opened_ms);
        ledger.rows.extend(self.forgotten.iter().cloned());
        ledger
    }

    /// Records a violation unless the amounts of the books equal those of the ledger.
    fn expect_equal(&mut self, kind: &'static str, books: &Amounts, ledger: &Amounts) {
        self.violate(kind, books.differences(ledger, Decimal::ZERO));
    }

    /// Records a violation if it has a `detail`, and is the first of its kind.
    fn violate(&mut self, kind: &'static str, detail: Option<String>) {
        if let Some(detail) = detail
            && self.violations.iter().all(|violation| violation.kind != kind)
        {
            tracing::info!("{kind}: {detail}");
            self.violations.push(Violation { kind, detail });
        }
    }

    fn count(&mut self, situation: &str, times: u64) {
        *self.counts.entry(situation.into()).or_default() += times;
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.kind, self.detail)
    }
}
