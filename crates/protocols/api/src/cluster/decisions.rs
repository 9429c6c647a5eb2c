//! The operators' decisions about what is reported: silences of notifications, and accepted absences of
//! safeguards. Each has an audit record.
//!
//! The calls take no `request_id`, because a repetition does no harm.

use std::time::Duration;

use diagnosis::Code;
use diagnosis::decisions::{safeguard_name, silence_scope};
use diagnosis::limits::QUORUM_WAIT;
use domain::limits::{NAME_BYTES_MAX, SILENCE_MS_MAX, SILENCES_MAX, TEXT_BYTES_MAX};
use domain::{Action, Answer, Audit, Decision, Refusal, SilenceScope, State};
use tokio::time::timeout;
use tonic::Status;
use wire::v1;

use super::{Cluster, safeguards};
use crate::call::{header, leader_wall_ms, local_header, propose_refusable};
use crate::refusal::{Reason, from_refusal};
use crate::write_id::WriteId;

impl Cluster {
    pub(super) async fn begin_silence(
        &self,
        request: v1::SetSilenceRequest,
    ) -> Result<v1::SetSilenceResponse, Status> {
        let v1::SetSilenceRequest { code, node, duration_ms, reason, undo: _ } = request;
        let scope = self.scope_of(code, node)?;
        self.check_scope(&scope)?;
        if !(1..=SILENCE_MS_MAX).contains(&duration_ms) {
            let [given, longest] = [duration_ms, SILENCE_MS_MAX].map(duration);
            let why = format!("duration_ms: is {given}, and must be more than 0 and at most {longest}");
            return Err(Reason::Invalid.status(why));
        }

        let subject = format!("{} for {}", describe(&scope), duration(duration_ms));
        let audit = self.audit_of("notify silence", subject, required(reason)?);
        let until_unix_ms = Some(audit.wall_ms.saturating_add_unsigned(duration_ms));

        let (header, changed) =
            self.decide(Decision::Silence { scope: scope.clone(), duration_ms }, audit).await?;
        Ok(v1::SetSilenceResponse { header, code: scope.code, node: scope.node, until_unix_ms, changed })
    }

    /// Ends a silence. Its node need not be a member any more.
    pub(super) async fn end_silence(
        &self,
        request: v1::SetSilenceRequest,
    ) -> Result<v1::SetSilenceResponse, Status> {
        let scope = self.scope_of(request.code, request.node)?;
        let audit = self.audit_of("notify unsilence", describe(&scope), request.reason.unwrap_or_default());

        let (header, changed) = self.decide(Decision::EndSilence(scope.clone()), audit).await?;
        Ok(v1::SetSilenceResponse {
            header,
            code: scope.code,
            node: scope.node,
            until_unix_ms: None,
            changed,
        })
    }

    /// Returns the silences that this node obeys.
    pub(super) async fn active_silences(&self) -> v1::ListSilencesResponse {
        // With a quorum the list has every silence that was acknowledged.
        let _ = timeout(QUORUM_WAIT, self.replica.read()).await;

        let silences = silences(&self.replica.local(), (self.wall_ms)());
        v1::ListSilencesResponse { header: Some(local_header(&self.replica)), silences }
    }

    pub(super) async fn accept_missing_safeguard(
        &self,
        request: v1::AcceptAbsenceRequest,
    ) -> Result<v1::AcceptAbsenceResponse, Status> {
        let name = safeguard_name(request.safeguard());
        let Some(safeguard) = safeguards::from_wire(request.safeguard()) else {
            let why = "safeguard: must be backups, failover drill, restore drill, permissions or alerts";
            return Err(Reason::Invalid.status(why));
        };

        let audit = self.audit_of("safeguard accept-absence", name.to_owned(), required(request.reason)?);
        let (header, changed) = self.decide(Decision::AcceptAbsence(safeguard), audit).await?;
        Ok(v1::AcceptAbsenceResponse { header, changed })
    }

