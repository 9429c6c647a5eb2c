//! Halts of trading at this node alone.
//!
//! An *act* is an operator's command that restricts trading, such as a kill switch or a drain. Without a
//! quorum the log cannot take it. This node then halts trading by itself until the log has the act.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use domain::Action;
use tokio::time::timeout;

use crate::limits::ACT_WAIT;
use crate::shared::Shared;
use crate::write::order_hold::any_new_order;

/// The number of [`LocalHalt`]s that exist at this node.
#[derive(Default)]
pub(crate) struct LocalHalts(AtomicUsize);

impl LocalHalts {
    pub(crate) fn is_any(&self) -> bool {
        self.0.load(Ordering::Acquire) > 0
    }

    /// Returns whether trading is halted at this node, and one of these actions has a new order.
    pub(crate) fn forbid<'a>(&self, actions: impl IntoIterator<Item = &'a Action>) -> bool {
        self.is_any() && actions.into_iter().any(|action| any_new_order(action, &|_| true))
    }
}

/// While it exists, this node authorises, forwards and sends no orders.
pub struct LocalHalt(Arc<Shared>);

impl LocalHalt {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        shared.local_halts.0.fetch_add(1, Ordering::AcqRel);
        Self(shared)
    }

    /// Waits for an act that the log has to take. After [`ACT_WAIT`] there is probably no quorum: then
    /// trading halts, and the halt is returned with the result.
    pub(crate) async fn unless_done<T>(
        shared: &Arc<Shared>,
        act: impl Future<Output = T>,
    ) -> (T, Option<Self>) {
        let mut act = std::pin::pin!(act);
        if let Ok(result) = timeout(ACT_WAIT, &mut act).await {
            return (result, None);
        }

        // The act goes on, but no order may pass while it waits.
        let halt = Self::new(shared.clone());
        (act.await, Some(halt))
    }
}

impl Drop for LocalHalt {
    fn drop(&mut self) {
        self.0.local_halts.0.fetch_sub(1, Ordering::AcqRel);
    }
}
