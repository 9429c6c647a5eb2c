//! The one master that a Sentinel reports: the Raft group under its configured name.
//!
//! Each request takes a new snapshot. A node that belongs to no group reports no master. A node that has lost
//! its majority reports the master as down, and clients get no address.

use domain::NodeId;

use crate::group::{Addresses, GroupStatus};
use crate::node::Node;
use crate::options::Purpose;

/// Snapshot of the group as a Sentinel reports it.
pub(crate) struct Monitored {
    pub(crate) name: String,
    group_status: GroupStatus,
    cluster_id: [u8; 16],
    /// Port of this Sentinel's listener.
    port: u16,
    /// The master is reported as down: this node has lost its majority, or no leader is known and this node
    /// does not serve.
    pub(crate) down: bool,
}

/// Address to connect to. A host name is not resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Address {
    pub(crate) host: String,
    pub(crate) port: String,
}

impl Monitored {
    /// Returns `None` if this listener is no Sentinel, or if its node belongs to no group yet.
    pub(crate) fn of(node: &Node) -> Option<Self> {
        let Purpose::Sentinel { master } = &node.options.purpose else { return None };
        let group_status = node.group_status();
        let cluster_id = group_status.cluster_id?;

        let has_quorum = node.vigil.is_recent((node.monotonic)());

        // A node that is joining does not know its own address yet.
        let can_stand_in = group_status.serves && address(&group_status, group_status.node).is_some();
        let down = !has_quorum || (leader(&group_status).is_none() && !can_stand_in);
        Some(Self { name: master.clone(), cluster_id, group_status, port: node.options.port, down })
    }

    /// Returns the address for requests: the leader's, or without a leader this node's, which waits for the
    /// next one. Returns `None` if the master is down.
    pub(crate) fn address(&self) -> Option<Address> {
        if self.down { None } else { self.last_address() }
    }

    /// Returns the same address even if the master is down.
    pub(crate) fn last_address(&self) -> Option<Address> {
        let own = || address(&self.group_status, self.group_status.node);
        leader(&self.group_status).or_else(own)
    }

    /// Returns the node at that address.
    pub(crate) fn node(&self) -> NodeId {
        self.group_status.leader.unwrap_or(self.group_status.node)
    }

    /// Returns the run id of this node.
    pub(crate) fn me(&self) -> String {
        self.id(self.group_status.node)
    }

    /// Returns the run id of a node: forty hexadecimal digits, as in Redis. It is the same on every Sentinel
    /// and for the life of the node.
    pub(crate) fn id(&self, node: NodeId) -> String {
        // 24 digits of the cluster's id, and 16 of the node's.
        let cluster = u128::from_be_bytes(self.cluster_id) >> 32;
        format!("{cluster:024x}{:016x}", node.0)
    }

    pub(crate) fn term(&self) -> u64 {
        self.group_status.term
    }

    /// Returns the number of voters in a majority.
    pub(crate) fn quorum(&self) -> usize {
        self.group_status.voters / 2 + 1
    }

    /// Returns the number of Sentinels, including this one: each member has one.
    pub(crate) fn sentinels(&self) -> usize {
        self.group_status.addresses.len()
    }

    /// Returns the other Sentinels whose address is known.
    pub(crate) fn others(&self) -> Vec<(NodeId, Address)> {
        let mut others = Vec::new();
        for (id, addresses) in &self.group_status.addresses {
            if *id != self.group_status.node
                && let Some(address) = self.sentinel_address(addresses)
            {
                others.push((*id, address));
            }
        }
        others
    }

    /// Returns the address of a member's Sentinel. The log has none for a member that joined before Sentinels
    /// existed; then this is the member's Redis host with the port of this Sentinel.
    fn sentinel_address(&self, addresses: &Addresses) -> Option<Address> {
        if let Some(address) = Address::of(&addresses.sentinel) {
            return Some(address);
        }
        let host = Address::of(&addresses.redis)?.host;
        Some(Address { host, port: self.port.to_string() })
    }

    /// Returns the line for `INFO`.
    pub(crate) fn line(&self) -> String {
        let status = if self.down { "odown" } else { "ok" };
        let address = self.last_address().map_or_else(|| ":0".into(), |address| address.to_string());
        let Self { name, .. } = self;
        format!("name={name},status={status},address={address},slaves=0,sentinels={}", self.sentinels())
    }
}

/// Returns the leader's address, if a leader is known.
fn leader(group_status: &GroupStatus) -> Option<Address> {
    address(group_status, group_status.leader?)
}

/// Returns the Redis address of a node, if it is known.
pub(super) fn address(group_status: &GroupStatus, node: NodeId) -> Option<Address> {
    Address::of(group_status.address(node)?)
}

impl Address {
    /// Returns `None` if the text is empty or not HOST:PORT.
    fn of(text: &str) -> Option<Self> {
        let (host, port) = text.rsplit_once(':')?;
        // Redis returns IPv6 hosts without brackets.
        let host = host.trim_start_matches('[').trim_end_matches(']');
        Some(Self { host: host.into(), port: port.into() })
    }
}

impl std::fmt::Display for Address {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_splits_host_and_port() {
        let of = |text| Address::of(text).map(|address| (address.host, address.port));
        assert_eq!(of("10.0.0.1:6379"), Some(("10.0.0.1".into(), "6379".into())));
        assert_eq!(of("[::1]:6379"), Some(("::1".into(), "6379".into())));
        assert_eq!(of("tenure1.desk.example:6379"), Some(("tenure1.desk.example".into(), "6379".into())));
        assert_eq!(of(""), None);
    }
}
