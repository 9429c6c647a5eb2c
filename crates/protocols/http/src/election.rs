//! `/api/v1/elections`, and the history of a lease.

use axum::extract::State;
use tenure_json::election::{AddElection, Election, ElectionChanged, Grant};
use tenure_json::request::ChangeReason;
use tonic::Request;
use wire::v1;

use crate::input::{Body, Name};
use crate::refusal::Refusal;
use crate::reply::{List, Reply};
use crate::services::Leases;

pub(crate) async fn list(State(leases): State<Leases>) -> Result<List<Election>, Refusal> {
    let listed = leases.list_elections(Request::new(v1::ListElectionsRequest {})).await?.into_inner();
    Ok(List::new(listed.header, listed.elections))
}

pub(crate) async fn add(
    State(leases): State<Leases>,
    Name(name): Name,
    Body(AddElection { counter, actor, reason, request_id }): Body<AddElection>,
) -> Result<Reply<ElectionChanged>, Refusal> {
    let (reason, request_id) = ChangeReason { actor, reason, request_id }.into_wire()?;
    set(leases, v1::SetElectionRequest { name, counter, remove: false, reason, request_id }).await
}

pub(crate) async fn remove(
    State(leases): State<Leases>,
    Name(name): Name,
    Body(why): Body<ChangeReason>,
) -> Result<Reply<ElectionChanged>, Refusal> {
    let (reason, request_id) = why.into_wire()?;
    set(leases, v1::SetElectionRequest { name, counter: None, remove: true, reason, request_id }).await
}

async fn set(leases: Leases, request: v1::SetElectionRequest) -> Result<Reply<ElectionChanged>, Refusal> {
    let name = request.name.clone();
    let v1::SetElectionResponse { header, changed } =
        leases.set_election(Request::new(request)).await?.into_inner();
    Ok(Reply::new(header, ElectionChanged { name, changed }))
}

pub(crate) async fn history(State(leases): State<Leases>, Name(name): Name) -> Result<List<Grant>, Refusal> {
    let listed = leases.list_grants(Request::new(v1::ListGrantsRequest { name })).await?.into_inner();
    Ok(List::new(listed.header, listed.grants))
}
