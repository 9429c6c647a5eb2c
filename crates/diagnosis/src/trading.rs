//! The problems of trading: everything that stops orders or would stop them after a failover, and orders with an unknown outcome.

use std::collections::BTreeMap;

use domain::trading::BlockCause;
use wire::switch::{Mode, breaker_word, scope_of};
use wire::v1::{self, BreakerState, Problem};

use crate::limits::{EXCHANGE_CLOCK_DIFFERENCE_MAX_MS, SYMBOLS_NAMED_MAX};
use crate::name;
use crate::problem::{Code, caused_by};

pub(crate) fn problems(view: &v1::Diagnosis) -> Vec<Problem> {
    let causes = Causes::of(view);

    let mut problems: Vec<Problem> = causes.exchanges_down.iter().map(exchange_down).collect();
    problems.extend(view.accounts.iter().flat_map(|it| account(it, &causes)));
    problems.extend(full_store(view));
    problems.extend(view.findings.iter().map(finding));
    problems.extend(view.notes.iter().filter(|note| note.is_warning).map(|note| warning(note, &causes)));
    problems.extend(view.breakers.iter().map(|it| breaker(it, &causes)));
    problems.extend(view.nodes.iter().flat_map(|node| ways(node, &causes)));
    problems.extend(view.kill_switches.iter().map(kill_switch));
    problems.extend(view.modes.iter().map(mode));
    problems.extend(view.nodes.iter().flat_map(clocks));
    problems.extend(view.nodes.iter().flat_map(|node| keys(node, &causes)));
    problems
}

/// The faults from which other problems of trading follow.
struct Causes<'a> {
    view: &'a v1::Diagnosis,
    /// The exchanges that none of several nodes reaches, each with the error of one.
    exchanges_down: BTreeMap<&'a str, &'a str>,
}

impl<'a> Causes<'a> {
    fn of(view: &'a v1::Diagnosis) -> Self {
        let mut faults: BTreeMap<&str, Vec<Option<&str>>> = BTreeMap::new();
        for way in view.nodes.iter().flat_map(|node| &node.ways) {
            faults.entry(&way.venue).or_default().push(way.fault.as_deref());
        }

        faults.retain(|_, of_nodes| of_nodes.len() > 1 && of_nodes.iter().all(Option::is_some));
        let exchanges_down = faults.into_iter().filter_map(|(venue, of_nodes)| Some((venue, of_nodes[0]?)));
        Self { view, exchanges_down: exchanges_down.collect() }
    }

    fn exchange_down(&self, venue: &str) -> Option<Code> {
        self.exchanges_down.contains_key(venue).then_some(Code::ExchangeDown)
    }

    /// Returns the fault that keeps the leader from reconciling an account: one of the cluster, or of the account's exchange.
    fn of_exchange(&self, account: &str) -> Option<Code> {
        if self.view.leader.is_none() {
            return Some(Code::NoQuorum);
        }

        let venue = &self.view.verdicts.iter().find(|verdict| verdict.account == account)?.venue;
        let is_failing =
            |it: &v1::StandingBreaker| it.venue == *venue && it.state() != BreakerState::ForcedOpen;
        self.exchange_down(venue).or(self.view.breakers.iter().any(is_failing).then_some(Code::BreakerOpen))
    }

    fn refused_key(&self, account: &str) -> Option<Code> {
        let closure = self.view.accounts.iter().find(|it| it.account == account)?.closure.as_ref()?;
        (closure.code == BlockCause::Key.as_str()).then_some(Code::AccountClosed)
    }

    fn of_account(&self, account: &str) -> Option<Code> {
        self.refused_key(account).or_else(|| self.of_exchange(account))
    }
}

fn exchange_down((venue, fault): (&&str, &&str)) -> Problem {
    let next = "check the exchange's status and your connection to it; trading resumes by itself";
    Code::ExchangeDown.warning(format!("no node reaches {venue}: {fault}"), next)
}

/// The store is the same for all accounts.
fn full_store(view: &v1::Diagnosis) -> Option<Problem> {
    let mut obstacles = view.verdicts.iter().flat_map(|verdict| &verdict.obstacles);
    let obstacle = obstacles.find(|obstacle| obstacle.code == Code::OrderStoreFull.as_str())?;
    Some(Code::OrderStoreFull.warning(&obstacle.what, &obstacle.next))
}

fn account(state: &v1::GatewayAccount, causes: &Causes<'_>) -> Vec<Problem> {
    let v1::GatewayAccount { account, unresolved, closure, closed_symbols, reconciled: _ } = state;
    let cause_of = |block_code: &str| {
        let waits_for_exchange = [BlockCause::TakeOver, BlockCause::Unread, BlockCause::UnresolvedOrder];
        causes.of_exchange(account).filter(|_| waits_for_exchange.iter().any(|it| it.as_str() == block_code))
    };

    let mut problems = Vec::new();
    if let Some(v1::Closure { code, cause, next }) = closure {
        let problem =
            Code::AccountClosed.warning(format!("account {account} takes no orders: {cause}"), next);
        problems.push(caused_by(cause_of(code), problem));
    }
    let code = |group: &v1::ClosedSymbols| group.closure.as_ref().map(|closure| closure.code.clone());
    for alike in closed_symbols.chunk_by(|one, other| code(one) == code(other)) {
        let named = named_symbols(alike.iter().flat_map(|group| &group.symbols));
        let v1::Closure { code, cause, next } = alike[0].closure.clone().unwrap_or_default();
        let what = format!("account {account} takes no orders in {named}: {cause}");
        problems.push(caused_by(cause_of(&code), Code::SymbolsClosed.warning(what, next)));
    }
    if *unresolved > 0 {
        let problem = Code::OrdersUnresolved.warning(
            format!("account {account} has unresolved orders: {unresolved}"),
            format!("tenure order unresolved --account {account}"),
        );
        problems.push(caused_by(causes.of_account(account), problem));
    }
    problems
}

