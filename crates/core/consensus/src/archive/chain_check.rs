//! Check of the history files of this node against the hash chain in the replicated state.
//!
//! Each hash covers all records before it, and all nodes agree on it, so a record that was changed or removed
//! on one disk is found. A file that cannot be read is an error.

use std::sync::Arc;

use store::SealedFile;

use super::{Archive, ArchiveError, file};

/// Result of the check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChainCheck {
    pub files: u64,
    pub records: u64,
    /// Number of the first file whose records differ from the chain.
    pub broken: Option<u64>,
}

impl Archive {
    /// Reads all sealed files and compares them with the chain. Takes long if there are many.
    pub async fn check_chain(self: &Arc<Self>) -> Result<ChainCheck, ArchiveError> {
        let last = self.shared.state.read().history().sealed().last().map(file);
        let Some(last) = last else { return Ok(ChainCheck::default()) };

        let archive = self.clone();
        let check = move || archive.check_files(&last);
        let checked = self.shared.environment.blocking("check history", check).await;
        checked
            .unwrap_or(Err(store::Error::Stopped))
            .map_err(|error| ArchiveError::Unreadable(error.to_string()))
    }

    /// Computes the chain from the first file to `last`, and stops at the first file that differs. `last` is
    /// from the state, so its chain also proves the older files, which only their own heads describe.
    fn check_files(&self, last: &SealedFile) -> Result<ChainCheck, store::Error> {
        self.write_sealed()?;

        let mut check = ChainCheck::default();
        let mut previous_chain = 0;
        for number in 1..=last.number {
            let sealed = if number == last.number { *last } else { self.describe_file(number)? };
            let records = self.read_records(&sealed)?;
            if domain::history::chain(previous_chain, &records) != sealed.chain {
                return Ok(ChainCheck { broken: Some(sealed.number), ..check });
            }

            previous_chain = sealed.chain;
            check.files += 1;
            check.records += records.len() as u64;
        }
        Ok(check)
    }
}
