//! Record format of the log: entries, votes, truncations and purges, each chained by checksum to the record
//! before.
//!
//! ```text
//! body     records of one write, back to back across its sectors, then zeros to the end of the last sector
//! record   magic u16 | kind u8 | version u8 | length u32 | seq u64 | synced_seq u64 | payload crc u32 | crc u32 | payload
//! ```
//!
//! All integers are little-endian. The record's crc covers the header, which contains the payload's crc, and
//! is chained to the crc of the record before. The header, above all its length, is thus verified before the
//! payload is read: a flipped length cannot make an acknowledged record look like an unfinished one.
//!
//! An invalid record is an error without a position. The caller adds file and offset, and recovery decides
//! whether it is damage or a torn write.

use super::sector::{BODY_BYTES, Sectors};
use super::{Entry, LogId, LogState, Vote};
use bytes::Bytes;
use crc32c::crc32c_append;

const HEADER_BYTES: usize = 32;
/// Term and index before the payload of an entry.
const ENTRY_PREFIX_BYTES: usize = ID_BYTES;

/// Term and index.
const ID_BYTES: usize = 8 + 8;
/// Term, node, and whether the vote is committed.
const VOTE_BYTES: usize = 8 + 8 + FLAG_BYTES;
/// A boolean, or whether an optional field is present.
const FLAG_BYTES: usize = 1;
/// Checksum and two sequence numbers.
const CHAIN_BYTES: usize = 4 + 8 + 8;
/// Three numbers, the chain, three optional ids and an optional vote: see [`Head::put`].
const SEGMENT_HEAD_BYTES: usize = 3 * 8 + CHAIN_BYTES + 3 * (FLAG_BYTES + ID_BYTES) + FLAG_BYTES + VOTE_BYTES;

/// Neither byte is zero, so padding is never mistaken for a record.
const MAGIC: u16 = 0x7e57;
const VERSION: u8 = 1;

/// Record of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Record {
    Append(Entry),
    Vote(Vote),
    Committed(LogId),
    /// Removes the entries after this one, or all for `None`.
    TruncateAfter(Option<LogId>),
    /// Removes the entries up to and including this one.
    PurgeUpto(LogId),
    /// First record of every segment. It contains the state after all segments before it, so that they can be
    /// removed.
    SegmentHead(Head),
    /// A *mark* has no data, and proves at the next start that all records before it are durable. `closed`:
    /// the writer was closed.
    Mark {
        closed: bool,
    },
}

/// State of the log at the start of a segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) segment: u64,
    /// Sectors of the file. A shorter file has lost data.
    pub(crate) sectors: u64,
    /// Number of the write that begins with this head.
    pub(crate) write: u64,
    /// Checksum chain before this record. Recovery of the oldest segment starts from it.
    pub(crate) chain: Chain,
    pub(crate) state: LogState,
}

/// Checksum chain: the values that each record passes on to the next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Chain {
    pub(crate) crc: u32,
    /// Number of the last record.
    pub(crate) seq: u64,
    /// Number of the last record that was durable when the current write began.
    pub(crate) synced_seq: u64,
}

/// Reason why bytes are not a valid record.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RecordError {
    /// The record continues beyond the available bytes.
    Short,
    Wrong(&'static str),
}

impl Record {
    /// Returns the encoded length of a [`Record::Append`] of the entry.
    pub(crate) fn bytes_of(entry: &Entry) -> usize {
        HEADER_BYTES + ENTRY_PREFIX_BYTES + entry.payload.len()
    }

    pub(crate) fn encoded_len(&self) -> usize {
        let payload = match self {
            Record::Append(entry) => return Self::bytes_of(entry),
            Record::Vote(_) => VOTE_BYTES,
            Record::Committed(_) | Record::PurgeUpto(_) => ID_BYTES,
            Record::TruncateAfter(_) => FLAG_BYTES + ID_BYTES,
            Record::SegmentHead(_) => SEGMENT_HEAD_BYTES,
            Record::Mark { .. } => FLAG_BYTES,
        };
        HEADER_BYTES + payload
    }

