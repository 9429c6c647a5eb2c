//! Long rows, split into parts of 60 KiB: the configuration, the trading records, the users, the stops of
//! trading, the elections, and orders with many fills.
//!
//! A state store limits the length of a value, and a snapshot that of a block. So long rows are split into
//! parts, and joined when they are read. The decoder rejects parts that are missing, repeated or out of
//! order.

use bytes::{Bytes, BytesMut};
use domain::image::{Configured, TradingRecords};
use domain::orders::Order;
use domain::{Access, Elections, Reliability};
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

/// Returns the most parts that any version of an order has had, from its estimated memory. The estimate is
/// above the encoded size, and the margin covers texts that were replaced by shorter ones.
pub(crate) fn order_parts_max(order_bytes: usize) -> u32 {
    u32::try_from((order_bytes + PART_BYTES / 2).div_ceil(PART_BYTES))
        .expect("a row is no longer than memory")
}

pub(crate) fn configuration_parts(configured: &Configured) -> impl Iterator<Item = LongRow> + use<> {
    split_into_parts(LongRowKind::Configuration, 0, configuration_row(configured).encode_to_vec())
}

pub(crate) fn trading_parts(records: &TradingRecords) -> impl Iterator<Item = LongRow> + use<> {
    split_into_parts(LongRowKind::Trading, 0, trading_row(records).encode_to_vec())
}

pub(crate) fn order_parts(order: &Order) -> impl Iterator<Item = LongRow> + use<> {
    split_into_parts(LongRowKind::Order, order.id.0.0, log::OrderRow::from(order).encode_to_vec())
}

pub(crate) fn access_parts(access: &Access) -> impl Iterator<Item = LongRow> + use<> {
    split_into_parts(LongRowKind::Access, 0, log::AccessRow::from(access).encode_to_vec())
}

/// Returns the parts of the row with the periods in which accounts could not trade, or strategies had no bot.
/// There is no row if there are no such periods.
pub(crate) fn halts_parts(records: &Reliability) -> impl Iterator<Item = LongRow> + use<> {
    let row = records.has_periods().then(|| log::StopsRow::from(records).encode_to_vec());
    row.into_iter().flat_map(|row| split_into_parts(LongRowKind::Stops, 0, row))
}

/// Returns the parts of the row with the elections and the history of leases. There is no row without them.
pub(crate) fn elections_parts(elections: &Elections) -> impl Iterator<Item = LongRow> + use<> {
    let row = (!elections.is_empty()).then(|| log::ElectionsRow::from(elections).encode_to_vec());
    row.into_iter().flat_map(|row| split_into_parts(LongRowKind::Elections, 0, row))
}

/// Splits an encoded row into parts of at most [`PART_BYTES`], numbered from 0. `id` is that of an order, and
/// 0 for the other kinds.
fn split_into_parts(kind: LongRowKind, id: u64, whole: Vec<u8>) -> impl Iterator<Item = LongRow> + use<> {
    let whole = Bytes::from(whole);

    // A row whose encoding is empty still has one part.
    let count = whole.len().div_ceil(PART_BYTES).max(1);
    let parts = u32::try_from(count).expect("a row is no longer than memory");

    (0..parts).map(move |part| {
        let from = part as usize * PART_BYTES;
        let bytes = whole.slice(from..whole.len().min(from + PART_BYTES));
        LongRow { kind: kind.into(), id, part, parts, bytes }
    })
}

/// Long row whose parts have all arrived and have been joined.
pub(crate) enum CompleteRow {
    Configuration(log::ConfigurationRow),
    Trading(Box<log::TradingRow>),
    Order(Box<log::OrderRow>),
    Access(log::AccessRow),
    Stops(log::StopsRow),
    Elections(log::ElectionsRow),
}

/// Decoder that joins the parts of long rows.
#[derive(Debug, Default)]
pub(crate) struct LongDecoder {
    /// The part that must come next, while a row is incomplete.
    next_part: Option<PartHeader>,
    /// Content of the parts of the incomplete row so far.
    bytes: BytesMut,
    /// Kind of the last complete row.
    last_kind: Option<LongRowKind>,
}

/// Identity of one part: its row, its number from 0, and the number of parts of the row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PartHeader {
    kind: LongRowKind,
    id: u64,
    part: u32,
    parts: u32,
}

impl LongDecoder {
    /// Adds a part. Returns the decoded row if this was its last part, and `None` while parts are missing.
    pub(crate) fn push(&mut self, row: LongRow) -> Result<Option<CompleteRow>, DecodeError> {
        let LongRow { kind, id, part, parts, bytes } = row;
        let kind = enum_of::<LongRowKind>("LongRow.kind", kind)?;
        let header = PartHeader { kind, id, part, parts };

        // A part must continue the incomplete row, or be the first one of a new row.
        let expected = self.next_part.unwrap_or(PartHeader { part: 0, ..header });
        // A kind must have a greater number than the last one. Orders are exempt, because there are many of
        // them.
        let is_kind_in_order = self.last_kind < Some(kind) || kind == LongRowKind::Order;
        if header != expected || part >= parts || !is_kind_in_order {
            return Err(DecodeError::new("LongRow", "a part is missing, repeated or out of order"));
        }

        self.bytes.extend_from_slice(&bytes);
        if part + 1 < parts {
            self.next_part = Some(PartHeader { part: part + 1, ..header });
            return Ok(None);
        }

        self.next_part = None;
        self.last_kind = Some(kind);
        let whole = self.bytes.split();
        decode_complete_row(kind, id, &whole).map(Some)
    }

    /// Checks that no row is incomplete.
    pub(crate) fn finish(&self) -> Result<(), DecodeError> {
        if self.next_part.is_none() { Ok(()) } else { Err(DecodeError::new("LongRow", "parts are missing")) }
    }
}

/// Decodes the joined parts of a row. `id` is the one that its parts had, which an order must have too.
fn decode_complete_row(kind: LongRowKind, id: u64, whole: &[u8]) -> Result<CompleteRow, DecodeError> {
    Ok(match kind {
        LongRowKind::Unspecified => return Err(DecodeError::new("LongRow.kind", "unspecified")),
        LongRowKind::Configuration => CompleteRow::Configuration(decode_message("ConfigurationRow", whole)?),
        LongRowKind::Trading => CompleteRow::Trading(Box::new(decode_message("TradingRow", whole)?)),
        LongRowKind::Access => CompleteRow::Access(decode_message("AccessRow", whole)?),
        LongRowKind::Stops => CompleteRow::Stops(decode_message("StopsRow", whole)?),
        LongRowKind::Elections => CompleteRow::Elections(decode_message("ElectionsRow", whole)?),
        LongRowKind::Order => {
            let row: log::OrderRow = decode_message("OrderRow", whole)?;
            if row.id != id {
                return Err(DecodeError::new("OrderRow.id", "differs from the id of its parts"));
            }
            CompleteRow::Order(Box::new(row))
        }
    })
}
