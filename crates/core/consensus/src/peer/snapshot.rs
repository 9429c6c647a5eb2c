//! Receives a snapshot from the leader. A snapshot that is incomplete or damaged is refused.

use tonic::{Status, Streaming};
use wire::peer;

use super::convert;
use crate::shared::Shared;
use crate::types::{SnapshotMeta, stored_id};

/// Writes the blocks of a snapshot to a file of this node, and returns the verified snapshot.
///
/// tonic reports a canceled stream as a clean end, so only an end message with the right totals shows that
/// the snapshot is whole.
pub(super) async fn receive(
    shared: &Shared,
    snapshots: &store::Snapshots,
    meta: &SnapshotMeta,
    encoded_meta: Vec<u8>,
    mut chunks: Streaming<peer::SnapshotChunk>,
) -> Result<store::Snapshot, Status> {
    use peer::snapshot_chunk::Chunk;

    let id = stored_id(&meta.last_log_id.ok_or_else(|| convert::missing("log id of the snapshot"))?);
    let snapshots = snapshots.clone();
    let mut writer = run_blocking(shared, move || snapshots.create(id)).await?;

    // The totals of the blocks so far, in the form of the end message that they must equal.
    let mut sums = peer::SnapshotEnd::default();
    while let Some(chunk) = chunks.message().await? {
        match chunk.chunk {
            Some(Chunk::Block(block)) => {
                sums.blocks += 1;
                sums.bytes += block.len() as u64;
                sums.checksum = crc32c::crc32c_append(sums.checksum, &block);

                // The writer moves to the other thread and comes back.
                writer = run_blocking(shared, move || writer.write_block(&block).map(|()| writer)).await?;
            }
            Some(Chunk::End(end)) if end == sums => {
                let finish = move || {
                    let snapshot = writer.finish(&encoded_meta)?;
                    snapshot.verify().map(|()| snapshot)
                };
                return run_blocking(shared, finish).await;
            }
            Some(Chunk::End(end)) => {
                return Err(Status::data_loss(format!(
                    "the snapshot arrived damaged: received {sums:?}, sent {end:?}"
                )));
            }
            Some(Chunk::Head(_)) | None => return Err(convert::missing("block")),
        }
    }
    Err(Status::cancelled("the snapshot ended before its end message"))
}

/// Runs disk work on another thread, so that it delays no vote and no heartbeat.
async fn run_blocking<T: Send + 'static>(
    shared: &Shared,
    work: impl FnOnce() -> Result<T, store::Error> + Send + 'static,
) -> Result<T, Status> {
    let done = shared.environment.blocking("receive snapshot", work).await;
    let done = done.ok_or_else(|| Status::unavailable("the node is stopping"))?;
    done.map_err(|error| Status::internal(error.to_string()))
}
