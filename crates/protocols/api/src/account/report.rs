//! The reconciliation report: everything in which an account does not agree with its exchange, each with the
//! operator's next step.
//!
//! It reads the log alone, and asks no exchange. So an account agrees as of the last comparison that the
//! leader has logged, and not at all once that is old.
//!
//! A *closed* account or symbol takes no new orders, or for some causes only reducing ones.

use std::collections::BTreeSet;
use std::fmt::Display;

use domain::desk::protection;
use domain::desk::status::{self, GatewayAccount, RiskProblem};
use domain::orders::order::{Order, TermAndTime};
use domain::orders::{OrderId, Side};
use domain::trading::balance::{Balance, Balances};
use domain::trading::journal::Books;
use domain::trading::journal::progress::Compared;
use domain::trading::{BlockCause, Holder, PositionKey, Total, Unassigned};
use domain::{AccountId, Asset, State, StrategyId, Symbol};
use planted::Bug;
use wire::v1;

use super::{assignment, finding, position};
use crate::limits::REPORT_NAMES_MAX;
use crate::risk::cancels;

pub(super) fn of(state: &State, term: u64, wall_ms: i64, accounts: &[&AccountId]) -> Vec<v1::AccountReport> {
    let present = TermAndTime { term, now: state.now() };
    let gateways = status::gateway_accounts(state.desk(), present);

    let problems = status::risk_problems(state.desk(), wall_ms);

    let report = |account: &&AccountId| {
        let books = state.trading().books().journal_of(account);
        let gateway = gateways.iter().find(|gateway| gateway.id == **account);
        let mut discrepancies = gateway.map(blocks).unwrap_or_default();
        discrepancies.extend(unresolved(state, account, present));
        discrepancies.extend(findings(state, account));
        discrepancies.extend(totals(state.trading().books().balances_of(account), books, wall_ms));
        discrepancies.extend(books.and_then(overdue_lists));
        discrepancies.extend(missing_coins(&problems, account));
        discrepancies.extend(settings(state, account));
        discrepancies.extend(misnamed_assets(state, account));
        discrepancies.extend(restored_orders(state, account));
        discrepancies.extend(unassigned_positions(state, account));
        discrepancies.extend(books.into_iter().flat_map(closed_restored_trades));

        v1::AccountReport {
            account: account.to_string(),
            discrepancies,
            compared_ms: books.and_then(|books| books.compared.as_ref()).map(|compared| compared.wall_ms),
            verified_ms: books.and_then(Books::verified_ms),
            run: books.and_then(run_of),
        }
    };
    accounts.iter().map(report).collect()
}

/// Returns a line for an account that is not reconciled, and one for its closed symbols.
fn blocks(account: &GatewayAccount) -> Vec<v1::Discrepancy> {
    let mut lines = Vec::new();
    if !account.is_reconciled {
        // Without a logged cause the account only waits for a new leader's reconciliation, the take-over.
        let cause = account.blocks.account.as_ref().map_or(BlockCause::TakeOver, |block| block.cause);
        lines.push(line("closed", cause.meaning().into(), cause.remedy()));
    }
    if let Some(symbols) = named(account.blocks.symbols.keys()) {
        lines.push(line("closed", format!("closed symbols: {symbols}"), "tenure reconcile status"));
    }
    lines
}

fn unresolved(state: &State, account: &AccountId, present: TermAndTime) -> Option<v1::Discrepancy> {
    let unresolved = state.orders().pending(account).filter(|order| order.is_unresolved(present));
    let orders = named(unresolved.map(|order| order.id))?;
    Some(line("unresolved", format!("orders with an unknown outcome: {orders}"), "tenure order unresolved"))
}

fn run_of(books: &Books) -> Option<v1::VerificationRun> {
    let lists = books.lists.len() as u32;
    books.run.map(|_| v1::VerificationRun { lists, verified_lists: lists - books.requested_lists() as u32 })
}

/// Returns a line if the totals were not compared lately, or if some differ without being a finding.
fn totals(balances: Option<&Balances>, books: Option<&Books>, wall_ms: i64) -> Option<v1::Discrepancy> {
    let not_compared = |what: String| Some(line("not_compared", what, "wait, and see `tenure status`"));
    let Some(balances) = balances.filter(|balances| !balances.is_provisional) else {
        return not_compared("the opening balances are not confirmed yet".into());
    };

    // A difference becomes a finding only if it lasts. From then on `findings` lists it.
    let pending = match books.map(|books| &books.compared) {
        Some(None) => return not_compared("the balances have not been compared yet".into()),
        Some(Some(compared)) if compared.is_stale(wall_ms) && !planted::is_active(Bug::AgreesOnOldTotals) => {
            let since = text::rfc3339_clamped(compared.wall_ms);
            return not_compared(format!(
                "the leader has not been able to read the account at its exchange since {since}"
            ));
        }
        Some(Some(Compared { pending_assets, pending_symbols, .. })) => {
            named(pending_assets.iter().map(Asset::as_str).chain(pending_symbols.iter().map(Symbol::as_str)))
        }
        // Without a journal the log has no result of a comparison, only the exchange's last answer.
        None => {
            let differs = |(asset, it): &(&Asset, &Balance)| {
                it.expected() != it.actual && !balances.findings.contains_key(*asset)
            };
            named(balances.assets.iter().filter(differs).map(|(asset, _)| asset))
        }
    }?;
    Some(line(
        "balance_pending",
        format!("balances that are still being compared: {pending}"),
        "wait up to 90 s",
    ))
}

