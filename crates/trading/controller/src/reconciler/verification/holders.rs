//! Finds the order and the holder of a trade that the journal lacks.
//!
//! An id alone identifies no order: an exchange that was reset uses its ids again, and so can a recovered
//! cluster. A trade that contradicts the order with its id belongs to no strategy.

use std::collections::BTreeSet;

use consensus::archive::HistoryExtent;
use domain::desk::journal::time_of_fill;
use domain::orders::booking::Booking;
use domain::orders::id::{ClientOrderId, OrderId};
use domain::orders::identity::SeenTrade;
use domain::orders::intent::Side;
use domain::orders::order::{Order, Sender};
use domain::orders::report::OrderName;
use domain::orders::table::Row;
use domain::trading::execution::ExecutionChange;
use domain::trading::journal::Trade;
use domain::trading::journal::comparison::Difference;
use domain::trading::{Holder, Market, PositionKey};
use domain::{Decimal, Symbol, VenueOrderId};
use venue::{OrderLookup, ReadError};

use super::Verifier;
use crate::reconciler::local_error;

impl Verifier<'_> {
    /// Returns the rows that the journal lacks, without those that the fast path would join with the wrong
    /// order.
    pub(super) fn rows_for_fast_path(
        &self,
        differences: &[Difference],
        rows: &[venue::Trade],
    ) -> Vec<venue::Trade> {
        let missing = differences.iter().filter_map(|difference| difference.missing.as_ref());
        let fitting = missing.filter(|trade| {
            let orders = self.orders_with_id_of(trade);
            orders.iter().all(|order| explains(order, trade) || is_told_apart(order, trade))
        });
        let keys = BTreeSet::from_iter(fitting.filter_map(|trade| trade.change.fill.as_ref()));
        rows.iter().filter(|row| keys.contains(&row.key)).cloned().collect()
    }

    /// Returns the entries that remove these differences.
    pub(super) async fn corrections(
        &self,
        symbol: &Symbol,
        differences: Vec<Difference>,
    ) -> Result<Vec<Trade>, ReadError> {
        let missing = differences.iter().filter_map(|difference| difference.missing.as_ref());
        let unexplained = missing.filter(|trade| self.order_in_memory(trade).is_none());
        let found = self
            .reconciler
            .look_up(symbol, unexplained.filter_map(venue_order_id).cloned().collect())
            .await?;

        let mut corrections = Vec::new();
        for Difference { missing, wrong } in differences {
            corrections.extend(wrong.iter().map(Trade::reversed));
            let Some(trade) = missing else {
                for doubled in &wrong {
                    corrections.extend(self.stand_in_taken_twice(doubled).await?);
                }
                continue;
            };

            // An entry with the right side and a wrong amount was on the right order.
            let side = trade.change.execution.side;
            if let Some(entry) = wrong.iter().find(|entry| entry.change.execution.side == side) {
                corrections
                    .push(Trade { order: entry.order, ..trade.held_by(entry.position().holder.clone()) });
                continue;
            }

            let client_id = client_order_id(&found, &trade);
            match self.order_of(&trade, client_id).await? {
                Some(order) => {
                    let holder = self.holder_of(order.position_key());
                    corrections.extend(entries_for_order(&order, trade.held_by(holder)));
                }
                None => {
                    let holder = self.holder_without_order(trade.position(), client_id);
                    corrections.push(trade.held_by(holder));
                }
            }
        }
        Ok(corrections)
    }

    /// Returns the stand-in to book again, if a doubled entry has replaced it a second time. That happens if
    /// the fast path gets a fill after the verification has booked it.
    async fn stand_in_taken_twice(&self, doubled: &Trade) -> Result<Option<Trade>, ReadError> {
        let Some(id) = doubled.order else { return Ok(None) };
        let Some(order) = self.find_order(id).await?.filter(|it| it.resolution.is_some()) else {
            return Ok(None);
        };

        let journaled = {
            let state = self.reconciler.state();
            let books = state.trading().books().journal_of(&self.handle.account);
            books.and_then(|books| books.stand_ins.get(&id).copied()).unwrap_or_default().decimal()
        };
        let is_buy = doubled.change.execution.side == Side::Buy;
        let standing = if is_buy { journaled } else { journaled.negated() };

        let is_overdrawn = standing < order.booking().map_or(Decimal::ZERO, |booking| booking.quantity);
        Ok(is_overdrawn.then(|| stand_in_for(&order, doubled)))
    }

    /// Returns the order that explains a trade, from the memory or from the history.
    async fn order_of(
        &self,
        trade: &Trade,
        client_id: Option<ClientOrderId>,
    ) -> Result<Option<Row>, ReadError> {
        if let Some(order) = self.order_in_memory(trade) {
            return Ok(Some(order));
        }

        if let Some(client_id) = client_id {
            let is_named =
                |order: &Row| self.reconciler.state().desk().client_order_id(order) == Some(client_id);
            let named = self.find_order(client_id.order).await?;
            if let Some(order) = named.filter(|order| is_named(order) && explains(order, trade)) {
                return Ok(Some(order));
            }
        }

        // An external order has no id that leads to it. It matters only if its quantity stands for this
        // trade.
        let stand_ins = self
            .reconciler
            .state()
            .trading()
            .books()
            .journal_of(&self.handle.account)
            .map(|it| it.stand_ins.clone());
        for id in stand_ins.unwrap_or_default().into_keys() {
            let has_trade = |order: &Row| {
                order.venue_order_id().as_ref() == venue_order_id(trade) && explains(order, trade)
            };
            if let Some(order) = self.find_order(id).await?.filter(has_trade) {
                return Ok(Some(order));
            }
        }
        Ok(None)
    }

    async fn find_order(&self, id: OrderId) -> Result<Option<Row>, ReadError> {
        let extent = {
            let state = self.reconciler.state();
            if let Some(order) = state.orders().get(id) {
                return Ok(Some(order.clone()));
            }
            HistoryExtent::of(&state)
        };

        let found = self.reconciler.controller.0.replica.archive().find(&extent, id).await;
        found.map_err(|error| local_error(error.to_string()))
    }

    fn order_in_memory(&self, trade: &Trade) -> Option<Row> {
        self.orders_with_id_of(trade).into_iter().find(|order| explains(order, trade))
    }

    fn orders_with_id_of(&self, trade: &Trade) -> Vec<Row> {
        let Some(id) = venue_order_id(trade) else { return Vec::new() };
        let name = (self.handle.account.clone(), trade.position().symbol.clone(), id.clone());
        self.reconciler.state().orders().claiming(&name).cloned().collect()
    }

    /// Returns the holder that an external order would have: on futures the owner of the symbol, and with
    /// this cluster's tag the restored orders.
    fn holder_without_order(&self, position: &PositionKey, client_id: Option<ClientOrderId>) -> Holder {
        let is_restored = client_id.is_some_and(|id| Some(id.tag) == self.reconciler.state().desk().tag);
        match self.reconciler.configuration().owner_of(&position.account, &position.symbol) {
            Some(owner) => Holder::Strategy(owner.clone()),
            None if is_restored => self.holder_of(position.held_by(Holder::Restored)),
            None => Holder::ByHand,
        }
    }

    /// Returns the holder of the trades of an order in this position. Restored ones can return by themselves.
    fn holder_of(&self, position: PositionKey) -> Holder {
        self.reconciler.configuration().returned(&position).unwrap_or(position).holder
    }
}

