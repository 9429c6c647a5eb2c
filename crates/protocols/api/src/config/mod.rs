//! `tenure.v1.ConfigService`: the desk's configuration, kill switches, modes, circuit breakers and the audit
//! history.
//!
//! Changes that resume trading need a reason. Changes that stop it need none, and an overlong reason is cut
//! instead of refused.

use std::sync::Arc;

use consensus::{AuditPage, AuditQuery, Replica};
use domain::Audit;
use domain::limits::TEXT_BYTES_MAX;
use domain::orders::id::Tag;
use domain::orders::order::TermAndTime;
use domain::orders::reason::Mode;
use domain::trading::command::{TradingAction, TradingAnswer};
use domain::trading::diff::Change;
use domain::trading::{Configuration, Problem, Revision, SwitchResult};
use domain::{Serial, State, level};
use tonic::{Request, Response, Status};
use wire::Method;
use wire::v1::{self, config_service_server::ConfigService};

use crate::call::{has_applied, propose_trading, read_state, reused_request_id};
use crate::cluster::{LocalNode, WallClock};
use crate::faults::RequestErrors;
use crate::limits::AUDITS_MAX;
use crate::refusal::{Reason, from_archive, from_read, status_of_all};
use crate::write_id::WriteId;
use crate::{election, risk};

mod day;
mod draft;
mod engage;
mod exchange;
mod flatten;
pub(crate) mod futures;
mod mass_cancel;
mod reported_audits;
mod suspension;
pub(crate) mod switch;

pub use draft::instrument_to_wire;

#[derive(Clone)]
pub struct Config {
    replica: Replica,
    wall_ms: WallClock,
    local: Option<Arc<dyn LocalNode>>,
}

impl Config {
    /// Creates the service. `wall_ms` is the clock for audit records.
    pub fn new(replica: Replica, wall_ms: WallClock) -> Self {
        Self { replica, wall_ms, local: None }
    }

    /// Returns the service, which then compares each new desk with the exchanges of this node.
    #[must_use]
    pub fn with_exchanges_of(self, local: Arc<dyn LocalNode>) -> Self {
        Self { local: Some(local), ..self }
    }

    /// Reads the state after a quorum round.
    async fn read<T>(&self, show: impl FnOnce(&State) -> T) -> Result<(v1::ReplyHeader, T), Status> {
        let reading = self.replica.read().await.map_err(from_read)?;
        Ok(read_state(&self.replica, &reading, |state, _| show(state)))
    }

    /// Sets a switch. Returns whether its state changed.
    async fn switch(&self, id: &WriteId, action: TradingAction) -> Result<(v1::ReplyHeader, bool), Status> {
        let (header, answer) = propose_trading(&self.replica, id, action).await?;
        Ok((header, switched(answer)?))
    }

    fn audit(&self, action: &str, subject: String, reason: Option<v1::Reason>) -> Box<Audit> {
        let v1::Reason { actor, text } = reason.unwrap_or_default();
        let wall_ms = (self.wall_ms)();
        Box::new(Audit { wall_ms, actor, action: action.into(), subject, reason: text })
    }

    /// Returns the tag that distinguishes the orders of this cluster from those of others.
    fn tag(&self) -> Result<Tag, Status> {
        let cluster = self.replica.cluster_id().map(u128::from_be_bytes);
        cluster
            .map(Tag::of)
            .ok_or_else(|| Reason::NoQuorum.status("this node does not belong to a cluster yet"))
    }
}

/// Whether the reason means that a command has not entered the log, or may not have, for lack of a quorum.
pub(crate) fn is_unlogged(reason: Reason) -> bool {
    matches!(reason, Reason::NoQuorum | Reason::OutcomeUnknown)
}

/// Returns whether a command has changed its switch, or the refusal.
fn switched(answer: TradingAnswer) -> Result<bool, Status> {
    match answer {
        TradingAnswer::Switched(SwitchResult::Changed) => Ok(true),
        TradingAnswer::Switched(SwitchResult::Unchanged) => Ok(false),
        TradingAnswer::Switched(SwitchResult::Full) => Err(Reason::Full
            .status("the limit of switches is reached; release some, or use scope all, which always works")),
        TradingAnswer::Unknown => {
            Err(Reason::UnknownName.status("nothing with this name exists; check the scope and the name"))
        }
        TradingAnswer::Unexplained => Err(missing_reason()),
        _ => Err(reused_request_id()),
    }
}

/// Returns a line of the difference between two desks. The audit must name the retired keys of an added or
/// removed strategy, because its texts never change. This line omits them, as the desk file does.
fn describe_change(change: &Change) -> String {
    change.to_string().replace(", keep_stops true", "").replace(", protect_positions true", "")
}

