//! Counts subscribers of channels on all nodes (`PUBSUB NUMSUB`). Some lock libraries depend on that count.
//!
//! A node also counts its own subscribers when another node asks. The subscribers of a node that does not
//! answer in time are missing in the count; the client gets no error.

use super::hub::Registry;
use super::{Family, Name};
use crate::Reply;
use crate::group::Group;
use crate::node::Node;

#[derive(Clone)]
pub(crate) struct Counting {
    pub(crate) family: Family,
    pub(crate) names: Vec<Name>,
}

impl Counting {
    /// Counts only this node's subscribers: transactions and scripts must not wait for other nodes.
    pub(crate) fn here(&self, registry: &Registry) -> Reply {
        self.reply(&counts(registry, self.family, &self.names))
    }

    pub(crate) async fn execute<G: Group>(self, group: &G, node: &Node) -> Reply {
        let elsewhere = group.count_elsewhere(self.family as u32, &self.names).await;
        let here = counts(&node.hub.lock(), self.family, &self.names);
        let all = here.into_iter().zip(elsewhere).map(|(here, elsewhere)| here + elsewhere);
        self.reply(&all.collect::<Vec<_>>())
    }

    fn reply(&self, counts: &[u64]) -> Reply {
        let pairs = self.names.iter().zip(counts);
        Reply::Array(
            pairs.flat_map(|(name, count)| [Reply::Bulk(name.clone()), Reply::count(*count)]).collect(),
        )
    }
}

/// Returns the number of subscribers of each name on this node.
pub(crate) fn counts(registry: &Registry, family: Family, names: &[Name]) -> Vec<u64> {
    names.iter().map(|name| registry.subscribers(family, name) as u64).collect()
}
