//! Sealed history files, the immutable files of closed orders and audit records: restored from a backup, sent
//! to peers, or fetched from them after a snapshot has skipped them.
//!
//! `archive::writer` writes the files that the log seals here. A node that installs a snapshot lacks the
//! files in between. It fetches them from its peers in the background, however long that takes, and accepts
//! only records whose hash chain matches its own state. The state lists only the latest files. Older ones are
//! fetched from the newest down, each verified by the file after it.
//!
//! A background task fetches missing files. A fetch that fails is repeated after 1 to 60 s.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use domain::{HistoryEvent, HistoryRecord, NodeId, SealedHistory, State};
use futures_util::{Stream, stream};
use store::{Disk, History, HistoryIndex, SealedFile};
use tokio::sync::Notify;
use tokio::time::error::Elapsed;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status, Streaming};
use wire::peer;

use crate::archive::{Archive, file};
use crate::limits::{
    HISTORY_PAUSE_MAX, HISTORY_PAUSE_MIN, HISTORY_PAUSE_WHEN_LOST, HISTORY_PIECE_BYTES, HISTORY_PIECE_TIMEOUT,
};
use crate::peer::ConnectionPurpose;
use crate::shared::Shared;

/// The sealed history files of this node.
pub(crate) struct HistoryFiles {
    shared: Arc<Shared>,
    files: History,
    archive: Arc<Archive>,
    /// Signals that the state may name files that are not here, or that one is damaged.
    recheck: Arc<Notify>,
}

/// A history file that this node lacks.
#[derive(Clone, Copy)]
struct Missing {
    number: u64,
    /// Its description, if the state lists it.
    listed: Option<SealedFile>,
    /// Hash chain of the file before it, if that is known.
    previous: Option<u128>,
}

impl HistoryFiles {
    pub(crate) fn open(
        shared: Arc<Shared>,
        disk: Arc<dyn Disk>,
        index: Option<Box<dyn HistoryIndex>>,
    ) -> Result<Arc<Self>, store::Error> {
        let files = History::open(disk)?;
        let recheck = Arc::new(Notify::new());
        let archive = Archive::new(shared.clone(), files.clone(), index, recheck.clone());
        Ok(Arc::new(Self { shared, files, archive, recheck }))
    }

    /// Returns the archive of the closed orders in these files.
    pub(crate) fn archive(&self) -> &Arc<Archive> {
        &self.archive
    }

    /// Makes files durable that a state has sealed which is not installed yet. They are not queued, because
    /// that state may never be installed.
    pub(crate) async fn write(&self, sealed: Vec<(SealedHistory, Vec<HistoryRecord>)>) -> io::Result<()> {
        let archive = self.archive.clone();
        let write = move || sealed.iter().try_for_each(|(file, records)| archive.write_file(file, records));
        let written = self.shared.environment.blocking("write history", write).await;
        written.ok_or_else(|| io::Error::other("the process is stopping"))?.map_err(io::Error::other)
    }

    /// Stores a file from a backup. `previous` is the hash chain of the file before it.
    pub(crate) async fn import(&self, previous: u128, bytes: Bytes) -> Result<(), store::Error> {
        let files = self.files.clone();
        let import = move || {
            let (sealed, records) = History::decode("the history file from the backup", &bytes)?;
            if chain(previous, &records) != Some(sealed.chain) {
                let why = "its records do not match its hash chain".to_owned();
                return Err(store::Error::Foreign { file: format!("history file {}", sealed.number), why });
            }
            files.seal(sealed.number, sealed.chain, &records).map(drop)
        };
        let imported = self.shared.environment.blocking("import history", import).await;
        imported.unwrap_or(Err(store::Error::Stopped))
    }

    /// Returns how many files up to the last of `latest` are not here.
    pub(crate) async fn count_missing(&self, latest: &[SealedHistory]) -> Result<u64, store::Error> {
        Ok(self.missing(latest).await?.len() as u64)
    }

