//! Lists positions, and parses and checks their adjustments. A malformed request is refused as `INVALID`,
//! with all its errors.

use std::collections::BTreeMap;

use domain::desk::protection::{Cover, PositionStops, Survey};
use domain::orders::PositionSide;
use domain::trading::command::Adjustment;
use domain::trading::futures::margin::{MarginView, PositionMargin};
use domain::trading::position::Position;
use domain::trading::{Holder, Market, PositionKey};
use domain::trading::{Subject, Total, Unassigned};
use domain::{AccountId, Decimal, OrderKey, State, StrategyId, Symbol, level};
use tonic::Status;
use wire::v1;

use crate::config::futures::margin_type_to_wire;
use crate::faults::RequestErrors;
use crate::order::enums::{position_side, position_side_to_wire};
use crate::refusal::{Reason, unknown_name};

pub(super) struct Filter {
    account: Option<AccountId>,
    strategy: Option<StrategyId>,
    symbol: Option<Symbol>,
}

impl TryFrom<&v1::PositionsRequest> for Filter {
    type Error = Status;

    fn try_from(request: &v1::PositionsRequest) -> Result<Self, Status> {
        let mut faults = RequestErrors::default();
        let filter = Self {
            account: faults.filter("account", &request.account),
            strategy: faults.filter("strategy", &request.strategy),
            symbol: faults.filter("symbol", &request.symbol),
        };
        faults.into_result(Reason::Invalid).map(|()| filter)
    }
}

impl Filter {
    /// Returns the matching positions. Fails if there is none and the desk lacks a name of the filter.
    pub(super) fn list(&self, state: &State) -> Result<Vec<Position>, Status> {
        let Self { account, strategy, symbol } = self;
        let mut positions = state.desk().risk().positions(|of_account, of_symbol| {
            account.as_ref().is_none_or(|wanted| wanted == of_account)
                && symbol.as_ref().is_none_or(|wanted| wanted == of_symbol)
        });
        positions.retain(|position| strategy.is_none() || position.strategy == *strategy);
        if !positions.is_empty() {
            return Ok(positions);
        }

        // A bot would take the empty list for a flat position, so a misspelled name must fail.
        let named = [
            account.clone().map(Subject::Account),
            strategy.clone().map(Subject::Strategy),
            symbol.clone().map(Subject::Symbol),
        ];
        let configuration = &state.trading().configuration;
        match named.into_iter().flatten().find(|subject| !configuration.has_subject(subject)) {
            Some(subject) => Err(Reason::UnknownName.status(format!("the desk has no {subject}"))),
            None => Ok(positions),
        }
    }
}

pub(super) fn in_symbol(state: &State, account: &AccountId, symbol: &Symbol) -> Vec<Position> {
    state.desk().risk().positions(|of_account, of_symbol| of_account == account && of_symbol == symbol)
}

/// Returns the position whose lost stop a request acknowledges.
pub(super) fn acknowledged(request: &v1::AcknowledgeLostStopRequest) -> Result<PositionKey, Status> {
    let mut faults = RequestErrors::default();
    let account = faults.parse("account", &request.account);
    let symbol = faults.parse("symbol", &request.symbol);
    // The stop of restored orders has no known strategy, so the request names none.
    let holder = faults.filter("strategy", &request.strategy).map_or(Holder::Restored, Holder::Strategy);
    let position_side = position_side(request.position_side, &mut faults);
    faults.into_result(Reason::Invalid)?;

    let (account, symbol) = account.zip(symbol).expect("the request has no errors");
    Ok(PositionKey { account, symbol, position_side, holder })
}