fn overdue_lists(books: &Books) -> Option<v1::Discrepancy> {
    let lists = named(books.overdue_lists().map(|(list, _)| list))?;
    Some(line("not_verified", format!("the verification has fallen behind: {lists}"), "tenure reconcile run"))
}

/// Returns a line if the strategies' positions have coins that the account lacks.
fn missing_coins(problems: &[RiskProblem], wanted: &AccountId) -> Option<v1::Discrepancy> {
    let assets = problems.iter().filter_map(|problem| match problem {
        RiskProblem::CoinsMissing { account, asset, .. } if account == wanted => Some(asset),
        _ => None,
    });
    Some(line(
        "coins_missing",
        format!("positions exceed the balances of {}", named(assets)?),
        "tenure status",
    ))
}

/// Returns a line for each position from after a backup that is flat again. Its profit counts for no
/// strategy's limit.
fn closed_restored_trades(books: &Books) -> impl Iterator<Item = v1::Discrepancy> {
    let is_closed = |key: &&PositionKey| key.holder == Holder::Restored && !books.lots.contains_key(*key);
    books.unassigned.keys().filter(is_closed).map(|key| {
        let symbol = position::name(&key.symbol, key.position_side);
        let what = format!("the profit of trades in {symbol} from after the backup belongs to no strategy");
        line("restored_trades", what, &way_to_split(key))
    })
}

fn findings(state: &State, account: &AccountId) -> impl Iterator<Item = v1::Discrepancy> {
    finding::of_account(state.trading(), account).into_iter().map(|v1::Finding { id, what, .. }| {
        line(
            "finding",
            format!("finding {id}: {what}"),
            &format!("tenure reconcile accept {id} --reason WHY"),
        )
    })
}

/// Returns a line if settings of a futures account differ between the exchange and the desk file.
fn settings(state: &State, account: &AccountId) -> Option<v1::Discrepancy> {
    let trading = state.trading();
    let differences =
        named(trading.books().futures_of(account)?.setting_differences.values().map(|text| text.as_str()))?;
    let venue = &trading.configuration.account(account)?.venue;
    Some(line("settings", differences, &format!("tenure venue configure {venue} --account {account}")))
}

/// Returns a line if the fills of a symbol are booked under the wrong name of an asset.
fn misnamed_assets(state: &State, account: &AccountId) -> Option<v1::Discrepancy> {
    let block = state.trading().misnamed_assets(account)?;
    let what = format!("the desk file and the exchange name an asset of {} differently", block.detail());
    Some(line("assets", what, block.cause.remedy()))
}

/// Returns a line for the open orders that were placed after the backup from which the cluster was restored.
fn restored_orders(state: &State, account: &AccountId) -> Option<v1::Discrepancy> {
    let open = state.orders().restored(account);
    let is_needed = |order: &Order| cancels::needed_stop(state, order).is_some();
    let (stops, others): (Vec<_>, Vec<_>) =
        open.partition(|order| protection::is_protective_stop(state.desk(), order) || is_needed(order));

    // Only a stop-loss order that protects nothing is known to be useless.
    let is_useless = |stop: &Order| {
        stop.is_stop_loss() && protection::position_behind(state.desk(), stop).is_none() && !is_needed(stop)
    };
    let can_adopt = others.iter().chain(&stops).all(|order| state.desk().is_gateway_order(order));
    let adopt = format!("tenure order adopt --account {account} --strategy STRATEGY --dry-run");

    let next = if let Some(other) = others.first() {
        let cancel = cancel_except_stops(state, account, other.id);
        if can_adopt {
            format!(
                "give each strategy its orders back, beginning with `{adopt}`; then cancel all but the stops: {cancel}"
            )
        } else {
            cancel
        }
    } else if let Some(stop) = stops.iter().find(|stop| is_useless(stop)) {
        // On futures every mass cancel keeps such a stop.
        format!(
            "stop {} has no position, and would close the next one: {}",
            stop.id,
            cancels::forced(stop.id)
        )
    } else if can_adopt {
        format!("these stops protect a position: give each back to its strategy, beginning with {adopt}")
    } else {
        "these stops protect a position: leave them until its bot is ready to place its own, see docs/backups.md#trade-again-after-a-restore".into()
    };

    let orders = named(others.iter().chain(&stops).map(|order| order.id))?;
    Some(line("restored_orders", format!("open orders from after the backup: {orders}"), &next))
}

