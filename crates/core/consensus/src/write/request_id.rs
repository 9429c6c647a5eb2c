//! Ids for the commands that enter at this node. With an id a command runs once, however often it is sent.
//!
//! After ten seconds of log time the id expires, and the command no longer runs. Two commands must never get
//! the same id, so an id also names the incarnation of the node: the counter begins again at each start.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use domain::desk::books;
use domain::limits::VALID_MS;
use domain::orders::command::OrderAction;
use domain::{Action, Command, Fingerprint, IdempotencyKey, RequestId};

use crate::shared::Shared;

/// The id that a client chose, and the request that it sent under that id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientRequest {
    pub id: [u8; 16],
    pub fingerprint: Fingerprint,
}

/// Choice of the commands that get an id. Each id costs every node a deduplication entry, which is written to
/// the state store and deleted there again.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Deduplication {
    Always,
    /// Idempotent reports get no id, and thus no deadline.
    UnlessIdempotent,
}

impl Deduplication {
    /// Returns whether the action gets an id.
    pub(crate) fn applies_to(self, shared: &Shared, action: &Action) -> bool {
        let (Self::UnlessIdempotent, Action::Order(action)) = (self, action) else { return true };
        let OrderAction::Report(report) = &**action else { return true };
        !books::is_idempotent(shared.state.read().desk(), report)
    }
}

/// Counter of the commands since this node started.
#[derive(Clone, Default)]
pub(crate) struct RequestIds(Arc<AtomicU64>);

impl RequestIds {
    /// Gives the command an id of this node, valid for ten seconds of log time.
    pub(crate) fn name(&self, shared: &Shared, action: Action) -> Command {
        let sequence = self.0.fetch_add(1, Ordering::Relaxed);
        // `life` is a random number that is drawn at each start.
        let id = RequestId::Node { incarnation: shared.life, sequence };
        let valid_until = shared.state.read().now().plus_ms(VALID_MS);
        Command { once: Some(IdempotencyKey { id, valid_until, fingerprint: None }), action }
    }

    /// Returns a new id in the form of a client's, for a caller that makes several attempts under one id. It
    /// is unique for the same reason as those of [`Self::name`].
    pub(crate) fn request(&self, shared: &Shared) -> ClientRequest {
        let sequence = self.0.fetch_add(1, Ordering::Relaxed);
        let id = ((u128::from(shared.life) << 64) | u128::from(sequence)).to_be_bytes();

        // No other request gets this id, so the fingerprint need not depend on the content.
        ClientRequest { id, fingerprint: Fingerprint::of(&id) }
    }
}

impl ClientRequest {
    /// Gives the command the id of the client, valid for ten seconds of log time.
    pub(crate) fn name(self, shared: &Shared, action: Action) -> Command {
        let state = shared.state.read();
        let valid_until = state.now().plus_ms(VALID_MS);

        // The fingerprint lets the state refuse another request under the same id. The log of an unfinished
        // upgrade must stay readable for its release, which may know none.
        let fingerprint = state.level().is_served().then_some(self.fingerprint);
        Command {
            once: Some(IdempotencyKey { id: RequestId::Client(self.id), valid_until, fingerprint }),
            action,
        }
    }
}
