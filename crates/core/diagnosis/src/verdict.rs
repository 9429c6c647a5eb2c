//! The verdict: whether an account can trade, and if not, why. It is decided only here, so that all displays
//! agree.
//!
//! An *obstacle* is a reason why valid orders of an account are refused, such as a kill switch or an open
//! circuit breaker. It *stops* if it refuses every order that it concerns, and is *planned* if an operator
//! has ordered it.
//!
//! Each node makes the verdicts from its state with [`of_state`]. A diagnosis takes the newest, and adds what
//! only the answers of all nodes show: that the cluster commits nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use domain::desk::status;
use domain::trading::account::Account;
use domain::trading::strategy::Strategy;
use domain::trading::{BlockCause, DirectBreaker, LimitKey, Obstacle, Owner, Phase, Subject, TradingBlock};
use domain::{AccountId, State};
use wire::reason::Cause;
use wire::v1::{self, TradingState};

use crate::limits::OBSTACLES_MAX;
use crate::problem::Code;
use crate::trading::{because, named_symbols};

/// Returns the verdict of each account of the desk in a term.
pub fn of_state(state: &State, term: u64) -> Vec<v1::Verdict> {
    // These are the same for all accounts: the subjects with a kill switch or a trading mode, and the
    // exceeded loss limits.
    let switches = state.trading().controls().switches();
    let switched: BTreeSet<&Subject> = switches.kills.keys().chain(switches.modes.keys()).collect();
    let loss_limits: BTreeSet<LimitKey> = status::exceeded_loss_limits(state.desk()).collect();

    let mut verdicts = Vec::new();
    for account in state.trading().configuration.accounts() {
        let desk = AccountDesk::new(state, account);
        let mut obstacles = desk.whole_account(term);
        obstacles.extend(desk.failing_orders());
        obstacles.extend(desk.closed_symbols());
        obstacles.extend(desk.restricted_symbols());
        obstacles.extend(desk.switches_and_limits(&switched, &loss_limits));
        for obstacle in &mut obstacles {
            obstacle.subject.get_or_insert_with(|| account.id.to_string());
        }

        let mut verdict = v1::Verdict {
            account: account.id.to_string(),
            venue: account.venue.to_string(),
            obstacles,
            ..v1::Verdict::default()
        };
        decide(&mut verdict);
        verdicts.push(verdict);
    }
    verdicts
}

/// Stops every account if the cluster as a whole takes no orders.
pub(crate) fn add_cluster_obstacle(diagnosis: &mut v1::Diagnosis) {
    let Some(obstacle) = cluster_obstacle(diagnosis) else { return };
    for verdict in &mut diagnosis.verdicts {
        let subject = Some(verdict.account.clone());
        verdict.obstacles.insert(0, v1::Obstacle { subject, ..obstacle.clone() });
        decide(verdict);
    }
}

/// Returns the obstacle that an outage of the cluster is to every account.
fn cluster_obstacle(diagnosis: &v1::Diagnosis) -> Option<v1::Obstacle> {
    let has = |code: Code| diagnosis.problems.iter().any(|problem| problem.code == code.as_str());
    if has(Code::NoQuorum) {
        Some(stop(Code::NoQuorum, "the cluster has no quorum", "start the nodes that are down"))
    } else if has(Code::NoCommits) {
        Some(stop(Code::NoCommits, "the cluster commits nothing", "see the problems of the nodes"))
    } else {
        None
    }
}

/// Sets the state of a verdict from its obstacles. Puts those that stop the whole account first, and keeps at
/// most [`OBSTACLES_MAX`].
pub fn decide(verdict: &mut v1::Verdict) {
    verdict.obstacles.sort_by_key(|obstacle| !stops_account(obstacle));
    verdict.obstacles.truncate(OBSTACLES_MAX);

    verdict.set_state(match verdict.obstacles.first() {
        None => TradingState::Trading,
        Some(worst) if stops_account(worst) => TradingState::Stopped,
        Some(_) => TradingState::Limited,
    });
}

/// Whether an obstacle refuses all orders of its account, whatever their symbol, strategy and trader.
pub fn stops_account(obstacle: &v1::Obstacle) -> bool {
    obstacle.stops && obstacle.symbols.is_empty() && obstacle.strategy.is_none() && obstacle.trader.is_none()
}

/// Whether an account has no strategy, as a spare or retired one. It is always stopped, and that is no fault.
pub fn is_unused(verdict: &v1::Verdict) -> bool {
    verdict.obstacles.iter().any(|obstacle| Cause::of_obstacle(obstacle) == Some(Cause::NoStrategy))
}

