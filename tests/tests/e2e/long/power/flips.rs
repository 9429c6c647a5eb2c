//! One flipped bit in a file of each kind, while its node is down. The node must recover all data, or refuse
//! to start and name the file. The state store is a cache, and is rebuilt at the second start at the latest.

use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Map, Value, json};
use tests::rng::Rng;
use tests::{resp, wait};

use super::cluster::{NODES, PoweredCluster};
use super::cuts::names;
use crate::parallel::cluster::status::digests_agree;

/// Time from the start to a refusal or an answer.
const DECIDES_WITHIN: Duration = Duration::from_secs(20);

/// Kind of a node's file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Log,
    Snapshot,
    History,
    Identity,
    State,
}

const KINDS: [Kind; 5] = [Kind::Log, Kind::Snapshot, Kind::History, Kind::Identity, Kind::State];

/// Bit that was flipped.
struct Flip {
    file: PathBuf,
    offset: u64,
    was: u8,
    is: u8,
}

/// Flips one bit in a file of each kind and returns the results.
pub(super) async fn flip(cluster: &mut PoweredCluster, rng: &mut Rng) -> Result<Value> {
    let mut figures = Map::new();
    for kind in KINDS {
        let node = 1 + rng.below(NODES.len() as u64);
        cluster.ready().await?;
        cluster.stop(node).await?;
        let flip = Flip::make(kind, &cluster.data(node), rng).with_context(|| format!("{kind:?}"))?;
        let name = flip.file.strip_prefix(cluster.data(node))?.display().to_string();
        let what =
            format!("{name} of node {node}, byte {}: {:#04x} for {:#04x}", flip.offset, flip.is, flip.was);
        let outcome = start_damaged(cluster, node, kind, &flip).await.with_context(|| what.clone())?;
        eprintln!("{what}: {outcome}");

        flip.put_back()?;
        if outcome == "refused" {
            cluster.start(&[node]).await?;
        }
        cluster.ready().await?;
        figures.insert(format!("{kind:?}").to_lowercase(), json!({ "file": name, "became": outcome }));
    }
    Ok(figures.into())
}

/// Starts a node whose file has a flipped bit. Returns the outcome: the node has its whole state, at once or
/// at the second start, or it has refused to start and named the file.
async fn start_damaged(
    cluster: &mut PoweredCluster,
    node: u64,
    kind: Kind,
    flip: &Flip,
) -> Result<&'static str> {
    let log_bytes_before = cluster.log(node)?.len();
    cluster.launch(node)?;
    if runs(cluster, node).await? {
        // Each byte of these files is under a checksum that is verified at the start.
        ensure!(!matches!(kind, Kind::Log | Kind::Identity), "the node did not detect the damage");
        ensure_same_state(cluster).await?;
        return Ok("whole");
    }

    cluster.stop(node).await?;
    if kind == Kind::State {
        cluster.start(&[node]).await.context("the second start")?;
        ensure_same_state(cluster).await?;
        return Ok("whole at the second start");
    }

    let log = cluster.log(node)?;
    let new_lines = &log[log_bytes_before..];
    ensure!(
        new_lines.contains(&flip.file.display().to_string()),
        "the node refused without naming the file: {new_lines}"
    );
    Ok("refused")
}

/// Whether the node answers; otherwise it has ended.
async fn runs(cluster: &mut PoweredCluster, node: u64) -> Result<bool> {
    let deadline = tokio::time::Instant::now() + DECIDES_WITHIN;
    while tokio::time::Instant::now() < deadline {
        if cluster.has_ended(node)? {
            return Ok(false);
        }
        if cluster.status(node).await.is_ok() {
            return Ok(true);
        }
    }
    bail!("neither an answer nor an end within {DECIDES_WITHIN:?}")
}

/// Checks that the node has the same state as the others, at a log position after its return.
async fn ensure_same_state(cluster: &PoweredCluster) -> Result<()> {
    let applied =
        cluster.ready().await?.nodes.iter().filter_map(|node| node.applied).max().context("a node")?;
    wait::until(Duration::from_secs(60), "a common digest after its return", || async {
        // Checkpoints follow only some time after a write.
        resp::ask(cluster.redis_port(1), &["INCR", "flips"]).await?;
        let agreed = digests_agree(&cluster.cli()).await?;
        Ok((agreed > applied).then_some(()))
    })
    .await
}

impl Flip {
    /// Flips a bit in a byte that is not zero, because most of a log is room for later entries.
    fn make(kind: Kind, data: &Path, rng: &mut Rng) -> Result<Self> {
        let file = match kind {
            // The last segment may be empty.
            Kind::Log => in_order(data, "wal")?.into_iter().rev().nth(1),
            Kind::Snapshot => in_order(data, "snap")?.pop(),
            Kind::History => in_order(data, "history")?.pop(),
            Kind::Identity => Some(data.join("IDENTITY")),
            Kind::State => Some(data.join("sled/db")),
        };
        let file = file.context("no such file")?;

        let bytes = std::fs::read(&file).with_context(|| file.display().to_string())?;
        let written: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at] != 0).collect();
        ensure!(!written.is_empty(), "{} is empty", file.display());
        let at = written[usize::try_from(rng.below(written.len() as u64))?];
        let (was, is) = (bytes[at], bytes[at] ^ (1 << rng.below(8)));
        let flip = Self { file, offset: at as u64, was, is };
        flip.write(flip.is)?;
        Ok(flip)
    }

    /// Flips the bit back, unless the node has written a new file.
    fn put_back(&self) -> Result<()> {
        let Ok(bytes) = std::fs::read(&self.file) else { return Ok(()) };
        if bytes.get(usize::try_from(self.offset)?) == Some(&self.is) {
            self.write(self.was)?;
        }
        Ok(())
    }

    fn write(&self, byte: u8) -> Result<()> {
        let file = std::fs::File::options().write(true).open(&self.file)?;
        file.write_all_at(&[byte], self.offset)?;
        Ok(file.sync_all()?)
    }
}

/// Returns the files of a directory, in the order of the numbers in their names.
fn in_order(data: &Path, directory: &str) -> Result<Vec<PathBuf>> {
    let directory = data.join(directory);
    let mut names = names(&directory)?;
    names.sort_by_cached_key(|name| {
        let numbers = name.split(|letter: char| !letter.is_ascii_digit());
        numbers.filter_map(|number| number.parse().ok()).collect::<Vec<u128>>()
    });
    Ok(names.into_iter().map(|name| directory.join(name)).collect())
}
