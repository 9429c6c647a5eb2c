//! Finds the trades of the orders that an assignment names.

use std::collections::BTreeSet;
use std::sync::Arc;

use consensus::Archive;
use consensus::archive::{JournalExtent, JournalReader, Place};
use domain::limits::ASSIGNED_TRADES_MAX;
use domain::orders::OrderId;
use domain::trading::PositionKey;
use domain::trading::journal::command::Selection;
use domain::trading::journal::comparison::standing_trades;
use domain::trading::journal::spans::Span;
use domain::trading::journal::{Entry, Kind, Movement, Trade};
use domain::{Serial, State};
use tonic::Status;

use crate::refusal::{Reason, from_archive};

/// The entries that some orders have in one position.
pub(super) struct OrderEntries {
    position: PositionKey,
    orders: BTreeSet<OrderId>,
    read_at: Serial,
    first_file: u64,
    found: Vec<Trade>,
}

impl OrderEntries {
    pub(super) fn new(state: &State, position: PositionKey, orders: BTreeSet<OrderId>) -> Self {
        // The id of an order is a serial, and no entry is booked before its order exists.
        let oldest = orders.first().map(|order| order.0);
        let earlier = state.history().sealed().iter().rfind(|file| Some(file.last) < oldest);
        let first_file = earlier.map_or(1, |file| file.number + 1);
        Self { position, orders, read_at: state.serial(), first_file, found: Vec::new() }
    }

    /// Returns the trades that the position still has of these orders.
    pub(super) async fn read(
        self,
        archive: &Arc<Archive>,
        extent: &JournalExtent,
    ) -> Result<Selection, Status> {
        let Self { read_at, found, .. } =
            archive.read_journal(extent, self).await.map_err(|error| from_archive(&error))?;

        let mut trades = Vec::from_iter(standing_trades(&found).into_values().flatten().cloned());
        trades.sort_by_key(|trade| trade.venue_ms);
        if trades.len() > ASSIGNED_TRADES_MAX {
            return Err(Reason::Invalid.status(format!(
                "order_ids: these orders have {} trades, and one assignment takes at most \
                 {ASSIGNED_TRADES_MAX}; name fewer at a time",
                trades.len()
            )));
        }
        Ok(Selection { read_at, trades })
    }
}

impl JournalReader for OrderEntries {
    fn needs(&self, file: u64, _: Span) -> bool {
        file >= self.first_file
    }

    fn add(&mut self, _: Place, entry: &Entry) {
        if entry.movement.effect().is_none_or(|(position, _)| *position != self.position) {
            return;
        }

        match &entry.movement {
            Movement::Trade(booked)
                if booked.trade.order.is_some_and(|order| self.orders.contains(&order)) =>
            {
                self.found.push(booked.trade.clone());
            }
            // The position has moved by its sums, so the trades before that must not move again.
            Movement::Position(change) if change.kind != Kind::Suspense => self.found.clear(),
            _ => {}
        }
    }
}
