//! One run: random steps across the end of a trading day, and then the way to an account that agrees.
//!
//! The steps are `trades`, changes of the `wallet`, `faults`, and looks of the `operator`. The judge looks
//! after each of them, and has the last word.

mod faults;
mod operator;
pub(crate) mod trades;
mod wallet;

use std::collections::BTreeMap;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use tokio::time::sleep;

use self::trades::Trading;
use crate::cluster::{Backup, Cluster};
use crate::desk;
use crate::exchange::Exchange;
use crate::judge::{Judge, Violation};
use crate::plan::Plan;

const STEPS: usize = 70;

/// Fills that a sabotaged run adds, so that it has about three wrong ones.
const SABOTAGED_FILLS: usize = 250;

/// Time in which every row must be verified without an operator.
const VERIFIED_WITHIN: Duration = Duration::from_secs(20 * 60);

/// Number of settled orders in memory in a run that archives early.
const SETTLED_ORDERS: usize = 3;

/// Number of fills, one each second, during which an account must agree at least once.
const BUSY_FILLS: usize = 12;

pub struct Report {
    pub violations: Vec<String>,
    pub summary: Value,
}

struct Day {
    plan: Plan,
    random: StdRng,
    exchange: Exchange,
    cluster: Cluster,
    judge: Judge,
    trading: Trading,
    backup: Backup,
    /// Whether the operator has waited long enough for missing coins, and writes them off.
    is_last_resort: bool,
    /// How often each kind of step has happened.
    counts: BTreeMap<String, u64>,
}

/// Runs a seed at a feature level. Call it once a process, because it lowers limits and begins the sabotage
/// for all of that.
pub async fn run(seed: u64, level: u32) -> Report {
    let mut random = StdRng::seed_from_u64(seed);
    let plan = Plan::draw(&mut random, level);
    tracing::info!("{plan:?}");
    if plan.is_sabotaged {
        planted::Sabotage::begin(seed);
    }
    if plan.archives_early {
        planted::limits::SETTLED_ORDERS.lower_to(SETTLED_ORDERS);
    }

    let mut day = Day::open(plan, random).await;
    for _ in 0..STEPS {
        day.step().await;
        sleep(Duration::from_millis(day.random.random_range(1..5_000))).await;
        day.judge.look(&day.exchange, &day.cluster).await;
    }

    day.exchange.end_faults().await;
    if day.plan.is_sabotaged {
        day.leave_alone().await;
    } else {
        day.settle().await;
        day.stay_busy().await;
    }
    day.judge.conclude(&day.exchange, &day.cluster).await;
    day.report(seed)
}

impl Day {
    async fn open(plan: Plan, random: StdRng) -> Self {
        let symbols = desk::symbols(plan.market, 3);
        let exchange = Exchange::start(plan.market, &symbols);
        let mut trading = Trading::default();
        wallet::fund(&exchange).await;
        if plan.opens_with_order {
            trading.leave_partly_filled_order(&exchange).await;
        }

        // The histories of the exchange have whole seconds, which must be clearly before or after the
        // opening.
        let cluster = Cluster::found(plan.nodes(), plan.level, &exchange).await;
        sleep(Duration::from_secs(2)).await;
        let judge = Judge::begin(&plan, &exchange).await;
        cluster.configure(desk::configuration(plan.market, &symbols)).await;
        cluster.until_open().await;
        sleep(Duration::from_secs(2)).await;

        let backup = cluster.back_up();
        Self {
            plan,
            random,
            exchange,
            cluster,
            judge,
            trading,
            backup,
            is_last_resort: false,
            counts: BTreeMap::new(),
        }
    }

    async fn step(&mut self) {
        match self.random.random_range(0..20) {
            0..=8 => self.trade().await,
            9 => self.move_price().await,
            10..=12 => self.change_wallet().await,
            13..=15 => self.begin_fault().await,
            16 => self.exchange.end_faults().await,
            17 => self.backup = self.cluster.back_up(),
            _ if self.plan.is_sabotaged => {}
            _ => _ = self.follow_report().await,
        }
    }

    /// Trades on, and then waits for the routine verification, without any command of an operator.
    async fn leave_alone(&mut self) {
        for _ in 0..SABOTAGED_FILLS {
            self.trade().await;
            sleep(Duration::from_millis(250)).await;
        }

        let traded_ms = self.exchange.clock.now_ms();
        for _ in 0..VERIFIED_WITHIN.as_secs() / 10 {
            sleep(Duration::from_secs(10)).await;
            if self.judge.is_verified_until(traded_ms, &self.cluster.report().await) {
                break;
            }
        }
        self.count("sabotaged runs");
    }

    /// Lets a bot trade without a pause. The account has no fault, so it must be able to agree.
    async fn stay_busy(&mut self) {
        let mut reports = Vec::new();
        for _ in 0..BUSY_FILLS {
            self.buy_for_bot().await;
            sleep(Duration::from_secs(1)).await;
            reports.push(self.cluster.report().await);
        }
        self.judge.look_at_busy_account(&reports);
        self.settle().await;
    }

    fn count(&mut self, what: &str) {
        tracing::info!("{} {what}", self.exchange.clock.now_ms());
        *self.counts.entry(what.into()).or_default() += 1;
    }

    fn report(mut self, seed: u64) -> Report {
        self.counts.append(&mut self.judge.counts);
        let kinds = self.judge.violations.iter().map(|violation| (violation.kind.to_owned(), json!(1)));
        let summary = json!({
            "seed": seed,
            "market": format!("{:?}", self.plan.market),
            "counts": self.counts,
            "harms": serde_json::Map::from_iter(kinds),
        });
        Report { violations: self.judge.violations.iter().map(Violation::to_string).collect(), summary }
    }
}
