//! Long rows, split into parts of 60 KiB: the configuration, the trading records, the users, the stops of trading, and orders
//! with many fills.
//!
//! A state store limits the length of a value, and a snapshot that of a block. So long rows are split into parts, and joined when
//! they are read. The decoder rejects parts that are missing, repeated or out of order.

use bytes::{Bytes, BytesMut};
use domain::image::{Configured, TradingRecords};
use domain::orders::Order;
use domain::{Access, Reliability};
use prost::Message;

use crate::error::{decode_message, enum_of};
use crate::log::{LongRow, LongRowKind};
use crate::trading::configuration::configuration_row;
use crate::trading::records::trading_row;
use crate::{DecodeError, log};

/// Longest part. With its name and the encoding around it, it fits into a value of the state store.
pub(crate) const PART_BYTES: usize = 60 * 1024;

/// Number of parts up to which old ones are deleted: twice the most that a row was ever seen to need.
pub(crate) const PARTS_MAX: u32 = 64;

/// Returns the most parts that any version of an order has had, from its estimated memory. The estimate is above the encoded
/// size, and the margin covers texts that were replaced by shorter ones.
pub(crate) fn order_parts_max(order_bytes: usize) -> u32 {
    u32::try_from((order_bytes + PART_BYTES / 2).div_ceil(PART_BYTES))
        .expect("a row is no longer than memory")
}

pub(crate) fn configuration_parts(configured: &Configured) -> impl Iterator<Item = LongRow> + use<> {
    parts(LongRowKind::Configuration, 0, configuration_row(configured).encode_to_vec())
}

pub(crate) fn trading_parts(records: &TradingRecords) -> impl Iterator<Item = LongRow> + use<> {
    parts(LongRowKind::Trading, 0, trading_row(records).encode_to_vec())
}

pub(crate) fn order_parts(order: &Order) -> impl Iterator<Item = LongRow> + use<> {
    parts(LongRowKind::Order, order.id.0.0, log::OrderRow::from(order).encode_to_vec())
}

pub(crate) fn access_parts(access: &Access) -> impl Iterator<Item = LongRow> + use<> {
    parts(LongRowKind::Access, 0, log::AccessRow::from(access).encode_to_vec())
}

pub(crate) fn stops_parts(records: &Reliability) -> impl Iterator<Item = LongRow> + use<> {
    let row = records.has_periods().then(|| log::StopsRow::from(records).encode_to_vec());
    row.into_iter().flat_map(|row| parts(LongRowKind::Stops, 0, row))
}

fn parts(kind: LongRowKind, id: u64, whole: Vec<u8>) -> impl Iterator<Item = LongRow> + use<> {
    let whole = Bytes::from(whole);
    let count = whole.len().div_ceil(PART_BYTES).max(1);
    let parts = u32::try_from(count).expect("a row is no longer than memory");
    (0..parts).map(move |part| {
        let from = part as usize * PART_BYTES;
        let bytes = whole.slice(from..whole.len().min(from + PART_BYTES));
        LongRow { kind: kind.into(), id, part, parts, bytes }
    })
}

/// Row that is complete.
pub(crate) enum CompleteRow {
    Configuration(log::ConfigurationRow),
    Trading(Box<log::TradingRow>),
    Order(Box<log::OrderRow>),
    Access(log::AccessRow),
    Stops(log::StopsRow),
}

/// Decoder that joins the parts of long rows.
#[derive(Debug, Default)]
pub(crate) struct LongDecoder {
    /// Incomplete row: its kind, id, number of parts, and number of parts received.
    open: Option<(LongRowKind, u64, u32, u32)>,
    bytes: BytesMut,
    last: Option<LongRowKind>,
}

impl LongDecoder {
    /// Adds a part. Returns the row with its last part.
    pub(crate) fn push(&mut self, row: LongRow) -> Result<Option<CompleteRow>, DecodeError> {
        let LongRow { kind, id, part, parts, bytes } = row;
        let kind = enum_of::<LongRowKind>("LongRow.kind", kind)?;
        let expected = self.open.unwrap_or((kind, id, parts, 0));
        // There are many orders, but only one row of each other kind.
        let follows = self.last < Some(kind) || kind == LongRowKind::Order;
        if expected != (kind, id, parts, part) || part >= parts || !follows {
            return Err(DecodeError::new("LongRow", "a part is missing, repeated or out of order"));
        }
        self.bytes.extend_from_slice(&bytes);
        if part + 1 < parts {
            self.open = Some((kind, id, parts, part + 1));
            return Ok(None);
        }
        (self.open, self.last) = (None, Some(kind));
        let whole = self.bytes.split();
        Ok(Some(match kind {
            LongRowKind::Unspecified => return Err(DecodeError::new("LongRow.kind", "unspecified")),
            LongRowKind::Configuration => {
                CompleteRow::Configuration(decode_message("ConfigurationRow", &whole)?)
            }
            LongRowKind::Trading => CompleteRow::Trading(Box::new(decode_message("TradingRow", &whole)?)),
            LongRowKind::Access => CompleteRow::Access(decode_message("AccessRow", &whole)?),
            LongRowKind::Stops => CompleteRow::Stops(decode_message("StopsRow", &whole)?),
            LongRowKind::Order => {
                let row: log::OrderRow = decode_message("OrderRow", &whole)?;
                if row.id != id {
                    return Err(DecodeError::new("OrderRow.id", "differs from the id of its parts"));
                }
                CompleteRow::Order(Box::new(row))
            }
        }))
    }

    /// Checks that no row is incomplete.
    pub(crate) fn finish(&self) -> Result<(), DecodeError> {
        if self.open.is_none() { Ok(()) } else { Err(DecodeError::new("LongRow", "parts are missing")) }
    }
}
