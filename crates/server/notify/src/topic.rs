//! Sorts the problems of a diagnosis into *topics*, so that one fault is one incident.
//!
//! Most codes are a topic of their own. The faults of a node share one, as do the two outages of the cluster,
//! and an exchange that is down shares one with its circuit breaker. A *symptom* is a topic with one subject,
//! such as a node, and its problems.

use std::collections::BTreeMap;
use std::time::Duration;

use diagnosis::Code;
use domain::trading::BlockCause;
use wire::switch::Mode;
use wire::v1::{self, TradingMode};

use crate::impact::{Halts, Impact};
use crate::limits::{
    CRITICAL_SUBJECTS_RESERVED, FAULT_DELAY, LOST_STOP_DELAY, MINOR_DELAY, OUTAGE_DELAY, SUBJECTS_MAX,
    UNFINISHED_DELAY,
};
use crate::silence::Silences;

pub(crate) const QUORUM: &str = "quorum";
pub(crate) const NODE: &str = "node";
const EXCHANGE: &str = "exchange";

/// Subject of the problems beyond [`SUBJECTS_MAX`].
const OTHER_SUBJECTS: &str = "*";

/// The symptoms of a diagnosis, by topic and subject.
pub(crate) type Symptoms<'a> = BTreeMap<&'a str, BTreeMap<String, Symptom<'a>>>;

#[derive(Default)]
pub(crate) struct Symptom<'a> {
    /// The problems without a silence. The worst is the first.
    pub problems: Vec<&'a v1::Problem>,
    pub impact: Impact,
    /// Time for which it must last. `None` if it follows from another problem: it then causes no message, but
    /// keeps an incident open.
    pub delay: Option<Duration>,
    /// One of its problems neither follows from another nor has a silence.
    pub is_reportable: bool,
}

/// One problem, with its place among the symptoms.
#[derive(Clone)]
struct Sighting<'a> {
    problem: &'a v1::Problem,
    topic: &'a str,
    subject: String,
    delay: Option<Duration>,
    impact: Impact,
    is_silenced: bool,
    /// An open incident names its topic and subject.
    is_reported: bool,
}

/// Groups the problems of a diagnosis by topic and subject.
///
/// `is_reported` returns whether an open incident names a topic's subject.
pub(crate) fn symptoms<'a>(
    view: &'a v1::Diagnosis,
    silences: &Silences,
    is_reported: impl Fn(&str, &str) -> bool,
) -> Symptoms<'a> {
    let stops = Halts::of(view);
    let mut sightings = Vec::new();
    for problem in &view.problems {
        let Some((topic, delay)) = rule(&problem.code) else { continue };
        let subject = subject_of(problem, |subject| is_reported(topic, subject));
        let sighting = Sighting {
            problem,
            topic,
            delay: (!is_consequence(view, problem)).then_some(delay),
            impact: stops.impact_of(problem),
            is_silenced: silences.cover(&problem.code, &problem.subject),
            is_reported: is_reported(topic, &subject),
            subject,
        };

        sightings.push(sighting);
    }

    // Reported subjects always keep their places, so new ones get only those that are left.
    sightings.sort_by_key(|sighting| !sighting.is_reported);
    let mut symptoms = Symptoms::new();
    for sighting in sightings {
        add(&mut symptoms, sighting);
    }
    symptoms
}

/// Adds a problem to the symptom of its topic and subject. A symptom has the shortest delay of its problems.
fn add<'a>(symptoms: &mut Symptoms<'a>, sighting: Sighting<'a>) {
    let Sighting { problem, topic, subject, delay, impact, is_silenced, is_reported } = sighting;
    let subjects = symptoms.entry(topic).or_default();
    let limit = SUBJECTS_MAX + if impact.is_critical() { CRITICAL_SUBJECTS_RESERVED } else { 0 };
    let has_room = is_reported || subjects.len() < limit || subjects.contains_key(&subject);

    let symptom = subjects.entry(if has_room { subject } else { OTHER_SUBJECTS.to_owned() }).or_default();
    symptom.delay = symptom.delay.into_iter().chain(delay).min();
    if is_silenced {
        return;
    }

    let place = if impact.exceeds(symptom.impact) { 0 } else { symptom.problems.len() };
    symptom.problems.insert(place, problem);
    symptom.impact = symptom.impact.join(impact);
    symptom.is_reportable |= delay.is_some();
}

