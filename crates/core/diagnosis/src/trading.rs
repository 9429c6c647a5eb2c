//! The problems of trading: everything that stops orders or would stop them after a failover, and orders with
//! an unknown outcome.
//!
//! In the API, a trading block is a `Closure`, and a node's connectivity to an exchange is a `Way`. A problem
//! that follows from another is marked with [`caused_by`], so that one fault of an exchange does not look
//! like many.

use std::collections::BTreeMap;

use domain::trading::BlockCause;
use wire::switch::{Mode, breaker_word, scope_of};
use wire::v1::{self, BreakerState, Problem};

use crate::limits::{EXCHANGE_CLOCK_DIFFERENCE_MAX_MS, SYMBOLS_NAMED_MAX};
use crate::problem::{Code, about, caused_by};
use crate::survey::name;

/// Returns all problems of trading, in the order in which the operator sees them.
pub(crate) fn problems(view: &v1::Diagnosis) -> Vec<Problem> {
    let causes = Causes::of(view);
    let mut problems = Vec::new();

    for (venue, fault) in &causes.exchanges_down {
        problems.push(exchange_down(venue, fault));
    }
    for account in &view.accounts {
        problems.extend(account_problems(account, &causes));
    }
    problems.extend(full_store(view));
    problems.extend(view.verdicts.iter().filter_map(|verdict| failing_orders(verdict, &causes)));
    problems.extend(view.findings.iter().map(finding_problem));
    for note in view.notes.iter().filter(|note| note.is_warning) {
        problems.push(note_problem(note, &causes));
    }

    for breaker in &view.breakers {
        problems.push(open_breaker(breaker, &causes));
    }
    for node in &view.nodes {
        problems.extend(broken_routes(node, &causes));
    }

    problems.extend(view.kill_switches.iter().map(kill_switch));
    problems.extend(view.modes.iter().map(restricted_mode));

    problems.extend(view.nodes.iter().flat_map(skewed_clocks));
    for node in &view.nodes {
        problems.extend(unusable_keys(node, &causes));
    }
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
        // Each venue gets one item for each node: the fault of its route, or `None` if the route works.
        let mut faults_by_venue: BTreeMap<&str, Vec<Option<&str>>> = BTreeMap::new();
        for route in view.nodes.iter().flat_map(|node| &node.ways) {
            faults_by_venue.entry(&route.venue).or_default().push(route.fault.as_deref());
        }

        // The fault of a single node may be its own, so it takes several to blame the exchange.
        let mut exchanges_down = BTreeMap::new();
        for (venue, faults) in faults_by_venue {
            let is_down = faults.len() > 1 && faults.iter().all(Option::is_some);
            if is_down && let Some(fault) = faults[0] {
                exchanges_down.insert(venue, fault);
            }
        }
        Self { view, exchanges_down }
    }

    /// Returns the cause if no node reaches this venue.
    fn exchange_down(&self, venue: &str) -> Option<Code> {
        self.exchanges_down.contains_key(venue).then_some(Code::ExchangeDown)
    }

    /// Returns the fault that keeps the leader from reconciling an account: one of the cluster, or of the
    /// account's exchange.
    fn of_exchange(&self, account: &str) -> Option<Code> {
        if self.view.leader.is_none() {
            return Some(Code::NoQuorum);
        }

        let venue = &self.view.verdicts.iter().find(|verdict| verdict.account == account)?.venue;
        if let Some(cause) = self.exchange_down(venue) {
            return Some(cause);
        }

        // The view lists only breakers that are not closed. One that an operator has forced open is no fault
        // of the exchange.
        let mut breakers = self.view.breakers.iter();
        let is_failing =
            breakers.any(|breaker| breaker.venue == *venue && breaker.state() != BreakerState::ForcedOpen);
        is_failing.then_some(Code::BreakerOpen)
    }

    /// Returns the cause if an account is blocked because of its API key.
    fn refused_key(&self, account: &str) -> Option<Code> {
        let state = self.view.accounts.iter().find(|state| state.account == account)?;
        let block = state.closure.as_ref()?;
        (block.code == BlockCause::Key.as_str()).then_some(Code::AccountClosed)
    }

    /// Returns the fault behind a trading block of an account. Only a block that ends by reading the exchange
    /// has one.
    fn of_block(&self, account: &str, block_code: &str) -> Option<Code> {
        let waiting_for_exchange = [BlockCause::TakeOver, BlockCause::Unread, BlockCause::UnresolvedOrder];
        if waiting_for_exchange.iter().any(|cause| cause.as_str() == block_code) {
            self.of_exchange(account)
        } else {
            None
        }
    }

    /// Returns the fault that keeps the leader from using an account: its API key, the cluster, or its
    /// exchange.
    fn of_account(&self, account: &str) -> Option<Code> {
        self.refused_key(account).or_else(|| self.of_exchange(account))
    }
}

fn exchange_down(venue: &str, fault: &str) -> Problem {
    let next = "check the exchange's status and your connection to it; trading resumes by itself";
    about(venue, Code::ExchangeDown.warning(format!("no node reaches {venue}: {fault}"), next))
}

