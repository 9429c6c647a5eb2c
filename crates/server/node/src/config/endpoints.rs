//! The section `[access]` of the config file: the first users, which health checks and metrics need no login
//! while permissions are enforced, and which host names browsers can use while they are not.
//!
//! `config/mod.rs` parses it, and `servers.rs` passes it to the gate of the node and to its HTTP server.

use std::collections::{BTreeMap, BTreeSet};

use access::Endpoint;
use access::limits::FIRST_ADMINS_MAX;
use api::cluster::Exposure;
use consensus::FirstUsers;
use domain::{Role, UserName};
use serde::{Deserialize, Deserializer};

use super::{Config, Listener, host};

/// The user with which the timers of `tenure setup` pull backups.
const SET_UP_PULLER: &str = "backup";

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Access {
    /// Admins of a new cluster, as `{ NAME = "SHA-256 of its access token" }`. The same on every node. The
    /// node then needs a login from its start. An existing cluster ignores it. Default: `tenure init` creates
    /// an admin, unless the node is on plain loopback and has no live venue.
    pub first_admins: BTreeMap<String, String>,
    /// Further users of a new cluster, each with its role. The same on every node. An existing cluster
    /// ignores them.
    pub first_users: BTreeMap<String, FirstUser>,
    /// Access tokens that stay revoked if an older backup is restored. `tenure setup rotate --finish` adds
    /// them.
    pub revoked_tokens: BTreeSet<String>,
    /// Endpoints that need no login while permissions are enforced. `[]` closes all; `status` opens the
    /// status page. Default: `livez`, `readyz`, `leader`, `active`, `metrics`, `grpc-health`.
    #[serde(deserialize_with = "endpoints")]
    pub without_login: BTreeSet<Endpoint>,
    /// Host names for browsers, besides IP addresses, `localhost` and the listeners' hosts. Needed only
    /// without TLS and enforced permissions. A port is ignored.
    browser_hosts: Vec<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FirstUser {
    /// Role of the user, such as `backup`. The user has no scope.
    pub role: String,
    /// SHA-256 of its access token. The user `default` has none: it logs in with the Redis password, must
    /// have the role `client`, and is not added by a restore.
    pub token_sha256: Option<String>,
}

impl Access {
    /// Whether this is the section of a cluster from `tenure setup`, which also installs timers for backups
    /// and drills. Every release of it makes their user a first user.
    pub(crate) fn is_from_set_up(&self) -> bool {
        self.first_admins.contains_key(SET_UP_PULLER) || self.first_users.contains_key(SET_UP_PULLER)
    }
}

impl Config {
    /// Returns the users of `access.first_admins` and `access.first_users`. An error never quotes a value: it
    /// may be the token instead of its hash.
    pub(crate) fn first_users(&self) -> Result<FirstUsers, String> {
        let Access { first_admins, first_users, .. } = &self.access;
        let count = first_admins.len() + first_users.len();
        if count > FIRST_ADMINS_MAX {
            return Err(format!(
                "access.first_admins and access.first_users have {count} users, more than {FIRST_ADMINS_MAX}; add the others with \
                 `tenure user add`"
            ));
        }

        let mut users = FirstUsers::default();
        for (name, hash) in first_admins {
            add_first_user(&mut users, "access.first_admins", name, Role::Admin, Some(hash))?;
        }
        for (name, FirstUser { role, token_sha256 }) in first_users {
            let Some(role) = Role::from_name(role) else {
                let roles = Role::ALL.map(Role::name).join(", ");
                return Err(format!("access.first_users.{name}.role must be one of {roles}"));
            };
            add_first_user(&mut users, "access.first_users", name, role, token_sha256.as_deref())?;
        }

        if !users.is_empty() && users.0.values().all(|user| user.role != Role::Admin) {
            return Err(
                "access.first_users has no admin who could run `tenure init`; add one to access.first_admins"
                    .into(),
            );
        }
        Ok(users)
    }

    /// Whether the node is *exposed*: it has TLS, a listener beyond loopback or a live venue. Its cluster
    /// must demand a login.
    pub fn is_exposed(&self) -> bool {
        self.tls.files().is_some() || !self.is_on_loopback() || !self.live_venues().is_empty()
    }

    /// Returns the names of the venues at which the node trades real money.
    fn live_venues(&self) -> BTreeSet<String> {
        self.venues.iter().filter(|(_, venue)| venue.live).map(|(name, _)| name.clone()).collect()
    }

    /// Returns what a stranger could reach through this node.
    pub(crate) fn exposure(&self) -> Exposure {
        Exposure {
            is_exposed: self.is_exposed(),
            live_venues: self.live_venues(),
            has_first_admin: !self.access.first_admins.is_empty() || !self.access.first_users.is_empty(),
            has_redis_password: self.redis.password_file.is_some(),
            is_unheard: false,
        }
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
            first_users: BTreeMap::new(),
            revoked_tokens: BTreeSet::new(),
            without_login: Endpoint::open_by_default(),
            browser_hosts: Vec::new(),
        }
    }
}

