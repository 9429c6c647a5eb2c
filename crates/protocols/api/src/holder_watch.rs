//! A watch of all leases with a prefix. It sends every change of holder, or ends with an error that says
//! what is missing.

use client_memory::Priority;
use consensus::Replica;
use domain::{HolderChange, Serial};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use wire::v1;

use crate::call::{local_header, read_state};
use crate::limits::{WATCH_BUFFER, WATCH_SILENCE_MAX};
use crate::progress::Progress;
use crate::refusal::{Reason, from_read};

type Message = Result<v1::WatchResponse, Status>;

struct Watcher {
    replica: Replica,
    prefix: String,
    /// The client has, or need not get, all changes up to this serial.
    after: Serial,
    progress: Progress,
    tx: mpsc::Sender<Message>,
}

pub(crate) async fn open(
    replica: &Replica,
    request: v1::WatchRequest,
) -> Result<ReceiverStream<Message>, Status> {
    let v1::WatchRequest { name, progress, prefix, after_serial } = request;
    let Some(prefix) = prefix.filter(|_| name.is_empty()) else {
        return Err(Reason::Invalid.status("prefix: a watch of every change needs it, and takes no name"));
    };

    let reading = replica.read().await.map_err(from_read)?;
    let (_, newest) = read_state(replica, &reading, |state, _| state.serial());
    let after = after_serial.map_or(newest, Serial);
    if after > newest {
        let why = format!("after_serial: {} is greater than the last sequence number {}", after.0, newest.0);
        return Err(Reason::Invalid.status(why));
    }

    let (tx, rx) = mpsc::channel(WATCH_BUFFER);
    let mut watcher =
        Watcher { replica: replica.clone(), prefix, after, progress: Progress::new(progress), tx };

    // The first message tells the client from where to resume.
    let first = watcher.next_message()?;
    tokio::spawn(Priority::Ordinary.schedule(async move {
        if let Err(end) = watcher.run(first).await {
            let _ = watcher.tx.send(Err(end)).await;
        }
    }));
    Ok(ReceiverStream::new(rx))
}

impl Watcher {
    /// Sends messages until the client has left, or the watch must end.
    async fn run(&mut self, first: v1::WatchResponse) -> Result<(), Status> {
        let mut applied = self.replica.watch();
        let mut round_due_at = Instant::now() + WATCH_SILENCE_MAX;
        self.send(first).await;
        loop {
            let message = self.next_message()?;
            if !message.changes.is_empty() || self.progress.is_due() {
                self.send(message).await;
            }

            tokio::select! {
                () = self.tx.closed() => return Ok(()),
                () = applied.changed() => {}
                () = self.progress.until_due() => {}
                // A node that is cut off learns of no change. Only a quorum round can show that.
                () = sleep_until(round_due_at) => {
                    self.replica.read().await.map_err(from_read)?;
                    round_due_at = Instant::now() + WATCH_SILENCE_MAX;
                }
            }

            if self.replica.is_draining() {
                return Err(Reason::Draining.status("this node is draining; watch at another node"));
            }
        }
    }

    async fn send(&mut self, message: v1::WatchResponse) {
        // The next wait notices a client that has left.
        let _ = self.tx.send(Ok(message)).await;
        self.progress.restart();
    }

    /// Returns the changes that this node has applied since the last call. They are committed, so they need
    /// no quorum round.
    fn next_message(&mut self) -> Message {
        let header = local_header(&self.replica);
        let state = self.replica.local();
        let changes = state.keys().holder_changes_after(self.after).map_err(|known| self.missed(known))?;
        let changes = changes.filter(|change| change.name.starts_with(self.prefix.as_bytes()));
        let changes = changes.filter_map(to_wire).collect();

        self.after = state.serial();
        let header = Some(v1::ReplyHeader { serial: self.after.0, ..header });
        Ok(v1::WatchResponse { header, lease: None, changes })
    }

    fn missed(&self, known_after: Serial) -> Status {
        Reason::NotFound.status(format!(
            "this node lacks the changes of holders with the serials {} to {}; begin a new watch, and then list \
             the leases",
            self.after.0 + 1,
            known_after.0
        ))
    }
}

/// Returns `None` for a key whose name is no text, which a list leaves out too.
fn to_wire(HolderChange { serial, name, grant }: &HolderChange) -> Option<v1::HolderChange> {
    Some(v1::HolderChange {
        serial: serial.0,
        name: str::from_utf8(name).ok()?.to_owned(),
        holder: grant.as_ref().map(|(holder, _)| String::from_utf8_lossy(holder).into_owned()),
        token: grant.as_ref().map(|(_, token)| token.as_u64()),
    })
}
