//! Fuzz target for snapshots: the block file of `store`, and the rows of `wire` that become a [`State`].
//!
//! An accepted state must survive another snapshot with the same digest. The input is a whole file if its
//! first part is a [`FILE`], and otherwise the rows of one block. The target computes the checksums of the
//! file and the digest of the state.

#![cfg_attr(feature = "libfuzzer", no_main)]

use crc32c::{crc32c, crc32c_append};
use domain::{Digest, Image, State};
use fuzz::parts;
use store::{Error, FaultyDisk, LogId, Snapshots};
use wire::{DecodeError, StateDecoder};

/// Kind of a file whose checksums are corrected.
const FILE: u8 = b'f';

/// Kind of a file that is read as it is.
const DAMAGED_FILE: u8 = b'g';

const ID: LogId = LogId { term: 2, index: 9 };
const PATH: &str = "snap/2-9.snap";

/// Sizes in the format of `store/src/block_file.rs`.
const HEAD_BYTES: usize = 32;
const BLOCK_HEAD_BYTES: usize = 12;
const TRAILER_BYTES: usize = 40;

fuzz::target!(seeds, run);

#[cfg(feature = "libfuzzer")]
libfuzzer_sys::fuzz_mutator!(|data: &mut [u8], size: usize, size_max: usize, seed: u32| {
    fuzz::mutator::mutate(data, size, size_max, seed)
});

/// Returns whether the input is a state.
fn run(input: &[u8]) -> bool {
    let parts = parts::split(input);
    let mut bytes = parts::assemble(&parts);
    let decoded = match parts.first() {
        Some(&(kind @ (FILE | DAMAGED_FILE), _)) => {
            if kind == FILE {
                correct_checksums(&mut bytes);
            }
            match read_blocks(&bytes) {
                Ok(blocks) => decode(blocks),
                Err(Error::Corrupt { .. } | Error::Foreign { .. }) => return false,
                Err(error) => panic!("damage must be reported with the file: {error}"),
            }
        }
        _ => decode([bytes]),
    };
    let Ok((image, recorded)) = decoded else { return false };
    let state = State::from_image(image.clone(), recorded)
        .or_else(|wrong| State::from_image(image, wrong.computed))
        .expect("an image has one digest");

    let (image, digest) = (state.image(), state.digest());
    let (again, recorded) = decode(wire::encode_state(&image, digest)).expect("a state's snapshot is valid");
    assert_eq!(again, image);
    State::from_image(again, recorded).expect("a state's snapshot has its digest");
    true
}

fn read_blocks(file: &[u8]) -> Result<Vec<bytes::Bytes>, Error> {
    let disk = FaultyDisk::new(1);
    disk.overwrite(PATH, file);
    Snapshots::open(disk.mount())?.latest()?.expect("the file is there").blocks().collect()
}

fn decode(blocks: impl IntoIterator<Item: AsRef<[u8]>>) -> Result<(Image, Digest), DecodeError> {
    let mut decoder = StateDecoder::new();
    blocks.into_iter().try_for_each(|block| decoder.push(block.as_ref()))?;
    decoder.finish()
}

/// Corrects the checksums as far as the lengths in the file lead to them. Lengths and counts stay as they
/// are.
fn correct_checksums(file: &mut [u8]) -> Option<()> {
    let u32_at =
        |bytes: &[u8], at: usize| u32::from_le_bytes([0, 1, 2, 3].map(|byte| bytes[at + byte])) as usize;
    let (head, rest) = file.split_first_chunk_mut::<HEAD_BYTES>()?;
    let crc = crc32c(&head[..28]);
    head[28..].copy_from_slice(&crc.to_le_bytes());
    let (rest, trailer) = rest.split_last_chunk_mut::<TRAILER_BYTES>()?;
    let (mut blocks, meta) = rest.split_at_mut(rest.len().saturating_sub(u32_at(trailer, 0)));
    let mut chain = crc32c(head);
    while let Some(block_head) = blocks.split_off_mut(..BLOCK_HEAD_BYTES)
        && let Some(stored) = blocks.split_off_mut(..u32_at(block_head, 4))
    {
        chain = crc32c_append(crc32c_append(chain, &block_head[..8]), stored);
        block_head[8..].copy_from_slice(&chain.to_le_bytes());
    }
    trailer[20..24].copy_from_slice(&chain.to_le_bytes());
    trailer[24..28].copy_from_slice(&crc32c(meta).to_le_bytes());
    let crc = crc32c(&trailer[..28]);
    trailer[28..32].copy_from_slice(&crc.to_le_bytes());
    Some(())
}

fn seeds() -> Vec<Vec<u8>> {
    let rows = |(image, digest): &(Image, Digest)| -> Vec<_> {
        wire::encode_state(image, *digest).flat_map(|block| parts::rows(&block)).collect()
    };
    let mut seeds: Vec<_> = generated::images(200).iter().map(|image| parts::join(&rows(image))).collect();

    let empty = State::default();
    let mut writer =
        Snapshots::open(FaultyDisk::new(1).mount()).and_then(|it| it.create(ID)).expect("a new disk");
    for block in wire::encode_state(&empty.image(), empty.digest()).chain([bytes::Bytes::new()]) {
        writer.write_block(&block).expect("the disk has space");
    }
    let file = writer.finish(b"meta").and_then(|file| file.raw(0, usize::MAX)).expect("the disk has space");
    seeds.extend([FILE, DAMAGED_FILE].map(|kind| parts::join(&[(kind, &file)])));
    seeds
}
