//! `/api/v1/config`: the desk's configuration as JSON. Bodies have the format of `tenure desk … -o json`.

use axum::extract::State;
use tenure_json::config::{Applied, Apply, Shown};
use tenure_json::request::parse_request_id;
use tonic::Request;
use wire::v1;

use crate::input::Body;
use crate::refusal::Refusal;
use crate::reply::Reply;
use crate::services::Config;

pub(crate) async fn show(State(config): State<Config>) -> Result<Reply<Shown>, Refusal> {
    let shown = config.show(Request::new(v1::ShowRequest {})).await?.into_inner();
    Ok(Reply::new(shown.header.clone(), Shown::from(shown)))
}

/// Replaces the whole configuration. Removes everything that is not in the body.
pub(crate) async fn apply(
    State(config): State<Config>,
    Body(body): Body<Apply>,
) -> Result<Reply<Applied>, Refusal> {
    let Apply { configuration, dry_run, expected, actor, reason, request_id } = body;
    let request_id = parse_request_id(request_id.as_deref())?;
    let retired_keys = configuration.retired_keys();
    let configuration = Some(configuration.into());
    let reason = Some(v1::Reason { actor, text: reason });

    let request = v1::ApplyRequest { configuration, dry_run, reason, request_id, expected };
    let mut response = config.apply(Request::new(request)).await?.into_inner();
    response.warnings.extend(retired_keys);
    Ok(Reply::new(response.header.clone(), Applied::new(response, dry_run)))
}
