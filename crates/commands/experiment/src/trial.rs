//! The phases of a run: start, steady state, faults, return of the steady state, and the final measurements.
//! In the *steady state* the lease has a running holder, and the exchange accepts new orders.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use cli_common::failure::Failure;
use cli_common::output::Format;
use futures_util::future::try_join_all;
use lease_exec::stop_signals::StopSignals;
use node::host::wall_ms;
use rustix::process::Signal;
use tokio::time::{Instant, sleep};

use crate::exchange::Exchange;
use crate::injector::Injector;
use crate::measure::{self, Check, Comparison, Log, Run};
use crate::observer::Observer;
use crate::party::Party;
use crate::plan::{Limits, Plan};
use crate::testbed::Testbed;
use crate::twin::difference;
use crate::verdict::{Event, Outcome, Verdict};

/// Pause between two looks at the processes and the schedule.
const TICK: Duration = Duration::from_millis(20);

/// Pause between two checks of the abort conditions.
const ABORT_CHECK_EVERY: Duration = Duration::from_millis(500);

/// Timeout for the log during such a check. Without a quorum it cannot be read, and the faults must not be
/// late.
const ABORT_READ_WITHIN: Duration = Duration::from_secs(1);

/// Time that the log gets at the end to learn the outcomes of orders in flight.
const SETTLES_WITHIN: Duration = Duration::from_secs(5);

/// The end of a run before its final measurements.
#[derive(Debug, thiserror::Error)]
#[error("{1}")]
struct Stop(Outcome, String);

struct Trial<'a> {
    plan: &'a Plan,
    testbed: Testbed,
    observer: &'a Observer,
    injector: Injector<'a>,
    format: Format,
    /// Times are since 1970 until the verdict is made.
    timeline: Vec<Event>,
    steady_ms: Option<i64>,
    /// The time at which each bot that has exited is started again.
    restarts: BTreeMap<Party, Instant>,
    /// The number of tenures in the timeline.
    tenures: usize,
    abort_checked: Instant,
    /// The orders that the last check of the abort conditions has read.
    older_log: Log,
    /// The log at the end of the run.
    log: Option<Log>,
    comparison: Option<Comparison>,
    /// Set at the end of a run with a twin.
    differences: Option<difference::Comparison>,
}

/// Runs the experiment. When it returns, all processes of the run have ended.
pub(crate) async fn run(plan: &Plan, directory: &Path, format: Format) -> Result<Verdict> {
    let mut signals = StopSignals::listen()?;
    let interrupted = || anyhow::Error::from(Stop(Outcome::Interrupted, "a signal stopped the run".into()));
    progress(format, &format!("starting a cluster in {}", directory.display()));

    let opened = tokio::select! {
        biased;
        _ = signals.next() => Err(interrupted()),
        testbed = Testbed::open(plan, directory) => testbed,
    };
    let testbed = match opened {
        Ok(testbed) => testbed,
        // An invalid desk file is an error of usage. Any other failure to start makes the run inconclusive.
        Err(error) if error.downcast_ref::<Failure>().is_some_and(|failure| failure.reason == "INVALID") => {
            return Err(error);
        }
        Err(error) => return Ok(verdict(plan, directory, Err(error), Vec::new(), Vec::new())),
    };

    let observer = Observer::new(plan, &testbed);
    let mut trial = Trial {
        plan,
        testbed,
        observer: &observer,
        injector: Injector::new(plan, &observer),
        format,
        timeline: Vec::new(),
        steady_ms: None,
        restarts: BTreeMap::new(),
        tenures: 0,
        abort_checked: Instant::now(),
        // With the latest possible time, no order is put off as newer than this log.
        older_log: Log { orders: Vec::new(), read_ms: i64::MAX },
        log: None,
        comparison: None,
        differences: None,
    };
    let ended = tokio::select! {
        biased;
        _ = signals.next() => Err(interrupted()),
        error = observer.run() => Err(error),
        ended = trial.conduct() => ended,
    };
    // Ctrl-C also reaches the nodes, whose exit can be noticed first.
    let ended = if signals.arrived().await.is_some() { Err(interrupted()) } else { ended };

    // A run that ended early still reports the evidence that it has.
    let mut checks = trial.checks(&plan.expect, true, trial.log.as_ref());
    checks.extend(trial.differences.iter().flat_map(|differences| differences.checks(&plan.expect)));
    for (exchange, name) in trial.testbed.exchanges().into_iter().zip(["ledger.json", "twin-ledger.json"]) {
        if let Ok(ledger) = exchange.ledger_text().await {
            std::fs::write(directory.join(name), ledger)?;
        }
    }

    // The verdict shows times relative to the steady state, or to the first event if there was none.
    let origin_ms = trial.steady_ms.or(trial.timeline.first().map(|event| event.at_ms)).unwrap_or_default();
    for event in &mut trial.timeline {
        event.at_ms -= origin_ms;
    }
    let twin = trial.differences.as_ref().map(difference::Comparison::table).unwrap_or_default();
    Ok(Verdict { twin, ..verdict(plan, directory, ended, checks, trial.timeline) })
}