/// Whether a problem reports an obstacle.
pub fn reports(problem: &v1::Problem, obstacle: &v1::Obstacle) -> bool {
    let is_same_subject = match &obstacle.subject {
        Some(subject) => *subject == problem.subject,
        // An obstacle without one begins with the problem's text, and can add a reason.
        None => obstacle.what.starts_with(&problem.what),
    };
    obstacle.code == problem.code && is_same_subject
}

/// An account with the strategies that may trade on it.
struct AccountDesk<'a> {
    state: &'a State,
    account: &'a Account,
    strategies: Vec<&'a Strategy>,
}

impl<'a> AccountDesk<'a> {
    fn new(state: &'a State, account: &'a Account) -> Self {
        let strategies = state.trading().configuration.strategies();
        Self {
            state,
            account,
            strategies: strategies.filter(|strategy| strategy.accounts.contains(&account.id)).collect(),
        }
    }

    /// Returns the obstacles that concern all orders of the account.
    fn whole_account(&self, term: u64) -> Vec<v1::Obstacle> {
        let obstacles = status::account_obstacles(self.state.desk(), self.account, term);
        obstacles
            .iter()
            .map(|obstacle| self.describe(obstacle))
            .chain(self.all_strategies_stopped())
            .collect()
    }

    /// Returns the obstacle of an account on which no strategy can trade any symbol, although no single stop
    /// covers them all.
    fn all_strategies_stopped(&self) -> Option<v1::Obstacle> {
        if self.strategies.is_empty() {
            let obstacle =
                stop(Code::AccountClosed, "no strategy has this account", "add one to the desk file");
            return Some(v1::Obstacle { cause_code: Cause::NoStrategy.name().into(), ..obstacle });
        }

        let venue = self.state.trading().configuration.venue(&self.account.venue)?;
        let stops = |obstacle: &Obstacle<'_>| obstacle.halt_cause().is_some();

        // The whole stop is planned only if an operator has ordered each part of it.
        let mut is_planned = true;
        for strategy in &self.strategies {
            let subject = Subject::Strategy(strategy.id.clone());
            if status::switch_obstacles(self.state.desk(), &subject).any(|obstacle| stops(&obstacle)) {
                continue;
            }

            for symbol in venue.symbols.keys().filter(|symbol| strategy.may_trade(symbol)) {
                // One symbol without a stop is enough for the account to trade: `?` then returns no obstacle.
                let obstacles = status::symbol_obstacles(self.state.desk(), &self.account.id, symbol);
                let symbol_stop = obstacles.into_iter().find(stops)?;
                is_planned &= symbol_stop.is_planned();
            }
        }

        let obstacle = stop(
            Code::SymbolsClosed,
            "each strategy is stopped, or has no open symbol",
            "end one of these stops",
        );
        Some(v1::Obstacle { planned: is_planned, ..obstacle })
    }

    /// Returns an obstacle for each streak of valid orders that keep failing.
    fn failing_orders(&self) -> Vec<v1::Obstacle> {
        let mut obstacles = Vec::new();
        for (kind, streak) in self.state.trading().controls().failure_halts(&self.account.id) {
            // `kind` is a symbol with an order type, or `None` if all orders of the account fail.
            let orders = kind.map_or("orders".into(), |(symbol, order_type)| {
                format!("{} orders in {symbol}", order_type.as_str())
            });
            let what = format!("{orders} keep failing: {}", streak.reason);
            let next = "check the exchange's status, and: tenure venue check; this ends with the next such order that is placed";

            let symbols = kind.iter().map(|(symbol, _)| symbol.to_string()).collect();
            obstacles.push(v1::Obstacle { symbols, ..stop(Code::OrdersFailing, what, next) });
        }
        obstacles
    }

    /// Returns one obstacle for all symbols that are blocked for the same cause: there can be thousands.
    fn closed_symbols(&self) -> Vec<v1::Obstacle> {
        let Some(blocks) = self.state.trading().controls().blocks_of(&self.account.id) else {
            return Vec::new();
        };

        let mut obstacles = Vec::new();
        for cause in BlockCause::ALL {
            let mut blocked = blocks.symbols.iter().filter(|(_, block)| block.cause == cause).peekable();
            let Some(&(_, first)) = blocked.peek() else { continue };
            let symbols: Vec<String> = blocked.map(|(symbol, _)| symbol.to_string()).collect();

            let what = format!("no orders in {}: {first}", named_symbols(symbols.iter()));
            obstacles.push(v1::Obstacle { symbols, ..stop(Code::SymbolsClosed, what, cause.remedy()) });
        }
        obstacles
    }

