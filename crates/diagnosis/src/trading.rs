//! The problems of trading: everything that stops orders or would stop them after a failover, and orders with an unknown outcome.

use wire::switch::{Mode, breaker_word, scope_of};
use wire::v1::{self, Problem};

use crate::limits::{EXCHANGE_CLOCK_DIFFERENCE_MAX_MS, SYMBOLS_NAMED_MAX};
use crate::name;
use crate::problem::Code;

pub(crate) fn problems(view: &v1::Diagnosis) -> Vec<Problem> {
    let mut problems: Vec<Problem> = view.accounts.iter().flat_map(account).collect();
    problems.extend(view.findings.iter().map(finding));
    problems.extend(view.notes.iter().filter(|note| note.is_warning).map(warning));
    problems.extend(view.breakers.iter().map(breaker));
    problems.extend(view.nodes.iter().flat_map(ways));
    problems.extend(view.kill_switches.iter().map(kill_switch));
    problems.extend(view.modes.iter().map(mode));
    problems.extend(view.nodes.iter().flat_map(clocks));
    problems.extend(view.nodes.iter().flat_map(keys));
    problems
}

fn account(state: &v1::GatewayAccount) -> Vec<Problem> {
    let v1::GatewayAccount { account, unresolved, closure, closed_symbols, reconciled: _ } = state;
    let mut problems = Vec::new();
    if let Some(v1::Closure { cause, next, .. }) = closure {
        problems
            .push(Code::AccountClosed.warning(format!("account {account} takes no orders: {cause}"), next));
    }
    let code = |group: &v1::ClosedSymbols| group.closure.as_ref().map(|closure| closure.code.clone());
    for alike in closed_symbols.chunk_by(|one, other| code(one) == code(other)) {
        let mut symbols = alike.iter().flat_map(|group| &group.symbols).map(String::as_str);
        let named = Vec::from_iter(symbols.by_ref().take(SYMBOLS_NAMED_MAX)).join(", ");
        let more = match symbols.count() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        let v1::Closure { cause, next, .. } = alike[0].closure.clone().unwrap_or_default();
        let what = format!("account {account} takes no orders in {named}{more}: {cause}");
        problems.push(Code::SymbolsClosed.warning(what, next));
    }
    if *unresolved > 0 {
        problems.push(Code::OrdersUnresolved.warning(
            format!("account {account} has unresolved orders: {unresolved}"),
            format!("tenure order unresolved --account {account}"),
        ));
    }
    problems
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

fn warning(note: &v1::TradingNote) -> Problem {
    let v1::TradingNote { code, what, next, is_warning: _ } = note.clone();
    Problem { code, severity: v1::Severity::Warning.into(), what, since_unix_ms: None, next }
}

fn breaker(breaker: &v1::StandingBreaker) -> Problem {
    let v1::StandingBreaker { venue, reason, state: _ } = breaker;
    let state = breaker_word(breaker.state()).replace('_', " ");
    let why = if reason.is_empty() { String::new() } else { format!(" ({reason})") };
    Code::BreakerOpen
        .warning(format!("the circuit breaker of {venue} is {state}{why}"), "tenure breaker list")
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

fn ways(node: &v1::DiagnosedNode) -> impl Iterator<Item = Problem> {
    node.ways.iter().filter_map(|way| {
        let what = format!("{} has no way to {}: {}", name(node), way.venue, way.fault.as_ref()?);
        Some(Code::ExchangeUnreachable.warning(what, "see \"Ways to the exchange\" in docs/exchanges.md"))
    })
}

fn clocks(node: &v1::DiagnosedNode) -> impl Iterator<Item = Problem> {
    let clocks = node.exchange_clocks.iter().map(|clock| (&clock.venue, clock.ahead_ms.unsigned_abs()));
    clocks.filter(|(_, ms)| *ms > EXCHANGE_CLOCK_DIFFERENCE_MAX_MS).map(|(venue, ms)| {
        let what = format!("the clock of {} differs from that of {venue} by {ms} ms", name(node));
        Code::ExchangeClockSkew.warning(what, "check the time service (NTP) of that machine")
    })
}

fn keys(node: &v1::DiagnosedNode) -> impl Iterator<Item = Problem> {
    node.key_faults.iter().map(|v1::KeyFault { account, fault }| {
        let what = format!("{} could not trade on account {account} if it led: {fault}", name(node));
        Code::ApiKeyUnusable.warning(what, "see \"API keys\" in docs/exchanges.md")
    })
}
