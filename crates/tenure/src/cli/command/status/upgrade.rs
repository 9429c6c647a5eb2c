//! The upgrade part of `tenure status`: nodes of different versions, and an upgrade that nobody has finished.
//!
//! `status.rs` calls it for the list of problems. A node that does not answer may run any version.

use std::collections::BTreeSet;

use super::{Cluster, Problem};

impl Cluster {
    /// Returns the problem of an unfinished upgrade, if there is one.
    pub(super) fn upgrade_problem(&self) -> Option<Problem> {
        let warning =
            |what, next: &str| Problem { severity: "warning", what, since: None, next: next.into() };
        let versions: BTreeSet<&str> = self.nodes.iter().filter_map(|node| node.version.as_deref()).collect();
        if versions.len() > 1 {
            let versions = versions.into_iter().collect::<Vec<_>>().join(", ");
            return Some(warning(
                format!("the nodes run different versions: {versions}"),
                "tenure upgrade status",
            ));
        }
        // A node that does not answer may run any version.
        let all = self.nodes.iter().map(|node| node.newest_level).min().flatten()?;
        let what =
            || format!("all nodes can read feature level {all}, and the cluster has level {}", self.level);
        (all > self.level).then(|| warning(what(), "tenure upgrade finish"))
    }
}