/// Parses an adjustment, which moves a quantity from one holder to another.
pub(super) fn adjustment(
    request: &v1::AdjustPositionRequest,
) -> Result<(Adjustment, Option<OrderKey>), Status> {
    let mut faults = RequestErrors::default();
    let account = faults.parse("account", &request.account);
    let symbol = faults.parse("symbol", &request.symbol);

    // An unset source or strategy stands for the holdings. They cannot be both ends, so one of the two is
    // required.
    faults.known::<v1::PositionSource>("from", request.from);
    let from = match request.from() {
        v1::PositionSource::Unspecified => None,
        v1::PositionSource::ByHand => Some(Unassigned::ByHand),
        v1::PositionSource::Restored => Some(Unassigned::Restored),
    };
    let to = if from.is_some() {
        faults.filter("strategy", &request.strategy)
    } else {
        faults.parse("strategy", &request.strategy)
    };

    let quantity: Option<Decimal> = faults.parse("by", &request.by);
    if quantity.is_some_and(Decimal::is_zero) {
        faults.add_error("by", "must not be zero");
    }
    let price: Option<Decimal> = faults.optional("price", request.price.as_ref());
    if price.is_some_and(|price| !price.is_positive()) {
        faults.add_error("price", "must be above zero");
    }
    let position_side = position_side(request.position_side, &mut faults);
    let key = faults.optional("key", request.key.as_ref());
    faults.into_result(Reason::Invalid)?;

    let ((account, symbol), quantity) = account.zip(symbol).zip(quantity).expect("the request has no errors");
    Ok((Adjustment { account, symbol, position_side, from, to, quantity, price }, key))
}

/// Rejects an adjustment with an unknown name, with the wrong side for the account's position mode, or for a
/// strategy that could never trade the position. One that only lowers an existing position always passes.
pub(super) fn check(state: &State, adjustment: &Adjustment) -> Result<(), Status> {
    let Adjustment { account, symbol, position_side, to, .. } = adjustment;
    if moves_towards_zero(state, adjustment) {
        return Ok(());
    }

    let configuration = &state.trading().configuration;
    let settings = configuration.account(account).ok_or_else(|| unknown_name("account", account))?;
    if !settings.has_position_side(*position_side) {
        let (allowed, mode) =
            if *position_side == PositionSide::Both { ("LONG or SHORT", "is") } else { ("BOTH", "is not") };
        return Err(Reason::Invalid.status(format!(
            "position_side: must be {allowed}, because account {account} {mode} in hedge mode"
        )));
    }

    let venue = &settings.venue;
    let Some(id) = to else { return Ok(()) };
    let strategy = configuration.strategy(id).ok_or_else(|| unknown_name("strategy", id))?;
    configuration
        .instrument(venue, symbol)
        .ok_or_else(|| unknown_name("symbol", &format_args!("{symbol} at {venue}")))?;
    if strategy.accounts.contains(account) && strategy.may_trade(symbol) {
        return Ok(());
    }
    Err(Reason::NotPermitted.status(format!("strategy {id} may not trade {symbol} on account {account}")))
}

/// Returns whether an adjustment only lowers an existing position. That works under names that the desk no
/// longer has.
fn moves_towards_zero(
    state: &State,
    Adjustment { account, symbol, position_side, from, to, quantity, .. }: &Adjustment,
) -> bool {
    let (holder, change) = match (to, from) {
        (Some(strategy), _) => (Holder::Strategy(strategy.clone()), Total::from(*quantity)),
        (None, Some(source)) => ((*source).into(), Total::from(*quantity).negated()),
        (None, None) => return false,
    };

    let key = PositionKey {
        account: account.clone(),
        symbol: symbol.clone(),
        position_side: *position_side,
        holder,
    };

    // The result must lie between zero and the present position, whether that is long or short.
    let before = state.trading().quantity(&key);
    let allowed = before.min(Total::ZERO)..=before.max(Total::ZERO);
    // `is_left_behind` holds for any position other than zero.
    state.desk().is_left_behind(&key) && allowed.contains(&before.plus(change))
}

