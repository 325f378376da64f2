//! `Count`, `Any` and `HasEvents`: calls that search events but do not return them.

use std::ops::Range;
use std::sync::Arc;

use reckon_api::v1;
use reckon_base::limits;
use reckon_base::metrics::ReadKind;
use reckon_engine::engine::{AllRead, Tallied};
use reckon_raft::Member;
use reckon_requests::wire::{Positions, Start, Times};
use reckon_requests::{admission, wire};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use tonic::{Request, Status};

use super::StreamsService;
use super::scan::Scan;
use crate::overtaking::Overtaking;

/// The parameters that `Count` and `Any` have in common.
struct Asked {
    positions: Positions,
    times: Times,
    filter: Option<v1::Filter>,
    include_system: bool,
    consistency: Option<v1::Consistency>,
}

/// A scan in progress.
struct Begun {
    _slot: OwnedSemaphorePermit,
    member: Arc<Member>,
    scan: Arc<Scan>,
    next_position: u64,
    removed: Option<v1::RemovedEvents>,
    /// The number of events, if the engine can return it without a scan.
    known: Option<u64>,
    overtaking: Overtaking,
}

impl Begun {
    /// After the scan: also reports the removals during it.
    async fn removed(self, deadline: Instant) -> Result<Option<v1::RemovedEvents>, Status> {
        let Self { member, scan, removed, mut overtaking, .. } = self;
        let Some(first) = scan.first().filter(|_| removed.is_none()) else { return Ok(removed) };
        let checking = admission::read_state(&member, deadline, move |reader| {
            scan.is_overtaken(reader, first, &mut overtaking)
        });
        Ok(checking.await?.then(v1::RemovedEvents::default))
    }
}

impl StreamsService {
    pub(super) async fn count(
        &self,
        request: Request<v1::CountRequest>,
    ) -> Result<v1::CountResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let request = request.into_inner();
        let asked = Asked {
            positions: wire::positions(request.from_position, request.to_position)?,
            times: wire::times(request.since_us, request.until_us)?,
            filter: request.filter,
            include_system: request.include_system,
            consistency: request.consistency,
        };
        let observed = self.admission.observe_read(ReadKind::Count, asked.consistency.as_ref());
        let answer = self.count_matches(asked, deadline).await;
        observed.finish(&answer);
        answer
    }

    async fn count_matches(
        &self,
        asked: Asked,
        deadline: Instant,
    ) -> Result<v1::CountResponse, Status> {
        let begun = self.begin(asked, deadline).await?;
        let Begun { next_position, removed, .. } = begun;
        if let Some(events) = begun.known {
            return Ok(v1::CountResponse { events, removed, next_position, filter_failures: None });
        }
        let scan = Arc::clone(&begun.scan);
        let tallying = admission::read_state(&begun.member, deadline, move |it| scan.tally(it));
        let Tallied { mut events, rest } = tallying.await?;
        for Range { start, end } in rest {
            let mut cursor = Some(start);
            while let Some(from) = cursor {
                let scan = Arc::clone(&begun.scan);
                let counted = admission::read_state(&begun.member, deadline, move |reader| {
                    let read = scan.read(from, limits::READ_PAGE_EVENTS_MAX);
                    reader.count(&AllRead { last: end - 1, ..read })
                });
                let counted = counted.await?;
                events += counted.events;
                cursor = counted.next;
            }
        }
        let filter_failures = begun.scan.take_failures();
        let removed = begun.removed(deadline).await?;
        Ok(v1::CountResponse { events, removed, next_position, filter_failures })
    }

    pub(super) async fn any(
        &self,
        request: Request<v1::AnyRequest>,
    ) -> Result<v1::AnyResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let request = request.into_inner();
        let asked = Asked {
            positions: wire::positions(request.from_position, request.to_position)?,
            times: wire::times(request.since_us, request.until_us)?,
            filter: request.filter,
            include_system: request.include_system,
            consistency: request.consistency,
        };
        let observed = self.admission.observe_read(ReadKind::Any, asked.consistency.as_ref());
        let answer = self.find(asked, deadline).await;
        observed.finish(&answer);
        answer
    }

    async fn find(&self, asked: Asked, deadline: Instant) -> Result<v1::AnyResponse, Status> {
        let begun = self.begin(asked, deadline).await?;
        let mut position = None;
        let mut cursor = begun.scan.first();
        while let Some(from) = cursor {
            let scan = Arc::clone(&begun.scan);
            let found = admission::read_state(&begun.member, deadline, move |reader| {
                reader.any(&scan.read(from, 1))
            });
            let found = found.await?;
            position = found.position;
            cursor = found.next;
        }
        let (next_position, filter_failures) = (begun.next_position, begun.scan.take_failures());
        let removed = begun.removed(deadline).await?;
        Ok(v1::AnyResponse {
            any: position.is_some(),
            position,
            removed,
            next_position,
            filter_failures,
        })
    }

    async fn begin(&self, asked: Asked, deadline: Instant) -> Result<Begun, Status> {
        let filter = self.admission.compile_filter(asked.filter).await?;
        let (slot, member) = self.admission.admit_read(asked.consistency, deadline).await?;
        let Asked { positions, times, include_system, .. } = asked;
        let (scan, next_position, removed, known, overtaking) =
            admission::read_state(&member, deadline, move |reader| {
                let overtaking = Overtaking::begin(reader, None)?;
                let totals = reader.totals();
                let everything = filter.is_none()
                    && positions == Positions::default()
                    && times == Times::default()
                    && !include_system;
                let mut scan = Scan::new(reader, totals.next_position, positions, times)?;
                scan.include_system = include_system;
                scan.filter = filter;
                let removed = scan.removed(reader, Start::First, None)?;
                Ok((
                    scan,
                    totals.next_position,
                    removed,
                    everything.then_some(totals.events),
                    overtaking,
                ))
            })
            .await?;
        Ok(Begun {
            _slot: slot,
            member,
            scan: Arc::new(scan),
            next_position,
            removed,
            known,
            overtaking,
        })
    }

    pub(super) async fn has_events(
        &self,
        request: Request<v1::HasEventsRequest>,
    ) -> Result<v1::HasEventsResponse, Status> {
        let deadline = self.admission.deadline(&request);
        let request = request.into_inner();
        let observed =
            self.admission.observe_read(ReadKind::HasEvents, request.consistency.as_ref());
        let answer = self.admission.admit_read(request.consistency, deadline).await.map(
            |(_slot, member)| {
                // The engine has counters for this, so no file is read.
                let has_events = member.reader().has_events(request.include_system);
                v1::HasEventsResponse { has_events }
            },
        );
        observed.finish(&answer);
        answer
    }
}
