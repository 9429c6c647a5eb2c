//! Sealed history files: closed orders, audit records and the journal, in files that never change.
//!
//! ```text
//! history/<number>.hist
//! head      magic 8 | version u32 | number u64 | chain u128 | record count u64
//! records   length u32 | bytes                                                          (record count times)
//! trailer   checksum u128: the hash of everything above
//! ```
//!
//! A file has two hashes. The *chain* identifies the file: the caller computes it over the records of this
//! file and all before, and that of the latest files is part of the replicated state. The *checksum* over the
//! bytes detects damage. The bytes depend only on number, chain and records, so they are the same on every
//! node, and a node can fetch a missing file from any other: it knows the chain and verifies the records
//! against it. The checksum is xxh3 with 128 bits. It finds damage and mix-ups, but does not protect against
//! forgery, for which an attacker would have to be a member of the cluster.
//!
//! A file is written after the log has sealed it, and missing ones are imported from other nodes. If a file
//! cannot be written, the process ends. A damaged file is refused, and can be fetched again from another
//! node.

use crate::disk::{Disk, DiskFile, OpenMode, publish, read_all};
use crate::error::{Error, IoErrorContext, REMEDY_REFETCH, check_size};
use crate::limits::HISTORY_FILE_BYTES_MAX;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

const DIRECTORY: &str = "history";
const SUFFIX: &str = ".hist";
const PARTIAL: &str = ".part";
const TEMPORARY: &str = ".tmp";
const MAGIC: &[u8; 8] = b"TENUHIST";
const VERSION: u32 = 1;
const WHAT: &str = "a history file";
const HEAD_BYTES: usize = 8 + 4 + 8 + 16 + 8;
const LENGTH_BYTES: usize = 4;
const CHECKSUM_BYTES: usize = 16;

/// Description of a sealed file from the replicated state. It is enough to verify bytes from any source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SealedFile {
    pub number: u64,
    /// Number of records.
    pub records: u64,
    /// The caller's hash over the records of this file and of all before.
    pub chain: u128,
}

impl SealedFile {
    /// Parses the head at the start of a file, without verifying it. Returns `None` if there are too few
    /// bytes.
    pub fn of_head(bytes: &[u8]) -> Option<SealedFile> {
        let head = bytes.get(..HEAD_BYTES)?;

        // Magic and version take the first 12 bytes.
        let number = u64::from_le_bytes(head[12..20].try_into().expect("eight bytes"));
        let chain = u128::from_le_bytes(head[20..36].try_into().expect("sixteen bytes"));
        let records = u64::from_le_bytes(head[36..44].try_into().expect("eight bytes"));
        Some(SealedFile { number, records, chain })
    }
}

/// Position of a record in a sealed file, with a checksum to verify it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RecordPosition {
    /// Number of the file.
    pub file: u64,
    /// Number of the record in the file, from 0.
    pub record: u32,
    /// Offset of its first byte in the file, after the length field.
    pub offset: u64,
    /// Length in bytes.
    pub bytes: u32,
    /// xxh3 with 64 bits.
    pub checksum: u64,
}

/// Directory of sealed files.
#[derive(Clone)]
pub struct History {
    disk: Arc<dyn Disk>,
    /// Numbers of the files in which a read has found damage. They count as missing until an import replaces
    /// them.
    damaged: Arc<Mutex<BTreeSet<u64>>>,
}

impl History {
    /// Opens the directory. Partial imports stay and can be resumed.
    pub fn open(disk: Arc<dyn Disk>) -> Result<History, Error> {
        disk.open_dir(DIRECTORY).context(|| format!("opening the directory {DIRECTORY}"))?;
        Ok(History { disk, damaged: Arc::default() })
    }

