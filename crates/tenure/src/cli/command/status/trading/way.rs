//! The ways of the nodes to the exchanges, in `tenure status`. `trading.rs` collects them from the answers of the nodes.

use serde::Serialize;
use wire::v1;

use super::{Problem, name, warning};

#[derive(Serialize)]
pub struct Way {
    pub node: String,
    pub venue: String,
    /// `HOST:PORT` of the URL in use.
    pub address: String,
    /// Why the node does not reach the exchange; null if it does.
    pub fault: Option<String>,
}

impl Way {
    pub(super) fn all(answer: &v1::StatusResponse) -> Vec<Self> {
        let way = |v1::Way { venue, address, fault, .. }| Self { node: name(answer), venue, address, fault };
        answer.ways.iter().cloned().map(way).collect()
    }

    pub(super) fn problem(&self) -> Option<Problem> {
        let what = format!("{} has no way to {}: {}", self.node, self.venue, self.fault.as_ref()?);
        Some(warning(what, "see \"Ways to the exchange\" in docs/exchanges.md".into()))
    }
}