    /// Returns the number of this kind of record in the header on disk.
    fn kind(&self) -> u8 {
        match self {
            Record::Append(_) => 1,
            Record::Vote(_) => 2,
            Record::Committed(_) => 3,
            Record::TruncateAfter(_) => 4,
            Record::PurgeUpto(_) => 5,
            Record::SegmentHead(_) => 6,
            Record::Mark { .. } => 7,
        }
    }

    /// Encodes the payload without the bytes of an entry, which are not copied.
    fn put_fixed_payload(&self, out: &mut Vec<u8>) {
        match self {
            Record::Append(entry) => put_id(out, entry.id),
            Record::Vote(vote) => put_vote(out, *vote),
            Record::Committed(id) | Record::PurgeUpto(id) => put_id(out, *id),
            Record::TruncateAfter(id) => put_id_option(out, *id),
            Record::SegmentHead(head) => head.put(out),
            Record::Mark { closed } => out.push(u8::from(*closed)),
        }
    }

    /// Decodes a payload. The numbers of the kinds are those of [`Record::kind`].
    fn decode(kind: u8, payload: Bytes) -> Result<Record, RecordError> {
        let mut fields = Fields { bytes: &payload };
        let record = match kind {
            1 => {
                let id = fields.id()?;
                return Ok(Record::Append(Entry { id, payload: payload.slice(ENTRY_PREFIX_BYTES..) }));
            }
            2 => Record::Vote(fields.vote()?),
            3 => Record::Committed(fields.id()?),
            4 => Record::TruncateAfter(fields.option(Fields::id)?),
            5 => Record::PurgeUpto(fields.id()?),
            6 => Record::SegmentHead(Head::take(&mut fields)?),
            7 => Record::Mark { closed: fields.u8()? != 0 },
            _ => return Err(RecordError::Wrong("the record has an unknown kind")),
        };

        // Every kind but an entry has a fixed length.
        if fields.bytes.is_empty() { Ok(record) } else { Err(RecordError::Wrong("the record is too long")) }
    }
}

impl Head {
    fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.segment.to_le_bytes());
        out.extend_from_slice(&self.sectors.to_le_bytes());
        out.extend_from_slice(&self.write.to_le_bytes());

        out.extend_from_slice(&self.chain.crc.to_le_bytes());
        out.extend_from_slice(&self.chain.seq.to_le_bytes());
        out.extend_from_slice(&self.chain.synced_seq.to_le_bytes());

        for id in [self.state.purged, self.state.last, self.state.committed] {
            put_id_option(out, id);
        }
        out.push(u8::from(self.state.vote.is_some()));
        put_vote(out, self.state.vote.unwrap_or_default());
    }

    fn take(fields: &mut Fields<'_>) -> Result<Head, RecordError> {
        Ok(Head {
            segment: fields.u64()?,
            sectors: fields.u64()?,
            write: fields.u64()?,
            chain: Chain { crc: fields.u32()?, seq: fields.u64()?, synced_seq: fields.u64()? },
            state: LogState {
                purged: fields.option(Fields::id)?,
                last: fields.option(Fields::id)?,
                committed: fields.option(Fields::id)?,
                vote: fields.option(Fields::vote)?,
            },
        })
    }
}

fn put_id(out: &mut Vec<u8>, id: LogId) {
    out.extend_from_slice(&id.term.to_le_bytes());
    out.extend_from_slice(&id.index.to_le_bytes());
}

/// Writes a flag and the id, or zeros: every kind of record but entries has a fixed length.
fn put_id_option(out: &mut Vec<u8>, id: Option<LogId>) {
    out.push(u8::from(id.is_some()));
    put_id(out, id.unwrap_or_default());
}

fn put_vote(out: &mut Vec<u8>, vote: Vote) {
    out.extend_from_slice(&vote.term.to_le_bytes());
    out.extend_from_slice(&vote.node.to_le_bytes());
    out.push(u8::from(vote.committed));
}

/// Cursor that reads fields from the front of a payload.
struct Fields<'a> {
    bytes: &'a [u8],
}

