//! A version of a file as values of its lease: a head, which describes it, and one value for each block.
//! Without I/O.
//!
//! Each block has two *slots*, and the head says which of them belongs to the version. A changed block goes
//! into the other one. So an upload never touches the old version, and the new one appears with the write of
//! its head.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tenure_client::v1;
use xxhash_rust::xxh3::xxh3_128;

use crate::limits::{BLOCK_BYTES, FILES_BYTES_MAX};

/// Beginning of the keys of all heads. They sort after all blocks, so an export that reads a changed file
/// sees its newer head.
pub(crate) const HEADS: &str = "tenure:file:";

/// Completed contents of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Contents {
    pub(crate) bytes: Vec<u8>,
    pub(crate) is_database: bool,
    /// The permission bits of the file.
    pub(crate) mode: u32,
}

/// The *head* describes the cluster's version of a file. Its JSON is stored, so fields can only be added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    /// The *lineage*: a random name that all versions since the file's first upload share.
    pub(crate) lineage: String,
    /// Fencing token of the grant that has saved it.
    pub(crate) token: u64,
    pub(crate) is_database: bool,
    pub(crate) mode: u32,
    pub(crate) length: usize,
    pub(crate) checksum: String,
    /// The slot of each block, as one bit. Each hexadecimal digit holds four blocks, the first in its lowest
    /// bit.
    slots: String,
}

/// The writes and deletes that lead from one version to the next.
#[derive(Debug)]
pub(crate) struct Upload<'a> {
    pub(crate) head: Head,
    /// The changed blocks, each under its key.
    pub(crate) blocks: Vec<(String, &'a [u8])>,
    /// The keys of the blocks that only the old version needs.
    pub(crate) obsolete: BTreeSet<String>,
}

/// Returns the key of a file's head.
pub(crate) fn head_key(name: &str) -> String {
    format!("{HEADS}{name}")
}

/// Returns the beginning of the keys of a file's blocks. No name contains a slash.
pub(crate) fn blocks_prefix(name: &str) -> String {
    format!("tenure:block:{name}/")
}

/// Returns the key of one of the two slots of a block, such as `tenure:block:NAME/3.1`.
fn block_key(name: &str, index: usize, slot: bool) -> String {
    format!("{}{index}.{}", blocks_prefix(name), u8::from(slot))
}

/// Gives an imported head the token of this grant, so that its version counts as newer than the files on all
/// machines. Leaves any other entry as it is.
pub fn adopt(entry: &mut v1::StateEntry, token: u64) {
    if entry.key.starts_with(HEADS)
        && let Ok(Some(head)) = Head::parse(entry.value())
    {
        let adopted = serde_json::to_vec(&Head { token, ..head }).expect("a head has only numbers and texts");
        entry.value = Some(adopted.into());
    }
}

pub(crate) fn checksum(bytes: &[u8]) -> String {
    format!("{:032x}", xxh3_128(bytes))
}

impl Head {
    /// Parses the value of a head; `None` while the file's first upload is under way. Fails with the reason
    /// if it is damaged.
    pub(crate) fn parse(value: &[u8]) -> Result<Option<Self>, String> {
        let head: Option<Self> =
            serde_json::from_slice(value).map_err(|error| format!("its head: {error}"))?;
        match head {
            Some(head) if head.length > FILES_BYTES_MAX => {
                Err(format!("its head names {} bytes", head.length))
            }
            head => Ok(head),
        }
    }

    /// Returns the keys of the version's blocks, in the order of the file.
    pub(crate) fn block_keys(&self, name: &str) -> impl Iterator<Item = String> {
        (0..self.block_count()).map(move |index| block_key(name, index, self.slot(index)))
    }

    /// Joins the version from the stored blocks, and verifies it.
    pub(crate) fn join(&self, name: &str, blocks: &BTreeMap<&str, &[u8]>) -> Result<Contents, String> {
        let mut bytes = Vec::with_capacity(self.length);
        for key in self.block_keys(name) {
            bytes.extend_from_slice(blocks.get(key.as_str()).ok_or_else(|| format!("{key} is missing"))?);
        }

        if checksum(&bytes) != self.checksum {
            return Err("its checksum differs".into());
        }
        Ok(Contents { bytes, is_database: self.is_database, mode: self.mode })
    }

    fn block_count(&self) -> usize {
        self.length.div_ceil(BLOCK_BYTES)
    }

    /// Returns the slot that holds the block at `index`: false for slot 0, true for slot 1.
    fn slot(&self, index: usize) -> bool {
        let digit = self.slots.as_bytes().get(index / 4).and_then(|digit| char::from(*digit).to_digit(16));
        digit.is_some_and(|digit| digit >> (index % 4) & 1 == 1)
    }
}

