//! The long pause between two messages to a follower, for as long as no commit, read or client needs them.
//! It saves a message and a sync for most requests.
//!
//! It prolongs the short pauses of the [stream of entries](crate::peer) and of the
//! [quorum rounds](crate::read::rounds). All long pauses end when
//! * a majority is late: the faster follower may have stalled, and a slower one must overtake it;
//! * a follower forwards a request: its client may read the state there next;
//! * an operator has acted, or the members have changed: the next command may go to any node;
//! * leadership is handed over: the successor stands for election only with the whole log.

use std::pin::pin;

use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use crate::limits::{LONG_FOLLOWER_PAUSE, MAJORITY_LATE_AFTER};

/// The long pauses of all streams to followers.
#[derive(Default)]
pub(crate) struct LongPauses(watch::Sender<()>);

/// The long pause of one stream.
pub(crate) struct LongPause {
    /// The time of the last message.
    since: Instant,
    /// Has changed if the pauses were ended after that message.
    ended: watch::Receiver<()>,
}

impl LongPauses {
    pub(crate) fn subscribe(&self) -> LongPause {
        LongPause { since: Instant::now(), ended: self.0.subscribe() }
    }

    /// Ends each pause. A stream that does not pause now has no long pause before its next message.
    pub(crate) fn end(&self) {
        self.0.send_replace(());
    }

    /// Awaits a commit or a quorum round, and ends the pauses if it is late.
    pub(crate) async fn end_if_late<T>(&self, majority: impl Future<Output = T>) -> T {
        let mut majority = pin!(majority);
        if let Ok(answer) = timeout(MAJORITY_LATE_AFTER, &mut majority).await {
            return answer;
        }

        self.end();
        majority.await
    }
}

impl LongPause {
    /// Begins the pause anew, because a message goes out.
    pub(crate) fn restart(&mut self) {
        self.since = Instant::now();
        self.ended.mark_unchanged();
    }

    /// Waits until [`LONG_FOLLOWER_PAUSE`] after the last message, or until the pauses are ended.
    pub(crate) async fn wait(&self) {
        // A copy, so that the pause stays ended until the next message.
        let _ = timeout_at(self.since + LONG_FOLLOWER_PAUSE, self.ended.clone().changed()).await;
    }
}