/// Returns the mass cancel of an account. It keeps only the stops that fit a position, so while the account
/// needs another one, this returns the cancel of the `first` order alone.
fn cancel_except_stops(state: &State, account: &AccountId, first: OrderId) -> String {
    if state.trading().configuration.is_direct(account) {
        return "let their bots cancel all but the stops, or do that at the exchange".into();
    }

    let orders = state.orders();
    let mut open = orders.symbols_in_use(account).flat_map(|(symbol, _)| orders.open_in(account, symbol));

    // No mass cancel touches an order that was placed by hand.
    let would_be_lost =
        |stop: &Order| !stop.is_by_hand() && !protection::is_protective_stop(state.desk(), stop);
    if open.any(|order| cancels::needed_stop(state, order).is_some_and(would_be_lost)) {
        return cancels::forced(first);
    }
    format!("tenure kill-switch engage --scope account:{account} --cancel; release that switch afterwards")
}

/// Returns a line for each position that belongs to no strategy.
fn unassigned_positions(state: &State, account: &AccountId) -> Vec<v1::Discrepancy> {
    let trading = state.trading();
    let mut lines = Vec::new();
    for key in BTreeSet::from_iter(trading.position_keys().filter(|key| key.account == *account)) {
        let (code, source, from) = match key.holder {
            Holder::ByHand => ("by_hand", "trades by hand", "by-hand"),
            Holder::Restored => ("restored_position", "orders from after the backup", "restored"),
            Holder::Strategy(_) => continue,
        };
        let quantity = trading.quantity(key);
        if quantity.is_zero() {
            continue;
        }

        let symbol = position::name(&key.symbol, key.position_side);
        let next = way_to_assign(state, key, from);
        lines.push(line(code, format!("{quantity} in {symbol} from {source} belongs to no strategy"), &next));
    }
    lines
}

/// Returns the command that gives an unassigned position away. It offers no strategy that cannot take it.
fn way_to_assign(state: &State, key: &PositionKey, from: &str) -> String {
    let trading = state.trading();
    let quantity = trading.quantity(key);
    let adjust = format!("tenure position adjust {} --from {from} --by", position::options(key));
    let to_holdings = format!("{adjust} {quantity} --reason WHY");
    if trading.configuration.instrument_of(&key.account, &key.symbol).is_none() {
        return to_holdings;
    }

    // A sale that exceeds each position can still have closed one, or several. Those bots would then sell
    // the holdings, so their parts come first.
    let strategies = trading.configuration.strategies().map(|strategy| &strategy.id);
    if assignment::is_sale_of_holdings(trading, key, quantity, strategies) {
        return match largest_in_doubt(state, key) {
            Some((held, strategy)) => format!(
                "if it has closed the position of {strategy}: {adjust} {} --strategy {strategy} --reason WHY; \
                 if it has sold only holdings: {to_holdings}",
                held.negated()
            ),
            None => to_holdings,
        };
    }

    // An adjustment would give every bot the average price of all, and so hide the loss of one.
    let books = trading.books().journal_of(&key.account);
    if key.holder == Holder::Restored && books.is_some_and(|books| books.unassigned.contains_key(key)) {
        return way_to_split(key);
    }
    format!("{adjust} {quantity} [--strategy S] --reason WHY")
}

/// Returns the most that the sales by hand in `key` can have taken from one strategy; `None` if that is dust.
/// Coins that it has bought later do not count.
fn largest_in_doubt<'a>(state: &'a State, key: &PositionKey) -> Option<(Total, &'a StrategyId)> {
    let positions = state.trading().configuration.strategies().filter_map(|strategy| {
        let position = key.held_by(Holder::Strategy(strategy.id.clone()));
        let in_doubt = state.desk().risk().unassigned_against(&position, Side::Sell, Unassigned::ByHand);
        let held = state.trading().quantity(&position).min(in_doubt);
        (!state.desk().is_dust(&position, held)).then_some((held, &strategy.id))
    });
    positions.max()
}

/// Returns the command that gives each bot its own restored trades.
fn way_to_split(key: &PositionKey) -> String {
    let options = position::options(key);
    format!("tenure journal assign {options} --from restored --strategy S [--orders IDS] --reason WHY")
}

fn line(code: &str, what: String, next: &str) -> v1::Discrepancy {
    v1::Discrepancy { code: code.into(), what, next: next.into() }
}

/// Returns the first names and the number of the others; `None` without any.
fn named(mut names: impl Iterator<Item = impl Display>) -> Option<String> {
    let first: Vec<String> = names.by_ref().take(REPORT_NAMES_MAX).map(|name| name.to_string()).collect();
    if first.is_empty() {
        return None;
    }

    let listed = first.join(", ");
    match names.count() {
        0 => Some(listed),
        count => Some(format!("{listed} and {count} more")),
    }
}