    /// Returns the subjects of all audit records of one action, for a state that is not installed yet. Reads
    /// every file.
    pub(crate) async fn audit_subjects(
        &self,
        state: &State,
        action: &'static str,
    ) -> Result<BTreeSet<String>, store::Error> {
        let subject = move |record: &HistoryRecord| match &record.event {
            HistoryEvent::Audit(audit) if audit.action == action => Some(audit.subject.clone()),
            HistoryEvent::Audit(_) | HistoryEvent::Order(_) | HistoryEvent::Journal(_) => None,
        };

        // The newest records are not sealed yet, and are a part of the state.
        let mut subjects = BTreeSet::from_iter(state.history().tail().iter().filter_map(subject));

        let files = self.files.clone();
        let count = state.history().sealed_count();
        let search = move || {
            for number in 1..=count {
                let records = wire::decode_history_file(&files.read(&files.describe(number)?)?);
                let records = records.map_err(|error| store::Error::Unfit { why: error.to_string() })?;
                subjects.extend(records.iter().filter_map(subject));
            }
            Ok(subjects)
        };
        let searched = self.shared.environment.blocking("search history", search).await;
        searched.unwrap_or(Err(store::Error::Stopped))
    }

    /// Starts a new check for missing files. Must be called when a snapshot has replaced the state.
    pub(crate) fn look_again(&self) {
        self.recheck.notify_one();
        self.archive.look_again();
    }

    /// Fetches missing files until none is missing, and again after each snapshot. Runs for the life of the
    /// process.
    pub(crate) async fn keep_complete(self: Arc<Self>) {
        let mut pause = HISTORY_PAUSE_MIN;
        loop {
            let latest = self.shared.state.read().history().sealed().to_vec();
            let missing = match self.missing(&latest).await {
                Ok(missing) => missing,
                Err(error) => {
                    tracing::error!(%error, "cannot list the history files");
                    sleep(HISTORY_PAUSE_MAX).await;
                    continue;
                }
            };

            let missing_before = missing.len();
            self.shared.metrics.history_files_missing.set(missing_before as u64);
            if missing_before == 0 {
                self.shared.metrics.history_files_lost.set(0);
                self.recheck.notified().await;
                pause = HISTORY_PAUSE_MIN;
                continue;
            }

            let missing_after = self.fetch(missing).await.len();
            let fetched = missing_before - missing_after;
            if missing_after > 0 {
                tracing::warn!(missing = missing_after, fetched, "history files are missing here");
            }

            // A peer can be starting, so a few attempts must fail before that is a problem.
            let is_lost = fetched == 0 && pause >= HISTORY_PAUSE_WHEN_LOST;
            self.shared.metrics.history_files_lost.set(if is_lost { missing_after as u64 } else { 0 });

            // Exponential backoff while no peer has any of them. The pause after a success only delays the
            // next check.
            pause = if fetched > 0 { HISTORY_PAUSE_MIN } else { doubled(pause) };
            sleep(pause).await;
        }
    }

    /// Returns the missing files in the order in which they can be verified. `latest` are the files that the
    /// state lists.
    async fn missing(&self, latest: &[SealedHistory]) -> Result<Vec<Missing>, store::Error> {
        let files = self.files.clone();
        let latest: Vec<SealedFile> = latest.iter().map(file).collect();
        let archive = self.archive.clone();
        let list = move || {
            // A queued file is not missing.
            archive.write_sealed()?;
            list_missing(&files, &latest)
        };

        // In a process that ends, nothing needs to be fetched.
        self.shared.environment.blocking("look for history", list).await.unwrap_or(Ok(Vec::new()))
    }

    /// Asks one peer after the other for the missing files, and returns those that no peer had.
    async fn fetch(&self, mut missing: Vec<Missing>) -> Vec<Missing> {
        for (node, address) in self.peers() {
            if missing.is_empty() {
                break;
            }
            missing = self.fetch_from(node, &address, missing).await;
        }
        missing
    }

