//! `tenure drill exchange`: tries on a test exchange each assumption that the safety of orders rests on.
//!
//! Invariants:
//! - Nothing is sent to an account unless every voter has proof that its venue is not live.
//! - Every order that can rest goes through the log, under the lease of a strategy. So the desk books its
//!   fills, and knows it if the drill dies.
//! - A node asks the exchange itself for what the cluster never sends, and for the exchange's own view. The
//!   API key stays there.
//! - A drill that has begun always cleans up, and names each order that it cannot prove closed, and a futures
//!   position that is left.
//!
//! In reading order: `plan` (strategy and rules), `prices`, `trader` (orders through the cluster), `witness`
//! (questions to the exchange), `answers`; the checks in `orders`, `hand_over`, `trades`, `stops`,
//! `conditions`, `positions` and `account`; then `cleanup` and `report`.

mod account;
mod answers;
mod cleanup;
mod conditions;
mod hand_over;
mod orders;
mod plan;
mod positions;
mod prices;
mod report;
mod stops;
mod trader;
mod trades;
mod witness;

use std::path::PathBuf;

use anyhow::Result;
use cli_common::failure::Failure;
use cli_common::output::{Format, warn};
use domain::{AccountId, StrategyId, Symbol, VenueId};
use futures_util::FutureExt;
use rust_decimal::Decimal;
use serde::Serialize;
use tenure_client::Client;
use wire::v1::{self, OrderStatus};

use self::answers::number;
use self::hand_over::HandOver;
use self::plan::Plan;
use self::prices::Prices;
use self::trader::Trader;
use self::witness::Witness;
use super::limits::CHECK_ATTEMPTS_MAX;
use super::live::{Drill, Kind};
use super::lock::Lock;
use super::steps::{Steps, failed};
use super::venues;
use crate::args::Why;
use crate::command::check_result::Level;
use crate::command::confirmed;

#[derive(clap::Args, Debug)]
pub struct Exchange {
    /// The venue: a test network or the simulated exchange.
    venue: VenueId,
    /// A gateway account of the venue, on which no bot trades during the drill.
    #[arg(long)]
    account: AccountId,
    /// A symbol of the desk, with orders in its book.
    #[arg(long)]
    symbol: Symbol,
    /// The strategy of the orders. Default: the first that trades only at this venue, and whose lease is
    /// free.
    #[arg(long)]
    strategy: Option<StrategyId>,
    /// The file for the report, which has no secrets. Default: tenure-drill-exchange-TIME.json.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    #[command(flatten)]
    why: Why,
}

#[derive(Serialize)]
struct Figures {
    /// The file of the report. Null if it could not be written.
    report: Option<String>,
}

/// The state that the checks share.
struct Trial {
    client: Client,
    reason: v1::Reason,
    plan: Plan,
    trader: Trader,
    witness: Witness,
    hand_over: HandOver,
    books: trades::Books,
}

