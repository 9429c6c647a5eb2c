//! Source of the messages that a node delivers: the log, or for a Sentinel the changes of the leader.
//!
//! The server waits for the next messages all the time, and passes them to the hub. If messages were lost,
//! the [`EventBatch`] reports it, and the hub disconnects the subscribers.

use consensus::EventBatch;
use domain::Event;

use crate::group::Group;
use crate::options::Purpose;
use crate::sentinel::LeaderChanges;

pub(crate) enum Source {
    /// Messages and key events, in the order of the log.
    Log,
    /// Changes of the leader, for a Sentinel.
    Leader(LeaderChanges),
}

impl Source {
    pub(crate) fn new(group: &impl Group, purpose: &Purpose) -> Self {
        match purpose {
            Purpose::Keys => Self::Log,
            Purpose::Sentinel { master } => Self::Leader(LeaderChanges::new(group, master)),
        }
    }

    /// Waits for messages to deliver. Cancel-safe.
    pub(crate) async fn next(&mut self, group: &impl Group) -> EventBatch {
        match self {
            Self::Log => group.hear().await,
            // This message has no log entry. The greatest index makes every subscription receive it.
            Self::Leader(news) => {
                let event = Event::Published(news.next(group).await);
                EventBatch { lost: false, entries: vec![(u64::MAX, vec![event])] }
            }
        }
    }
}
