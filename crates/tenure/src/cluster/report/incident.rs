//! `tenure report incident`: the draft of a post-mortem. It has the facts of a period, and questions where
//! people must judge.
//!
//! It is blameless: the timeline names roles and no persons. Each audit record has its serial, for
//! `tenure audit export`.

use cli_common::failure::{Exit, Failure};
use cli_common::output::rfc3339;
use domain::reliability::spans::{Span, span};
use domain::trading::HaltCause;
use serde::Serialize;
use tenure_client::Client;
use wire::v1;

use super::document::{Document, Markup, duration};
use super::records::{self, Records};
use super::reliability::{Reliability, is_planned};
use super::{plot, sections};

/// Time before and after an outage that its draft covers.
const MARGIN_MS: i64 = 15 * 60_000;

/// Maximum number of audit records in a timeline. The earliest are kept, because they are nearest to the
/// cause.
pub(super) const TIMELINE_AUDITS_MAX: usize = 500;

/// Maximum length of an audit record in a timeline, in characters. A change of the desk has thousands.
pub(super) const EVENT_CHARS_MAX: usize = 300;

const EFFECT_ON_TRADING: &str = "Effect on trading";

/// The sections that people write, each with its question.
const QUESTIONS: [(&str, &str); 5] = [
    (
        "Root cause",
        "Which conditions of the system allowed this? Describe systems and procedures, not persons.",
    ),
    ("Detection", "Which alert or person noticed it, and when? What would have shown it sooner?"),
    (EFFECT_ON_TRADING, "Which orders were missed or left open, and what did that cost?"),
    ("Lessons", "What went well, what went badly, and where did luck help?"),
    ("Action items", "For each: what will change, who owns it, and by when?"),
];

#[derive(Serialize)]
pub(super) struct Incident {
    pub(super) summary: String,
    #[serde(flatten)]
    impact: Reliability,
    pub(super) timeline: Vec<Event>,
    /// Number of audit records beyond [`TIMELINE_AUDITS_MAX`].
    pub(super) timeline_omitted: usize,
}

#[derive(Serialize)]
pub(super) struct Event {
    at: String,
    /// `leases`, `trading`, `leader`, `cluster` or `operator`.
    pub(super) source: &'static str,
    pub(super) what: String,
    /// The serial of its audit record.
    serial: Option<u64>,
}

/// Returns the period around the latest outage, restore or stop of trading before `until_ms`. A planned one
/// counts only if there is no other.
pub(super) async fn latest_period(
    client: &Client,
    until_ms: Option<i64>,
) -> Result<(i64, Option<i64>), Failure> {
    let (_, period) = records::availability(client, 0, until_ms).await?;
    let Some(incident) = latest_incident(&period) else {
        let next = "name a period: tenure report incident --since 2h";
        return Err(Failure::new(Exit::NotFound, "NOT_FOUND", "no outage is recorded", next));
    };

    let end_ms = incident.end.saturating_add(MARGIN_MS);
    Ok((incident.start.saturating_sub(MARGIN_MS), Some(end_ms.min(until_ms.unwrap_or(i64::MAX)))))
}

/// Returns the time of the incident that ended last.
pub(super) fn latest_incident(period: &v1::AvailabilityResponse) -> Option<Span> {
    let incidents = incidents(period);

    // An unplanned incident outranks every planned one; among equals the later end wins.
    let (_, latest) = incidents.iter().max_by_key(|(is_planned, time)| (!is_planned, time.end))?;

    // The last stop can be the end of something longer, as the reconciliation after a restore is.
    let recent_ms = latest.start.saturating_sub(MARGIN_MS);
    let earlier = incidents.iter().filter(|(is_planned, time)| !is_planned && time.end >= recent_ms);
    Some(earlier.map(|(_, time)| time.start).fold(latest.start, i64::min)..latest.end)
}

/// Returns the time of each outage, restore and stop, and whether it was planned.
fn incidents(period: &v1::AvailabilityResponse) -> Vec<(bool, Span)> {
    // Time without records counts after a restore, and at the end of a log without a quorum (`unconfirmed`):
    // that outage has no record yet.
    let is_incident =
        |gap: &&v1::Outage| gap.cause == "restore" || (gap.cause == "unconfirmed" && !period.quorum);
    let outages = period.outages.iter().chain(period.unknown.iter().filter(is_incident));
    let outages = outages.map(|outage| (is_planned(outage), span(outage.at_unix_ms, outage.duration_ms)));

    let stops = period.trading.iter().flat_map(|account| &account.stops);
    let stops = stops.map(|stop| (stop.planned, span(stop.at_unix_ms, stop.duration_ms)));

    // Many planned records can have pushed the last unplanned one into a total.
    let totals = period.totals.iter().chain(period.trading.iter().flat_map(|account| &account.totals));
    let totals = totals.filter(|total| total.unplanned_ms > 0 || total.restore_ms > 0);
    let totals = totals.map(|total| (false, span(total.at_unix_ms, total.duration_ms)));

    outages.chain(stops).chain(totals).collect()
}

