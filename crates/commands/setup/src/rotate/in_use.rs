//! Finds the old tokens on which a client still depends, because a revocation cannot be undone.
//!
//! A token is in use until no client has presented it for an *idle time*. The use of its successor proves
//! nothing: the nodes cannot tell two pullers, or a bot and its standby, apart.
//!
//! A node knows only the uses at itself, so every member must answer. It knows all of them only since its
//! start: it saves a last use up to an hour late, and may have run a version that records none.

use std::time::Duration;

use anyhow::Result;
use humantime::format_duration;
use wire::v1;

use super::is_expired;
use crate::refusal;
use crate::tokens::{ADMIN, Cluster};

/// The default idle time. It outlasts the hour between two backups, which is the longest pause of a client.
pub(super) const IDLE_DEFAULT: &str = "70m";

/// An idle time that finds a bot with the default TTL, and a standby, whose open stream a node checks every
/// 5 s.
const IDLE_OF_BOTS: &str = "10s";

const REASON: &str = "OLD_TOKEN_IN_USE";

/// A member of the cluster, with its records of the uses.
struct Node<'a> {
    name: &'a str,
    /// In whole seconds.
    uptime: Duration,
    records: &'a v1::SafeguardRecords,
}

/// Refuses unless each of the `due` tokens has been unused for `idle_min`.
pub(super) async fn refuse(
    cluster: &impl Cluster,
    due: &[v1::AccessToken],
    idle_min: Duration,
) -> Result<()> {
    // The operator has the admin's new token in the folder, and an expired token serves no client.
    let watched = Vec::from_iter(due.iter().filter(|token| token.user != ADMIN && !is_expired(token)));
    if watched.is_empty() || idle_min.is_zero() {
        return Ok(());
    }

    let statuses = cluster.statuses().await?;
    let nodes = all_members(&statuses)?;

    let mut obstacles = Vec::new();
    let mut wait = Duration::ZERO;
    for v1::AccessToken { id, user, .. } in watched {
        if let Some(idle) = idle_time(&nodes, *id).filter(|idle| *idle < idle_min) {
            obstacles.push(format!("token {id} of {user} was used {} ago", format_duration(idle)));
            wait = wait.max(idle_min - idle);
        }
    }
    let rollout = if obstacles.is_empty() { "" } else { "install the new folders, restart the bots, and " };

    for Node { name, uptime, .. } in nodes {
        if uptime < idle_min {
            let ago = format_duration(uptime);
            obstacles.push(format!("earlier uses are unknown at node {name}, which started {ago} ago"));
            wait = wait.max(idle_min - uptime);
        }
    }
    if obstacles.is_empty() {
        return Ok(());
    }

    let message = format!(
        "an old token must be unused for {}, but {}; nothing was changed",
        format_duration(idle_min),
        obstacles.join(", and ")
    );
    let next = format!(
        "{rollout}repeat this command in {}; if every machine that pulls backups has its new folder, add \
         --idle {IDLE_OF_BOTS}",
        format_duration(wait)
    );
    Err(refusal(REASON, message, &next))
}

/// Returns every member of the cluster. Refuses if one is not among the `statuses`, or records no uses.
fn all_members(statuses: &[v1::StatusResponse]) -> Result<Vec<Node<'_>>> {
    // A node that lags can list a member that was removed, or lack a new one.
    let newest = statuses.iter().max_by_key(|status| status.node.as_ref().map(|node| node.applied));
    let Some(newest) = newest.filter(|status| !status.members.is_empty()) else {
        return Err(unknown("no member answers", "tenure status"));
    };

    let mut nodes = Vec::new();
    for v1::Member { id, name, api, .. } in &newest.members {
        let Some((status, uptime)) = answer_of(statuses, *id) else {
            let next = format!(
                "start the node, and repeat this command; if it is lost, first run `tenure setup replace DIR \
                 --node {name}=HOST` or `tenure member remove {id}`"
            );
            return Err(unknown(&format!("node {name} at {api} does not answer"), &next));
        };
        let Some(records) = &status.safeguards else {
            let cause = format!("node {name} does not report the use of its tokens");
            return Err(unknown(&cause, "tenure status"));
        };
        nodes.push(Node { name, uptime, records });
    }
    Ok(nodes)
}

/// Returns the status of the member with this id, and its uptime in whole seconds.
fn answer_of(statuses: &[v1::StatusResponse], id: u64) -> Option<(&v1::StatusResponse, Duration)> {
    statuses.iter().find_map(|status| {
        let node = status.node.as_ref()?;
        let uptime = Duration::from_secs(node.uptime_ms / 1000);
        (node.member.as_ref()?.id == id).then_some((status, uptime))
    })
}

fn unknown(cause: &str, next: &str) -> anyhow::Error {
    let message = format!("the uses of the old tokens are unknown: {cause}; nothing was changed");
    let next = format!("{next}; or, if every machine runs with its new folder, add --idle 0s");
    refusal(REASON, message, &next)
}

/// Returns the whole seconds since the last use of a token at any node. Each node measures them by its own
/// clock.
fn idle_time(nodes: &[Node<'_>], id: u64) -> Option<Duration> {
    let at_node = |node: &Node<'_>| {
        let used = node.records.tokens.iter().find(|used| used.id == id)?;
        let idle_ms = node.records.at_unix_ms.saturating_sub(used.last_unix_ms).max(0);
        Some(Duration::from_secs(idle_ms.unsigned_abs() / 1000))
    };
    nodes.iter().filter_map(at_node).min()
}
