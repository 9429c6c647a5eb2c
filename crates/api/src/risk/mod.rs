//! Words for the risk rules: the problems in a status, the warnings about a desk file, and the effects of an upgrade.
//!
//! Each problem names the command that ends it, or says that it ends by itself. Nothing can fail here.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use domain::orders::reason::Field;
use domain::state::{RiskProblem, Stranded};
use domain::trading::incident::IgnoredPrice;
use domain::trading::limits::Limits;
use domain::trading::{Configuration, Day, LimitKey, Owner, PositionKey, Total};
use domain::{State, Symbol, level};
use wire::v1;

use crate::limits::RISK_NOTES_PER_CODE_MAX;

mod code;

pub use code::RiskCode;

/// Returns the observations about positions and limits at a wall-clock time.
pub(crate) fn notes(state: &State, wall_ms: i64) -> Vec<v1::TradingNote> {
    let mut by_code: BTreeMap<String, Vec<v1::TradingNote>> = BTreeMap::new();
    for note in state.risk_problems(wall_ms).iter().map(note) {
        by_code.entry(note.code.clone()).or_default().push(note);
    }

    for notes in by_code.values_mut().filter(|notes| notes.len() > RISK_NOTES_PER_CODE_MAX) {
        let more = notes.len() - RISK_NOTES_PER_CODE_MAX;
        notes.truncate(RISK_NOTES_PER_CODE_MAX);
        notes[RISK_NOTES_PER_CODE_MAX - 1].what += &format!("; and {more} more like this");
    }
    by_code.into_values().flatten().collect()
}

fn note(problem: &RiskProblem) -> v1::TradingNote {
    let (code, what, next) = match problem {
        RiskProblem::ExitRefused { position, limit, limits } => (
            RiskCode::ExitRefused,
            format!("{limit} of {limits} has refused an exit of {}", named(position)),
            format!("set limit_exits = false in {}, then: tenure desk apply FILE --reason WHY", path(limits)),
        ),
        RiskProblem::PriceIgnored { position, price: IgnoredPrice { order, reported, exchange, .. } } => (
            RiskCode::PriceIgnored,
            format!(
                "a fill of order {order} in {} was reported at {reported}, and counts at the exchange's price of {exchange}",
                position.symbol
            ),
            format!("check the bot, and: tenure order get {order}; this ends by itself after 15 minutes"),
        ),
        RiskProblem::StopCanceled { position, order } => (
            RiskCode::StopCanceled,
            format!("the cluster has canceled stop {order} of {}, which has no bot", named(position)),
            "start the bot, or close the position: tenure lease exec LEASE -- tenure order submit …".into(),
        ),
        RiskProblem::Unassigned { position: PositionKey { account, symbol, .. }, quantity } => (
            RiskCode::TradesUnassigned,
            format!(
                "trades by hand of {quantity} in {symbol} on account {account} lower what its strategies can reduce"
            ),
            format!(
                "tenure position adjust --account {account} --symbol {symbol} --from by-hand --by {quantity} [--strategy S] --reason WHY"
            ),
        ),
        RiskProblem::CoinsMissing { account, asset, positions, balance } => (
            RiskCode::CoinsMissing,
            format!(
                "the strategies of account {account} are long {positions} {asset}, but its balance is {balance}"
            ),
            format!(
                "bring the coins back, or lower a position: tenure position adjust --account {account} --strategy S --symbol X --by {} --reason WHY",
                balance.minus(*positions)
            ),
        ),
        RiskProblem::Stranded(stranded) => {
            (RiskCode::PositionStranded, describe(stranded), way_out(stranded))
        }
        RiskProblem::DayAhead { day, today } => (
            RiskCode::DayAhead,
            format!(
                "the trading day is {}, but today is {}: the limits of the day will not begin anew",
                date(*day),
                date(*today)
            ),
            "check the clocks, then: tenure desk set-day --reason WHY".into(),
        ),
        RiskProblem::FeesLeftOut { account, asset, amount } => (
            RiskCode::FeesLeftOut,
            format!(
                "today's fees of {amount} {asset} on account {account} are left out of daily_loss_max: {asset} has no price"
            ),
            format!("add a symbol of {asset} to the desk file, and wait for its price"),
        ),
    };

    let is_warning = RiskCode::PROBLEMS.contains(&code);
    v1::TradingNote { is_warning, what, next, code: code.as_str().into() }
}

/// Returns the warnings about a new configuration: limits that would trap a trader, and positions that it would strand.
pub(crate) fn warnings(state: &State, new: &Configuration) -> Vec<String> {
    if state.level() < level::RISK_RULES {
        return Vec::new();
    }

    let unset = trapping_limits(new).map(|key| {
        format!("{}: limit_exits is not set, so these limits can refuse the order that closes a position; set it to false", path(&key))
    });
    let stranded = state.stranded_by(new).into_iter().map(|stranded| {
        format!("{}; restore the name, or afterwards run: {}", describe(&stranded), way_out(&stranded))
    });
    [first_of(unset), first_of(stranded)].concat()
}

