//! Ids for the commands that enter at this node. With an id a command runs once, however often it is sent.
//!
//! After ten seconds of log time the id expires, and the command no longer runs. Two commands must never get the same id, so
//! an id also names the incarnation of the node: the counter begins again at each start.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use domain::limits::VALID_MS;
use domain::{Action, Command, IdempotencyKey, RequestId};

use crate::shared::Shared;

/// Counter of the commands since this node started.
#[derive(Clone, Default)]
pub(crate) struct RequestIds(Arc<AtomicU64>);

impl RequestIds {
    /// Gives the command an id of this node, valid for ten seconds of log time.
    pub(crate) fn name(&self, shared: &Shared, action: Action) -> Command {
        let sequence = self.0.fetch_add(1, Ordering::Relaxed);
        named(shared, RequestId::Node { incarnation: shared.life, sequence }, action)
    }
}

/// Gives the command this id, which a client may have chosen, valid for ten seconds of log time.
pub(crate) fn named(shared: &Shared, id: RequestId, action: Action) -> Command {
    let valid_until = shared.state.read().now().plus_ms(VALID_MS);
    Command { once: Some(IdempotencyKey { id, valid_until }), action }
}