    /// Encodes a file. Pure.
    pub fn encode(number: u64, chain: u128, records: &[Bytes]) -> Result<Vec<u8>, Error> {
        let body_bytes = records.iter().map(|record| LENGTH_BYTES + record.len()).sum::<usize>();
        let size = HEAD_BYTES + body_bytes + CHECKSUM_BYTES;
        check_size(WHAT, size as u64, HISTORY_FILE_BYTES_MAX as u64)?;

        let mut out = Vec::with_capacity(size);
        out.extend_from_slice(&encode_head(&SealedFile { number, records: records.len() as u64, chain }));
        for record in records {
            out.extend_from_slice(&(record.len() as u32).to_le_bytes());
            out.extend_from_slice(record);
        }

        let checksum = xxh3_128(&out);
        out.extend_from_slice(&checksum.to_le_bytes());
        Ok(out)
    }

    /// Seals records into a file durably. Does nothing if the same file exists already, as after a restart.
    pub fn seal(&self, number: u64, chain: u128, records: &[Bytes]) -> Result<SealedFile, Error> {
        let sealed = SealedFile { number, records: records.len() as u64, chain };
        if self.has(&sealed)? {
            return Ok(sealed);
        }

        let bytes = History::encode(number, chain, records)?;
        let temporary = format!("{DIRECTORY}/{number:012}{TEMPORARY}");
        let what = || format!("writing {}", self.disk.locate(&temporary));
        let file = self.disk.open(&temporary, OpenMode::Truncate).context(what)?;
        file.write_at(&bytes, 0).context(what)?;
        file.sync().context(what)?;
        publish(&*self.disk, DIRECTORY, &temporary, &path(number))?;

        // The new file has replaced a damaged one, if there was any.
        self.damaged.lock().remove(&number);
        Ok(sealed)
    }

    /// Reads and verifies the records of a file. The caller must compare their chain, which only it can
    /// compute.
    pub fn read(&self, sealed: &SealedFile) -> Result<Vec<Bytes>, Error> {
        let located = self.disk.locate(&path(sealed.number));
        let what = || format!("reading {located}");
        let file = self.disk.open(&path(sealed.number), OpenMode::Existing).context(what)?;
        let bytes = Bytes::from(read_all(&*file).context(what)?);

        // A damaged file counts as missing from now on, so that it is fetched from another node.
        let records = decode(&located, sealed, &bytes);
        if matches!(records, Err(Error::Corrupt { .. })) {
            self.damaged.lock().insert(sealed.number);
        }
        records
    }

    /// Decodes and verifies a file from anywhere, with the description in its own head. The caller must
    /// compare that, or the chain of the records, with what it expects. `located` names the file in errors.
    /// Pure.
    pub fn decode(located: &str, bytes: &Bytes) -> Result<(SealedFile, Vec<Bytes>), Error> {
        let sealed = SealedFile::of_head(bytes);
        let sealed = sealed.ok_or_else(|| corrupt(located, bytes.len() as u64, "it is too short"))?;
        Ok((sealed, decode(located, &sealed, bytes)?))
    }

    /// Returns the description of a file from its own head, for one that the state no longer lists.
    /// [`History::read`] verifies it.
    pub fn describe(&self, number: u64) -> Result<SealedFile, Error> {
        let located = self.disk.locate(&path(number));
        let missing = || Error::NoSuchFile { file: located.clone() };
        let head = self.raw(number, 0, HEAD_BYTES)?.ok_or_else(missing)?;

        match SealedFile::of_head(&head) {
            Some(sealed) if sealed.number == number => Ok(sealed),
            _ => {
                self.damaged.lock().insert(number);
                Err(corrupt(&located, 0, "its head is not that of this file"))
            }
        }
    }

    /// Returns the numbers below `end` of the files that are not here, or in which a read has found damage.
    /// Opens no file.
    pub fn absent(&self, end: u64) -> Result<Vec<u64>, Error> {
        let names = self.disk.list(DIRECTORY).context(|| format!("listing the directory {DIRECTORY}"))?;
        let present: BTreeSet<u64> =
            names.iter().filter_map(|name| name.strip_suffix(SUFFIX)?.parse().ok()).collect();
        let damaged = self.damaged.lock();
        Ok((1..end).filter(|number| !present.contains(number) || damaged.contains(number)).collect())
    }