pub(super) fn audit_subject(
    Adjustment { account, symbol, position_side, from, to, quantity, price }: &Adjustment,
) -> String {
    let to = to.as_ref().map_or_else(|| "the holdings".to_owned(), |id| format!("strategy {id}"));
    let at = price.map(|price| format!(" at {price}")).unwrap_or_default();
    let symbol = name(symbol, *position_side);
    format!("{quantity} {symbol}{at} on account {account}, from {} to {to}", source(*from))
}

/// Returns the refusal for an adjustment under the idempotency key of another one.
pub(super) fn taken_key(state: &State, key: &OrderKey, adjustment: &Adjustment) -> Option<Status> {
    let first = state.trading().books().last_adjustment(key)?;
    (first.payload != adjustment.payload()).then(|| {
        Reason::DuplicateKey.status(format!("key: {key} belongs to another adjustment; use a new key"))
    })
}

/// Returns the refusal for an adjustment whose source does not hold the quantity.
pub(super) fn not_held(
    Adjustment { account, symbol, position_side, from, quantity, .. }: &Adjustment,
    positions: &[Position],
) -> Status {
    let position = positions.iter().find(|position| position.position_side == *position_side);
    let is_restored = *from == Some(Unassigned::Restored);
    let held = position.map(|position| if is_restored { position.restored } else { position.by_hand });
    let held = held.unwrap_or_default();

    let source = source(*from);
    let symbol = name(symbol, *position_side);
    Reason::Refused.status(format!(
        "by: must be between 0 and {held}, the position of {source} in {symbol} on account {account}, and is {quantity}"
    ))
}

fn source(from: Option<Unassigned>) -> &'static str {
    match from {
        None => "the holdings",
        Some(Unassigned::ByHand) => "trades by hand",
        Some(Unassigned::Restored) => "restored orders",
    }
}

/// Returns the name of a position for people: its symbol, and in hedge mode its side.
pub(crate) fn name(symbol: &Symbol, side: PositionSide) -> String {
    if side == PositionSide::Both { symbol.to_string() } else { format!("{symbol} {side}") }
}

/// Returns the options that name a position in a command.
pub(crate) fn options(PositionKey { account, symbol, position_side, .. }: &PositionKey) -> String {
    format!("--account {account} --symbol {symbol}{}", side_option(*position_side))
}

/// Returns the option for the side of a position, with a space before it; nothing unless the account is in
/// hedge mode.
pub(crate) fn side_option(side: PositionSide) -> String {
    if side == PositionSide::Both {
        String::new()
    } else {
        format!(" --position-side {}", side.as_str().to_lowercase())
    }
}

pub(super) fn all_to_wire(state: &State, positions: Vec<Position>) -> Vec<v1::Position> {
    let prices = safety_stop_prices(state, &positions);
    let rows = positions.into_iter().zip(prices);
    rows.map(|(position, price)| to_wire(state, position, price)).collect()
}

fn to_wire(state: &State, position: Position, safety_stop_price: Option<Decimal>) -> v1::Position {
    let cover = Cover::of_row(state.desk(), &position);
    let entry_price = entry_price(state, &position);
    let own_quantity = own_quantity(state, &position);
    let covered_by = covered_by(state, &position, cover);
    let is_futures = state
        .trading()
        .configuration
        .account(&position.account)
        .is_some_and(|account| account.futures.is_some());

    let Position {
        account,
        symbol,
        position_side,
        strategy,
        quantity,
        by_hand,
        restored,
        open,
        fees,
        income,
        value,
        margin,
        limits,
    } = position;

    let limits = limits.into_iter().map(|usage| {
        let used = usage.used.to_string();
        let allowed = usage.allowed.to_string();
        let share = used.parse().unwrap_or(0.0) / allowed.parse().unwrap_or(1.0);
        v1::LimitUsage {
            limit: usage.limit.to_string(),
            scope: usage.scope.to_string(),
            used,
            allowed,
            share,
        }
    });
    v1::Position {
        account: account.to_string(),
        strategy: strategy.map(|id| id.to_string()),
        symbol: symbol.to_string(),
        quantity: quantity.to_string(),
        by_hand: by_hand.to_string(),
        restored: restored.to_string(),
        open_buy: open.buy.to_string(),
        open_sell: open.sell.to_string(),
        cost: value.map(|value| value.cost.to_string()),
        price: value.map(|value| Total::from(value.price).to_string()),
        profit: value.map(|value| value.profit.to_string()),
        fees: fees.iter().map(|(asset, fee)| (asset.to_string(), fee.to_string())).collect(),
        limits: limits.collect(),
        position_side: position_side_to_wire(position_side).into(),
        funding: is_futures.then(|| income.to_string()),
        margin: margin.map(margin_to_wire),
        covered_quantity: Some(cover.quantity.to_string()),
        stop_price: cover.stop_price.map(|price| Total::from(price).to_string()),
        entry_price: entry_price.map(|price| Total::from(price).to_string()),
        own_quantity: own_quantity.map(|quantity| quantity.to_string()),
        covered_by,
        safety_stop_price: safety_stop_price.map(|price| Total::from(price).to_string()),
    }
}

