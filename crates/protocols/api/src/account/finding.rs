//! Converts the findings of balances, of futures symbols and of the journal to one message. An operator ends
//! each by its id.

use std::collections::BTreeSet;

use domain::orders::Order;
use domain::orders::external::ForcedCause;
use domain::orders::reason::Mode;
use domain::trading::Trading;
use domain::trading::account::OnDifference;
use domain::trading::balance::{Difference, Finding};
use domain::trading::futures::books::{FindingKind, SymbolFinding};
use domain::trading::journal::List;
use domain::trading::journal::progress::Doubt;
use domain::{AccountId, Asset, LogTime, Serial, State};
use tonic::Status;
use wire::v1;

use super::position::name;
use crate::order::enums::position_side_to_wire;
use crate::refusal::Reason;

pub(crate) fn all(trading: &Trading) -> Vec<v1::Finding> {
    let accounts: BTreeSet<&AccountId> =
        trading.books().balances().keys().chain(trading.books().futures().keys()).collect();
    accounts.into_iter().flat_map(|account| of_account(trading, account)).collect()
}

/// Returns the findings of an account's balances, then those of its symbols and of its journal.
pub(super) fn of_account(trading: &Trading, account: &AccountId) -> Vec<v1::Finding> {
    // The account's setting decides how a differing balance restricts trading.
    let effect =
        trading.configuration.account(account).map(|account| account.on_difference).unwrap_or_default();
    let of_balances =
        trading.books().balances_of(account).into_iter().flat_map(|balances| &balances.findings);
    let of_balances = of_balances
        .map(|(asset, finding)| v1::Finding { effect: effect.to_string(), ..of_balance(asset, finding) });

    let of_symbols = trading.books().futures_of(account).into_iter().flat_map(|books| &books.findings);
    let of_symbols = of_symbols.map(|(id, finding)| of_symbol(*id, finding));

    let lists = trading.books().journal_of(account).into_iter().flat_map(|books| &books.lists);
    let of_lists = lists.filter_map(|(list, progress)| Some(of_list(list, progress.doubt?)));

    of_balances
        .chain(of_symbols)
        .chain(of_lists)
        .map(|finding| v1::Finding { account: account.to_string(), ..finding })
        .collect()
}

/// Refuses the finding of a balance that the resolution of an order has changed since. That has booked the
/// order's missing fills, so an acceptance would count them twice.
pub(super) fn require_current(state: &State, id: Serial) -> Result<(), Status> {
    let trading = state.trading();
    let is_outdated = |order: &Order, asset: &Asset| {
        let Some(balances) = trading.books().balances_of(order.account()) else { return false };
        let balance = balances.of(asset);
        let finding = balances.findings.get(asset).filter(|finding| finding.id == id);
        finding.is_some_and(|it| balance.expected().plus(it.difference.amount()) != balance.actual)
    };
    let has_outdated = |order: &Order| {
        let instrument = trading.configuration.instrument_of(order.account(), order.symbol());
        order.resolution.as_ref().is_some_and(|resolution| resolution.missing.is_positive())
            && instrument.is_some_and(|it| is_outdated(order, &it.base) || is_outdated(order, &it.quote))
    };

    let newest_first = state.orders().changed_since(LogTime::default());
    match newest_first.take_while(|order| order.revision > id).find(|order| has_outdated(order)) {
        None => Ok(()),
        Some(order) => Err(Reason::Refused.status(format!(
            "finding {id} is outdated, because the resolution of order {} has booked its missing fills; \
             wait for the next comparisons, then run tenure reconcile report",
            order.id
        ))),
    }
}

fn of_balance(asset: &Asset, Finding { id, difference }: &Finding) -> v1::Finding {
    v1::Finding {
        id: id.0,
        kind: "balance".into(),
        asset: asset.to_string(),
        ..of_difference(difference, asset.as_str())
    }
}

/// Converts a finding of a futures symbol, which allows only reducing orders there. The caller sets the
/// account.
fn of_symbol(id: Serial, SymbolFinding { symbol, kind }: &SymbolFinding) -> v1::Finding {
    let finding = match kind {
        FindingKind::Position(side, position) => v1::Finding {
            kind: "position".into(),
            position_side: position_side_to_wire(*side).into(),
            ..of_difference(&position.difference, &name(symbol, *side))
        },
        FindingKind::Forced { order, cause, venue_ms } => {
            let (kind, done) = match cause {
                ForcedCause::Liquidation => ("liquidation", "liquidated"),
                ForcedCause::Adl => ("adl", "auto-deleveraged"),
                ForcedCause::Settlement => ("settlement", "settled"),
            };
            v1::Finding {
                kind: kind.into(),
                order_id: Some(order.0.0),
                since_ms: *venue_ms,
                what: format!("the exchange has {done} a position in {symbol} by order {order}"),
                ..v1::Finding::default()
            }
        }
        FindingKind::TradesLost { from_ms, to_ms } => v1::Finding {
            kind: "trades_lost".into(),
            since_ms: *from_ms,
            what: format!(
                "the exchange no longer has the trades in {symbol} of {} hours that the log has not read",
                to_ms.abs_diff(*from_ms).div_ceil(3_600_000)
            ),
            ..v1::Finding::default()
        },
    };
    v1::Finding {
        id: id.0,
        symbol: Some(symbol.to_string()),
        effect: Mode::ReduceOnly.to_string(),
        ..finding
    }
}

/// Converts a doubt about a list of the exchange, which restricts nothing.
fn of_list(list: &List, Doubt { id, from_ms, to_ms, has_unlisted, has_lost, .. }: Doubt) -> v1::Finding {
    let period = format!("from {} to {}", text::rfc3339_clamped(from_ms), text::rfc3339_clamped(to_ms));
    let (kind, what) = if has_unlisted {
        (
            "not_listed",
            format!(
                "the journal has {list} {period} that the exchange does not list: it was reset, or has forgotten them"
            ),
        )
    } else if has_lost {
        (
            "history_lost",
            format!("{list} {period} are not verified, because a history file with that time is lost"),
        )
    } else {
        (
            "unreadable",
            format!("the exchange lists {list} {period} that cannot be read, so the journal may lack them"),
        )
    };

    v1::Finding {
        id: id.0,
        kind: kind.into(),
        symbol: if let List::Trades(symbol) = list { Some(symbol.to_string()) } else { None },
        since_ms: from_ms,
        effect: OnDifference::Warn.to_string(),
        what,
        ..v1::Finding::default()
    }
}

/// Returns a finding with the two amounts of an asset or a position.
fn of_difference(Difference { expected, actual, since_ms }: &Difference, unit: &str) -> v1::Finding {
    v1::Finding {
        expected: expected.to_string(),
        actual: actual.to_string(),
        since_ms: *since_ms,
        what: format!("the exchange has {actual} {unit}, the log expects {expected}"),
        ..v1::Finding::default()
    }
}