/// Returns the problem of a full order store. All accounts share the store, so the first obstacle serves for
/// all.
fn full_store(view: &v1::Diagnosis) -> Option<Problem> {
    let mut obstacles = view.verdicts.iter().flat_map(|verdict| &verdict.obstacles);
    let obstacle = obstacles.find(|obstacle| obstacle.code == Code::OrderStoreFull.as_str())?;
    Some(Code::OrderStoreFull.warning(&obstacle.what, &obstacle.next))
}

/// Returns the problem of an account whose valid orders keep failing, with the text of the widest such
/// obstacle.
fn failing_orders(verdict: &v1::Verdict, causes: &Causes<'_>) -> Option<Problem> {
    let v1::Verdict { account, obstacles, .. } = verdict;
    let mut failing = obstacles.iter().filter(|obstacle| obstacle.code == Code::OrdersFailing.as_str());
    let first = failing.next()?;
    let more = match failing.count() {
        0 => String::new(),
        count => format!("; and {count} more like this"),
    };

    let problem =
        Code::OrdersFailing.warning(format!("on account {account}, {}{more}", first.what), &first.next);
    Some(caused_by(causes.of_account(account), about(account, problem)))
}

/// Returns the problems of one account: its own trading block, those of its symbols, and its unresolved
/// orders.
fn account_problems(state: &v1::GatewayAccount, causes: &Causes<'_>) -> Vec<Problem> {
    let v1::GatewayAccount { account, unresolved, closure: block, closed_symbols, reconciled: _ } = state;
    let mut problems = Vec::new();

    if let Some(v1::Closure { code, cause, next }) = block {
        let problem =
            Code::AccountClosed.warning(format!("account {account} takes no orders: {cause}"), next);
        problems.push(caused_by(causes.of_block(account, code), problem));
    }

    // Adjacent groups of symbols with the same code make one problem, with the text of the first.
    for groups in closed_symbols.chunk_by(|one, other| block_code(one) == block_code(other)) {
        let named = named_symbols(groups.iter().flat_map(|group| &group.symbols));
        let v1::Closure { code, cause, next } = groups[0].closure.clone().unwrap_or_default();
        let what = format!("account {account} takes no orders in {named}: {cause}");
        problems.push(caused_by(causes.of_block(account, &code), Code::SymbolsClosed.warning(what, next)));
    }

    if *unresolved > 0 {
        let problem = Code::OrdersUnresolved.warning(
            format!("account {account} has unresolved orders: {unresolved}"),
            format!("tenure order unresolved --account {account}"),
        );
        problems.push(caused_by(causes.of_account(account), problem));
    }
    problems.into_iter().map(|problem| about(account, problem)).collect()
}

fn block_code(group: &v1::ClosedSymbols) -> Option<&str> {
    group.closure.as_ref().map(|block| block.code.as_str())
}

/// Returns the first [`SYMBOLS_NAMED_MAX`] symbols as a list for a message, and the number of the others.
pub(crate) fn named_symbols<'a>(symbols: impl Iterator<Item = &'a String>) -> String {
    let mut symbols = symbols.map(String::as_str);
    let named = Vec::from_iter(symbols.by_ref().take(SYMBOLS_NAMED_MAX)).join(", ");
    match symbols.count() {
        0 => named,
        count => format!("{named} and {count} more"),
    }
}

/// Returns the problem of a finding. Unless it is one of the journal, one with a symbol concerns a futures
/// position, and any other a balance.
fn finding_problem(finding: &v1::Finding) -> Problem {
    let v1::Finding { id, account, since_ms, what, .. } = finding;
    if matches!(finding.kind.as_str(), "not_listed" | "unreadable") {
        return journal_difference(finding);
    }
    let Some(symbol) = &finding.symbol else { return balance_difference(finding) };

    // The order of a finding is one that the exchange has forced: a liquidation, or auto-deleveraging.
    let code = if finding.order_id.is_some() { Code::PositionLiquidated } else { Code::PositionDiffers };
    let problem = code.warning(
        format!("account {account} takes only reducing orders in {symbol}: {what}"),
        format!("check it at the exchange, then: tenure reconcile accept {id} --reason WHY"),
    );
    Problem { since_unix_ms: Some(*since_ms), subject: format!("{account} {symbol}"), ..problem }
}

fn journal_difference(v1::Finding { id, account, symbol, what, .. }: &v1::Finding) -> Problem {
    let problem = Code::JournalDiffers.warning(
        format!("account {account}: {what}"),
        format!("check it at the exchange, then: tenure reconcile accept {id} --reason WHY"),
    );
    Problem { subject: format!("{account} {}", symbol.as_deref().unwrap_or("income")), ..problem }
}

/// Returns the problem of a balance that differs between the exchange and the log.
fn balance_difference(finding: &v1::Finding) -> Problem {
    let v1::Finding { id, account, asset, expected, actual, since_ms, effect, .. } = finding;
    // The effect is the account's setting `on_difference`. With `warn` it restricts nothing.
    let effect = if effect == "warn" { String::new() } else { format!("; the account is {effect}") };

    let problem = Code::BalanceDiffers.warning(
        format!(
            "account {account} has {actual} {asset} at its exchange, and the log expects {expected}{effect}"
        ),
        format!("check it at the exchange, then: tenure reconcile accept {id} --reason WHY"),
    );
    Problem { since_unix_ms: Some(*since_ms), subject: format!("{account} {asset}"), ..problem }
}

