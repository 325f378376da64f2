//! Writes the progress of a subscription to the log, a few times per second, in one command with the progress of other
//! subscriptions.

use std::time::Duration;

use reckon_base::{limits, task};
use reckon_engine::engine::{Advance, FeatureLevel, Parked, Progress, ReadError};
use reckon_raft::proposer::ProposeError;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{Context, Emitter, End, Releases};
use crate::buffered::BufferedEvent;
use crate::dispatch::{Dispatch, KEY_IS_HELD, Key, ParkedEvent, Reported};
use crate::protected::{Protector, escape};

/// The report that is being written, and the result of the one before.
#[derive(Debug)]
pub(super) struct Reporting {
    in_progress: Option<InProgress>,
    /// The result of the report in progress, once it is known.
    ended: Option<Result<(), ProposeError>>,
    /// The progress that was written last.
    written: Progress,
    begun_at: Option<Instant>,
    /// Whether the last report failed. Then the next one waits for [`REPORT_RETRY`].
    failed: bool,
}

#[derive(Debug)]
struct InProgress {
    reported: Reported<BufferedEvent>,
    written: oneshot::Receiver<Result<(), ProposeError>>,
}

impl Reporting {
    /// No report is in progress, and `written` is the progress in the log.
    pub const fn new(written: Progress) -> Self {
        Self { in_progress: None, ended: None, written, begun_at: None, failed: false }
    }

    /// Waits for the result of the report in progress. Never returns if there is none.
    pub async fn wait_for_result(&mut self) {
        if self.ended.is_some() {
            return;
        }
        match &mut self.in_progress {
            None => std::future::pending().await,
            Some(InProgress { written, .. }) => {
                self.ended = Some(written.await.unwrap_or(Err(ProposeError::Unknown)));
            }
        }
    }

    /// Whether the report in progress contains the end of an event's replay.
    pub fn is_writing(&self, position: u64) -> bool {
        self.in_progress.as_ref().is_some_and(|InProgress { reported, .. }| {
            reported.replayed.contains(&position)
                || reported.parked.iter().any(|parked| parked.position == position)
        })
    }

    /// The parked events of the report in progress.
    pub fn parked(&self) -> &[ParkedEvent<BufferedEvent>] {
        self.in_progress.as_ref().map_or(&[], |it| &it.reported.parked)
    }

    /// Sets the held keys to those of the replicated state, and of the report that may not be part of it yet.
    pub fn set_held(
        &self,
        dispatch: &mut Dispatch<BufferedEvent>,
        written: impl Iterator<Item = (Key, u64)>,
    ) {
        let parked = self.parked().iter();
        let writing = parked.filter(|it| it.holds_key).map(|it| (Key::clone(&it.key), 1));
        dispatch.set_held(writing.chain(written));
    }

    /// Checks whether the report in progress has ended. If it failed, its content is returned to the dispatch. Returns
    /// whether a report was written.
    fn collect_result(
        &mut self,
        dispatch: &mut Dispatch<BufferedEvent>,
        releases: &mut Releases,
    ) -> bool {
        if self.ended.is_none()
            && let Some(InProgress { written, .. }) = &mut self.in_progress
        {
            self.ended = match written.try_recv() {
                Ok(ended) => Some(ended),
                Err(oneshot::error::TryRecvError::Empty) => None,
                Err(oneshot::error::TryRecvError::Closed) => Some(Err(ProposeError::Unknown)),
            };
        }
        let Some(ended) = self.ended.take() else { return false };
        let Some(InProgress { reported, .. }) = self.in_progress.take() else { return false };
        self.failed = ended.is_err();
        match ended {
            Ok(()) => {
                releases.note_report(&reported.parked);
                self.written = reported.progress;
            }
            // Writing the report again is safe, even if it was written and only the answer was lost.
            Err(error) => {
                tracing::debug!(%error, "the progress of a subscription could not be written");
                dispatch.restore_report(reported);
            }
        }
        !self.failed
    }
}

impl Emitter {
    /// Whether a report is in progress or needed.
    pub(super) fn has_unreported(&self) -> bool {
        self.reporting.in_progress.is_some() || self.needs_report()
    }

    fn needs_report(&self) -> bool {
        let written = &self.reporting.written;
        // If no event was delivered, the read position is only written after many positions: losing it costs little.
        self.dispatch.has_unreported()
            || self.dispatch.unreported_events() > 0
            || self.dispatch.unwritten_positions(written)
                >= limits::SUBSCRIPTION_UNWRITTEN_POSITIONS_MAX
    }

    /// The time of the next report; `None` if none is needed, or one is in progress.
    pub(super) fn next_report_at(&self) -> Option<Instant> {
        if self.reporting.in_progress.is_some() || !self.needs_report() {
            return None;
        }
        // Reading waits for the report of so many parked events.
        let is_full =
            self.dispatch.unreported_parked().len() >= limits::SUBSCRIPTION_UNREPORTED_MAX;
        let urgent = is_full || !self.leaving.is_empty() || !self.acked.is_empty();
        let pause = match (self.reporting.failed, urgent) {
            (true, _) => REPORT_RETRY,
            (false, true) => Duration::ZERO,
            (false, false) => limits::SUBSCRIPTION_REPORT_INTERVAL,
        };
        let before = self.reporting.begun_at.unwrap_or(self.started);
        Some(before + pause)
    }