impl Incident {
    pub(super) fn new(records: &Records) -> Self {
        let impact = Reliability::new(records);
        // The empty prefix selects all audit records of the period.
        let timeline_omitted = records.audits_of("").count().saturating_sub(TIMELINE_AUDITS_MAX);
        Self { summary: summary(&impact), impact, timeline: timeline(records), timeline_omitted }
    }

    pub(super) fn document(&self, records: &Records, markup: Markup) -> String {
        let mut document = Document::new("Post-mortem (draft)", markup);
        sections::introduction(&mut document, &self.impact);
        document.heading("Summary");
        document.text(&self.summary);

        document.heading("Impact");
        sections::availability(&mut document, &self.impact);
        document.plot(|| plot::states(&records.leases));
        sections::outages(&mut document, &self.impact, &records.leases);
        sections::trading(&mut document, &self.impact);
        sections::totals(&mut document, &self.impact);
        sections::breakers(&mut document, &self.impact);
        sections::findings(&mut document, &self.impact);

        document.heading("Timeline");
        let row = |event: &Event| {
            [
                event.at.clone(),
                event.source.into(),
                event.what.clone(),
                event.serial.map(|serial| serial.to_string()).unwrap_or_default(),
            ]
        };
        document.table(["at", "source", "event", "audit serial"], self.timeline.iter().map(row));
        if self.timeline_omitted > 0 {
            let omitted = self.timeline_omitted;
            document.text(&format!("{omitted} later audit records are left out: choose a shorter period."));
        }

        let applies = |(heading, _): &(&str, &str)| !records.has_no_desk || *heading != EFFECT_ON_TRADING;
        for (heading, question) in QUESTIONS.into_iter().filter(applies) {
            document.heading(heading);
            document.text(&format!("To be written. {question}"));
        }
        document.finish()
    }
}

/// Returns the opening paragraph: each restore, the longest outage, the periods without records, the longest
/// unplanned stop of trading, the worst total, and the first circuit breaker that opened.
fn summary(impact: &Reliability) -> String {
    let mut sentences = Vec::new();
    for restore in impact.unknown.iter().filter(|gap| gap.cause == "restore") {
        let length = duration(restore.duration_ms);
        let at = &restore.at;
        sentences
            .push(format!("The cluster was restored from a backup. Nothing is known of {length} from {at}."));
    }
    if impact.totals.iter().any(|total| total.restore_ms > 0 && !total.cut) {
        sentences.push("The cluster was restored from a backup, of which only totals are left.".into());
    }

    if let Some(longest) = impact.outages.iter().max_by_key(|outage| outage.duration_ms) {
        let length = duration(longest.duration_ms);
        let cause = sections::explanation(&longest.cause);
        sentences.push(format!("Leases were unavailable for {length} from {}: {cause}.", longest.at));

        if !longest.trading.is_empty() {
            sentences.push(match longest.recovered_ms {
                Some(ms) => format!("All accounts took orders again {} after that start.", duration(ms)),
                None => "An account still takes no orders.".into(),
            });
        }
        if impact.outages.len() > 1 {
            let count = impact.outages.len();
            let total = duration(impact.outages.iter().map(|outage| outage.duration_ms).sum());
            sentences
                .push(format!("That was the longest of {count} outages, which lasted {total} together."));
        }
    } else if sentences.is_empty() && impact.downtime_ms == 0 {
        sentences.push("No outage of leases is recorded in this period.".into());
    }

    // The time before the first record is no part of an incident, and neither is a step of the clock.
    for unknown in impact.unknown.iter().filter(|gap| gap.cause == "unconfirmed") {
        let length = duration(unknown.duration_ms);
        let cause = sections::explanation(&unknown.cause);
        sentences.push(format!("Nothing is known of {length} from {}: {cause}.", unknown.at));
    }

    let own_stops = sections::stops(impact).filter(|(_, stop)| !stop.planned && is_own_cause(&stop.cause));
    if let Some((account, stop)) = own_stops.max_by_key(|(_, stop)| stop.duration_ms) {
        let scope = sections::scope(account, stop.symbol.as_deref());
        let length = duration(stop.duration_ms);
        let at = stop.at.as_deref().unwrap_or_default();
        let cause = sections::explanation(&stop.cause);
        sentences.push(format!("The longest stop of trading was {length} from {at}, for {scope}: {cause}."));
    }

    let totals = sections::all_totals(impact).into_iter().filter(|(_, total)| total.unplanned_ms > 0);
    if let Some((scope, total)) = totals.max_by_key(|(_, total)| total.unplanned_ms) {
        let length = duration(total.unplanned_ms);
        let at = total.at.as_deref().unwrap_or_default();
        sentences.push(format!("The totals from {at} have {length} of unplanned downtime for {scope}."));
    }

    if let Some(first) = impact.breaker_openings.iter().flatten().next() {
        sentences.push(format!("The circuit breaker of {} opened at {}.", first.venue, first.at));
    }
    sentences.join(" ")
}

