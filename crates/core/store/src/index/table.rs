//! Tables of the index: sorted rows of `N` numbers, in pages with a checksum each.
//!
//! ```text
//! page      up to 128 rows of N u64, little-endian | xxh3 of them, seeded with the segment's name and the page's offset
//! ```
//!
//! Every read verifies its page, so a start need not read the index. A page that cannot be read is
//! [`Error::Unfit`], after which `consensus` rebuilds the index.

use crate::disk::{Disk, DiskFile, OpenMode};
use crate::error::Error;
use std::io;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

const PAGE_ROWS: u64 = 128;
const WORD_BYTES: usize = 8;

/// Bytes that a writer collects before it writes them.
const WRITE_BYTES: usize = 256 << 10;

/// Bytes after which a writer syncs: one sync of a whole segment would stall those of the log.
const SYNC_BYTES: u64 = 4 << 20;

/// Position of a table in its file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Table<const N: usize> {
    pub(super) offset: u64,
    pub(super) rows: u64,
}

/// Reader of one table. It keeps one page, and no file descriptor: a query can have a reader in every
/// segment.
pub(super) struct Reader<'a, const N: usize> {
    disk: &'a dyn Disk,
    path: &'a str,
    table: Table<N>,
    /// Number and bytes of the page that was read last.
    page: Option<(u64, Vec<u8>)>,
    /// Number of rows up to the result of the last search.
    searched: Option<u64>,
}

/// Writer of one table, row by row.
pub(super) struct Writer<'a, const N: usize> {
    file: &'a dyn DiskFile,
    path: &'a str,
    /// Offset of the buffer in the file.
    offset: u64,
    /// Offset up to which the table was synced.
    synced: u64,
    buffer: Vec<u8>,
    /// Start of the open page in the buffer.
    page: usize,
}

impl<const N: usize> Table<N> {
    const ROW_BYTES: u64 = (N * WORD_BYTES) as u64;

    /// Returns the offset after the table.
    pub(super) fn end(self) -> u64 {
        // Each page ends with a checksum of one word.
        let checksum_bytes = self.rows.div_ceil(PAGE_ROWS) * WORD_BYTES as u64;
        self.offset + self.rows * Self::ROW_BYTES + checksum_bytes
    }

    pub(super) fn reader<'a>(self, disk: &'a dyn Disk, path: &'a str) -> Reader<'a, N> {
        Reader { disk, path, table: self, page: None, searched: None }
    }

    pub(super) fn writer<'a>(self, file: &'a dyn DiskFile, path: &'a str) -> Writer<'a, N> {
        Writer { file, path, offset: self.offset, synced: self.offset, buffer: Vec::new(), page: 0 }
    }
}

impl<const N: usize> Reader<'_, N> {
    /// Returns a row by its number; `None` after the last.
    pub(super) fn row(&mut self, number: u64) -> Result<Option<[u64; N]>, Error> {
        if number >= self.table.rows {
            return Ok(None);
        }

        let page_number = number / PAGE_ROWS;
        let page = match self.page.take() {
            Some((cached, page)) if cached == page_number => page,
            _ => self.read_page(page_number).map_err(|error| Error::Unfit {
                why: format!("cannot read {}: {error}", self.disk.locate(self.path)),
            })?,
        };

        let row_start = (number % PAGE_ROWS) as usize * N * WORD_BYTES;
        let (words, _) = page[row_start..].as_chunks();
        let row = std::array::from_fn(|at| u64::from_le_bytes(words[at]));
        self.page = Some((page_number, page));
        Ok(Some(row))
    }

    /// Returns the last row whose first words are at most `key`.
    ///
    /// The keys of consecutive calls must not rise, because each search goes downwards from the last result.
    pub(super) fn seek(&mut self, key: &[u64]) -> Result<Option<[u64; N]>, Error> {
        // Rows before `low` are at most the key, and rows from `high` on are above it.
        let mut low: u64 = 0;
        let mut high = self.searched.unwrap_or(self.table.rows);

        // The first search is binary. Later ones begin next to the last result, whose page is in memory, and
        // double their stride (galloping), but never go beyond the middle.
        let mut stride = if self.searched.is_some() { 1 } else { u64::MAX };
        while low < high {
            let probe = high.saturating_sub(stride).max(low.midpoint(high));
            stride = stride.saturating_mul(2);
            if self.row(probe)?.is_some_and(|row| row[..key.len()] <= *key) {
                low = probe + 1;
            } else {
                high = probe;
            }
        }

        self.searched = Some(low);
        if low == 0 { Ok(None) } else { self.row(low - 1) }
    }

    /// Reads a page and verifies its checksum.
    fn read_page(&self, page: u64) -> io::Result<Vec<u8>> {
        // The page begins where a table with only the rows before it would end. The last page can be shorter.
        let rows_before = page * PAGE_ROWS;
        let offset = Table::<N> { rows: rows_before, ..self.table }.end();
        let rows = (self.table.rows - rows_before).min(PAGE_ROWS) as usize;

        let content_bytes = rows * N * WORD_BYTES;
        let mut bytes = vec![0; content_bytes + WORD_BYTES];
        self.disk.open(self.path, OpenMode::Existing)?.read_at(&mut bytes, offset)?;

        let (content, stored) = bytes.split_at(content_bytes);
        if checksum(self.path, offset, content) != stored {
            return Err(io::Error::other(format!("checksum mismatch in the page at byte {offset}")));
        }
        Ok(bytes)
    }
}

impl<const N: usize> Writer<'_, N> {
    pub(super) fn push(&mut self, row: [u64; N]) -> io::Result<()> {
        for word in row {
            self.buffer.extend_from_slice(&word.to_le_bytes());
        }

        // The buffer is written only between pages, because a checksum needs its whole page.
        let page_bytes = (self.buffer.len() - self.page) as u64;
        if page_bytes == PAGE_ROWS * Table::<N>::ROW_BYTES {
            self.close_page();
            if self.buffer.len() >= WRITE_BYTES {
                self.write()?;
            }
        }
        Ok(())
    }

    /// Closes the last page and writes the rest. The caller must sync the file.
    pub(super) fn finish(mut self) -> io::Result<()> {
        if self.buffer.len() > self.page {
            self.close_page();
        }
        if self.buffer.is_empty() { Ok(()) } else { self.write() }
    }

    /// Appends the checksum of the open page, and begins the next one.
    fn close_page(&mut self) {
        let checksum = checksum(self.path, self.offset + self.page as u64, &self.buffer[self.page..]);
        self.buffer.extend_from_slice(&checksum);
        self.page = self.buffer.len();
    }

    fn write(&mut self) -> io::Result<()> {
        self.file.write_at(&self.buffer, self.offset)?;
        self.offset += self.buffer.len() as u64;
        self.buffer.clear();
        self.page = 0;

        if self.offset - self.synced >= SYNC_BYTES {
            self.synced = self.offset;
            self.file.sync()?;
        }
        Ok(())
    }
}

/// Returns the checksum of a page. Path and offset are its seed, so a page in the wrong place does not
/// validate.
fn checksum(path: &str, offset: u64, content: &[u8]) -> [u8; WORD_BYTES] {
    xxh3_64_with_seed(content, xxh3_64(path.as_bytes()) ^ offset).to_le_bytes()
}
