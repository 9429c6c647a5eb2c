//! [`Endpoint`]: the health checks and metrics of a node. Everybody can read them, unless the node's file closes them.
//!
//! `access.without_login` in that file lists the open ones. [`Gate::admit_to`](crate::Gate::admit_to) decides.

use std::collections::BTreeSet;
use std::str::FromStr;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Endpoint {
    Livez,
    Readyz,
    Leader,
    Active,
    Metrics,
    /// The standard health service of gRPC.
    GrpcHealth,
}

impl Endpoint {
    pub const ALL: [Self; 6] =
        [Self::Livez, Self::Readyz, Self::Leader, Self::Active, Self::Metrics, Self::GrpcHealth];

    /// Returns the name in the node's file: the HTTP path without its slash, or `grpc-health`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Livez => "livez",
            Self::Readyz => "readyz",
            Self::Leader => "leader",
            Self::Active => "active",
            Self::Metrics => "metrics",
            Self::GrpcHealth => "grpc-health",
        }
    }

    /// Returns all endpoints: those that are open by default.
    pub fn all() -> BTreeSet<Self> {
        Self::ALL.into()
    }
}

impl FromStr for Endpoint {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|endpoint| endpoint.name().eq_ignore_ascii_case(text)).ok_or_else(|| {
            format!("{text:?} is not an endpoint; it must be {}", Self::ALL.map(Self::name).join(", "))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_is_parsed_by_its_name() {
        for endpoint in Endpoint::ALL {
            assert_eq!(endpoint.name().parse(), Ok(endpoint));
        }
        assert!("/livez".parse::<Endpoint>().unwrap_err().contains("livez, readyz"));
    }
}