    /// Returns one obstacle for all futures symbols that take only reducing orders for the same cause.
    fn restricted_symbols(&self) -> Vec<v1::Obstacle> {
        let trading = self.state.trading();
        let mut by_cause: BTreeMap<BlockCause, (TradingBlock, Vec<String>)> = BTreeMap::new();
        for symbol in trading.configuration.owned_symbols(&self.account.id) {
            if let Some(block) = trading.restriction(&self.account.id, symbol) {
                let (_, symbols) = by_cause.entry(block.cause).or_insert((block, Vec::new()));
                symbols.push(symbol.to_string());
            }
        }

        // The block of the first symbol gives the text for all.
        let obstacle = |(first, symbols): (TradingBlock, Vec<String>)| {
            let described = self.describe(&Obstacle::Restriction(first));
            let what = format!("in {} {}", named_symbols(symbols.iter()), described.what);
            v1::Obstacle { symbols, what, ..described }
        };
        by_cause.into_values().map(obstacle).collect()
    }

    /// Returns the obstacles from switches that cover a part of the account's orders, and from exceeded loss
    /// limits. It describes at most [`OBSTACLES_MAX`]: a desk can have thousands of switches.
    fn switches_and_limits(
        &self,
        switched: &BTreeSet<&Subject>,
        loss_limits: &BTreeSet<LimitKey>,
    ) -> Vec<v1::Obstacle> {
        let subjects = switched.iter().filter(|subject| self.is_partly_covered_by(subject));
        let of_switches = subjects.flat_map(|subject| status::switch_obstacles(self.state.desk(), subject));
        let of_limits = loss_limits.iter().filter(|key| self.has_limit(key)).map(Obstacle::LossLimit);

        of_switches.chain(of_limits).take(OBSTACLES_MAX).map(|obstacle| self.describe(&obstacle)).collect()
    }

    /// Returns whether a switch of this subject covers a part of the account's orders, and not all of them.
    fn is_partly_covered_by(&self, subject: &Subject) -> bool {
        match subject {
            // A switch on these covers all orders of an account or none, and `whole_account` reports it.
            Subject::All | Subject::Venue(_) | Subject::Account(_) => false,
            Subject::Trader(_) => true,
            Subject::Strategy(id) => self.strategies.iter().any(|strategy| strategy.id == *id),
            Subject::Symbol(symbol) => {
                self.state.trading().configuration.instrument(&self.account.venue, symbol).is_some()
                    && self.strategies.iter().any(|strategy| strategy.may_trade(symbol))
            }
        }
    }

    /// Whether a limit belongs to the account, or to one of its strategies.
    fn has_limit(&self, key: &LimitKey) -> bool {
        match &key.owner {
            Owner::Account(id) => *id == self.account.id,
            Owner::Strategy(id) => self.strategies.iter().any(|strategy| strategy.id == *id),
        }
    }

    /// Converts an obstacle of the state machine into that of the API.
    fn describe(&self, obstacle: &Obstacle<'_>) -> v1::Obstacle {
        let (code, what, next) = self.explain(obstacle);
        let mut described = v1::Obstacle {
            stops: obstacle.halt_cause().is_some(),
            planned: obstacle.is_planned(),
            subject: subject_of(obstacle),
            ..stop(code, what, next)
        };

        // An obstacle that concerns only some orders names their symbol, strategy or trader.
        match obstacle {
            Obstacle::KillSwitch(subject, _) | Obstacle::Mode(subject, ..) => match subject {
                Subject::Symbol(symbol) => described.symbols.push(symbol.to_string()),
                Subject::Strategy(id) => described.strategy = Some(id.to_string()),
                Subject::Trader(id) => described.trader = Some(id.to_string()),
                Subject::All | Subject::Venue(_) | Subject::Account(_) => {}
            },
            Obstacle::LossLimit(LimitKey { owner, symbol }) => {
                described.symbols.extend(symbol.iter().map(ToString::to_string));
                if let Owner::Strategy(id) = owner {
                    described.strategy = Some(id.to_string());
                }
            }
            _ => {}
        }
        described
    }

