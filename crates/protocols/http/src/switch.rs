//! `/api/v1/trading`, `/api/v1/kill-switches`, `/api/v1/modes` and `/api/v1/breakers`: shows and sets the
//! switches that stop trading. Bodies have the format of the commands with `-o json`.
//!
//! A change that resumes trading needs a reason.
//!
//! An unknown scope or mode gets 400.

use std::str::FromStr;

use axum::extract::State;
use tenure_json::request::ChangeReason;
use tenure_json::suspension::{Resumed, StopTrading, Stopped};
use tenure_json::switch::{
    Breaker, Engage, FlattenPlan, KillSwitch, SetMode, SwitchedBreaker, SwitchedKillSwitch, SwitchedMode,
    TradingDay, TradingMode,
};
use tonic::Request;
use wire::switch::{Mode, Scope};
use wire::v1;

use crate::input::{Body, Name, OptionalBody, invalid_request};
use crate::refusal::Refusal;
use crate::reply::{List, Reply};
use crate::services::Config;

async fn switches(config: &Config) -> Result<v1::SwitchesResponse, Refusal> {
    Ok(config.switches(Request::new(v1::SwitchesRequest {})).await?.into_inner())
}

fn parsed<T: FromStr<Err = String>>(field: &str, text: &str) -> Result<T, Refusal> {
    text.parse().map_err(|error| invalid_request(format!("{field}: {error}")))
}

pub(crate) async fn stop(
    State(config): State<Config>,
    Name(scope): Name,
    OptionalBody(body): OptionalBody<StopTrading>,
) -> Result<Reply<Stopped>, Refusal> {
    let StopTrading { freeze, flatten, actor, reason, request_id } = body;
    let scope: Scope = parsed("scope", &scope)?;
    let (reason, request_id) = ChangeReason { actor, reason, request_id }.into_wire()?;

    let request = v1::StopRequest { subject: Some(scope.0.clone()), freeze, flatten, reason, request_id };
    let response = config.stop(Request::new(request)).await?.into_inner();
    Ok(Reply::new(response.header.clone(), Stopped::new(&scope, response)))
}

pub(crate) async fn resume(
    State(config): State<Config>,
    Name(scope): Name,
    Body(why): Body<ChangeReason>,
) -> Result<Reply<Resumed>, Refusal> {
    let scope: Scope = parsed("scope", &scope)?;
    let (reason, request_id) = why.into_wire()?;

    let request = v1::ResumeRequest { subject: Some(scope.0.clone()), reason, request_id };
    let response = config.resume(Request::new(request)).await?.into_inner();
    Ok(Reply::new(response.header.clone(), Resumed::new(&scope, response)))
}

pub(crate) async fn kill_switches(State(config): State<Config>) -> Result<List<KillSwitch>, Refusal> {
    let switches = switches(&config).await?;
    Ok(List::new(switches.header.clone(), KillSwitch::engaged(switches)))
}

pub(crate) async fn engage(
    State(config): State<Config>,
    Name(scope): Name,
    OptionalBody(Engage { cancel, keep_stops, all_stops, flatten, actor, reason, request_id }): OptionalBody<
        Engage,
    >,
) -> Result<Reply<SwitchedKillSwitch>, Refusal> {
    // In gRPC this field starts a mass cancel by itself. In JSON `keep_stops` only qualifies one.
    let cancel_except_stops = (cancel || flatten) && keep_stops;
    let request = v1::SetKillSwitchRequest {
        engaged: true,
        cancel,
        cancel_except_stops,
        flatten,
        all_stops,
        ..Default::default()
    };
    set_kill_switch(&config, &scope, request, ChangeReason { actor, reason, request_id }).await
}

pub(crate) async fn plan_flatten(
    State(config): State<Config>,
    Name(scope): Name,
) -> Result<Reply<FlattenPlan>, Refusal> {
    let Scope(subject) = parsed("scope", &scope)?;
    let request = v1::PlanFlattenRequest { subject: Some(subject) };
    let mut plan = config.plan_flatten(Request::new(request)).await?.into_inner();
    Ok(Reply::new(plan.header.take(), FlattenPlan::from(plan)))
}