fn verdict(plan: &Plan, logs: &Path, ended: Result<()>, checks: Vec<Check>, timeline: Vec<Event>) -> Verdict {
    // If no value exceeds its limit, a check can have failed only because it has no value.
    let unmeasured = checks.iter().find(|check| !check.passed);
    let Stop(outcome, reason) = match (ended, exceeded(&checks), unmeasured) {
        (Err(error), ..) => {
            error.downcast().unwrap_or_else(|other| Stop(Outcome::Inconclusive, format!("{other:#}")))
        }
        (Ok(()), Some(exceeded), _) => Stop(Outcome::Failed, exceeded),
        (Ok(()), None, Some(check)) => {
            Stop(Outcome::Inconclusive, format!("{} could not be measured", check.name))
        }
        (Ok(()), None, None) => Stop(Outcome::Passed, "the hypothesis held".into()),
    };
    let (hypothesis, logs) = (plan.hypothesis.clone(), logs.to_owned());
    let passed = outcome == Outcome::Passed;
    Verdict { passed, outcome, reason, hypothesis, checks, twin: Vec::new(), timeline, logs }
}

/// Describes the measured values that exceed their limits, if there are any.
fn exceeded(checks: &[Check]) -> Option<String> {
    let describe = |Check { name, value, limit, unit, .. }: &Check| {
        Some(format!("{name} {}{unit} exceeds the limit of {}{unit}", value.as_ref()?, limit.as_ref()?))
    };
    let exceeded: Vec<String> = checks.iter().filter(|check| !check.passed).filter_map(describe).collect();
    (!exceeded.is_empty()).then(|| exceeded.join("; "))
}

fn progress(format: Format, line: &str) {
    if !format.is_json() {
        eprintln!("{}", text::printable(line));
    }
}

