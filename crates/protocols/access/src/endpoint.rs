//! [`Endpoint`]: the health checks, the metrics and the status page of a node. Its config file decides which
//! need no login.
//!
//! `access.without_login` in that file lists the open ones. [`Gate::admit_to`](crate::Gate::admit_to)
//! decides.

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
    /// The status page.
    Status,
}

impl Endpoint {
    pub const ALL: [Self; 7] = [
        Self::Livez,
        Self::Readyz,
        Self::Leader,
        Self::Active,
        Self::Metrics,
        Self::GrpcHealth,
        Self::Status,
    ];

    /// Returns the name in the config file: the HTTP path without its slash, or `grpc-health`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Livez => "livez",
            Self::Readyz => "readyz",
            Self::Leader => "leader",
            Self::Active => "active",
            Self::Metrics => "metrics",
            Self::GrpcHealth => "grpc-health",
            Self::Status => "status",
        }
    }

    /// Returns the endpoints that need no login unless the config file sets `access.without_login`.
    pub fn open_by_default() -> BTreeSet<Self> {
        Self::ALL.into_iter().filter(|endpoint| *endpoint != Self::Status).collect()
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
