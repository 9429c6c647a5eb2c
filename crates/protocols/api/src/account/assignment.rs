//! `journal assign`: parses the request, and finds the trades that it would move.

use domain::trading::journal::command::Assignment;
use domain::trading::{Holder, Market, PositionKey, Total, Trading, Unassigned};
use domain::{AccountId, State, StrategyId};
use tonic::Status;
use wire::v1;

use super::{books_of, position, unknown};
use crate::faults::RequestErrors;
use crate::order::enums::position_side;
use crate::refusal::Reason;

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
    Ok((account, Assignment { symbol, position_side, from, to }))
}

/// Returns the trades that an assignment would move, or the reason against it.
pub(super) fn preview(
    state: &State,
    account: &AccountId,
    assignment: &Assignment,
) -> Result<v1::AssignResponse, Status> {
    let books = books_of(state, account)?;
    let Assignment { symbol, position_side, to, .. } = assignment;
    let trading = state.trading();
    let instrument =
        trading.configuration.instrument_of(account, symbol).ok_or_else(|| unknown("symbol", symbol))?;
    trading.configuration.strategy(to).ok_or_else(|| unknown("strategy", to))?;

    if !trading.configuration.account(account).is_some_and(|it| it.has_position_side(*position_side)) {
        return Err(
            Reason::Invalid.status("position_side: must be long or short in hedge mode, and else left out")
        );
    }

    let source = source_of(account, assignment);
    if !books.unassigned.contains_key(&source) {
        return Err(nothing_to_assign(assignment));
    }
    if is_sale_of_holdings(trading, &source, [to]) {
        return Err(Reason::Refused.status(format!(
            "these trades have sold more than strategy {to} has, which would leave it short; if they have sold \
             holdings, run tenure position adjust {} --from by-hand --by {} --reason WHY",
            position::options(&source),
            trading.quantity(&source)
        )));
    }

    let profit = trading
        .profits
        .sums
        .get(&source)
        .map(|sums| sums.profit(trading.counters.position(&source), instrument));
    Ok(v1::AssignResponse {
        header: None,
        quantity: trading.quantity(&source).to_string(),
        profit: profit.unwrap_or_default().to_string(),
        quote: instrument.quote.to_string(),
    })
}

/// Returns whether a position is one of Spot sales by hand that none of these strategies has the coins for.
pub(super) fn is_sale_of_holdings<'a>(
    trading: &Trading,
    source: &PositionKey,
    strategies: impl IntoIterator<Item = &'a StrategyId>,
) -> bool {
    let sold = trading.quantity(source).negated();
    let has_coins = |id: &StrategyId| trading.quantity(&source.held_by(Holder::Strategy(id.clone()))) >= sold;
    source.holder == Holder::ByHand
        && trading.configuration.market_of(&source.account) == Market::Spot
        && sold > Total::ZERO
        && !strategies.into_iter().any(has_coins)
}

pub(super) fn nothing_to_assign(assignment: &Assignment) -> Status {
    let name = position::name(&assignment.symbol, assignment.position_side);
    Reason::Refused.status(format!(
        "the journal has no {} in {name} to assign; see tenure reconcile report",
        origin(assignment)
    ))
}

pub(super) fn audit_subject(account: &AccountId, assignment: &Assignment) -> String {
    let name = position::name(&assignment.symbol, assignment.position_side);
    format!("{} in {name} of account {account} to strategy {}", origin(assignment), assignment.to)
}

fn origin(assignment: &Assignment) -> &'static str {
    match assignment.from {
        Unassigned::ByHand => "trades by hand",
        Unassigned::Restored => "restored trades",
    }
}

fn source_of(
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
