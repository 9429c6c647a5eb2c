//! `journal assign`: parses the request, and finds the trades that it would move.

use std::collections::BTreeSet;

use domain::elections::history::History;
use domain::orders::OrderId;
use domain::trading::journal::command::Assignment;
use domain::trading::{Holder, Market, PositionKey, Total, Trading, Unassigned};
use domain::{AccountId, State, StrategyId};
use tonic::Status;
use wire::v1;

use super::{books_of, position};
use crate::faults::RequestErrors;
use crate::order::enums::position_side;
use crate::refusal::{Reason, unknown_name};

pub(super) fn parse(request: &v1::AssignRequest) -> Result<(AccountId, Assignment), Status> {
    let mut faults = RequestErrors::default();
    let account = faults.parse("account", &request.account);
    let to = faults.parse("strategy", &request.strategy);
    let symbol = faults.parse("symbol", &request.symbol);
    let position_side = position_side(request.position_side, &mut faults);

    let from = match request.from() {
        v1::PositionSource::ByHand => Some(Unassigned::ByHand),
        v1::PositionSource::Restored => Some(Unassigned::Restored),
        v1::PositionSource::Unspecified => {
            faults.add_error("from", "must be by-hand or restored");
            None
        }
    };
    faults.into_result(Reason::Invalid)?;

    let (((account, to), symbol), from) =
        account.zip(to).zip(symbol).zip(from).expect("the request has no errors");
    Ok((account, Assignment { symbol, position_side, from, to, selection: None }))
}

/// Returns the trades that an assignment would move, or the reason against it. `without_trades` are
/// the named orders that have none.
pub(super) fn preview(
    state: &State,
    account: &AccountId,
    assignment: &Assignment,
    without_trades: &BTreeSet<OrderId>,
) -> Result<v1::AssignResponse, Status> {
    let books = books_of(state, account)?;
    let Assignment { symbol, position_side, to, selection, .. } = assignment;
    let trading = state.trading();
    let instrument =
        trading.configuration.instrument_of(account, symbol).ok_or_else(|| unknown_name("symbol", symbol))?;
    trading.configuration.strategy(to).ok_or_else(|| unknown_name("strategy", to))?;
    if !trading.configuration.candidates(account, symbol).any(|candidate| candidate == to) {
        return Err(
            Reason::NotPermitted.status(format!("strategy {to} may not trade {symbol} on account {account}"))
        );
    }

    if !trading.configuration.account(account).is_some_and(|it| it.has_position_side(*position_side)) {
        return Err(
            Reason::Invalid.status("position_side: must be long or short in hedge mode, and else left out")
        );
    }

    let source = source_of(account, assignment);
    if !books.unassigned.contains_key(&source) {
        return Err(nothing_to_assign(assignment));
    }

    if !without_trades.is_empty() {
        return Err(nothing_of_orders(assignment, without_trades));
    }

    // Restored trades have no strategy, so the first assignment would take those of all bots.
    if source.holder == Holder::Restored
        && selection.is_none()
        && let Some(other) = other_trader(state, &source, to)
    {
        return Err(Reason::Refused.status(format!(
            "strategy {other} may have traded {symbol} too, so name the orders of strategy {to} with --orders; \
             its bot's log has their ids. Move a trade that the journal lists without an order by \
             tenure position adjust {} --from restored --strategy {to} --by QUANTITY --reason WHY",
            position::options(&source),
        )));
    }

    let sums = trading.figures().position_sums().get(&source);
    let (quantity, profit) = match selection {
        Some(selection) => {
            (selection.lot(instrument).quantity, sums.map(|sums| selection.profit(instrument, sums.price)))
        }
        None => {
            let before_fees = trading.figures().position(&source);
            (trading.quantity(&source), sums.map(|sums| sums.profit(before_fees, instrument)))
        }
    };

    if is_sale_of_holdings(trading, &source, quantity, [to]) {
        return Err(Reason::Refused.status(format!(
            "these trades have sold more than strategy {to} has, which would leave it short; if they have sold \
             holdings, run tenure position adjust {} --from by-hand --by {quantity} --reason WHY",
            position::options(&source),
        )));
    }

    Ok(v1::AssignResponse {
        header: None,
        quantity: quantity.to_string(),
        profit: profit.unwrap_or_default().to_string(),
        quote: instrument.quote.to_string(),
    })
}

