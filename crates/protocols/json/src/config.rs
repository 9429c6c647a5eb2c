//! The configuration of the desk with its revision, and the request that replaces it.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

use crate::desk::Desk;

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
    /// Settings that were ignored or are unwise, and positions and open orders that the configuration
    /// strands.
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
pub struct Apply {
    pub configuration: Desk,
    /// Only checks the configuration and lists the changes.
    #[serde(default)]
    pub dry_run: bool,
    /// Apply only if this is the current revision.
    pub expected: Option<String>,
    #[serde(default)]
    pub actor: String,
    #[serde(default)]
    pub reason: String,
    pub request_id: Option<String>,
}
