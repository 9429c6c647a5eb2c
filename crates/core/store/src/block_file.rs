//! A file of compressed blocks with chained checksums: the format of snapshots, and of the archived log in
//! backups.
//!
//! ```text
//! head     magic 8 | version u32 | term u64 | index u64 | crc u32
//! block    raw length u32 | stored length u32 | crc u32 | zstd bytes                          (any number)
//! meta     the caller's bytes
//! trailer  meta length u32 | block count u64 | raw bytes u64 | last block crc u32 | meta crc u32 | crc u32 | magic 8
//! ```
//!
//! Each block's crc is chained to that of the block before, and the first to the head's: blocks that are
//! swapped, repeated or from another file do not validate. Snapshots and backups use this format. A damaged
//! one is an error that names the file.

use crate::disk::{Disk, DiskFile, OpenMode};
use crate::error::{Error, IoErrorContext, REMEDY_REFETCH, check_size};
use crate::limits::{SNAPSHOT_BLOCK_BYTES_MAX, SNAPSHOT_META_BYTES_MAX};
use crate::log::LogId;
use bytes::Bytes;
use crc32c::{crc32c, crc32c_append};
use std::sync::Arc;

const MAGIC_HEAD: &[u8; 8] = b"TENUSNAP";
const MAGIC_END: &[u8; 8] = b"PANSUNET";
const VERSION: u32 = 1;
const HEAD_BYTES: u64 = 8 + 4 + 8 + 8 + 4;
const BLOCK_HEAD_BYTES: u64 = 12;
const TRAILER_BYTES: u64 = 4 + 8 + 8 + 4 + 4 + 4 + 8;
/// Fast enough that the disk stays the bottleneck. Higher levels gain little on protobuf.
const ZSTD_LEVEL: i32 = 1;

/// Writer of a block file. The caller gives the file its final name once it is durable.
pub struct BlockWriter {
    located: String,
    file: Arc<dyn DiskFile>,
    offset: u64,
    block_count: u64,
    raw_bytes: u64,
    chain: u32,
}

impl BlockWriter {
    /// Creates the file, or empties an existing one. `id` identifies its content.
    pub fn create(disk: &dyn Disk, path: &str, id: LogId) -> Result<BlockWriter, Error> {
        let located = disk.locate(path);
        let file = disk.open(path, OpenMode::Truncate).context(|| format!("creating {located}"))?;

        let head = encode_head(id);
        let chain = crc32c(&head);
        let mut writer = BlockWriter { located, file, offset: 0, block_count: 0, raw_bytes: 0, chain };
        writer.put(&head)?;
        Ok(writer)
    }

    /// Appends a block of at most [`SNAPSHOT_BLOCK_BYTES_MAX`] bytes.
    pub fn write_block(&mut self, raw: &[u8]) -> Result<(), Error> {
        check_size("a snapshot block", raw.len() as u64, SNAPSHOT_BLOCK_BYTES_MAX as u64)?;
        let stored =
            zstd::bulk::compress(raw, ZSTD_LEVEL).context(|| "compressing a snapshot block".to_owned())?;

        // The checksum covers both lengths and the compressed bytes, and continues that of the block before.
        let mut block = Vec::with_capacity(BLOCK_HEAD_BYTES as usize + stored.len());
        block.extend_from_slice(&(raw.len() as u32).to_le_bytes());
        block.extend_from_slice(&(stored.len() as u32).to_le_bytes());
        self.chain = crc32c_append(crc32c_append(self.chain, &block), &stored);
        block.extend_from_slice(&self.chain.to_le_bytes());
        block.extend_from_slice(&stored);

        self.block_count += 1;
        self.raw_bytes += raw.len() as u64;
        self.put(&block)
    }

    /// Writes the metadata and the trailer, after the last block. The file is complete, and durable after
    /// [`BlockWriter::sync`].
    pub fn end(&mut self, meta: &[u8]) -> Result<(), Error> {
        check_size("snapshot metadata", meta.len() as u64, SNAPSHOT_META_BYTES_MAX as u64)?;
        let trailer = Trailer {
            meta_bytes: meta.len() as u32,
            block_count: self.block_count,
            raw_bytes: self.raw_bytes,
            chain: self.chain,
            meta_crc: crc32c(meta),
        };
        self.put(meta)?;
        self.put(&trailer.encode())
    }

    pub fn sync(&self) -> Result<(), Error> {
        self.file.sync().context(|| format!("syncing {}", self.located))
    }

    /// Returns the number of bytes written so far.
    pub fn len(&self) -> u64 {
        self.offset
    }

    /// Returns whether no block was written.
    pub fn is_empty(&self) -> bool {
        self.block_count == 0
    }

    fn put(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.file.write_at(bytes, self.offset).context(|| format!("writing {}", self.located))?;
        self.offset += bytes.len() as u64;
        Ok(())
    }
}

/// Complete block file. It stays readable while this value exists, even after its name was removed.
#[derive(Clone)]
pub struct BlockFile {
    /// Identifies the content. In a snapshot: the last log entry that it includes.
    pub id: LogId,
    /// Metadata of the caller.
    pub meta: Bytes,
    located: String,
    file: Arc<dyn DiskFile>,
    trailer: Trailer,
    len: u64,
}

