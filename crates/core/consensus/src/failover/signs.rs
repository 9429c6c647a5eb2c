//! The last signs of life of a leader, as this node saw them.
//!
//! A follower suspects its leader by them, and the duration of a failover is measured from them. The end of
//! this node's own leadership counts as a sign too. A message of a deposed leader must never end the
//! suspicion of its successor.

use domain::NodeId;
use tokio::sync::watch;

/// The shared [`LastSigns`]. Every change wakes the subscribers, except a message from a leader
/// that was neither suspected nor had a broken stream.
#[derive(Default)]
pub(crate) struct Signs(watch::Sender<LastSigns>);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LastSigns {
    pub(crate) leader: Option<NodeId>,
    term: u64,
    /// When the leader was last heard, on the monotonic clock.
    pub(crate) heard_ns: u64,
    /// Whether a stream from the leader has ended since.
    pub(crate) broken: bool,
    /// The term whose leader this node has suspected since. A leader suspects itself after a hand-over that
    /// no node took.
    pub(crate) suspected: Option<u64>,
    /// When the leader asked this node to take over. It may go on for a moment and be heard after that.
    pub(crate) handed_over_ns: Option<u64>,
}

impl Signs {
    /// Records a message of the leader of `term`. A deposed leader that does not know it yet is ignored.
    pub(crate) fn heard(&self, leader: NodeId, term: u64, now_ns: u64) {
        self.0.send_if_modified(|signs| {
            if term < signs.term {
                return false;
            }

            // A message clears `broken` and `suspected`. A hand-over stays recorded until another leader is
            // heard.
            let leader = Some(leader);
            let handed_over_ns = if signs.leader == leader { signs.handed_over_ns } else { None };
            let was_in_doubt = signs.broken || signs.suspected.is_some();
            *signs = LastSigns { leader, term, heard_ns: now_ns, handed_over_ns, ..LastSigns::default() };

            // Subscribers are woken only when one of the two was cleared, not at every heartbeat.
            was_in_doubt
        });
    }

    /// Records that a stream from `leader` has ended. It counts only if that is the leader that was last
    /// heard.
    pub(crate) fn broken(&self, leader: NodeId) {
        self.0.send_modify(|signs| signs.broken |= signs.leader == Some(leader));
    }

    /// Records a suspicion. The next message of a leader ends it.
    pub(crate) fn suspect(&self, term: u64) {
        self.0.send_modify(|signs| signs.suspected = Some(term));
    }

    /// Records that the leader has asked this node to take over.
    pub(crate) fn handed_over(&self, now_ns: u64) {
        self.0.send_modify(|signs| signs.handed_over_ns = Some(now_ns));
    }

    pub(crate) fn get(&self) -> LastSigns {
        *self.0.borrow()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<LastSigns> {
        self.0.subscribe()
    }

    pub(crate) async fn wait_for(&self, condition: impl FnMut(&LastSigns) -> bool) {
        // The wait cannot fail: the sender is in `self`.
        let _ = self.0.subscribe().wait_for(condition).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_may_be_heard_after_hand_over() {
        let signs = Signs::default();
        signs.heard(NodeId(1), 1, 10);
        signs.handed_over(20);
        signs.heard(NodeId(1), 1, 30);
        assert_eq!(signs.get().handed_over_ns, Some(20));
        signs.heard(NodeId(2), 2, 40);
        assert_eq!(signs.get().handed_over_ns, None);
    }

    #[test]
    fn deposed_leader_ends_no_suspicion() {
        let signs = Signs::default();
        signs.heard(NodeId(2), 2, 10);
        signs.suspect(2);
        signs.heard(NodeId(1), 1, 20);
        assert_eq!((signs.get().suspected, signs.get().heard_ns), (Some(2), 10));
        signs.heard(NodeId(2), 2, 30);
        assert_eq!(signs.get().suspected, None);
    }
}
