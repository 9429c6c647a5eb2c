//! Conversions of the summary of archived orders: the last id of each epoch, the orders that may have been
//! held at a restore, and the external orders.

use domain::orders::OrderId;
use domain::orders::table::VenueName;
use domain::{AccountId, Epoch, Symbol};

use crate::log;
use crate::stored::stored_map;

stored_map! {
    Epoch => OrderId as log::LastArchivedRow { epoch => order }
    VenueName => i64 as log::ArchivedExternalRow { account, symbol, venue_order_id => closed_ms }
    (AccountId, Symbol) => i64 as log::ExternalWatermarkRow { account, symbol => watermark_ms }
}
