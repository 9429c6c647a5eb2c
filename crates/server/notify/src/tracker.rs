//! The [`Tracker`]: turns a node's diagnoses into the starts and ends of incidents in its ledger. It does no
//! I/O and reads no clock.
//!
//! No node is in charge. Any node begins an incident when a symptom has lasted for its delay, and any node
//! ends it when no node has seen the symptom for some time. A symptom with a silence begins no incident until
//! the silence has expired.
//!
//! The *aftermath* of an incident is the problems that are usual during the recovery from it.

use std::collections::BTreeMap;
use std::time::Duration;

use wire::v1;

use crate::incident::{Incident, IncidentId, Revision, Subject};
use crate::ledger::Ledger;
use crate::limits::{
    CHANGE_DELAY, END_DELAY, FLAPPING_END_DELAY, FLAPPING_REPEATS, FLAPPING_WINDOW, MINOR_DELAY,
    OUTAGE_DELAY, PLANNED_STOP_DELAY, ROUND_GAP_MAX,
};
use crate::report::{End, Trading, one_line};
use crate::reviser::Reviser;
use crate::round::{Round, node_where};
use crate::silence::Silences;
use crate::topic::{self, NODE, QUORUM, is_aftermath};

pub(crate) struct Tracker {
    node: u64,
    pub ledger: Ledger,
    /// The symptoms without an incident, by topic and subject.
    pending: BTreeMap<(String, String), Pending>,
    /// The subjects of open incidents.
    absences: BTreeMap<(IncidentId, String), Absence>,
    reviser: Reviser,
    observed_at: Option<Duration>,
    /// Time since which this node has seen a quorum in every round.
    quorum_since: Option<Duration>,
}

struct Pending {
    /// Share of its delay for which the symptom has lasted. It falls while the symptom is away, so a node
    /// that crashes again and again is reported if it is down most of the time.
    progress: f64,
    /// The delay of its topic, by which the progress falls.
    delay: Duration,
    since_ms: i64,
}

/// The time for which the sightings of a subject have not grown.
#[derive(Clone, Copy, Default)]
struct Absence {
    sightings: u64,
    length: Duration,
}

impl Tracker {
    pub(crate) fn new(node: u64, ledger: Ledger) -> Self {
        let (pending, absences, reviser) = Default::default();
        Self { node, ledger, pending, absences, reviser, observed_at: None, quorum_since: None }
    }

    /// Takes a diagnosis at a monotonic time. `receivers` are the names of those that get messages.
    pub(crate) fn observe(
        &mut self,
        view: &v1::Diagnosis,
        silences: &Silences,
        now: Duration,
        receivers: &[String],
    ) {
        // A node before `init`, or after its removal, has no cluster to report on.
        let Some(this_node) = node_where(view, |member| member.id == self.node) else { return };
        if this_node.removed || view.cluster_id.is_empty() {
            return;
        }

        let is_draining = this_node.status.as_ref().is_some_and(|status| status.draining);
        self.ledger.set_leaving(self.node, is_draining);

        // This node saw nothing during a long gap, as when it was frozen, so only a part of the gap counts.
        let gap = self.observed_at.replace(now).map_or(Duration::ZERO, |last| now - last);
        let node_name = this_node.member.as_ref().map(|member| one_line(&member.name)).unwrap_or_default();
        let symptoms = topic::symptoms(view, silences, |topic, subject| self.ledger.covers(topic, subject));
        let round = Round { view, symptoms, node: self.node, node_name, step: gap.min(ROUND_GAP_MAX) };

        // The quorum may have been lost during such a gap.
        let steady_since = self.quorum_since.filter(|_| gap <= ROUND_GAP_MAX);
        self.quorum_since = round.sees_leader().then(|| steady_since.unwrap_or(now));

        self.weigh_symptoms(&round);
        self.end_incidents(&round);
        self.reviser.revise(&mut self.ledger, &round);
        self.begin_incidents(&round);

        for incident in &mut self.ledger.incidents {
            if incident.end.is_some() {
                // A start that a silence has held back is of no use any more.
                incident.is_withdrawn |= incident.is_silenced(silences);
                continue;
            }

            // A receiver that was added during an incident gets its messages, too.
            for receiver in receivers {
                incident.deliveries.entry(receiver.clone()).or_default();
            }
        }
    }