/// Returns the subject under which a problem is reported.
fn subject_of(problem: &v1::Problem, is_reported: impl Fn(&str) -> bool) -> String {
    if !is(problem, Code::ModeRestricted) {
        return problem.subject.clone();
    }

    // The subject of a mode is its text. It keeps the text of its incident's first mode, so that all modes of
    // one scope are one incident.
    let what = &problem.what;
    let beginning = what.rsplit_once(' ').map_or("", |(beginning, _)| beginning);
    let modes = [TradingMode::ReduceOnly, TradingMode::CancelOnly, TradingMode::Halted];
    let texts = modes.map(|mode| format!("{beginning} {}", Mode(mode)));
    let reported = std::iter::once(what).chain(&texts).find(|text| is_reported(text.as_str()));
    reported.unwrap_or(what).clone()
}

/// Returns the problems of other topics that a message should list: for a lost quorum, the nodes that are
/// missing.
pub(crate) fn context<'a>(view: &'a v1::Diagnosis, topic: &str) -> Vec<&'a v1::Problem> {
    if topic != QUORUM {
        return Vec::new();
    }

    let is_of_node = |problem: &v1::Problem| rule(&problem.code).is_some_and(|(topic, _)| topic == NODE);
    view.problems.iter().filter(|problem| is_of_node(problem)).collect()
}

/// Whether the diagnosis may have left out subjects of a topic. A node lists only [`SUBJECTS_MAX`] warnings
/// of one code.
pub(crate) fn is_truncated(view: &v1::Diagnosis, topic: &str) -> bool {
    view.notes.iter().filter(|note| note.code == topic).count() >= SUBJECTS_MAX
}

/// Returns the topic of a code and its delay, or `None` if it is never sent.
fn rule(name: &str) -> Option<(&str, Duration)> {
    // A node of a later version can report a new code.
    let Some(code) = Code::from_name(name) else { return Some((name, MINOR_DELAY)) };
    Some(match code {
        // An operator has chosen these states. A lower tolerance comes with a problem of a node.
        Code::NotInitialized | Code::NodeDraining | Code::UpgradeUnfinished | Code::NoFailureTolerance => {
            return None;
        }

        Code::NoQuorum | Code::NoCommits => (QUORUM, OUTAGE_DELAY),
        Code::ExchangeDown | Code::BreakerOpen => (EXCHANGE, OUTAGE_DELAY),
        Code::StopLost => (name, LOST_STOP_DELAY),
        Code::NodeLagging => (NODE, MINOR_DELAY),
        Code::NodeUnreachable
        | Code::NodeNotReplicating
        | Code::NodeNotServing
        | Code::DiskHangs
        | Code::NodeOutOfService
        | Code::NodeDataLost
        | Code::NodeNotAdded
        | Code::NodeOfOtherCluster => (NODE, FAULT_DELAY),

        // These are facts in the log, not observations, and the trader must know them at once.
        Code::KillSwitchEngaged
        | Code::ModeRestricted
        | Code::LossLimitReached
        | Code::OrdersFailing
        | Code::BalanceDiffers
        | Code::PositionDiffers
        | Code::JournalDiffers
        | Code::PositionLiquidated
        | Code::LiquidationNear
        | Code::StopFailed
        | Code::StopMissing
        | Code::ViewDiffers
        | Code::ExitRefused
        | Code::EntriesRefused
        | Code::TradesUnassigned
        | Code::BotMissing
        | Code::BotCrashLoop
        | Code::ElectionVacant
        | Code::ElectionFlapping
        | Code::StopCanceled => (name, Duration::ZERO),

        // A holder that renews with `SET` and then `EXPIRE` has no expiry for a moment.
        Code::ElectionEndless => (name, MINOR_DELAY),

        // The diagnosis has counted these over minutes. They have incidents of their own, because those of
        // the node and of the exchange end between two failures, or never begin.
        Code::NodeCrashLoop | Code::ExchangeFlapping => (name, Duration::ZERO),

        Code::LeaderNotActive
        | Code::DiskLow
        | Code::MemoryLow
        | Code::ReserveUsedUp
        | Code::KeyStoreFull
        | Code::OrderStoreFull
        | Code::PricesMissing
        | Code::AccountClosed
        | Code::SymbolsClosed
        | Code::StopTooLarge
        | Code::SettingsDiffer
        | Code::FlattenWaiting
        | Code::ExchangeOverloaded
        | Code::StandbysMissing
        | Code::BotCutOff
        | Code::OrdersUnclaimed
        | Code::StateUnsaved
        | Code::LeaseInOtherDatabase
        | Code::LeaseOfWrongType
        | Code::ExchangeUnreachable => (name, FAULT_DELAY),

        // These take hours or weeks to come, or are the result of a job.
        Code::BackupStale
        | Code::BackupAtRisk
        | Code::DrillOverdue
        | Code::DrillFailed
        | Code::TokenExpiring => (name, FAULT_DELAY),
        Code::PermissionsOff | Code::AlertsOff | Code::SecretReadable | Code::KeyWithdraws => {
            (name, MINOR_DELAY)
        }

        Code::VersionsDiffer
        | Code::TooFewVoters
        | Code::NodeRemoved
        | Code::MemberAddressDiffers
        | Code::TlsOptional
        | Code::HistoryIncomplete
        | Code::RestartUnsafe => (name, UNFINISHED_DELAY),

        _ => (name, MINOR_DELAY),
    })
}

