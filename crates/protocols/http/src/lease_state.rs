//! `/api/v1/leases/{name}/state`: the values that a lease keeps for its next holder.

use axum::extract::State;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use tenure_json::lease_state::{StateValue, StateWritten, WriteState};
use tonic::Request;
use utoipa::IntoParams;
use wire::v1;

use crate::input::{Body, Name, Parameters};
use crate::refusal::Refusal;
use crate::reply::{List, Paged, Reply, next_link};
use crate::services::Leases;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(crate) struct Page {
    /// Only keys that begin with it.
    #[serde(default)]
    prefix: String,
    /// Only keys after it.
    #[serde(default)]
    after: String,
    /// The page size. Default and maximum: 1000.
    limit: Option<u32>,
}

/// Returns one page of values, sorted by key, without those of state files. The `Link` header leads to the
/// next page, if there is one.
pub(crate) async fn read(
    State(leases): State<Leases>,
    Name(name): Name,
    Parameters(Page { prefix, after, limit }): Parameters<Page>,
) -> Result<Paged<StateValue>, Refusal> {
    let path = format!("/api/v1/leases/{}/state", utf8_percent_encode(&name, NON_ALPHANUMERIC));
    let request = v1::ReadStateRequest {
        name,
        prefix: prefix.clone(),
        after,
        limit: limit.unwrap_or(0),
        with_files: false,
    };
    let page = leases.read_state(Request::new(request)).await?.into_inner();

    let next = (!page.next_after.is_empty()).then(|| {
        let limit = limit.map(|limit| ("limit", limit.to_string()));
        next_link(&path, [("prefix", prefix), ("after", page.next_after)].into_iter().chain(limit))
    });
    Ok(Paged(List::new(page.header, page.values), next))
}

pub(crate) async fn write(
    State(leases): State<Leases>,
    Name(name): Name,
    Body(body): Body<WriteState>,
) -> Result<Reply<StateWritten>, Refusal> {
    let header = leases.write_state(Request::new(body.into_wire(name)?)).await?.into_inner().header;
    // The revision of a value is the sequence number of the write that has set it.
    let revision = header.as_ref().map_or(0, |header| header.serial);
    Ok(Reply::new(header, StateWritten { revision }))
}
