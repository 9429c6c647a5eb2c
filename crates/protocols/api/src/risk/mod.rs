//! Messages for the risk rules: the problems in a status, the warnings about a desk file, and the effects of
//! an upgrade.
//!
//! Each problem names the command that ends it, or says that it ends by itself. None of these commands may
//! cancel a stop that the account needs, or close a position twice: see `cancels` and `outside`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use domain::desk::protection::{LostStop, PositionStops};
use domain::desk::status::{self, RiskProblem, Stranded};
use domain::orders::PositionSide;
use domain::orders::reason::Field;
use domain::trading::incident::IgnoredPrice;
use domain::trading::{BlockCause, Configuration, Day, LimitKey, Market, Owner, PositionKey, Total};
use domain::{AccountId, State, StrategyId, level};
use wire::v1;

use crate::account::position::{name, options, side_option};
use crate::limits::RISK_NOTES_PER_CODE_MAX;

pub(crate) mod cancels;
mod code;
pub(crate) mod outside;
pub(crate) mod refused_entries;
mod shorts;
pub(crate) mod stops;
mod upgrade;

pub use code::RiskCode;
pub use upgrade::upgrade_effects;

/// Returns the observations about positions and limits at a wall-clock time.
pub fn notes(state: &State, wall_ms: i64) -> Vec<v1::TradingNote> {
    let problems = status::risk_problems(state.desk(), wall_ms);
    let mut by_code: BTreeMap<&str, Vec<&RiskProblem>> = BTreeMap::new();
    for problem in problems.iter().filter(|problem| !is_of_finding(problem)) {
        by_code.entry(code_of(problem).as_str()).or_default().push(problem);
    }

    // Each code has its own limit, so that many problems of one kind hide none of another. Advice can search
    // all orders of a strategy, so only the problems within the limit are described.
    let mut notes = Vec::new();
    for problems in by_code.values() {
        notes.extend(problems.iter().take(RISK_NOTES_PER_CODE_MAX).map(|problem| note(state, problem)));
        count_omitted(&mut notes, problems.len());
    }

    notes.extend(shorts::notes(state));
    notes.extend(direct_breakers(state));
    notes
}

/// Warns of each direct account whose circuit breaker is not closed.
fn direct_breakers(state: &State) -> Vec<v1::TradingNote> {
    let breakers = state.trading().unclosed_direct_breakers();
    let mut notes = Vec::from_iter(breakers.map(|(account, breaker)| v1::TradingNote {
        code: diagnosis::Code::BreakerOpen.as_str().into(),
        is_warning: true,
        what: diagnosis::verdict::direct_breaker_text(account, breaker),
        next: "tenure breaker list".into(),
        account: Some(account.to_string()),
        subject: account.to_string(),
    }));
    limit_notes(&mut notes);
    notes
}

/// Whether a finding causes the problem. The diagnosis reports the finding itself, with the id that ends it.
fn is_of_finding(problem: &RiskProblem) -> bool {
    matches!(problem, RiskProblem::Restricted { block, .. } if block.cause != BlockCause::Settings)
}

/// Keeps the first [`RISK_NOTES_PER_CODE_MAX`] notes of one code. The last of them counts the others.
pub(crate) fn limit_notes(notes: &mut Vec<v1::TradingNote>) {
    let count = notes.len();
    notes.truncate(RISK_NOTES_PER_CODE_MAX);
    count_omitted(notes, count);
}

/// Lets the last note count those of the `count` problems with its code that are beyond the limit.
fn count_omitted(notes: &mut [v1::TradingNote], count: usize) {
    let more = count.saturating_sub(RISK_NOTES_PER_CODE_MAX);
    if more > 0
        && let Some(last) = notes.last_mut()
    {
        last.what += &format!("; and {more} more like this");
    }
}