    /// Returns the positions at which [`History::encode`] writes the records. Pure.
    pub fn places(number: u64, records: &[Bytes]) -> impl Iterator<Item = RecordPosition> {
        let mut previous_end = HEAD_BYTES as u64;
        records.iter().zip(0..).map(move |(content, record)| {
            let offset = previous_end + LENGTH_BYTES as u64;
            previous_end = offset + content.len() as u64;
            RecordPosition {
                file: number,
                record,
                offset,
                bytes: content.len() as u32,
                checksum: xxh3_64(content),
            }
        })
    }

    /// Reads a single record at its position. If the record there is another one, the whole file is verified:
    /// fails with [`Error::Corrupt`] if it is damaged, and with [`Error::Unfit`] if it is sound, which means
    /// that the position is wrong.
    pub fn read_record(&self, sealed: &SealedFile, place: &RecordPosition) -> Result<Bytes, Error> {
        assert_eq!(place.file, sealed.number, "a place is looked up in its own file");
        let located = self.disk.locate(&path(place.file));
        let file = self.disk.open(&path(place.file), OpenMode::Existing);
        let file = file.opening(&located)?;
        if let Some(record) = record_at(&*file, place).context(|| format!("reading {located}"))? {
            return Ok(record);
        }

        // Either the file or the position is wrong. Only the checksum of the whole file can decide which.
        let whole = self.read(sealed).map_err(|error| match error {
            // The checksum covers the whole file and cannot locate the damage; this record can.
            Error::Corrupt { file, why, remedy, .. } => {
                let why = format!("record {} does not match its checksum, and {why}", place.record);
                Error::Corrupt { file, offset: place.offset, why, remedy }
            }
            error => error,
        })?;

        let why =
            format!("{located} is sound, and has {} records; none of them is at {place:?}", whole.len());
        Err(Error::Unfit { why })
    }

    /// Verifies every byte of a file.
    pub fn verify(&self, sealed: &SealedFile) -> Result<(), Error> {
        self.read(sealed).map(drop)
    }

    /// Returns the files that this node does not have. A file with the right name and another chain counts as
    /// missing, and so does one in which a read has found damage; an import replaces it. Reads only the
    /// heads.
    pub fn missing(&self, wanted: &[SealedFile]) -> Result<Vec<SealedFile>, Error> {
        let mut missing = Vec::new();
        for sealed in wanted {
            if !self.has(sealed)? {
                missing.push(*sealed);
            }
        }
        Ok(missing)
    }

    /// Returns raw bytes of a file for a peer that imports it: fewer than `bytes_max` at the end of the file,
    /// and none after it. `None` if this node does not have the file.
    pub fn raw(&self, number: u64, offset: u64, bytes_max: usize) -> Result<Option<Bytes>, Error> {
        let what = || format!("reading {}", self.disk.locate(&path(number)));
        let Some(file) = self.open_file(number)? else { return Ok(None) };
        let left = file.len().context(what)?.saturating_sub(offset);
        let mut piece = vec![0; left.min(bytes_max as u64) as usize];
        file.read_at(&mut piece, offset).context(what)?;
        Ok(Some(piece.into()))
    }

    /// Starts or resumes the import of a file.
    pub fn import(&self, sealed: SealedFile) -> Result<Import, Error> {
        // The chain is in the name, so that an import never resumes the bytes of another file with this
        // number.
        let partial = format!("{DIRECTORY}/{:012}-{:032x}{PARTIAL}", sealed.number, sealed.chain);
        let what = || format!("importing {}", self.disk.locate(&partial));
        let file = self.disk.open(&partial, OpenMode::Create).context(what)?;
        let offset = file.len().context(what)?;
        Ok(Import { history: self.clone(), sealed, partial, file, offset })
    }