impl Fields<'_> {
    fn take<const N: usize>(&mut self) -> Result<[u8; N], RecordError> {
        let (field, rest) =
            self.bytes.split_first_chunk::<N>().ok_or(RecordError::Wrong("the record is too short"))?;
        self.bytes = rest;
        Ok(*field)
    }

    fn u8(&mut self) -> Result<u8, RecordError> {
        self.take::<1>().map(|[byte]| byte)
    }

    fn u32(&mut self) -> Result<u32, RecordError> {
        self.take().map(u32::from_le_bytes)
    }

    fn u64(&mut self) -> Result<u64, RecordError> {
        self.take().map(u64::from_le_bytes)
    }

    fn id(&mut self) -> Result<LogId, RecordError> {
        Ok(LogId { term: self.u64()?, index: self.u64()? })
    }

    fn vote(&mut self) -> Result<Vote, RecordError> {
        Ok(Vote { term: self.u64()?, node: self.u64()?, committed: self.u8()? != 0 })
    }

    /// Reads a flag and a field. An absent field takes its bytes too, so it is read in both cases.
    fn option<T>(
        &mut self,
        take: impl Fn(&mut Self) -> Result<T, RecordError>,
    ) -> Result<Option<T>, RecordError> {
        let present = self.u8()? != 0;
        let value = take(self)?;
        Ok(present.then_some(value))
    }
}

/// Record header in its disk format.
struct Header {
    kind: u8,
    version: u8,
    len: u32,
    seq: u64,
    synced_seq: u64,
    payload_crc: u32,
    crc: u32,
}

impl Header {
    /// Encodes the header without its crc, which is computed from these bytes.
    fn bytes_before_crc(&self) -> [u8; HEADER_BYTES - 4] {
        let mut out = [0; HEADER_BYTES - 4];
        out[0..2].copy_from_slice(&MAGIC.to_le_bytes());
        out[2] = self.kind;
        out[3] = self.version;
        out[4..8].copy_from_slice(&self.len.to_le_bytes());
        out[8..16].copy_from_slice(&self.seq.to_le_bytes());
        out[16..24].copy_from_slice(&self.synced_seq.to_le_bytes());
        out[24..28].copy_from_slice(&self.payload_crc.to_le_bytes());
        out
    }

    fn take(body: &[u8]) -> Result<Header, RecordError> {
        let mut fields = Fields { bytes: body.get(..HEADER_BYTES).ok_or(RecordError::Short)? };
        if fields.take().map(u16::from_le_bytes)? != MAGIC {
            return Err(RecordError::Wrong("no record at the expected position"));
        }
        let [kind, version] = fields.take()?;
        Ok(Header {
            kind,
            version,
            len: fields.u32()?,
            seq: fields.u64()?,
            synced_seq: fields.u64()?,
            payload_crc: fields.u32()?,
            crc: fields.u32()?,
        })
    }
}

/// Position and length of a record, in bytes of body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) start: u64,
    pub(crate) len: u32,
}

/// Reads the record at `at`, verifies it against the chain and advances the chain.
pub(crate) fn read_record(body: &Bytes, at: usize, chain: &mut Chain) -> Result<(Record, Span), RecordError> {
    let header = Header::take(&body[at..])?;

    // No field of the header is trusted before its checksum matches, above all not the length.
    let crc = crc32c_append(chain.crc, &header.bytes_before_crc());
    if crc != header.crc {
        return Err(RecordError::Wrong("checksum mismatch in a record header"));
    }
    if header.version != VERSION {
        return Err(RecordError::Wrong("the record has a newer format: use the binary that wrote it"));
    }

    // Records are numbered without a gap. The last durable one never goes back, and is before this one.
    let follows = Some(header.seq) == chain.seq.checked_add(1);
    let is_synced_seq_valid = (chain.synced_seq..header.seq).contains(&header.synced_seq);
    if !follows || !is_synced_seq_valid {
        return Err(RecordError::Wrong("the record is out of sequence"));
    }

    let record = read_payload(&header, body, at)?;
    *chain = Chain { crc, seq: header.seq, synced_seq: header.synced_seq };
    Ok((record, Span { start: at as u64, len: HEADER_BYTES as u32 + header.len }))
}

