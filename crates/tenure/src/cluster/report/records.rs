//! Reads what a report needs from the nodes: outages, changes of leader, the audit history, and the present
//! state of trading.
//!
//! Without the outages there is no report. Any other part that cannot be read is left out, and named in
//! [`Records::gaps`].

use std::collections::BTreeSet;
use std::time::Duration;

use cli_common::failure::{Exit, Failure};
use domain::reliability::audits::{RECONCILED, is_reported};
use domain::reliability::spans::{real_ms, span};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tenure_client::{Channel, Client};
use tokio::time::timeout;
use tonic::Status;
use wire::v1;

use super::doubts;

/// A node that does not return its outages within this time is left out. It waits 2 s for a quorum.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(6);

/// The audit records that a report needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Audits {
    /// Those of a reliability report. The nodes keep the latest in memory.
    Reported,
    All,
}

/// The records of one period. All lists begin with the oldest.
#[derive(Default)]
pub(super) struct Records {
    pub(super) leases: v1::AvailabilityResponse,
    /// All changes of leader that the cluster keeps, also outside the period.
    pub(super) tenures: Vec<v1::Tenure>,
    /// Audit records of the period and after it, and the last earlier reconciliations. `None` if they cannot
    /// be read.
    pub(super) audits: Option<Vec<v1::AuditRecord>>,
    /// The gateway accounts and the open findings, as they are now.
    pub(super) accounts: Vec<v1::GatewayAccount>,
    pub(super) findings: Vec<v1::Finding>,
    /// The cluster has no account that the caller may see, and had none in the period.
    pub(super) has_no_desk: bool,
    /// Sentences on what the report lacks.
    pub(super) gaps: Vec<String>,
}

impl Records {
    /// Returns whether only a part of an outage lies in the period.
    pub(super) fn cuts_outage(&self) -> bool {
        let v1::AvailabilityResponse { from_unix_ms, to_unix_ms, outages, .. } = &self.leases;
        outages.iter().any(|outage| {
            outage.at_unix_ms <= *from_unix_ms
                || outage.at_unix_ms.saturating_add_unsigned(outage.duration_ms) >= *to_unix_ms
        })
    }

    pub(super) fn contains(&self, at_ms: i64) -> bool {
        (self.leases.from_unix_ms..=self.leases.to_unix_ms).contains(&at_ms)
    }

    /// Returns the time that has passed between two wall times: a step of the clock does not count.
    pub(super) fn elapsed_ms(&self, from_ms: i64, to_ms: i64) -> u64 {
        let steps = self.leases.unknown.iter().filter(|gap| gap.cause == "clock");
        real_ms(&(from_ms..to_ms), steps.map(|gap| span(gap.at_unix_ms, gap.duration_ms)))
    }

    /// Returns the audit records of the period whose action begins with `prefix`.
    pub(super) fn audits_of(&self, prefix: &str) -> impl Iterator<Item = &v1::AuditRecord> {
        self.audits
            .iter()
            .flatten()
            .filter(move |record| record.action.starts_with(prefix) && self.contains(record.at_ms))
    }

    /// Returns the change of leader that ended an outage; `None` if the same leader went on.
    pub(super) fn tenure_after(&self, outage: &v1::Outage) -> Option<&v1::Tenure> {
        self.tenures
            .iter()
            .find(|tenure| tenure.term == outage.term && tenure.at_unix_ms >= outage.at_unix_ms)
    }
}