/// Returns whose stops give the row of a strategy its cover.
fn covered_by(state: &State, position: &Position, cover: Cover) -> Vec<String> {
    let key = key_of(position).filter(|_| !cover.quantity.is_zero());
    let owners = key.map(|key| PositionStops::of(state.desk(), &key).owners()).unwrap_or_default();
    owners.iter().map(ToString::to_string).collect()
}

/// Returns the trigger of each row's safety stop. The view of a bot is read once.
fn safety_stop_prices(state: &State, positions: &[Position]) -> Vec<Option<Decimal>> {
    let has_safety_stops = state.level() >= level::SAFETY_STOPS;
    let mut surveys = BTreeMap::new();

    let mut prices = Vec::new();
    for position @ Position { account, strategy, quantity, .. } in positions {
        let id = strategy.as_ref().filter(|_| has_safety_stops && !quantity.is_zero());
        let survey = surveys.entry((account, id)).or_insert_with(|| {
            let strategy = state.trading().configuration.strategy(id?)?;
            Survey::new((state.desk(), state.elections()), strategy, account, state.now())
        });
        prices.push(survey.as_ref().and_then(|survey| survey.safety_price(&key_of(position)?)));
    }
    prices
}

/// Returns the coins that a strategy certainly has in a Spot position.
fn own_quantity(state: &State, position: &Position) -> Option<Total> {
    let is_spot = state.trading().configuration.market_of(&position.account) == Market::Spot;
    let key = key_of(position).filter(|_| is_spot)?;
    Some(state.desk().risk().own_coins(&key).max(Total::ZERO))
}

/// Returns the average price of a strategy's position. An account has none, because its strategies can be on
/// opposite sides.
fn entry_price(state: &State, position: &Position) -> Option<Decimal> {
    state.trading().average_price(&key_of(position)?)
}

/// Returns the key of a strategy's row; `None` for that of an account.
fn key_of(position: &Position) -> Option<PositionKey> {
    Some(PositionKey {
        account: position.account.clone(),
        symbol: position.symbol.clone(),
        position_side: position.position_side,
        holder: Holder::Strategy(position.strategy.clone()?),
    })
}

fn margin_to_wire(
    MarginView { figures, venue_ms, settings, liquidation_distance_bps }: MarginView,
) -> v1::PositionMargin {
    let PositionMargin { entry_price, mark_price, margin, maintenance_margin, liquidation_price } = figures;
    let text = |amount: Decimal| Total::from(amount).to_string();
    v1::PositionMargin {
        entry_price: text(entry_price),
        mark_price: text(mark_price),
        margin: text(margin),
        maintenance_margin: text(maintenance_margin),
        leverage: settings.leverage,
        margin_type: margin_type_to_wire(settings.margin_type).into(),
        liquidation_price: liquidation_price.map(text),
        liquidation_distance_bps,
        at_ms: venue_ms,
    }
}
