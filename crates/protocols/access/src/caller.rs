//! The sender of a request: its login, its address and the name of the request.
//!
//! Each edge creates a [`Caller`] for a request. The services behind gRPC and HTTP find it with
//! [`Caller::current`], because handlers of HTTP make the requests to the services themselves. A request
//! without a caller counts as one without a login.

use std::borrow::Cow;
use std::fmt;
use std::net::IpAddr;

use domain::limits::TEXT_BYTES_MAX;
use domain::{PasswordHash, Permission, Serial, TokenHash, UserName};

tokio::task_local! {
    static CALLER: Caller;
}

#[derive(Clone, Debug, Default)]
pub struct Caller {
    pub login: Option<Login>,
    /// Unknown in tests without a network.
    pub address: Option<IpAddr>,
    /// The gRPC method, HTTP route or Redis command.
    pub request: Cow<'static, str>,
    /// The permission that the request needs, if its edge has checked it. The audit history records denials
    /// of some.
    pub admitted: Option<Permission>,
}

/// A user who has proven its identity. The rights are looked up at each request, so a login can end at any
/// time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    pub user: UserName,
    pub proof: Proof,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proof {
    /// TLS certificate with the name of the user.
    Certificate,
    Token {
        id: Serial,
        hash: TokenHash,
    },
    /// Password with this hash. Its salt tells it from the same password of a later user of that name.
    Password(PasswordHash),
    /// The password in the node's configuration file, for the user `default`.
    NodePassword,
}

impl Caller {
    /// Returns the caller of the request that this task handles.
    pub fn current() -> Self {
        CALLER.try_with(Self::clone).unwrap_or_default()
    }

    /// Handles a request of this caller.
    pub fn scope<F: Future>(self, handle: F) -> impl Future<Output = F::Output> {
        CALLER.scope(self, handle)
    }

    /// Returns the proven identity for the audit history, or `None` without a login.
    pub fn actor(&self) -> Option<String> {
        let Login { user, proof } = self.login.as_ref()?;
        let from = self.address.map(|address| format!(" from {address}")).unwrap_or_default();
        Some(format!("{user} ({proof}{from})"))
    }

    /// Returns the author for the audit history: the proven identity, or else the name that the client gives.
    /// The address follows unless the client runs on the node's own machine.
    pub fn author(&self, claimed: String) -> String {
        if let Some(actor) = self.actor() {
            return actor;
        }

        // An IPv4 client of an IPv6 listener has a mapped address, which is no loopback address as it is.
        let canonical = self.address.map(|address| address.to_canonical());
        let Some(address) = canonical.filter(|address| !address.is_loopback()) else { return claimed };
        if claimed.is_empty() {
            return format!("not logged in, from {address}");
        }

        // An overlong name must not displace the address.
        let from = format!(" (not logged in, from {address})");
        let name = &claimed[..claimed.floor_char_boundary(TEXT_BYTES_MAX - from.len())];
        format!("{name}{from}")
    }
}

impl fmt::Display for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Certificate => write!(f, "certificate"),
            Self::Token { id, .. } => write!(f, "token {id}"),
            Self::Password(_) | Self::NodePassword => write!(f, "password"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn author(address: &str, claimed: &str) -> String {
        let address = Some(address.parse().expect("an address"));
        Caller { address, ..Caller::default() }.author(claimed.to_owned())
    }

    #[test]
    fn author_without_login_has_remote_address() {
        assert_eq!(author("10.0.0.5", "ann"), "ann (not logged in, from 10.0.0.5)");
        assert_eq!(author("10.0.0.5", ""), "not logged in, from 10.0.0.5");
        assert_eq!(author("::ffff:127.0.0.1", "ann"), "ann");
        let long = author("fe80::1", &"é".repeat(TEXT_BYTES_MAX));
        assert!(long.len() <= TEXT_BYTES_MAX && long.ends_with("from fe80::1)"), "{long}");
    }
}
