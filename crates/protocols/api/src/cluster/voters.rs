//! Accepts a cluster with fewer than three voters.

use domain::{Action, Answer, Audit};
use tonic::Status;
use wire::v1;

use super::Cluster;
use crate::call::{header, propose};
use crate::refusal::Reason;
use crate::write_id::WriteId;

impl Cluster {
    pub(super) async fn accept_voters(
        &self,
        reason: Option<v1::Reason>,
    ) -> Result<v1::AcceptFewerVotersResponse, Status> {
        let v1::Reason { actor, text: reason } = reason.unwrap_or_default();
        if reason.trim().is_empty() {
            return Err(Reason::Invalid.status("reason.text: missing; say why, for the audit history"));
        }

        let voters = self.replica.members().iter().filter(|member| member.voter).count() as u32;
        let action = "member accept-fewer".into();
        let subject = format!("voters: {voters}");
        let audit = Box::new(Audit { wall_ms: (self.wall_ms)(), actor, action, subject, reason });

        let outcome =
            propose(&self.replica, &WriteId::default(), Action::AcceptFewerVoters { audit }).await?;
        let changed = outcome.answer == Answer::Changed(true);
        Ok(v1::AcceptFewerVotersResponse { header: Some(header(&self.replica, &outcome)), voters, changed })
    }
}
