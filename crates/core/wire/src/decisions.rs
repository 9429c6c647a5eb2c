//! Conversions of the operators' decisions: the command, and the record of those that are in force.

use domain::reliability::decisions::{Decisions, Silence};
use domain::{Action, Audit, Decision, Safeguard, SilenceScope};

use crate::error::{enum_of, required_field};
use crate::log::record_decision::{BeginSilence, Decision as Kind};
use crate::record::audit_of;
use crate::sorted_rows::{ascending_map, ascending_set};
use crate::{DecodeError, log};

pub(crate) fn command(decision: &Decision, audit: &Audit) -> log::RecordDecision {
    let kind = match decision {
        Decision::AcceptAbsence(safeguard) => Kind::AcceptAbsence(safeguard_number(*safeguard)),
        Decision::Silence { scope, duration_ms } => {
            Kind::Silence(BeginSilence { scope: Some(scope_row(scope)), duration_ms: *duration_ms })
        }
        Decision::EndSilence(scope) => Kind::EndSilence(scope_row(scope)),
    };
    log::RecordDecision { decision: Some(kind), audit: Some(audit.into()) }
}

pub(crate) fn action_of(command: log::RecordDecision) -> Result<Action, DecodeError> {
    let log::RecordDecision { decision, audit } = command;
    let decision = match required_field("RecordDecision.decision", decision)? {
        Kind::AcceptAbsence(number) => Decision::AcceptAbsence(safeguard_of(number)?),
        Kind::Silence(BeginSilence { scope, duration_ms }) => {
            Decision::Silence { scope: scope_of(required_field("BeginSilence.scope", scope)?), duration_ms }
        }
        Kind::EndSilence(scope) => Decision::EndSilence(scope_of(scope)),
    };
    Ok(Action::RecordDecision {
        decision: Box::new(decision),
        audit: audit_of("RecordDecision.audit", audit)?,
    })
}

/// Returns `None` if there are no decisions, so that the row keeps the bytes of lower feature levels.
pub(crate) fn row(decisions: &Decisions) -> Option<log::Decisions> {
    if *decisions == Decisions::default() {
        return None;
    }

    let mut silences = Vec::new();
    for (scope, silence) in &decisions.silences {
        let Silence { since_ms, until_ms, reason } = silence.clone();
        silences.push(log::Silence {
            scope: Some(scope_row(scope)),
            since_ms,
            until_ms,
            reason: reason.into(),
        });
    }
    Some(log::Decisions {
        permissions_off_ms: decisions.permissions_off_ms,
        accepted_absences: decisions.accepted_absences.iter().copied().map(safeguard_number).collect(),
        silences,
    })
}

pub(crate) fn decisions_of(row: Option<log::Decisions>) -> Result<Decisions, DecodeError> {
    let log::Decisions { permissions_off_ms, accepted_absences, silences } = row.unwrap_or_default();
    let accepted_absences = accepted_absences.into_iter().map(safeguard_of);
    Ok(Decisions {
        permissions_off_ms,
        accepted_absences: ascending_set("Decisions.accepted_absences", accepted_absences)?,
        silences: ascending_map("Decisions.silences", silences.into_iter().map(silence_of))?,
    })
}

fn silence_of(row: log::Silence) -> Result<(SilenceScope, Silence), DecodeError> {
    let log::Silence { scope, since_ms, until_ms, reason } = row;
    let silence = Silence { since_ms, until_ms, reason: reason.into() };
    Ok((scope_of(required_field("Silence.scope", scope)?), silence))
}

fn scope_row(scope: &SilenceScope) -> log::SilenceScope {
    let SilenceScope { code, node } = scope.clone();
    log::SilenceScope { code: code.map(Into::into), node: node.map(Into::into) }
}

fn scope_of(log::SilenceScope { code, node }: log::SilenceScope) -> SilenceScope {
    SilenceScope { code: code.map(Into::into), node: node.map(Into::into) }
}

fn safeguard_number(safeguard: Safeguard) -> i32 {
    log::Safeguard::from(safeguard).into()
}

fn safeguard_of(number: i32) -> Result<Safeguard, DecodeError> {
    enum_of::<log::Safeguard>("Safeguard", number).map(Safeguard::from)
}
