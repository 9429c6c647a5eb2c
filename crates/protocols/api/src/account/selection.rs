//! Finds the trades of the orders that an assignment names.
//!
//! A restored order has a new id, but the log of its bot has the one from before the restore. Either names
//! it.

use std::collections::{BTreeMap, BTreeSet};

use consensus::Replica;
use consensus::archive::{HistoryExtent, JournalExtent, JournalReader, Place};
use domain::limits::ASSIGNED_TRADES_MAX;
use domain::orders::OrderId;
use domain::trading::journal::command::Selection;
use domain::trading::journal::comparison::standing_trades;
use domain::trading::journal::spans::Span;
use domain::trading::journal::{Entry, Kind, Movement, Trade};
use domain::trading::{Holder, PositionKey};
use domain::{Serial, State};
use tonic::Status;

use crate::refusal::{Reason, from_archive};

/// The search for the trades that some orders have in a position, at one moment of the state.
pub(super) struct Search {
    named: BTreeSet<OrderId>,
    read_at: Serial,
    extent: JournalExtent,
    entries: PositionEntries,
}

pub(super) struct Selected {
    pub(super) selection: Selection,
    /// The named orders of which the position has no trade.
    pub(super) without_trades: BTreeSet<OrderId>,
}

/// The entries that each order has in a position.
struct PositionEntries {
    position: PositionKey,
    first_file: u64,
    by_order: BTreeMap<OrderId, Vec<Trade>>,
}

impl Search {
    pub(super) fn new(state: &State, position: PositionKey, order_ids: &[u64]) -> Self {
        let named = BTreeSet::from_iter(order_ids.iter().map(|id| OrderId(Serial(*id))));

        // The id of an order is a serial, and no entry is booked before its order exists.
        let oldest = named.first().map(|order| order.0);
        let earlier = state.history().sealed().iter().rfind(|file| Some(file.last) < oldest);
        let first_file = earlier.map_or(1, |file| file.number + 1);

        let entries = PositionEntries { position, first_file, by_order: BTreeMap::new() };
        Self { named, read_at: state.serial(), extent: JournalExtent::of(state), entries }
    }

    pub(super) async fn run(self, replica: &Replica) -> Result<Selected, Status> {
        let Self { mut named, read_at, extent, entries } = self;
        let read = replica.archive().read_journal(&extent, entries).await;
        let PositionEntries { position, by_order, .. } = read.map_err(|error| from_archive(&error))?;

        let mut trades = Vec::new();
        for (order, entries) in &by_order {
            let standing = Vec::from_iter(standing_trades(entries).into_values().flatten().cloned());
            if standing.is_empty() || named.is_empty() {
                continue;
            }

            let is_restored = position.holder == Holder::Restored;
            let former = if is_restored { former_id(replica, *order).await? } else { None };
            let ids = [Some(*order), former].into_iter().flatten();
            if ids.filter(|id| named.remove(id)).count() > 0 {
                trades.extend(standing);
            }
        }

        if trades.len() > ASSIGNED_TRADES_MAX {
            return Err(Reason::Invalid.status(format!(
                "order_ids: these orders have {} trades, and one assignment takes at most \
                 {ASSIGNED_TRADES_MAX}; name fewer at a time",
                trades.len()
            )));
        }

        trades.sort_by_key(|trade| trade.venue_ms);
        Ok(Selected { selection: Selection { read_at, trades }, without_trades: named })
    }
}

/// Returns the id that a restored order had in the lost cluster.
async fn former_id(replica: &Replica, id: OrderId) -> Result<Option<OrderId>, Status> {
    let extent = {
        let state = replica.local();
        if let Some(order) = state.orders().get(id) {
            return Ok(order.restored_id().map(|former| former.order));
        }
        HistoryExtent::of(&state)
    };

    let archived = replica.archive().find(&extent, id).await.map_err(|error| from_archive(&error))?;
    Ok(archived.and_then(|order| order.restored_id()).map(|former| former.order))
}

impl JournalReader for PositionEntries {
    fn needs(&self, file: u64, _: Span) -> bool {
        file >= self.first_file
    }

    fn add(&mut self, _: Place, entry: &Entry) {
        if entry.movement.effect().is_none_or(|(position, _)| *position != self.position) {
            return;
        }

        match &entry.movement {
            Movement::Trade(booked) => {
                if let Some(order) = booked.trade.order {
                    self.by_order.entry(order).or_default().push(booked.trade.clone());
                }
            }
            // The position has moved by its sums, so the trades before that must not move again.
            Movement::Position(change) if change.kind != Kind::Suspense => self.by_order.clear(),
            _ => {}
        }
    }
}