    /// Returns the code of an obstacle's problem, its cause, and the operator's next step.
    fn explain(&self, obstacle: &Obstacle<'_>) -> (Code, String, &'static str) {
        match obstacle {
            Obstacle::KillSwitch(subject, note) => {
                let what =
                    format!("the kill switch of {} is engaged{}", scope(subject), because(&note.reason));
                (Code::KillSwitchEngaged, what, "release the kill switch")
            }
            Obstacle::Mode(subject, mode, note) => {
                let what = format!("the mode of {} is {mode}{}", scope(subject), because(&note.reason));
                (Code::ModeRestricted, what, "set the mode to normal")
            }
            // An operator has forced this breaker open.
            Obstacle::TrippedBreaker(venue, note) => {
                (Code::BreakerOpen, breaker_text(venue, "forced_open", &note.reason), "reset the breaker")
            }
            Obstacle::Breaker(venue, phase, note) => {
                let next = if *phase == Phase::Unauthorized {
                    "reset the breaker"
                } else {
                    "wait: it closes by itself"
                };
                (Code::BreakerOpen, breaker_text(venue, phase.as_str(), &note.reason), next)
            }
            Obstacle::DirectBreaker(account, breaker) => {
                let what = direct_breaker_text(account, breaker);
                (Code::BreakerOpen, what, "wait: it closes by itself")
            }
            Obstacle::TradingBlock(_) if !self.state.level().is_served() => {
                (Code::AccountClosed, "the upgrade is not finished".into(), "tenure upgrade plan")
            }
            // The leader reconciles only the accounts that it follows, so this block would never end by
            // itself.
            Obstacle::TradingBlock(_) if !self.account.is_followed() => (
                Code::AccountClosed,
                "it needs reconciliation, and the leader does not watch it".into(),
                "set watch = true or reconciliation = false in the desk file",
            ),
            Obstacle::TradingBlock(block) => (Code::AccountClosed, block.to_string(), block.cause.remedy()),
            Obstacle::Difference(_, block) => (Code::BalanceDiffers, block.to_string(), block.cause.remedy()),
            Obstacle::Restriction(block) => {
                let code = match block.cause {
                    BlockCause::Liquidation => Code::PositionLiquidated,
                    BlockCause::Settings => Code::SettingsDiffer,
                    BlockCause::Assets => Code::AssetsDiffer,
                    _ => Code::PositionDiffers,
                };
                (code, block.to_string(), block.cause.remedy())
            }
            Obstacle::DiskLow => {
                let what = "no majority of the nodes has free disk space: only stops and exits pass";
                (Code::DiskLow, what.into(), "free disk space")
            }
            Obstacle::OrderStoreFull => (
                Code::OrderStoreFull,
                "the order store is full: only the reserves of the strategies are left".into(),
                "cancel open orders but no stops, and resolve those of tenure order unresolved",
            ),
            Obstacle::KeyStoreFull => (
                Code::OrderStoreFull,
                "the key store is full: new orders need keys that begin with a timestamp".into(),
                "let the bots use keys that begin with a timestamp",
            ),
            Obstacle::LossLimit(key) => (
                Code::LossLimitReached,
                format!("{key} is beyond its daily_loss_max: only reducing orders pass"),
                "wait for the next trading day, or raise the limit in the desk file",
            ),
        }
    }
}

/// Describes the breaker of a direct account that is not closed.
pub fn direct_breaker_text(account: &AccountId, breaker: &DirectBreaker) -> String {
    let text = breaker_text(format_args!("account {account}"), breaker.phase.as_str(), &breaker.note.reason);
    format!("{text}; exits and stops pass it")
}

/// Returns the subject of the problem that reports an obstacle, or `None` if that is its account.
fn subject_of(obstacle: &Obstacle<'_>) -> Option<String> {
    match obstacle {
        Obstacle::KillSwitch(subject, _) | Obstacle::Mode(subject, ..) => Some(scope(subject)),
        Obstacle::TrippedBreaker(venue, _) | Obstacle::Breaker(venue, ..) => Some(venue.to_string()),
        // All accounts share the store.
        Obstacle::OrderStoreFull | Obstacle::KeyStoreFull => Some(String::new()),
        _ => None,
    }
}

/// Returns the subject of a switch as the command line writes it, such as `account:main`.
fn scope(subject: &Subject) -> String {
    subject.to_string().replacen(' ', ":", 1)
}

fn breaker_text(venue: impl Display, state: &str, reason: &str) -> String {
    format!("the circuit breaker of {venue} is {}{}", state.replace('_', " "), because(reason))
}

/// Returns an obstacle that stops a whole account, and that no operator has ordered.
fn stop(code: Code, what: impl Into<String>, next: &str) -> v1::Obstacle {
    v1::Obstacle {
        code: code.as_str().into(),
        what: what.into(),
        next: next.into(),
        stops: true,
        ..v1::Obstacle::default()
    }
}
