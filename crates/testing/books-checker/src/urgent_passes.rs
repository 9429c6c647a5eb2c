//! Counts the urgent passes of the verification, by the leader's log lines. The exchange cannot tell their
//! reads from routine ones, and only those must stay within a tenth of its rate limit.

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

#[derive(Clone, Default)]
pub(crate) struct UrgentPasses(Arc<AtomicU64>);

impl UrgentPasses {
    /// Begins to count for the whole process.
    pub(crate) fn count() -> Self {
        let passes = Self::default();
        let lines = Targets::new().with_target("controller::reconciler::verification", Level::DEBUG);
        tracing_subscriber::registry().with(lines).with(passes.clone()).init();
        passes
    }

    /// Returns their number since the last call.
    pub(crate) fn take(&self) -> u64 {
        self.0.swap(0, Ordering::Relaxed)
    }
}

impl<S: Subscriber> Layer<S> for UrgentPasses {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        event.record(&mut self.clone());
    }
}

impl Visit for UrgentPasses {
    fn record_bool(&mut self, field: &Field, is_set: bool) {
        self.0.fetch_add(u64::from(field.name() == "is_urgent" && is_set), Ordering::Relaxed);
    }

    fn record_debug(&mut self, _: &Field, _: &dyn Debug) {}
}
