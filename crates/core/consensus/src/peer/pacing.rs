//! Paces the stream of entries to a follower, so that a busy leader sends fewer and larger messages.
//!
//! * A follower whose last acknowledgement came after those of a majority is *spare*. After each message to
//!   it, the stream pauses for 2 ms, and the next message has all entries of that time. If the faster
//!   follower stalls, the spare one overtakes it, and their roles change. That ends its pause: the other one
//!   pauses now, and a majority must always be served.
//! * A message without entries only carries the commit index. It waits up to 1 ms for the next entries, and
//!   is dropped when they come.
//!
//! A [long pause](crate::leader::long_pause) follows either if the follower is *unwatched*: no client there
//! would notice it. Nothing is delayed while a client at a follower waits: for a read, or for the result of
//! its command.

use std::pin::{Pin, pin};
use std::time::Duration;

use futures_util::{Stream, StreamExt, stream};
use tokio::sync::watch;
use tokio::time::sleep;
use wire::peer::AppendRequest;

use crate::leader::long_pause::LongPause;
use crate::limits::{COMMIT_NEWS_DELAY, SPARE_FOLLOWER_PAUSE};

/// The facts of a follower's last answer that decide its pace.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Follower {
    pub(super) is_spare: bool,
    pub(super) is_unwatched: bool,
}

/// The pacing of the stream to one follower.
struct Pace {
    follower: watch::Receiver<Follower>,
    long_pause: LongPause,
    /// The highest index that a client at a follower waits for.
    awaited: watch::Receiver<u64>,
    /// The commit index that was sent last.
    sent_commit: u64,
    /// Whether the entries sent so far end before that index: the follower is catching up.
    lags: bool,
}

/// Returns the requests without those that only carry a commit index which the next request carries as well.
/// openraft counts answers by log id, so the answer to the next request also covers the dropped ones.
pub(super) fn paced(
    requests: impl Stream<Item = AppendRequest> + Send + 'static,
    follower: watch::Receiver<Follower>,
    long_pause: LongPause,
    awaited: watch::Receiver<u64>,
) -> impl Stream<Item = AppendRequest> + Send + 'static {
    let pace = Pace { follower, long_pause, awaited, sent_commit: 0, lags: false };
    stream::unfold((pace, Box::pin(requests.fuse())), |(mut pace, mut requests)| async move {
        let request = pace.next_request(requests.as_mut()).await?;
        pace.note_sent(&request);
        Some((request, (pace, requests)))
    })
}

impl Follower {
    /// Updates both flags; `None` keeps `is_spare`. Returns whether either has changed.
    pub(super) fn update(&mut self, is_spare: Option<bool>, is_unwatched: bool) -> bool {
        let new = Self { is_spare: is_spare.unwrap_or(self.is_spare), is_unwatched };
        std::mem::replace(self, new) != new
    }
}

impl Pace {
    /// Returns the next request when it is due; `None` when openraft has ended the stream.
    async fn next_request(
        &mut self,
        mut requests: Pin<&mut impl Stream<Item = AppendRequest>>,
    ) -> Option<AppendRequest> {
        // openraft reads the log when the next request is taken. So the pause comes first, and the request
        // then has all entries of that time.
        self.pause_while_spare().await;

        let mut request = requests.next().await?;

        // A request without entries only has the commit index. It waits, and a later request replaces it. The
        // delay counts from the first one, so that a series of them cannot postpone the commit for ever.
        let mut delay = pin!(self.pause(COMMIT_NEWS_DELAY));
        while request.entries.is_empty() {
            tokio::select! {
                biased;
                next = requests.next() => match next {
                    Some(next) => request = next,
                    None => break,
                },
                () = &mut delay => break,
            }
        }
        Some(request)
    }

    /// Pauses if the follower is spare. The pause begins before the follower has answered the last message,
    /// and ends early if that answer shows that it is no longer spare.
    async fn pause_while_spare(&mut self) {
        let mut follower = self.follower.clone();
        tokio::select! {
            biased;
            _ = follower.wait_for(|follower| !follower.is_spare) => {}
            () = self.pause(SPARE_FOLLOWER_PAUSE) => {}
        }
    }

    /// Waits for `short`, and then for the long pause if no client would notice it. Ends early when a client
    /// at a follower waits for a commit that was not sent yet.
    async fn pause(&mut self, short: Duration) {
        let full_pause = async {
            sleep(short).await;

            // Read after the short pause, in which the follower has had time to answer the last message. A
            // follower that is catching up gets no long pause.
            let is_unwatched = self.follower.borrow().is_unwatched;
            if is_unwatched && !self.lags {
                self.long_pause.wait().await;
            }
        };

        tokio::select! {
            biased;
            Ok(_) = self.awaited.wait_for(|index| *index > self.sent_commit) => {}
            () = full_pause => {}
        }
    }

    fn note_sent(&mut self, request: &AppendRequest) {
        self.long_pause.restart();
        self.sent_commit = commit_index(request);
        self.lags = last_index(request) < self.sent_commit;
    }
}

/// Returns the index at which the follower's log ends after this request.
fn last_index(request: &AppendRequest) -> u64 {
    request.previous.as_ref().map_or(0, |id| id.index) + request.entries.len() as u64
}

