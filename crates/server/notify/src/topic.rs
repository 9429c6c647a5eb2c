//! Sorts the problems of a diagnosis into *topics*, so that one fault is one incident.
//!
//! Most codes are a topic of their own. The faults of a node share one, as do the two outages of the cluster,
//! and an exchange that is down shares one with its circuit breaker. A *symptom* is a topic with one subject,
//! such as a node, and its problems.

use std::collections::BTreeMap;
use std::time::Duration;

use diagnosis::Code;
use domain::trading::BlockCause;
use wire::v1;

use crate::limits::{
    FAULT_DELAY, LOST_STOP_DELAY, MINOR_DELAY, OUTAGE_DELAY, SUBJECTS_MAX, UNFINISHED_DELAY,
};

pub(crate) const QUORUM: &str = "quorum";
pub(crate) const NODE: &str = "node";
const EXCHANGE: &str = "exchange";

/// Topic of a certificate that has become critical. Its warning was sent weeks before.
const CERTIFICATE_CRITICAL: &str = "certificate_critical";

/// Subject of the problems beyond [`SUBJECTS_MAX`].
const OTHER_SUBJECTS: &str = "*";

/// The symptoms of a diagnosis, by topic and subject.
pub(crate) type Symptoms<'a> = BTreeMap<&'a str, BTreeMap<&'a str, Symptom<'a>>>;

pub(crate) struct Symptom<'a> {
    pub problems: Vec<&'a v1::Problem>,
    /// Time for which it must last. `None` if it follows from another problem: it then begins no incident,
    /// but keeps one open.
    pub delay: Option<Duration>,
}

/// Groups the problems of a diagnosis by topic and subject.
///
/// `is_reported` returns whether an open incident names a topic's subject.
pub(crate) fn symptoms(view: &v1::Diagnosis, is_reported: impl Fn(&str, &str) -> bool) -> Symptoms<'_> {
    // Reported subjects get their places first. One that a newcomer had pushed among the other subjects would
    // seem to be over.
    let (reported, new): (Vec<_>, Vec<_>) = view.problems.iter().partition(|problem| {
        let rule = rule(Code::from_name(&problem.code), &problem.code);
        rule.is_some_and(|(topic, _)| is_reported(topic, subject_of(problem)))
    });

    let mut symptoms = Symptoms::new();
    for problem in reported.into_iter().chain(new) {
        let code = Code::from_name(&problem.code);
        let Some((topic, delay)) = rule(code, &problem.code) else { continue };
        let delay = (!is_consequence(view, problem)).then_some(delay);

        // A certificate that becomes critical begins a second incident. That of its warning stays open.
        if code == Some(Code::CertificateExpiring) && problem.severity() == v1::Severity::Critical {
            // Without a delay the symptom only keeps its incident open.
            add(&mut symptoms, topic, problem, None);
            add(&mut symptoms, CERTIFICATE_CRITICAL, problem, delay);
        } else {
            add(&mut symptoms, topic, problem, delay);
        }
    }
    symptoms
}

/// Adds a problem to the symptom of its topic and subject. A symptom has the shortest delay of its problems.
fn add<'a>(symptoms: &mut Symptoms<'a>, topic: &'a str, problem: &'a v1::Problem, delay: Option<Duration>) {
    let subject = subject_of(problem);
    let subjects = symptoms.entry(topic).or_default();
    let has_room = subjects.len() < SUBJECTS_MAX || subjects.contains_key(subject);
    let subject = if has_room { subject } else { OTHER_SUBJECTS };

    let symptom = subjects.entry(subject).or_insert(Symptom { problems: Vec::new(), delay });
    symptom.problems.push(problem);
    symptom.delay = symptom.delay.into_iter().chain(delay).min();
}

fn subject_of(problem: &v1::Problem) -> &str {
    // A change from one mode to another is news, and only the text names the mode.
    if is(problem, Code::ModeRestricted) { &problem.what } else { &problem.subject }
}

/// Whether the diagnosis may have left out subjects of a topic. A node lists only [`SUBJECTS_MAX`] warnings
/// of one code.
pub(crate) fn is_truncated(view: &v1::Diagnosis, topic: &str) -> bool {
    view.notes.iter().filter(|note| note.code == topic).count() >= SUBJECTS_MAX
}

/// Returns the topic of a code and its delay, or `None` if it is never sent.
fn rule(code: Option<Code>, name: &str) -> Option<(&str, Duration)> {
    // A node of a later version can report a new code.
    let Some(code) = code else { return Some((name, MINOR_DELAY)) };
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
        | Code::PositionLiquidated
        | Code::LiquidationNear
        | Code::StopFailed
        | Code::ExitRefused
        | Code::BotMissing
        | Code::BotCrashLoop
        | Code::StopCanceled => (name, Duration::ZERO),

        Code::LeaderNotActive
        | Code::DiskLow
        | Code::MemoryLow
        | Code::KeyStoreFull
        | Code::OrderStoreFull
        | Code::PricesMissing
        | Code::AccountClosed
        | Code::SymbolsClosed
        | Code::OrdersNotSent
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

        Code::VersionsDiffer
        | Code::TooFewVoters
        | Code::NodeRemoved
        | Code::TlsOptional
        | Code::RestartUnsafe => (name, UNFINISHED_DELAY),

        _ => (name, MINOR_DELAY),
    })
}

/// Whether another problem of the diagnosis explains this one.
fn is_consequence(view: &v1::Diagnosis, problem: &v1::Problem) -> bool {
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
        Code::OrdersNotSent,
        Code::OrdersUnresolved,
        Code::EventsInterrupted,
        Code::ComparisonFailed,
        Code::CountdownFailed,
        Code::IncomeUnread,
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

pub(crate) fn is(problem: &v1::Problem, code: Code) -> bool {
    problem.code == code.as_str()
}
