//! The part of a node's shared state that matters only while it leads.

use std::collections::{BTreeMap, BTreeSet};

use domain::NodeId;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::environment::Environment;
use crate::leader::clock::LogClock;
use crate::leader::long_pause::LongPauses;
use crate::types::LogId;
use crate::write::authorized::OrderSink;
use crate::write::order_hold::OrderHold;

pub(crate) struct LeaderState {
    pub(crate) clock: LogClock,
    /// The controller, which sends the orders that this node authorises as the leader.
    pub(crate) orders: OrderSink,
    pub(crate) order_hold: OrderHold,
    /// The highest index for which a client at a follower waits.
    pub(crate) awaited: watch::Sender<u64>,
    /// The last entry that each follower has acknowledged. It decides only how soon the follower gets the
    /// next.
    pub(crate) acknowledged: Mutex<BTreeMap<u64, LogId>>,
    pub(crate) long_pauses: LongPauses,
    /// The voters and learners that are up, as this node sees it while it leads.
    pub(crate) voters_up: watch::Sender<Option<BTreeSet<NodeId>>>,
    /// Milliseconds by which the wall clocks of other members are ahead of this node's; empty unless it
    /// leads.
    pub(crate) clocks: watch::Sender<BTreeMap<NodeId, i64>>,
    /// The node that last refused to take over from this one, or gave no answer.
    pub(crate) transfer_refused: watch::Sender<Option<NodeId>>,
}

impl LeaderState {
    pub(crate) fn new(environment: &Environment) -> Self {
        Self {
            clock: LogClock::new(environment.clock.clone()),
            orders: OrderSink::default(),
            order_hold: OrderHold::default(),
            awaited: watch::Sender::default(),
            acknowledged: Mutex::default(),
            long_pauses: LongPauses::default(),
            voters_up: watch::Sender::default(),
            clocks: watch::Sender::default(),
            transfer_refused: watch::Sender::default(),
        }
    }

    /// Notes that a client at a follower waits until `index` is applied there. The streams of entries then
    /// send that commit without a pause.
    pub(crate) fn await_there(&self, index: u64) {
        self.awaited.send_if_modified(|highest| {
            let rises = index > *highest;
            *highest = index.max(*highest);
            rises
        });
    }
}