impl BlockFile {
    /// Opens a file and verifies its head, trailer and metadata. Blocks are verified when they are read.
    pub fn open(disk: &dyn Disk, path: &str, id: LogId) -> Result<BlockFile, Error> {
        let located = disk.locate(path);
        let file = disk.open(path, OpenMode::Existing).opening(&located)?;
        BlockFile::read(located, file, id)
    }

    fn read(located: String, file: Arc<dyn DiskFile>, id: LogId) -> Result<BlockFile, Error> {
        let what = || format!("reading {located}");
        let len = file.len().context(what)?;
        let corrupt = |offset, why: &str| corrupt(&located, offset, why);
        if len < HEAD_BYTES + TRAILER_BYTES {
            return Err(corrupt(len, "the file is too short"));
        }

        // A higher version counts as a newer format only if the checksum matches. Otherwise it is damage.
        let mut head = [0; HEAD_BYTES as usize];
        file.read_at(&mut head, 0).context(what)?;
        let version = u32_at(&head, MAGIC_HEAD.len());
        if head.starts_with(MAGIC_HEAD) && version > VERSION && ends_with_valid_crc(&head) {
            return Err(Error::Foreign {
                file: located.clone(),
                why: "it has a newer format: use the binary that wrote it".to_owned(),
            });
        }
        // One comparison checks magic, version, id and checksum.
        if head != encode_head(id)[..] {
            return Err(corrupt(0, "the head is damaged, or belongs to another snapshot"));
        }

        // The trailer has the length of the metadata, which must fit between head and trailer.
        let trailer_at = len - TRAILER_BYTES;
        let mut encoded_trailer = [0; TRAILER_BYTES as usize];
        file.read_at(&mut encoded_trailer, trailer_at).context(what)?;
        let trailer = Trailer::decode(&encoded_trailer)
            .filter(|trailer| u64::from(trailer.meta_bytes) <= trailer_at - HEAD_BYTES)
            .ok_or_else(|| corrupt(trailer_at, "the trailer is damaged"))?;

        let meta_at = trailer_at - u64::from(trailer.meta_bytes);
        let mut meta = vec![0; trailer.meta_bytes as usize];
        file.read_at(&mut meta, meta_at).context(what)?;
        if crc32c(&meta) != trailer.meta_crc {
            return Err(corrupt(meta_at, "checksum mismatch in the metadata"));
        }
        Ok(BlockFile { id, meta: meta.into(), located, file, trailer, len })
    }

    /// Returns the file size in bytes.
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Returns bytes of the file as they are on disk, for a copy elsewhere: fewer than `bytes_max` at the
    /// end, and none after it.
    pub fn raw(&self, offset: u64, bytes_max: usize) -> Result<Bytes, Error> {
        let left = self.len.saturating_sub(offset);
        let mut piece = vec![0; left.min(bytes_max as u64) as usize];
        self.file.read_at(&mut piece, offset).context(|| format!("reading {}", self.located))?;
        Ok(piece.into())
    }

    /// Returns the checksum of the trailer, which covers everything in the file through the checksums in it.
    pub fn checksum(&self) -> u32 {
        // The checksum is the last field before the magic.
        let crc_at = TRAILER_BYTES as usize - MAGIC_END.len() - size_of::<u32>();
        u32_at(&self.trailer.encode(), crc_at)
    }

    /// Returns whether the file has no blocks.
    pub fn is_empty(&self) -> bool {
        self.trailer.block_count == 0
    }

    /// Returns the number of blocks.
    pub fn block_count(&self) -> u64 {
        self.trailer.block_count
    }

    /// Returns the uncompressed size of all blocks.
    pub fn raw_bytes(&self) -> u64 {
        self.trailer.raw_bytes
    }

    /// Iterates over the blocks in order and verifies each. The last item is an error if blocks are missing
    /// or added.
    pub fn blocks(&self) -> Blocks {
        Blocks {
            source: self.clone(),
            offset: HEAD_BYTES,
            chain: crc32c(&encode_head(self.id)),
            count: 0,
            raw_bytes: 0,
            is_finished: false,
        }
    }

    /// Reads and verifies all blocks.
    pub fn verify(&self) -> Result<(), Error> {
        self.blocks().try_for_each(|block| block.map(drop))
    }

    /// Returns the offset after the last block, where the metadata begins.
    fn blocks_end(&self) -> u64 {
        self.len - TRAILER_BYTES - u64::from(self.trailer.meta_bytes)
    }
}

/// Iterator over the blocks of a file. It ends after the first error.
pub struct Blocks {
    source: BlockFile,
    offset: u64,
    chain: u32,
    count: u64,
    raw_bytes: u64,
    is_finished: bool,
}

impl Iterator for Blocks {
    type Item = Result<Bytes, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.is_finished {
            return None;
        }

        // Each block verifies only those before it. Missing last blocks show only against the trailer.
        if self.offset == self.source.blocks_end() {
            self.is_finished = true;
            return self.check_totals().err().map(Err);
        }