/// Checks a user that the config file has in `table`, and adds it.
fn add_first_user(
    users: &mut FirstUsers,
    table: &str,
    name: &str,
    role: Role,
    hash: Option<&str>,
) -> Result<(), String> {
    let user: UserName = name.parse().map_err(|why| format!("{table}: {name:?}: {why}"))?;
    let wrong = |why: &str| Err(format!("{table}.{name} {why}"));

    // Redis clients with the password of the node log in as this user.
    if name == domain::access::DEFAULT_USER {
        if role != Role::Client || hash.is_some() {
            return wrong(&format!("would give every Redis client the role {role}; choose another name"));
        }
        users.0.insert(user, consensus::FirstUser { role, token: None });
        return Ok(());
    }
    if users.0.contains_key(&user) {
        return wrong("is in access.first_admins too; remove one of the two");
    }

    let Some(token) = hash.and_then(access::token::parse_hex_hash) else {
        return wrong(
            "must have the SHA-256 of an access token, as 64 hexadecimal digits: printf %s \"$TOKEN\" | sha256sum",
        );
    };
    if token == access::token::hash_of("") {
        return wrong("has the SHA-256 of an empty text; hash a token");
    }
    if users.0.values().any(|other| other.token == Some(token)) {
        return wrong("has the token of another user; give each its own");
    }

    users.0.insert(user, consensus::FirstUser { role, token: Some(token) });
    Ok(())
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

    fn first_admins(lines: &str) -> Result<FirstUsers, String> {
        Config::parse(&format!("[node]\nid = 1\ndata = \"x\"\n[access.first_admins]\n{lines}"))?.first_users()
    }

    fn line(name: &str, token: &str) -> String {
        format!("{name:?} = {:?}\n", access::token::hex_hash_of(token))
    }

    /// Returns a section that can follow the lines of the admins.
    fn with_role(name: &str, role: &str, token: &str) -> String {
        let hash = access::token::hex_hash_of(token);
        format!("[access.first_users]\n{name} = {{ role = {role:?}, token_sha256 = {hash:?} }}\n")
    }

    #[test]
    fn first_user_has_its_role() {
        let roles =
            |lines: String| Vec::from_iter(first_admins(&lines).unwrap().0.values().map(|user| user.role));
        assert_eq!(roles(line("admin", "1") + &line("backup", "2")), [Role::Admin, Role::Admin]);
        assert_eq!(
            roles(line("admin", "1") + &with_role("backup", "backup", "2")),
            [Role::Admin, Role::Backup]
        );
    }

    #[test]
    fn first_admins_have_a_limit() {
        let lines =
            |count| String::from_iter((0..count).map(|at: usize| line(&format!("a{at}"), &at.to_string())));
        let admins = first_admins(&lines(FIRST_ADMINS_MAX)).unwrap();
        assert_eq!(admins.0[&"a1".parse::<UserName>().unwrap()].token, Some(access::token::hash_of("1")));

        for one_more in [line("b", "b"), with_role("b", "backup", "b")] {
            assert!(
                first_admins(&(lines(FIRST_ADMINS_MAX) + &one_more)).unwrap_err().contains("more than 8")
            );
        }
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
            (line("a", "1") + &with_role("b", "backup", "1"), "first_users.b has the token of another user"),
            (line("a", "1") + &with_role("a", "backup", "2"), "is in access.first_admins too"),
            (line("a", "1") + &with_role("b", "tenure_secret", "2"), "must be one of viewer, trader"),
            (with_role("b", "backup", "2"), "has no admin"),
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