    /// Takes the ledger of another node.
    pub(crate) fn merge(&mut self, mut other: Ledger, now: Duration) {
        // A node that was cut off from peers and receivers returns with the news of a lost quorum. If this
        // node had one all the time, that is a false alarm.
        let is_watching = self.observed_at.is_some_and(|last| now - last <= ROUND_GAP_MAX);
        let had_quorum = is_watching && self.quorum_since.is_some_and(|since| now - since >= OUTAGE_DELAY);
        if had_quorum {
            for incident in &mut other.incidents {
                if incident.id.topic == QUORUM && self.ledger.get(&incident.id).is_none() {
                    incident.refute();
                }
            }
        }
        self.ledger.merge(other);
    }

    /// Records that this node stops on purpose, if it belongs to a cluster.
    pub(crate) fn leave(&mut self) {
        if self.observed_at.is_some() {
            self.ledger.set_leaving(self.node, true);
        }
    }

    /// Updates the progress of the symptoms without an incident: it grows while they are present, and falls
    /// while they are absent. At 1 an incident begins, and below 0 the symptom is forgotten.
    fn weigh_symptoms(&mut self, round: &Round<'_>) {
        let ledger = &self.ledger;

        self.pending.retain(|(topic, subject), pending| {
            // The symptom is absent, or only follows from another problem.
            if round.can_judge(topic, subject) && round.delay_of(topic, subject).is_none() {
                pending.progress -= share(round.step, pending.delay);
            }
            pending.progress >= 0.0 && !ledger.covers(topic, subject)
        });

        for (&topic, subjects) in &round.symptoms {
            for (subject, symptom) in subjects.iter().filter(|(subject, _)| !ledger.covers(topic, subject)) {
                let Some(delay) = round.delay_of(topic, subject) else { continue };
                // A symptom that is to be expected now must last longer.
                let extended = delay.max(grace(ledger, round, topic, subject));

                // The time before the first sighting does not count, unless the topic has no delay at all.
                let since_ms = round.view.at_unix_ms;
                let pending = self
                    .pending
                    .entry((topic.to_owned(), subject.clone()))
                    .and_modify(|pending| pending.progress += share(round.step, extended))
                    .or_insert(Pending { progress: share(Duration::ZERO, extended), delay, since_ms });

                // A symptom with a silence stops short of its delay.
                if !symptom.is_reportable {
                    let limit = (1.0 - share(CHANGE_DELAY, extended)).max(0.0);
                    pending.progress = pending.progress.min(limit);
                }
            }
        }
    }

    /// Ends each incident whose subjects no node has seen for the end delay.
    fn end_incidents(&mut self, round: &Round<'_>) {
        let order = self.ledger.next_order();
        let previous_absences = std::mem::take(&mut self.absences);

        for incident in self.ledger.open_mut() {
            let topic = incident.id.topic.as_str();

            // An incident lasts through its aftermath, so that its end means that all is well.
            let is_recovering = self.pending.keys().any(|(other, subject)| {
                is_aftermath(other, topic)
                    && round.reportable(other).iter().any(|(seen, _)| *seen == subject.as_str())
            });
            // The count of recurring failures can be missing for a moment after each.
            let end_delay = if incident.start.is_flapping {
                FLAPPING_END_DELAY
            } else if is_recovering || topic::is_recurrence(topic) {
                MINOR_DELAY
            } else {
                END_DELAY
            };

            let mut last_absence = Duration::ZERO;
            for (name, subject) in incident.subjects.iter_mut().filter(|(_, subject)| !subject.is_over) {
                let key = (incident.id.clone(), name.clone());
                let absence =
                    count_sighting(round, topic, name, subject, previous_absences.get(&key).copied());
                subject.is_over = absence.length >= end_delay;
                last_absence = absence.length;
                self.absences.insert(key, absence);
            }

            if incident.subjects.values().all(|subject| subject.is_over) {
                // The end is dated back to the last sighting. The time of an aftermath still counts as part
                // of the incident.
                let absence =
                    if incident.start.is_flapping { last_absence } else { last_absence.min(END_DELAY) };
                let at_ms = round.view.at_unix_ms - absence.as_millis() as i64;
                incident.end = Some(End {
                    order,
                    node: round.node_name.clone(),
                    at_ms,
                    trading: Trading::of(round.view),
                });
            }
        }
        self.ledger.forget_oldest();
    }

