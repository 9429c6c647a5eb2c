//! The trading part of `tenure status`: everything that stops orders, and orders with an unknown outcome.
//!
//! `status.rs` creates it from the answers of the nodes, and `reconcile.rs` shows its accounts. Nothing can fail here. A node
//! that does not answer is left out.

use http::account::Finding;
use http::switch::{KillSwitch, TradingMode};
use serde::Serialize;
use wire::switch::breaker_word;
use wire::v1;

use super::Problem;

mod account;
mod way;

use crate::node::exchanges::CLOCK_DIFFERENCE_MAX_MS;
pub use account::Account;
use way::Way;

/// The state of trading, as reported by the node that has applied the most.
#[derive(Serialize)]
pub struct Trading {
    /// Gateway accounts.
    pub accounts: Vec<Account>,
    /// Balances that differ from the log.
    pub findings: Vec<Finding>,
    /// Circuit breakers that are not closed.
    pub breakers: Vec<Breaker>,
    /// Kill switches that are engaged.
    pub kill_switches: Vec<KillSwitch>,
    /// Trading modes other than normal.
    pub modes: Vec<TradingMode>,
    /// Clock differences, from each node that has asked an exchange for its time.
    pub exchange_clocks: Vec<ExchangeClock>,
    /// API keys that do not work at a node, so that it could not trade on the account if it led.
    pub key_faults: Vec<KeyFault>,
    /// The way of each node to each exchange.
    pub ways: Vec<Way>,
    /// Observations of the leader that are no problems: where the desk allows more than the exchange.
    pub notes: Vec<Note>,
    /// Observations of the leader that are problems.
    #[serde(skip)]
    warnings: Vec<Note>,
}

#[derive(Serialize)]
pub struct Note {
    pub what: String,
    pub next: String,
}

#[derive(Serialize)]
pub struct Breaker {
    pub venue: String,
    pub state: String,
    pub reason: String,
}

#[derive(Serialize)]
pub struct ExchangeClock {
    pub venue: String,
    pub node: String,
    /// How far the exchange's clock is ahead of the node's.
    pub ahead_ms: i64,
}

#[derive(Serialize)]
pub struct KeyFault {
    pub node: String,
    pub account: String,
    pub fault: String,
}

impl Trading {
    pub fn new(answers: &[v1::StatusResponse]) -> Self {
        let applied = |answer: &&v1::StatusResponse| answer.node.as_ref().map_or(0, |node| node.applied);
        let newest = answers.iter().max_by_key(applied).cloned().unwrap_or_default();
        let v1::StatusResponse { accounts, findings, breakers, kill_switches, modes, .. } = newest;
        let notes = |is_warning| {
            let notes =
                answers.iter().flat_map(|answer| &answer.notes).filter(|it| it.is_warning == is_warning);
            notes.map(|it| Note { what: it.what.clone(), next: it.next.clone() }).collect()
        };
        let breaker = |it: v1::StandingBreaker| {
            let state = breaker_word(it.state());
            Breaker { venue: it.venue, state, reason: it.reason }
        };
        Self {
            accounts: accounts.into_iter().map(Account::from).collect(),
            findings: findings.into_iter().map(Finding::from).collect(),
            breakers: breakers.into_iter().map(breaker).collect(),
            kill_switches: kill_switches.into_iter().map(KillSwitch::from).collect(),
            modes: modes.into_iter().map(TradingMode::from).collect(),
            exchange_clocks: answers.iter().flat_map(exchange_clocks).collect(),
            key_faults: answers.iter().flat_map(key_faults).collect(),
            ways: answers.iter().flat_map(Way::all).collect(),
            notes: notes(false),
            warnings: notes(true),
        }
    }

    pub fn problems(&self) -> Vec<Problem> {
        let Self {
            accounts,
            findings,
            breakers,
            kill_switches,
            modes,
            exchange_clocks,
            key_faults,
            ways,
            warnings,
            notes: _,
        } = self;
        let warnings = warnings.iter().map(|it| warning(it.what.clone(), it.next.clone()));
        let accounts = accounts
            .iter()
            .flat_map(Account::problems)
            .chain(findings.iter().map(finding_problem))
            .chain(warnings);
        let breakers = breakers.iter().map(Breaker::problem).chain(ways.iter().filter_map(Way::problem));
        let kill_switches = kill_switches.iter().map(|it| {
            let what = format!("the kill switch of {} is engaged", it.scope);
            warning(what, format!("tenure kill-switch release --scope {} --reason WHY", it.scope))
        });
        let modes = modes.iter().map(|it| {
            let what = format!("the mode of {} is {}", it.scope, it.mode);
            warning(what, format!("tenure mode set normal --scope {} --reason WHY", it.scope))
        });
        let clocks = exchange_clocks.iter().filter(|it| it.ahead_ms.unsigned_abs() > CLOCK_DIFFERENCE_MAX_MS);
        let clocks = clocks.map(|it| {
            let ExchangeClock { venue, node, ahead_ms } = it;
            let what = format!("the clock of {node} differs from that of {venue} by {} ms", ahead_ms.abs());
            warning(what, "check the time service (NTP) of that machine".into())
        });
        let keys = key_faults.iter().map(|KeyFault { node, account, fault }| {
            let what = format!("{node} could not trade on account {account} if it led: {fault}");
            warning(what, "see \"API keys\" in docs/exchanges.md".into())
        });
        accounts.chain(breakers).chain(kill_switches).chain(modes).chain(clocks).chain(keys).collect()
    }
}

pub(super) fn name(answer: &v1::StatusResponse) -> String {
    let member = answer.node.as_ref().and_then(|node| node.member.as_ref());
    member.map(|member| member.name.clone()).unwrap_or_default()
}

fn key_faults(answer: &v1::StatusResponse) -> Vec<KeyFault> {
    let node = name(answer);
    let fault = |it: &v1::KeyFault| {
        let v1::KeyFault { account, fault } = it.clone();
        KeyFault { node: node.clone(), account, fault }
    };
    answer.key_faults.iter().map(fault).collect()
}

fn exchange_clocks(answer: &v1::StatusResponse) -> Vec<ExchangeClock> {
    let node = name(answer);
    let clock = |it: &v1::ExchangeClock| {
        let v1::ExchangeClock { venue, ahead_ms } = it.clone();
        ExchangeClock { venue, node: node.clone(), ahead_ms }
    };
    answer.exchange_clocks.iter().map(clock).collect()
}

pub(super) fn warning(what: String, next: String) -> Problem {
    Problem { severity: "warning", what, since: None, next }
}

fn finding_problem(Finding { id, account, asset, expected, actual, since, effect }: &Finding) -> Problem {
    let effect = if effect == "warn" { String::new() } else { format!("; the account is {effect}") };
    let what = format!(
        "account {account} has {actual} {asset} at its exchange, and the log expects {expected}{effect}"
    );
    let next = format!("check it at the exchange, then: tenure reconcile accept {id} --reason WHY");
    Problem { since: since.clone(), ..warning(what, next) }
}

impl Breaker {
    fn problem(&self) -> Problem {
        let Self { venue, state, reason } = self;
        let why = if reason.is_empty() { String::new() } else { format!(" ({reason})") };
        let what = format!("the circuit breaker of {venue} is {}{why}", state.replace('_', " "));
        warning(what, "tenure breaker list".into())
    }
}