/// Returns a strategy besides `to` that can have made restored trades: it may trade their symbol, and has had
/// a position in it, or a bot of its own. That bot's first trade can be newer than the backup.
pub(crate) fn other_trader<'a>(
    state: &'a State,
    source: &PositionKey,
    to: &StrategyId,
) -> Option<&'a StrategyId> {
    let configuration = &state.trading().configuration;
    let traded = BTreeSet::from_iter(state.trading().position_keys());
    let has_traded = |id: &StrategyId| traded.contains(&source.held_by(Holder::Strategy(id.clone())));

    let lease_of = |id: &StrategyId| configuration.strategy(id).map(|strategy| &strategy.lease);
    let has_own_bot = |id: &StrategyId| {
        let own_lease = lease_of(id).filter(|lease| Some(*lease) != lease_of(to));
        own_lease.and_then(|lease| state.elections().histories.get(lease)).is_some_and(History::has_had_bot)
    };

    let mut candidates = configuration.candidates(&source.account, &source.symbol);
    candidates.find(|id| *id != to && (has_traded(id) || has_own_bot(id)))
}

/// Returns whether a `quantity` of a position is a Spot sale by hand that none of these strategies has the
/// coins for.
pub(super) fn is_sale_of_holdings<'a>(
    trading: &Trading,
    source: &PositionKey,
    quantity: Total,
    strategies: impl IntoIterator<Item = &'a StrategyId>,
) -> bool {
    let sold = quantity.negated();
    let has_coins = |id: &StrategyId| trading.quantity(&source.held_by(Holder::Strategy(id.clone()))) >= sold;
    source.holder == Holder::ByHand
        && trading.configuration.market_of(&source.account) == Market::Spot
        && sold > Total::ZERO
        && !strategies.into_iter().any(has_coins)
}

/// Returns the refusal of an assignment whose preview has passed.
pub(super) fn outdated() -> Status {
    Reason::Refused
        .status("nothing was assigned, because these trades or the desk have just changed; try again")
}

fn nothing_to_assign(assignment: &Assignment) -> Status {
    let name = position::name(&assignment.symbol, assignment.position_side);
    Reason::Refused.status(format!(
        "the journal has no {} in {name} to assign; see tenure reconcile report",
        origin(assignment)
    ))
}

fn nothing_of_orders(assignment: &Assignment, orders: &BTreeSet<OrderId>) -> Status {
    let name = position::name(&assignment.symbol, assignment.position_side);
    let orders = Vec::from_iter(orders.iter().map(ToString::to_string)).join(", ");
    Reason::Refused.status(format!(
        "nothing was assigned, because these orders have none of the {} in {name} that are still unassigned: \
         {orders}; leave them out, and try again",
        origin(assignment)
    ))
}

pub(super) fn audit_subject(account: &AccountId, assignment: &Assignment) -> String {
    let name = position::name(&assignment.symbol, assignment.position_side);
    let count = assignment.selection.as_ref().map(|selection| format!("{} of the ", selection.trades.len()));
    let (count, origin) = (count.unwrap_or_default(), origin(assignment));
    format!("{count}{origin} in {name} of account {account} to strategy {}", assignment.to)
}

fn origin(assignment: &Assignment) -> &'static str {
    match assignment.from {
        Unassigned::ByHand => "trades by hand",
        Unassigned::Restored => "restored trades",
    }
}

pub(super) fn source_of(
    account: &AccountId,
    Assignment { symbol, position_side, from, .. }: &Assignment,
) -> PositionKey {
    PositionKey {
        account: account.clone(),
        symbol: symbol.clone(),
        position_side: *position_side,
        holder: (*from).into(),
    }
}
