//! *Safety stops*: the cluster's stops for a bot that keeps its own in its memory. Such a stop lies beyond
//! the price at which the bot will close, so it trades only if the bot does not.
//!
//! It is a stand-in stop under a trader of its own. Beside a resting Spot exit, which locks the coins, it is
//! the stop leg of an OCO list with that exit.

use super::PositionStops;
use crate::Decimal;
use crate::desk::DeskView;
use crate::desk::bots::BotView;
use crate::limits::{
    SAFETY_LIQUIDATION_BPS, SAFETY_MARGIN_BPS, SAFETY_MARGIN_BPS_MIN, VIEW_DISTANCE_BPS_MAX,
};
use crate::orders::table::Row;
use crate::orders::{Intent, Order, Side, StopKind};
use crate::trading::PositionKey;
use crate::trading::protection::SAFETY_TRADER;

/// The safety stop that a strategy asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SafetyWish {
    /// Nothing says so. A safety stop that rests stays.
    Unknown,
    Declined,
    At(Decimal),
}

pub fn is_safety_stop(order: &Order) -> bool {
    let is_alone = order.is_closing && order.intent().is_some_and(|it| it.trader.as_str() == SAFETY_TRADER);
    is_alone || (is_in_safety_list(order) && order.is_stop_loss())
}

/// Returns whether an order is a bot's exit with a safety stop beside it, or that stop.
pub fn is_in_safety_list(order: &Order) -> bool {
    order.intent().is_some_and(Intent::is_in_safety_list)
}

/// Returns the safety stops of a position that are in no list, the oldest first.
pub(crate) fn lone_safety_stops<'a>(desk: DeskView<'a>, key: &'a PositionKey) -> Vec<&'a Row> {
    let stops = PositionStops::of(desk, key);
    stops.of_kind(StopKind::StopLoss).filter(|stop| stop.is_closing && is_safety_stop(stop)).collect()
}

/// Returns the trigger that the bot's view and the setting `safety_stop_bps` give an open position. The one
/// that the market would reach first counts.
pub(super) fn safety_wish(desk: DeskView<'_>, key: &PositionKey, view: Option<&BotView>) -> SafetyWish {
    let bps = desk.strategy_of(key).and_then(|strategy| strategy.safety_stop_bps);
    if bps == Some(0) {
        return SafetyWish::Declined;
    }

    let side = desk.risk().closing_side(key);
    let entry = desk.trading.average_price(key);
    let by_setting = entry.zip(bps).and_then(|(entry, bps)| beyond(entry, side, bps.into()));

    let trigger = match (wish_of_view(desk, key, view), by_setting) {
        (SafetyWish::At(by_view), Some(by_setting)) => nearer(side, by_view, by_setting),
        (SafetyWish::At(trigger), None) | (_, Some(trigger)) => trigger,
        (wish, None) => return wish,
    };
    on_tick(desk, key, before_liquidation(desk, key, trigger)).map_or(SafetyWish::Unknown, SafetyWish::At)
}

fn wish_of_view(desk: DeskView<'_>, key: &PositionKey, view: Option<&BotView>) -> SafetyWish {
    let Some(belief) = view.and_then(|view| view.belief(key)) else { return SafetyWish::Unknown };
    let Some((side, price)) = belief.close else { return SafetyWish::Declined };

    // The position has changed its side since.
    if side != desk.risk().closing_side(key) {
        return SafetyWish::Unknown;
    }

    let entry = desk.trading.average_price(key).or_else(|| desk.trading.valued_at(key));
    let furthest = entry.and_then(|entry| beyond(entry, side, VIEW_DISTANCE_BPS_MAX));
    if furthest.is_some_and(|furthest| nearer(side, price, furthest) != price) {
        return SafetyWish::Declined;
    }

    let futures = desk.trading.configuration.account(&key.account).and_then(|it| it.futures.as_ref());
    let leverage = futures.map_or(1, |futures| futures.margin_of(&key.symbol).leverage.max(1));
    let margin_bps = (SAFETY_MARGIN_BPS / u64::from(leverage)).max(SAFETY_MARGIN_BPS_MIN);
    beyond(price, side, margin_bps).map_or(SafetyWish::Unknown, SafetyWish::At)
}

fn before_liquidation(desk: DeskView<'_>, key: &PositionKey, trigger: Decimal) -> Decimal {
    let side = desk.risk().closing_side(key);
    let margin = desk.trading.margin_of(&key.account, &(key.symbol.clone(), key.position_side));
    let liquidation = margin.and_then(|margin| margin.figures.liquidation_price);
    let last = liquidation.and_then(|price| beyond(price, side.opposite(), SAFETY_LIQUIDATION_BPS));
    last.map_or(trigger, |last| nearer(side, trigger, last))
}

fn on_tick(desk: DeskView<'_>, key: &PositionKey, price: Decimal) -> Option<Decimal> {
    let instrument = desk.trading.configuration.instrument_of(&key.account, &key.symbol)?;
    Some(price.rounded_down_to(instrument.tick).shortest()).filter(|price| price.is_positive())
}

/// Returns the price at which a position that `side` closes has lost `bps` basis points more than at `price`.
pub(super) fn beyond(price: Decimal, side: Side, bps: u64) -> Option<Decimal> {
    let distance = price.basis_points(bps)?;
    Some(if side == Side::Sell { price.saturating_minus(distance) } else { price.saturating_plus(distance) })
}

/// Returns the trigger that the market would reach first.
pub(super) fn nearer(side: Side, one: Decimal, other: Decimal) -> Decimal {
    if side == Side::Sell { one.max(other) } else { one.min(other) }
}