fn misconfigured(problems: &[Problem]) -> Status {
    status_of_all(Reason::Invalid, &problems.iter().map(ToString::to_string).collect::<Vec<_>>())
}

fn stale(expected: Revision) -> Status {
    Reason::StaleRevision.status(format!(
        "revision conflict: the configuration has changed since {expected}; nothing was applied"
    ))
}

/// Requires a reason for a change that resumes trading. For modes the state checks this as well, because it
/// knows whether the new one allows more.
fn require_reason(reason: Option<v1::Reason>) -> Result<Option<v1::Reason>, Status> {
    let is_given = reason.as_ref().is_some_and(|reason| !reason.text.trim().is_empty());
    if is_given { Ok(reason) } else { Err(missing_reason()) }
}

/// Cuts an overlong reason, so that a change that stops trading is never refused for it.
fn truncate_reason(reason: Option<v1::Reason>) -> Option<v1::Reason> {
    let cut = |text: String| text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned();
    reason.map(|v1::Reason { actor, text }| v1::Reason { actor: cut(actor), text: cut(text) })
}

fn missing_reason() -> Status {
    Reason::Invalid.status("reason: missing; say why, because this change allows more trading")
}

#[tonic::async_trait]
impl ConfigService for Config {
    async fn apply(&self, request: Request<v1::ApplyRequest>) -> Result<Response<v1::ApplyResponse>, Status> {
        let id = WriteId::of(Method::ConfigApply, &request);
        let v1::ApplyRequest { configuration, dry_run, reason, request_id: _, expected } =
            request.into_inner();
        let configuration = configuration.ok_or_else(|| Reason::Invalid.status("configuration: missing"))?;

        let mut faults = RequestErrors::default();
        let expected = faults.optional("expected", expected.as_ref());
        let draft = draft::from_wire(&configuration, &mut faults);
        faults.into_result(Reason::Invalid)?;
        let reason = if dry_run { reason } else { require_reason(reason)? };

        let (_, level) = self.read(State::level).await?;
        let (draft, left_out) = draft::for_level(draft, level);

        // Validate without the lock: it takes long for thousands of records.
        let new = Configuration::try_from(draft.clone()).map_err(|problems| misconfigured(&problems))?;
        let compare = |state: &State| {
            let elections = election::check_desk(state, &new);
            (state.trading().configuration.clone(), risk::warnings(state, &new), elections)
        };
        let (header, (current, risks, elections)) = self.read(compare).await?;

        let mut contradictions = exchange::unknown_kinds(&new);
        if let Some(exchanges) = self.local.as_ref().and_then(|local| local.venues()) {
            contradictions.extend(exchange::misnamed_assets(exchanges, &current, &new).await);
        }
        if !contradictions.is_empty() {
            return Err(status_of_all(Reason::Invalid, &contradictions));
        }

        if let Some(local) = &self.local {
            let exposure = local.exposure();
            self.read(|state| exchange::require_login(state, &new, &exposure)).await?.1?;
        }

        let changes = current.diff(&new).iter().map(describe_change).collect();
        let revision = new.revision().to_string();
        let warnings = [
            draft::warnings(&configuration),
            Vec::from_iter(left_out),
            futures::warnings(&new),
            risks,
            elections?,
        ]
        .concat();
        let response = v1::ApplyResponse { header: None, changes, revision, warnings };

        // A dry run proposes nothing, so the expected revision is compared here instead of in the log.
        if dry_run {
            return match expected {
                Some(expected) if expected != current.revision() => Err(stale(expected)),
                _ => Ok(Response::new(v1::ApplyResponse { header: Some(header), ..response })),
            };
        }

        let audit = self.audit("config apply", String::new(), reason);
        let configure = TradingAction::Configure { draft, expected, tag: self.tag()?, audit };
        match propose_trading(&self.replica, &id, configure).await? {
            // Another file was applied under this request id.
            (_, TradingAnswer::Configured { revision, .. }) if revision != new.revision() => {
                Err(reused_request_id())
            }
            (header, TradingAnswer::Configured { .. }) => {
                // The configuration may have changed since, so the difference would be wrong.
                let changes = if header.repeated { Vec::new() } else { response.changes };
                Ok(Response::new(v1::ApplyResponse { header: Some(header), changes, ..response }))
            }
            // Without an expected revision this can only be the answer to another request.
            (_, TradingAnswer::Stale) => Err(expected.map_or_else(reused_request_id, stale)),
            (_, TradingAnswer::Misconfigured { problems }) => Err(misconfigured(&problems)),
            _ => Err(reused_request_id()),
        }
    }