/// Reads the records of a period.
pub(super) async fn read(
    client: &Client,
    from_ms: i64,
    to_ms: Option<i64>,
    needed: Audits,
) -> Result<Records, Failure> {
    let (address, leases) = availability(client, from_ms, to_ms).await?;

    // The node that has answered knows the most, so it is asked first.
    let others = client.channels().map(|(other, _)| other.clone()).filter(|other| *other != address);
    let client = &client.at(std::iter::once(address.clone()).chain(others).collect())?;
    let (history, status) = tokio::try_join!(
        client.call_any(|c| async { Client::cluster(c).history(v1::HistoryRequest::default()).await }),
        client.call_any(|c| async { Client::cluster(c).status(v1::StatusRequest::default()).await }),
    )?;
    let v1::StatusResponse { accounts, findings, verdicts, .. } = status;
    let has_no_desk = verdicts.is_empty() && accounts.is_empty() && leases.trading.is_empty();

    // Name what the report cannot show, so that a lack of records is not read as a lack of outages.
    let mut gaps = Vec::new();
    if !leases.quorum {
        gaps.push(format!(
            "No quorum: the time since the last log entry at {address} is unknown, and may be an outage."
        ));
    }

    let mut records =
        Records { leases, tenures: history.tenures, audits: None, accounts, findings, has_no_desk, gaps };
    if records.cuts_outage() {
        records.gaps.push(
            "The period begins or ends within an outage, which was longer than shown. Widen the period."
                .into(),
        );
    }

    match audits(client, &records, needed).await {
        Ok(audits) => {
            doubts::note_start_of_halts(&mut records.leases, &audits);
            records.audits = Some(audits);
        }
        Err(failure) => records.gaps.push(format!(
            "The audit history cannot be read, so the recovery of trading, breaker openings, accepted findings and drills are missing: {}",
            failure.message
        )),
    }

    records.gaps.extend(doubts::notes(&records.leases));
    Ok(records)
}

/// Asks all endpoints. Returns the first answer with a quorum, or else that of the longest log, with the
/// address of its node.
pub(super) async fn availability(
    client: &Client,
    from_ms: i64,
    to_ms: Option<i64>,
) -> Result<(String, v1::AvailabilityResponse), Failure> {
    let request = v1::AvailabilityRequest { from_unix_ms: Some(from_ms), to_unix_ms: to_ms };
    let ask = async |(address, channel): &(String, Channel)| {
        let answer = timeout(ANSWER_TIMEOUT, Client::cluster(channel.clone()).availability(request)).await;
        (address.clone(), answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer"))))
    };
    let mut answers: FuturesUnordered<_> = client.channels().map(ask).collect();

    let mut unproven = Vec::new();
    let mut failures = Vec::new();
    while let Some((address, answer)) = answers.next().await {
        match answer.map(tonic::Response::into_inner) {
            Ok(answer) if answer.quorum => return Ok((address, answer)),
            Ok(answer) => unproven.push((address, answer)),
            Err(status) => failures.push(Failure::unreachable(&address, &status)),
        }
    }

    // No node has a quorum. If none has answered, a refusal explains more than a node that is down.
    let failure = failures.into_iter().min_by_key(|failure| failure.exit == Exit::NoQuorum);
    let best =
        unproven.into_iter().max_by_key(|(_, answer)| answer.header.as_ref().map(|header| header.log_index));
    best.ok_or_else(|| failure.unwrap_or_else(|| Failure::usage("no endpoints: set --endpoints".into())))
}

/// Reads the audit history back to the start of the period. If the leader has changed since, it also finds
/// the accounts that were open before: an account that was added later must not look like one that recovered
/// late.
async fn audits(client: &Client, records: &Records, needed: Audits) -> Result<Vec<v1::AuditRecord>, Failure> {
    let from_ms = records.leases.from_unix_ms;
    let first_term =
        records.tenures.iter().rfind(|tenure| tenure.at_unix_ms < from_ms).map_or(0, |tenure| tenure.term);
    let has_changed = records.tenures.iter().any(|tenure| records.contains(tenure.at_unix_ms));

    // The accounts whose last reconciliation before the period is still to be found.
    let mut sought: BTreeSet<&str> = BTreeSet::new();
    if has_changed {
        sought.extend(records.accounts.iter().map(|account| account.account.as_str()));
    }

    // The pages go from the newest record to the oldest.
    let mut request = v1::AuditsRequest { for_report: needed == Audits::Reported, ..Default::default() };
    let mut found = Vec::new();
    let mut is_before = false;
    loop {
        let page = client.call_any(|c| async { Client::config(c).audits(request.clone()).await }).await?;
        for record in page.records {
            is_before = record.at_ms < from_ms;

            // Each leader reconciles anew, so the search ends with the term in which the period began.
            if record.term < first_term {
                sought.clear();
            }
            let is_sought =
                is_before && record.action == RECONCILED && sought.remove(record.subject.as_str());
            let is_needed =
                needed == Audits::All || is_reported(&record.action) || doubts::begins_stops(&record);
            if is_sought || (!is_before && is_needed) {
                found.push(record);
            }
        }

        if page.next == 0 || (is_before && sought.is_empty()) {
            found.reverse();
            return Ok(found);
        }
        request.before = page.next;
    }
}
