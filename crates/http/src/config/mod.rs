//! `/api/v1/config`: the desk's configuration as JSON. Bodies have the format of `tenure desk … -o json`.

use axum::extract::State;
use serde::{Deserialize, Serialize};
use tonic::Request;
use utoipa::ToSchema;
use wire::v1;

use crate::input::{Body, parse_request_id};
use crate::refusal::Refusal;
use crate::reply::Reply;
use crate::services::Config;

mod desk;
mod strict;
pub mod switch;

pub use desk::Desk;
pub(crate) use desk::Instrument;

/// The current configuration and its revision.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Configuration)]
pub struct Shown {
    pub revision: String,
    pub configuration: Desk,
}

impl From<v1::ShowResponse> for Shown {
    fn from(v1::ShowResponse { header: _, configuration, revision }: v1::ShowResponse) -> Self {
        Self { revision, configuration: configuration.unwrap_or_default().into() }
    }
}

/// The result of applying a configuration, or of a dry run.
#[derive(Debug, Serialize, ToSchema)]
pub struct Applied {
    pub revision: String,
    /// One line for each change: `+` added, `-` removed, `~` changed.
    pub changes: Vec<String>,
    /// Whether this was a dry run, so that nothing was applied.
    pub dry_run: bool,
    /// Whether the request had already run. Its changes are not listed again.
    pub repeated: bool,
    /// Settings that were ignored or are unwise, and positions and open orders that the configuration strands.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl Applied {
    pub fn new(response: v1::ApplyResponse, dry_run: bool) -> Self {
        let v1::ApplyResponse { header, changes, revision, warnings } = response;
        Self { revision, changes, dry_run, repeated: header.is_some_and(|header| header.repeated), warnings }
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ApplyConfiguration)]
pub(crate) struct Apply {
    configuration: Desk,
    /// Only checks the configuration and lists the changes.
    #[serde(default)]
    dry_run: bool,
    /// Apply only if this is the current revision.
    expected: Option<String>,
    #[serde(default)]
    actor: String,
    #[serde(default)]
    reason: String,
    request_id: Option<String>,
}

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
    let (configuration, reason) = (Some(configuration.into()), Some(v1::Reason { actor, text: reason }));
    let request = v1::ApplyRequest { configuration, dry_run, reason, request_id, expected };
    let response = config.apply(Request::new(request)).await?.into_inner();
    Ok(Reply::new(response.header.clone(), Applied::new(response, dry_run)))
}
