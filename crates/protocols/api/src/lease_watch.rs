//! A watch of one lease. It sends the present state, and then each change of holder or token.

use std::sync::Arc;

use client_memory::Priority;
use consensus::{Reading, Replica, Watch};
use domain::{HolderChange, Key, Serial, State, Token};
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use wire::v1;

use crate::call::read_state;
use crate::lease::{key, to_wire};
use crate::lease_state;
use crate::limits::{WATCH_BUFFER, WATCH_SILENCE_MAX};
use crate::progress::Progress;
use crate::refusal::{Reason, from_read, from_refusal};

type Message = Result<v1::WatchResponse, Status>;

/// Holder and token of a lease; `None` while it is free. A renewal changes neither.
type Grant = Option<(Arc<[u8]>, Token)>;

struct Watcher {
    replica: Replica,
    name: String,
    key: Key,
    /// The grant that the client has got last, and the serial up to which no other has followed it.
    sent: Option<(Grant, Serial)>,
    progress: Progress,
    tx: mpsc::Sender<Message>,
}

pub(crate) async fn open(
    replica: &Replica,
    v1::WatchRequest { name, progress, .. }: v1::WatchRequest,
) -> Result<ReceiverStream<Message>, Status> {
    let key = key(&name)?;
    let first = replica.read().await.map_err(from_read)?;

    let (tx, rx) = mpsc::channel(WATCH_BUFFER);
    let progress = Progress::new(progress);
    let mut watcher = Watcher { replica: replica.clone(), name, key, sent: None, progress, tx };
    tokio::spawn(Priority::Ordinary.schedule(async move {
        // Without the error the client would believe that nothing has changed.
        if let Err(end) = watcher.run(first).await {
            let _ = watcher.tx.send(Err(end)).await;
        }
    }));
    Ok(ReceiverStream::new(rx))
}

impl Watcher {
    /// Sends messages until the client has left, or the watch must end.
    async fn run(&mut self, mut reading: Reading) -> Result<(), Status> {
        let mut applied = self.replica.watch();
        loop {
            self.send_news(&reading).await?;
            if !self.wait_for_next_read(&mut applied).await? {
                return Ok(());
            }
            reading = self.replica.read().await.map_err(from_read)?;
        }
    }

    /// Sends the grants that have come and gone, and then the lease if it has changed or progress is due.
    async fn send_news(&mut self, reading: &Reading) -> Result<(), Status> {
        let (header, (mut unsent, lease, state_age_ms)) = read_state(&self.replica, reading, |state, now| {
            let lease = state.get(&self.key).map(|entry| entry.shown_lease(now)).transpose();
            let unsent = Vec::from_iter(self.unsent(state).cloned());
            (unsent, lease, lease_state::age_ms(state, now, &self.name))
        });
        let lease = lease.map_err(from_refusal)?;
        let present = grant_of(lease.as_ref());

        unsent.pop_if(|last| last.grant == present);
        for HolderChange { serial, grant, .. } in unsent {
            let ended = v1::Lease {
                holder: grant.as_ref().map(|(holder, _)| String::from_utf8_lossy(holder).into_owned()),
                token: grant.as_ref().map(|(_, token)| token.as_u64()),
                ..to_wire(&self.name, None)
            };
            self.send(v1::ReplyHeader { serial: serial.0, ..header.clone() }, grant, ended).await;
        }

        let lease = v1::Lease { state_age_ms, ..to_wire(&self.name, lease) };
        self.send(header, present, lease).await;
        Ok(())
    }

    /// Sends a lease unless the client has its grant already, and no progress is due.
    async fn send(&mut self, header: v1::ReplyHeader, grant: Grant, lease: v1::Lease) {
        let earlier = self.sent.replace((grant.clone(), Serial(header.serial)));
        if earlier.is_some_and(|(earlier, _)| earlier == grant) && !self.progress.is_due() {
            return;
        }

        // The next wait notices a client that has left.
        let message = v1::WatchResponse { header: Some(header), lease: Some(lease), changes: Vec::new() };
        let _ = self.tx.send(Ok(message)).await;
        self.progress.restart();
    }

    /// Waits until the next quorum round is due. Returns false if the client has left instead.
    async fn wait_for_next_read(&mut self, applied: &mut Watch) -> Result<bool, Status> {
        loop {
            tokio::select! {
                () = self.tx.closed() => return Ok(false),
                () = applied.changed() => {}
                // A node that is cut off learns of no change. Only a quorum round can show that.
                () = sleep(WATCH_SILENCE_MAX) => return Ok(true),
                () = self.progress.until_due() => return Ok(true),
            }

            if self.replica.is_draining() {
                return Err(Reason::Draining.status("this node is draining; watch at another node"));
            }

            // Every applied entry wakes the watch. A quorum round is made only if this lease has changed.
            let state = self.replica.local();
            let has_unsent = self.unsent(&state).next().is_some();
            // A key that has got another type is an error, which the next read reports.
            let lease = state.get(&self.key).map(|entry| entry.shown_lease(state.now())).transpose();
            match (&mut self.sent, lease) {
                (Some((sent, serial)), Ok(lease)) if !has_unsent && *sent == grant_of(lease.as_ref()) => {
                    *serial = state.serial();
                }
                _ => return Ok(true),
            }
        }
    }

    /// Returns the changes of the lease that the client lacks. A client that is further behind than the
    /// node's memory of them goes on with the present state.
    fn unsent<'a>(&'a self, state: &'a State) -> impl Iterator<Item = &'a HolderChange> {
        let after = self.sent.as_ref().map(|(_, serial)| *serial);
        let changes = after.and_then(|after| state.keys().holder_changes_after(after).ok());
        changes.into_iter().flatten().filter(|change| change.name == self.key.name)
    }
}

fn grant_of(lease: Option<&domain::Lease>) -> Grant {
    lease.map(|lease| (lease.holder.clone(), lease.token))
}
