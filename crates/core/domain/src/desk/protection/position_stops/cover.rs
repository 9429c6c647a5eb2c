//! [`Cover`]: how much of a position its stops would close. The checks, the problems and every list of
//! positions get it from here.

use std::collections::BTreeSet;

use super::PositionStops;
use crate::Decimal;
use crate::desk::DeskView;
use crate::desk::protection::{activation, is_safety_stop, position_stops};
use crate::orders::table::Row;
use crate::orders::{Order, OrderId, Side, StopKind};
use crate::trading::exit::excess_max;
use crate::trading::position::Position;
use crate::trading::protection::StopEnd;
use crate::trading::{Holder, Market, PositionKey, Total};
use crate::words::words;

/// The *cover* of a position: the part that confirmed stop-loss orders would close.
///
/// A take-profit is no cover, unless it trails on futures and is activated. Neither is a stop that is being
/// canceled, or a stop-limit whose limit the market has passed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cover {
    /// Never below zero, also for a short position.
    pub quantity: Total,
    /// Remainder of the position.
    pub uncovered: Total,
    /// Stop price that the market would reach first. A trailing stop has none that the log knows.
    pub stop_price: Option<Decimal>,
}

/// The one who has placed a stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StopOwner {
    Bot,
    StandIn,
    Safety,
    /// It was placed by hand, or a restore has lost its placement.
    Outside,
}

words! {
    StopOwner {
        Bot => "bot",
        StandIn => "stand-in",
        Safety => "safety",
        Outside => "outside",
    }
}

impl StopOwner {
    fn of(stop: &Order) -> Self {
        if is_safety_stop(stop) {
            Self::Safety
        } else if stop.is_closing && stop.former_id().is_none() {
            Self::StandIn
        } else if stop.acting_strategy().is_some() {
            Self::Bot
        } else {
            Self::Outside
        }
    }
}

/// Stops that count towards a cover. A stop is *confirmed* once the venue has shown it: one that is merely
/// authorised can still be rejected.
#[derive(Clone, Copy)]
pub(crate) enum Counted {
    Confirmed,
    /// As if the venue had confirmed this stop too.
    ConfirmedAnd(OrderId),
    /// As if this stop were gone.
    ConfirmedExcept(OrderId),
    /// As if the venue had confirmed every stop.
    All,
    AllExcept(OrderId),
}