/// Converts a node's warning about trading, which brings its own code and texts.
fn note_problem(note: &v1::TradingNote, causes: &Causes<'_>) -> Problem {
    let v1::TradingNote { code, what, next, account, subject, is_warning: _ } = note.clone();
    let is_critical = matches!(
        Code::from_name(&code),
        Some(Code::OrdersUnclaimed | Code::ElectionVacant | Code::ElectionEndless)
    );
    let severity = if is_critical { v1::Severity::Critical } else { v1::Severity::Warning };
    let problem = Problem { code, severity: severity.into(), what, next, subject, ..Problem::default() };

    // A standby can announce itself only to a cluster that works.
    let is_due_to_lost_quorum =
        problem.code == Code::StandbysMissing.as_str() && causes.view.leader.is_none();
    let cause = if is_due_to_lost_quorum {
        Some(Code::NoQuorum)
    } else {
        account.and_then(|account| causes.of_account(&account))
    };
    caused_by(cause, problem)
}

/// Returns the problem of a circuit breaker that is not closed.
fn open_breaker(breaker: &v1::StandingBreaker, causes: &Causes<'_>) -> Problem {
    let v1::StandingBreaker { venue, reason, state: _ } = breaker;
    let state = breaker_word(breaker.state()).replace('_', " ");
    let what = format!("the circuit breaker of {venue} is {state}{}", because(reason));

    // An unreachable exchange explains only this state: not a ban, for example, or an operator's order.
    let cause = if breaker.state() == BreakerState::Open { causes.exchange_down(venue) } else { None };
    caused_by(cause, about(venue, Code::BreakerOpen.warning(what, "tenure breaker list")))
}

/// Returns a reason in parentheses, to be appended to a message; nothing if there is no reason.
pub(crate) fn because(reason: &str) -> String {
    if reason.is_empty() { String::new() } else { format!(" ({reason})") }
}

/// Returns the command that lifts a control: `command`, unless `tenure stop` has set it.
fn way_out(switch: &v1::Switch, command: &str) -> String {
    let command = if switch.resumable { "resume" } else { command };
    format!("tenure {command} --scope {} --reason WHY", scope_of(switch))
}

fn kill_switch(switch: &v1::Switch) -> Problem {
    let scope = scope_of(switch);
    let problem = Code::KillSwitchEngaged
        .warning(format!("the kill switch of {scope} is engaged"), way_out(switch, "kill-switch release"));
    about(&scope, problem)
}

fn restricted_mode(switch: &v1::Switch) -> Problem {
    let scope = scope_of(switch);

    // The text must stay: released nodes name the incident of a mode by it, and all nodes share incidents.
    let problem = Code::ModeRestricted.warning(
        format!("the mode of {scope} is {}", Mode(switch.mode())),
        way_out(switch, "mode set normal"),
    );
    about(&scope, Problem { mode: switch.mode, ..problem })
}

/// Returns a problem for each exchange that a node cannot reach.
fn broken_routes(node: &v1::DiagnosedNode, causes: &Causes<'_>) -> Vec<Problem> {
    let mut problems = Vec::new();
    for route in &node.ways {
        let Some(fault) = &route.fault else { continue };

        let what = format!("{} cannot reach {}: {fault}", name(node), route.venue);
        let problem =
            Code::ExchangeUnreachable.warning(what, "see \"Routes to the exchange\" in docs/exchanges.md");
        problems.push(caused_by(causes.exchange_down(&route.venue), about(name(node), problem)));
    }
    problems
}

/// Returns a problem for each exchange whose clock differs too much from a node's.
fn skewed_clocks(node: &v1::DiagnosedNode) -> Vec<Problem> {
    let mut problems = Vec::new();
    for v1::ExchangeClock { venue, ahead_ms, .. } in &node.exchange_clocks {
        let ms = ahead_ms.unsigned_abs();
        if ms > EXCHANGE_CLOCK_DIFFERENCE_MAX_MS {
            let what = format!("the clock of {} differs from that of {venue} by {ms} ms", name(node));
            let problem =
                Code::ExchangeClockSkew.warning(what, "check the time service (NTP) of that machine");
            problems.push(about(name(node), problem));
        }
    }
    problems
}

/// Returns a problem for each account whose API key would fail if this node became the leader.
fn unusable_keys(node: &v1::DiagnosedNode, causes: &Causes<'_>) -> impl Iterator<Item = Problem> {
    node.key_faults.iter().map(|v1::KeyFault { account, fault }| {
        let what = format!("{} could not trade on account {account} if it led: {fault}", name(node));
        let problem = Code::ApiKeyUnusable.warning(what, "see \"API keys\" in docs/exchanges.md");
        caused_by(causes.refused_key(account), about(name(node), problem))
    })
}
