//! The records of a history file as they are stored.
//!
//! An order is read alone, at the position that the index has for it. The journal is only read by whole
//! files, and its entries repeat the same names and similar numbers, so it is compressed as one *pack*:
//!
//! | record | stored bytes |
//! |---|---|
//! | an order, or an operator's action | its protobuf message |
//! | the first of the journal | a zero byte, with which no message begins, and the pack |
//! | each further one of the journal | none |
//!
//! So a file without a journal has the bytes that every release reads.

use std::io::Read;

use bytes::Bytes;
use domain::{HistoryEvent, HistoryRecord};
use prost::Message;

use crate::error::decode_message;
use crate::record::{decode_history_record, encode_history_record};
use crate::{DecodeError, log};

const PACK_MARK: u8 = 0;
const PACK: &str = "JournalPack";
const ZSTD_LEVEL: i32 = 3;

/// Maximum size of a pack once it is decompressed. A file is sealed long before, so it only bounds the memory
/// that a damaged one can take.
pub const PACK_BYTES_MAX: usize = 128 << 20;

/// Encodes the records of a file. `store` adds their lengths, and the checksum of the file.
pub fn encode_history_file(records: &[HistoryRecord]) -> Vec<Bytes> {
    let mut pack = records.iter().any(is_journal).then(|| encode_pack(records));
    let encode = |record| {
        if is_journal(record) { pack.take().unwrap_or_default() } else { encode_history_record(record) }
    };
    records.iter().map(encode).collect()
}

/// Decodes the records that [`encode_history_file`] has encoded.
pub fn decode_history_file(stored: &[Bytes]) -> Result<Vec<HistoryRecord>, DecodeError> {
    let mut journal = decode_journal(stored)?.into_iter();
    let decode = |bytes: &Bytes| {
        if is_in_pack(bytes) { journal.next().ok_or_else(wrong_count) } else { decode_history_record(bytes) }
    };
    stored.iter().map(decode).collect()
}

/// Decodes only the records of the journal, which spares a reader the orders between them.
pub fn decode_journal(stored: &[Bytes]) -> Result<Vec<HistoryRecord>, DecodeError> {
    let pack = stored.iter().find_map(|bytes| bytes.strip_prefix(&[PACK_MARK]));
    let records = pack.map(decode_pack).transpose()?.unwrap_or_default();

    if records.len() != stored.iter().filter(|bytes| is_in_pack(bytes)).count() {
        return Err(wrong_count());
    }
    Ok(records)
}

fn encode_pack(records: &[HistoryRecord]) -> Bytes {
    let records = records.iter().filter(|record| is_journal(record)).map(Into::into).collect();
    let message = log::JournalPack { records }.encode_to_vec();

    let mut pack = vec![PACK_MARK];
    zstd::stream::copy_encode(message.as_slice(), &mut pack, ZSTD_LEVEL).expect("memory takes every write");
    pack.into()
}

fn decode_pack(compressed: &[u8]) -> Result<Vec<HistoryRecord>, DecodeError> {
    let mut message = Vec::new();
    zstd::Decoder::with_buffer(compressed)
        .and_then(|decoder| decoder.take(PACK_BYTES_MAX as u64 + 1).read_to_end(&mut message))
        .map_err(|error| DecodeError::new(PACK, format!("does not decompress: {error}")))?;
    if message.len() > PACK_BYTES_MAX {
        return Err(DecodeError::new(PACK, format!("has more than {PACK_BYTES_MAX} bytes")));
    }

    let log::JournalPack { records } = decode_message(PACK, &message)?;
    records.into_iter().map(TryInto::try_into).collect()
}

fn is_journal(record: &HistoryRecord) -> bool {
    matches!(record.event, HistoryEvent::Journal(_))
}

fn is_in_pack(stored: &[u8]) -> bool {
    stored.first().is_none_or(|first| *first == PACK_MARK)
}

fn wrong_count() -> DecodeError {
    DecodeError::new(PACK, "has another number of records than its file has places for")
}
