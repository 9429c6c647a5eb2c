//! Watches of orders. A watcher receives each order after its last change, in the order of changes, and can
//! resume after a sequence number.
//!
//! Each watch runs in a task of its own. It ends with an error for the client if this node drains, finds no
//! quorum or cannot read the history. The client can then resume at another node.
//!
//! Closed orders move from memory to the history on disk, so a watch reads both. A *progress* message has no
//! order, only the sequence number to resume after.

use std::time::Duration;

use client_memory::Priority;
use consensus::archive::{ArchiveError, HistoryExtent};
use consensus::{Reading, Watch};
use domain::Serial;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use wire::v1;

use super::Orders;
use crate::call::read_state;
use crate::limits::{
    ORDER_WATCH_BUFFER, ORDER_WATCH_ROUND_INTERVAL, WATCH_FILLS_UNPACED, WATCH_PAUSE_PER_FILL,
};
use crate::order::page::{Selection, changes};
use crate::progress::Progress;
use crate::refusal::{Reason, from_archive, from_read};

type Message = Result<v1::WatchOrdersResponse, Status>;

/// The state of one watch.
struct Watcher {
    orders: Orders,
    selection: Selection,
    /// The watcher has received all changes up to this one.
    after: Serial,
    /// Changes do not restart this timer: the rights of the caller may hide them.
    progress: Progress,
    /// Time of the next quorum round.
    round_due_at: Instant,
    tx: mpsc::Sender<Message>,
}

/// The stream has ended: the watcher disconnected, or received the reason.
struct StreamClosed;

impl Orders {
    pub(super) async fn watch_from(
        &self,
        request: &v1::WatchOrdersRequest,
    ) -> Result<ReceiverStream<Message>, Status> {
        let selection = Selection::of_watch(request)?;
        let reading = self.replica.read().await.map_err(from_read)?;

        // 0 asks only for the changes from now on.
        let newest = reading.state().serial();
        let after = match request.after_serial {
            0 => newest,
            serial if serial > newest.0 => {
                let message =
                    format!("after_serial: {serial} is greater than the last sequence number {}", newest.0);
                return Err(Reason::Invalid.status(message));
            }
            serial => Serial(serial),
        };

        let (tx, rx) = mpsc::channel(ORDER_WATCH_BUFFER);
        let progress = Progress::new(request.progress);
        let round_due_at = Instant::now() + ORDER_WATCH_ROUND_INTERVAL;
        let mut watcher = Watcher { orders: self.clone(), selection, after, progress, round_due_at, tx };
        tokio::spawn(Priority::Ordinary.schedule(async move {
            // The task always ends with `Err`, and the stream ends with it.
            let Err(StreamClosed) = watcher.run(reading).await;
        }));
        Ok(ReceiverStream::new(rx))
    }
}

impl Watcher {
    /// Sends the backlog, and then each further change, until the stream ends.
    async fn run(&mut self, mut reading: Reading) -> Result<std::convert::Infallible, StreamClosed> {
        let mut watch = self.orders.replica.watch();
        loop {
            // A long backlog can have many pages without a match, so progress is also sent between pages.
            loop {
                self.send_progress_if_due(&reading).await?;
                let has_more = self.send_page(&reading).await?;
                if !has_more {
                    break;
                }
            }

            let has_changes = self.wait_for_changes(&mut watch).await?;
            reading = self.read_again(&reading, has_changes).await?;
        }
    }

    /// Waits until an order has changed on this node. Returns false when a quorum round or progress is due.
    async fn wait_for_changes(&mut self, watch: &mut Watch) -> Result<bool, StreamClosed> {
        loop {
            if self.orders.replica.is_draining() {
                return self
                    .end(Reason::Draining.status("this node is draining; watch at another node"))
                    .await;
            }
            if self.has_changes() {
                return Ok(true);
            }

            tokio::select! {
                () = self.tx.closed() => return Err(StreamClosed),
                () = watch.changed() => {}
                () = sleep_until(self.round_due_at) => return Ok(false),
                () = self.progress.until_due() => return Ok(false),
            }
        }
    }

    /// Returns the read for the next messages. A change that this node has applied is committed, and needs no
    /// quorum round of its own. Only a round can show that there is no change. `advanced` also requires one
    /// after a change of term.
    async fn read_again(&mut self, last: &Reading, has_changes: bool) -> Result<Reading, StreamClosed> {
        let is_round_due = self.progress.is_due() || Instant::now() >= self.round_due_at;
        if has_changes
            && !is_round_due
            && let Some(reading) = last.advanced()
        {
            return Ok(reading);
        }

        self.round_due_at = Instant::now() + ORDER_WATCH_ROUND_INTERVAL;
        match self.orders.replica.read().await {
            Ok(reading) => Ok(reading),
            // Report the error: otherwise the watcher would believe that nothing has changed.
            Err(error) => self.end(from_read(error)).await,
        }
    }

