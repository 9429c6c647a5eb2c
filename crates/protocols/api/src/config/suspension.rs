//! `Stop` and `Resume`: the everyday way to stop trading, and back.

use domain::desk::kill_switch;
use domain::trading::Subject;
use domain::trading::command::TradingAction;
use domain::trading::suspension::Severity;
use domain::{Audit, Serial, State};
use tonic::Status;
use wire::v1;

use super::{Config, flatten, mass_cancel, require_reason, switch, truncate_reason};
use crate::call::has_applied;
use crate::refusal::Reason;
use crate::write_id::WriteId;

impl Config {
    pub(super) async fn suspend(
        &self,
        id: WriteId,
        request: v1::StopRequest,
    ) -> Result<v1::StopResponse, Status> {
        let v1::StopRequest { subject, freeze, flatten, reason, request_id: _ } = request;
        let subject = switch::subject(subject)?;
        let severity = match (freeze, flatten) {
            (false, false) => Severity::Entries,
            (true, false) => Severity::Freeze,
            (false, true) => Severity::Flatten,
            (true, true) => return Err(Reason::Invalid.status("freeze: must not be true with flatten")),
        };

        if !self.replica.local().level().is_served() {
            return Err(Reason::Refused.status(
                "no order passes until the upgrade is finished; to keep trading stopped after that, run \
                 `tenure kill-switch engage --reason WHY`",
            ));
        }

        let audit = self.audit(severity.as_str(), subject.to_string(), truncate_reason(reason));
        match severity {
            Severity::Entries => self.stop_entries(&id, subject, audit).await,
            Severity::Freeze | Severity::Flatten => self.stop_orders(id, subject, severity, audit).await,
        }
    }

    async fn stop_entries(
        &self,
        id: &WriteId,
        subject: Subject,
        audit: Box<Audit>,
    ) -> Result<v1::StopResponse, Status> {
        let action = TradingAction::Suspend { subject: subject.clone(), severity: Severity::Entries, audit };
        let (header, changed) = self.switch(id, action).await?;
        let is_applied = has_applied(&self.replica, Serial(header.serial)).await;

        let state = self.replica.local();
        Ok(v1::StopResponse {
            header: Some(header),
            changed,
            warning: switch::unknown_trader_warning(&state, &subject),
            entries: open_entries(&state, &subject).filter(|_| is_applied),
            mass_cancel: None,
        })
    }

    /// Engages the kill switch for a freeze or a flatten. Like any other, it does not wait for a quorum.
    async fn stop_orders(
        &self,
        id: WriteId,
        subject: Subject,
        severity: Severity,
        audit: Box<Audit>,
    ) -> Result<v1::StopResponse, Status> {
        let flattens = severity == Severity::Flatten;
        let (plain, mut warnings) = {
            let state = self.replica.local();
            let mut warnings = vec![switch::unknown_trader_warning(&state, &subject)];
            if flattens {
                // `false` is `keep_stops`, which a flatten never allows.
                flatten::check(&state, &subject, false)?;
                warnings.extend(flatten::overshoots(&state, &subject));
            }
            (plain_kill_switch(&state, &subject, flattens, audit.clone()), warnings)
        };

        let action = TradingAction::Suspend { subject: subject.clone(), severity, audit };
        let (header, changed) = self.engage_to_the_end(id, action, plain).await?;

        // A node that lags behind could show an earlier mass cancel of the scope as finished.
        let is_applied = has_applied(&self.replica, Serial(header.serial)).await;
        let progress = if is_applied { mass_cancel::progress(&self.replica.local(), &subject) } else { None };

        warnings.retain(|warning| !warning.is_empty());
        Ok(v1::StopResponse {
            header: Some(header),
            changed,
            warning: warnings.join("; "),
            entries: None,
            mass_cancel: Some(progress.unwrap_or_else(|| mass_cancel::begun(flattens))),
        })
    }

    pub(super) async fn end_suspension(
        &self,
        id: &WriteId,
        request: v1::ResumeRequest,
    ) -> Result<v1::ResumeResponse, Status> {
        let v1::ResumeRequest { subject, reason, request_id: _ } = request;
        let subject = switch::subject(subject)?;
        let audit = self.audit("resume", subject.to_string(), require_reason(reason)?);

        let (header, changed) =
            self.switch(id, TradingAction::Resume { subject: subject.clone(), audit }).await?;

        // The command is committed, so a node that lags behind must not fail the request.
        let is_applied = has_applied(&self.replica, Serial(header.serial)).await;
        let warning = if is_applied { "" } else { "this node lags behind, so its list may be out of date" };
        let left = controls_left(&self.replica.local(), &subject);
        Ok(v1::ResumeResponse { header: Some(header), changed, warning: warning.into(), ..left })
    }
}

/// Returns the ordinary command on a kill switch that comes nearest to a freeze or a flatten. A freeze leaves
/// a mass cancel as it is, because that can be a stricter one.
fn plain_kill_switch(state: &State, subject: &Subject, flatten: bool, audit: Box<Audit>) -> TradingAction {
    let has_mass_cancel = state.trading().controls().mass_cancels().contains_key(subject);
    let subject = subject.clone();

    if flatten || !has_mass_cancel {
        TradingAction::KillAndCancel { subject, keep_stops: !flatten, all_stops: false, flatten, audit }
    } else {
        TradingAction::SetKillSwitch { subject, engaged: true, audit }
    }
}

/// Counts the open entries of a scope; `None` unless a suspension cancels them.
pub(super) fn open_entries(state: &State, subject: &Subject) -> Option<v1::OpenEntries> {
    state.trading().controls().switches().suspension(subject).cancels_entries.then(|| {
        let entries = kill_switch::entries_in(state.desk(), subject);
        let open = entries.iter().filter(|order| state.desk().is_gateway_order(order)).count();
        v1::OpenEntries { open: open as u64, not_canceled: (entries.len() - open) as u64 }
    })
}

/// Returns the controls that can apply to a scope: all but those of its siblings, such as another account.
fn controls_left(state: &State, subject: &Subject) -> v1::ResumeResponse {
    let own = switch::subject_to_wire(subject.clone());
    let can_apply = |switch: &v1::Switch| {
        switch.subject.as_ref().is_some_and(|other| other.scope != own.scope || other.name == own.name)
    };

    let v1::SwitchesResponse { kill_switches, modes, breakers, .. } = switch::to_wire(state, state.now());
    let [kill_switches, modes, breakers] =
        [kill_switches, modes, breakers].map(|all| all.into_iter().filter(can_apply).collect());
    v1::ResumeResponse { kill_switches, modes, breakers, ..Default::default() }
}