    /// Returns the scope that a request names, with a member's name in place of its id.
    fn scope_of(&self, code: Option<String>, node: Option<String>) -> Result<SilenceScope, Status> {
        if code.is_none() && node.is_none() {
            return Err(Reason::Invalid.status("code, node: both are missing; a silence needs at least one"));
        }
        for (field, name) in [("code", &code), ("node", &node)] {
            if name.as_ref().is_some_and(|name| name.len() > NAME_BYTES_MAX) {
                return Err(
                    Reason::Invalid.status(format!("{field}: must have at most {NAME_BYTES_MAX} bytes"))
                );
            }
        }

        // A member can have another one's id as its name.
        let members = self.replica.members();
        let by_name = members.iter().find(|member| Some(&member.name) == node.as_ref());
        let by_id = members.iter().find(|member| Some(member.id.to_string()) == node);
        let node = by_name.or(by_id).map(|member| member.name.clone()).or(node);
        Ok(SilenceScope { code, node })
    }

    /// Refuses a scope that would mute nothing, so that the operator does not rely on it.
    fn check_scope(&self, SilenceScope { code, node }: &SilenceScope) -> Result<(), Status> {
        if let Some(name) = code {
            let Some(code) = Code::from_name(name) else {
                let why = format!("code: no problem has the code {name:?}; docs/problems.md lists the codes");
                return Err(Reason::Invalid.status(why));
            };
            if node.is_some() && !code.is_about_node() {
                let why = format!("code: {name} concerns no single node; leave the node out");
                return Err(Reason::Invalid.status(why));
            }
        }

        let names = Vec::from_iter(self.replica.members().into_iter().map(|member| member.name));
        if let Some(node) = node.as_ref().filter(|node| !names.contains(node)) {
            let why = format!("node: {node:?} is no member; the members are {}", names.join(", "));
            return Err(Reason::NotFound.status(why));
        }
        Ok(())
    }

    /// Returns an audit record by the leader's clock. It dates a silence, which can be about this node's
    /// wrong clock.
    fn audit_of(&self, action: &str, subject: String, reason: v1::Reason) -> Audit {
        let wall_ms = leader_wall_ms(&self.replica.local(), self.replica.node(), (self.wall_ms)());
        Audit { wall_ms, actor: reason.actor, action: action.to_owned(), subject, reason: reason.text }
    }

    /// Logs a decision. Returns the header of the reply, and whether it has changed anything.
    async fn decide(
        &self,
        decision: Decision,
        audit: Audit,
    ) -> Result<(Option<v1::ReplyHeader>, bool), Status> {
        let action = Action::RecordDecision { decision: Box::new(decision), audit: Box::new(audit) };
        let outcome = propose_refusable(&self.replica, &WriteId::default(), action).await?;

        match outcome.answer {
            Answer::Refused(Refusal::Full) => Err(Reason::Refused.status(format!(
                "the limit of {SILENCES_MAX} silences is reached; end one of those in `tenure notify silences`"
            ))),
            Answer::Refused(Refusal::TooLarge) => Err(Reason::Invalid.status(format!(
                "reason: its texts must have at most {TEXT_BYTES_MAX} bytes, and the name of a silenced node {NAME_BYTES_MAX}"
            ))),
            Answer::Refused(refusal) => Err(from_refusal(refusal)),
            _ => Ok((Some(header(&self.replica, &outcome)), outcome.answer == Answer::Changed(true))),
        }
    }
}

/// Returns the silences that mute at a wall time.
pub(super) fn silences(state: &State, wall_ms: i64) -> Vec<v1::Silence> {
    let mut silences = Vec::new();
    for (scope, silence) in state.monitor().decisions().active_silences(wall_ms) {
        let SilenceScope { code, node } = scope.clone();
        silences.push(v1::Silence {
            code,
            node,
            until_unix_ms: silence.until_ms,
            reason: silence.reason.clone(),
        });
    }
    silences
}

/// Returns the reason of a decision that hides something. It must have a text.
fn required(reason: Option<v1::Reason>) -> Result<v1::Reason, Status> {
    let given = reason.filter(|reason| !reason.text.trim().is_empty());
    given.ok_or_else(|| Reason::Invalid.status("reason.text: missing; say why, for the audit history"))
}

fn describe(SilenceScope { code, node }: &SilenceScope) -> String {
    silence_scope(code.as_deref(), node.as_deref())
}

fn duration(ms: u64) -> String {
    humantime::format_duration(Duration::from_millis(ms)).to_string()
}