    /// Returns the other members, the leader first.
    fn peers(&self) -> Vec<(u64, String)> {
        let leader = self.shared.leadership.borrow().leader.map(|node| node.0);
        let membership = self.shared.membership.read();
        let others = membership.membership().nodes().filter(|(node, _)| **node != self.shared.node.0);
        let mut peers: Vec<_> = others.map(|(node, contact)| (*node, contact.peer.clone())).collect();

        // `false` sorts before `true`.
        peers.sort_by_key(|(node, _)| Some(*node) != leader);
        peers
    }

    /// Fetches the missing files from one peer, and returns those that are still missing.
    async fn fetch_from(&self, node: u64, address: &str, missing: Vec<Missing>) -> Vec<Missing> {
        let mut left = Vec::new();
        let mut missing = missing.into_iter();
        for wanted in missing.by_ref() {
            let Err(status) = self.fetch_file(node, address, &wanted).await else {
                self.shared.metrics.history_files_fetched.add(1);
                self.archive.look_again();
                continue;
            };

            tracing::debug!(node, number = wanted.number, %status, "cannot fetch a history file");
            left.push(wanted);

            // A peer that lacks one file, or has it damaged, may still have the others. After any other error
            // the remaining files are left to the next peer.
            if !matches!(status.code(), Code::NotFound | Code::DataLoss) {
                break;
            }
        }
        left.extend(missing);
        left
    }

    /// Fetches the rest of one file, from where an earlier attempt stopped.
    async fn fetch_file(&self, node: u64, address: &str, wanted: &Missing) -> Result<(), Status> {
        let disk_error = |error: store::Error| Status::internal(error.to_string());

        // The expected hash chain must not rest on the peer's word. It comes from the state, or is verified
        // with the next file.
        let file = match wanted.listed {
            Some(file) => file,
            None => {
                let unverified = self.fetch_head(node, address, wanted.number).await?;
                self.verified_by_next(unverified).await?
            }
        };

        // This value needs no check: starting from a wrong one, the records do not give the expected chain.
        let previous = match wanted.previous {
            Some(previous) => previous,
            None => self.fetch_head(node, address, wanted.number - 1).await?.chain,
        };

        let mut import = self.files.import(file).map_err(disk_error)?;
        let mut pieces = self.request(node, address, file.number, import.offset()).await?;
        while let Some(piece) =
            timeout(HISTORY_PIECE_TIMEOUT, pieces.message()).await.map_err(timed_out)??
        {
            import.write(&piece.bytes).map_err(disk_error)?;
        }

        // The file is accepted only if its records give the expected chain.
        let finish = move || import.finish(|records| chain(previous, records) == Some(file.chain));
        let finished = self.shared.environment.blocking("check history", finish).await;
        // The work has no result only if the process is ending.
        finished.unwrap_or(Ok(())).map_err(|error| Status::data_loss(error.to_string()))
    }

    /// Returns the description in the head of a peer's file. It is not verified.
    async fn fetch_head(&self, node: u64, address: &str, number: u64) -> Result<SealedFile, Status> {
        let mut pieces = self.request(node, address, number, 0).await?;
        let first = timeout(HISTORY_PIECE_TIMEOUT, pieces.message()).await.map_err(timed_out)??;

        match first.and_then(|piece| SealedFile::of_head(&piece.bytes)) {
            Some(head) if head.number == number => Ok(head),
            _ => Err(Status::data_loss(format!("the head of history file {number} is damaged"))),
        }
    }