/// Returns the first symbols, and the number of the others.
pub(crate) fn named_symbols<'a>(symbols: impl Iterator<Item = &'a String>) -> String {
    let mut symbols = symbols.map(String::as_str);
    let named = Vec::from_iter(symbols.by_ref().take(SYMBOLS_NAMED_MAX)).join(", ");
    match symbols.count() {
        0 => named,
        count => format!("{named} and {count} more"),
    }
}

fn finding(finding: &v1::Finding) -> Problem {
    let v1::Finding { id, account, asset, expected, actual, since_ms, effect } = finding;
    let effect = if effect == "warn" { String::new() } else { format!("; the account is {effect}") };
    let problem = Code::BalanceDiffers.warning(
        format!(
            "account {account} has {actual} {asset} at its exchange, and the log expects {expected}{effect}"
        ),
        format!("check it at the exchange, then: tenure reconcile accept {id} --reason WHY"),
    );
    Problem { since_unix_ms: Some(*since_ms), ..problem }
}

fn warning(note: &v1::TradingNote, causes: &Causes<'_>) -> Problem {
    let v1::TradingNote { code, what, next, account, is_warning: _ } = note.clone();
    let problem = Problem { code, severity: v1::Severity::Warning.into(), what, next, ..Problem::default() };

    // A standby can announce itself only to a cluster that works.
    let is_of_quorum = problem.code == Code::StandbysMissing.as_str() && causes.view.leader.is_none();
    let cause = if is_of_quorum {
        Some(Code::NoQuorum)
    } else {
        account.and_then(|account| causes.of_account(&account))
    };
    caused_by(cause, problem)
}

fn breaker(breaker: &v1::StandingBreaker, causes: &Causes<'_>) -> Problem {
    let v1::StandingBreaker { venue, reason, state: _ } = breaker;
    let state = breaker_word(breaker.state()).replace('_', " ");
    let what = format!("the circuit breaker of {venue} is {state}{}", because(reason));

    let cause = causes.exchange_down(venue).filter(|_| breaker.state() == BreakerState::Open);
    caused_by(cause, Code::BreakerOpen.warning(what, "tenure breaker list"))
}

pub(crate) fn because(reason: &str) -> String {
    if reason.is_empty() { String::new() } else { format!(" ({reason})") }
}

fn kill_switch(switch: &v1::Switch) -> Problem {
    let scope = scope_of(switch);
    Code::KillSwitchEngaged.warning(
        format!("the kill switch of {scope} is engaged"),
        format!("tenure kill-switch release --scope {scope} --reason WHY"),
    )
}

fn mode(switch: &v1::Switch) -> Problem {
    let scope = scope_of(switch);
    Code::ModeRestricted.warning(
        format!("the mode of {scope} is {}", Mode(switch.mode())),
        format!("tenure mode set normal --scope {scope} --reason WHY"),
    )
}

fn ways(node: &v1::DiagnosedNode, causes: &Causes<'_>) -> impl Iterator<Item = Problem> {
    node.ways.iter().filter_map(|way| {
        let what = format!("{} has no way to {}: {}", name(node), way.venue, way.fault.as_ref()?);
        let problem =
            Code::ExchangeUnreachable.warning(what, "see \"Ways to the exchange\" in docs/exchanges.md");
        Some(caused_by(causes.exchange_down(&way.venue), problem))
    })
}

fn clocks(node: &v1::DiagnosedNode) -> impl Iterator<Item = Problem> {
    let clocks = node.exchange_clocks.iter().map(|clock| (&clock.venue, clock.ahead_ms.unsigned_abs()));
    clocks.filter(|(_, ms)| *ms > EXCHANGE_CLOCK_DIFFERENCE_MAX_MS).map(|(venue, ms)| {
        let what = format!("the clock of {} differs from that of {venue} by {ms} ms", name(node));
        Code::ExchangeClockSkew.warning(what, "check the time service (NTP) of that machine")
    })
}

fn keys(node: &v1::DiagnosedNode, causes: &Causes<'_>) -> impl Iterator<Item = Problem> {
    node.key_faults.iter().map(|v1::KeyFault { account, fault }| {
        let what = format!("{} could not trade on account {account} if it led: {fault}", name(node));
        let problem = Code::ApiKeyUnusable.warning(what, "see \"API keys\" in docs/exchanges.md");
        caused_by(causes.refused_key(account), problem)
    })
}
