//! Calls that are repeated until a node answers, through a whole failover.

use std::collections::VecDeque;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::time::{Instant, sleep_until};
use tonic::{Response, Status};

use super::Nodes;
use crate::limits::{HEDGE_AFTER, REPEAT_PAUSE};
use crate::{Channel, Error, Reason};

impl Nodes {
    /// Sends a call to the nodes as [`Self::hedged`] does, and again to those that fail it. The caller needs
    /// a timeout.
    ///
    /// A *round* is as many attempts as there are nodes. After `retry_deadline` it only completes the first
    /// round, unless an attempt has an unknown outcome: then it goes on until a node gives the outcome.
    pub(crate) async fn repeated<T, F, Fut>(&self, call: F, retry_deadline: Instant) -> Result<T, Error>
    where
        F: Fn(Channel) -> Fut,
        Fut: Future<Output = Result<Response<T>, Status>>,
    {
        let ask = |index| self.ask(index, &call).map(move |answer| (index, answer));

        // A node is idle while it has no copy of the request. The first one gets its copy at once.
        let mut idle: VecDeque<usize> = self.turns().collect();
        let mut pending = FuturesUnordered::from_iter(idle.pop_front().map(ask));
        let mut failed: Option<Error> = None;
        let mut failures: usize = 0;
        let mut next_at = Instant::now() + HEDGE_AFTER;

        loop {
            let is_unknown = matches!(failed, Some(Error::Unknown { .. }));
            let is_first_round = failures + pending.len() < self.channels.len();
            // No failover cures a low disk, and a bot that waits for its entry cannot tend its stops.
            let is_lasting = failed.as_ref().is_some_and(|error| error.reason() == Some(Reason::DiskLow));
            let may_retry = next_at < retry_deadline && !is_lasting;
            let may_send = !idle.is_empty() && (is_unknown || is_first_round || may_retry);

            tokio::select! {
                biased;
                Some((index, answer)) = pending.next() => match answer {
                    // A refusal with reasons is the logged outcome of the request. Any other, such as an
                    // overload, is final only if no other copy is pending or may have run.
                    Err(error @ Error::Refused { .. }) if !error.reasons().is_empty() || (pending.is_empty() && !is_unknown) => {
                        return Err(error);
                    }
                    Err(error) => {
                        failed = Some(error.or_worse(failed));
                        failures += 1;

                        // The next node is asked at once. The pause after each round prevents a busy loop.
                        let is_round_over = failures.is_multiple_of(self.channels.len());
                        next_at = Instant::now() + if is_round_over { REPEAT_PAUSE } else { Duration::ZERO };
                        idle.push_back(index);
                    }
                    answer => return answer,
                },
                () = sleep_until(next_at), if may_send => {
                    pending.extend(idle.pop_front().map(ask));
                    next_at = Instant::now() + HEDGE_AFTER;
                }
                // No copy is pending, and no further one is allowed.
                else => return Err(failed.unwrap_or_else(Error::no_endpoints)),
            }
        }
    }
}
