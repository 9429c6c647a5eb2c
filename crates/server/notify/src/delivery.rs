//! A [`Delivery`]: the messages of one incident that one receiver has got, as all nodes know it.
//!
//! A message is *unconfirmed* if it got no answer, or if the receiver has refused just this message. It then
//! counts as sent, so that the incident's next message need not wait for it, and gets more attempts until
//! that one comes. Only an end is given up. Any other failure is the receiver's or the node's, and leaves no
//! trace here.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::limits::ATTEMPTS_MAX;

/// An end is due for each start that it has not followed yet: a node that was cut off can have sent one after
/// the others' end.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Delivery {
    /// The nodes that have sent a start.
    started_by: BTreeSet<u64>,
    /// Those of them whose first start was followed by the end.
    ended_for: BTreeSet<u64>,
    /// The number of starts that each node has sent after its first.
    further_starts: BTreeMap<u64, u64>,
    /// Those of them that were followed by the end.
    further_ended: BTreeMap<u64, u64>,
    latest: Option<Receipt>,
}

/// The place of a message among those of its incident.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Stage {
    /// The start with the facts of this revision.
    Start(u64),
    End,
}

/// The result of the attempts to deliver one message. The greater receipt is the later one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Receipt {
    pub stage: Stage,
    pub is_accepted: bool,
    pub attempts: usize,
    /// The reason why it is unconfirmed. Empty if it was accepted.
    pub error: String,
}

impl Delivery {
    pub(crate) fn has_started(&self) -> bool {
        !self.started_by.is_empty()
    }

    /// Returns the number of attempts so far, if the receiver still needs this message.
    pub(crate) fn needs(&self, stage: Stage) -> Option<usize> {
        let is_unsent = if stage == Stage::End {
            !self.started_by.is_subset(&self.ended_for) || self.further_starts != self.further_ended
        } else {
            !self.has_started() || stage > self.latest.as_ref().map_or(Stage::Start(0), |latest| latest.stage)
        };
        if is_unsent {
            return Some(0);
        }

        let latest = self.latest.as_ref().filter(|latest| latest.stage == stage && !latest.is_accepted)?;
        let is_given_up = stage == Stage::End && latest.attempts >= ATTEMPTS_MAX;
        (!is_given_up).then_some(latest.attempts)
    }

    /// Returns the reason why the latest message is unconfirmed, if it is.
    pub(crate) fn error(&self) -> Option<&str> {
        self.latest.as_ref().filter(|latest| !latest.is_accepted).map(|latest| latest.error.as_str())
    }

    /// Records that `node` has sent a message. `before` is this delivery when the request began: an end does
    /// not follow a start that became known later.
    pub(crate) fn record(&mut self, node: u64, receipt: Receipt, before: &Self) {
        if receipt.stage == Stage::End {
            self.ended_for.extend(&before.started_by);
            raise_counts(&mut self.further_ended, &before.further_starts);
        } else if !self.started_by.insert(node) {
            *self.further_starts.entry(node).or_default() += 1;
        }
        self.latest = self.latest.take().max(Some(receipt));
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.started_by.extend(other.started_by);
        self.ended_for.extend(other.ended_for);
        raise_counts(&mut self.further_starts, &other.further_starts);
        raise_counts(&mut self.further_ended, &other.further_ended);
        self.latest = self.latest.take().max(other.latest);
    }
}

fn raise_counts(counts: &mut BTreeMap<u64, u64>, others: &BTreeMap<u64, u64>) {
    for (&node, &other) in others {
        let count = counts.entry(node).or_default();
        *count = other.max(*count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn send(delivery: &mut Delivery, node: u64, stage: Stage) {
        let before = delivery.clone();
        delivery.record(
            node,
            Receipt { stage, is_accepted: true, attempts: 1, error: String::new() },
            &before,
        );
    }

    #[test]
    fn end_follows_repetition_of_isolated_node() {
        let mut majority = Delivery::default();
        send(&mut majority, 3, Stage::Start(0));
        let mut isolated = majority.clone();
        send(&mut majority, 1, Stage::End);
        assert_eq!(majority.needs(Stage::End), None);

        send(&mut isolated, 3, Stage::Start(1));
        majority.merge(isolated);
        assert_eq!(majority.needs(Stage::End), Some(0));

        send(&mut majority, 2, Stage::End);
        assert_eq!(majority.needs(Stage::End), None);
    }
}
