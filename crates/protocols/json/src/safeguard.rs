//! The accepted absence of a safeguard.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

/// A precaution whose loss is a problem.
#[derive(Clone, Copy, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Safeguard {
    Backups,
    FailoverDrill,
    RestoreDrill,
    Permissions,
    Alerts,
}

/// A request to do without a safeguard, until it is there again.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AcceptAbsence {
    pub safeguard: Safeguard,
    #[serde(default)]
    pub actor: String,
    pub reason: String,
}

#[derive(Serialize, ToSchema)]
pub struct AbsenceAccepted {
    pub safeguard: Safeguard,
    /// False if it was accepted already.
    pub changed: bool,
}

impl From<Safeguard> for v1::Safeguard {
    fn from(safeguard: Safeguard) -> Self {
        match safeguard {
            Safeguard::Backups => Self::Backups,
            Safeguard::FailoverDrill => Self::FailoverDrill,
            Safeguard::RestoreDrill => Self::RestoreDrill,
            Safeguard::Permissions => Self::Permissions,
            Safeguard::Alerts => Self::Alerts,
        }
    }
}
