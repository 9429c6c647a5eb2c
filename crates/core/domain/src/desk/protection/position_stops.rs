//! [`PositionStops`]: the one model of the stops of a position.
//!
//! "Does this stop protect the position?" has three answers, because a wrong one costs something else each
//! time:
//!
//! | question | asked for | in doubt, a stop |
//! |---|---|---|
//! | [`cover`](PositionStops::cover) | lists and problems | does not count, so that no loss is hidden |
//! | [`needs`](PositionStops::needs) | a bot's cancel | counts, so that it is not given up |
//! | [`kept`](PositionStops::kept) | the cluster's cancels | stays, unless it would sell too much |
//!
//! The cover is the part of the position that confirmed stop-losses would close. A position of 1 BTC with two
//! stops of 1 BTC has a cover of 1 BTC. It needs neither stop, until its bot has canceled the other. A mass
//! cancel keeps only the older one.
//!
//! The functions at the end begin at a stop instead: they find its position, and say how far its cancel has
//! come. A cancel is *firm* if the order is meant to go whatever becomes of other orders.

mod cover;

use std::collections::{BTreeMap, BTreeSet};

use crate::desk::DeskView;
use crate::level;
use crate::orders::table::Row;
use crate::orders::{Order, OrderId, PositionSide, Side, StopKind};
use crate::trading::protection::StopEnd;
use crate::trading::{Holder, Market, PositionKey, Total};

pub(crate) use cover::Counted;
pub use cover::{Cover, StopOwner};

/// The stops of one position. It is computed from the open orders, and never stored.
pub struct PositionStops<'a> {
    desk: DeskView<'a>,
    key: &'a PositionKey,
    /// Open orders in the position's account and symbol, the oldest first.
    open: Vec<&'a Row>,
    /// The stops among them that a position can count on. Those of other holders are included, because all
    /// strategies share the restored stops.
    stops: Vec<Stop<'a>>,
}

struct Stop<'a> {
    order: &'a Row,
    kind: StopKind,
    closes: Closes,
}

/// Positions that a stop closes when it triggers.
enum Closes {
    /// On Spot a stop sells the coins of one holder.
    Holder(PositionKey),
    /// A futures venue has one position for the account, so there a stop serves every holder.
    Account(PositionSide),
}

impl<'a> PositionStops<'a> {
    pub fn of(desk: DeskView<'a>, key: &'a PositionKey) -> Self {
        Self::among(desk, key, desk.orders.open_in(&key.account, &key.symbol))
    }

    /// Returns the stops that a position would have with these `open` orders, as after an adoption.
    pub(crate) fn among(desk: DeskView<'a>, key: &'a PositionKey, open: Vec<&'a Row>) -> Self {
        let mut stops = Vec::new();
        for &order in &open {
            let Some(kind) = order.stop_kind().filter(|_| can_be_counted_on(desk, order)) else { continue };
            let closes = match order.market {
                Market::Spot => Closes::Holder(current_holder(desk, order.position_key())),
                Market::Linear => Closes::Account(order.position_side()),
            };
            stops.push(Stop { order, kind, closes });
        }
        Self { desk, key, open, stops }
    }

    /// Returns whether this stop adds more than dust to the cover, or will once the venue confirms it. Dust
    /// is less than the venue's minimum order. A stop that awaits its successor is needed in any case.
    pub(super) fn needs(&self, stop: &Order) -> bool {
        let desk = self.desk;

        // A held stop has never reached the venue.
        if stop.held_until.is_some() {
            return false;
        }

        let staying = self.after_mass_cancels();
        let with = staying.cover_by(Counted::ConfirmedAnd(stop.id));
        let without = staying.cover_by(Counted::ConfirmedExcept(stop.id));

        // A trailing stop that the log does not know to be activated may cover all that the others leave.
        let may_trail =
            !stop.is_stop_loss() && stop.end_at_venue().is_none() && can_be_counted_on(desk, stop);
        let added = if may_trail { without.uncovered } else { with.quantity.minus(without.quantity) };
        let gives_cover = !desk.is_dust(self.key, added);

        // A stop that its bot has tried to cancel is in neither cover, and is needed all the same. One in a
        // mass cancel goes anyway.
        awaits_successor(desk, stop) || (gives_cover && !desk.is_in_mass_cancel(stop))
    }

