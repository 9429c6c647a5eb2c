//! The section `[access]` of the config file: which health checks and metrics need no login while permissions are enforced, and which host
//! names browsers can use while they are not.
//!
//! `config/mod.rs` parses it, and `servers.rs` passes it to the gate of the node and to its HTTP server.

use std::collections::BTreeSet;

use access::Endpoint;
use serde::{Deserialize, Deserializer};

use super::{Config, Listener, host};

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Access {
    /// Endpoints that need no login while permissions are enforced. `[]` closes all; `status` opens the status page. Default:
    /// `livez`, `readyz`, `leader`, `active`, `metrics`, `grpc-health`.
    #[serde(deserialize_with = "endpoints")]
    pub without_login: BTreeSet<Endpoint>,
    /// Host names for browsers, besides IP addresses, `localhost` and the listeners' hosts. Needed only without TLS and
    /// enforced permissions. A port is ignored.
    browser_hosts: Vec<String>,
}

impl Config {
    /// Returns every host name of this node that its file has.
    pub fn browser_hosts(&self) -> Vec<String> {
        let addresses = Listener::ALL.into_iter().flat_map(|it| [self.listen(it), self.advertise(it)]);
        addresses.chain(self.access.browser_hosts.clone()).map(|address| host(&address).to_owned()).collect()
    }
}

impl Default for Access {
    fn default() -> Self {
        Self { without_login: Endpoint::open_by_default(), browser_hosts: Vec::new() }
    }
}

fn endpoints<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeSet<Endpoint>, D::Error> {
    let names = Vec::<String>::deserialize(from)?;
    let endpoints = names.iter().map(|name| name.parse());
    endpoints
        .collect::<Result<_, String>>()
        .map_err(|why| serde::de::Error::custom(format!("access.without_login: {why}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<BTreeSet<Endpoint>, String> {
        toml::from_str::<Access>(text).map(|access| access.without_login).map_err(|error| error.to_string())
    }

    #[test]
    fn status_page_is_closed_by_default() {
        assert!(!Endpoint::open_by_default().contains(&Endpoint::Status));
        assert_eq!(parse(""), Ok(Endpoint::open_by_default()));
    }

    #[test]
    fn list_closes_the_other_endpoints() {
        let open = parse("without_login = [\"livez\", \"grpc-health\"]");
        assert_eq!(open, Ok([Endpoint::Livez, Endpoint::GrpcHealth].into()));
        assert_eq!(parse("without_login = []"), Ok(BTreeSet::new()));
    }

    #[test]
    fn unknown_endpoint_is_named() {
        let wrong = parse("without_login = [\"livez\", \"/metrics\"]").unwrap_err();
        assert!(
            wrong.contains("access.without_login: \"/metrics\"") && wrong.contains("grpc-health"),
            "{wrong}"
        );
        assert!(parse("without_login = \"livez\"").unwrap_err().contains("without_login"));
        assert!(parse("with_login = []").unwrap_err().contains("with_login"));
    }
}
