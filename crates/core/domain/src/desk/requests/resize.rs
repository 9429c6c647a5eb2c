//! Replaces a Spot stop that is greater than its position by one that fits.
//!
//! An operator who assigns a sale by hand lowers a position, and its stop would then sell the holdings. The
//! successor has the stop's terms and name, so its bot can take it for the same order. For a bot that does
//! not, it [gives way](super::lift) like a stand-in.

use super::{authorization, cancel};
use crate::OrderKey;
use crate::desk::protection::{self, PositionStops};
use crate::desk::{DeskMut, DeskView, kill_switch, order_store};
use crate::orders::command::OrderAnswer;
use crate::orders::options::Options;
use crate::orders::order::Chain;
use crate::orders::table::Row;
use crate::orders::{Intent, Order, OrderId, Side, Status, StopKind, TermAndTime};
use crate::trading::flatten::LiftedStop;
use crate::trading::protection::StopEnd;
use crate::trading::{Market, PositionKey, Total};

/// Returns the stop to replace in an oversold position whose stops exceed it together, if that is possible
/// now.
pub(super) fn oversized_stop(desk: DeskView<'_>, key: &PositionKey, present: TermAndTime) -> Option<OrderId> {
    if !desk.trading.protection.oversold.contains(key)
        || !desk.risk().sells_only_own_coins(key)
        || !kill_switch::reasons_against_reinstating(desk, key, present).is_empty()
    {
        return None;
    }

    // A stop that is being moved would count twice.
    let stops = own_stops(desk, key);
    let stays = |stop: &Order| {
        let is_wanted = !desk.has_firm_cancel(stop) || protection::awaits_successor(desk, stop);
        is_wanted && stop.status(present) != Status::PendingCancel
    };
    let are_settled = stops.iter().all(|stop| stays(stop) && desk.orders.is_resting(stop));

    // A stop that a mass cancel has given up goes anyway, so no other must shrink for it.
    let chosen = stops.iter().rfind(|stop| desk.is_in_mass_cancel(stop)).or(stops.last());
    chosen.filter(|_| are_settled && excess(desk, key) > Total::ZERO).map(|stop| stop.id)
}

/// Authorises the replacement of an oversized stop. Returns `None` if too little is left for a stop, or if
/// the exchange could not replace this one in one request.
pub(super) fn replace_by_smaller(
    desk: &mut DeskMut<'_>,
    key: &PositionKey,
    id: OrderId,
    wall_ms: i64,
) -> Option<OrderAnswer> {
    let intent = smaller_intent(desk.view(), key, desk.orders.get(id)?, wall_ms)?;
    replace_own(desk, key, id, intent, wall_ms)
}

/// Authorises the replacement of a Spot stop by one of the cluster. Returns `None` if the exchange could not
/// do that in one request.
pub(super) fn replace_own(
    desk: &mut DeskMut<'_>,
    key: &PositionKey,
    id: OrderId,
    intent: Intent,
    wall_ms: i64,
) -> Option<OrderAnswer> {
    desk.view().conditional_overlap(desk.orders.get(id)?, &intent)?;

    // A failed cancel of its bot must not take the stop away without the successor.
    order_store::take_back_cancels(desk, id);
    let mut old = (**desk.orders.get(id)?).clone();

    // The exchange fills at most one order of a chain.
    let first = old.first_alternative().unwrap_or(id);
    old.chain.get_or_insert_with(|| Box::new(Chain { first, replaces: None }));
    cancel::cancel_with_other_leg(desk, old, StopEnd::ByBot);

    // Its id is the serial of this command. As a first attempt it is placed again if the exchange refuses it.
    let record = LiftedStop { position: key.clone(), cancel: None, attempts: 1 };
    desk.trading.switches.lifted_stops.insert(OrderId(desk.clock.serial), record);

    let chain = Chain { first, replaces: Some(id) };
    match authorization::authorize_closing_in(desk, intent, Some(chain), wall_ms) {
        OrderAnswer::Authorized { order, signing } => {
            Some(OrderAnswer::Replacing { canceled: id, order, signing })
        }
        other => unreachable!("an authorisation answers {other:?}"),
    }
}

/// Returns the stops that sell a position, also those whose cancel waits until their bot could place the
/// next. An assignment can have left the position short.
fn own_stops<'a>(desk: DeskView<'a>, key: &'a PositionKey) -> Vec<&'a Row> {
    let stops = PositionStops::of(desk, key);
    let kinds = [StopKind::StopLoss, StopKind::Unactivated].into_iter();
    let waiting = desk.orders.resting(&key.account, &key.symbol).filter(|order| {
        order.position_key() == *key && order.may_be_stop_loss() && protection::awaits_successor(desk, order)
    });

    let all = kinds.flat_map(|kind| stops.selling(kind)).chain(waiting);
    all.filter(|stop| stop.side() == Some(Side::Sell)).collect()
}

/// Returns the quantity by which the stops of a position exceed it. A doubt does not count: the stop stays
/// until the sale by hand is assigned.
fn excess(desk: DeskView<'_>, key: &PositionKey) -> Total {
    super::lift::locked_by(own_stops(desk, key)).minus(desk.trading.held(key).max(Total::ZERO))
}

fn smaller_intent(desk: DeskView<'_>, key: &PositionKey, stop: &Order, wall_ms: i64) -> Option<Intent> {
    let instrument = desk.trading.configuration.instrument_of(&key.account, &key.symbol)?;
    let fitting = Total::from(stop.open_quantity()?).minus(excess(desk, key)).max(Total::ZERO);
    let quantity = fitting.decimal().rounded_down_to(instrument.step).shortest();

    let original = desk.intent_to_copy(stop)?.into_owned();
    let own = desk.closing_intent(key, Side::Sell, quantity, wall_ms)?;

    // A stand-in has no id that its bot knows. A list ends with its stop, and its bot must see that.
    let is_in_list = stop.other_leg().is_some() || stop.list().is_some();
    let former_id = stop.former_id().and_then(|id| id.parse().ok());
    let known_id = former_id.or((!stop.is_closing).then_some(stop.id.0.0)).filter(|_| !is_in_list);

    let intent = Intent {
        key: known_id.and_then(|_| key_of_successor(stop, wall_ms)).unwrap_or(own.key),
        token: own.token,
        quantity,
        options: Options { former_id: known_id, ..original.options.for_copy() },
        ..original
    };
    let is_valid = intent.faults().is_empty() && instrument.faults(&intent, Market::Spot).is_empty();
    let is_free = desk.order_with_key(&intent).is_none();
    (is_valid && is_free && !desk.is_dust(key, quantity.into())).then_some(intent)
}

/// Returns the bot's name for a stop behind a new timestamp; `None` if that is too long for a key.
fn key_of_successor(stop: &Order, wall_ms: i64) -> Option<OrderKey> {
    let name = match stop.intent() {
        Some(intent) => intent.key.without_timestamp(),
        None => stop.external_client_id()?.as_str(),
    };
    format!("{wall_ms}-{name}").parse().ok()
}