    /// Returns the description of a file if the next file on this node continues its hash chain.
    async fn verified_by_next(&self, file: SealedFile) -> Result<SealedFile, Status> {
        let files = self.files.clone();
        let number = file.number + 1;
        let listed = self.shared.state.read().history().sealed_file(number).map(crate::archive::file);

        // The next file can be trusted: this node has written it, or has verified it when it was fetched.
        let check = move || {
            let next = match listed {
                Some(next) => next,
                None => files.describe(number)?,
            };
            let records = files.read(&next)?;
            Ok::<_, store::Error>(chain(file.chain, &records) == Some(next.chain))
        };

        match self.shared.environment.blocking("check history", check).await {
            Some(Ok(true)) => Ok(file),
            Some(Err(error)) => Err(Status::not_found(error.to_string())),
            _ => Err(Status::data_loss(format!("history file {number} does not continue its hash chain"))),
        }
    }

    /// Opens the stream of a peer's file, beginning at the byte `offset`.
    async fn request(
        &self,
        node: u64,
        address: &str,
        number: u64,
        offset: u64,
    ) -> Result<Streaming<peer::FetchHistoryResponse>, Status> {
        let client = self.shared.channels.client(NodeId(node), address, ConnectionPurpose::Snapshots);
        let mut client = client.map_err(|error| Status::unavailable(error.to_string()))?;

        let request = peer::FetchHistoryRequest { route: Some(self.shared.route(node)), number, offset };
        let opened =
            timeout(HISTORY_PIECE_TIMEOUT, client.fetch_history(request)).await.map_err(timed_out)?;
        Ok(opened?.into_inner())
    }

    /// Streams a file to a peer, beginning at an offset.
    pub(crate) fn pieces(
        self: Arc<Self>,
        number: u64,
        offset: u64,
    ) -> impl Stream<Item = Result<peer::FetchHistoryResponse, Status>> + Send + 'static {
        stream::try_unfold((self, offset), move |(sealed, offset)| async move {
            let files = sealed.files.clone();
            let archive = sealed.archive.clone();
            let read = move || {
                archive.write_sealed()?;
                files.raw(number, offset, HISTORY_PIECE_BYTES)
            };
            let result = sealed.shared.environment.blocking("read history", read).await;

            let result = result.ok_or_else(|| Status::unavailable("the process is stopping"))?;
            let piece = result.map_err(|error| Status::internal(error.to_string()))?;
            let bytes = piece
                .ok_or_else(|| Status::not_found(format!("history file {number} is missing on this node")))?;

            // An empty piece is the end of the file, and ends the stream.
            let next_offset = offset + bytes.len() as u64;
            Ok((!bytes.is_empty()).then_some((peer::FetchHistoryResponse { bytes }, (sealed, next_offset))))
        })
    }
}

/// Lists the missing files: first those of `latest`, which the state lists, then the older ones.
fn list_missing(files: &History, latest: &[SealedFile]) -> Result<Vec<Missing>, store::Error> {
    let oldest_listed = latest.first().map_or(0, |oldest| oldest.number);
    let older_numbers = files.absent(oldest_listed)?;
    let listed_numbers = files.missing(latest)?.into_iter().map(|file| file.number);

    // The older ones go from the newest down, because each is verified with the file after it.
    let listed = |number: u64| latest.iter().find(|file| file.number == number).copied();
    let mut missing = Vec::new();
    for number in listed_numbers.chain(older_numbers.into_iter().rev()) {
        // The hash chain begins with 0.
        let previous = if number == 1 { Some(0) } else { listed(number - 1).map(|file| file.chain) };
        missing.push(Missing { number, listed: listed(number), previous });
    }
    Ok(missing)
}

/// Computes the hash chain after these records; `None` if one of them cannot be read.
fn chain(previous: u128, records: &[Bytes]) -> Option<u128> {
    Some(domain::history::chain(previous, &wire::decode_history_file(records).ok()?))
}

fn timed_out(_: Elapsed) -> Status {
    Status::deadline_exceeded(format!("no data within {HISTORY_PIECE_TIMEOUT:?}"))
}

fn doubled(pause: Duration) -> Duration {
    (2 * pause).min(HISTORY_PAUSE_MAX)
}
