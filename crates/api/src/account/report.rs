//! The reconciliation report: everything in which an account does not agree with its exchange, each with the operator's next step.
//!
//! It reads the log alone, and asks no exchange.

use std::fmt::Display;

use domain::orders::order::{Order, TermAndTime};
use domain::state::GatewayAccount;
use domain::trading::balance::Balances;
use domain::trading::{BlockCause, Holder};
use domain::{AccountId, State};
use wire::v1;

use super::{finding, position};
use crate::limits::REPORT_NAMES_MAX;

pub(super) fn of(state: &State, term: u64, accounts: &[&AccountId]) -> Vec<v1::AccountReport> {
    let present = TermAndTime { term, now: state.now() };
    let gateways = state.gateway_accounts(present);
    let report = |account: &&AccountId| {
        let mut found = gateways.iter().find(|it| it.id == **account).map(blocks).unwrap_or_default();
        let unresolved = state.orders().pending(account).filter(|it| it.is_unresolved(present));
        found.extend(named(unresolved.map(|it| it.id)).map(|orders| {
            line("unresolved", format!("orders with an unknown outcome: {orders}"), "tenure order unresolved")
        }));
        found.extend(findings(state, account));
        found.extend(balances(state.trading().balances.get(*account)));
        found.extend(settings(state, account));
        found.extend(unassigned(state, account));
        v1::AccountReport { account: account.to_string(), discrepancies: found }
    };
    accounts.iter().map(report).collect()
}

fn blocks(account: &GatewayAccount) -> Vec<v1::Discrepancy> {
    let cause = account.blocks.account.as_ref().map_or(BlockCause::TakeOver, |it| it.cause);
    let whole = (!account.is_reconciled).then(|| line("closed", cause.meaning().into(), cause.remedy()));
    let symbols = named(account.blocks.symbols.keys());
    let symbols = symbols
        .map(|symbols| line("closed", format!("closed symbols: {symbols}"), "tenure reconcile status"));
    whole.into_iter().chain(symbols).collect()
}

fn balances(balances: Option<&Balances>) -> Vec<v1::Discrepancy> {
    let Some(balances) = balances.filter(|it| !it.is_provisional) else {
        return vec![line(
            "not_compared",
            "the opening balances are not confirmed yet".into(),
            "wait, and see `tenure status`",
        )];
    };
    let pending = balances
        .assets
        .iter()
        .filter(|(asset, it)| it.expected() != it.actual && !balances.findings.contains_key(*asset));
    let pending = named(pending.map(|(asset, _)| asset)).map(|assets| {
        line(
            "balance_pending",
            format!("balances that are still being compared: {assets}"),
            "wait up to 90 s",
        )
    });
    Vec::from_iter(pending)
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

fn settings(state: &State, account: &AccountId) -> Option<v1::Discrepancy> {
    let trading = state.trading();
    let differences =
        named(trading.futures.get(account)?.setting_differences.values().map(|text| text.as_str()))?;
    let venue = &trading.configuration.account(account)?.venue;
    Some(line("settings", differences, &format!("tenure venue configure {venue} --account {account}")))
}

fn unassigned(state: &State, account: &AccountId) -> Vec<v1::Discrepancy> {
    let trading = state.trading();
    let open = state.orders().restored(account);
    let (stops, others): (Vec<_>, Vec<_>) = open.partition(|order| state.is_protective_stop(order));
    let is_needed = |stop: &Order| !stop.is_stop_loss() || state.position_behind(stop).is_some();
    let next = if !others.is_empty() {
        format!("tenure kill-switch engage --scope account:{account} --cancel --keep-stops")
    } else if let Some(stop) = stops.iter().find(|stop| !is_needed(stop)) {
        // On futures every mass cancel keeps such a stop.
        format!(
            "stop {0} has no position, and would close the next one: tenure order cancel {0} --force --reason WHY",
            stop.id
        )
    } else {
        "these stops protect a position: leave them until its bot is ready to place its own, see docs/positions.md#restored-orders".into()
    };
    let open = named(others.iter().chain(&stops).map(|order| order.id))
        .map(|orders| line("restored_orders", format!("open orders from after the backup: {orders}"), &next));

    let held = trading.counters.positions.keys().filter(|key| key.account == *account).filter_map(|key| {
        let (code, source, from) = match key.holder {
            Holder::ByHand => ("by_hand", "trades by hand", "by-hand"),
            Holder::Restored => ("restored_position", "orders from after the backup", "restored"),
            Holder::Strategy(_) => return None,
        };
        let quantity = Some(trading.quantity(key)).filter(|it| !it.is_zero())?;
        let (symbol, options) = (position::name(&key.symbol, key.position_side), position::options(key));
        let next = format!(
            "tenure position adjust {options} --from {from} --by {quantity} [--strategy S] --reason WHY"
        );
        Some(line(code, format!("{quantity} in {symbol} from {source} belongs to no strategy"), &next))
    });
    open.into_iter().chain(held).collect()
}

fn line(code: &str, what: String, next: &str) -> v1::Discrepancy {
    v1::Discrepancy { code: code.into(), what, next: next.into() }
}

/// Returns the first names and the number of the others; `None` without any.
fn named(mut names: impl Iterator<Item = impl Display>) -> Option<String> {
    let first: Vec<String> = names.by_ref().take(REPORT_NAMES_MAX).map(|it| it.to_string()).collect();
    let more = Some(names.count()).filter(|count| *count > 0).map(|count| format!(" and {count} more"));
    (!first.is_empty()).then(|| first.join(", ") + &more.unwrap_or_default())
}
