//! `/api/v1/positions`, `balances`, `margins`, `transfers`, `findings`, `reconciliation`, `overview` and
//! `series`. Bodies have the format of `tenure position`, `balance` and `reconcile … -o json`.

use axum::extract::{FromRequestParts, State};
use axum::http::request::Parts;
use serde::Deserialize;
use tenure_json::account::{
    Accepted, AccountMargin, AcknowledgeLostStop, Adjust, Balance, Finding, Position, Report, Transfer,
};
use tenure_json::overview::{Overview, Series};
use tenure_json::request::ChangeReason;
use tonic::{Code, Request};
use utoipa::IntoParams;
use wire::v1;

use crate::input::{Body, Name, Parameters, invalid_request};
use crate::openapi::{Describe, Operation};
use crate::refusal::Refusal;
use crate::reply::{List, Reply};
use crate::services::{Accounts, Shared};

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct PositionFilter {
    account: String,
    strategy: String,
    symbol: String,
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct AccountFilter {
    account: String,
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct SeriesFilter {
    /// `15m`, `4h` or `24h`. Default: the shortest that has all samples.
    #[param(example = "24h")]
    range: String,
    /// Default: the sum of all accounts in the caller's scope.
    account: String,
}

pub(crate) async fn overview(State(accounts): State<Accounts>) -> Result<Reply<Overview>, Refusal> {
    let shown = accounts.overview(Request::new(v1::OverviewRequest {})).await?.into_inner();
    Ok(Reply::new(shown.header.clone(), shown.into()))
}

pub(crate) async fn series(
    State(accounts): State<Accounts>,
    Parameters(SeriesFilter { range, account }): Parameters<SeriesFilter>,
) -> Result<Reply<Series>, Refusal> {
    let shown = accounts.series(Request::new(v1::SeriesRequest { range, account })).await?.into_inner();
    Ok(Reply::new(shown.header.clone(), shown.into()))
}

pub(crate) async fn positions(
    State(accounts): State<Accounts>,
    Parameters(PositionFilter { account, strategy, symbol }): Parameters<PositionFilter>,
) -> Result<List<Position>, Refusal> {
    let request = v1::PositionsRequest { account, strategy, symbol, last_known: false };
    let shown = accounts.positions(Request::new(request)).await?.into_inner();
    Ok(List::new(shown.header, shown.positions))
}

pub(crate) async fn adjust(
    State(accounts): State<Accounts>,
    Body(body): Body<Adjust>,
) -> Result<List<Position>, Refusal> {
    let adjusted = accounts.adjust_position(Request::new(body.into_wire()?)).await?.into_inner();
    Ok(List::new(adjusted.header, adjusted.positions))
}

pub(crate) async fn lost_stop(
    State(accounts): State<Accounts>,
    Body(body): Body<AcknowledgeLostStop>,
) -> Result<List<Position>, Refusal> {
    let shown = accounts.acknowledge_lost_stop(Request::new(body.into_wire()?)).await?.into_inner();
    Ok(List::new(shown.header, shown.positions))
}

pub(crate) async fn balances(Statement(statement): Statement) -> List<Balance> {
    List::new(statement.header, statement.balances)
}

pub(crate) async fn margins(Statement(statement): Statement) -> List<AccountMargin> {
    List::new(statement.header, statement.margins)
}

pub(crate) async fn transfers(Statement(statement): Statement) -> List<Transfer> {
    List::new(statement.header, statement.transfers)
}

pub(crate) async fn findings(Statement(statement): Statement) -> List<Finding> {
    List::new(statement.header, statement.findings)
}

pub(crate) async fn accept(
    State(accounts): State<Accounts>,
    Name(id): Name,
    Body(why): Body<ChangeReason>,
) -> Result<Reply<Accepted>, Refusal> {
    let id = id.parse().map_err(|_| invalid_request(format!("{id:?} is not the id of a finding")))?;
    let (reason, request_id) = why.into_wire()?;
    let request = v1::AcceptFindingRequest { id, reason, request_id };
    let accepted = accounts.accept_finding(Request::new(request)).await;

    // The general advice for a missing name is about leases.
    let accepted = accepted.map_err(|status| match status.code() {
        Code::NotFound => Refusal::from(status).with_next("GET /api/v1/findings"),
        _ => status.into(),
    })?;
    Ok(Reply::new(accepted.into_inner().header, Accepted { id, accepted: true }))
}

pub(crate) async fn report(
    State(accounts): State<Accounts>,
    Parameters(AccountFilter { account }): Parameters<AccountFilter>,
) -> Result<List<Report>, Refusal> {
    let shown = accounts.report(Request::new(v1::ReconciliationRequest { account })).await?.into_inner();
    Ok(List::new(shown.header, shown.accounts))
}

/// Balances, margins, transfers and findings of the accounts that the query selects. One method returns them
/// all.
pub(crate) struct Statement(v1::BalancesResponse);

impl FromRequestParts<Shared> for Statement {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, shared: &Shared) -> Result<Self, Refusal> {
        let Parameters(AccountFilter { account }) = Parameters::from_request_parts(parts, shared).await?;
        let request = Request::new(v1::BalancesRequest { account });
        Ok(Self(shared.services.accounts.balances(request).await?.into_inner()))
    }
}

impl Describe for Statement {
    fn describe(operation: &mut Operation<'_>) {
        operation.query::<AccountFilter>();
        Refusal::describe(operation);
    }
}