    /// Whether an order may have changed since the last message. If not, skips to the current sequence
    /// number.
    fn has_changes(&mut self) -> bool {
        let state = self.orders.replica.local();
        let in_memory = state.orders().changed_after(self.after).next().is_some();
        let has_changes = in_memory || HistoryExtent::may_have_changed(&state, self.after);
        if !has_changes {
            self.after = self.after.max(state.serial());
        }
        has_changes
    }

    /// Sends the point to resume from, without an order.
    async fn send_progress_if_due(&mut self, reading: &Reading) -> Result<(), StreamClosed> {
        if !self.progress.is_due() {
            return Ok(());
        }

        let (header, ()) = read_state(&self.orders.replica, reading, |_, _| ());
        let message =
            v1::WatchOrdersResponse { header: Some(header), order: None, resume_after: self.after.0 };
        self.tx.send(Ok(message)).await.map_err(|_| StreamClosed)?;
        self.progress.restart();
        Ok(())
    }

    /// Sends one page of changes. Returns whether there may be more.
    async fn send_page(&mut self, reading: &Reading) -> Result<bool, StreamClosed> {
        let (header, orders, more_after) = match self.read_page(reading).await {
            Ok(page) => page,
            Err(error) => return self.end(from_archive(&error)).await,
        };
        let pause = pause_after(&orders);

        let mut orders = orders.into_iter().peekable();
        while let Some(order) = orders.next() {
            // Orders that changed together share a sequence number. A client that resumed after it too early
            // would miss the rest of them.
            let is_last_of_serial = orders.peek().is_none_or(|next| next.serial != order.serial);
            let resume_after = if is_last_of_serial { order.serial } else { order.serial - 1 };

            let message =
                v1::WatchOrdersResponse { header: Some(header.clone()), order: Some(order), resume_after };
            self.tx.send(Ok(message)).await.map_err(|_| StreamClosed)?;
        }

        // The last page covers everything up to the state that it was read from.
        self.after = more_after.unwrap_or(Serial(header.serial));
        // Fills that arrive during the pause share the next message.
        if !pause.is_zero() {
            sleep(pause).await;
        }
        Ok(more_after.is_some())
    }

    /// Returns one page of changes from a consistent view of memory and history, and the sequence number
    /// after which the next page begins, if there is one.
    async fn read_page(
        &self,
        reading: &Reading,
    ) -> Result<(v1::ReplyHeader, Vec<v1::Order>, Option<Serial>), ArchiveError> {
        let (header, (mut orders, more_after, extent)) = self.orders.read_at(reading, |view| {
            let (orders, more_after) = changes(view, self.after, &self.selection);
            let extent = HistoryExtent::may_have_changed(view.state, self.after)
                .then(|| HistoryExtent::of(view.state));
            (orders, more_after, extent)
        });
        let Some(extent) = extent else { return Ok((header, orders, more_after)) };

        // A changed order may have moved to the history since. Changes beyond this page belong to a later
        // one.
        let mut archived = self.orders.replica.archive().changed_after(&extent, self.after).await?;
        archived.retain(|row| more_after.is_none_or(|last| row.revision <= last));
        self.orders.read_at(reading, |view| {
            let selected = archived.iter().filter(|row| self.selection.meets(row, view.present));
            orders.extend(selected.map(|row| view.of_history(row)));
        });

        orders.sort_by_key(|order| (order.serial, order.order_id));
        Ok((header, orders, more_after))
    }

    /// Sends an error as the last message of the stream.
    async fn end<T>(&self, why: Status) -> Result<T, StreamClosed> {
        let _ = self.tx.send(Err(why)).await;
        Err(StreamClosed)
    }
}

/// Returns the pause after a page. A message repeats all fills of its order, so a burst of fills must share
/// messages.
fn pause_after(orders: &[v1::Order]) -> Duration {
    let fills: usize = orders.iter().map(|order| order.fills.len().saturating_sub(WATCH_FILLS_UNPACED)).sum();
    WATCH_PAUSE_PER_FILL * u32::try_from(fills).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_orders_pause_a_watch() {
        let order = |fills| v1::Order { fills: vec![v1::Fill::default(); fills], ..v1::Order::default() };
        assert_eq!(pause_after(&vec![order(WATCH_FILLS_UNPACED); 2]), Duration::ZERO);
        assert_eq!(pause_after(&vec![order(WATCH_FILLS_UNPACED + 1); 2]), 2 * WATCH_PAUSE_PER_FILL);
    }
}