    /// Returns whether the file exists with this head, and no read has found damage in it. It was complete
    /// when it was published.
    fn has(&self, sealed: &SealedFile) -> Result<bool, Error> {
        if self.damaged.lock().contains(&sealed.number) {
            return Ok(false);
        }

        let what = || format!("reading {}", self.disk.locate(&path(sealed.number)));
        let Some(file) = self.open_file(sealed.number)? else { return Ok(false) };
        if file.len().context(what)? < (HEAD_BYTES + CHECKSUM_BYTES) as u64 {
            return Ok(false);
        }

        let mut found = [0; HEAD_BYTES];
        file.read_at(&mut found, 0).context(what)?;
        Ok(found[..] == encode_head(sealed)[..])
    }

    /// Opens a sealed file, or returns `None` if it does not exist.
    fn open_file(&self, number: u64) -> Result<Option<Arc<dyn DiskFile>>, Error> {
        let path = path(number);
        match self.disk.open(&path, OpenMode::Existing) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            file => Ok(Some(file.context(|| format!("opening {}", self.disk.locate(&path)))?)),
        }
    }
}

/// Import of a file from a peer. If it is dropped unfinished, it can be resumed at [`Import::offset`], even
/// after a restart.
pub struct Import {
    history: History,
    sealed: SealedFile,
    partial: String,
    file: Arc<dyn DiskFile>,
    offset: u64,
}

impl Import {
    /// Returns the offset of the next piece.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Appends the piece that begins at [`Import::offset`].
    pub fn write(&mut self, piece: &[u8]) -> Result<(), Error> {
        check_size(WHAT, self.offset + piece.len() as u64, HISTORY_FILE_BYTES_MAX as u64)?;
        let what = || format!("importing {}", self.history.disk.locate(&self.partial));
        self.file.write_at(piece, self.offset).context(what)?;
        self.offset += piece.len() as u64;
        Ok(())
    }

    /// Verifies the file and publishes it durably. `matches_chain` returns whether the records result in the
    /// expected chain. If the file is wrong, it is removed, and the import must start again.
    pub fn finish(self, matches_chain: impl FnOnce(&[Bytes]) -> bool) -> Result<(), Error> {
        let disk = &self.history.disk;
        let located = disk.locate(&self.partial);
        let what = || format!("importing {located}");
        let bytes = Bytes::from(read_all(&*self.file).context(what)?);

        // A wrong file is removed, because the next import would otherwise resume after its bytes.
        let checked = decode(&located, &self.sealed, &bytes).and_then(|records| {
            let why = "the records do not match the hash chain";
            if matches_chain(&records) { Ok(()) } else { Err(corrupt(&located, HEAD_BYTES as u64, why)) }
        });
        if let Err(error) = checked {
            disk.remove(&self.partial).context(what)?;
            return Err(error);
        }

        self.file.sync().context(what)?;
        publish(&**disk, DIRECTORY, &self.partial, &path(self.sealed.number))?;
        self.history.damaged.lock().remove(&self.sealed.number);
        Ok(())
    }
}

/// Returns the record at a position, or `None` if its length or checksum does not match.
fn record_at(file: &dyn DiskFile, place: &RecordPosition) -> io::Result<Option<Bytes>> {
    // The position comes from the index and can be wrong, so it is checked before anything is allocated.
    let Some(length_at) = place.offset.checked_sub(LENGTH_BYTES as u64) else { return Ok(None) };
    let Some(end) = place.offset.checked_add(u64::from(place.bytes)) else { return Ok(None) };
    if end > file.len()? {
        return Ok(None);
    }

    // One read fetches the length field and the record after it.
    let mut found = vec![0; LENGTH_BYTES + place.bytes as usize];
    file.read_at(&mut found, length_at)?;
    let mut length = Bytes::from(found);
    let record = length.split_off(LENGTH_BYTES);

    let is_expected = length[..] == place.bytes.to_le_bytes() && xxh3_64(&record) == place.checksum;
    Ok(is_expected.then_some(record))
}

