//! Paces the stream of entries to a follower, so that a busy leader sends fewer and larger messages.
//!
//! * A follower whose last acknowledgement came after those of a majority is *spare*. After each message to it, the stream pauses
//!   for 2 ms, and the next message has all entries of that time. If the faster follower stalls, the spare one overtakes it, and
//!   their roles change.
//! * A message without entries only carries the commit index. It waits up to 1 ms for the next entries, and is dropped when they
//!   come.
//!
//! Nothing is delayed while a client at a follower waits: for a read, or for the result of its command. Each stream of entries is
//! paced.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::{Stream, StreamExt, stream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};
use wire::peer::AppendRequest;

use crate::limits::{COMMIT_NEWS_DELAY, SPARE_FOLLOWER_PAUSE};

struct Outgoing<S> {
    requests: Pin<Box<S>>,
    /// The highest index that a client at a follower waits for.
    awaited: watch::Receiver<u64>,
    is_spare: Arc<AtomicBool>,
    /// The commit index that was sent last.
    sent: u64,
}

/// Returns the requests without those that only carry a commit index which the next request carries as well. openraft
/// counts answers by log id, so the answer to the next request also covers the dropped ones.
pub(super) fn paced(
    requests: impl Stream<Item = AppendRequest> + Send + 'static,
    awaited: watch::Receiver<u64>,
    is_spare: Arc<AtomicBool>,
) -> impl Stream<Item = AppendRequest> + Send + 'static {
    let outgoing = Outgoing { requests: Box::pin(requests.fuse()), awaited, is_spare, sent: 0 };
    stream::unfold(outgoing, |mut outgoing| async move {
        let request = outgoing.take().await?;
        outgoing.sent = commit(&request);
        Some((request, outgoing))
    })
}

impl<S: Stream<Item = AppendRequest>> Outgoing<S> {
    async fn take(&mut self) -> Option<AppendRequest> {
        let sent = self.sent;
        if self.is_spare.load(Ordering::Relaxed) {
            // openraft reads the log when the next request is taken.
            let _ = timeout(SPARE_FOLLOWER_PAUSE, self.awaited.wait_for(|index| *index > sent)).await;
        }
        let mut request = self.requests.next().await?;
        let deadline = Instant::now() + COMMIT_NEWS_DELAY;
        while request.entries.is_empty() {
            tokio::select! {
                biased;
                next = self.requests.next() => match next {
                    Some(next) => request = next,
                    None => break,
                },
                Ok(_) = self.awaited.wait_for(|index| *index > sent) => break,
                () = sleep_until(deadline) => break,
            }
        }
        Some(request)
    }
}

fn commit(request: &AppendRequest) -> u64 {
    request.committed.as_ref().map_or(0, |id| id.index)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt;
    use tokio::sync::mpsc;
    use tokio_stream::wrappers::UnboundedReceiverStream;
    use wire::peer::{LogEntry, LogId};

    use super::*;

    /// The requests from openraft, the index that a read waits for, and the stream that goes to the follower.
    struct Bench {
        requests: mpsc::UnboundedSender<AppendRequest>,
        awaited: watch::Sender<u64>,
        is_spare: Arc<AtomicBool>,
        out: Pin<Box<dyn Stream<Item = AppendRequest>>>,
    }

    impl Bench {
        fn new() -> Self {
            let (requests, received) = mpsc::unbounded_channel();
            let awaited = watch::Sender::default();
            let is_spare: Arc<AtomicBool> = Arc::default();
            let out = paced(UnboundedReceiverStream::new(received), awaited.subscribe(), is_spare.clone());
            Self { requests, awaited, is_spare, out: Box::pin(out) }
        }

        fn send(&self, committed: u64, entries: usize) {
            let request = AppendRequest {
                committed: Some(LogId { index: committed, ..LogId::default() }),
                entries: vec![LogEntry::default(); entries],
                ..AppendRequest::default()
            };
            self.requests.send(request).unwrap();
        }

        /// Returns the commit index and the number of entries of the request that goes out now, without any time
        /// passing.
        fn now(&mut self) -> Option<(u64, usize)> {
            let request = self.out.next().now_or_never()?.expect("it has not ended");
            Some((commit(&request), request.entries.len()))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn commit_notice_yields_to_next_entry() {
        let mut bench = Bench::new();
        bench.send(1, 1);
        assert_eq!(bench.now(), Some((1, 1)));
        bench.send(2, 0);
        assert_eq!(bench.now(), None);
        bench.send(3, 0);
        bench.send(3, 1);
        assert_eq!(bench.now(), Some((3, 1)));
        assert_eq!(bench.now(), None, "a dropped notification does not come later");
    }

    #[tokio::test(start_paused = true)]
    async fn commit_notice_goes_out_after_delay() {
        let mut bench = Bench::new();
        bench.send(2, 0);
        let begun = Instant::now();
        let request = bench.out.next().await.unwrap();
        assert_eq!((commit(&request), begun.elapsed()), (2, COMMIT_NEWS_DELAY));
    }

    #[tokio::test(start_paused = true)]
    async fn commit_notice_is_immediate_for_reads() {
        let mut bench = Bench::new();
        bench.send(5, 0);
        assert_eq!(bench.now(), None);
        bench.awaited.send_replace(5);
        assert_eq!(bench.now(), Some((5, 0)));
        bench.send(6, 0);
        assert_eq!(bench.now(), None, "nobody waits for more");
        bench.awaited.send_replace(7);
        assert_eq!(bench.now(), Some((6, 0)), "a step on the way of a read");
    }

    #[tokio::test(start_paused = true)]
    async fn last_commit_notice_survives_stream_end() {
        let mut bench = Bench::new();
        bench.send(2, 0);
        drop(std::mem::replace(&mut bench.requests, mpsc::unbounded_channel().0));
        assert_eq!(bench.now(), Some((2, 0)));
        let end = timeout(Duration::ZERO, bench.out.next()).await;
        assert_eq!(end, Ok(None));
    }

    #[tokio::test(start_paused = true)]
    async fn spare_follower_pauses_unless_awaited() {
        let mut bench = Bench::new();
        bench.is_spare.store(true, Ordering::Relaxed);
        bench.send(1, 1);
        let begun = Instant::now();
        bench.out.next().await.unwrap();
        assert_eq!(begun.elapsed(), SPARE_FOLLOWER_PAUSE);
        bench.send(2, 1);
        assert_eq!(bench.now(), None);
        bench.awaited.send_replace(2);
        assert_eq!(bench.now(), Some((2, 1)));
    }
}
