//! Conversions of the summary of archived orders: the last id of each epoch, and the orders that may have
//! been held at a restore.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.

use domain::Epoch;
use domain::orders::OrderId;
use domain::orders::archived::ArchivedOrders;

use crate::image::epoch_of;
use crate::order::order_of;
use crate::sorted_rows::{ascending_map, ascending_set};
use crate::{DecodeError, log};

pub(super) fn last_archived_row((epoch, id): (&Epoch, &OrderId)) -> log::LastArchivedRow {
    log::LastArchivedRow { epoch: epoch.get().into(), order: id.0.0 }
}

pub(super) fn archived_of(
    last_ids: Vec<log::LastArchivedRow>,
    holds: Vec<u64>,
) -> Result<ArchivedOrders, DecodeError> {
    let last_ids = last_ids.into_iter().map(|log::LastArchivedRow { epoch, order }| {
        Ok((epoch_of("LastArchivedRow.epoch", epoch)?, order_of(order)))
    });
    let holds = holds.into_iter().map(|order| Ok(order_of(order)));

    Ok(ArchivedOrders {
        last_ids: ascending_map("TradingRow.last_archived", last_ids)?,
        holds: ascending_set("TradingRow.archived_holds", holds)?,
    })
}