    /// Starts a report if it is due. If there is nothing to write, releases the consumers and callers that wait for the
    /// write.
    pub(super) fn begin_report(&mut self) {
        if self.reporting.in_progress.is_some() {
            return;
        }
        let Some(due) = self.next_report_at() else {
            self.release_waiting();
            return;
        };
        let now = Instant::now();
        if now < due && self.dispatch.unreported_events() < limits::SUBSCRIPTION_REPORT_EVENTS {
            return;
        }
        let reported = self.dispatch.report();
        let advance = Advance {
            target: self.target.clone(),
            generation: self.generation,
            term: self.context.term,
            progress: Some(reported.progress.clone()),
            parked: Vec::new(),
            dropped: reported.dropped.clone(),
            replayed: reported.replayed.clone(),
        };
        let (answer, written) = oneshot::channel();
        let context = self.context.clone();
        let parked = reported.parked.clone();
        let protects_keys = !parked.is_empty()
            && self.definition.has_keys_from_data()
            && context.reader.level() >= FeatureLevel::PROTECTED_KEYS;
        let write = self.writes.subscribe();
        task::spawn(async move {
            // The emitter may have stopped.
            let _ = answer.send(record(&context, advance, parked, protects_keys).await);
            drop(write);
        });
        self.reporting.in_progress = Some(InProgress { reported, written });
        self.reporting.begun_at = Some(now);
    }

    /// Handles the end of a report. A written report may release waiting consumers and callers, and changes which keys
    /// are held and which events are to be replayed.
    pub(super) async fn finish_report(&mut self) -> Result<(), End> {
        if !self.reporting.collect_result(&mut self.dispatch, &mut self.releases) {
            return Ok(());
        }
        let state = self.context.reader.subscription(&self.target.name);
        if let Some(state) = state.filter(|it| it.id == self.target.id)
            && state.generation == self.generation
        {
            self.load_replays(&state).await.map_err(End::Failed)?;
            self.load_held_keys(&state).await.map_err(End::Failed)?;
        }
        if !self.needs_report() {
            self.release_waiting();
        }
        Ok(())
    }

    /// Releases the consumers and callers that wait until all progress is written.
    fn release_waiting(&mut self) {
        self.leaving.clear();
        for answer in self.acked.drain(..) {
            let _ = answer.send(Ok(()));
        }
    }
}

/// Time between a failed report and the next one.
const REPORT_RETRY: Duration = Duration::from_millis(200);

/// Writes a report with these parked events.
async fn record(
    context: &Context,
    advance: Advance,
    parked: Vec<ParkedEvent<BufferedEvent>>,
    protects_keys: bool,
) -> Result<(), ProposeError> {
    let needs_keys = parked.iter().any(|it| it.event.key_id().is_some());
    let reader = context.reader.clone();
    let name = advance.target.name.clone();
    let convert = move || {
        let protector = Protector { reader: &reader, subscription: &name };
        parked.iter().map(|it| journal_entry(it, protector, protects_keys)).collect()
    };
    let entries: Result<_, ReadError> =
        if needs_keys { context.offload.run(convert).await } else { convert() };
    let parked = entries.map_err(|error| {
        tracing::debug!(%error, "the texts of parked events cannot be encrypted");
        ProposeError::Unknown
    })?;
    context.recorder.write(Advance { parked, ..advance }).await
}

fn journal_entry(
    parked: &ParkedEvent<BufferedEvent>,
    protector: Protector<'_>,
    protects_keys: bool,
) -> Result<Parked, ReadError> {
    let ParkedEvent { event, key, reason, .. } = parked;
    let reason = &reason[..reason.floor_char_boundary(limits::PARK_REASON_BYTES_MAX)];
    let is_secret_key = protects_keys && **key != *event.stream_id();
    Ok(Parked {
        position: parked.position,
        stream_id: event.stream_id().to_owned(),
        version: event.version,
        event_type: event.event().event_type.to_owned(),
        key: if is_secret_key { protector.protect(key, event)? } else { escape(key) },
        reason: match reason {
            KEY_IS_HELD => reason.to_owned(),
            _ => protector.protect_reason(reason, event)?,
        },
        attempts: parked.attempts,
        holds_key: parked.holds_key,
    })
}

#[cfg(test)]
mod tests {
    use reckon_api::v1;
    use reckon_base::budget::Budget;
    use reckon_engine::engine::RecordedEvent;
    use reckon_engine::event::{EventDraft, encode_record};
    use uuid::Uuid;

    use super::*;
    use crate::dispatch::Offered;

    #[test]
    fn key_stays_held_during_its_report() {
        let definition = v1::SubscriptionDefinition { hold_key: Some(true), ..Default::default() };
        let mut dispatch = Dispatch::new((&definition).into(), 0);
        let record = encode_record("a", &[EventDraft::new(Uuid::nil(), "T", b"")]).unwrap();
        let event = RecordedEvent::from_record(record, 0, 0, 0);
        let key = "a".into();
        let offered = Offered { position: 0, key, weight: 0, event, failures: 0, replayed: false };
        let Offered { key, event, .. } =
            BufferedEvent::of_event(Some(offered), &Budget::new(1)).unwrap();
        dispatch.park_unoffered(0, key, event, String::new());
        let mut reporting = Reporting::new(dispatch.progress());
        let (reported, written) = (dispatch.report(), oneshot::channel().1);
        reporting.in_progress = Some(InProgress { reported, written });
        reporting.set_held(&mut dispatch, std::iter::empty());
        assert_eq!(dispatch.held_keys().len(), 1);
    }
}
