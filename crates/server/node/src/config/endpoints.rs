//! The section `[access]` of the config file: the first admins, which health checks and metrics need no login
//! while permissions are enforced, and which host names browsers can use while they are not.
//!
//! `config/mod.rs` parses it, and `servers.rs` passes it to the gate of the node and to its HTTP server.

use std::collections::{BTreeMap, BTreeSet};

use access::Endpoint;
use access::limits::FIRST_ADMINS_MAX;
use consensus::FirstAdmins;
use domain::UserName;
use serde::{Deserialize, Deserializer};

use super::{Config, Listener, host};

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Access {
    /// Admins of a new cluster, as `{ NAME = "SHA-256 of its access token" }`. The same on every node. The
    /// node then needs a login from its start. An existing cluster ignores it. Default: none.
    pub first_admins: BTreeMap<String, String>,
    /// Endpoints that need no login while permissions are enforced. `[]` closes all; `status` opens the
    /// status page. Default: `livez`, `readyz`, `leader`, `active`, `metrics`, `grpc-health`.
    #[serde(deserialize_with = "endpoints")]
    pub without_login: BTreeSet<Endpoint>,
    /// Host names for browsers, besides IP addresses, `localhost` and the listeners' hosts. Needed only
    /// without TLS and enforced permissions. A port is ignored.
    browser_hosts: Vec<String>,
}

impl Config {
    /// Returns the first admins. An error never quotes a value: it may be the token instead of its hash.
    pub(crate) fn first_admins(&self) -> Result<FirstAdmins, String> {
        let listed = &self.access.first_admins;
        if listed.len() > FIRST_ADMINS_MAX {
            let count = listed.len();
            return Err(format!(
                "access.first_admins has {count} users, more than {FIRST_ADMINS_MAX}; add the others with `tenure user add`"
            ));
        }

        let mut admins = BTreeMap::new();
        for (name, hash) in listed {
            let user: UserName =
                name.parse().map_err(|why| format!("access.first_admins: {name:?}: {why}"))?;

            // Redis clients with the password of the node log in as this user.
            if name == access::gate::DEFAULT_USER {
                return Err(format!(
                    "access.first_admins.{name} would make every Redis client an admin; choose another name"
                ));
            }

            let Some(hash) = access::token::parse_hex_hash(hash) else {
                return Err(format!(
                    "access.first_admins.{name} must be the SHA-256 of an access token, as 64 hexadecimal digits: \
                     printf %s \"$TOKEN\" | sha256sum"
                ));
            };
            if hash == access::token::hash_of("") {
                return Err(format!(
                    "access.first_admins.{name} is the SHA-256 of an empty text; hash a token"
                ));
            }
            if admins.values().any(|other| *other == hash) {
                return Err(format!(
                    "access.first_admins.{name} has the token of another user; give each its own"
                ));
            }
            admins.insert(user, hash);
        }
        Ok(FirstAdmins(admins))
    }

    /// Returns the host names under which a browser may reach this node: those of all listeners, and
    /// `access.browser_hosts`.
    pub fn browser_hosts(&self) -> Vec<String> {
        let addresses =
            Listener::ALL.into_iter().flat_map(|listener| [self.listen(listener), self.advertise(listener)]);
        addresses.chain(self.access.browser_hosts.clone()).map(|address| host(&address).to_owned()).collect()
    }
}

impl Default for Access {
    fn default() -> Self {
        Self {
            first_admins: BTreeMap::new(),
            without_login: Endpoint::open_by_default(),
            browser_hosts: Vec::new(),
        }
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

    fn first_admins(lines: &str) -> Result<FirstAdmins, String> {
        Config::parse(&format!("[node]\nid = 1\ndata = \"x\"\n[access.first_admins]\n{lines}"))?
            .first_admins()
    }

    fn line(name: &str, token: &str) -> String {
        format!("{name:?} = {:?}\n", access::token::hex_hash_of(token))
    }

    #[test]
    fn first_admins_have_a_limit() {
        let lines =
            |count| String::from_iter((0..count).map(|at: usize| line(&format!("a{at}"), &at.to_string())));
        let admins = first_admins(&lines(FIRST_ADMINS_MAX)).unwrap();
        assert_eq!(admins.0[&"a1".parse::<UserName>().unwrap()], access::token::hash_of("1"));
        assert!(first_admins(&lines(FIRST_ADMINS_MAX + 1)).unwrap_err().contains("more than 8"));
    }

    #[test]
    fn wrong_first_admin_is_explained() {
        for (lines, cause) in [
            ("admin = \"tenure_secret\"".to_owned(), "64 hexadecimal digits"),
            (format!("admin = {:?}", "a".repeat(63)), "64 hexadecimal digits"),
            (format!("admin = {:?}", "a".repeat(66)), "64 hexadecimal digits"),
            (line("admin", ""), "empty text"),
            (line("default", "1"), "every Redis client"),
            (line("", "1"), "access.first_admins: \"\""),
            (line("a", "1") + &line("b", "1"), "token of another user"),
        ] {
            let why = first_admins(&lines).unwrap_err();
            assert!(why.contains(cause) && !why.contains("tenure_secret"), "{lines}: {why}");
        }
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
