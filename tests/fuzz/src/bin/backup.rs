//! Fuzz target for a repository of backups: restore points and other documents, log files, snapshots and
//! history files.
//!
//! It verifies, restores and prunes the repository. A [`FILE`] part has a path, and the parts after it are
//! the content. The target adds the checksums of each file, and replaces `@N@` in a document by the checksum
//! of file N. The content of a block file begins with its term, its index and eight bytes of metadata.

#![cfg_attr(feature = "libfuzzer", no_main)]

#[allow(dead_code)]
#[path = "../../../../crates/core/backup/tests/repository/node.rs"]
mod node;

use std::hint::black_box;
use std::time::Duration;

use backup::{ClusterId, Error, Keep, Repository, Target, Timestamp};
use bytes::{Buf, Bytes};
use domain::Serial;
use fuzz::parts::{self, Part, RAW, RECORD, take_u64};
use node::{BEGIN_MS, CLUSTER, Node};
use store::{BlockFile, BlockWriter, FaultyDisk, History, LogId};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

/// Kind of a part that begins a file.
const FILE: u8 = b'F';

/// Start of the last field of a document.
const CHECKSUM: &str = ",\n  \"checksum\"";

/// Short blocks make entries span several of them.
const LOG_BLOCK_BYTES: usize = 512;

fuzz::target!(seeds, run);

#[cfg(feature = "libfuzzer")]
libfuzzer_sys::fuzz_mutator!(|data: &mut [u8], size: usize, size_max: usize, seed: u32| {
    fuzz::mutator::mutate(data, size, size_max, seed)
});

/// Returns whether the repository passes its verification.
fn run(input: &[u8]) -> bool {
    let disk = write_files(input);
    let repository = Repository::new(disk.mount(), Timestamp(BEGIN_MS + 60_000), 1);
    let verified = shown(repository.verify());
    shown(repository.next_beginning(None));
    shown(repository.replay(Target::Latest));
    let clusters = repository.clusters().unwrap_or_default();
    if let Some(point) = clusters.last().and_then(|cluster| cluster.points.last()) {
        black_box(point.bytes());
        let replayed = shown(repository.replay(Target::Serial(point.serial.saturating_sub(1))));
        black_box(replayed.map(|replayed| replayed.time.to_string()));
        shown(repository.replay(Target::Time(Timestamp(point.time.0 - 1))));
    }
    shown(repository.prune(Keep { younger_than: Some(Duration::ZERO), days: Some(1), at_least: 1 }, false));
    verified.is_some()
}

/// Formats an error, as the command line does.
fn shown<T>(result: Result<T, Error>) -> Option<T> {
    result.map_err(|error| black_box(error.to_string())).ok()
}

fn write_files(input: &[u8]) -> FaultyDisk {
    let disk = FaultyDisk::new(1);
    let mut checksums: Vec<(usize, u32)> = Vec::new();
    let parts = parts::split(input);
    for (number, file) in parts.chunk_by(|_, (kind, _)| *kind != FILE).enumerate() {
        let (path, content) = (String::from_utf8_lossy(file[0].1), parts::assemble(&file[1..]));
        match path.rsplit('.').next() {
            Some("json") => disk.overwrite(&path, document(&content, &checksums).as_bytes()),
            Some("log") => checksums.push((number, write_blocks(&disk, &path, &content, LOG_BLOCK_BYTES))),
            Some("snap") => {
                checksums.push((number, write_blocks(&disk, &path, &content, wire::image::BLOCK_BYTES)))
            }
            Some("hist") => read_history(&content),
            _ => disk.overwrite(&path, &content),
        }
    }
    disk
}

fn document(content: &[u8], checksums: &[(usize, u32)]) -> String {
    let mut body = String::from_utf8_lossy(content).into_owned();
    for (number, checksum) in checksums {
        body = body.replace(&format!("@{number}@"), &checksum.to_string());
    }
    format!("{body}{CHECKSUM}: \"{:016x}\"\n}}\n", xxh3_64(body.as_bytes()))
}

/// Writes a block file and returns its checksum.
fn write_blocks(disk: &FaultyDisk, path: &str, mut content: &[u8], block_bytes: usize) -> u32 {
    let [term, index, meta] = [(); 3].map(|()| take_u64(&mut content));
    let (mount, id) = (disk.mount(), LogId { term, index });
    disk.overwrite(path, &[]);
    let write = || {
        let mut writer = BlockWriter::create(&*mount, path, id)?;
        content.chunks(block_bytes).try_for_each(|block| writer.write_block(block))?;
        writer.end(&meta.to_le_bytes())?;
        BlockFile::open(&*mount, path, id)
    };
    write().expect("the disk has space").checksum()
}

