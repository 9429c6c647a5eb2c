//! The [`Ledger`]: the incidents that a node knows, and which of their messages were delivered.
//!
//! It is not in the log, because it must work without a quorum. Each node keeps a copy on its disk, and
//! merges it with those of the others. Everything in it only grows, so merges in any order give the same
//! result, and none depends on a clock.
//!
//! An *incident* is one fault, with a start message and an end message. Its *topic* is the kind of fault, and
//! its *subjects* are the nodes, accounts or venues that it concerns.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::limits::ENDED_INCIDENTS_MAX;
use crate::report::{End, Start};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ledger {
    pub(crate) incidents: Vec<Incident>,
    /// Highest number of an incident that was dropped. New numbers are above it, so no id is used twice.
    forgotten: u64,
    /// The plans by node id. Only that node changes its entry.
    plans: BTreeMap<u64, Plan>,
}

/// A node's statement whether it is about to stop on purpose.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Plan {
    version: u64,
    is_leaving: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Incident {
    pub id: IncidentId,
    pub start: Start,
    pub end: Option<End>,
    /// The incident ends when all are over.
    pub subjects: BTreeMap<String, Subject>,
    /// A node reported a lost quorum that the others never lost. A start that was not delivered yet is
    /// withdrawn.
    pub is_refuted: bool,
    /// The deliveries by the name of the receiver. One that was added after the end has no entry, and gets
    /// nothing.
    pub deliveries: BTreeMap<String, Delivery>,
}

/// Nodes that see the same fault choose the same id, even while they cannot reach each other.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct IncidentId {
    pub topic: String,
    pub number: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Subject {
    /// Grows while any node sees the symptom.
    pub sightings: u64,
    pub is_over: bool,
}

/// An end is due for each start that it has not followed yet: a node that was cut off can have sent one after
/// the others' end.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Delivery {
    /// The nodes that have delivered the start.
    started_by: BTreeSet<u64>,
    /// Those of them whose start was followed by the end.
    ended_for: BTreeSet<u64>,
}

/// A message that a receiver has yet to get.
#[derive(Clone, Debug)]
pub(crate) struct Due {
    pub id: IncidentId,
    pub start: Start,
    /// Set if the message is the end.
    pub end: Option<End>,
    started_by: BTreeSet<u64>,
}

impl Ledger {
    pub(crate) fn get(&self, id: &IncidentId) -> Option<&Incident> {
        self.incidents.iter().find(|incident| incident.id == *id)
    }

    pub(crate) fn open(&self) -> impl Iterator<Item = &Incident> {
        self.incidents.iter().filter(|incident| incident.end.is_none())
    }

    /// Whether an open incident already reports this subject of a topic.
    pub(crate) fn covers(&self, topic: &str, subject: &str) -> bool {
        self.open().any(|open| open.covers(topic, subject))
    }

    /// Returns the id for a new incident. Its number is above all of the topic, dropped ones included.
    pub(crate) fn next_id(&self, topic: &str) -> IncidentId {
        let of_topic = self.incidents.iter().filter(|incident| incident.id.topic == topic);
        let last = of_topic.map(|incident| incident.id.number).max();
        IncidentId { topic: topic.to_owned(), number: last.unwrap_or(0).max(self.forgotten) + 1 }
    }

    /// Returns a sequence number above that of every known message. Receivers get messages in this order.
    pub(crate) fn next_order(&self) -> u64 {
        let mut highest = 0;
        for incident in &self.incidents {
            let end_order = incident.end.as_ref().map_or(0, |end| end.order);
            highest = end_order.max(incident.start.order).max(highest);
        }
        highest + 1
    }

    pub(crate) fn is_leaving(&self, node: u64) -> bool {
        self.plans.get(&node).is_some_and(|plan| plan.is_leaving)
    }

    /// Records whether a node is about to stop on purpose. A change gets a higher version, which wins merges.
    pub(crate) fn set_leaving(&mut self, node: u64, is_leaving: bool) {
        if self.is_leaving(node) != is_leaving {
            let plan = self.plans.entry(node).or_default();
            *plan = Plan { version: plan.version + 1, is_leaving };
        }
    }

    /// Returns the oldest message that a receiver has yet to get.
    pub(crate) fn due(&self, receiver: &str) -> Option<Due> {
        let orders =
            self.incidents.iter().filter_map(|incident| Some((incident.due_order(receiver)?, incident)));
        let (_, incident) = orders.min_by_key(|(order, incident)| (*order, &incident.id))?;

        // A receiver gets the start first, even if the incident has already ended.
        let started_by = incident.deliveries[receiver].started_by.clone();
        let end = incident.end.clone().filter(|_| !started_by.is_empty());
        Some(Due { id: incident.id.clone(), start: incident.start.clone(), end, started_by })
    }

