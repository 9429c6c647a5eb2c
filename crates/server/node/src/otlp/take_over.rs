//! One trace for each take-over by this node: from the last sign of the old leader until every gateway
//! account takes orders.
//!
//! It only watches the state. The phases of the election are over when they become known, so their spans come
//! from the leader's record of them, a [`Tenure`].

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use consensus::Replica;
use domain::Tenure;
use domain::desk::status;
use domain::orders::TermAndTime;
use opentelemetry::trace::{Link, Span, SpanKind, Status, TraceContextExt, TraceId, Tracer};
use opentelemetry::{Context, KeyValue};
use opentelemetry_sdk::trace::{Sampler, SamplingResult, SdkTracer, ShouldSample};
use tokio::time::{sleep, timeout};

/// Precision of the end of a reconciliation.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Time after which the trace ends although an account is still closed: twice the objective for a failover.
const TAKE_OVER_MAX: Duration = Duration::from_secs(60);

const ROOT: &str = "take-over";

/// Samples every take-over, because they are rare, and leaves all other traces to the given sampler.
#[derive(Clone, Debug)]
pub(super) struct AlwaysSampled(pub(super) Box<dyn ShouldSample>);

impl ShouldSample for AlwaysSampled {
    fn should_sample(
        &self,
        parent: Option<&Context>,
        id: TraceId,
        name: &str,
        kind: &SpanKind,
        attributes: &[KeyValue],
        links: &[Link],
    ) -> SamplingResult {
        let sampler: &dyn ShouldSample = if name == ROOT { &Sampler::AlwaysOn } else { &*self.0 };
        sampler.should_sample(parent, id, name, kind, attributes, links)
    }
}

/// Traces each term in which this node leads. Never returns.
pub(super) async fn trace_each(replica: Replica, tracer: SdkTracer) {
    let mut role_watch = replica.watch_role();
    let mut traced_term = 0;
    loop {
        // `stamp` returns the term and the log time only while this node leads.
        match replica.stamp().map(|stamp| stamp.term).filter(|term| *term > traced_term) {
            Some(term) => {
                traced_term = term;
                trace(&replica, &tracer, term).await;
            }
            None => role_watch.changed().await,
        }
    }
}

/// Makes the trace of one take-over. Returns `None` without a trace if this node ceases to lead before its
/// state has the record of that take-over.
async fn trace(replica: &Replica, tracer: &SdkTracer, term: u64) -> Option<()> {
    let leads = || replica.stamp().is_some_and(|stamp| stamp.term == term);

    // The record arrives through the log, some time after the election.
    let tenure = loop {
        if let Some(tenure) = replica.local().tenure().filter(|tenure| tenure.term == term) {
            break tenure.clone();
        }
        if !leads() {
            return None;
        }
        sleep(POLL_INTERVAL).await;
    };

    // The times in the record count from the last sign of the old leader. `wall_ms` is the wall-clock time at
    // `active_ms`.
    let Tenure { cause, detected_ms, elected_ms, applied_ms, active_ms, wall_ms, .. } = tenure;
    let began = SystemTime::UNIX_EPOCH
        + Duration::from_millis(u64::try_from(wall_ms).ok()?.saturating_sub(active_ms));
    let at = |ms| began + Duration::from_millis(ms);
    let start = |name, ms, parent: &Context| {
        tracer.span_builder(name).with_start_time(at(ms)).start_with_context(tracer, parent)
    };

    let mut root = start(ROOT, 0, &Context::new());
    root.set_attribute(KeyValue::new("tenure.term", term.to_string()));
    root.set_attribute(KeyValue::new("tenure.cause", format!("{cause:?}").to_lowercase()));
    let parent = Context::new().with_remote_span_context(root.span_context().clone());
    for (name, from_ms, to_ms) in
        [("detect", 0, detected_ms), ("elect", detected_ms, elected_ms), ("apply", elected_ms, applied_ms)]
    {
        start(name, from_ms, &parent).end_with_timestamp(at(to_ms));
    }

    // Each gateway account gets a span, which lasts until it takes orders.
    let accounts = || {
        let state = replica.local();
        status::gateway_accounts(state.desk(), TermAndTime { term, now: state.now() })
    };
    let mut closed: BTreeMap<_, _> =
        accounts().into_iter().map(|account| (account.id, start("reconcile", applied_ms, &parent))).collect();
    for (account, span) in &mut closed {
        span.set_attribute(KeyValue::new("tenure.account", account.to_string()));
    }

    // A span ends when it is dropped: here, as soon as its account is reconciled.
    let opening = async {
        while !closed.is_empty() && leads() {
            for account in accounts().iter().filter(|account| account.is_reconciled) {
                closed.remove(&account.id);
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    let _ = timeout(TAKE_OVER_MAX, opening).await;

    // The spans that are left show the accounts that did not open.
    for span in closed.values_mut() {
        span.set_status(Status::error("the account did not open"));
        root.set_status(Status::error("an account did not open"));
    }
    Some(())
}
