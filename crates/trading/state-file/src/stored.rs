//! One file in the cluster: downloads its version, and uploads the next.
//!
//! A version is stored in the state of the lease: one value for each block of the file, and a head, which
//! names the blocks that belong to it.
//!
//! Every write also sets the head, on the condition that its revision is the known one. So the writes form a
//! chain, and one whose outcome was unknown cannot land after a later one.

use std::collections::{BTreeMap, BTreeSet};

use tenure_client::{Client, request_id, v1};
use tokio::time::Instant;

use crate::Error;
use crate::limits::{BLOCKS_PER_WRITE, DELETES_PER_WRITE, WRITE_TIMEOUT};
use crate::version::{Contents, Head, Upload, blocks_prefix, head_key};

/// The grant under which files are written.
pub(crate) struct Grant {
    pub(crate) client: Client,
    pub(crate) lease: String,
    pub(crate) token: u64,
}

/// The cluster's values of one file, as they were read or written last. After a failed write they must be
/// read again.
pub(crate) struct Stored {
    name: String,
    /// Revision of the head's value; 0 if there is none.
    revision: u64,
    pub(crate) head: Option<Head>,
    /// `Err` with the reason if there is no version, or a damaged one.
    contents: Result<Contents, String>,
    /// Keys of stored blocks that the version does not need.
    strays: BTreeSet<String>,
}

impl Grant {
    /// Writes under the grant, and repeats that through a failover. Returns the revision of the written
    /// values.
    pub(crate) async fn write(&self, request: v1::WriteStateRequest) -> Result<u64, Error> {
        let request = &v1::WriteStateRequest {
            name: self.lease.clone(),
            token: self.token,
            request_id: request_id(),
            ..request
        };
        let call = |node| async move { Client::leases(node).write_state(request.clone()).await };

        let deadline = Instant::now() + WRITE_TIMEOUT;
        let reply = self.client.call_until(deadline, deadline, call).await?;
        Ok(reply.header.unwrap_or_default().serial)
    }
}

impl Stored {
    /// Reads the head and all blocks of a file. A missing version or damaged blocks are no error here, but in
    /// [`Self::contents`].
    pub(crate) async fn download(client: &Client, lease: &str, name: &str) -> Result<Self, Error> {
        let read = |prefix| {
            client.read_all_state(v1::ReadStateRequest {
                name: lease.into(),
                prefix,
                with_files: true,
                ..Default::default()
            })
        };

        let key = head_key(name);
        // A read takes a prefix, so it can also return the heads of files with longer names.
        let value = read(key.clone()).await?.values.into_iter().find(|value| value.key == key);
        let revision = value.as_ref().map_or(0, |value| value.revision);
        let head = match value {
            Some(value) => {
                Head::parse(&value.value).map_err(|why| Error::DamagedVersion { name: name.into(), why })?
            }
            None => None,
        };

        let values = read(blocks_prefix(name)).await?.values;
        let blocks: BTreeMap<&str, &[u8]> =
            values.iter().map(|block| (block.key.as_str(), &*block.value)).collect();
        let contents = head.as_ref().map_or(Err("it is missing".into()), |head| head.join(name, &blocks));

        // Blocks that the head does not name are left over from an interrupted upload.
        let mut strays: BTreeSet<String> = blocks.into_keys().map(str::to_owned).collect();
        for key in head.iter().flat_map(|head| head.block_keys(name)) {
            strays.remove(&key);
        }
        Ok(Self { name: name.into(), revision, head, contents, strays })
    }

    /// Returns the verified contents. Fails if the cluster has no version, or a damaged one.
    pub(crate) fn contents(&self) -> Result<&Contents, Error> {
        self.contents
            .as_ref()
            .map_err(|why| Error::DamagedVersion { name: self.name.clone(), why: why.clone() })
    }

    /// Makes these contents the file's version. The write that makes it appear also claims the orders.
    pub(crate) async fn upload(
        &mut self,
        grant: &Grant,
        (contents, lineage): (Contents, &str),
        claimed_order_ids: Vec<u64>,
    ) -> Result<(), Error> {
        // An interrupted upload can have left blocks, which may take the room that this one needs.
        self.delete_strays(grant).await?;

        let old_bytes = self.contents.as_ref().map_or(&[][..], |old| &old.bytes);
        let old = self.head.as_ref().map(|head| (head, old_bytes));
        let Upload { head, blocks, obsolete } =
            Upload::plan(&self.name, old, &contents, (lineage, grant.token));
        // The cluster has this version already. Claims would still need a write.
        if self.head.as_ref() == Some(&head) && claimed_order_ids.is_empty() {
            return Ok(());
        }

        // All batches but the last go with the old head, which does not name their blocks. So the old version
        // stays whole.
        let mut batches = blocks.chunks(BLOCKS_PER_WRITE).map(entries_of);
        let mut last_batch = batches.next_back().unwrap_or_default();
        for batch in batches {
            self.write(grant, batch, Vec::new()).await?;
        }

        // The last batch goes with the new head, and makes the version appear. Most changes are small, and
        // take only this write.
        self.head = Some(head);
        self.strays = obsolete;
        last_batch.extend(self.next_deletes());
        self.write(grant, last_batch, claimed_order_ids).await?;

        self.contents = Ok(contents);
        self.delete_strays(grant).await
    }

    /// Deletes the blocks that the version does not need.
    async fn delete_strays(&mut self, grant: &Grant) -> Result<(), Error> {
        while !self.strays.is_empty() {
            let deletes = self.next_deletes();
            self.write(grant, deletes, Vec::new()).await?;
        }
        Ok(())
    }

    /// Takes as many of those blocks as one write can delete, and returns the entries that delete them.
    fn next_deletes(&mut self) -> Vec<v1::StateEntry> {
        let keys = std::iter::from_fn(|| self.strays.pop_first()).take(DELETES_PER_WRITE);
        keys.map(|key| v1::StateEntry { key, value: None }).collect()
    }

    /// Writes entries together with the head. Fails if another write has changed the head since this one was
    /// read or written.
    async fn write(
        &mut self,
        grant: &Grant,
        mut entries: Vec<v1::StateEntry>,
        claimed_order_ids: Vec<u64>,
    ) -> Result<(), Error> {
        let key = head_key(&self.name);
        // During a file's first upload there is no head yet, and this writes `null`.
        let head = serde_json::to_vec(&self.head).expect("a head has only numbers and texts");
        entries.push(v1::StateEntry { key: key.clone(), value: Some(head.into()) });

        let guard = Some(v1::StateGuard { key, revision: self.revision });
        self.revision = grant
            .write(v1::WriteStateRequest { entries, guard, claimed_order_ids, ..Default::default() })
            .await?;
        Ok(())
    }
}

/// Returns the entries that store these blocks under their keys.
fn entries_of(blocks: &[(String, &[u8])]) -> Vec<v1::StateEntry> {
    blocks
        .iter()
        .map(|(key, block)| v1::StateEntry { key: key.clone(), value: Some(block.to_vec().into()) })
        .collect()
}