fn encode_head(sealed: &SealedFile) -> Vec<u8> {
    let mut head = Vec::with_capacity(HEAD_BYTES);
    head.extend_from_slice(MAGIC);
    head.extend_from_slice(&VERSION.to_le_bytes());
    head.extend_from_slice(&sealed.number.to_le_bytes());
    head.extend_from_slice(&sealed.chain.to_le_bytes());
    head.extend_from_slice(&sealed.records.to_le_bytes());
    head
}

/// Verifies the bytes of a whole file against its checksum and its description, and returns its records.
fn decode(located: &str, sealed: &SealedFile, bytes: &Bytes) -> Result<Vec<Bytes>, Error> {
    if bytes.len() < HEAD_BYTES + CHECKSUM_BYTES {
        return Err(corrupt(located, bytes.len() as u64, "the file is too short"));
    }
    let end = bytes.len() - CHECKSUM_BYTES;
    if xxh3_128(&bytes[..end]).to_le_bytes() != bytes[end..] {
        return Err(corrupt(located, end as u64, "checksum mismatch"));
    }

    // The bytes are undamaged, but their format can be unknown to this binary.
    let mut version = [0; 4];
    version.copy_from_slice(&bytes[8..12]);
    if &bytes[..8] != MAGIC || u32::from_le_bytes(version) != VERSION {
        let why = "it is not a history file, or has a newer format".to_owned();
        return Err(Error::Foreign { file: located.to_owned(), why });
    }
    if bytes[..HEAD_BYTES] != encode_head(sealed)[..] {
        return Err(corrupt(located, 0, "it belongs to another history"));
    }

    let records = split_records(located, bytes, end)?;
    if records.len() as u64 != sealed.records {
        return Err(corrupt(located, end as u64, "the number of records is wrong"));
    }
    Ok(records)
}

/// Returns the records between the head and the offset `end`. Each has its length before it.
fn split_records(located: &str, bytes: &Bytes, end: usize) -> Result<Vec<Bytes>, Error> {
    let mut records = Vec::new();
    let mut length_at = HEAD_BYTES;
    while length_at < end {
        let record_start = length_at + LENGTH_BYTES;
        if record_start > end {
            return Err(corrupt(located, length_at as u64, "a record is truncated"));
        }

        let mut length = [0; LENGTH_BYTES];
        length.copy_from_slice(&bytes[length_at..record_start]);
        let record_end = record_start + u32::from_le_bytes(length) as usize;
        if record_end > end {
            return Err(corrupt(located, record_start as u64, "a record is truncated"));
        }

        records.push(bytes.slice(record_start..record_end));
        length_at = record_end;
    }
    Ok(records)
}

fn path(number: u64) -> String {
    format!("{DIRECTORY}/{number:012}{SUFFIX}")
}