fn code_of(problem: &RiskProblem) -> RiskCode {
    match problem {
        RiskProblem::ExitRefused { .. }
        | RiskProblem::ExitsFailing { .. }
        | RiskProblem::ExcessSales { .. } => RiskCode::ExitRefused,
        RiskProblem::PriceIgnored { .. } => RiskCode::PriceIgnored,
        RiskProblem::StopLost { cause: LostStop::Failed(_), .. } | RiskProblem::EntryStopFailed { .. } => {
            RiskCode::StopFailed
        }
        RiskProblem::StopLost { cause: LostStop::Abandoned(_), .. } => RiskCode::StopCanceled,
        RiskProblem::StopLost { .. } => RiskCode::StopLost,
        RiskProblem::StopTooLarge { .. } => RiskCode::StopTooLarge,
        RiskProblem::Unassigned { .. } => RiskCode::TradesUnassigned,
        RiskProblem::CoinsMissing { .. } => RiskCode::CoinsMissing,
        RiskProblem::Stranded(_) => RiskCode::PositionStranded,
        RiskProblem::DayAhead { .. } => RiskCode::DayAhead,
        RiskProblem::NearLiquidation { .. } => RiskCode::LiquidationNear,
        RiskProblem::Restricted { .. } => RiskCode::SettingsDiffer,
        RiskProblem::FeesLeftOut { .. } => RiskCode::FeesLeftOut,
    }
}

/// Describes a problem: its code, what is wrong, and the operator's next step.
fn note(state: &State, problem: &RiskProblem) -> v1::TradingNote {
    let (what, next) = match problem {
        RiskProblem::ExitRefused { position, limit, limits } => (
            format!("{limit} of {limits} has refused an exit of {}", named(position)),
            format!(
                "remove limit_exits = true from {}, then: tenure desk apply FILE --reason WHY",
                path(limits)
            ),
        ),
        RiskProblem::PriceIgnored { position, price: IgnoredPrice { order, reported, exchange, .. } } => (
            format!(
                "a fill of order {order} in {} was reported at {reported}, and counts at the exchange's price of {exchange}",
                position.symbol
            ),
            format!("check the bot, and: tenure order get {order}; this ends by itself after 15 minutes"),
        ),
        RiskProblem::ExitsFailing { position, cause } => {
            stops::failing_exits(state, position, cause.as_str())
        }
        RiskProblem::ExcessSales { position } => stops::excess_sales(state, position),
        RiskProblem::StopLost { position, cause } => stops::lost(state, position, *cause),
        RiskProblem::StopTooLarge { position, order } => stops::too_large(state, position, *order),
        RiskProblem::Unassigned { position, quantity } => (
            describe_unassigned(state, position, *quantity),
            format!(
                "tenure position adjust {} --from by-hand --by {quantity} --reason WHY",
                options(position)
            ),
        ),
        RiskProblem::CoinsMissing { account, asset, positions, balance } => (
            format!(
                "the strategies of account {account} are long {positions} {asset}, but its balance is {balance}"
            ),
            format!(
                "check the name {asset} in the desk file, bring the coins back, or lower a position: tenure position adjust --account {account} --strategy S --symbol X --by {} --reason WHY",
                balance.minus(*positions)
            ),
        ),
        RiskProblem::Stranded(stranded) => (describe(stranded), next_step(state, stranded)),
        RiskProblem::DayAhead { day, today } => (
            format!(
                "the trading day is {}, but today is {}: the limits of the day will not begin anew",
                date(*day),
                date(*today)
            ),
            "check the clocks, then: tenure desk set-day --reason WHY".into(),
        ),
        RiskProblem::EntryStopFailed { position, order } => stops::failed(state, position, *order),
        RiskProblem::NearLiquidation {
            account,
            symbol,
            position_side,
            mark_price,
            liquidation_price,
            distance_bps,
        } => (
            format!(
                "the position in {} on account {account} is {}.{:02} % from its liquidation at {}: the mark price is {}",
                name(symbol, *position_side),
                distance_bps / 100,
                distance_bps % 100,
                Total::from(*liquidation_price),
                Total::from(*mark_price)
            ),
            avert_liquidation(state, account),
        ),
        RiskProblem::Restricted { account, symbol, block } => {
            let in_symbol = symbol.as_ref().map(|symbol| format!("{symbol} on ")).unwrap_or_default();
            let settings = state.trading().configuration.account(account);
            let venue = settings.map_or("VENUE", |settings| settings.venue.as_str());
            (
                format!("{in_symbol}account {account}: {block}"),
                format!("correct the desk file, or: tenure venue configure {venue} --account {account}"),
            )
        }
        RiskProblem::FeesLeftOut { account, asset, amount } => (
            format!(
                "today's fees of {amount} {asset} on account {account} do not count for daily_loss_max yet, because {asset} has no price"
            ),
            "tenure explain fees_left_out".into(),
        ),
    };

    let code = code_of(problem);
    let is_warning = RiskCode::PROBLEMS.contains(&code);
    v1::TradingNote {
        is_warning,
        what,
        next,
        code: code.as_str().into(),
        account: None,
        subject: subject(problem),
    }
}