impl<'a> Upload<'a> {
    /// Plans the upload of new contents. `old` is the stored head with its bytes, which are empty if that
    /// version is damaged.
    pub(crate) fn plan(
        name: &str,
        old: Option<(&Head, &[u8])>,
        new: &'a Contents,
        (lineage, token): (&str, u64),
    ) -> Self {
        let (old_head, old_bytes) = old.unzip();
        let old_count = old_head.map_or(0, Head::block_count);
        let old_slot = |index| old_head.filter(|_| index < old_count).map(|head| head.slot(index));
        let mut old_blocks = old_bytes.unwrap_or_default().chunks(BLOCK_BYTES);

        let mut slots = Vec::new();
        let mut blocks = Vec::new();
        let mut obsolete = BTreeSet::new();
        for (index, block) in new.bytes.chunks(BLOCK_BYTES).enumerate() {
            let is_changed = old_blocks.next() != Some(block);

            // A changed block takes the other slot, and an unchanged one keeps its own. A new block begins in
            // slot 0.
            let slot = match old_slot(index) {
                Some(old) if is_changed => !old,
                Some(old) => old,
                None => false,
            };
            slots.push(slot);

            if is_changed {
                blocks.push((block_key(name, index, slot), block));
                obsolete.extend(old_slot(index).map(|slot| block_key(name, index, slot)));
            }
        }

        // The file has become shorter.
        for index in slots.len()..old_count {
            obsolete.extend(old_slot(index).map(|slot| block_key(name, index, slot)));
        }

        let head = Head {
            lineage: lineage.to_owned(),
            token,
            is_database: new.is_database,
            mode: new.mode,
            length: new.bytes.len(),
            checksum: checksum(&new.bytes),
            slots: slots.chunks(4).map(digit_of).collect(),
        };
        Self { head, blocks, obsolete }
    }
}

/// Packs the slots of up to four blocks into one hexadecimal digit, the first in its lowest bit.
fn digit_of(slots: &[bool]) -> char {
    let number = slots.iter().rev().fold(0, |number, slot| number << 1 | u32::from(*slot));
    char::from_digit(number, 16).expect("four bits are one digit")
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    /// Returns the bytes of a version, as a download would join them from the stored values.
    fn joined(head: &Head, values: &BTreeMap<String, Vec<u8>>) -> Result<Vec<u8>, String> {
        let blocks = values.iter().map(|(key, block)| (key.as_str(), block.as_slice())).collect();
        head.join("file", &blocks).map(|contents| contents.bytes)
    }

    /// Uploads are interrupted at any block, and later ones meet what those have left.
    #[test]
    fn interrupted_upload_leaves_old_version_whole() {
        let mut random = StdRng::seed_from_u64(1);
        let mut values = BTreeMap::new();
        let mut stored: Option<(Head, Vec<u8>)> = None;
        let mut contents = Contents { bytes: Vec::new(), is_database: false, mode: 0o600 };

        for _ in 0..300 {
            // The bot changes the file's length and a few of its bytes.
            if random.random_ratio(1, 3) {
                contents.bytes.resize(random.random_range(0..10 * BLOCK_BYTES), 7);
            }
            for _ in 0..random.random_range(0..4).min(contents.bytes.len()) {
                let at = random.random_range(0..contents.bytes.len());
                contents.bytes[at] = random.random();
            }

            // An interrupted upload stores only some of its blocks, and no head.
            let old = stored.as_ref().map(|(head, bytes)| (head, bytes.as_slice()));
            let Upload { head, mut blocks, obsolete } = Upload::plan("file", old, &contents, ("lineage", 1));
            let is_interrupted = random.random_ratio(1, 3);
            if is_interrupted {
                blocks.truncate(random.random_range(0..=blocks.len()));
            }
            values.extend(blocks.into_iter().map(|(key, block)| (key, block.to_vec())));

            // The old version must be whole in either case, and the new one after a complete upload.
            if let Some((head, bytes)) = &stored {
                assert_eq!(joined(head, &values).as_ref(), Ok(bytes));
            }
            if !is_interrupted {
                values.retain(|key, _| !obsolete.contains(key));
                assert_eq!(joined(&head, &values).as_ref(), Ok(&contents.bytes));
                stored = Some((head, contents.bytes.clone()));
            }
        }
    }

    /// One byte changes in the fourth block of a file of the maximum size. The block moves to its other slot,
    /// and the head stays small.
    #[test]
    fn changed_byte_uploads_one_block() {
        let mut contents = Contents { bytes: vec![0; FILES_BYTES_MAX], is_database: false, mode: 0o600 };
        let old_bytes = contents.bytes.clone();
        let old_head = Upload::plan("file", None, &contents, ("lineage", 1)).head;

        contents.bytes[3 * BLOCK_BYTES] = 1;
        let upload = Upload::plan("file", Some((&old_head, &old_bytes)), &contents, ("lineage", 1));
        assert_eq!(Vec::from_iter(upload.blocks.iter().map(|(key, _)| key)), ["tenure:block:file/3.1"]);
        assert_eq!(Vec::from_iter(&upload.obsolete), ["tenure:block:file/3.0"]);
        assert!(serde_json::to_vec(&upload.head).unwrap().len() < 2 * BLOCK_BYTES);
    }

    #[test]
    fn altered_block_is_found() {
        let contents = Contents { bytes: b"trades".to_vec(), is_database: false, mode: 0o600 };
        let head = Upload::plan("file", None, &contents, ("lineage", 1)).head;

        let altered = BTreeMap::from([("tenure:block:file/0.0".to_owned(), b"tradez".to_vec())]);
        assert_eq!(joined(&head, &altered), Err("its checksum differs".into()));
        assert_eq!(joined(&head, &BTreeMap::new()), Err("tenure:block:file/0.0 is missing".into()));
    }
}