/// Returns what feature level 6 will change for the desk; nothing if the cluster has it.
pub(crate) fn upgrade_effects(state: &State, wall_ms: i64) -> Vec<String> {
    let configuration = &state.trading().configuration;
    if state.level() >= level::RISK_RULES || configuration.accounts().next().is_none() {
        return Vec::new();
    }

    let mut effects = Vec::from(
        [
            "an exit passes position_max, can exceed its position only by a tenth, and a stop over a whole position can be replaced",
            "reports of bots on gateway accounts are refused, and a reported price counts only for its own account",
            "fees in a third asset count towards daily_loss_max, and a sale by hand that the holdings cover makes nobody short",
            "a bot that keeps crashing no longer restarts cancel_after_lease_loss_ms",
        ]
        .map(String::from),
    );

    effects.extend(first_of(state.orders_with_stray_reports().map(|order| {
        let when = if order.end_at_venue().is_some() { "at once" } else { "when the exchange closes it" };
        let (reported, confirmed) = (order.filled_quantity(), order.venue.filled());
        format!("order {}: the reports of bots are dropped {when} (filled: {reported} by them, {confirmed} by the exchange)", order.id)
    })));
    effects
        .extend(first_of(trapping_limits(configuration).map(|key| {
            format!("{} can refuse exits; afterwards set limit_exits = false there", path(&key))
        })));

    let stranded = state.stranded_by(configuration).into_iter().map(RiskProblem::Stranded);
    let problems = stranded.chain(state.day_ahead(wall_ms));
    effects
        .extend(first_of(problems.map(|problem| format!("new problem in status: {}", note(&problem).what))));
    effects
}

/// Returns the tables of limits that apply to exits only because they do not say otherwise.
fn trapping_limits(configuration: &Configuration) -> impl Iterator<Item = LimitKey> {
    let tables = |owner: Owner, all: &Limits, by_symbol: &BTreeMap<Symbol, Limits>| {
        let tables =
            [(None, all)].into_iter().chain(by_symbol.iter().map(|(symbol, limits)| (Some(symbol), limits)));
        let unset = tables.filter(|(_, limits)| limits.has_size() && limits.limit_exits.is_none());
        unset
            .map(|(symbol, _)| LimitKey { owner: owner.clone(), symbol: symbol.cloned() })
            .collect::<Vec<_>>()
    };

    let accounts = configuration.accounts().flat_map(move |account| {
        tables(Owner::Account(account.id.clone()), &account.limits, &account.symbol_limits)
    });
    let strategies = configuration.strategies().flat_map(move |strategy| {
        tables(Owner::Strategy(strategy.id.clone()), &strategy.limits, &strategy.symbol_limits)
    });
    accounts.chain(strategies)
}

fn describe(Stranded { position, missing, quantity, open_orders }: &Stranded) -> String {
    let cause = match missing {
        Field::Strategy => "the desk lacks the strategy".to_owned(),
        other => format!("the desk does not let it trade this {other}"),
    };
    format!("{} has a position of {quantity} and {open_orders} open orders, but {cause}", named(position))
}

/// Returns the command for the next step: first the orders, which can still change the position.
fn way_out(Stranded { position, missing, quantity, open_orders }: &Stranded) -> String {
    let PositionKey { account, symbol, holder } = position;
    let strategy = holder.strategy().map_or("", |strategy| strategy.as_str());
    if *open_orders == 0 {
        let by = Total::ZERO.minus(*quantity);
        return format!(
            "tenure position adjust --account {account} --strategy {strategy} --symbol {symbol} --by {by} --reason WHY"
        );
    }

    // A kill switch would also stop what the strategy still trades.
    match missing {
        Field::Strategy => format!("tenure kill-switch engage --scope strategy:{strategy} --cancel"),
        _ => format!(
            "tenure lease exec LEASE -- tenure order cancel --all --strategy {strategy} --account {account} --symbol {symbol}"
        ),
    }
}

fn named(position: &PositionKey) -> String {
    let PositionKey { account, symbol, holder } = position;
    let strategy = holder.strategy().map_or("", |strategy| strategy.as_str());
    format!("strategy {strategy} in {symbol} on account {account}")
}

/// Returns the name of a table of limits in the desk file.
fn path(LimitKey { owner, symbol }: &LimitKey) -> String {
    let table = symbol.as_ref().map_or("limits".to_owned(), |symbol| format!("symbol_limits.{symbol}"));
    match owner {
        Owner::Account(id) => format!("accounts.{id}.{table}"),
        Owner::Strategy(id) => format!("strategies.{id}.{table}"),
    }
}

/// Returns the first lines, and one that counts the others.
fn first_of(mut lines: impl Iterator<Item = String>) -> Vec<String> {
    let mut first: Vec<String> = lines.by_ref().take(RISK_NOTES_PER_CODE_MAX).collect();
    let more = lines.count();
    if more > 0 {
        first.push(format!("and {more} more like this"));
    }
    first
}

/// Returns a trading day as `2026-12-28`, or as its number if no calendar has it.
pub(crate) fn date(Day(number): Day) -> String {
    const DAY: Duration = Duration::from_secs(24 * 60 * 60);
    const LAST_DAY_OF_9999: u32 = 2_932_896;

    match u32::try_from(number) {
        Ok(days @ ..=LAST_DAY_OF_9999) => {
            humantime::format_rfc3339(UNIX_EPOCH + DAY * days).to_string()[.."2026-12-28".len()].to_owned()
        }
        _ => format!("day {number}"),
    }
}