/// Returns whether a stop has a cause of its own, and is not an outage of leases that the draft names
/// already.
fn is_own_cause(cause: &str) -> bool {
    HaltCause::from_name(cause).is_some()
}

/// An event before sorting: its Unix time in milliseconds, its source, its text and its audit serial.
type TimedEvent = (i64, &'static str, String, Option<u64>);

/// Returns the events of all sources in the order of their time.
fn timeline(records: &Records) -> Vec<Event> {
    let mut events = Vec::new();
    add_leader_changes(&mut events, records);
    add_outages(&mut events, records);
    add_trading_stops(&mut events, records);
    add_audit_records(&mut events, records);

    events.sort_by_key(|(at_ms, ..)| *at_ms);
    events
        .into_iter()
        .map(|(at_ms, source, what, serial)| Event { at: rfc3339(at_ms), source, what, serial })
        .collect()
}

fn add_leader_changes(events: &mut Vec<TimedEvent>, records: &Records) {
    for tenure in records.tenures.iter().filter(|tenure| records.contains(tenure.at_unix_ms)) {
        let v1::Tenure { term, to, detected_ms, elected_ms, active_ms, .. } = tenure;
        let from = tenure.from.map(|from| format!(" after node {from}")).unwrap_or_default();
        let phases = format!(
            "detected after {detected_ms} ms, elected after {elected_ms} ms, active after {active_ms} ms"
        );
        events.push((
            tenure.at_unix_ms,
            "leader",
            format!("node {to} leads in term {term}{from}; {phases}"),
            None,
        ));
    }
}

/// Adds the start of each outage and of each period without records, and its end if the report covers it.
fn add_outages(events: &mut Vec<TimedEvent>, records: &Records) {
    for (periods, begins, ends) in [
        (&records.leases.outages, "unavailable", "available again after"),
        (&records.leases.unknown, "unknown", "records begin after"),
    ] {
        for v1::Outage { at_unix_ms, duration_ms, cause, .. } in periods {
            events.push((*at_unix_ms, "leases", format!("{begins}: {}", sections::explanation(cause)), None));
            let end_ms = at_unix_ms.saturating_add_unsigned(*duration_ms);
            if end_ms < records.leases.to_unix_ms {
                events.push((end_ms, "leases", format!("{ends} {}", duration(*duration_ms)), None));
            }
        }
    }
}

/// Adds the start of each stop that has a cause of its own, and its end if the report covers it.
fn add_trading_stops(events: &mut Vec<TimedEvent>, records: &Records) {
    for v1::AccountAvailability { account, stops, .. } in &records.leases.trading {
        for stop in stops.iter().filter(|stop| is_own_cause(&stop.cause)) {
            let scope = sections::scope(account, stop.symbol.as_deref());
            let what = format!("{scope} stopped: {}", sections::explanation(&stop.cause));
            events.push((stop.at_unix_ms, "trading", what, None));

            let end_ms = stop.at_unix_ms.saturating_add_unsigned(stop.duration_ms);
            if end_ms < records.leases.to_unix_ms {
                let what = format!("the stop of {scope} ended after {}", duration(stop.duration_ms));
                events.push((end_ms, "trading", what, None));
            }
        }
    }
}

/// Adds the earliest audit records. The actor appears only as a role, because the draft names no persons.
fn add_audit_records(events: &mut Vec<TimedEvent>, records: &Records) {
    for record in records.audits_of("").take(TIMELINE_AUDITS_MAX) {
        let v1::AuditRecord { serial, at_ms, actor, action, subject, reason, .. } = record;
        let is_node = actor.strip_prefix("node ").is_some_and(|id| id.parse::<u64>().is_ok());

        let parts = [action, subject, reason].into_iter().filter(|part| !part.is_empty());
        let mut what = parts.map(|part| part.replace('\n', "; ")).collect::<Vec<_>>().join(": ");
        if let Some((cut, _)) = what.char_indices().nth(EVENT_CHARS_MAX) {
            what.replace_range(cut.., "…");
        }
        let source = if is_node { "cluster" } else { "operator" };
        events.push((*at_ms, source, what, Some(*serial)));
    }
}