    async fn show(&self, _: Request<v1::ShowRequest>) -> Result<Response<v1::ShowResponse>, Status> {
        let (header, current) = self.read(|state| state.trading().configuration.clone()).await?;
        let configuration = Some(draft::to_wire(&current.draft()));
        let revision = current.revision().to_string();
        Ok(Response::new(v1::ShowResponse { header: Some(header), configuration, revision }))
    }

    async fn stop(&self, request: Request<v1::StopRequest>) -> Result<Response<v1::StopResponse>, Status> {
        let id = WriteId::of(Method::ConfigStop, &request);
        self.suspend(id, request.into_inner()).await.map(Response::new)
    }

    async fn resume(
        &self,
        request: Request<v1::ResumeRequest>,
    ) -> Result<Response<v1::ResumeResponse>, Status> {
        let id = WriteId::of(Method::ConfigResume, &request);
        self.end_suspension(&id, request.into_inner()).await.map(Response::new)
    }

    async fn set_kill_switch(
        &self,
        request: Request<v1::SetKillSwitchRequest>,
    ) -> Result<Response<v1::SetKillSwitchResponse>, Status> {
        let id = WriteId::of(Method::ConfigSetKillSwitch, &request);
        let v1::SetKillSwitchRequest {
            subject,
            engaged,
            reason,
            request_id: _,
            cancel,
            cancel_except_stops,
            flatten,
            all_stops,
        } = request.into_inner();
        let subject = switch::subject(subject)?;

        if all_stops && (!cancel || cancel_except_stops || flatten) {
            return Err(Reason::Invalid.status(
                "all_stops: needs cancel, and can neither keep stops nor flatten; the kill switch is NOT engaged",
            ));
        }

        // To keep stops and to flatten are both kinds of mass cancel.
        let cancel = cancel || cancel_except_stops || flatten;
        if cancel && !engaged {
            let field = if flatten { "flatten" } else { "cancel" };
            return Err(
                Reason::Invalid.status(format!("{field}: must not be true when the kill switch is released"))
            );
        }

        // The local state serves for these checks, because a kill switch must not wait for a quorum. An
        // overshoot is a closing order that takes its account further from zero, because other positions
        // offset the closed one.
        let mut overshoots = String::new();
        if flatten {
            flatten::check(&self.replica.local(), &subject, cancel_except_stops)?;
            overshoots = flatten::overshoots(&self.replica.local(), &subject).join("; ");
        }

        let reason = if engaged { truncate_reason(reason) } else { require_reason(reason)? };
        let action = if engaged { "kill-switch engage" } else { "kill-switch release" };
        let audit = self.audit(action, subject.to_string(), reason);

        // An unfinished upgrade must not keep trading from being stopped. A cluster that does not serve
        // engages the switch without a mass cancel.
        let level = self.replica.local().level();
        let keep_stops = !all_stops && !flatten;
        let cancels = cancel && level.is_served();
        let set = if cancels {
            let all_stops = all_stops && level >= level::ALL_STOPS;
            TradingAction::KillAndCancel { subject: subject.clone(), keep_stops, all_stops, flatten, audit }
        } else {
            TradingAction::SetKillSwitch { subject: subject.clone(), engaged, audit }
        };

        let (header, changed) = if engaged {
            self.engage_to_the_end(id, set.clone(), set).await?
        } else {
            self.switch(&id, set).await?
        };

        // A repeated request gets its first answer, which would hide that the switch is no longer engaged.
        let warning = if engaged && self.is_taken_back(&header, &subject).await {
            "this request_id has run before, and the kill switch was released since; to engage it again, use a new one".into()
        } else if flatten {
            overshoots
        } else if engaged {
            switch::unknown_trader_warning(&self.replica.local(), &subject)
        } else {
            String::new()
        };

        // A node that lags behind could show an earlier mass cancel of the scope as finished.
        let is_applied = cancels && has_applied(&self.replica, Serial(header.serial)).await;
        let progress = if is_applied { mass_cancel::progress(&self.replica.local(), &subject) } else { None };
        let mass_cancel = cancels.then(|| progress.unwrap_or_else(|| mass_cancel::begun(flatten)));
        Ok(Response::new(v1::SetKillSwitchResponse { header: Some(header), changed, warning, mass_cancel }))
    }

    async fn plan_flatten(
        &self,
        request: Request<v1::PlanFlattenRequest>,
    ) -> Result<Response<v1::PlanFlattenResponse>, Status> {
        let subject = switch::subject(request.into_inner().subject)?;
        let reading = self.replica.read().await.map_err(from_read)?;
        let (header, plan) = read_state(&self.replica, &reading, |state, now| {
            let present = TermAndTime { term: reading.term, now };
            // `false` is `keep_stops`, which a flatten never allows.
            flatten::check(state, &subject, false).and_then(|()| flatten::plan(state, &subject, present))
        });
        Ok(Response::new(v1::PlanFlattenResponse { header: Some(header), ..plan? }))
    }

