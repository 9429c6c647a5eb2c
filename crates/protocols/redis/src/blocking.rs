//! Blocking pops (`BLPOP`, `BRPOP`, `BLMOVE`, `BRPOPLPUSH`): wait until a list has an element.
//!
//! Each one is executed in a batch of its own. The node reads the lists after a quorum round and pops through
//! an action of the log, so that no element is popped twice. If all lists are empty, it reads its own state
//! again whenever an entry was applied, without a quorum round and without holding anything. Clients that
//! wait for the same key get elements in no guaranteed order. The wait ends at the timeout, by
//! `CLIENT UNBLOCK`, or when the client disconnects or the node drains or is cut off. If the group fails, the
//! client gets the error; after `TIMEOUT` an element may have been popped.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use domain::{Action, Alteration, Answer, Key, ListChange, Refusal, Side};
use futures_util::StreamExt;
use futures_util::future::{self, Either};
use tokio::sync::watch;

use crate::clients::Client;
use crate::group::{Group, StateReader};
use crate::node::Node;
use crate::plan::View;
use crate::rights::permit_waiting;
use crate::{Error, Reply};

pub(crate) struct BlockingPop {
    pub(crate) command: &'static str,
    /// Keys in the order in which they are tried.
    pub(crate) keys: Vec<Key>,
    pub(crate) side: Side,
    /// List that gets the element, and its end. `None` for a plain pop.
    pub(crate) target: Option<(Key, Side)>,
    /// `None` waits forever.
    pub(crate) timeout: Option<Duration>,
    pub(crate) client: Arc<Client>,
}

impl BlockingPop {
    pub(crate) async fn execute<G: Group>(self, group: &G, node: &Node) -> Reply {
        self.try_execute(group, node).await.unwrap_or_else(Reply::Error)
    }

    async fn try_execute<G: Group>(self, group: &G, node: &Node) -> Result<Reply, Error> {
        let waiting = self.client.blocked.begin();
        // This comes before the first read, so that no entry applied after it is missed.
        let mut applied = group.applied();

        // The wait ends with the first of these two. Each gives the reply.
        let timed_out = async {
            match self.timeout {
                Some(timeout) => (node.sleep)(timeout).await,
                None => future::pending().await,
            }
            Ok(Reply::NullArray)
        };
        let interrupted = async {
            match waiting.ended().await {
                Ending::Error => Err(Error::Unblocked),
                Ending::Timeout | Ending::Gone => Ok(Reply::NullArray),
            }
        };
        let timed_out = pin!(timed_out);
        let interrupted = pin!(interrupted);
        let mut ended = future::select(timed_out, interrupted);

        // One quorum round is enough: each later look sees a state that is at least as new.
        let reading = group.read().await?;
        loop {
            if let Some((key, action)) = reading.look(|view| self.look(view))? {
                // The permission may have been revoked during the wait.
                for changed in action.changed_keys() {
                    permit_waiting(node, &self.client, self.command, &changed.name)?;
                }

                let answer = group.propose(vec![action]).await.pop().ok_or(Error::OutcomeUnknown)?;
                if let Some(reply) = self.reply(&key, &answer?)? {
                    return Ok(reply);
                }
            }

            // All lists are empty, or another client was faster. Look again after the next entry.
            let _blocked = node.metrics.block_client();
            match future::select(&mut ended, applied.next()).await {
                // The timeout or an interruption came first.
                Either::Left((Either::Left((reply, _)) | Either::Right((reply, _)), _)) => return reply,
                Either::Right((Some(()), _)) if group.is_cut_off() => {
                    // Only a closed connection makes a client try another node.
                    self.client.killed.notify_one();
                    return Err(Error::NoLeader);
                }
                Either::Right((Some(()), _)) => {}
                Either::Right((None, _)) => return Err(Error::Overloaded("the node is stopping")),
            }
        }
    }

    /// Returns the first key with an element, and the action that pops it.
    pub(crate) fn look(&self, view: &View<'_>) -> Result<Option<(Key, Action)>, Error> {
        for key in &self.keys {
            if !view.list(key)?.elements().is_empty() {
                return Ok(Some((key.clone(), self.action(key.clone()))));
            }
        }
        Ok(None)
    }