    /// Records that `node` has delivered a message.
    pub(crate) fn delivered(&mut self, receiver: &str, due: &Due, node: u64) {
        let Some(incident) = self.incidents.iter_mut().find(|incident| incident.id == due.id) else { return };
        let delivery = incident.deliveries.entry(receiver.to_owned()).or_default();
        if due.end.is_some() {
            delivery.ended_for.extend(&due.started_by);
        } else {
            delivery.started_by.insert(node);
        }
    }

    /// Adds everything that another node's ledger knows.
    pub(crate) fn merge(&mut self, other: Self) {
        self.forgotten = self.forgotten.max(other.forgotten);
        for (node, plan) in other.plans {
            let known = self.plans.entry(node).or_default();
            *known = plan.max(*known);
        }

        for incident in other.incidents {
            match self.incidents.iter_mut().find(|known| known.id == incident.id) {
                Some(known) => known.merge(incident),
                None => self.incidents.push(incident),
            }
        }
        self.forget_oldest();
    }

    /// Drops the ended incidents beyond [`ENDED_INCIDENTS_MAX`].
    pub(crate) fn forget_oldest(&mut self) {
        let ends =
            self.incidents.iter().filter_map(|incident| Some((incident.end.as_ref()?.order, &incident.id)));
        let mut ends = Vec::from_iter(ends);
        ends.sort();

        let excess = ends.len().saturating_sub(ENDED_INCIDENTS_MAX);
        let oldest = Vec::from_iter(ends[..excess].iter().map(|(_, id)| (*id).clone()));
        self.forgotten = oldest.iter().map(|id| id.number).fold(self.forgotten, u64::max);
        self.incidents.retain(|incident| !oldest.contains(&incident.id));
    }

    /// Returns the part that a restart needs. Sightings change every round, and would keep the disk busy.
    pub(crate) fn durable(&self) -> Self {
        let mut durable = self.clone();
        for subject in durable.incidents.iter_mut().flat_map(|incident| incident.subjects.values_mut()) {
            subject.sightings = 0;
        }
        durable
    }
}

impl Incident {
    /// Whether this incident still reports this subject of a topic. If so, the subject begins no other.
    pub(crate) fn covers(&self, topic: &str, subject: &str) -> bool {
        self.id.topic == topic && self.subjects.get(subject).is_some_and(|subject| !subject.is_over)
    }

    /// Withdraws a false alarm, unless a receiver has it already. It is over at once, so that it hides no
    /// true one.
    pub(crate) fn refute(&mut self) {
        if self.deliveries.values().all(|delivery| delivery.started_by.is_empty()) {
            self.is_refuted = true;
            self.subjects.values_mut().for_each(|subject| subject.is_over = true);
        }
    }

    /// Returns the sequence number of the message that a receiver needs next, if it needs one.
    fn due_order(&self, receiver: &str) -> Option<u64> {
        let Delivery { started_by, ended_for } = self.deliveries.get(receiver)?;
        if started_by.is_empty() {
            return (!self.is_refuted).then_some(self.start.order);
        }

        // The end is due until it has followed the start of every node, so again if a node delivers the start
        // after it.
        let end = self.end.as_ref()?;
        (!started_by.is_subset(ended_for)).then_some(end.order)
    }

    fn merge(&mut self, mut other: Self) {
        // Two nodes can report different starts under one id. Every node keeps the lesser one, with its
        // subjects. A subject that only the other names begins an incident of its own.
        if other.start < self.start {
            std::mem::swap(self, &mut other);
        }
        for (name, subject) in &mut self.subjects {
            let theirs = other.subjects.get(name).copied().unwrap_or_default();
            subject.sightings = subject.sightings.max(theirs.sightings);
            subject.is_over |= theirs.is_over;
        }

        // If both have an end, every node keeps the lesser one.
        self.end = self.end.take().into_iter().chain(other.end).min();
        self.is_refuted |= other.is_refuted;
        for (receiver, theirs) in other.deliveries {
            let delivery = self.deliveries.entry(receiver).or_default();
            delivery.started_by.extend(theirs.started_by);
            delivery.ended_for.extend(theirs.ended_for);
        }
    }
}
