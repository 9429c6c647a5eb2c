//! Server commands: `ROLE`, `TIME`, `WAIT`, and the refusal of cluster commands.
//!
//! Without a quorum `TIME` returns an error and `WAIT` returns 0. `ROLE` needs none.

use super::Call;
use crate::plan::Plan;
use crate::{Error, Reply};

/// Reports a master on every node, because every node accepts writes. `INFO` and `LEASE.LEADER` report the
/// leader.
pub(super) fn role(call: &mut Call<'_>) -> Result<Plan, Error> {
    if call.node.refuses_keys() {
        return Err(Error::NoLeader);
    }
    Ok(Plan::Local(Reply::Array(vec![Reply::text("master"), Reply::Integer(0), Reply::Array(vec![])])))
}

/// Returns the leader's time on every node: expiry times are computed from the same clock.
pub(super) fn time(_: &mut Call<'_>) -> Result<Plan, Error> {
    let part = |number: i64| Reply::text(number.to_string());
    Ok(Plan::read(move |view| {
        let now_ms = view.wall_zero.wall_ms(view.clock);
        // Seconds and microseconds.
        Reply::Array(vec![part(now_ms.div_euclid(1000)), part(now_ms.rem_euclid(1000) * 1000)])
    }))
}

/// Returns how many other nodes have this client's writes. That is a majority without this node, because a
/// write is answered only then. Without a quorum it returns 0.
pub(super) fn wait(call: &mut Call<'_>) -> Result<Plan, Error> {
    // The number of replicas and the timeout are only validated: there is nothing to wait for.
    call.arguments.integer()?;
    call.arguments.integer()?;

    let others = call.node.group_status().voters as u64 / 2;
    Ok(Plan::Read(Box::new(move |view| Reply::count(view.map_or(0, |_| others)))))
}

/// Refuses cluster commands: one Raft group is not Redis Cluster, and clients recognize that by this text.
pub(super) fn cluster_disabled(_: &mut Call<'_>) -> Result<Plan, Error> {
    Err(Error::ClusterDisabled)
}