impl Trial<'_> {
    /// Runs the phases in order. An error is a [`Stop`] with the outcome, or makes the run inconclusive.
    async fn conduct(&mut self) -> Result<()> {
        let within = self.plan.steady_state.within.0;
        self.bots().try_for_each(|bot| self.testbed.start(bot))?;
        self.testbed.twin.iter_mut().try_for_each(|twin| twin.bot.start())?;
        self.note(format!("bot started, copies {}", self.plan.bot.copies));
        if let Some(lack) = self.wait_steady().await? {
            anyhow::bail!("no steady state after {within:?}, so no fault was injected: {lack}");
        }
        self.steady_ms = Some(wall_ms());
        self.note("steady state".into());

        self.inject().await?;
        let lack = self.wait_steady().await?;
        if lack.is_none() {
            self.note("steady state again".into());
        }

        // The final evidence is read even if the steady state has not returned, since the verdict shows it.
        let settled = self.settle().await;
        if let Some(lack) = lack {
            let reason = format!("the steady state did not return within {within:?}: {lack}");
            return Err(Stop(Outcome::Failed, reason).into());
        }
        settled?;
        self.injector.confirm(&self.testbed).await
    }

    fn bots(&self) -> impl Iterator<Item = Party> + use<> {
        (1..=self.plan.bot.copies).map(Party::Bot)
    }

    fn note(&mut self, event: String) {
        progress(self.format, &event);
        self.timeline.push(Event { at_ms: wall_ms(), event });
    }

    /// Waits for the steady state. After the timeout, returns the condition that it lacks.
    async fn wait_steady(&mut self) -> Result<Option<String>> {
        let since_ms = wall_ms();
        let deadline = Instant::now() + self.plan.steady_state.within.0;
        loop {
            self.tick().await?;
            let mut lack = self.lack(since_ms);
            if lack.is_none() && self.steady_ms.is_none() {
                lack = self.lack_of_twin().await?;
            }
            if lack.is_none() || Instant::now() > deadline {
                return Ok(lack);
            }
        }
    }

    /// Returns the first condition of the steady state that does not hold. Orders count from `since_ms`.
    fn lack(&self, since_ms: i64) -> Option<String> {
        // A bot that has never connected here may be using another cluster, so no fault may begin.
        let unconnected = (1..=self.plan.bot.copies).find(|copy| !self.testbed.network.has_connected(*copy));
        if let (Some(copy), None) = (unconnected, self.steady_ms) {
            return Some(format!(
                "bot {copy} has not connected to this cluster; it must take its addresses from TENURE_BASE_PORT, \
                 TENURE_ENDPOINTS or the like"
            ));
        }

        let evidence = self.observer.evidence.borrow();
        let lease = &self.plan.bot.lease;
        let Some(holder) = evidence.holder() else {
            return Some(format!("the lease {lease:?} has no confirmed holder"));
        };
        if let Some(bot) = holder
            .copy
            .map(Party::Bot)
            .filter(|bot| !self.testbed.is_running(*bot) || self.injector.holds(*bot))
        {
            return Some(format!("{bot} holds the lease {lease:?}, and does not run"));
        }

        let orders = evidence
            .ledger
            .requests
            .iter()
            .filter(|request| request.arrived_ms >= since_ms && request.placed_order())
            .count();
        let needed = self.plan.steady_state.orders;
        (orders < needed).then(|| format!("the exchange accepted {orders} of {needed} new orders"))
    }

    /// Returns what the twin lacks for the first steady state. One that does not trade would make every
    /// comparison pass.
    async fn lack_of_twin(&self) -> Result<Option<String>> {
        let Some(twin) = &self.testbed.twin else { return Ok(None) };
        let orders = twin.exchange.ledger().await?.requests.iter().filter(|it| it.placed_order()).count();

        let needed = self.plan.steady_state.orders;
        Ok((orders < needed).then(|| format!("the twin's exchange accepted {orders} of {needed} new orders")))
    }

    /// Begins and ends all faults, and goes on observing for `observe_for` after the last of these events.
    async fn inject(&mut self) -> Result<()> {
        let steady = Instant::now();
        let mut last_event = steady;
        while !self.injector.is_done() || last_event.elapsed() < self.plan.observe_for {
            while let Some(event) = self.injector.step(&mut self.testbed, steady).await? {
                self.note(event);
                last_event = Instant::now();
            }
            self.tick().await?;
        }
        Ok(())
    }

    /// Waits a moment. Then records what has happened, restarts bots and checks the abort conditions.
    async fn tick(&mut self) -> Result<()> {
        sleep(TICK).await;

        // The exit of a bot ends the run before the steady state. After it, the exit is evidence.
        for (bot, exit) in self.testbed.exits()? {
            self.note(exit.clone());
            ensure!(self.steady_ms.is_some(), "no fault was injected: {exit}");
            self.observer.evidence.send_modify(|evidence| evidence.bot_exits.push(exit));
            self.restarts.extend(self.plan.bot.restart_after.map(|after| (bot, Instant::now() + after.0)));
        }

        for bot in self.bots() {
            if self.restarts.get(&bot).is_some_and(|at| *at <= Instant::now()) {
                self.restarts.remove(&bot);
                self.testbed.start(bot)?;
                self.note(format!("{bot} restarted"));
            }
        }

        // Only the grants that the timeline does not have yet.
        let tenures = self.observer.evidence.borrow().tenures[self.tenures..].to_vec();
        for tenure in tenures {
            let holder = tenure.copy.map_or(format!("{:?}", tenure.holder), |copy| format!("bot {copy}"));
            self.note(format!("{holder} holds the lease under token {}", tenure.token));
            self.tenures += 1;
        }

        if self.abort_checked.elapsed() >= ABORT_CHECK_EVERY {
            self.check_abort().await?;
            self.abort_checked = Instant::now();
        }
        Ok(())
    }

    /// Fails with a [`Stop`] if a limit of `[abort]` is exceeded.
    async fn check_abort(&mut self) -> Result<()> {
        let abort = &self.plan.abort;
        // An older log lacks authorisations, so this can suspect too much, but misses nothing.
        if exceeded(&self.checks(abort, false, Some(&self.older_log))).is_none() {
            return Ok(());
        }

        // Only the current log can confirm the suspicion.
        let log = tokio::time::timeout(ABORT_READ_WITHIN, self.read_log()).await.ok().and_then(Result::ok);
        let Some(reason) = exceeded(&self.checks(abort, false, log.as_ref())) else {
            self.older_log.orders = log.map(|log| log.orders).unwrap_or_default();
            return Ok(());
        };

        self.log = log;
        self.note(format!("abort: {reason}"));
        Err(Stop(Outcome::Aborted, reason).into())
    }

    /// Reads the final evidence. The bots still trade, so only differences that last for [`SETTLES_WITHIN`]
    /// count.
    async fn settle(&mut self) -> Result<()> {
        let deadline = Instant::now() + SETTLES_WITHIN;
        let mut lasting: Option<Comparison> = None;
        loop {
            self.observer.read_ledger().await?;
            let log = self.observer.orders().await?;
            let mut current = measure::compare(&log, &self.observer.evidence.borrow());

            // A difference that the previous round did not have may belong to a new order in flight.
            if let Some(before) = &lasting {
                let differed =
                    |id: &String| before.mismatches.contains_key(id) || before.unknown.contains_key(id);
                current.mismatches.retain(|id, _| differed(id));
                current.unknown.retain(|id, _| differed(id));
            }
            if self.plan.desk.has_futures() {
                current.mismatches.clear();
            }
            if (current.mismatches.is_empty() && current.unknown.is_empty()) || Instant::now() > deadline {
                self.comparison = Some(current);
                break;
            }

            lasting = Some(current);
            sleep(ABORT_CHECK_EVERY).await;
            self.tick().await?;
        }

        // Frozen bots add no order that the last reads would miss.
        self.bots().for_each(|bot| self.testbed.signal(bot, Signal::STOP));
        self.testbed.twin.iter().for_each(|twin| twin.bot.signal(Signal::STOP));
        let ledgers = try_join_all(self.testbed.exchanges().into_iter().map(Exchange::ledger)).await?;

        self.observer.read_metrics().await;
        self.observer.read_ledger().await?;
        self.observer.read_lease().await;
        let log = self.log.insert(self.read_log().await?);

        if let (Some(twin), [own, of_twin]) = (&self.testbed.twin, &ledgers[..]) {
            let (prices, steady_ms) = (&self.observer.prices, self.steady_ms.unwrap_or_default());
            self.differences = Some(difference::Comparison::new(
                [own, of_twin],
                &twin.account,
                &log.orders,
                &self.observer.evidence.borrow().by_hand,
                prices,
                steady_ms,
            ));
        }
        Ok(())
    }

    async fn read_log(&self) -> Result<Log> {
        let read_ms = wall_ms();
        Ok(Log { orders: self.observer.orders().await?, read_ms })
    }

    /// Returns the measurements; none before the steady state. With `defaults`, those that protect a desk
    /// have a limit even if `limits` sets none.
    fn checks(&self, limits: &Limits, defaults: bool, log: Option<&Log>) -> Vec<Check> {
        let Some(steady_ms) = self.steady_ms else { return Vec::new() };
        let evidence = self.observer.evidence.borrow();
        let has_futures = self.plan.desk.has_futures();
        Run { evidence: &evidence, steady_ms, log, comparison: self.comparison.as_ref(), has_futures }
            .checks(limits, defaults)
    }
}
