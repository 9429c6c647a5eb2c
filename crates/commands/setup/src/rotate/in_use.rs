//! Finds the old tokens on which a client still depends, because a revocation cannot be undone.
//!
//! A token is in use until no client has presented it for an *idle time*. The use of its successor proves
//! nothing: the nodes cannot tell two pullers, or a bot and its standby, apart.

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

    let Some(nodes) = cluster.token_uses().await else {
        let message = "the uses of the old tokens are unknown: a node runs a version before 0.5.0, or none \
                       answers; nothing was changed";
        let next = "tenure upgrade status; or, if every machine runs with its new folder, add --idle 0s";
        return Err(refusal(REASON, message, next));
    };

    let mut uses = Vec::new();
    let mut wait = Duration::ZERO;
    for v1::AccessToken { id, user, .. } in watched {
        if let Some(idle) = idle_time(&nodes, *id).filter(|idle| *idle < idle_min) {
            uses.push(format!("token {id} of {user} was used {} ago", format_duration(idle)));
            wait = wait.max(idle_min - idle);
        }
    }
    if uses.is_empty() {
        return Ok(());
    }

    let message = format!(
        "an old token must be unused for {}, but {}; nothing was changed",
        format_duration(idle_min),
        uses.join(", and ")
    );
    let next = format!(
        "install the new folders, restart the bots, and repeat this command in {}; if every machine that \
         pulls backups has its new folder, add --idle {IDLE_OF_BOTS}",
        format_duration(wait)
    );
    Err(refusal(REASON, message, &next))
}

/// Returns the whole seconds since the last use of a token at any node. Each node measures them by its own
/// clock.
fn idle_time(nodes: &[v1::SafeguardRecords], id: u64) -> Option<Duration> {
    let at_node = |node: &v1::SafeguardRecords| {
        let used = node.tokens.iter().find(|used| used.id == id)?;
        let idle_ms = node.at_unix_ms.saturating_sub(used.last_unix_ms).max(0);
        Some(Duration::from_secs(idle_ms.unsigned_abs() / 1000))
    };
    nodes.iter().filter_map(at_node).min()
}