    /// Leaves out the stops that a mass cancel has given up, whose cancel may not be sent yet.
    fn after_mass_cancels(&self) -> Self {
        let Self { desk, key, .. } = *self;
        let mut open = self.open.clone();
        open.retain(|order| !desk.is_in_mass_cancel(order) || desk.clock.level < level::SAFE_DEFAULTS);
        Self::among(desk, key, open)
    }

    /// Returns the *protective* stops: those that stay when the cluster cancels the position's other orders,
    /// for a kill switch or a lost lease. An OCO list is among them with its stop leg.
    ///
    /// They must not sell much more than the position, so the choice is made again whenever it shrinks. On
    /// futures the venue enforces that, so every reducing stop stays.
    pub fn kept(&self) -> BTreeSet<OrderId> {
        self.kept_among(|_| true)
    }

    /// Returns the same for a cancel whose scope has only some orders of the position. The others stay, and
    /// use up the position first.
    pub(crate) fn kept_among(&self, is_in_scope: impl Fn(&Order) -> bool) -> BTreeSet<OrderId> {
        let Self { desk, key, .. } = *self;
        let mut open = self.open.clone();
        open.retain(|order| order.position_key() == *key && !is_leaving(desk, order));

        // A stop stays until a query has shown its terms, and is judged then. At earlier levels the log never
        // gets them.
        let awaits_terms = |order: &&Row| {
            desk.clock.level >= level::PROTECTION && order.stop_kind() == Some(StopKind::Unknown)
        };
        let (unknown, open): (Vec<_>, Vec<_>) = open.into_iter().partition(awaits_terms);

        // Many futures bots omit `reduce_only`. With `protect_positions` such a stop stays as long as it
        // fits, as on Spot.
        let is_protected = desk.protects(key);
        let must_fit = |order: &&Row| order.market == Market::Spot || is_protected && !order.is_reducing();
        let (to_fit, futures): (Vec<_>, Vec<_>) = open.into_iter().partition(must_fit);
        let reducing =
            futures.into_iter().filter(|order| order.is_stop() && order.is_reducing() && is_in_scope(order));

        // The position can have moved to another strategy, and left its stops behind.
        let position = if is_protected { current_holder(desk, key.clone()) } else { key.clone() };
        let mut stops = stops_within_position(desk, &position, to_fit, &is_in_scope);
        stops.extend(reducing.map(|order| order.id));
        stops.extend(unknown.into_iter().filter(|order| is_in_scope(order)).map(|order| order.id));
        stops
    }

    /// Returns the position's stops of one kind, confirmed or not.
    pub(crate) fn of_kind(&self, kind: StopKind) -> impl Iterator<Item = &'a Row> {
        self.against(self.key, kind)
    }

    /// Returns the position's stops of one kind that sell, also if it is short.
    pub(crate) fn selling(&self, kind: StopKind) -> impl Iterator<Item = &'a Row> {
        self.on_side(self.key, kind, Side::Sell)
    }

    /// Returns the stops of one kind that close a position in this account and symbol.
    fn against(&self, key: &PositionKey, kind: StopKind) -> impl Iterator<Item = &'a Row> {
        self.on_side(key, kind, self.desk.risk().closing_side(key))
    }

    fn on_side(&self, key: &PositionKey, kind: StopKind, side: Side) -> impl Iterator<Item = &'a Row> {
        let is_against = move |stop: &&Stop<'a>| {
            let is_of_position = match &stop.closes {
                Closes::Holder(position) => position == key,
                Closes::Account(position_side) => *position_side == key.position_side,
            };
            is_of_position && stop.kind == kind && stop.order.side() == Some(side)
        };
        self.stops.iter().filter(is_against).map(|stop| stop.order)
    }
}