/// The result of a check that has not failed.
enum Verdict {
    Holds(String),
    /// The desk or the symbol does not allow the check.
    NotTried(String),
    /// The exchange behaves in a way that Tenure can live with, but that the operator must know: the finding
    /// and the advice.
    Caution(String, &'static str),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Check {
    Place,
    Query,
    Cancel,
    Replace,
    Oco,
    Window,
    HandOver,
    Trade,
    Balances,
    Fees,
    ByTime,
    Rounding,
    Events,
    ReadLag,
    Amend,
    Stop,
    StopWindow,
    Trigger,
    Countdown,
    Reducing,
    Position,
    Dated,
    EarlyStop,
    Trailing,
    SecondStop,
    StopExpiry,
    Stream,
}

/// The checks of a Spot account in their order, with their names.
const SPOT_CHECKS: &[(Check, &str)] = &[
    (Check::Place, "place"),
    (Check::Query, "query"),
    (Check::Cancel, "cancel"),
    (Check::Replace, "replace"),
    (Check::Oco, "oco"),
    (Check::Window, "window"),
    (Check::HandOver, "hand_over"),
    (Check::Trade, "trade"),
    (Check::Balances, "balances"),
    (Check::Fees, "fees"),
    (Check::ByTime, "by_time"),
    (Check::Rounding, "rounding"),
    (Check::Events, "events"),
    (Check::ReadLag, "read_lag"),
];

/// Those of a futures account.
const FUTURES_CHECKS: &[(Check, &str)] = &[
    (Check::Place, "place"),
    (Check::Query, "query"),
    (Check::Cancel, "cancel"),
    (Check::Replace, "replace"),
    (Check::Amend, "amend"),
    (Check::Window, "window"),
    (Check::Stop, "stop"),
    (Check::StopWindow, "stop_window"),
    (Check::Trigger, "trigger"),
    (Check::Countdown, "countdown"),
    (Check::Dated, "dated"),
    (Check::Reducing, "reducing"),
    (Check::EarlyStop, "early_stop"),
    (Check::HandOver, "hand_over"),
    (Check::Trade, "trade"),
    (Check::Position, "positions"),
    (Check::Trailing, "trailing"),
    (Check::SecondStop, "second_stop"),
    (Check::Balances, "balances"),
    (Check::StopExpiry, "stop_expiry"),
    (Check::Fees, "fees"),
    (Check::ByTime, "by_time"),
    (Check::Events, "events"),
    (Check::Stream, "stream"),
    (Check::ReadLag, "read_lag"),
];

/// The uncertain facts of futures that no drill can try: it would need a delay inside the exchange, a
/// liquidation, and a ban.
const UNSETTLED: &str = "not tried: whether the matching engine checks the window of a stop again, whether each liquidation and ADL \
    is listed among the trades, and whether a rate limit comes with Retry-After";

pub async fn run(client: &Client, exchange: Exchange, format: Format) -> Result<()> {
    let Exchange { venue, account, symbol, .. } = &exchange;
    let question =
        format!("Trade a little {symbol} on account {account} at {venue}, and move leadership and back?");
    let mut reason = confirmed(client, exchange.why.clone(), &question).await?;
    if reason.text.trim().is_empty() {
        reason.text = "exchange drill".into();
    }

    // A live venue is the refusal to report, whatever else is wrong.
    let mut witness = Witness::open(client, &exchange).await?;
    let mut drill = Drill::begin(client, Kind::Exchange, reason, format).await?;
    let Drill { cluster, reason, lock, steps, .. } = &mut drill;

    let voters = Vec::from_iter(cluster.nodes.iter().filter(|node| node.member && node.voter));
    let prepare = async {
        witness.require_same(&voters)?;
        let answers = venues::ask(client, cluster, &voters).await?;
        Ok((answers, plan::make(client, &exchange, cluster.level, &mut witness).await?))
    };
    // `answers` are the results of `venue check` at each voter.
    let (answers, (plan, trader)) = match lock.guard(prepare).await {
        Ok(prepared) => prepared,
        Err(failure) => return drill.refuse(failure).await,
    };
    venues::judge(steps, cluster, &voters, answers);

    let mut trial = Trial {
        client: client.clone(),
        reason: reason.clone(),
        plan,
        trader,
        witness,
        hand_over: HandOver::new(cluster),
        books: trades::Books::default(),
    };
    if steps.first_failed().is_none() {
        trial.check_all(lock, steps).await;
    }
    trial.clean_up(lock, steps).await;

    let report = report::write(exchange.report, &trial, steps, format).inspect_err(|error| warn(error)).ok();
    let checks = trial.checks();

    // The summary is shown only if no check has failed, so each one without a warning has held.
    let held = checks.iter().filter(|(_, name)| steps.status_of(name) != Some(Level::Warning)).count();
    let success = format!("{held} of {} checks hold at {}", checks.len(), trial.witness.host());
    drill.finish(Figures { report }, success).await
}

impl Trial {
    fn checks(&self) -> &'static [(Check, &'static str)] {
        if self.plan.is_futures() { FUTURES_CHECKS } else { SPOT_CHECKS }
    }

    /// Runs the checks. One that fails ends only those that need its result.
    async fn check_all(&mut self, lock: &mut Lock, steps: &mut Steps) {
        // `guard` fails on a signal or on the loss of the drill's lease, and that ends all checks.
        if let Err(stopped) = lock.guard(self.subscribe().map(Ok)).await {
            return steps.judge("events", Err(stopped));
        }

        for &(check, name) in self.checks() {
            let verdict = match lock.guard(self.check_undisturbed(check).map(Ok)).await {
                Ok(verdict) => verdict,
                Err(stopped) => return steps.judge(name, Err(stopped)),
            };
            match verdict {
                Ok(Verdict::Holds(message)) => steps.judge(name, Ok(message)),
                Ok(Verdict::NotTried(why)) => {
                    steps.add(name, Level::Warning, format!("not tried: {why}"), "")
                }
                Ok(Verdict::Caution(finding, advice)) => steps.add(name, Level::Warning, finding, advice),
                // If no order can be placed, the other checks could only fail for the same cause.
                Err(failure) if check == Check::Place => return steps.judge(name, Err(failure)),
                Err(failure) => steps.judge(name, Err(failure)),
            }
        }

        if self.plan.is_futures() {
            steps.add("unsettled", Level::Warning, UNSETTLED, "");
        }
    }

    /// Runs a check and cancels its orders. Repeats it if it has failed after the market reached an order
    /// that was meant to rest.
    async fn check_undisturbed(&mut self, check: Check) -> Result<Verdict, Failure> {
        for _ in 0..CHECK_ATTEMPTS_MAX {
            let earlier = self.trader.orders().count();
            let verdict = self.check(check).await;
            self.trader.cancel_all().await;

            if verdict.is_ok() || !self.trader.orders().skip(earlier).any(was_reached) {
                return verdict;
            }
        }
        let message = format!("the market reached the drill's resting order {CHECK_ATTEMPTS_MAX} times");
        Err(failed(message, "choose a calmer symbol, or widen the price collar"))
    }

    async fn check(&mut self, check: Check) -> Result<Verdict, Failure> {
        match check {
            Check::Place => self.check_place().await,
            Check::Query => self.check_query().await,
            Check::Cancel => self.check_cancel().await,
            Check::Replace => self.check_replace().await,
            Check::Oco => self.check_oco().await,
            Check::Window => self.check_window().await,
            Check::HandOver => self.check_hand_over().await,
            Check::Trade => self.check_trade().await,
            Check::Balances => self.check_balances().await,
            Check::Fees => self.check_fees().await,
            Check::ByTime => self.check_by_time().await,
            Check::Rounding => self.check_rounding().await,
            Check::Events => self.check_events().await,
            Check::ReadLag => self.witness.check_read_lag(),
            Check::Amend => self.check_amend().await,
            Check::Stop => self.check_stop().await,
            Check::StopWindow => self.check_stop_window().await,
            Check::Trigger => self.check_trigger().await,
            Check::Countdown => self.check_countdown().await,
            Check::Reducing => self.check_reducing().await,
            Check::Position => self.check_position().await,
            Check::Dated => self.check_dated().await,
            Check::EarlyStop => self.check_early_stop().await,
            Check::Trailing => self.check_trailing().await,
            Check::SecondStop => self.check_second_stop().await,
            Check::StopExpiry => self.check_stop_expiry().await,
            Check::Stream => self.check_stream().await,
        }
    }

    /// Returns prices for the present market.
    async fn prices(&mut self) -> Result<Prices, Failure> {
        let market = self.witness.market().await?;
        Prices::choose(&self.plan.rules, &market, self.trader.orders().count())
    }
}

/// Returns whether an order that was meant to rest has traded, or has expired as the leg of a list that was
/// triggered.
fn was_reached(order: &v1::Order) -> bool {
    let has_traded = number(&order.filled_quantity) > Decimal::ZERO;
    // A market or immediate-or-cancel order is meant to trade or expire, and some stops to end with their
    // position.
    let is_immediate =
        order.time_in_force() == v1::TimeInForce::Ioc || order.r#type() == v1::OrderType::Market;
    let may_expire = order.close_position || order.expires_with_position;
    !is_immediate && (has_traded || (order.status() == OrderStatus::Expired && !may_expire))
}