/// Returns whether a trade can be one of an order: it does not contradict the order, and that has it already
/// or room for it.
fn explains(order: &Order, trade: &Trade) -> bool {
    let Some(seen) = as_seen(trade) else { return false };
    if *order.symbol() != trade.position().symbol || order.contradicts_trade(seen) {
        return false;
    }

    let evidence = order.evidence();
    let has_room = order.end_at_venue().is_none()
        || !evidence.is_alive()
        || evidence.missing().is_positive()
        || order.booking().is_some();

    // A bot's report of the fill can have any quantity.
    let fill = evidence.fills.get(seen.key);
    fill.map_or(has_room, |fill| fill.quantity == seen.quantity || order.is_sent_by(Sender::Bot))
}

/// Returns whether the fast path sees that a trade is not one of this order, and records another for it. It
/// must get such a trade first: it would not know of a correction, and book the trade again.
fn is_told_apart(order: &Order, trade: &Trade) -> bool {
    order.market == Market::Spot && as_seen(trade).is_some_and(|seen| order.contradicts_trade(seen))
}

fn as_seen(trade: &Trade) -> Option<SeenTrade<'_>> {
    let ExecutionChange { execution, fill, is_bust, .. } = &trade.change;
    Some(SeenTrade {
        key: fill.as_ref()?,
        side: Some(execution.side),
        quantity: execution.quantity,
        venue_ms: Some(trade.venue_ms),
        is_bust: *is_bust,
    })
}

/// Returns the entries that book a trade of an order, and take back what the journal has in its place.
fn entries_for_order(order: &Order, trade: Trade) -> Vec<Trade> {
    let trade = Trade { order: Some(order.id), ..trade };
    let key = trade.change.fill.as_ref();

    let stand_in = match time_of_fill(order, key) {
        // A bot has reported the fill with a false time, at which the journal has it.
        Some(venue_ms) => {
            Some(Trade { venue_ms, ..trade.clone() }).filter(|entry| !entry.is_same_trade(&trade))
        }
        // Its quantity was booked as suspense.
        None => order.booking().map(|_| stand_in_for(order, &trade)),
    };
    stand_in.iter().map(Trade::reversed).chain([trade]).collect()
}

/// Returns the entry that stands for the quantity of a trade while its order lacks the fill.
fn stand_in_for(order: &Order, trade: &Trade) -> Trade {
    let execution = &trade.change.execution;
    let booking =
        Booking { quantity: execution.quantity, price: order.estimated_price().unwrap_or_default() };
    Trade {
        change: ExecutionChange::of_booking(execution.key.clone(), order.market, execution.side, booking),
        venue_ms: time_of_fill(order, None).unwrap_or(trade.venue_ms),
        order: Some(order.id),
    }
}

fn venue_order_id(trade: &Trade) -> Option<&VenueOrderId> {
    trade.change.fill.as_ref().map(|key| &key.venue_order_id)
}

/// Returns the client order id under which the exchange has the order of a trade, if a cluster has made it.
fn client_order_id(found: &OrderLookup, trade: &Trade) -> Option<ClientOrderId> {
    match found.get(venue_order_id(trade)?)?.first()?.order {
        OrderName::Client(id) => Some(id),
        OrderName::Id(_) | OrderName::Venue(_) => None,
    }
}