impl PositionStops<'_> {
    /// Returns the cover of the position. That of the restored orders is the cover of all strategies on their
    /// account.
    pub fn cover(&self) -> Cover {
        self.cover_by(Counted::Confirmed)
    }

    /// Returns whose stops give the position its cover.
    pub fn owners(&self) -> BTreeSet<StopOwner> {
        let gives_cover = |stop: &&Row| stop.venue.is_alive() && !position_stops::is_passed(self.desk, stop);
        let stops = self.of_kind(StopKind::StopLoss).filter(gives_cover);
        let mut owners = BTreeSet::from_iter(stops.map(|stop| StopOwner::of(stop)));

        let has_share = self.cover_without_share(Counted::Confirmed).quantity < self.cover().quantity;
        owners.extend(has_share.then_some(StopOwner::Outside));
        owners
    }

    /// Returns whether these stops leave at most dust uncovered.
    pub(crate) fn is_covered_by(&self, counted: Counted) -> bool {
        self.desk.is_dust(self.key, self.cover_by(counted).uncovered)
    }

    pub(crate) fn cover_by(&self, counted: Counted) -> Cover {
        let mut cover = self.cover_without_share(counted);
        if self.is_spot() && self.key.holder.strategy().is_some() {
            cover.join(self.share_of_restored_stops(counted), self.side());
        }
        cover
    }

    /// Returns the cover without a strategy's share of the restored stops.
    pub(crate) fn cover_without_share(&self, counted: Counted) -> Cover {
        let mut cover = self.own_cover(self.key, counted);

        // The position of the restored orders includes those of the strategies, so their stops cover it too.
        // On futures `own_cover` has counted the stops of every holder already.
        if self.is_spot() && self.key.holder == Holder::Restored {
            let risk = self.desk.risk();
            let side = self.side();
            for strategy in risk.strategies_beside(self.key).filter(|other| risk.closing_side(other) == side)
            {
                cover.join(self.own_cover(strategy, counted), side);
            }
        }
        cover
    }

    /// Returns the cover that the position has if the restored trailing stops that have followed an `ended`
    /// stop trail already. It can only show that this stop was moved, and is never listed.
    pub(crate) fn presumed_cover(&self, ended: OrderId) -> Cover {
        let mut cover = self.cover();
        for stop in self.of_kind(StopKind::Unactivated) {
            if activation::is_restored_successor(self.desk, stop, ended) {
                let quantity = stop.open_quantity().unwrap_or_default().into();
                cover.join(Cover { quantity, ..Cover::default() }, self.side());
            }
        }
        cover
    }

    /// Returns the plain restored stops on Spot that can only be this strategy's: no other has an uncovered
    /// position of their size. A plain stop is in no OCO list.
    pub(crate) fn own_restored_stops(&self) -> Vec<Row> {
        let restored = self.key.held_by(Holder::Restored);

        // Find the greatest position that a stop could protect instead: that of another strategy, or the
        // restored purchases.
        let risk = self.desk.risk();
        let others = risk.strategies_beside(self.key).filter(|other| *other != self.key);
        let uncovered = others.map(|other| self.own_cover(other, Counted::All).uncovered);
        let greatest_other = uncovered.fold(self.desk.trading.held(&restored), Total::max);

        // A stop can exceed its position a little, for fees.
        let fits_no_other = |stop: &Order| {
            Total::from(stop.open_quantity().unwrap_or_default())
                > greatest_other.plus(excess_max(greatest_other))
        };
        let stops = self.against(&restored, StopKind::StopLoss);
        let plain = stops.filter(|stop| stop.market == Market::Spot && stop.list().is_none());
        plain.filter(|stop| stop.side() == Some(Side::Sell) && fits_no_other(stop)).cloned().collect()
    }

    /// Returns the cover that a position in this account and symbol has by the stops of its own holder.
    fn own_cover(&self, key: &PositionKey, counted: Counted) -> Cover {
        let side = self.desk.risk().closing_side(key);
        let mut cover = Cover::none(self.desk.risk().position_to_cover(key));

        let stops = self.against(key, StopKind::StopLoss);
        for stop in stops.filter(|stop| counted.includes(stop) && !position_stops::is_passed(self.desk, stop))
        {
            let conditions = stop.conditions();
            // A stop with `close_position` has no quantity of its own: it closes the whole position.
            let quantity = match conditions.close_position {
                true => cover.quantity.plus(cover.uncovered),
                false => stop.open_quantity().unwrap_or_default().into(),
            };

            // The trigger of a trailing stop moves at the venue.
            let stop_price = conditions.stop_price.filter(|_| conditions.trailing_delta_bps.is_none());
            cover.join(Cover { quantity, stop_price, ..Cover::default() }, side);
        }
        cover
    }

    /// Returns the part of the restored stops that counts for a strategy. Nobody knows whose they are, so
    /// each counts only once: for restored purchases, then for the strategies whose stop has ended, because
    /// these have probably moved it.
    fn share_of_restored_stops(&self, counted: Counted) -> Cover {
        let Self { desk, key, .. } = *self;
        let risk = desk.risk();
        let restored = key.held_by(Holder::Restored);
        if desk.exposures.own(&restored).orders == 0 || risk.closing_side(&restored) != self.side() {
            return Cover::default();
        }

        // The tuples give the order of the strategies, and the key breaks ties. A stop that ends later must
        // not take the share of one that was moved, or its loss would be hidden.
        let watches = &desk.trading.protection.watches;
        let rank = |key: &PositionKey| match watches.get(key).and_then(|watch| watch.ended_stop) {
            Some(stop) if stop.end == StopEnd::Moved => 0,
            Some(_) => 1,
            None => 2,
        };
        let earlier = risk.strategies_beside(key).filter(|other| (rank(other), *other) < (rank(key), key));
        let needed_by_earlier: Total = earlier.map(|other| self.own_cover(other, counted).uncovered).sum();
        let taken = needed_by_earlier.plus(desk.trading.held(&restored).max(Total::ZERO));

        let stops = self.own_cover(&restored, counted);
        // The quantity can be below zero here, which `Cover::join` ignores.
        Cover { quantity: stops.quantity.minus(taken), ..stops }
    }

    /// Returns the side that closes the position.
    fn side(&self) -> Side {
        self.desk.risk().closing_side(self.key)
    }

    fn is_spot(&self) -> bool {
        self.desk.trading.configuration.market_of(&self.key.account) == Market::Spot
    }
}

impl Counted {
    fn includes(self, stop: &Order) -> bool {
        let is_confirmed = stop.venue.is_alive();
        match self {
            Self::Confirmed => is_confirmed,
            Self::ConfirmedAnd(id) => is_confirmed || stop.id == id,
            Self::ConfirmedExcept(id) => is_confirmed && stop.id != id,
            Self::All => true,
            Self::AllExcept(id) => stop.id != id,
        }
    }
}

impl Cover {
    /// Returns the cover of a row in the list of positions.
    pub fn of_row(desk: DeskView<'_>, row: &Position) -> Cover {
        let key = |holder| PositionKey {
            account: row.account.clone(),
            symbol: row.symbol.clone(),
            position_side: row.position_side,
            holder,
        };
        if let Some(strategy) = &row.strategy {
            return PositionStops::of(desk, &key(Holder::Strategy(strategy.clone()))).cover();
        }

        // A row without a strategy joins the restored trades and those by hand. Only a part on the side of
        // their sum adds cover.
        let risk = desk.risk();
        let parts = [key(Holder::Restored), key(Holder::ByHand)];
        let position: Total = parts.iter().map(|part| risk.position_to_cover(part)).sum();
        let side = if position < Total::ZERO { Side::Buy } else { Side::Sell };

        let mut cover = Cover::none(position);
        for part in parts.iter().filter(|part| risk.closing_side(part) == side) {
            cover.join(PositionStops::of(desk, part).cover(), side);
        }
        cover
    }

    /// Returns the cover of a position without stops.
    fn none(position: Total) -> Self {
        Self { uncovered: position.absolute(), ..Self::default() }
    }

    /// Adds further stops on a side, as far as the position needs them.
    fn join(&mut self, stops: Self, side: Side) {
        let is_flat = self.quantity.is_zero() && self.uncovered.is_zero();
        if is_flat || stops.quantity <= Total::ZERO {
            return;
        }

        let added = stops.quantity.min(self.uncovered);
        self.quantity = self.quantity.plus(added);
        self.uncovered = self.uncovered.minus(added);

        // A falling market reaches the highest sell stop first, and a rising one the lowest buy stop.
        let prices = self.stop_price.into_iter().chain(stops.stop_price);
        self.stop_price = if side == Side::Sell { prices.max() } else { prices.min() };
    }
}
