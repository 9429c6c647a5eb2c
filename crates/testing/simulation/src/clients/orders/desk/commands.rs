//! The operator's commands. `id` is the request id, under which a command runs once.

use wire::v1;
use wire::v1::account_service_client::AccountServiceClient;
use wire::v1::config_service_client::ConfigServiceClient;

use super::Call;
use crate::gateway::VENUE;

/// A change of a kill switch.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KillSwitch {
    Release,
    Engage,
    Cancel,
    CancelAllStops,
    Flatten,
}

pub(crate) fn apply(configuration: v1::Configuration, id: Vec<u8>) -> impl Call<v1::ApplyResponse> {
    let request = v1::ApplyRequest {
        configuration: Some(configuration),
        reason: reason(),
        request_id: id.into(),
        ..Default::default()
    };
    async move |node| ConfigServiceClient::new(node).apply(request.clone()).await
}

pub(crate) fn set_kill_switch(
    subject: v1::Subject,
    action: KillSwitch,
    id: Vec<u8>,
) -> impl Call<v1::SetKillSwitchResponse> {
    let request = v1::SetKillSwitchRequest {
        subject: Some(subject),
        engaged: action != KillSwitch::Release,
        cancel: matches!(action, KillSwitch::Cancel | KillSwitch::CancelAllStops),
        cancel_except_stops: false,
        all_stops: action == KillSwitch::CancelAllStops,
        flatten: action == KillSwitch::Flatten,
        reason: reason(),
        request_id: id.into(),
    };
    async move |node| ConfigServiceClient::new(node).set_kill_switch(request.clone()).await
}

pub(crate) fn set_mode(
    subject: v1::Subject,
    mode: v1::TradingMode,
    id: Vec<u8>,
) -> impl Call<v1::SetModeResponse> {
    let request = v1::SetModeRequest {
        subject: Some(subject),
        mode: mode.into(),
        reason: reason(),
        request_id: id.into(),
    };
    async move |node| ConfigServiceClient::new(node).set_mode(request.clone()).await
}

pub(crate) fn set_breaker(forced_open: bool, id: Vec<u8>) -> impl Call<v1::SetBreakerResponse> {
    let request =
        v1::SetBreakerRequest { venue: VENUE.into(), forced_open, reason: reason(), request_id: id.into() };
    async move |node| ConfigServiceClient::new(node).set_breaker(request.clone()).await
}

pub(crate) fn accept_finding(finding: u64, id: Vec<u8>) -> impl Call<v1::AcceptFindingResponse> {
    let request = v1::AcceptFindingRequest { id: finding, reason: reason(), request_id: id.into() };
    async move |node| AccountServiceClient::new(node).accept_finding(request.clone()).await
}

/// Returns the reason of every command, for the audit history.
pub(crate) fn reason() -> Option<v1::Reason> {
    Some(v1::Reason { actor: "operator".into(), text: "simulation".into() })
}