/// Reads a single entry at a known position. The chain cannot be verified without the record before, but the
/// payload's checksum is, and the caller compares the id.
pub(crate) fn read_entry(body: &Bytes, at: usize) -> Result<Entry, RecordError> {
    let header = Header::take(&body[at..])?;
    match read_payload(&header, body, at)? {
        Record::Append(entry) => Ok(entry),
        _ => Err(RecordError::Wrong("another kind of record at the position of an entry")),
    }
}

/// Reads the head of a segment, which contains the chain that it continues. Recovery starts with it at the
/// oldest segment.
pub(crate) fn read_head(body: &Bytes) -> Result<Head, RecordError> {
    let header = Header::take(body)?;
    match read_payload(&header, body, 0)? {
        Record::SegmentHead(head) => Ok(head),
        _ => Err(RecordError::Wrong("no segment head at the start of a segment")),
    }
}

/// Verifies and decodes the payload of the record at `at`, whose header was read already.
fn read_payload(header: &Header, body: &Bytes, at: usize) -> Result<Record, RecordError> {
    let start = at + HEADER_BYTES;
    let end =
        start.checked_add(header.len as usize).filter(|end| *end <= body.len()).ok_or(RecordError::Short)?;

    let payload = body.slice(start..end);
    if crc32c_append(0, &payload) != header.payload_crc {
        return Err(RecordError::Wrong("checksum mismatch in a record payload"));
    }
    Record::decode(header.kind, payload)
}

/// Buffer for the records of one write.
pub(crate) struct WriteBuffer {
    sectors: Sectors,
    /// Scratch space for the fixed payload of one record.
    fixed: Vec<u8>,
    /// Number of the last record before this write: the write begins only when that is durable.
    synced_seq: u64,
}

impl WriteBuffer {
    /// Creates an empty write with this number, after the last record of `chain`.
    pub(crate) fn new(number: u64, chain: &Chain) -> WriteBuffer {
        WriteBuffer { sectors: Sectors::new(number), fixed: Vec::new(), synced_seq: chain.seq }
    }

    /// Begins the next write as [`WriteBuffer::new`] does, in the memory of this one.
    pub(crate) fn restart(&mut self, number: u64, chain: &Chain) {
        self.sectors.restart(number);
        self.synced_seq = chain.seq;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.sectors.body_bytes() == 0
    }

    /// Returns the sectors of the write if `more` bytes of records are added.
    pub(crate) fn sectors_with(&self, more: usize) -> u64 {
        (self.sectors.body_bytes() + more).div_ceil(BODY_BYTES) as u64
    }

    /// Appends a record and returns its position in the body of this write.
    pub(crate) fn push(&mut self, record: &Record, chain: &mut Chain) -> Span {
        // The payload stays in two parts, so that the bytes of an entry are copied only into the sectors.
        self.fixed.clear();
        record.put_fixed_payload(&mut self.fixed);
        let fixed = &self.fixed[..];
        let entry = match record {
            Record::Append(entry) => &entry.payload[..],
            _ => &[],
        };

        // The header's checksum covers its other fields and continues the chain, so it is computed last.
        let mut header = Header {
            kind: record.kind(),
            version: VERSION,
            len: (fixed.len() + entry.len()) as u32,
            seq: chain.seq + 1,
            synced_seq: self.synced_seq,
            payload_crc: crc32c_append(crc32c_append(0, fixed), entry),
            crc: 0,
        };
        header.crc = crc32c_append(chain.crc, &header.bytes_before_crc());

        let span = Span { start: self.sectors.body_bytes() as u64, len: HEADER_BYTES as u32 + header.len };
        self.sectors.put(&header.bytes_before_crc());
        self.sectors.put(&header.crc.to_le_bytes());
        self.sectors.put(fixed);
        self.sectors.put(entry);
        debug_assert_eq!(span.len as usize, record.encoded_len());

        *chain = Chain { crc: header.crc, seq: header.seq, synced_seq: header.synced_seq };
        span
    }

