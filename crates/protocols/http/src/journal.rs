//! `/api/v1/journal`, `statement`, and the run of a verification. Bodies have the format of `tenure journal`
//! and `tenure statement -o json`.

use axum::extract::State;
use serde::Deserialize;
use tenure_json::journal::{Assign, Assigned, JournalPage, Statement, VerificationRequested, Verify};
use tonic::Request;
use utoipa::IntoParams;
use wire::v1;

use crate::input::{Body, Parameters};
use crate::refusal::Refusal;
use crate::reply::Reply;
use crate::services::Accounts;

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct JournalFilter {
    account: String,
    /// Start of the period by the exchange's clock, in milliseconds since 1970.
    from_ms: Option<i64>,
    to_ms: Option<i64>,
    /// The `next_page` of the answer before.
    page: String,
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct StatementFilter {
    #[param(required, example = "main")]
    account: String,
    /// A trading day, such as `2026-12-01`. Default: today.
    day: String,
    /// A period instead, in milliseconds since 1970.
    from_ms: Option<i64>,
    to_ms: Option<i64>,
    /// Default: the latest.
    revision: Option<u32>,
}

pub(crate) async fn rows(
    State(accounts): State<Accounts>,
    Parameters(JournalFilter { account, from_ms, to_ms, page }): Parameters<JournalFilter>,
) -> Result<Reply<JournalPage>, Refusal> {
    let request = v1::JournalRequest { account, from_ms, to_ms, page };
    let shown = accounts.journal(Request::new(request)).await?.into_inner();
    Ok(Reply::new(shown.header.clone(), shown.into()))
}

pub(crate) async fn statement(
    State(accounts): State<Accounts>,
    Parameters(StatementFilter { account, day, from_ms, to_ms, revision }): Parameters<StatementFilter>,
) -> Result<Reply<Statement>, Refusal> {
    let request = v1::StatementRequest { account, day, from_ms, to_ms, revision };
    let shown = accounts.statement(Request::new(request)).await?.into_inner();
    Ok(Reply::new(shown.header, shown.statement.unwrap_or_default().into()))
}

pub(crate) async fn verify(
    State(accounts): State<Accounts>,
    Body(body): Body<Verify>,
) -> Result<Reply<VerificationRequested>, Refusal> {
    let account = body.account.clone();
    let requested = accounts.verify(Request::new(body.into_wire()?)).await?.into_inner();
    Ok(Reply::new(requested.header, VerificationRequested { account }))
}

pub(crate) async fn assign(
    State(accounts): State<Accounts>,
    Body(body): Body<Assign>,
) -> Result<Reply<Assigned>, Refusal> {
    let assigned = accounts.assign(Request::new(body.into_wire()?)).await?.into_inner();
    Ok(Reply::new(assigned.header.clone(), assigned.into()))
}
