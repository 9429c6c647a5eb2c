//! Trace context in the W3C format, and spans.
//!
//! An edge starts a span for each request, and handles the request in its scope. `consensus` carries the
//! context beside the commands, never in them. Spans get only ids and words of closed lists, so that no
//! secret can reach a collector. A malformed `traceparent` is ignored, as the standard demands.

use std::fmt;
use std::sync::OnceLock;

use opentelemetry::global::{BoxedSpan, BoxedTracer};
pub use opentelemetry::trace::SpanKind;
use opentelemetry::trace::{
    Span as _, SpanBuilder, SpanContext, SpanId, Status, TraceContextExt, TraceFlags, TraceId, TraceState,
};
use opentelemetry::{Context, KeyValue};

use crate::Outcome;

static TRACER: OnceLock<BoxedTracer> = OnceLock::new();

tokio::task_local! {
    static CURRENT: Option<Trace>;
}

/// Makes this process record spans. Only the first call has an effect.
pub fn install_tracer(tracer: BoxedTracer) {
    TRACER.get_or_init(|| tracer);
}

/// A position in a trace: its id, and the parent of the next span. Its text is the header `traceparent`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trace {
    id: TraceId,
    parent: SpanId,
    is_sampled: bool,
}

impl Trace {
    /// Parses the header `VERSION-TRACE_ID-PARENT_ID-FLAGS`, whose parts are lower-case hexadecimal numbers
    /// of fixed lengths. Returns `None` if it is malformed.
    pub fn parse(traceparent: &str) -> Option<Self> {
        let mut parts = traceparent.trim().split('-');
        let mut next_hex = |digits| {
            let is_hex = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
            let part = parts.next().filter(|part| part.len() == digits && part.bytes().all(is_hex))?;
            u128::from_str_radix(part, 16).ok()
        };
        let version = next_hex(2)?;
        let id = next_hex(32)?;
        let parent = next_hex(16)?;
        let flags = next_hex(2)?;

        // The standard forbids the version ff, and ids of only zeros.
        if version == 0xff || id == 0 || parent == 0 {
            return None;
        }

        // Only a later version can have more parts.
        if version == 0 && parts.next().is_some() {
            return None;
        }
        Some(Self { id: id.into(), parent: (parent as u64).into(), is_sampled: flags & 1 == 1 })
    }

    /// Returns the trace of the request that this task handles.
    pub fn current() -> Option<Self> {
        CURRENT.try_with(|trace| *trace).ok().flatten()
    }

    /// Runs `work` as a part of a trace.
    pub fn scope<F: Future>(trace: Option<Self>, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(trace, work)
    }

    pub fn id(self) -> impl fmt::Display {
        self.id
    }

    /// Returns this position as the remote parent of an OpenTelemetry span.
    fn context(self) -> Context {
        let flags = TraceFlags::default().with_sampled(self.is_sampled);
        let parent = SpanContext::new(self.id, self.parent, flags, true, TraceState::NONE);
        Context::new().with_remote_span_context(parent)
    }
}

impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "00-{}-{}-{:02x}", self.id, self.parent, u8::from(self.is_sampled))
    }
}

/// A step of a trace. It ends when it is dropped.
pub struct Span {
    /// `None` if there is no tracer, or it does not record this span.
    recording: Option<BoxedSpan>,
    /// The position for the children of this span.
    trace: Option<Trace>,
}

impl Span {
    /// Starts the span of a client's request. Without a `traceparent` it begins a new trace.
    pub fn request(traceparent: Option<&str>, name: &str) -> Self {
        Self::start(traceparent.and_then(Trace::parse), name, SpanKind::Server)
    }

    /// Starts a span within a trace. Without a trace it records nothing.
    pub fn child(parent: Option<Trace>, name: &str, kind: SpanKind) -> Self {
        if parent.is_none() {
            return Self { recording: None, trace: None };
        }
        Self::start(parent, name, kind)
    }

    fn start(parent: Option<Trace>, name: &str, kind: SpanKind) -> Self {
        // Without a tracer the client's trace is still passed on, so that log lines have its id.
        let Some(tracer) = TRACER.get() else { return Self { recording: None, trace: parent } };

        let context = parent.map_or_else(Context::new, Trace::context);
        let span =
            SpanBuilder::from_name(name.to_owned()).with_kind(kind).start_with_context(tracer, &context);

        // This span is the parent of the next ones.
        let own = span.span_context();
        let trace = Trace { id: own.trace_id(), parent: own.span_id(), is_sampled: own.is_sampled() };
        Self { trace: Some(trace), recording: span.is_recording().then_some(span) }
    }

    /// Returns the position for the children of this span.
    pub fn trace(&self) -> Option<Trace> {
        self.trace
    }

    /// Sets an attribute. The value is formatted only if the span is recorded.
    pub fn set(&mut self, key: &'static str, value: impl fmt::Display) {
        if let Some(span) = &mut self.recording {
            span.set_attribute(KeyValue::new(key, value.to_string()));
        }
    }

    /// Sets the attribute `tenure.result`. Only a failure also marks the span as an error.
    pub fn set_outcome(&mut self, outcome: Outcome) {
        self.set("tenure.result", outcome.name());
        if let (Some(span), Outcome::Failed) = (&mut self.recording, outcome) {
            span.set_status(Status::error(""));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str = "00-0c1e7d0a9b2f4e6c8d3a1b0f7e9c2d4a-0f2e3d4c5b6a7988-01";

    #[test]
    fn traceparent_passes_without_a_tracer() {
        let request = Span::request(Some(HEADER), "request");
        let child = Span::child(request.trace(), "child", SpanKind::Internal);
        assert_eq!(child.trace().unwrap().to_string(), HEADER);
        assert_eq!(Span::request(None, "request").trace(), None);
    }

    #[test]
    fn malformed_traceparent_is_ignored() {
        for header in [
            String::new(),
            HEADER.to_uppercase(),
            HEADER.replacen("00-", "ff-", 1),
            HEADER.replace("0f2e3d4c5b6a7988", "0000000000000000"),
            HEADER.replace("-0c", "-+c"),
            HEADER.replace("-01", ""),
            format!("{HEADER}-more"),
        ] {
            assert_eq!(Trace::parse(&header), None, "{header}");
        }

        // Version 01 can have a further part.
        assert_eq!(Trace::parse(&format!("01{}-more", &HEADER[2..])), Trace::parse(HEADER));
    }
}
