//! Collects the status of all members for a diagnosis. A member that does not answer is left out.
//!
//! Concurrent requests share one survey of the other members: each answer can have megabytes.

use std::sync::Arc;

use access::ReadScope;
use consensus::Replica;
use diagnosis::Survey;
use diagnosis::limits::QUORUM_WAIT;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, WeakShared};
use wire::v1;

use super::Cluster;
use crate::access::hide_accounts;

/// The survey of the other members that is under way. The reference is weak, so the survey is dropped when no
/// request waits for it.
pub(super) type PendingSurvey = Option<WeakShared<BoxFuture<'static, Arc<Survey>>>>;

impl Cluster {
    /// Returns the diagnosis, without the accounts that the caller must not see.
    pub(super) async fn diagnosis(&self, read_scope: &ReadScope) -> v1::Diagnosis {
        let (own, (peers, began_earlier)) = tokio::join!(self.view(QUORUM_WAIT), self.survey_peers());
        let _turn = self.turn().await;
        let mut survey = Survey::clone(&peers);

        // A quorum round proves a leader only to requests that arrived before it.
        if began_earlier {
            for answer in &mut survey.answers {
                answer.proven_term = None;
                answer.proven_leader = None;
                answer.proven_active = None;
            }
        }
        survey.answers.push(own);

        // Problems name accounts in their texts, so foreign accounts must be gone before the diagnosis.
        for status in &mut survey.answers {
            hide_accounts(read_scope, &self.replica, status);
        }
        diagnosis::diagnose(survey, (self.wall_ms)())
    }

    /// Returns the answers of the other members, and whether the survey began before this call.
    async fn survey_peers(&self) -> (Arc<Survey>, bool) {
        // Join a survey only while it is under way. A finished one still exists until its last caller drops
        // it.
        let mut pending = self.pending_survey.lock().await;
        let earlier = pending.as_ref().and_then(WeakShared::upgrade).filter(|survey| survey.peek().is_none());
        let began_earlier = earlier.is_some();
        let survey = earlier.unwrap_or_else(|| ask_peers(self.replica.clone()).boxed().shared());
        *pending = survey.downgrade();

        // Other requests need the lock to join this survey.
        drop(pending);
        (survey.await, began_earlier)
    }
}

async fn ask_peers(replica: Replica) -> Arc<Survey> {
    let mut survey = Survey::from(replica.peer_statuses(QUORUM_WAIT).await);
    // The diagnosis uses the state of trading only from the newest answer, so the other copies are freed.
    survey.drop_older_trading();
    Arc::new(survey)
}
