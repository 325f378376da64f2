//! Spans that cost nothing unless they are exported.

use std::borrow::Cow;

pub use opentelemetry::trace::SpanKind;
use opentelemetry::trace::{
    Link, Span as _, SpanBuilder, SpanContext, SpanId, Status, TraceContextExt as _, TraceFlags,
    TraceId, TraceState,
};
use opentelemetry::{Context, KeyValue, Value};
use reckon_api::trace::TraceParent;

use crate::export;

/// A span that is exported when it is dropped.
#[derive(Debug)]
pub struct Span(Box<opentelemetry_sdk::trace::Span>);

impl Span {
    /// Begins a span, if spans are exported and the sampler keeps it. By default that needs a sampled parent.
    pub fn begin<N: Into<Cow<'static, str>>>(
        name: impl FnOnce() -> N,
        kind: SpanKind,
        parent: impl FnOnce() -> Option<TraceParent>,
    ) -> Option<Self> {
        let traces = export::traces()?;
        let context = match parent() {
            Some(parent) => Context::new().with_remote_span_context(remote(parent)),
            None if traces.samples_roots => Context::new(),
            None => return None,
        };
        let builder = SpanBuilder::from_name(name()).with_kind(kind);
        Self::if_recording(builder.start_with_context(&traces.tracer, &context))
    }

    /// Begins a trace with links to several others, if spans are exported and one of these is sampled.
    pub fn begin_linked(
        name: &'static str,
        kind: SpanKind,
        causes: impl Iterator<Item = TraceParent>,
    ) -> Option<Self> {
        let traces = export::traces()?;
        let sampled = causes.map(remote).filter(SpanContext::is_sampled);
        let links = Some(sampled.map(Link::with_context).collect::<Vec<_>>());
        let builder = SpanBuilder::from_name(name).with_kind(kind);
        let builder = builder.with_links(links.filter(|links| !links.is_empty())?);
        Self::if_recording(builder.start_with_context(&traces.tracer, &Context::new()))
    }

    fn if_recording(span: opentelemetry_sdk::trace::Span) -> Option<Self> {
        span.is_recording().then(|| Self(Box::new(span)))
    }

    /// The context for its children.
    pub fn context(&self) -> TraceParent {
        let own = self.0.span_context();
        TraceParent {
            trace_id: own.trace_id().to_bytes(),
            span_id: own.span_id().to_bytes(),
            flags: own.trace_flags().to_u8(),
        }
    }

    pub fn set(&mut self, key: &'static str, value: impl Into<Value>) {
        self.0.set_attribute(KeyValue::new(key, value));
    }

    pub fn set_number(&mut self, key: &'static str, number: impl TryInto<i64>) {
        self.set(key, number.try_into().unwrap_or(i64::MAX));
    }

    /// Marks the span as failed. `kind` comes from a closed set, because messages may contain data of users.
    pub fn fail(&mut self, kind: &'static str) {
        self.set("error.type", kind);
        self.0.set_status(Status::error(kind));
    }
}

fn remote(TraceParent { trace_id, span_id, flags }: TraceParent) -> SpanContext {
    let (trace_id, span_id) = (TraceId::from_bytes(trace_id), SpanId::from_bytes(span_id));
    SpanContext::new(trace_id, span_id, TraceFlags::new(flags), true, TraceState::NONE)
}
