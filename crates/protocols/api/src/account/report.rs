//! The reconciliation report: everything in which an account does not agree with its exchange, each with the
//! operator's next step.
//!
//! It reads the log alone, and asks no exchange.
//!
//! A *closed* account or symbol takes no new orders, or for some causes only reducing ones.

use std::fmt::Display;

use domain::desk::protection;
use domain::desk::status::{self, GatewayAccount};
use domain::orders::OrderId;
use domain::orders::order::{Order, TermAndTime};
use domain::trading::balance::Balances;
use domain::trading::{BlockCause, Holder};
use domain::{AccountId, State, level};
use wire::v1;

use super::{finding, position};
use crate::limits::REPORT_NAMES_MAX;
use crate::risk::cancels;

pub(super) fn of(state: &State, term: u64, accounts: &[&AccountId]) -> Vec<v1::AccountReport> {
    let present = TermAndTime { term, now: state.now() };
    let gateways = status::gateway_accounts(state.desk(), present);

    let report = |account: &&AccountId| {
        let gateway = gateways.iter().find(|gateway| gateway.id == **account);
        let mut discrepancies = gateway.map(blocks).unwrap_or_default();
        discrepancies.extend(unresolved(state, account, present));
        discrepancies.extend(findings(state, account));
        discrepancies.extend(balances(state.trading().balances.get(*account)));
        discrepancies.extend(settings(state, account));
        discrepancies.extend(restored_orders(state, account));
        discrepancies.extend(unassigned_positions(state, account));
        v1::AccountReport { account: account.to_string(), discrepancies }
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

/// Returns a line if the balances cannot be compared yet, or if some differ without being a finding.
fn balances(balances: Option<&Balances>) -> Option<v1::Discrepancy> {
    let Some(balances) = balances.filter(|balances| !balances.is_provisional) else {
        return Some(line(
            "not_compared",
            "the opening balances are not confirmed yet".into(),
            "wait, and see `tenure status`",
        ));
    };

    // A difference becomes a finding only if it lasts. From then on `findings` lists it.
    let pending = balances.assets.iter().filter(|(asset, balance)| {
        balance.expected() != balance.actual && !balances.findings.contains_key(*asset)
    });
    let assets = named(pending.map(|(asset, _)| asset))?;
    Some(line(
        "balance_pending",
        format!("balances that are still being compared: {assets}"),
        "wait up to 90 s",
    ))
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
        named(trading.futures.get(account)?.setting_differences.values().map(|text| text.as_str()))?;
    let venue = &trading.configuration.account(account)?.venue;
    Some(line("settings", differences, &format!("tenure venue configure {venue} --account {account}")))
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
    let can_adopt = state.level() >= level::ADOPTION
        && others.iter().chain(&stops).all(|order| state.desk().is_gateway_order(order));
    let adopt = format!("order adopt --account {account} --strategy STRATEGY --dry-run");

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
        format!(
            "these stops protect a position: give each back to its strategy, beginning with tenure {adopt}"
        )
    } else {
        "these stops protect a position: leave them until its bot is ready to place its own, see docs/positions.md#restored-orders".into()
    };

    let orders = named(others.iter().chain(&stops).map(|order| order.id))?;
    Some(line("restored_orders", format!("open orders from after the backup: {orders}"), &next))
}

/// Returns the mass cancel of an account. It keeps only the stops that fit a position, so while the account
/// needs another one, this returns the cancel of the `first` order alone.
fn cancel_except_stops(state: &State, account: &AccountId, first: OrderId) -> String {
    let orders = state.orders();
    let mut open = orders.symbols_in_use(account).flat_map(|(symbol, _)| orders.open_in(account, symbol));

    // No mass cancel touches an order that was placed by hand.
    let would_be_lost =
        |stop: &Order| !stop.is_by_hand() && !protection::is_protective_stop(state.desk(), stop);
    if open.any(|order| cancels::needed_stop(state, order).is_some_and(would_be_lost)) {
        return cancels::forced(first);
    }
    format!("tenure kill-switch engage --scope account:{account} --cancel --keep-stops")
}

/// Returns a line for each position that belongs to no strategy.
fn unassigned_positions(state: &State, account: &AccountId) -> Vec<v1::Discrepancy> {
    let trading = state.trading();
    let mut lines = Vec::new();
    for key in trading.counters.positions.keys().filter(|key| key.account == *account) {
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
        let options = position::options(key);
        let next = format!(
            "tenure position adjust {options} --from {from} --by {quantity} [--strategy S] --reason WHY"
        );
        lines.push(line(code, format!("{quantity} in {symbol} from {source} belongs to no strategy"), &next));
    }
    lines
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
