//! Archived log entries: a block file whose blocks, joined, are the entries in their order.
//!
//! ```text
//! entry   term u64 | index u64 | length u32 | payload, as the log of a node holds it      (little-endian)
//! ```
//!
//! The id of the block file is that of the first entry. An entry that does not follow on the one before is
//! refused.

use bytes::{Buf, Bytes, BytesMut};
use store::limits::SNAPSHOT_BLOCK_BYTES_MAX;
use store::{BlockFile, BlockWriter, Blocks, Disk, Entry, LogId};

use crate::Error;
use crate::limits::ENTRY_BYTES_MAX;
use crate::point::LogFile;

const HEAD_BYTES: usize = 8 + 8 + 4;

/// Writer of archived entries, in a file that has no final name yet.
pub struct LogWriter {
    blocks: BlockWriter,
    first: LogId,
    last: u64,
    /// Entries that do not fill a block yet.
    buffer: Vec<u8>,
}

impl LogWriter {
    pub(crate) fn create(disk: &dyn Disk, path: &str, first: LogId) -> Result<Self, Error> {
        let blocks = BlockWriter::create(disk, path, first)?;
        // The entry before the first. It wraps below the first entry of a cluster, which has index 0.
        Ok(Self { blocks, first, last: first.index.wrapping_sub(1), buffer: Vec::new() })
    }

    /// Appends an entry. Fails if its index does not follow that of the entry before.
    pub fn append(&mut self, entry: &Entry) -> Result<(), Error> {
        let expected = self.last.wrapping_add(1);
        if entry.id.index != expected {
            return Err(Error::NotContiguous { expected, found: entry.id.index });
        }
        self.last = expected;

        self.buffer.extend_from_slice(&entry.id.term.to_le_bytes());
        self.buffer.extend_from_slice(&entry.id.index.to_le_bytes());
        self.buffer.extend_from_slice(&(entry.payload.len() as u32).to_le_bytes());
        self.buffer.extend_from_slice(&entry.payload);

        // Blocks are cut by size alone, so an entry can span several of them.
        while self.buffer.len() >= SNAPSHOT_BLOCK_BYTES_MAX {
            let rest = self.buffer.split_off(SNAPSHOT_BLOCK_BYTES_MAX);
            self.blocks.write_block(&self.buffer)?;
            self.buffer = rest;
        }
        Ok(())
    }

    /// Completes the file and makes it durable.
    pub(crate) fn finish(mut self, disk: &dyn Disk, path: &str) -> Result<LogFile, Error> {
        if !self.buffer.is_empty() {
            self.blocks.write_block(&self.buffer)?;
        }
        // The metadata of the block file is the index of the last entry.
        self.blocks.end(&self.last.to_le_bytes())?;
        self.blocks.sync()?;

        // The restore point records the size and the checksum of the finished file.
        let file = BlockFile::open(disk, path, self.first)?;
        let LogId { term, index } = self.first;
        Ok(LogFile { term, first: index, last: self.last, bytes: file.len(), checksum: file.checksum() })
    }
}

/// Iterator over the entries of a file. The caller must stop at the first error.
pub(crate) struct Entries {
    located: String,
    blocks: Blocks,
    buffer: BytesMut,
}

impl Entries {
    /// `located` names the file in errors.
    pub(crate) fn of(located: String, file: &BlockFile) -> Self {
        Self { located, blocks: file.blocks(), buffer: BytesMut::new() }
    }

    /// Reads blocks until the buffer holds `bytes`. Returns false if the file ends between two entries, and
    /// fails if it ends within one.
    fn fill(&mut self, bytes: usize) -> Result<bool, Error> {
        while self.buffer.len() < bytes {
            match self.blocks.next().transpose()? {
                Some(block) => self.buffer.extend_from_slice(&block),
                None if self.buffer.is_empty() => return Ok(false),
                None => return Err(self.damaged("an entry is truncated")),
            }
        }
        Ok(true)
    }

    fn damaged(&self, why: &str) -> Error {
        Error::Damaged { file: self.located.clone(), why: why.to_owned() }
    }

    fn read(&mut self) -> Result<Option<Entry>, Error> {
        if !self.fill(HEAD_BYTES)? {
            return Ok(None);
        }

        let mut head = &self.buffer[..HEAD_BYTES];
        let id = LogId { term: head.get_u64_le(), index: head.get_u64_le() };
        let length = head.get_u32_le() as usize;
        if length > ENTRY_BYTES_MAX {
            return Err(self.damaged("an entry is too long"));
        }

        // The head is still in the buffer, so a file that ends here is an error.
        self.fill(HEAD_BYTES + length)?;
        let payload: Bytes = self.buffer.split_to(HEAD_BYTES + length).freeze().split_off(HEAD_BYTES);
        Ok(Some(Entry { id, payload }))
    }
}

impl Iterator for Entries {
    type Item = Result<Entry, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}
