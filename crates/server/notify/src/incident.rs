//! An [`Incident`]: one fault, with the facts of its messages, and the message that a receiver needs next.
//!
//! Its topic is the kind of fault, and its *subjects* are the nodes, accounts or venues that it concerns. A
//! receiver gets its start, the start again for each new *revision*, and its end. A revision that a later
//! message has replaced is not sent any more.
//!
//! Nodes of the previous release read and merge incidents too, and drop the fields that they do not know. So
//! a new field needs a default, and must lose every merge with that default.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::delivery::{Delivery, Stage};
use crate::impact::Impact;
use crate::report::{End, Start};
use crate::silence::Silences;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Incident {
    pub id: IncidentId,
    pub start: Start,
    #[serde(default)]
    pub revision: Revision,
    pub end: Option<End>,
    /// The incident ends when all are over.
    pub subjects: BTreeMap<String, Subject>,
    /// A receiver that lacks the start gets nothing: the incident was a false alarm, or has ended under a
    /// silence.
    #[serde(rename = "is_refuted")]
    pub is_withdrawn: bool,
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

/// The latest version of an incident's start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Revision {
    /// 0 for the first start.
    pub number: u64,
    /// The facts that replace those of the first start.
    pub facts: Option<Start>,
    /// It reports that the incident has become worse. Any other revision after the first is a repetition.
    pub is_worse: bool,
    /// The worst impact of each subject that was reported so far.
    pub impacts: BTreeMap<String, Impact>,
    /// The time at which each node has first seen it, by that node's wall clock.
    pub first_seen_ms: BTreeMap<u64, i64>,
}

/// A message that a receiver has yet to get.
#[derive(Clone, Debug)]
pub(crate) struct Due {
    pub id: IncidentId,
    pub stage: Stage,
    /// The latest facts.
    pub start: Start,
    /// Set if the receiver has got an earlier start.
    pub update: Option<Update>,
    /// Set if the message is the end.
    pub end: Option<End>,
    pub priority: Priority,
    /// Sequence number among all messages.
    pub order: u64,
    /// Earlier attempts of any node that have left it unconfirmed.
    pub attempts: usize,
    /// The receiver's delivery before this message.
    pub delivery: Delivery,
}

/// The reason why a start is sent again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Update {
    Worse,
    Repeated,
}

/// The least goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    Critical,
    /// A warning that is sent as critical, because another problem has stopped trading.
    WarningDuringStop,
    Warning,
}

impl Incident {
    /// Whether this incident still reports this subject of a topic. If so, the subject begins no other.
    pub(crate) fn covers(&self, topic: &str, subject: &str) -> bool {
        self.id.topic == topic && self.subjects.get(subject).is_some_and(|subject| !subject.is_over)
    }

    /// Returns the facts of the latest revision.
    pub(crate) fn facts(&self) -> &Start {
        self.revision.facts.as_ref().unwrap_or(&self.start)
    }

    /// Returns the worst impact of a subject that was reported so far.
    pub(crate) fn reported_impact(&self, subject: &str) -> Impact {
        let recorded = self.revision.impacts.get(subject).copied();
        recorded.unwrap_or_else(|| Impact::shown_by(&self.start, subject))
    }

    /// Whether one of its own problems was reported as critical.
    pub(crate) fn is_critical(&self) -> bool {
        self.subjects.keys().any(|subject| self.reported_impact(subject).is_critical())
    }

    /// Whether silences cover the whole of its latest start.
    pub(crate) fn is_silenced(&self, silences: &Silences) -> bool {
        // The facts do not show which of several subjects has which of several codes.
        let problems = &self.facts().problems;
        let code = &problems.first.code;
        let is_ambiguous = self.subjects.len() > 1 && problems.others.iter().any(|other| other.code != *code);
        !is_ambiguous && self.subjects.keys().all(|subject| silences.cover(code, subject))
    }

    /// Withdraws a false alarm, unless a receiver has it already. It is over at once, so that it hides no
    /// true one.
    pub(crate) fn refute(&mut self) {
        if !self.deliveries.values().any(Delivery::has_started) {
            self.is_withdrawn = true;
            self.subjects.values_mut().for_each(|subject| subject.is_over = true);
        }
    }

    /// Returns the message that a receiver needs next, if it needs one.
    pub(crate) fn due(&self, receiver: &str, silences: &Silences) -> Option<Due> {
        let delivery = self.deliveries.get(receiver)?;
        let has_started = delivery.has_started();
        if self.is_withdrawn && !has_started {
            return None;
        }

        // A receiver gets the start first, even if the incident has already ended.
        let end = self.end.as_ref().filter(|_| has_started);
        let stage = if end.is_some() { Stage::End } else { Stage::Start(self.revision.number) };
        let attempts = delivery.needs(stage)?;
        if end.is_none() && self.is_silenced(silences) {
            return None;
        }

        let is_update = has_started && end.is_none() && self.revision.number > 0;
        let update = if self.revision.is_worse { Update::Worse } else { Update::Repeated };
        let start_order = if has_started { self.facts().order } else { self.start.order };
        Some(Due {
            id: self.id.clone(),
            stage,
            start: self.facts().clone(),
            update: is_update.then_some(update),
            end: end.cloned(),
            priority: self.priority(),
            order: end.map_or(start_order, |end| end.order),
            attempts,
            delivery: delivery.clone(),
        })
    }

    /// Returns the reason why a receiver has not confirmed the latest message, until it is given up.
    pub(crate) fn unconfirmed(&self, receiver: &str) -> Option<&str> {
        let error = self.deliveries.get(receiver)?.error()?;
        self.due(receiver, &Silences::default()).is_some().then_some(error)
    }

    fn priority(&self) -> Priority {
        if self.is_critical() {
            Priority::Critical
        } else if self.facts().is_critical() {
            Priority::WarningDuringStop
        } else {
            Priority::Warning
        }
    }

    pub(crate) fn merge(&mut self, mut other: Self) {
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
        self.revision.merge(other.revision);

        // If both have an end, every node keeps the lesser one.
        self.end = self.end.take().into_iter().chain(other.end).min();
        self.is_withdrawn |= other.is_withdrawn;
        for (receiver, theirs) in other.deliveries {
            self.deliveries.entry(receiver).or_default().merge(theirs);
        }
    }
}

impl Revision {
    /// Returns its age at a wall-clock time. That counts from the clock that was furthest ahead, so clocks
    /// that differ, or that make the same step one after the other, do not add to it.
    pub(crate) fn wall_age(&self, now_ms: i64) -> Duration {
        let since_ms = self.first_seen_ms.values().copied().max().unwrap_or(now_ms);
        Duration::from_millis(now_ms.saturating_sub(since_ms).try_into().unwrap_or(0))
    }

    fn merge(&mut self, mut other: Self) {
        if other.rank() > self.rank() {
            std::mem::swap(self, &mut other);
        }
        if other.number == self.number {
            for (node, theirs_ms) in other.first_seen_ms {
                let seen_ms = self.first_seen_ms.entry(node).or_insert(theirs_ms);
                *seen_ms = theirs_ms.max(*seen_ms);
            }
        }
    }

    /// The later revision wins. Of two with one number it is the milder one, so that a worse impact which
    /// only the other has seen is reported once more.
    fn rank(&self) -> Rank<'_> {
        let is_recorded = !self.impacts.is_empty();
        (self.number, is_recorded, Reverse(&self.impacts), &self.facts, self.is_worse)
    }
}

type Rank<'a> = (u64, bool, Reverse<&'a BTreeMap<String, Impact>>, &'a Option<Start>, bool);
