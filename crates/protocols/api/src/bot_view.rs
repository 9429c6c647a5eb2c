//! Turns the view of a bot into the value that the state of its lease keeps of it.

use domain::desk::bots::{Belief, BotView};
use domain::orders::Side;
use domain::trading::futures::PositionName;
use domain::{AccountId, Decimal, State, StrategyId};
use tonic::Status;
use wire::v1;

use crate::faults::RequestErrors;
use crate::limits::{VIEW_FAULT_CHARS_MAX, VIEW_POSITIONS_MAX};
use crate::order::enums::position_side;
use crate::refusal::{Reason, unknown_name};

/// Returns the entry for a view that the holder of `lease` states under `token`.
pub(crate) fn entry(
    state: &State,
    (lease, token): (&str, u64),
    view: &v1::BotView,
) -> Result<v1::StateEntry, Status> {
    let (strategy, account, mut view) = parse(view, token)?;

    let strategy = state
        .trading()
        .configuration
        .strategy(&strategy)
        .ok_or_else(|| unknown_name("strategy", &strategy))?;
    if strategy.lease.as_str() != lease || !strategy.accounts.contains(&account) {
        let message =
            format!("view: strategy {} does not trade on account {account} under this lease", strategy.id);
        return Err(Reason::NotPermitted.status(message));
    }

    view.keep_dropped_prices(state.desk(), strategy, &account);
    Ok(v1::StateEntry { key: BotView::key(&strategy.id, &account), value: Some(view.to_string().into()) })
}

fn parse(view: &v1::BotView, token: u64) -> Result<(StrategyId, AccountId, BotView), Status> {
    let v1::BotView { strategy, account, positions, fault } = view;
    if positions.len() > VIEW_POSITIONS_MAX {
        let count = positions.len();
        return Err(Reason::Invalid
            .status(format!("view: {count} positions exceed the limit of {VIEW_POSITIONS_MAX}")));
    }

    let mut faults = RequestErrors::default();
    let names = faults.parse("view.strategy", strategy).zip(faults.parse("view.account", account));

    let on_one_line = fault.chars().map(|it| if it.is_control() { ' ' } else { it });
    let fault = Some(String::from_iter(on_one_line.take(VIEW_FAULT_CHARS_MAX))).filter(|it| !it.is_empty());
    let mut view = BotView { token, fault, ..BotView::default() };

    for (index, position) in positions.iter().enumerate() {
        faults.set_prefix(format_args!("view.positions[{index}]"));
        if let Some((name, belief)) = parse_position(position, &mut faults)
            && view.beliefs.insert(name, belief).is_some()
        {
            faults.add_error("symbol", "is repeated");
        }
    }
    faults.into_result(Reason::Invalid)?;

    let (strategy, account) = names.expect("the view has no errors");
    Ok((strategy, account, view))
}

fn parse_position(position: &v1::PositionView, faults: &mut RequestErrors) -> Option<(PositionName, Belief)> {
    let name = (faults.parse("symbol", &position.symbol)?, position_side(position.position_side, faults));

    let mut amount = |field, text: &String| faults.filter::<Decimal>(field, text).unwrap_or_default();
    let quantity = amount("quantity", &position.quantity);
    let open_buy = amount("open_buy", &position.open_buy);
    let open_sell = amount("open_sell", &position.open_sell);
    if open_buy.min(open_sell) < Decimal::ZERO {
        faults.add_error("open_buy and open_sell", "must not be below zero");
    }

    let price: Option<Decimal> = faults.optional("close_price", position.close_price.as_ref());
    if price.is_some_and(|price| !price.is_positive()) {
        faults.add_error("close_price", "must be above zero");
    }

    // Until the entry is filled, only its order shows the direction.
    let is_short = if quantity.is_zero() { open_sell > open_buy } else { !quantity.is_positive() };
    let close = price.map(|price| (if is_short { Side::Buy } else { Side::Sell }, price));
    Some((name, Belief { quantity, open_buy, open_sell, close }))
}
