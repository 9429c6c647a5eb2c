//! `/api/v1/positions`, `balances`, `transfers`, `findings` and `reconciliation`. Bodies have the format of `tenure position`,
//! `balance` and `reconcile … -o json`.
//!
//! `router.rs` calls it for these paths. `refusal.rs` converts the refusals of the service.

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use tonic::{Code, Request};
use wire::v1;

use crate::input::{Body, ChangeReason, Name, Parameters, invalid_request};
use crate::refusal::Refusal;
use crate::reply::headers;
use crate::services::Accounts;

mod view;

pub use view::{Accepted, Balance, Discrepancy, Finding, LimitUsage, Position, Report, Transfer};

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct PositionFilter {
    account: String,
    strategy: String,
    symbol: String,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct AccountFilter {
    account: String,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Adjust {
    account: String,
    strategy: String,
    symbol: String,
    by: String,
    from: Option<Source>,
    price: Option<String>,
    actor: String,
    reason: String,
    request_id: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Source {
    ByHand,
    Restored,
}

pub(crate) async fn positions(
    State(service): State<Accounts>,
    Parameters(PositionFilter { account, strategy, symbol }): Parameters<PositionFilter>,
) -> Result<Response, Refusal> {
    let shown = service
        .positions(Request::new(v1::PositionsRequest { account, strategy, symbol }))
        .await?
        .into_inner();
    Ok(list::<_, Position>(shown.header, shown.positions))
}

pub(crate) async fn adjust(
    State(service): State<Accounts>,
    Body(body): Body<Adjust>,
) -> Result<Response, Refusal> {
    let Adjust { account, strategy, symbol, by, from, price, actor, reason, request_id } = body;
    let (reason, request_id) = ChangeReason { actor, reason, request_id }.into_wire()?;
    let from = match from {
        None => v1::PositionSource::Unspecified,
        Some(Source::ByHand) => v1::PositionSource::ByHand,
        Some(Source::Restored) => v1::PositionSource::Restored,
    };
    let request = v1::AdjustPositionRequest {
        account,
        strategy,
        symbol,
        by,
        from: from.into(),
        price,
        reason,
        request_id,
    };
    let adjusted = service.adjust_position(Request::new(request)).await?.into_inner();
    Ok(list::<_, Position>(adjusted.header, adjusted.positions))
}

pub(crate) async fn balances(
    State(service): State<Accounts>,
    Parameters(filter): Parameters<AccountFilter>,
) -> Result<Response, Refusal> {
    let shown = read_balances(&service, filter).await?;
    Ok(list::<_, Balance>(shown.header, shown.balances))
}

pub(crate) async fn transfers(
    State(service): State<Accounts>,
    Parameters(filter): Parameters<AccountFilter>,
) -> Result<Response, Refusal> {
    let shown = read_balances(&service, filter).await?;
    Ok(list::<_, Transfer>(shown.header, shown.transfers))
}

pub(crate) async fn findings(
    State(service): State<Accounts>,
    Parameters(filter): Parameters<AccountFilter>,
) -> Result<Response, Refusal> {
    let shown = read_balances(&service, filter).await?;
    Ok(list::<_, Finding>(shown.header, shown.findings))
}

pub(crate) async fn accept(
    State(service): State<Accounts>,
    Name(id): Name,
    Body(why): Body<ChangeReason>,
) -> Result<Response, Refusal> {
    let id = id.parse().map_err(|_| invalid_request(format!("{id:?} is not the id of a finding")))?;
    let (reason, request_id) = why.into_wire()?;
    match service.accept_finding(Request::new(v1::AcceptFindingRequest { id, reason, request_id })).await {
        Ok(accepted) => {
            Ok((headers(accepted.into_inner().header), Json(Accepted { id, accepted: true })).into_response())
        }
        Err(status) if status.code() == Code::NotFound => {
            Err(Refusal::from(status).with_next("GET /api/v1/findings"))
        }
        Err(status) => Err(status.into()),
    }
}

pub(crate) async fn report(
    State(service): State<Accounts>,
    Parameters(AccountFilter { account }): Parameters<AccountFilter>,
) -> Result<Response, Refusal> {
    let shown = service.report(Request::new(v1::ReconciliationRequest { account })).await?.into_inner();
    Ok(list::<_, Report>(shown.header, shown.accounts))
}

async fn read_balances(service: &Accounts, filter: AccountFilter) -> Result<v1::BalancesResponse, Refusal> {
    Ok(service.balances(Request::new(v1::BalancesRequest { account: filter.account })).await?.into_inner())
}

fn list<W, T: From<W> + Serialize>(header: Option<v1::ReplyHeader>, rows: Vec<W>) -> Response {
    (headers(header), Json(Vec::from_iter(rows.into_iter().map(T::from)))).into_response()
}