fn commit_index(request: &AppendRequest) -> u64 {
    request.committed.as_ref().map_or(0, |id| id.index)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::sync::mpsc;
    use tokio::time::{Instant, timeout};
    use tokio_stream::wrappers::UnboundedReceiverStream;
    use wire::peer::{LogEntry, LogId};

    use super::*;
    use crate::leader::long_pause::LongPauses;
    use crate::limits::{LONG_FOLLOWER_PAUSE, MAJORITY_LATE_AFTER};

    const UNWATCHED_SPARE: Follower = Follower { is_spare: true, is_unwatched: true };

    /// The requests from openraft, the last answer, the index that a read waits for, and the stream that goes
    /// to the follower.
    struct Bench {
        requests: mpsc::UnboundedSender<AppendRequest>,
        follower: watch::Sender<Follower>,
        awaited: watch::Sender<u64>,
        long_pauses: LongPauses,
        out: Pin<Box<dyn Stream<Item = AppendRequest>>>,
    }

    impl Bench {
        fn new() -> Self {
            Self::of(Follower::default())
        }

        fn of(follower: Follower) -> Self {
            let (requests, received) = mpsc::unbounded_channel();
            let awaited = watch::Sender::default();
            let long_pauses = LongPauses::default();
            let follower = watch::Sender::new(follower);
            let out = paced(
                UnboundedReceiverStream::new(received),
                follower.subscribe(),
                long_pauses.subscribe(),
                awaited.subscribe(),
            );
            Self { requests, follower, awaited, long_pauses, out: Box::pin(out) }
        }

        /// Queues a request with this commit index, and this number of entries after entry 1.
        fn send(&self, committed: u64, entries: usize) {
            let request = AppendRequest {
                previous: Some(LogId { index: 1, ..LogId::default() }),
                committed: Some(LogId { index: committed, ..LogId::default() }),
                entries: vec![LogEntry::default(); entries],
                ..AppendRequest::default()
            };
            self.requests.send(request).unwrap();
        }

        /// Returns the time until the next request goes out.
        async fn delay(&mut self) -> Duration {
            let begun = Instant::now();
            self.out.next().await.unwrap();
            begun.elapsed()
        }

        /// Returns the commit index and the number of entries of the request that goes out now, without any
        /// time passing.
        fn now(&mut self) -> Option<(u64, usize)> {
            let request = self.out.next().now_or_never()?.expect("it has not ended");
            Some((commit_index(&request), request.entries.len()))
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
        for (is_unwatched, delay) in [(false, COMMIT_NEWS_DELAY), (true, LONG_FOLLOWER_PAUSE)] {
            let mut bench = Bench::of(Follower { is_spare: false, is_unwatched });
            bench.send(2, 0);
            let begun = Instant::now();
            let request = bench.out.next().await.unwrap();
            assert_eq!((commit_index(&request), begun.elapsed()), (2, delay));
        }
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

        // Dropping the sender ends openraft's side of the stream.
        drop(std::mem::replace(&mut bench.requests, mpsc::unbounded_channel().0));
        assert_eq!(bench.now(), Some((2, 0)));
        let end = timeout(Duration::ZERO, bench.out.next()).await;
        assert_eq!(end, Ok(None));
    }

    #[tokio::test(start_paused = true)]
    async fn spare_follower_pauses_unless_awaited() {
        for (is_unwatched, pause) in [(false, SPARE_FOLLOWER_PAUSE), (true, LONG_FOLLOWER_PAUSE)] {
            let mut bench = Bench::of(Follower { is_spare: true, is_unwatched });
            bench.send(1, 1);
            assert_eq!(bench.delay().await, pause);

            bench.send(2, 1);
            assert_eq!(bench.now(), None);
            bench.awaited.send_replace(2);
            assert_eq!(bench.now(), Some((2, 1)));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn pause_ends_when_follower_overtakes() {
        let mut bench = Bench::of(UNWATCHED_SPARE);
        bench.send(1, 1);
        assert_eq!(bench.now(), None);

        bench.follower.send_modify(|follower| follower.is_spare = false);
        assert_eq!(bench.now(), Some((1, 1)));
    }

    #[tokio::test(start_paused = true)]
    async fn late_majority_ends_one_long_pause() {
        let mut bench = Bench::of(UNWATCHED_SPARE);

        // A commit in time leaves the rest of the long pause. A late one ends that pause, but not the next.
        for (took, pause) in [
            (MAJORITY_LATE_AFTER, LONG_FOLLOWER_PAUSE - MAJORITY_LATE_AFTER),
            (2 * MAJORITY_LATE_AFTER, SPARE_FOLLOWER_PAUSE),
            (Duration::ZERO, LONG_FOLLOWER_PAUSE),
        ] {
            bench.long_pauses.end_if_late(sleep(took)).await;
            bench.send(1, 1);
            assert_eq!(bench.delay().await, pause, "after a commit of {took:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn lagging_follower_gets_short_pauses() {
        let mut bench = Bench::of(UNWATCHED_SPARE);
        // The first request ends at entry 2, before the commit index 3. The next two reach it.
        bench.send(3, 1);
        bench.delay().await;

        bench.send(3, 2);
        assert_eq!(bench.delay().await, SPARE_FOLLOWER_PAUSE);
        bench.send(3, 2);
        assert_eq!(bench.delay().await, LONG_FOLLOWER_PAUSE, "it has caught up");
    }
}