/// Returns the stops in scope among the `open` orders of a position that fit it together. A take-profit
/// limits no loss, so it gets only what the stop-losses leave. Among equals the oldest comes first.
fn stops_within_position(
    desk: DeskView<'_>,
    key: &PositionKey,
    mut open: Vec<&Row>,
    is_in_scope: impl Fn(&Order) -> bool,
) -> BTreeSet<OrderId> {
    let side = desk.risk().closing_side(key);
    // The quantity that the stops can have together: the position, with an allowance for its fees.
    let protectable = desk.risk().protectable(key, side);
    open.retain(|order| order.side() == Some(side));

    // A list counts with its stop leg. That is the greater one until it trades, and then the venue ends
    // the target.
    let open_ids: BTreeSet<_> = open.iter().map(|order| order.id).collect();
    open.retain(|order| {
        let stop_leg = desk.orders.stop_leg_of(order);
        stop_leg == order.id || !open_ids.contains(&stop_leg)
    });

    // `false` sorts first: the orders that stay anyway, then stop-losses, then take-profits that may
    // trail by now, then the others. A stop that the venue has not confirmed may never have arrived, so
    // it must not displace one that has.
    open.sort_by_key(|order| {
        let rank = match order.stop_kind() {
            Some(StopKind::StopLoss | StopKind::Unknown) | None => 0,
            Some(StopKind::Unactivated) => 1,
            Some(StopKind::TakeProfit) => 2,
        };

        // The report that a list has ended can follow the fill of its target, which has lowered the position.
        let is_outgrown_list = desk.clock.level >= level::SAFE_DEFAULTS
            && order.list().is_some()
            && Total::from(order.open_quantity().unwrap_or_default()) > protectable;
        (is_in_scope(order), rank, !order.venue.is_alive(), is_outgrown_list)
    });

    // Each order takes its part of the position in turn. `committed` is the part that is taken.
    let mut stops = BTreeSet::new();
    let mut committed = Total::ZERO;
    let mut by_alternatives = BTreeMap::new();
    for order in open {
        let Some(exposure) = order.exposure().filter(|_| !order.is_by_hand()) else { continue };

        // A stop that is being moved counts once, and both its orders stay: either may be the one at the
        // venue.
        let counted: &mut Total =
            by_alternatives.entry(order.first_alternative().unwrap_or(order.id)).or_default();
        let added = Total::from(exposure.remaining).minus(*counted).max(Total::ZERO);

        if is_in_scope(order) {
            let fits = protectable > Total::ZERO && committed.plus(added) <= protectable;

            // A position that has shrunk keeps its only stop, as long as that would leave it nearer to
            // zero. It does if the stop is less than twice the position.
            let is_only_stop = order.may_be_stop_loss() && committed.is_zero() && desk.protects(key);
            let is_better_than_none = is_only_stop && added < protectable.plus(protectable);

            // The smaller successor of such a stop adds nothing to it.
            let is_successor =
                *counted > Total::ZERO && added.is_zero() && desk.risk().sells_only_own_coins(key);
            if !order.is_stop() || !(fits || is_better_than_none || is_successor) {
                continue;
            }
            stops.insert(order.id);
        }
        committed = committed.plus(added);
        *counted = counted.plus(added);
    }
    stops
}

// The position of a stop.

/// Returns the open position that an order protects as a stop-loss.
pub fn position_behind(desk: DeskView<'_>, stop: &Order) -> Option<PositionKey> {
    if !stop.may_be_stop_loss() || !desk.is_under_protection(stop.account()) {
        return None;
    }

    let key = current_holder(desk, stop.position_key());
    (key.holder != Holder::ByHand && desk.is_closed_by(&key, stop.side()?)).then_some(key)
}