/// Reads a history file as a verification does. A state that names one would be too large for an input.
fn read_history(content: &[u8]) {
    let file = Bytes::from([content, &xxh3_128(content).to_le_bytes()].concat());
    let Ok((_, records)) = History::decode("history", &file) else { return };
    let Ok(records) = wire::decode_history_file(&records) else { return };
    black_box(domain::history::chain(0, &records));
}

fn seeds() -> Vec<Vec<u8>> {
    let commands = generated::commands(120);
    let mut seeds: Vec<_> = commands.chunks(3).enumerate().map(|(at, it)| repository(at, it)).collect();
    for records in generated::history_records(12).chunks(2) {
        let records = wire::encode_history_file(records);
        let file = History::encode(1, 0, &records).expect("it is small");
        let first = History::places(1, &records).next().expect("two records").offset as usize;
        let mut history = vec![(FILE, b"1.hist".to_vec()), (RAW, file[..first - size_of::<u32>()].to_vec())];
        history.extend(records.iter().map(|record| (RECORD, record.to_vec())));
        seeds.push([repository(0, &[]), history].concat());
    }
    seeds.iter().map(|parts| parts::join(parts)).collect()
}

/// Returns a repository with two restore points. The bits of `variant` add a snapshot, a gap before it, a
/// restored cluster, and a new leader.
fn repository(variant: usize, commands: &[domain::Command]) -> Vec<Part> {
    let (disk, mut node) = (FaultyDisk::new(1), Node::default());
    node.back_up(&disk).expect("the disk has space");
    if variant & 8 != 0 {
        node.take_over(0);
    }
    node.commit(commands.iter().map(|command| command.action.clone()));
    if variant & 1 != 0 {
        node.take_snapshot();
    }
    if variant & 2 != 0 {
        node.purge();
    }
    node.count(2);
    node.back_up(&disk).expect("the disk has space");
    if variant & 4 != 0 {
        node.repository(&disk)
            .begin(ClusterId([8; 16]), (CLUSTER, Serial(1)), None)
            .expect("an epoch is left");
    }
    parts_of(&disk)
}

/// Returns the input from which [`write_files`] writes these files.
fn parts_of(disk: &FaultyDisk) -> Vec<Part> {
    let (documents, block_files): (Vec<_>, Vec<_>) =
        disk.names().into_iter().partition(|it| it.ends_with(".json"));
    let (mut parts, mut checksums) = (Vec::new(), Vec::new());
    for path in block_files {
        let bytes = disk.bytes(&path).expect("it is listed");
        // The id follows the magic and the version.
        let mut head = &bytes[12..];
        let id = LogId { term: head.get_u64_le(), index: head.get_u64_le() };
        let file = BlockFile::open(&*disk.mount(), &path, id).expect("a valid file");
        checksums.push(file.checksum());
        let head = [id.term, id.index, take_u64(&mut &file.meta[..])].map(u64::to_le_bytes).concat();
        parts.extend([(FILE, path.clone().into_bytes()), (RAW, head)]);
        let content = file.blocks().collect::<Result<Vec<_>, _>>().expect("a valid file").concat();
        parts.extend(if path.ends_with(".snap") { parts::rows(&content) } else { entries(&content) });
    }
    for path in documents {
        let mut text = String::from_utf8(disk.bytes(&path).expect("it is listed")).expect("JSON");
        text.truncate(text.rfind(CHECKSUM).expect("a valid document"));
        for (number, checksum) in checksums.iter().enumerate() {
            text = text.replace(&checksum.to_string(), &format!("@{number}@"));
        }
        parts.extend([(FILE, path.into_bytes()), (RAW, text.into_bytes())]);
    }
    parts
}

/// Returns the id and the payload of each entry of a valid log file.
fn entries(mut content: &[u8]) -> Vec<Part> {
    let mut parts = Vec::new();
    while !content.is_empty() {
        parts.push((RAW, content.copy_to_bytes(size_of::<[u64; 2]>()).to_vec()));
        let length = content.get_u32_le() as usize;
        parts.push((RECORD, content.copy_to_bytes(length).to_vec()));
    }
    parts
}
