//! `Append`: one append. The leader proposes it; other nodes forward it.

use std::sync::Arc;

use reckon_api::trace::TraceParent;
use reckon_api::v1;
use reckon_base::limits;
use reckon_base::metrics::AppendObserved;
use reckon_engine::engine::Outcome;
use reckon_requests::callers::Caller;
use reckon_requests::decide::{Arrival, Decision, Effect, attempt_of};
use reckon_requests::forward::was_forwarded;
use reckon_requests::wire::Dialect;
use reckon_requests::{traced, wire};
use reckon_telemetry::{Span, SpanKind};
use tonic::{Request, Status};

use super::StreamsService;

/// The metrics and the span of an append.
pub(super) struct Observed {
    metrics: AppendObserved,
    span: Option<Span>,
}

impl Observed {
    pub fn finish(self, answer: &Result<v1::AppendResponse, Status>) {
        self.metrics.finish(answer);
        match (self.span, answer) {
            (None, _) => {}
            (Some(mut span), Ok(appended)) => {
                span.set_number("reckon.position", appended.last_position);
            }
            (Some(mut span), Err(refused)) => traced::record_refusal(&mut span, refused),
        }
    }
}

impl StreamsService {
    /// Executes one append and records it in the metrics.
    pub(super) async fn append(
        &self,
        request: Request<v1::AppendRequest>,
    ) -> Result<v1::AppendResponse, Status> {
        let attempt = attempt_of(request.metadata())?;
        let arrival = Arrival { attempt, ..self.admission.arrival(&request) };
        let dialect = if is_checked(&request) { Dialect::KurrentDb } else { Dialect::Reckon };
        self.append_one(request.into_inner(), arrival, dialect).await
    }

    /// Like `Append`, for a client of any protocol.
    pub async fn append_one(
        &self,
        request: v1::AppendRequest,
        mut arrival: Arrival,
        dialect: Dialect,
    ) -> Result<v1::AppendResponse, Status> {
        let observed = self.observe_append(&request.appends, &mut arrival.trace);
        let answer = self.decide_append(request, arrival, dialect).await;
        observed.finish(&answer);
        answer
    }

    /// Begins to observe an append. If it gets a span, that becomes its trace context.
    pub(super) fn observe_append(
        &self,
        appends: &[v1::StreamAppend],
        trace: &mut Option<TraceParent>,
    ) -> Observed {
        let mut span = Span::begin(|| "reckon.append", SpanKind::Producer, || *trace);
        if let Some(span) = &mut span {
            *trace = Some(span.context());
            let first = appends.first().map_or("", |append| &append.stream_id);
            span.set(
                "reckon.stream",
                first[..first.floor_char_boundary(limits::STREAM_ID_BYTES_MAX)].to_owned(),
            );
            span.set_number("reckon.streams", appends.len());
            span.set_number(
                "reckon.events",
                appends.iter().map(|it| it.events.len()).sum::<usize>(),
            );
        }
        Observed { metrics: self.admission.metrics().observe_append(appends), span }
    }

    pub(super) async fn decide_append(
        &self,
        request: v1::AppendRequest,
        arrival: Arrival,
        dialect: Dialect,
    ) -> Result<v1::AppendResponse, Status> {
        self.admission.check_attempt(arrival.attempt)?;
        let command = self.executor.append_command(&request, arrival.trace, dialect)?;
        if self.relays(&request, arrival)
            && let Some(appended) = Box::pin(self.relay(&request, arrival)).await?
        {
            return Ok(appended);
        }
        self.executor
            .execute(
                Decision { request, command, effect: Effect::UsesSpace },
                arrival,
                |request, outcome| match outcome {
                    Outcome::Appended(appended) => Some(wire::append_response(request, &appended)),
                    _ => None,
                },
            )
            .await
    }
}

/// Whether a member has forwarded the call. It has checked the appends, in the dialect of its client.
pub(super) fn is_checked<T>(request: &Request<T>) -> bool {
    let caller = || request.extensions().get::<Arc<Caller>>();
    was_forwarded(request.metadata())
        && caller().is_none_or(|it| it.is_member() || it.is_anonymous())
}