/// Describes trades by hand that count against a position, or that a stop may have repeated.
fn describe_unassigned(state: &State, position: &PositionKey, quantity: Total) -> String {
    let trades = format!(
        "trades by hand of {quantity} in {} on account {}",
        name(&position.symbol, position.position_side),
        position.account
    );
    let sold_twice = state.trading().sold_twice(position);
    if state.desk().is_dust(position, sold_twice) {
        return format!(
            "{trades} lower what its strategies can sell or protect; assign them to the holdings, or add --strategy S if they have closed a bot's position, which would otherwise be sold twice"
        );
    }
    format!(
        "{trades} are not assigned, and a bot's earlier order has sold its position since; if they were meant to close that, {sold_twice} have come from your holdings, which you may want to buy back; then assign them to the holdings"
    )
}

/// Returns the next step near a liquidation. That cannot wait, so a foreign order does not hide the command.
fn avert_liquidation(state: &State, account: &AccountId) -> String {
    if state.trading().configuration.is_direct(account) {
        return "add margin or reduce the position, through its bot or at the exchange".into();
    }
    if let Some(advice) = outside::wait_for_exchange(state, |key| key.account == *account) {
        return advice;
    }

    let next = format!(
        "add margin, reduce the position, or close all: tenure kill-switch engage --scope account:{account} --flatten"
    );
    match outside::check_first(state, |key| key.account == *account, "close anything") {
        Some(check) => format!("{check}; {next}"),
        None => next,
    }
}

/// Returns the name that distinguishes a problem from others with its code.
fn subject(problem: &RiskProblem) -> String {
    match problem {
        RiskProblem::ExitRefused { position, .. }
        | RiskProblem::PriceIgnored { position, .. }
        | RiskProblem::StopLost { position, .. }
        | RiskProblem::StopTooLarge { position, .. }
        | RiskProblem::ExitsFailing { position, .. }
        | RiskProblem::ExcessSales { position }
        | RiskProblem::EntryStopFailed { position, .. }
        | RiskProblem::Unassigned { position, .. } => named(position),
        RiskProblem::NearLiquidation { account, symbol, position_side, .. } => {
            format!("{account} {}", name(symbol, *position_side))
        }
        RiskProblem::Restricted { account, symbol: Some(symbol), .. } => format!("{account} {symbol}"),
        RiskProblem::Restricted { account, symbol: None, .. } => account.to_string(),
        RiskProblem::CoinsMissing { account, asset, .. }
        | RiskProblem::FeesLeftOut { account, asset, .. } => {
            format!("{account} {asset}")
        }
        RiskProblem::Stranded(_) | RiskProblem::DayAhead { .. } => String::new(),
    }
}

/// Returns the warnings about a new configuration: positions that it would strand, and
/// losses that it would no longer count.
pub(crate) fn warnings(state: &State, new: &Configuration) -> Vec<String> {
    let stranded = describe_first(status::stranded_by(state.desk(), new).into_iter(), |stranded| {
        format!(
            "{}; restore the name, or take this step: {}",
            describe(&stranded),
            next_step(state, &stranded)
        )
    });
    let uncounted = removed_with_loss(state, new).into_iter().map(|strategy| {
        format!("strategy {strategy} has made a loss today and is removed; to rename it with that loss, add the new name in the same change")
    });
    [stranded, first_of(uncounted)].concat()
}

/// Returns the strategies that a new configuration removes after a loss on this day, without a successor.
fn removed_with_loss<'a>(state: &'a State, new: &Configuration) -> BTreeSet<&'a StrategyId> {
    let losses = state.trading().figures().day_profits().iter().filter(|(_, day)| day.loss() > Total::ZERO);
    let strategies = losses.filter_map(|(key, _)| match &key.limit.owner {
        Owner::Strategy(id) => Some(id),
        Owner::Account(_) => None,
    });

    let present = &state.trading().configuration;
    let is_passed_on = |id: &StrategyId| {
        state.level() >= level::RENAMING_KEEPS_LOSS
            && !domain::trading::day_loss::successors(present, new, id).is_empty()
    };
    strategies
        .filter(|id| present.strategy(id).is_some() && new.strategy(id).is_none() && !is_passed_on(id))
        .collect()
}