    /// Begins an incident for each topic with a symptom that has lasted. It takes all pending subjects of the
    /// topic: bots that die with one machine are one message.
    fn begin_incidents(&mut self, round: &Round<'_>) {
        for &topic in round.symptoms.keys() {
            let mut symptoms = Vec::new();
            let mut has_lasted = false;
            let mut since_ms = round.view.at_unix_ms;
            for (subject, symptom) in round.reportable(topic) {
                let Some(pending) = self.pending.get(&(topic.to_owned(), subject.to_owned())) else {
                    continue;
                };
                has_lasted |= pending.progress >= 1.0;
                symptoms.push((subject, symptom));

                // The incident dates from the first sighting, or from a problem's own start if that is
                // earlier.
                let own_starts = symptom.problems.iter().filter_map(|problem| problem.since_unix_ms);
                since_ms = own_starts.fold(since_ms.min(pending.since_ms), i64::min);
            }
            if !has_lasted {
                continue;
            }

            // The headline names a critical problem, if there is one.
            symptoms.sort_by_key(|(_, symptom)| !symptom.impact.is_critical());
            let Some(mut start) = round.facts(topic, &symptoms, self.ledger.next_order()) else { continue };
            start.since_ms = since_ms;
            start.is_flapping = symptoms.iter().any(|(subject, _)| self.is_flapping(topic, subject, round));

            let impacts = symptoms.iter().map(|&(subject, symptom)| (subject.to_owned(), symptom.impact));
            let incident = Incident {
                id: self.ledger.next_id(topic),
                start,
                revision: Revision { impacts: impacts.collect(), ..Revision::default() },
                end: None,
                subjects: symptoms
                    .iter()
                    .map(|&(subject, _)| (subject.to_owned(), Subject::default()))
                    .collect(),
                is_withdrawn: false,
                deliveries: BTreeMap::new(),
            };
            self.pending.retain(|(topic, subject), _| !incident.covers(topic, subject));
            self.ledger.incidents.push(incident);
        }
    }

    /// Whether at least [`FLAPPING_REPEATS`] incidents of this subject have ended within [`FLAPPING_WINDOW`].
    fn is_flapping(&self, topic: &str, subject: &str, round: &Round<'_>) -> bool {
        let window_ms = FLAPPING_WINDOW.as_millis() as i64;
        let repeats = self.ledger.incidents.iter().filter(|incident| {
            let is_recent =
                incident.end.as_ref().is_some_and(|end| round.view.at_unix_ms - end.at_ms < window_ms);
            is_recent && incident.id.topic == topic && incident.subjects.contains_key(subject)
        });
        repeats.count() >= FLAPPING_REPEATS
    }
}

/// Counts a sighting of an incident's subject if there is one, and returns its absence since the last.
fn count_sighting(
    round: &Round<'_>,
    topic: &str,
    name: &str,
    subject: &mut Subject,
    before: Option<Absence>,
) -> Absence {
    // An end reads as an all-clear, so an incident lasts while a worse problem has taken its place.
    let is_succeeded = topic::successor(topic).is_some_and(|successor| round.sees(successor, name));
    let can_judge = round.can_judge(topic, name);
    if can_judge && (round.sees(topic, name) || is_succeeded) {
        subject.sightings += 1;
    }

    // Sightings of other nodes arrive with their ledgers, and end the absence too.
    let unchanged = before.filter(|before| can_judge && before.sightings == subject.sightings);
    let length = unchanged.map_or(Duration::ZERO, |before| before.length + round.step);
    Absence { sightings: subject.sightings, length }
}

/// Returns the time for which a symptom is to be expected, because of planned work or another incident.
fn grace(ledger: &Ledger, round: &Round<'_>, topic: &str, subject: &str) -> Duration {
    // A learner was added a moment ago, and its machine may not be installed yet. A node that is leaving has
    // announced a drain or a stop.
    let member =
        node_where(round.view, |member| member.name == subject).and_then(|node| node.member.as_ref());
    if topic == NODE && member.is_some_and(|member| !member.voter || ledger.is_leaving(member.id)) {
        return PLANNED_STOP_DELAY;
    }

    let mut causes = ledger.open().map(|open| open.id.topic.as_str()).chain(round.symptoms.keys().copied());
    if causes.any(|cause| is_aftermath(topic, cause)) { MINOR_DELAY } else { Duration::ZERO }
}

/// Returns the fraction of a delay that `time` makes up. A delay of zero has always passed in full.
fn share(time: Duration, delay: Duration) -> f64 {
    if delay.is_zero() { 1.0 } else { time.div_duration_f64(delay) }
}