        let block = self.read_block();
        self.is_finished = block.is_err();
        Some(block)
    }
}

impl Blocks {
    /// Reads, verifies and decompresses the next block.
    fn read_block(&mut self) -> Result<Bytes, Error> {
        let what = || format!("reading {}", self.source.located);
        let corrupt = |why| corrupt(&self.source.located, self.offset, why);

        let left = self.source.blocks_end() - self.offset;
        if left < BLOCK_HEAD_BYTES {
            return Err(corrupt("a block is truncated"));
        }
        let mut head = [0; BLOCK_HEAD_BYTES as usize];
        self.source.file.read_at(&mut head, self.offset).context(what)?;

        // The lengths are not verified yet, so they are limited before anything is allocated for them.
        let raw_bytes = u32_at(&head, 0) as usize;
        let stored_bytes = u32_at(&head, 4);
        if raw_bytes > SNAPSHOT_BLOCK_BYTES_MAX || u64::from(stored_bytes) > left - BLOCK_HEAD_BYTES {
            return Err(corrupt("a block has invalid lengths"));
        }

        // The head is raw length, stored length and checksum. The checksum covers the first two and the
        // compressed bytes.
        let mut stored = vec![0; stored_bytes as usize];
        self.source.file.read_at(&mut stored, self.offset + BLOCK_HEAD_BYTES).context(what)?;
        let chain = crc32c_append(crc32c_append(self.chain, &head[..8]), &stored);
        if chain != u32_at(&head, 8) {
            return Err(corrupt("checksum mismatch in a block"));
        }

        let raw = zstd::bulk::decompress(&stored, raw_bytes)
            .ok()
            .filter(|raw| raw.len() == raw_bytes)
            .ok_or_else(|| corrupt("a block does not decompress"))?;

        self.chain = chain;
        self.offset += BLOCK_HEAD_BYTES + u64::from(stored_bytes);
        self.count += 1;
        self.raw_bytes += raw_bytes as u64;
        Ok(raw.into())
    }

    fn check_totals(&self) -> Result<(), Error> {
        let trailer = &self.source.trailer;
        let read = (self.count, self.raw_bytes, self.chain);
        let recorded = (trailer.block_count, trailer.raw_bytes, trailer.chain);
        if read != recorded {
            return Err(corrupt(&self.source.located, self.offset, "blocks are missing or added"));
        }
        Ok(())
    }
}

#[derive(Clone, Copy)]
struct Trailer {
    meta_bytes: u32,
    block_count: u64,
    raw_bytes: u64,
    chain: u32,
    meta_crc: u32,
}

impl Trailer {
    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(TRAILER_BYTES as usize);
        out.extend_from_slice(&self.meta_bytes.to_le_bytes());
        out.extend_from_slice(&self.block_count.to_le_bytes());
        out.extend_from_slice(&self.raw_bytes.to_le_bytes());
        out.extend_from_slice(&self.chain.to_le_bytes());
        out.extend_from_slice(&self.meta_crc.to_le_bytes());
        out.extend_from_slice(&crc32c(&out).to_le_bytes());
        out.extend_from_slice(MAGIC_END);
        out
    }

    /// Decodes the fields in the order of [`Trailer::encode`]. Returns `None` if the magic or the checksum is
    /// wrong.
    fn decode(bytes: &[u8; TRAILER_BYTES as usize]) -> Option<Trailer> {
        let (checked, magic) = bytes.split_at(bytes.len() - MAGIC_END.len());
        (magic == MAGIC_END && ends_with_valid_crc(checked)).then(|| Trailer {
            meta_bytes: u32_at(bytes, 0),
            block_count: u64_at(bytes, 4),
            raw_bytes: u64_at(bytes, 12),
            chain: u32_at(bytes, 20),
            meta_crc: u32_at(bytes, 24),
        })
    }
}

fn encode_head(id: LogId) -> Vec<u8> {
    let mut out = Vec::with_capacity(HEAD_BYTES as usize);
    out.extend_from_slice(MAGIC_HEAD);
    out.extend_from_slice(&VERSION.to_le_bytes());
    out.extend_from_slice(&id.term.to_le_bytes());
    out.extend_from_slice(&id.index.to_le_bytes());
    out.extend_from_slice(&crc32c(&out).to_le_bytes());
    out
}

/// Returns whether the last four bytes are the checksum of the bytes before.
fn ends_with_valid_crc(bytes: &[u8]) -> bool {
    let (checked, crc) = bytes.split_at(bytes.len() - 4);
    crc32c(checked) == u32_at(crc, 0)
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    let mut field = [0; 4];
    field.copy_from_slice(&bytes[at..at + 4]);
    u32::from_le_bytes(field)
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    let mut field = [0; 8];
    field.copy_from_slice(&bytes[at..at + 8]);
    u64::from_le_bytes(field)
}

fn corrupt(file: &str, offset: u64, why: &str) -> Error {
    Error::Corrupt { file: file.to_owned(), offset, why: why.to_owned(), remedy: REMEDY_REFETCH }
}