/// Releases a kill switch. Needs a reason.
pub(crate) async fn release(
    State(config): State<Config>,
    Name(scope): Name,
    Body(why): Body<ChangeReason>,
) -> Result<Reply<SwitchedKillSwitch>, Refusal> {
    set_kill_switch(&config, &scope, v1::SetKillSwitchRequest::default(), why).await
}

/// Completes `request` with the scope and the reason, and sends it. The default request releases the switch.
async fn set_kill_switch(
    config: &Config,
    scope: &str,
    request: v1::SetKillSwitchRequest,
    why: ChangeReason,
) -> Result<Reply<SwitchedKillSwitch>, Refusal> {
    let scope: Scope = parsed("scope", scope)?;
    let (reason, request_id) = why.into_wire()?;
    let subject = Some(scope.0.clone());
    let request = v1::SetKillSwitchRequest { subject, reason, request_id, ..request };
    let response = config.set_kill_switch(Request::new(request.clone())).await?.into_inner();
    Ok(Reply::new(response.header.clone(), SwitchedKillSwitch::new(&scope, &request, response)))
}

/// Sets the trading day back to the present one. Needs a reason.
pub(crate) async fn set_day(
    State(config): State<Config>,
    Body(why): Body<ChangeReason>,
) -> Result<Reply<TradingDay>, Refusal> {
    let (reason, request_id) = why.into_wire()?;
    let response = config.set_day(Request::new(v1::SetDayRequest { reason, request_id })).await?;
    let v1::SetDayResponse { header, day, changed } = response.into_inner();
    Ok(Reply::new(header, TradingDay { day, changed }))
}

pub(crate) async fn modes(State(config): State<Config>) -> Result<List<TradingMode>, Refusal> {
    let switches = switches(&config).await?;
    Ok(List::new(switches.header.clone(), TradingMode::set(switches)))
}

/// Sets the mode. `normal` needs a reason.
pub(crate) async fn set_mode(
    State(config): State<Config>,
    Name(scope): Name,
    Body(body): Body<SetMode>,
) -> Result<Reply<SwitchedMode>, Refusal> {
    let SetMode { mode, actor, reason, request_id } = body;
    let scope: Scope = parsed("scope", &scope)?;
    let mode: Mode = parsed("mode", &mode)?;
    let (reason, request_id) = ChangeReason { actor, reason, request_id }.into_wire()?;

    let subject = Some(scope.0.clone());
    let request = v1::SetModeRequest { subject, mode: mode.0.into(), reason, request_id };
    let v1::SetModeResponse { header, changed } = config.set_mode(Request::new(request)).await?.into_inner();
    let switched = SwitchedMode { scope: scope.to_string(), mode: mode.to_string(), changed };
    Ok(Reply::new(header, switched))
}

pub(crate) async fn breakers(State(config): State<Config>) -> Result<List<Breaker>, Refusal> {
    // The configuration names the venues, so that the list also has the breakers that are closed.
    let shown = config.show(Request::new(v1::ShowRequest {})).await?.into_inner();
    let switches = switches(&config).await?;
    let header = switches.header.clone();
    let breakers = Breaker::all(shown.configuration.unwrap_or_default(), switches);
    Ok(List::new(header, breakers))
}

pub(crate) async fn trip(
    State(config): State<Config>,
    Name(venue): Name,
    OptionalBody(why): OptionalBody<ChangeReason>,
) -> Result<Reply<SwitchedBreaker>, Refusal> {
    set_breaker(&config, venue, true, why).await
}

/// Closes a breaker, whether an operator or the cluster has opened it, except during a ban by the venue.
/// Needs a reason.
pub(crate) async fn reset(
    State(config): State<Config>,
    Name(venue): Name,
    Body(why): Body<ChangeReason>,
) -> Result<Reply<SwitchedBreaker>, Refusal> {
    set_breaker(&config, venue, false, why).await
}

/// Trips the venue's breaker if `forced_open` is true, and otherwise resets it.
async fn set_breaker(
    config: &Config,
    venue: String,
    forced_open: bool,
    why: ChangeReason,
) -> Result<Reply<SwitchedBreaker>, Refusal> {
    let (reason, request_id) = why.into_wire()?;
    let request = v1::SetBreakerRequest { venue: venue.clone(), forced_open, reason, request_id };
    let response = config.set_breaker(Request::new(request)).await?.into_inner();
    let switched = SwitchedBreaker::new(venue, &response);
    Ok(Reply::new(response.header, switched))
}
