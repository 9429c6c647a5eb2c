//! Checks the route of a peer's request: the cluster, the sender and the receiver. A wrong request is refused
//! with the reason, and counted.

use domain::NodeId;
use tokio::time::Instant;
use tonic::Status;
use wire::peer;

use super::convert;
use crate::environment::Remote;
use crate::health::fault_check;
use crate::shared::Shared;

impl Shared {
    /// Rejects a request that is meant for another cluster or node, or sent under the id of another node. A
    /// node without a cluster, or with a permanent fault, rejects all requests. Returns the sender of a valid
    /// one.
    pub(super) fn check(&self, remote: &Remote, route: Option<&peer::Route>) -> Result<u64, Status> {
        let route = route.ok_or_else(|| convert::missing("route"))?;
        self.check_sender(remote, route)?;

        let refuse = |why: String| {
            self.metrics.peer_requests_refused.add(1);
            Err(Status::failed_precondition(why))
        };
        let node = self.node;

        let Some(cluster_id) = self.cluster_id.get() else {
            // A running cluster takes this empty node for its member. The node must then not initialise
            // another.
            if route.to == node.0 {
                *self.claimed_at.lock() = Some(Instant::now());
            }
            return refuse(format!(
                "node {node} has an empty data directory and belongs to no cluster; if it was a member before, \
                 remove it and add it under a new id"
            ));
        };

        // The sender belongs to the cluster from before a recovery. This refusal takes it out of service.
        if self.replaced.iter().any(|replaced| route.cluster_id == replaced[..]) {
            self.metrics.peer_requests_refused.add(1);
            return Err(fault_check::replaced(self));
        }

        // The votes and acknowledgements of a node with a permanent fault cannot be relied on.
        if let Some(fault) = self.withdrawal.borrow().fault.filter(|fault| fault.is_for_good()) {
            return refuse(format!("node {node} is out of service: {fault}"));
        }

        if route.cluster_id != cluster_id[..] {
            return refuse(format!("node {node} belongs to another cluster"));
        }
        if route.to != node.0 {
            return refuse(format!(
                "this is node {node}, not node {}: check the members' peer addresses",
                route.to
            ));
        }
        Ok(route.from)
    }

    /// Rejects a request whose TLS certificate is not that of the node which it names as its sender.
    pub(super) fn check_sender(&self, remote: &Remote, route: &peer::Route) -> Result<(), Status> {
        remote.check_node(NodeId(route.from)).map_err(|why| {
            self.metrics.peer_requests_refused.add(1);
            Status::permission_denied(why)
        })
    }
}
