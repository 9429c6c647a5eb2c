//! Owner of a certificate: a node of the cluster, or a user.
//!
//! The certificate of node 3 has the DNS name `node-3.tenure.internal`, besides the addresses of the node.
//! Any other certificate belongs to the user that its common name names. So a user's certificate never passes
//! for that of a node.

use std::fmt;

use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

/// Domain of the names of nodes. `internal` is reserved for private use.
const DOMAIN: &str = ".tenure.internal";

const NODE: &str = "node-";

/// The node or the user that a certificate belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    Node(u64),
    User(String),
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(id) => write!(f, "node {id}"),
            Self::User(name) => write!(f, "user {name}"),
        }
    }
}

impl Owner {
    /// Returns the owner of a certificate; `None` if it names neither a node nor a user.
    pub(crate) fn of(certificate: &X509Certificate<'_>) -> Option<Self> {
        let node = dns_names(certificate).find_map(node_of);
        node.map(Self::Node).or_else(|| common_name(certificate).map(|name| Self::User(name.to_owned())))
    }
}

/// Returns the DNS name in the certificate of a node.
pub fn node_name(id: u64) -> String {
    format!("{NODE}{id}{DOMAIN}")
}

/// Returns the id in the DNS name of a node, or `None` for any other name.
fn node_of(name: &str) -> Option<u64> {
    let id = name.strip_suffix(DOMAIN)?.strip_prefix(NODE)?;
    // Only the exact name: "node-03" would be a second name of node 3.
    id.parse().ok().filter(|id| node_name(*id) == name)
}

pub(crate) fn common_name<'a>(certificate: &'a X509Certificate<'_>) -> Option<&'a str> {
    let name = certificate.subject().iter_common_name().next()?;
    name.as_str().ok().filter(|name| !name.is_empty())
}

fn dns_names<'a>(certificate: &'a X509Certificate<'_>) -> impl Iterator<Item = &'a str> {
    let names = certificate.subject_alternative_name().ok().flatten();
    names.into_iter().flat_map(|names| &names.value.general_names).filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(*name),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_name_has_one_spelling() {
        assert_eq!(node_of(&node_name(3)), Some(3));
        for other in [
            "node-03.tenure.internal",
            "node-3.tenure.internal.",
            "node-3.example",
            "node-x.tenure.internal",
            "3",
        ] {
            assert_eq!(node_of(other), None, "{other}");
        }
    }
}
