//! Keeps ordinary requests from delaying the other work of their thread.
//!
//! One quorum round can wake thousands of reads. If each then builds a large reply, Raft and every renewal
//! wait for seconds behind them, because a runtime runs its tasks in the order in which they woke. So the
//! ordinary requests of a thread share a *time slice*. Once that is used up, they queue until the thread has
//! read its sockets and run its other tasks.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::future::Either;
use tokio::sync::Mutex;
use tokio::task::yield_now;
use tokio::time::Instant;

use crate::Priority;
use crate::limits::TIME_SLICE;

thread_local! {
    static USED: Cell<Duration> = const { Cell::new(Duration::ZERO) };

    /// The requests that wait for the next slice, in their order of arrival.
    static QUEUE: Arc<Mutex<()>> = Arc::default();
}

impl Priority {
    /// Runs the work of a request. An ordinary one takes each step within its thread's time slice.
    pub fn schedule<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        match self {
            Self::Vital => Either::Left(work),
            // Boxed, because every idle connection would otherwise have room for the waiting.
            Self::Ordinary => Either::Right(Box::pin(in_slices(Box::pin(work)))),
        }
    }

    /// Takes a step of a request at once. That of an ordinary one counts towards the time slice.
    pub fn count_time<T>(self, step: impl FnOnce() -> T) -> T {
        if self == Self::Vital {
            return step();
        }

        let began = Instant::now();
        let result = step();
        USED.set(USED.get() + began.elapsed());
        result
    }
}

async fn in_slices<F: Future>(mut work: Pin<Box<F>>) -> F::Output {
    loop {
        if is_used_up() {
            next_slice().await;
        }

        let step = poll_fn(|cx| Poll::Ready(Priority::Ordinary.count_time(|| work.as_mut().poll(cx)))).await;
        match step {
            Poll::Ready(output) => return output,
            Poll::Pending => until_woken().await,
        }
    }
}

fn is_used_up() -> bool {
    USED.get() >= TIME_SLICE
}

/// Waits until the slice has time left. The first request in the queue begins a new one.
async fn next_slice() {
    let _first_in_queue = QUEUE.with(Arc::clone).lock_owned().await;
    if is_used_up() {
        yield_now().await;
        USED.set(Duration::ZERO);
    }
}

/// Suspends the task once. The work that it has just polled will wake it.
async fn until_woken() {
    let mut was_suspended = false;
    poll_fn(|_| if std::mem::replace(&mut was_suspended, true) { Poll::Ready(()) } else { Poll::Pending })
        .await;
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;
    use std::sync::atomic::Ordering::Relaxed;

    use tokio::sync::watch;

    use super::*;

    const READS: usize = 50;

    fn work_for(time: Duration) {
        let began = Instant::now();
        while began.elapsed() < time {
            std::hint::spin_loop();
        }
    }

    /// Wakes reads that each take a whole slice, and then a renewal. Returns how many reads ran before it.
    async fn reads_before_renewal(priority_of_reads: Priority) -> usize {
        let quorum_round = watch::Sender::new(());
        let finished = Arc::new(AtomicUsize::new(0));

        let mut reads = Vec::new();
        for _ in 0..READS {
            let (mut round, finished) = (quorum_round.subscribe(), finished.clone());
            reads.push(tokio::spawn(priority_of_reads.schedule(async move {
                round.changed().await.unwrap();
                work_for(TIME_SLICE);
                finished.fetch_add(1, Relaxed);
            })));
        }

        // The reads begin, and wait for the round.
        yield_now().await;
        quorum_round.send_replace(());
        let counter = finished.clone();
        let renewal = tokio::spawn(Priority::Vital.schedule(async move { counter.load(Relaxed) }));

        let before_renewal = renewal.await.unwrap();
        for read in reads {
            read.await.unwrap();
        }
        assert_eq!(finished.load(Relaxed), READS);
        before_renewal
    }

    #[tokio::test]
    async fn renewal_overtakes_ordinary_reads() {
        assert!(reads_before_renewal(Priority::Ordinary).await <= 1);
    }

    #[tokio::test]
    async fn vital_requests_never_queue() {
        assert_eq!(reads_before_renewal(Priority::Vital).await, READS);
    }
}
