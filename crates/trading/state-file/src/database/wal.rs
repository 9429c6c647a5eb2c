//! [`Wal`]: the commits in the write-ahead log of a database, by SQLite's documented file format.
//!
//! ```text
//! header  magic | version | page size | checkpoint | two salts | two checksums
//! frame   page number | pages of the database after a commit, else 0 | two salts | two checksums | page
//! ```
//!
//! All numbers have 32 bits. A frame is valid if it has the salts of the header, and continues the checksums
//! of the frame before. SQLite changes no committed frame until it begins the log anew, with another header.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::local::open_existing;

const HEADER_BYTES: usize = 32;
const FRAME_HEADER_BYTES: usize = 24;

/// Its last bit is set if the checksums read big-endian words.
const MAGIC: u32 = 0x377f_0682;
const PAGE_BYTES: std::ops::RangeInclusive<u32> = 512..=65_536;

/// A log, as far as it was read.
pub(super) struct Wal {
    file: File,
    header: [u8; HEADER_BYTES],
    /// The offset after the last commit, and the checksums there.
    end: u64,
    checksums: [u32; 2],
    /// The size of the database after the last commit; 0 without one.
    pages: u32,
}

impl Wal {
    /// Opens a log before its first frame; `None` if it is missing, or has no valid header.
    pub(super) fn open(path: &Path) -> io::Result<Option<Self>> {
        let Some(file) = open_existing(path)? else { return Ok(None) };
        let mut header = [0; HEADER_BYTES];
        if !read_at(&file, &mut header, 0)? {
            return Ok(None);
        }

        let checksums = [number_at(&header, 24), number_at(&header, 28)];
        let wal = Self { file, header, end: HEADER_BYTES as u64, checksums, pages: 0 };
        let is_valid = number_at(&header, 0) & !1 == MAGIC
            && PAGE_BYTES.contains(&number_at(&header, 8))
            && wal.add_to_checksums([0, 0], &header[..24]) == checksums;
        Ok(is_valid.then_some(wal))
    }

    pub(super) fn is_same_log(&self, other: &Self) -> bool {
        self.header == other.header
    }

    pub(super) fn has_commit(&self) -> bool {
        self.pages > 0
    }

    pub(super) fn database_bytes(&self) -> usize {
        self.pages as usize * self.page_bytes()
    }

    /// Reads on to the last commit. Returns whether there was a new one.
    pub(super) fn read_commits(&mut self) -> io::Result<bool> {
        let known_end = self.end;
        let (mut offset, mut checksums) = (self.end, self.checksums);

        let mut frame = vec![0; FRAME_HEADER_BYTES + self.page_bytes()];
        while read_at(&self.file, &mut frame, offset)? && frame[8..16] == self.header[16..24] {
            checksums = self.add_to_checksums(checksums, &frame[..8]);
            checksums = self.add_to_checksums(checksums, &frame[FRAME_HEADER_BYTES..]);
            if checksums != [number_at(&frame, 16), number_at(&frame, 20)] {
                break;
            }

            offset += frame.len() as u64;
            if let pages @ 1.. = number_at(&frame, 4) {
                (self.end, self.checksums, self.pages) = (offset, checksums, pages);
            }
        }
        Ok(self.end > known_end)
    }

    /// Writes the committed pages into a copy of the database. Returns false if SQLite has begun the log anew
    /// meanwhile, which leaves the copy useless.
    pub(super) fn apply_to(&self, database: &mut Vec<u8>) -> io::Result<bool> {
        if self.has_commit() {
            database.resize(self.database_bytes(), 0);
        }

        let mut frame = vec![0; FRAME_HEADER_BYTES + self.page_bytes()];
        for offset in (HEADER_BYTES as u64..self.end).step_by(frame.len()) {
            if !read_at(&self.file, &mut frame, offset)? {
                return Ok(false);
            }

            // A later commit can have cut the page off.
            let index = number_at(&frame, 0).wrapping_sub(1) as usize;
            if let Some(page) = database.chunks_exact_mut(self.page_bytes()).nth(index) {
                page.copy_from_slice(&frame[FRAME_HEADER_BYTES..]);
            }
        }

        let mut header = [0; HEADER_BYTES];
        Ok(read_at(&self.file, &mut header, 0)? && header == self.header)
    }

    fn page_bytes(&self) -> usize {
        number_at(&self.header, 8) as usize
    }

    fn add_to_checksums(&self, [mut first, mut second]: [u32; 2], bytes: &[u8]) -> [u32; 2] {
        let is_big_endian = number_at(&self.header, 0) & 1 == 1;
        let word = if is_big_endian { u32::from_be_bytes } else { u32::from_le_bytes };

        for [one, other] in bytes.as_chunks().0.as_chunks().0 {
            first = first.wrapping_add(word(*one)).wrapping_add(second);
            second = second.wrapping_add(word(*other)).wrapping_add(first);
        }
        [first, second]
    }
}

/// Fills the buffer from an offset on. Returns false if the file ends before.
fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<bool> {
    match file.read_exact_at(buffer, offset) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        read => read.map(|()| true),
    }
}

fn number_at(bytes: &[u8], offset: usize) -> u32 {
    u32::from_be_bytes(bytes[offset..offset + 4].try_into().expect("four bytes"))
}