fn corrupt(file: &str, offset: u64, why: &str) -> Error {
    Error::Corrupt { file: file.to_owned(), offset, why: why.to_owned(), remedy: REMEDY_REFETCH }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faulty_disk::FaultyDisk;

    fn records() -> Vec<Bytes> {
        [&b"order 1 filled"[..], b"", b"order 2 cancelled"].map(Bytes::from_static).to_vec()
    }

    #[test]
    fn sealed_file_is_identical_on_nodes() {
        let (disk, other) = (FaultyDisk::new(1), FaultyDisk::new(2));
        let here = History::open(disk.mount()).unwrap();
        let there = History::open(other.mount()).unwrap();
        let sealed = here.seal(1, 7, &records()).unwrap();
        there.seal(1, 7, &records()).unwrap();
        assert_eq!(disk.bytes(&path(1)), other.bytes(&path(1)));
        assert_eq!(here.read(&sealed).unwrap(), records());
        assert_eq!(here.seal(1, 7, &records()).unwrap(), sealed);
        assert_eq!(here.missing(&[sealed]).unwrap(), []);

        // A file with the same number and another chain is another file.
        let another = SealedFile { chain: 8, ..sealed };
        assert_eq!(here.missing(&[another]).unwrap(), [another]);
        assert!(matches!(here.read(&another), Err(Error::Corrupt { .. })));
    }

    #[test]
    fn format_is_stable() {
        let bytes = History::encode(7, 9, &records()).unwrap();
        assert_eq!(bytes.len(), 103);
        assert_eq!(bytes[..20], *b"TENUHIST\x01\0\0\0\x07\0\0\0\0\0\0\0");
        assert_eq!(bytes[20..44], *b"\x09\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0");
        assert_eq!(bytes[44..62], *b"\x0e\0\0\0order 1 filled");
    }

    #[test]
    fn flipped_bit_is_refused() {
        let disk = FaultyDisk::new(1);
        let history = History::open(disk.mount()).unwrap();
        let sealed = history.seal(1, 0, &records()).unwrap();
        for bit in 0..disk.bytes(&path(1)).unwrap().len() as u64 * 8 {
            disk.flip_bit(&path(1), bit);
            assert!(matches!(history.verify(&sealed), Err(Error::Corrupt { .. })), "bit {bit}");
            disk.flip_bit(&path(1), bit);
        }
        history.verify(&sealed).unwrap();
    }

    #[test]
    fn single_record_is_read_by_place() {
        let disk = FaultyDisk::new(1);
        let history = History::open(disk.mount()).unwrap();
        let sealed = history.seal(3, 7, &records()).unwrap();
        // The head takes 44 bytes, and each record has 4 bytes of length before it.
        let places: Vec<RecordPosition> = History::places(3, &records()).collect();
        assert_eq!(
            places.iter().map(|place| (place.record, place.offset, place.bytes)).collect::<Vec<_>>(),
            [(0, 48, 14), (1, 66, 0), (2, 70, 17)]
        );

        // Byte 50 is in the first record. The other two can still be read, because only their own bytes are
        // verified.
        disk.flip_bit(&path(3), 8 * 50);
        assert!(history.verify(&sealed).is_err());
        for (place, record) in places.iter().zip(records()).skip(1) {
            assert_eq!(history.read_record(&sealed, place).unwrap(), record);
        }
    }

    #[test]
    fn damaged_record_is_reported_with_offset() {
        let disk = FaultyDisk::new(1);
        let history = History::open(disk.mount()).unwrap();
        let sealed = history.seal(3, 7, &records()).unwrap();
        let place = History::places(3, &records()).nth(2).unwrap();

        // Every bit of the record, and of the length field before it.
        for bit in 8 * (place.offset - LENGTH_BYTES as u64)..8 * (place.offset + u64::from(place.bytes)) {
            disk.flip_bit(&path(3), bit);
            let error = history.read_record(&sealed, &place).unwrap_err();
            let Error::Corrupt { file, offset, why, .. } = error else { panic!("bit {bit}: {error}") };
            assert!(
                file.ends_with(&path(3)) && why.starts_with("record 2 does not match its checksum"),
                "{why}"
            );
            assert_eq!(offset, place.offset);
            disk.flip_bit(&path(3), bit);
        }

        // A truncated file is damaged, even if the position is right. The record begins at byte 70.
        let bytes = disk.bytes(&path(3)).unwrap();
        disk.overwrite(&path(3), &bytes[..70]);
        assert!(matches!(history.read_record(&sealed, &place), Err(Error::Corrupt { offset: 70, .. })));
    }

    #[test]
    fn wrong_place_is_not_damage() {
        let history = History::open(FaultyDisk::new(1).mount()).unwrap();
        let sealed = history.seal(3, 7, &records()).unwrap();
        let place = History::places(3, &records()).nth(2).unwrap();

        for wrong in [
            RecordPosition { offset: place.offset - 1, ..place },
            RecordPosition { offset: 0, ..place },
            RecordPosition { offset: u64::MAX, ..place },
            RecordPosition { bytes: u32::MAX, ..place },
            RecordPosition { bytes: place.bytes - 1, ..place },
            RecordPosition { checksum: 1, ..place },
        ] {
            let error = history.read_record(&sealed, &wrong).unwrap_err();
            assert!(matches!(error, Error::Unfit { .. }), "{wrong:?}: {error}");
        }
    }

    #[test]
    fn import_resumes_after_restart() {
        let (disk, peer) = (FaultyDisk::new(1), FaultyDisk::new(2));
        let here = History::open(disk.mount()).unwrap();
        let there = History::open(peer.mount()).unwrap();
        let sealed = there.seal(1, 5, &records()).unwrap();
        assert_eq!(here.missing(&[sealed]).unwrap(), [sealed]);
        assert_eq!(here.raw(1, 0, 10).unwrap(), None);

        let mut import = here.import(sealed).unwrap();
        import.write(&there.raw(1, 0, 10).unwrap().unwrap()).unwrap();
        drop(import);
        disk.kill();

        let here = History::open(disk.mount()).unwrap();
        let mut import = here.import(sealed).unwrap();
        assert_eq!(import.offset(), 10);
        import.write(&there.raw(1, 10, 1000).unwrap().unwrap()).unwrap();
        assert_eq!(there.raw(1, import.offset(), 1000).unwrap(), Some(Bytes::new()), "that was the end");
        import.finish(|found| found == records()).unwrap();
        assert_eq!(here.read(&sealed).unwrap(), records());
        assert_eq!(here.missing(&[sealed]).unwrap(), []);
    }

    #[test]
    fn import_of_wrong_bytes_is_removed() {
        let here = History::open(FaultyDisk::new(1).mount()).unwrap();
        let wanted = SealedFile { number: 2, records: 3, chain: 6 };
        let whole = History::encode(2, 6, &records()).unwrap();
        let damaged = vec![1; whole.len()];
        let truncated = whole[..50].to_vec();
        let foreign = History::encode(2, 7, &records()).unwrap();

        // In the last case the file is sound, but its records do not result in its chain.
        for (bytes, matches_chain) in
            [(&damaged, true), (&truncated, true), (&foreign, true), (&whole, false)]
        {
            let mut import = here.import(wanted).unwrap();
            assert_eq!(import.offset(), 0);
            import.write(bytes).unwrap();
            assert!(matches!(import.finish(|_| matches_chain), Err(Error::Corrupt { .. })));
            assert_eq!(here.missing(&[wanted]).unwrap(), [wanted]);
        }
    }

    #[test]
    fn damaged_file_is_replaced_by_import() {
        let (disk, peer) = (FaultyDisk::new(1), FaultyDisk::new(2));
        let here = History::open(disk.mount()).unwrap();
        let there = History::open(peer.mount()).unwrap();
        let sealed = here.seal(1, 7, &records()).unwrap();
        there.seal(1, 7, &records()).unwrap();

        disk.flip_bit(&path(1), 8 * 50);
        here.read(&sealed).unwrap_err();
        assert_eq!(here.missing(&[sealed]).unwrap(), [sealed], "its head is sound, and its body is not");

        let mut import = here.import(sealed).unwrap();
        import.write(&there.raw(1, 0, 1000).unwrap().unwrap()).unwrap();
        import.finish(|_| true).unwrap();
        assert_eq!(here.missing(&[sealed]).unwrap(), []);
        here.verify(&sealed).unwrap();
    }

    #[test]
    fn crash_leaves_no_partial_file() {
        let sealed = SealedFile { number: 1, records: 3, chain: 0 };
        for point in 0..8 {
            let disk = FaultyDisk::new(point);
            disk.lose_power_in(point);
            let done = History::open(disk.mount()).and_then(|history| history.seal(1, 0, &records())).is_ok();
            disk.crash();

            let history = History::open(disk.mount()).unwrap();
            let missing = !history.missing(&[sealed]).unwrap().is_empty();
            assert!(!(done && missing), "point {point}");
            assert!(missing || history.verify(&sealed).is_ok(), "point {point}");
        }
    }
}