/// Describes a position, or open orders, under a name that the desk no longer has or allows.
fn describe(Stranded { position, missing, quantity, open_orders }: &Stranded) -> String {
    let cause = match missing {
        Field::Strategy => "the desk lacks the strategy".to_owned(),
        other => format!("the desk does not let it trade this {other}"),
    };
    let hint = if quantity.is_zero() {
        String::new()
    } else {
        format!(" (to keep the position, also adjust its new strategy by {quantity})")
    };
    format!(
        "{} has a position of {quantity} and {open_orders} open orders, but {cause}{hint}",
        named(position)
    )
}

/// Returns the next step for a stranded position. Its orders come first, because they can still change the
/// position.
fn next_step(state: &State, Stranded { position, missing, quantity, open_orders }: &Stranded) -> String {
    let PositionKey { account, symbol, holder, .. } = position;
    let strategy = holder.strategy().map_or("", |strategy| strategy.as_str());

    // A cancel would take its stops away, and an adjustment would only hide it. LONG and SHORT exist only on
    // futures, so the side shows that even for an account that has left the desk.
    let is_futures = position.position_side != PositionSide::Both
        || state.trading().configuration.market_of(account) == Market::Linear;
    if is_futures && !quantity.is_zero() {
        return "keep it in the desk file until it is closed: a futures position stays open at the exchange, and needs its stops".into();
    }

    if !quantity.is_zero() && !PositionStops::of(state.desk(), position).kept().is_empty() {
        return "keep it in the desk file until it is closed, or move the position to its new strategy; see docs/desk.md#rename-or-remove-a-strategy".into();
    }

    // A stop can protect the position of a successor by now, or the trade of a bot that has left.
    let open = cancels::open_orders(state, position);
    if let Some(stop) = open.iter().find_map(|order| cancels::needed_stop(state, order)) {
        return cancels::leave(state, stop);
    }

    // Other stops go one by one: each of two can be spare, and on futures a mass cancel would keep them.
    if let Some(stop) = open.iter().find(|order| order.is_stop() && state.desk().is_gateway_order(order)) {
        return cancels::forced(cancels::first_spare(state, stop));
    }

    // Only the quantity is left. The adjustment moves it to the holdings.
    if *open_orders == 0 {
        let by = Total::ZERO.minus(*quantity);
        return format!(
            "tenure position adjust --account {account} --strategy {strategy} --symbol {symbol}{} --by {by} --reason WHY",
            side_option(position.position_side)
        );
    }

    // A kill switch covers all symbols. It would stop what the strategy still trades, and cancel its stops.
    if *missing == Field::Strategy && !cancels::has_stop(state, strategy) {
        return format!("tenure kill-switch engage --scope strategy:{strategy} --cancel");
    }
    format!(
        "tenure lease exec {} -- tenure order cancel --all --strategy {strategy} --account {account} --symbol {symbol}",
        lease_name(state, position)
    )
}

/// Returns the lease of a position's strategy, or a placeholder if the desk lacks the strategy.
fn lease_name(state: &State, position: &PositionKey) -> String {
    let strategy = position.holder.strategy().and_then(|id| state.trading().configuration.strategy(id));
    strategy.map_or("LEASE".to_owned(), |strategy| strategy.lease.to_string())
}

/// Returns the name of a position for people.
pub(crate) fn named(position: &PositionKey) -> String {
    let PositionKey { account, symbol, position_side, holder } = position;
    let holder =
        holder.strategy().map_or("the position".to_owned(), |strategy| format!("strategy {strategy}"));
    format!("{holder} in {} on account {account}", name(symbol, *position_side))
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
fn first_of(lines: impl Iterator<Item = String>) -> Vec<String> {
    describe_first(lines, |line| line)
}

/// Returns a line for each of the first items, and one that counts the others without describing them.
fn describe_first<T>(mut items: impl Iterator<Item = T>, line: impl Fn(T) -> String) -> Vec<String> {
    let mut first: Vec<String> = items.by_ref().take(RISK_NOTES_PER_CODE_MAX).map(line).collect();
    let more = items.count();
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
