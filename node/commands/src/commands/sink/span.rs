//! The span of a request to a sink, and the header that continues it there.

use http::HeaderMap;
use reckon_api::client::Settlement;
use reckon_api::trace::{TRACE_HEADER, TraceParent};
use reckon_api::v1;
use reckon_telemetry::{Span, SpanKind};

const NAME: &str = "reckon.deliver";

/// A request with one event continues the trace of its append. One with several begins a trace that links to theirs.
pub fn begin(deliveries: &[v1::Delivery], headers: &mut HeaderMap) -> Option<Span> {
    let context = |it: &v1::Delivery| it.event.as_ref()?.traceparent.parse::<TraceParent>().ok();
    let (mut span, parent) = if let [only] = deliveries {
        (Span::begin(|| NAME, SpanKind::Client, || context(only)), context(only))
    } else {
        (Span::begin_linked(NAME, SpanKind::Client, deliveries.iter().filter_map(context)), None)
    };
    if let Some(context) = span.as_ref().map(Span::context).or(parent) {
        headers.insert(TRACE_HEADER, context.to_header());
    }
    if let Some(span) = &mut span {
        span.set_number("reckon.events", deliveries.len());
        if let [v1::Delivery { event: Some(event), attempt, .. }] = deliveries {
            span.set("reckon.stream", event.stream_id.clone());
            span.set_number("reckon.position", event.position);
            span.set_number("reckon.attempt", *attempt);
        }
    }
    span
}

pub fn end(mut span: Span, settlement: Option<&Settlement>) {
    match settlement {
        None => span.fail("gone"),
        Some(Settlement::Park { .. }) => span.fail("parked"),
        Some(Settlement::Retry { .. } | Settlement::Unavailable { .. }) => span.fail("retried"),
        Some(_) => {}
    }
}
