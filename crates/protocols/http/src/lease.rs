//! `/api/v1/leases`: the lease service as JSON.
//!
//! Headers that begin with `tenure-` name the origin of an answer: cluster, node, term, log index, sequence
//! number, and whether the request had already run. Bodies have the format of `tenure lease … -o json`.
//!
//! A lease that is already held gets 409 with its holder.

use axum::extract::State;
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use futures_util::TryStreamExt;
use serde::Deserialize;
use serde_json::json;
use tenure_json::lease::{Acquire, HolderReported, Release, Renew, ReportHolder, Standby, View};
use tenure_json::request::{ChangeReason, parse_request_id};
use tonic::Request;
use utoipa::IntoParams;
use wire::v1;

use crate::events::{EventData, Events};
use crate::input::{Body, Name, Parameters};
use crate::openapi::{Describe, Operation};
use crate::refusal::Refusal;
use crate::reply::{JSON, List, Paged, Reply, next_link};
use crate::services::Leases;

/// The lease after an attempt to acquire it, with 200 or 409.
pub(crate) struct Acquired(StatusCode, Reply<View>);

impl IntoResponse for Acquired {
    fn into_response(self) -> Response {
        (self.0, self.1).into_response()
    }
}

impl Describe for Acquired {
    fn describe(operation: &mut Operation<'_>) {
        Reply::<View>::describe(operation);
        let schema = json!({"oneOf": [operation.schema::<View>(), Refusal::schema(operation)]});
        operation.response(
            409,
            "The lease is held, and the body shows its holder; or an error.",
            JSON,
            schema,
        );
    }
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(crate) struct Page {
    /// Only names that begin with it.
    #[serde(default)]
    prefix: String,
    /// Only names after it.
    #[serde(default)]
    after: String,
    /// The page size. Default and maximum: 1000.
    limit: Option<u32>,
}

/// Returns a lease. The status is 200 for a free one, too.
pub(crate) async fn show(State(leases): State<Leases>, Name(name): Name) -> Result<Reply<View>, Refusal> {
    let v1::GetResponse { header, lease, .. } =
        leases.get(Request::new(v1::GetRequest { name })).await?.into_inner();
    Ok(Reply::new(header, lease.unwrap_or_default().into()))
}

/// Lists the caller for some seconds as a standby, a process that waits for the lease. `unfit` is the reason
/// why it could not start its bot, if there is one.
pub(crate) async fn stand_by(
    State(leases): State<Leases>,
    Name(name): Name,
    Body(Standby { holder, unfit, fingerprint }): Body<Standby>,
) -> Result<Reply<View>, Refusal> {
    let answer = leases
        .stand_by(Request::new(v1::StandByRequest {
            name,
            holder,
            unfit,
            fingerprint,
            reaches_exchange: false,
        }))
        .await?
        .into_inner();
    Ok(Reply::new(answer.header, answer.lease.unwrap_or_default().into()))
}

pub(crate) async fn report(
    State(leases): State<Leases>,
    Name(name): Name,
    Body(ReportHolder { token, report }): Body<ReportHolder>,
) -> Result<Reply<HolderReported>, Refusal> {
    let request = v1::ReportHolderRequest { name, token, report: Some(report.into()) };
    let answer = leases.report_holder(Request::new(request)).await?.into_inner();
    Ok(Reply::new(answer.header, HolderReported { hand_over: answer.hand_over }))
}

/// Asks the holder to hand the lease over. Returns the lease with that holder; a watch shows the next one.
pub(crate) async fn hand_over(
    State(leases): State<Leases>,
    Name(name): Name,
    Body(why): Body<ChangeReason>,
) -> Result<Reply<View>, Refusal> {
    let (reason, request_id) = why.into_wire()?;
    let request = v1::HandOverRequest { name: name.clone(), reason, request_id };
    let answer = leases.hand_over(Request::new(request)).await?.into_inner();
    Ok(Reply::new(answer.header, View::new(name, answer.lease)))
}

/// Returns one page of leases, sorted by name. The `Link` header leads to the next page, if there is one.
pub(crate) async fn list(
    State(leases): State<Leases>,
    Parameters(page): Parameters<Page>,
) -> Result<Paged<View>, Refusal> {
    let Page { prefix, after, limit } = page;
    let request = v1::ListRequest { prefix: prefix.clone(), after, limit: limit.unwrap_or(0) };
    let response = leases.list(Request::new(request)).await?.into_inner();
    let next = (!response.next_after.is_empty()).then(|| next_page(&prefix, &response.next_after, limit));
    Ok(Paged(List::new(response.header, response.leases), next))
}

/// Acquires a lease. Answers 409 with the current lease if it is held, also by the same holder unless
/// `take_over` is set.
pub(crate) async fn acquire(
    State(leases): State<Leases>,
    Name(name): Name,
    Body(body): Body<Acquire>,
) -> Result<Acquired, Refusal> {
    let Acquire { holder, ttl_ms, take_over, request_id } = body;
    let request_id = parse_request_id(request_id.as_deref())?;
    let request = v1::AcquireRequest { name: name.clone(), holder, ttl_ms, take_over, request_id };
    let v1::AcquireResponse { header, acquired, lease } =
        leases.acquire(Request::new(request)).await?.into_inner();
    let status = if acquired { StatusCode::OK } else { StatusCode::CONFLICT };
    let view = View { acquired: Some(acquired), ..View::new(name, lease) };
    Ok(Acquired(status, Reply::new(header, view)))
}

pub(crate) async fn renew(
    State(leases): State<Leases>,
    Name(name): Name,
    Body(body): Body<Renew>,
) -> Result<Reply<View>, Refusal> {
    let Renew { holder, token, ttl_ms, request_id } = body;
    let request_id = parse_request_id(request_id.as_deref())?;
    let request = v1::RenewRequest { name: name.clone(), holder, token, ttl_ms, request_id };
    let v1::RenewResponse { header, lease } = leases.renew(Request::new(request)).await?.into_inner();
    Ok(Reply::new(header, View::new(name, lease)))
}

/// Releases a lease, and returns it in its free state.
pub(crate) async fn release(
    State(leases): State<Leases>,
    Name(name): Name,
    Body(body): Body<Release>,
) -> Result<Reply<View>, Refusal> {
    let Release { holder, token, failed, request_id } = body;
    let request_id = parse_request_id(request_id.as_deref())?;
    let request = v1::ReleaseRequest {
        name: name.clone(),
        holder,
        token,
        request_id,
        failed,
        reason: Some(v1::Reason::default()),
    };
    let v1::ReleaseResponse { header } = leases.release(Request::new(request)).await?.into_inner();
    Ok(Reply::new(header, View::new(name, None)))
}

/// Sends the present state, then each change of holder or token. The events have no id: a client that
/// reconnects gets the present state again.
pub(crate) async fn watch(State(leases): State<Leases>, Name(name): Name) -> Result<Events<View>, Refusal> {
    let changes = leases
        .watch(Request::new(v1::WatchRequest { name: name.clone(), ..Default::default() }))
        .await?
        .into_inner();
    Ok(Events::new(changes.map_ok(move |change| (View::new(name.clone(), change.lease), None))))
}

impl EventData for View {
    const EVENT: &'static str = "lease";
}

/// Returns the `Link` header to the next page. It repeats the client's prefix and limit, if it gave them.
fn next_page(prefix: &str, after: &str, limit: Option<u32>) -> HeaderValue {
    let prefix = (!prefix.is_empty()).then(|| ("prefix", prefix.to_owned()));
    let limit = limit.map(|limit| ("limit", limit.to_string()));
    next_link("/api/v1/leases", prefix.into_iter().chain([("after", after.to_owned())]).chain(limit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_page_link_encodes_unusual_names() {
        let link = next_page("a b", "a b/ü>\"\r\n", Some(2));
        let expected = "</api/v1/leases?prefix=a%20b&after=a%20b%2F%C3%BC%3E%22%0D%0A&limit=2>; rel=\"next\"";
        assert_eq!(link.to_str().unwrap(), expected);
    }
}