    fn action(&self, key: Key) -> Action {
        match self.target.clone() {
            Some((to, to_side)) => Action::MoveElement { from: key, from_side: self.side, to, to_side },
            None => {
                let change = ListChange::Pop { side: self.side, count: 1 };
                Action::Alter { key, alteration: Alteration::List(change) }
            }
        }
    }

    /// Returns the reply to empty lists in a transaction, where nothing waits. As in Redis, a move replies
    /// like `LMOVE` there.
    pub(crate) fn reply_without_wait(&self) -> Reply {
        if self.target.is_some() { Reply::Null } else { Reply::NullArray }
    }

    /// Converts the answer to a pop (`Values`) or a move (`Value`) into the reply. Returns `None` if another
    /// client was faster.
    pub(crate) fn reply(&self, key: &Key, answer: &Answer) -> Result<Option<Reply>, Error> {
        match answer {
            Answer::Values(None) => Ok(None),
            Answer::Values(Some(popped)) => Ok(popped.first().map(|element| {
                Reply::Array(vec![Reply::Bulk(key.name.clone()), Reply::Bulk(element.clone())])
            })),
            Answer::Value(moved) => Ok(moved.clone().map(Reply::Bulk)),
            Answer::Refused(Refusal::TooLarge) => Err(Error::CollectionTooLarge),
            Answer::Refused(refusal) => Err(Error::refused(self.command, *refusal)),
            answer => Err(Error::unexpected(self.command, answer)),
        }
    }
}

/// State of a client's blocking pop, which other tasks can end.
#[derive(Debug, Default)]
pub(crate) struct Blocked(watch::Sender<Stage>);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Not,
    Waiting,
    Ended(Ending),
}

/// Reason why a wait ends before its timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// `CLIENT UNBLOCK`: the same reply as after the timeout.
    Timeout,
    /// `CLIENT UNBLOCK … ERROR`: an error reply.
    Error,
    /// The client has disconnected, or this node is draining.
    Gone,
}

impl Blocked {
    /// Begins a wait. If the client is gone, the wait has ended from the start.
    fn begin(&self) -> Waiting<'_> {
        self.0.send_if_modified(|stage| {
            let begins = *stage != Stage::Ended(Ending::Gone);
            if begins {
                *stage = Stage::Waiting;
            }
            begins
        });
        Waiting(self)
    }

    /// Ends the wait. Returns false if the client is not waiting. [`Ending::Gone`] is recorded in any case,
    /// because it must end later waits too.
    pub(crate) fn end(&self, ending: Ending) -> bool {
        self.0.send_if_modified(|stage| {
            let ends = *stage == Stage::Waiting || ending == Ending::Gone;
            if ends {
                *stage = Stage::Ended(ending);
            }
            ends
        })
    }
}

/// One wait, which ends when this is dropped.
struct Waiting<'b>(&'b Blocked);

impl Waiting<'_> {
    /// Waits until another task ends the wait, and returns the reason.
    async fn ended(&self) -> Ending {
        let mut stages = self.0.0.subscribe();
        loop {
            if let Stage::Ended(ending) = *stages.borrow_and_update() {
                return ending;
            }
            if stages.changed().await.is_err() {
                return Ending::Gone;
            }
        }
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.0.send_if_modified(|stage| {
            if *stage != Stage::Ended(Ending::Gone) {
                *stage = Stage::Not;
            }
            // No receiver needs to be woken.
            false
        });
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn wait_ends_once() {
        let blocked = Blocked::default();
        assert!(!blocked.end(Ending::Timeout), "no client is waiting");
        let waiting = blocked.begin();
        assert_eq!(waiting.ended().now_or_never(), None);
        assert!(blocked.end(Ending::Error));
        assert!(!blocked.end(Ending::Timeout), "the wait has ended already");
        assert_eq!(waiting.ended().now_or_never(), Some(Ending::Error));
        drop(waiting);
        assert_eq!(blocked.begin().ended().now_or_never(), None, "the next wait starts fresh");
        assert!(blocked.end(Ending::Gone));
        assert_eq!(blocked.begin().ended().now_or_never(), Some(Ending::Gone));
    }
}
