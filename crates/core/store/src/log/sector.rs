//! Sector format: a write is split into sectors, each tagged with the number of its write.
//!
//! ```text
//! sector   512 bytes   mark u8 (MORE or LAST of its write) | number of the write, 56 bits | 504 bytes of body
//! ```
//!
//! Recovery uses the tags to distinguish a torn write from a complete one: a mark is never zero, so a sector
//! that was never written is recognised. Example: a write of 1,000 bytes of body takes two sectors, MORE and
//! LAST, with the same number.
//!
//! Each write is split into sectors, and reading joins them again. A damaged tag is a value, not an error;
//! recovery refuses the log for it.

use bytes::Bytes;

pub(crate) const SECTOR_BYTES: usize = 512;
const TAG_BYTES: usize = 8;
/// Bytes of body in a sector.
pub(crate) const BODY_BYTES: usize = SECTOR_BYTES - TAG_BYTES;

/// Capacity that a buffer keeps between writes. Most writes fit, and a large one does not hold its memory.
const KEPT_BYTES_MAX: usize = 64 << 10;

/// The marks differ in every bit, so no single bit flip turns one into the other or into zero.
const MARK_MORE: u8 = 0xa5;
const MARK_LAST: u8 = 0x5a;

/// Tag of a sector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tag {
    /// The sector was never written: all 512 bytes are zero.
    Zero,
    /// The sector belongs to this write.
    Write { number: u64, last: bool },
    /// The sector holds bytes that the log never writes.
    Damaged,
}

impl Tag {
    /// Reads the tag of a whole sector.
    pub(crate) fn of(sector: &[u8]) -> Tag {
        // The number has seven bytes, after the mark.
        let mut number = [0; 8];
        number[..7].copy_from_slice(&sector[1..8]);
        let number = u64::from_le_bytes(number);

        match sector[0] {
            MARK_MORE => Tag::Write { number, last: false },
            MARK_LAST => Tag::Write { number, last: true },
            0 if sector.iter().all(|byte| *byte == 0) => Tag::Zero,
            _ => Tag::Damaged,
        }
    }

    /// Encodes the tag of a sector of this write. [`Sectors::finish`] changes the mark of the last one.
    fn bytes(number: u64) -> [u8; TAG_BYTES] {
        let mut tag = [0; TAG_BYTES];
        tag[0] = MARK_MORE;
        tag[1..].copy_from_slice(&number.to_le_bytes()[..7]);
        tag
    }
}

/// Joins the bodies of consecutive sectors.
pub(crate) fn bodies(sectors: &[u8]) -> Bytes {
    let mut body = Vec::with_capacity(sectors.len() / SECTOR_BYTES * BODY_BYTES);
    for sector in sectors.chunks_exact(SECTOR_BYTES) {
        body.extend_from_slice(&sector[TAG_BYTES..]);
    }
    Bytes::from(body)
}

/// Buffer that splits the body of one write into sectors.
pub(crate) struct Sectors {
    number: u64,
    bytes: Vec<u8>,
    body_bytes: usize,
}

impl Sectors {
    /// Creates an empty write with this number.
    pub(crate) fn new(number: u64) -> Sectors {
        Sectors { number, bytes: Vec::new(), body_bytes: 0 }
    }

    /// Empties the buffer for the write with this number.
    pub(crate) fn restart(&mut self, number: u64) {
        self.number = number;
        self.body_bytes = 0;
        self.bytes.clear();
        self.bytes.shrink_to(KEPT_BYTES_MAX);
    }

    /// Returns the bytes of body so far.
    pub(crate) fn body_bytes(&self) -> usize {
        self.body_bytes
    }

    /// Appends to the body, and begins each new sector with its tag.
    pub(crate) fn put(&mut self, mut piece: &[u8]) {
        self.body_bytes += piece.len();
        while !piece.is_empty() {
            let within = self.bytes.len() % SECTOR_BYTES;
            if within == 0 {
                self.bytes.extend_from_slice(&Tag::bytes(self.number));
                continue;
            }

            let free_bytes = SECTOR_BYTES - within;
            let (fitting, rest) = piece.split_at(piece.len().min(free_bytes));
            self.bytes.extend_from_slice(fitting);
            piece = rest;
        }
    }

    /// Pads to whole sectors, marks the last one, and returns the bytes for the disk.
    pub(crate) fn finish(&mut self) -> &[u8] {
        assert!(self.body_bytes > 0, "a write without a body has no sector to mark");
        self.bytes.resize(self.bytes.len().next_multiple_of(SECTOR_BYTES), 0);
        let last = self.bytes.len() - SECTOR_BYTES;
        self.bytes[last] = MARK_LAST;
        &self.bytes
    }
}