    async fn set_mode(
        &self,
        request: Request<v1::SetModeRequest>,
    ) -> Result<Response<v1::SetModeResponse>, Status> {
        let id = WriteId::of(Method::ConfigSetMode, &request);
        let v1::SetModeRequest { subject, mode, reason, request_id: _ } = request.into_inner();
        let subject = switch::subject(subject)?;
        let mode = switch::mode(mode)?;

        // A mode in between can allow more or less than the present one. The state decides whether it needs a
        // reason.
        let reason = match mode {
            Mode::Normal => require_reason(reason)?,
            Mode::Halted => truncate_reason(reason),
            Mode::ReduceOnly | Mode::CancelOnly => reason,
        };

        let before = self.replica.local().trading().controls().switches().mode(&subject);
        let audit = self.audit("mode set", format!("{subject} {before} → {mode}"), reason);
        let set = TradingAction::SetMode { subject, mode, audit };
        let (header, changed) = self.switch(&id, set).await?;
        Ok(Response::new(v1::SetModeResponse { header: Some(header), changed }))
    }

    async fn set_breaker(
        &self,
        request: Request<v1::SetBreakerRequest>,
    ) -> Result<Response<v1::SetBreakerResponse>, Status> {
        let id = WriteId::of(Method::ConfigSetBreaker, &request);
        let v1::SetBreakerRequest { venue, forced_open, reason, request_id: _ } = request.into_inner();
        let mut faults = RequestErrors::default();
        let venue = faults.parse("venue", &venue);
        faults.into_result(Reason::Invalid)?;
        let venue: domain::VenueId = venue.expect("the request has no errors");

        let reason = if forced_open { truncate_reason(reason) } else { require_reason(reason)? };
        let action = if forced_open { "breaker trip" } else { "breaker reset" };
        let audit = self.audit(action, venue.to_string(), reason);

        // This is read before the reset: the breaker of an unreachable exchange opens again right after it.
        let was_unreachable = self
            .replica
            .local()
            .trading()
            .controls()
            .breaker(&venue)
            .is_some_and(|breaker| breaker.is_unreachable());
        let set = TradingAction::SetBreaker { venue: venue.clone(), forced_open, audit };
        let (header, changed) = self.switch(&id, set).await?;

        let state = if forced_open {
            v1::BreakerState::ForcedOpen
        } else {
            switch::state_after_reset(&self.replica, &venue, was_unreachable).await
        };
        Ok(Response::new(v1::SetBreakerResponse { header: Some(header), changed, state: state.into() }))
    }

    async fn set_day(
        &self,
        request: Request<v1::SetDayRequest>,
    ) -> Result<Response<v1::SetDayResponse>, Status> {
        let id = WriteId::of(Method::ConfigSetDay, &request);
        self.set_day_back(&id, request.into_inner()).await.map(Response::new)
    }

    async fn switches(
        &self,
        _: Request<v1::SwitchesRequest>,
    ) -> Result<Response<v1::SwitchesResponse>, Status> {
        let reading = self.replica.read().await.map_err(from_read)?;
        let (header, response) = read_state(&self.replica, &reading, switch::to_wire);
        Ok(Response::new(v1::SwitchesResponse { header: Some(header), ..response }))
    }

    async fn audits(
        &self,
        request: Request<v1::AuditsRequest>,
    ) -> Result<Response<v1::AuditsResponse>, Status> {
        let v1::AuditsRequest { action, subject, before, limit, for_report } = request.into_inner();

        // Protobuf sends an unset number as 0.
        let before = Serial(if before == 0 { u64::MAX } else { before });
        let limit = if limit == 0 { AUDITS_MAX } else { AUDITS_MAX.min(limit as usize) };

        // Any node can answer. The read ensures that it shows every acknowledged record.
        let takes_copies = for_report && action.is_empty() && subject.is_empty();
        let copies = |state: &State| if takes_copies { reported_audits::page(state, before) } else { None };
        let (header, copied) = self.read(copies).await?;

        let query = AuditQuery { action, subject, before, limit };
        let AuditPage { records, next } = match copied {
            Some(page) => page,
            None => self.replica.archive().audits(query).await.map_err(|error| from_archive(&error))?,
        };
        Ok(Response::new(v1::AuditsResponse {
            header: Some(header),
            records: records.into_iter().map(switch::audit_to_wire).collect(),
            next: next.map_or(0, |serial| serial.0),
        }))
    }
}