/// Returns whether the cancel of an order would take cover from a position. For a list, either leg stands
/// for the stop.
pub fn gives_needed_cover(desk: DeskView<'_>, order: &Order) -> bool {
    position_needing(desk, order).is_some()
}

/// Returns the position for which [`gives_needed_cover`] holds.
pub(super) fn position_needing(desk: DeskView<'_>, order: &Order) -> Option<PositionKey> {
    let stop = desk.orders.get(desk.orders.stop_leg_of(order))?;
    position_behind(desk, stop).filter(|key| PositionStops::of(desk, key).needs(stop))
}

/// Returns whether an order is one of the [protective stops](PositionStops::kept) of its position, or the
/// other leg of one.
pub fn is_protective_stop(desk: DeskView<'_>, order: &Order) -> bool {
    (order.stop_kind().is_some() || order.is_target() || order.list().is_some())
        && order.end_at_venue().is_none()
        && PositionStops::of(desk, &order.position_key()).kept().contains(&desk.orders.stop_leg_of(order))
}

/// Returns the position that the stops of a holder protect. That is its own, unless the position has
/// moved to another strategy and left its orders behind: on futures to the new owner of its symbol, and
/// on Spot by an adjustment after a renaming.
pub(crate) fn current_holder(desk: DeskView<'_>, key: PositionKey) -> PositionKey {
    let configuration = &desk.trading.configuration;
    if configuration.market_of(&key.account) == Market::Linear {
        let has_moved = desk.trading.held(&key).is_zero();
        let owner = || configuration.position_of_owner(&key.account, &key.symbol, key.position_side);
        return if has_moved { owner() } else { key };
    }

    // A position is stranded if the desk no longer has its names. It has moved once at most dust is left
    // of it, unless it was sold.
    let is_stranded = configuration.missing_name(&key).is_some();
    let is_sold = desk.trading.protection.oversold.contains(&key);
    if !is_stranded || is_sold || !desk.is_dust(&key, desk.trading.held(&key).absolute()) {
        return key;
    }

    // An adjustment does not name its source, so take the strategy that lacks the most cover.
    let risk = desk.risk();
    let lacking = |other: &&PositionKey| desk.trading.held(other).minus(desk.exposures.own(other).sell);
    let candidates = risk.strategies_beside(&key).filter(|other| desk.protects(other));
    let holder =
        candidates.max_by_key(lacking).filter(|holder| !desk.is_dust(holder, lacking(holder))).cloned();
    holder.unwrap_or(key)
}

// The cancel of a stop.

/// Returns whether a position can count on an open order. The venue no longer finds a forgotten one.
fn can_be_counted_on(desk: DeskView<'_>, order: &Order) -> bool {
    !desk.has_firm_cancel(order) && !order.flags().forgotten && !has_ended_with_other_leg(desk, order)
}

/// Returns whether the other leg of an order's list has traded. The venue has ended this one then, although
/// its report can come later.
pub(super) fn has_ended_with_other_leg(desk: DeskView<'_>, order: &Order) -> bool {
    desk.clock.level >= level::STAND_IN_STOPS
        && desk.other_leg(order).is_some_and(|leg| leg.venue.filled().is_positive())
}

/// Returns whether an order is a stop that is not held, and has no firm cancel. For a list, either leg
/// stands for the stop.
pub(crate) fn is_standing_stop(desk: DeskView<'_>, order: &Order) -> bool {
    let Some(stop) = desk.orders.get(desk.orders.stop_leg_of(order)) else { return false };
    stop.may_be_stop_loss() && stop.held_until.is_none() && !desk.has_firm_cancel(stop)
}

