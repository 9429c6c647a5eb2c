//! `/api/v1/positions`, `balances`, `transfers`, `findings` and `reconciliation`. Bodies have the format of `tenure position`,
//! `balance` and `reconcile … -o json`.
//!
//! `router.rs` calls it for these paths. `refusal.rs` converts the refusals of the service.

use axum::extract::{FromRequestParts, State};
use axum::http::request::Parts;
use serde::{Deserialize, Serialize};
use tonic::{Code, Request};
use utoipa::{IntoParams, ToSchema};
use wire::v1;

use crate::input::{Body, ChangeReason, Name, Parameters, invalid_request};
use crate::openapi::{Describe, Operation};
use crate::refusal::Refusal;
use crate::reply::{List, Reply};
use crate::services::{Accounts, Shared};

mod view;

pub use view::{Accepted, Balance, Discrepancy, Finding, LimitUsage, Position, Report, Transfer};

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

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = AdjustPosition)]
pub(crate) struct Adjust {
    #[schema(required, examples("main"))]
    account: String,
    /// Required unless `from` is set.
    #[schema(examples("manual"))]
    strategy: String,
    #[schema(required, examples("BTCUSDT"))]
    symbol: String,
    /// A decimal that is added to the position. Negative to subtract.
    #[schema(required, examples("0.5"))]
    by: String,
    from: Option<Source>,
    /// The cost of one unit. Default: the market price.
    price: Option<String>,
    actor: String,
    #[schema(required, examples("opening stock"))]
    reason: String,
    request_id: Option<String>,
}

/// The origin of a quantity: trades by hand, or orders found after a restore.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(remote = "Self", rename_all = "kebab-case")]
#[schema(as = PositionSource)]
enum Source {
    ByHand,
    Restored,
}

text::any_case!(Source and Serialize);

pub(crate) async fn positions(
    State(accounts): State<Accounts>,
    Parameters(PositionFilter { account, strategy, symbol }): Parameters<PositionFilter>,
) -> Result<List<Position>, Refusal> {
    let request = v1::PositionsRequest { account, strategy, symbol };
    let shown = accounts.positions(Request::new(request)).await?.into_inner();
    Ok(List::new(shown.header, shown.positions))
}

pub(crate) async fn adjust(
    State(accounts): State<Accounts>,
    Body(body): Body<Adjust>,
) -> Result<List<Position>, Refusal> {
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
    let adjusted = accounts.adjust_position(Request::new(request)).await?.into_inner();
    Ok(List::new(adjusted.header, adjusted.positions))
}

pub(crate) async fn balances(Statement(statement): Statement) -> List<Balance> {
    List::new(statement.header, statement.balances)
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
    let accepted =
        accounts.accept_finding(Request::new(v1::AcceptFindingRequest { id, reason, request_id })).await;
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

/// Balances, transfers and findings of the accounts that the query selects. One method returns all three.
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
