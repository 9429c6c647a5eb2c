//! Remembers what each other member last reported about itself: its addresses and its crashes.
//!
//! A diagnosis needs that for a member that does not answer it: one that is down between two crashes, or
//! whose API address in the member list is wrong.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use consensus::Replica;
use diagnosis::repetition::recent_crashes;
use domain::NodeId;
use parking_lot::Mutex;
use redis::SilentMembers;
use wire::v1;

/// Pause between two requests to each member. A node that runs for this long between its crashes is heard
/// each time.
const ASK_INTERVAL: Duration = Duration::from_secs(5);

/// The last report of each member, by its id.
#[derive(Clone, Default)]
pub(crate) struct PeerReports {
    reports: Arc<Mutex<BTreeMap<u64, v1::MemberReport>>>,
    /// The members that have not answered the last request, for the Sentinel.
    pub silent: SilentMembers,
}

impl PeerReports {
    /// Keeps asking the other members. Call it on the runtime that Raft runs on: a connection to a peer stays
    /// on the runtime that first uses it.
    pub(crate) fn watch(replica: &Replica) -> Self {
        let reports = Self::default();
        tokio::spawn(reports.clone().keep_asking(replica.clone()));
        reports
    }

    /// Returns the reports, with the crashes that still count.
    pub(crate) fn list(&self, now_ms: i64) -> Vec<v1::MemberReport> {
        let mut reports = Vec::from_iter(self.reports.lock().values().cloned());
        for report in &mut reports {
            report.crashes_unix_ms = recent_crashes(&report.crashes_unix_ms, now_ms);
        }
        reports
    }

    async fn keep_asking(self, replica: Replica) {
        loop {
            // A wait of zero skips the quorum round.
            let answers = replica.peer_statuses(Duration::ZERO).await;
            self.record(answers, &replica);
            tokio::time::sleep(ASK_INTERVAL).await;
        }
    }

    /// Stores the reports in the answers, and drops those of removed members.
    fn record(&self, answers: Vec<v1::StatusResponse>, replica: &Replica) {
        let members = replica.members();

        let mut reports = self.reports.lock();
        let mut silent = BTreeSet::from_iter(members.iter().map(|member| member.id));
        for answer in answers {
            let Some(v1::NodeStatus { member: Some(member), crashes_unix_ms, .. }) = answer.node else {
                continue;
            };
            silent.remove(&NodeId(member.id));
            reports.insert(member.id, v1::MemberReport { member: Some(member), crashes_unix_ms });
        }

        self.silent.replace(silent);
        reports.retain(|id, _| members.iter().any(|member| member.id.0 == *id));
    }
}
