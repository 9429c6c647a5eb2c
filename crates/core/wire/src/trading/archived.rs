//! Conversions of the summary of archived orders: the last id of each epoch, the orders that may have been
//! held at a restore, and the external orders.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.

use domain::orders::OrderId;
use domain::orders::archived::ArchivedOrders;
use domain::orders::archived_external::ArchivedExternal;
use domain::orders::table::VenueName;
use domain::{AccountId, Epoch, Symbol};
use lean_string::ToLeanString;

use crate::image::epoch_of;
use crate::order::{order_of, parse_stored};
use crate::sorted_rows::{ascending_map, ascending_set};
use crate::{DecodeError, log};

pub(super) fn last_archived_row((epoch, id): (&Epoch, &OrderId)) -> log::LastArchivedRow {
    log::LastArchivedRow { epoch: epoch.get().into(), order: id.0.0 }
}

pub(super) fn archived_of(
    last_ids: Vec<log::LastArchivedRow>,
    holds: Vec<u64>,
    external: ArchivedExternal,
) -> Result<ArchivedOrders, DecodeError> {
    let last_ids = last_ids.into_iter().map(|log::LastArchivedRow { epoch, order }| {
        Ok((epoch_of("LastArchivedRow.epoch", epoch)?, order_of(order)))
    });
    let holds = holds.into_iter().map(|order| Ok(order_of(order)));

    Ok(ArchivedOrders {
        last_ids: ascending_map("TradingRow.last_archived", last_ids)?,
        holds: ascending_set("TradingRow.archived_holds", holds)?,
        external,
    })
}

pub(super) fn archived_external_row(
    ((account, symbol, id), closed_ms): (&VenueName, &i64),
) -> log::ArchivedExternalRow {
    log::ArchivedExternalRow {
        account: account.to_lean_string(),
        symbol: symbol.to_lean_string(),
        venue_order_id: id.to_lean_string(),
        closed_ms: *closed_ms,
    }
}

pub(super) fn external_watermark_row(
    ((account, symbol), watermark_ms): (&(AccountId, Symbol), &i64),
) -> log::ExternalWatermarkRow {
    log::ExternalWatermarkRow {
        account: account.to_lean_string(),
        symbol: symbol.to_lean_string(),
        watermark_ms: *watermark_ms,
    }
}

pub(super) fn archived_external_of(
    orders: Vec<log::ArchivedExternalRow>,
    watermarks: Vec<log::ExternalWatermarkRow>,
) -> Result<ArchivedExternal, DecodeError> {
    let orders = orders.into_iter().map(|row| {
        let account = parse_stored("ArchivedExternalRow.account", &row.account)?;
        let symbol = parse_stored("ArchivedExternalRow.symbol", &row.symbol)?;
        let id = parse_stored("ArchivedExternalRow.venue_order_id", &row.venue_order_id)?;
        Ok(((account, symbol, id), row.closed_ms))
    });
    let watermarks = watermarks.into_iter().map(|row| {
        let account = parse_stored("ExternalWatermarkRow.account", &row.account)?;
        let symbol = parse_stored("ExternalWatermarkRow.symbol", &row.symbol)?;
        Ok(((account, symbol), row.watermark_ms))
    });

    Ok(ArchivedExternal {
        closed_ms: ascending_map("TradingRow.archived_external", orders)?,
        watermarks_ms: ascending_map("TradingRow.external_watermarks", watermarks)?,
    })
}
