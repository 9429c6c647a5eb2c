//! Signals of changes on this node, for callers outside this crate.
//!
//! `api` and `redis` wait here for new state while a client follows orders or leases or waits for an element
//! of a list. `api` and the controller wait for a change of leader. Several changes may become one signal,
//! and none is missed.

use std::sync::Arc;

use tokio::sync::watch;

use crate::shared::{Applied, Leadership, Shared, Withdrawal};

/// Wakes the caller when the state or the role of this node changes.
pub struct Watch {
    applied: watch::Receiver<Applied>,
    role: RoleWatch,
    /// While there is a watch, the leader sends its commits to this node sooner.
    _counted: Arc<()>,
}

impl Watch {
    pub(crate) fn new(shared: &Shared) -> Self {
        Self {
            applied: shared.applied.subscribe(),
            role: RoleWatch::new(shared),
            _counted: shared.watches.clone(),
        }
    }

    /// Waits until an entry was applied, or the role of this node changed, since the last call.
    pub async fn changed(&mut self) {
        tokio::select! {
            _ = self.applied.changed() => {}
            () = self.role.changed() => {}
        }
    }
}

/// Wakes the caller when the leader changes, and when this node begins or stops serving.
pub struct RoleWatch {
    leadership: watch::Receiver<Leadership>,
    withdrawal: watch::Receiver<Withdrawal>,
}

impl RoleWatch {
    pub(crate) fn new(Shared { leadership, withdrawal, .. }: &Shared) -> Self {
        Self { leadership: leadership.subscribe(), withdrawal: withdrawal.subscribe() }
    }

    /// Waits until the leader has changed, or this node has begun or stopped serving, since the last call.
    pub async fn changed(&mut self) {
        tokio::select! {
            _ = self.leadership.changed() => {}
            _ = self.withdrawal.changed() => {}
        }
    }
}