/// Returns whether an order is being canceled, and its cancel does not wait until the bot can replace it.
pub(crate) fn is_leaving(desk: DeskView<'_>, order: &Order) -> bool {
    let is_canceled = desk.has_firm_cancel(order) && !awaits_successor(desk, order);
    is_canceled || desk.is_in_mass_cancel(order)
}

/// Returns whether a protected position still depends on a stop that its bot has tried to cancel. For a
/// list, either leg stands for the stop.
pub fn awaits_successor(desk: DeskView<'_>, order: &Order) -> bool {
    position_awaiting_successor(desk, order).is_some()
}

/// Returns the position for which [`awaits_successor`] holds.
pub(super) fn position_awaiting_successor(desk: DeskView<'_>, order: &Order) -> Option<PositionKey> {
    let (key, end) = position_losing_stop(desk, order)?;
    matches!(end, StopEnd::ByBot | StopEnd::NotReplaced | StopEnd::Passed).then_some(key)
}

/// Returns the protected position that a pending cancel would leave without a stop, and who has asked for
/// that. A mass cancel that is in force decides by itself.
pub(crate) fn position_losing_stop(desk: DeskView<'_>, order: &Order) -> Option<(PositionKey, StopEnd)> {
    let watches = &desk.trading.protection.watches;
    if watches.is_empty() || order.end_at_venue().is_some() || !desk.has_firm_cancel(order) {
        return None;
    }

    let stop = desk.orders.get(desk.orders.stop_leg_of(order))?;
    let key = position_behind(desk, stop).filter(|key| desk.protects(key))?;
    let end = watches.get(&key)?.ended_stop?.end;

    // Together with its successor the stop could close the position twice. A reducing futures stop cannot, so
    // it stays until the venue has the successor, which may never be sent.
    let awaits_confirmation = desk.clock.level >= level::SUCCESSORS_ARE_CONFIRMED
        && stop.market == Market::Linear
        && stop.is_reducing();

    let is_successor = |other: &Row| {
        other.id > stop.id
            && !stands_in_beside(desk, &key, other, stop)
            && (other.venue.is_alive() || !awaits_confirmation)
    };
    let has_successor = PositionStops::of(desk, &key).of_kind(StopKind::StopLoss).any(is_successor);
    (!has_successor && !desk.is_in_mass_cancel(stop)).then_some((key, end))
}

/// Returns whether `other` is a later stand-in for another part of a position, and so no successor of an open
/// `stop`: both fit the position together.
pub(super) fn stands_in_beside(desk: DeskView<'_>, key: &PositionKey, other: &Order, stop: &Order) -> bool {
    let together: Total = [stop, other].iter().filter_map(|it| it.open_quantity()).map(Total::from).sum();
    desk.clock.level >= level::SAFE_DEFAULTS
        && other.is_closing
        && other.id > stop.id
        && stop.quantity(&stop.venue).is_some()
        && together <= desk.risk().position_to_cover(key).absolute()
}

// The price of a stop.

/// Returns whether the market has passed both the trigger and the limit of a stop-limit, which then rests
/// unfilled. Returns false for a stop without a limit, and without a market price.
pub(super) fn is_passed(desk: DeskView<'_>, stop: &Order) -> bool {
    let Some(limit) = stop.size().map(|size| size.price) else { return false };
    let trigger = stop.conditions().stop_price.unwrap_or(limit);

    let wall_ms = desk.clock.wall_ms().unwrap_or_default();
    let Some(market) = desk.trading.account_price(stop.account(), stop.symbol(), wall_ms) else {
        return false;
    };

    // The exchange has accepted the stop, so a price from before that proves nothing.
    let priced_ms = market.age_ms.map(|age_ms| wall_ms.saturating_sub_unsigned(age_ms));
    if priced_ms.is_none() || priced_ms < stop.submitted_ms() {
        return false;
    }

    match stop.side() {
        Some(Side::Sell) => market.price < limit.min(trigger),
        Some(Side::Buy) => market.price > limit.max(trigger),
        None => false,
    }
}