    /// Returns the bytes for the disk.
    pub(crate) fn finish(&mut self) -> &[u8] {
        self.sectors.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::sector::{SECTOR_BYTES, Tag, bodies};
    use proptest::prelude::*;

    fn id() -> impl Strategy<Value = LogId> {
        (any::<u64>(), any::<u64>()).prop_map(|(term, index)| LogId { term, index })
    }

    fn vote() -> impl Strategy<Value = Vote> {
        (any::<u64>(), any::<u64>(), any::<bool>()).prop_map(|(term, node, committed)| Vote {
            term,
            node,
            committed,
        })
    }

    fn state() -> impl Strategy<Value = LogState> {
        (
            proptest::option::of(id()),
            proptest::option::of(id()),
            proptest::option::of(vote()),
            proptest::option::of(id()),
        )
            .prop_map(|(purged, last, vote, committed)| LogState { purged, last, vote, committed })
    }

    fn record() -> impl Strategy<Value = Record> {
        prop_oneof![
            (id(), proptest::collection::vec(any::<u8>(), 0..1500))
                .prop_map(|(id, payload)| Record::Append(Entry { id, payload: payload.into() })),
            vote().prop_map(Record::Vote),
            id().prop_map(Record::Committed),
            id().prop_map(Record::PurgeUpto),
            proptest::option::of(id()).prop_map(Record::TruncateAfter),
            (any::<u64>(), any::<u64>(), state()).prop_map(|(segment, write, state)| Record::SegmentHead(
                Head { segment, sectors: 32, write, chain: Chain { crc: 7, seq: 8, synced_seq: 9 }, state }
            )),
            any::<bool>().prop_map(|closed| Record::Mark { closed }),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(128))]

        #[test]
        fn restarted_buffer_equals_new_one(earlier in record(), later in record()) {
            let mut chain = Chain::default();
            let mut restarted = WriteBuffer::new(1, &chain);
            restarted.push(&earlier, &mut chain);
            restarted.finish();

            restarted.restart(2, &chain);
            prop_assert!(restarted.is_empty());

            let mut fresh = WriteBuffer::new(2, &chain);
            let mut fresh_chain = chain;
            prop_assert_eq!(restarted.push(&later, &mut chain), fresh.push(&later, &mut fresh_chain));
            prop_assert_eq!(restarted.finish(), fresh.finish());
        }

        #[test]
        fn written_records_are_read_back(records in proptest::collection::vec(record(), 1..20), number in 1u64..1 << 56) {
            let start = Chain { crc: 0xfeed, seq: 41, synced_seq: 40 };
            let mut chain = start;
            let mut write = WriteBuffer::new(number, &chain);
            let spans = records.iter().map(|record| write.push(record, &mut chain)).collect::<Vec<_>>();
            let sectors = write.finish().to_vec();
            prop_assert_eq!(sectors.len() % SECTOR_BYTES, 0);
            for (at, sector) in sectors.chunks(SECTOR_BYTES).enumerate() {
                let last = (at + 1) * SECTOR_BYTES == sectors.len();
                prop_assert_eq!(Tag::of(sector), Tag::Write { number, last });
            }
            let body = bodies(&sectors);
            let mut reading = start;
            for (record, span) in records.iter().zip(&spans) {
                prop_assert_eq!(record.encoded_len(), span.len as usize);
                let (read, read_span) = read_record(&body, span.start as usize, &mut reading).unwrap();
                prop_assert_eq!(&read, record);
                prop_assert_eq!(&read_span, span);
            }
            prop_assert_eq!(reading, chain);
            // The chain of a recycled segment differs, so its old records do not validate.
            let mut stale = Chain { crc: 1, ..start };
            prop_assert!(read_record(&body, 0, &mut stale).is_err());
        }

        #[test]
        fn flipped_bit_is_detected(record in record(), bit in any::<prop::sample::Index>()) {
            let mut chain = Chain::default();
            let mut write = WriteBuffer::new(1, &chain);
            let span = write.push(&record, &mut chain);
            let mut body = bodies(write.finish()).to_vec();
            let bit = bit.index(span.len as usize * 8);
            body[bit / 8] ^= 1 << (bit % 8);
            let bad = read_record(&body.into(), 0, &mut Chain::default()).unwrap_err();
            // Never "short": damage would then look like an unfinished write.
            prop_assert!(matches!(bad, RecordError::Wrong(_)));
        }
    }
}