/// Whether a topic is about failures that keep recurring, and not about any one of them.
pub(crate) fn is_recurrence(topic: &str) -> bool {
    topic == Code::NodeCrashLoop.as_str() || topic == Code::ExchangeFlapping.as_str()
}

/// Returns the topic that can take the place of this one, with the same subject, when things get worse.
pub(crate) fn successor(topic: &str) -> Option<&'static str> {
    match Code::from_name(topic)? {
        Code::DiskFilling => Some(Code::DiskLow.as_str()),
        Code::BackupAtRisk => Some(Code::BackupStale.as_str()),
        Code::DrillOverdue => Some(Code::DrillFailed.as_str()),
        Code::ExchangeFlapping => Some(EXCHANGE),
        _ => None,
    }
}

/// Whether another problem of the diagnosis explains this one.
fn is_consequence(view: &v1::Diagnosis, problem: &v1::Problem) -> bool {
    if is_recurrence(&problem.code) {
        return false;
    }
    if problem.caused_by.is_some() {
        return true;
    }

    // The diagnosis blames an exchange only if several nodes fail to reach it. A single node's failure opens
    // the breaker, too.
    if is(problem, Code::ExchangeUnreachable) {
        return view.breakers.iter().any(|breaker| breaker.state() == v1::BreakerState::Open);
    }

    // A finding that blocks its account is a problem of its own, whose text names the block.
    let account = view.accounts.iter().find(|account| account.account == problem.subject);
    let block = account.and_then(|account| account.closure.as_ref());
    is(problem, Code::AccountClosed)
        && block.is_some_and(|block| block.code == BlockCause::Difference.as_str())
}

/// Whether problems of `topic` are usual during the recovery from an incident of `cause`.
pub(crate) fn is_aftermath(topic: &str, cause: &str) -> bool {
    let is_one_of = |codes: &[Code]| codes.iter().any(|code| code.as_str() == topic);
    let is_of_reconciliation = is_one_of(&[
        Code::LeaderNotActive,
        Code::AccountClosed,
        Code::SymbolsClosed,
        Code::OrdersUnresolved,
        Code::EventsInterrupted,
        Code::ComparisonFailed,
        Code::RowsUnreadable,
        Code::CountdownFailed,
        Code::IncomeUnread,
        Code::VerificationBehind,
        Code::SettingsUnread,
    ]);

    match cause {
        QUORUM => {
            is_of_reconciliation || topic == NODE || is_one_of(&[Code::StandbysMissing, Code::StateUnsaved])
        }
        EXCHANGE => is_of_reconciliation || is_one_of(&[Code::ExchangeUnreachable, Code::BotCutOff]),
        _ => false,
    }
}

fn is(problem: &v1::Problem, code: Code) -> bool {
    problem.code == code.as_str()
}
