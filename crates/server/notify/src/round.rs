//! A [`Round`]: one diagnosis, as this node judges it.
//!
//! A node judges only what it can see: without a quorum it judges nothing but the quorum.

use std::time::Duration;

use wire::v1;

use crate::report::{Problems, Start, Trading, rank};
use crate::topic::{self, NODE, QUORUM, Symptom, Symptoms};

pub(crate) struct Round<'a> {
    pub view: &'a v1::Diagnosis,
    pub symptoms: Symptoms<'a>,
    pub node: u64,
    pub node_name: String,
    /// Time since the last round, by the monotonic clock.
    pub step: Duration,
}

impl<'a> Round<'a> {
    /// Whether the cluster commits, and its leader has answered.
    pub(crate) fn sees_leader(&self) -> bool {
        let leader = node_where(self.view, |member| Some(member.id) == self.view.leader);
        !self.symptoms.contains_key(QUORUM) && leader.is_some_and(|leader| !is_silent(leader))
    }

    pub(crate) fn sees(&self, topic: &str, subject: &str) -> bool {
        self.symptoms.get(topic).is_some_and(|subjects| subjects.contains_key(subject))
    }

    /// Whether this diagnosis is reliable about the presence or absence of a symptom.
    pub(crate) fn can_judge(&self, topic: &str, subject: &str) -> bool {
        if topic == QUORUM {
            return true;
        }

        // Without a quorum this node's state can be old. Without the leader's answer its warnings are
        // missing.
        if !self.sees_leader() {
            return false;
        }

        // A subject that is missing from a truncated list may still have the problem.
        let is_seen = self.sees(topic, subject);
        if !is_seen && topic::is_truncated(self.view, topic) {
            return false;
        }

        // A node that does not answer no longer reports its own problems, such as a full disk, but may still
        // have them. Only its absence can be judged, and crashes that the others have counted.
        let is_judged_by_others = topic == NODE || (is_seen && topic::is_recurrence(topic));
        is_judged_by_others || !node_where(self.view, |member| member.name == subject).is_some_and(is_silent)
    }

    /// Returns the delay of a symptom if it is there, and does not just follow from another problem.
    pub(crate) fn delay_of(&self, topic: &str, subject: &str) -> Option<Duration> {
        let symptom = self.symptoms.get(topic)?.get(subject)?;
        symptom.delay.filter(|_| self.can_judge(topic, subject))
    }

    /// Returns the symptoms of a topic that can cause a message now, with their subjects.
    pub(crate) fn reportable(&self, topic: &str) -> Vec<(&str, &Symptom<'a>)> {
        let mut reportable = Vec::new();
        for (subject, symptom) in self.symptoms.get(topic).into_iter().flatten() {
            if symptom.is_reportable && self.can_judge(topic, subject) {
                reportable.push((subject.as_str(), symptom));
            }
        }
        reportable
    }

    /// Returns the facts of a start that begins now, or `None` if the symptoms have no problems.
    pub(crate) fn facts(&self, topic: &str, symptoms: &[(&str, &Symptom<'a>)], order: u64) -> Option<Start> {
        let mut problems = Vec::new();
        for (_, symptom) in symptoms {
            problems.extend_from_slice(&symptom.problems);
        }
        problems.extend(topic::context(self.view, topic));

        let first = problems.iter().copied().min_by_key(|problem| rank(problem));
        let problems = Problems::of(problems)?;
        Some(Start {
            order,
            node: self.node_name.clone(),
            cluster_id: self.view.cluster_id.clone(),
            since_ms: self.view.at_unix_ms,
            trading: Trading::beside(self.view, first),
            problems,
            is_flapping: false,
        })
    }
}

pub(crate) fn node_where(
    view: &v1::Diagnosis,
    test: impl Fn(&v1::Member) -> bool,
) -> Option<&v1::DiagnosedNode> {
    view.nodes.iter().find(|node| node.member.as_ref().is_some_and(&test))
}

/// Whether a node has not answered. Every node that answers reports its version.
fn is_silent(node: &v1::DiagnosedNode) -> bool {
    node.version.is_none()
}
