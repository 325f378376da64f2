//! Removes the cause for which the store has refused a row, if the rules permit that.
//!
//! A placeholder keeps the id, the version and the time of an event that cannot be stored. So the rest of its stream
//! keeps its versions, and a later run recognises it.

use std::time::Duration;

use futures::TryStreamExt as _;
use reckon_api::client::Error;
use reckon_api::{Reason, v1};
use serde_json::json;
use tonic::Code;

use super::error::Stop;
use super::gaps::{fill_gap, gap_start};
use super::{Loader, Mended, Versions};
use crate::comparison::{find_difference, has_time_of};
use crate::findings::Finding;
use crate::ids::id_before_replacement;
use crate::limits::{CLOCK_ERROR_MAX, CLOCK_PAUSE};
use crate::row::{Row, RowTime};
use crate::storable::{are_tags, is_name, is_stream_name};
use crate::timeline::now;

/// The type of an event that takes the place of one that cannot be stored.
pub const PLACEHOLDER_TYPE: &str = "SkippedAtImport";

/// Without its tombstone, a deleted stream of KurrentDB would stay readable.
const TOMBSTONE_TYPE: &str = "$streamDeleted";

/// Whether the store refuses the name of the stream, and so all of its events.
pub(super) fn is_stream_refused(error: &Error) -> bool {
    error.value("field") == Some("events[0].stream_id")
}

/// Whether the cause of a refusal is the content of the event, and not the state of the store or the caller's rights.
pub(super) fn is_content_refused(error: &Error) -> bool {
    let field = error.value("field").unwrap_or_default();
    match error.reason() {
        Some(Reason::SchemaViolation) => true,
        Some(Reason::LimitExceeded) => field.starts_with("events"),
        Some(Reason::InvalidArgument) => {
            let names = ["event_type", "tags", "causation_id", "correlation_id", "actor_id"];
            let name = field.strip_prefix("events[0].").unwrap_or_default();
            names.iter().any(|start| name.starts_with(start))
        }
        Some(_) => false,
        // The request is too large for gRPC.
        None => matches!(error, Error::Refused { code: Code::OutOfRange, .. }),
    }
}

impl Loader<'_> {
    pub(super) async fn mend(&mut self, row: &mut Row, error: Error) -> Result<Mended, Stop> {
        let is_reused = error.reason() == Some(Reason::EventIdReused);
        let is_content = is_content_refused(&error);
        // The store refuses the size of a request before it sees the name.
        if is_stream_refused(&error) || (is_content && !is_stream_name(&row.event.stream_id)) {
            return self.skip_stream(row, error);
        }
        if (is_reused || is_content) && self.has_copy(row).await? {
            return Ok(Mended::AlreadyStored);
        }
        if is_reused {
            self.replace_id(row, error).await
        } else if is_content {
            self.skip_event(row, error)
        } else if let Some(first) = gap_start(&error, &row.event)
            && (self.rules.fill_gaps || row.follows_removal)
        {
            self.bridge_gap(row, first).await
        } else if error.value("field") == Some("epoch_us") && self.adjust_to_store(&error).await? {
            Ok(Mended::Retry)
        } else {
            Err(error.into())
        }
    }

    /// Whether an earlier run has stored the row: with another time in the store, with another id, or as a placeholder.
    pub(super) async fn has_copy(&mut self, row: &Row) -> Result<bool, Error> {
        for event_id in [row.event.event_id.clone(), row.replaced_id()] {
            let Some(stored) = self.find_event(event_id).await? else { continue };
            if !self.is_at_place_of(row, &stored) {
                continue;
            }
            let mut same = row.clone();
            same.event.version = stored.version;
            // Before version 0.2.5, an import kept no replaced id, and took no references from the metadata.
            id_before_replacement(&stored).clone_into(&mut same.event.event_id);
            for (own, other) in [
                (&mut same.event.causation_id, &stored.causation_id),
                (&mut same.event.correlation_id, &stored.correlation_id),
                (&mut same.event.actor_id, &stored.actor_id),
            ] {
                own.take_if(|_| other.is_none());
            }
            let keeps_time = row.time != RowTime::Missing && row.event.occurred_at_us.is_none();
            if self.rules.versions == Versions::Assigned && !keeps_time {
                same.time = RowTime::Unrecorded;
            }
            let is_placeholder =
                stored.event_type == PLACEHOLDER_TYPE && has_time_of(&same, &stored);
            if is_placeholder || find_difference(&same, &stored).is_none() {
                self.timeline.continue_after(stored.epoch_us);
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_at_place_of(&self, row: &Row, stored: &v1::Event) -> bool {
        stored.stream_id == row.event.stream_id
            && self.demanded_version(row).is_none_or(|version| version == stored.version)
    }

    fn demanded_version(&self, row: &Row) -> Option<u64> {
        row.version().filter(|_| self.rules.versions != Versions::Assigned)
    }

    /// `None`: the event does not exist, or the caller may not read it.
    async fn find_event(&self, event_id: String) -> Result<Option<v1::Event>, Error> {
        match self.client.get_event(v1::GetEventRequest { event_id, consistency: None }).await {
            Err(error) if error.retryable() => Err(error),
            found => Ok(found.ok()),
        }
    }

    async fn replace_id(&mut self, row: &mut Row, mut error: Error) -> Result<Mended, Stop> {
        let other = self.find_event(row.event.event_id.clone()).await?;
        let is_changed_copy = self.demanded_version(row).is_some()
            && other.as_ref().is_some_and(|other| self.is_at_place_of(row, other));
        let is_replaced = id_before_replacement(&row.event) != row.event.event_id;
        if self.rules.replace_reused_ids && !is_changed_copy && !is_replaced {
            row.replace_id();
            self.report.replaced_ids += 1;
            return Ok(Mended::Retry);
        }
        if let (Some(other), Error::Refused { message, metadata, .. }) = (other, &mut error) {
            let v1::Event { stream_id, version, .. } = other;
            *message = format!("{message} (stream {stream_id:?} has it at version {version})");
            metadata.insert("stream".to_owned(), stream_id);
        }
        Err(error.into())
    }

    async fn bridge_gap(&mut self, row: &mut Row, first: u64) -> Result<Mended, Stop> {
        if first == 0 {
            // Reads then report the loss.
            row.findings.push(Finding::LateBeginning);
            self.send(std::slice::from_ref(row), Versions::Preserved).await?;
            return Ok(Mended::Done);
        }
        let mut next = row.event.clone();
        let mut timeline = self.timeline;
        timeline.date(&mut next, row.time, now());
        let notice = fill_gap(self.client, first, &next).await?;
        // Only the last event of a metadata stream counts.
        if !next.stream_id.starts_with('$') {
            (self.notify)(&notice);
        }
        Ok(Mended::Retry)
    }

    /// Continues at the time of the store's last event, or waits for the store's clock. Returns whether that can help.
    async fn adjust_to_store(&mut self, error: &Error) -> Result<bool, Error> {
        let direction = v1::Direction::Backward.into();
        let request =
            v1::ReadAllRequest { direction, limit: 1, include_system: true, ..Default::default() };
        let last = self.client.read_all(request).await?.try_next().await?;
        let refused_us = error.value("value").and_then(|it| it.parse().ok()).unwrap_or(u64::MAX);
        if let Some(last) = last.filter(|last| last.epoch_us > refused_us) {
            self.timeline.continue_after(last.epoch_us);
            return Ok(true);
        }
        let is_about_now = now().abs_diff(Duration::from_micros(refused_us)) < CLOCK_ERROR_MAX;
        if is_about_now {
            tokio::time::sleep(CLOCK_PAUSE).await;
        }
        Ok(is_about_now)
    }

    /// Replaces the event by its placeholder.
    fn skip_event(&mut self, row: &mut Row, error: Error) -> Result<Mended, Stop> {
        if !self.rules.skip_unstorable || row.event.erased || row.event.event_type == TOMBSTONE_TYPE
        {
            return Err(error.into());
        }
        self.report.unstorable += 1;
        let id = &row.event.event_id;
        (self.notify)(&format!("{} with the id {id} is not copied: {error}", row.describe()));
        let event = std::mem::take(&mut row.event);
        // The message of the refusal may quote data, and metadata is not encrypted.
        let metadata = json!({
            "type": format!("{:.256}", event.event_type),
            "reason": error.reason().unwrap_or(Reason::LimitExceeded).as_str(),
        });
        let valid = |id: Option<String>| id.filter(|id| is_name(id));
        let keeps_tags = are_tags(&event.tags) && row.time != RowTime::Missing;
        row.event = v1::Event {
            event_type: PLACEHOLDER_TYPE.to_owned(),
            data: bytes::Bytes::new(),
            erased: true,
            metadata: metadata.to_string().into(),
            metadata_content_type: "application/json".to_owned(),
            tags: if keeps_tags { event.tags } else { Vec::new() },
            causation_id: valid(event.causation_id),
            correlation_id: valid(event.correlation_id),
            actor_id: valid(event.actor_id),
            ..event
        };
        Ok(Mended::Retry)
    }

    /// Leaves out an event whose stream cannot exist.
    fn skip_stream(&mut self, row: &Row, error: Error) -> Result<Mended, Stop> {
        if !self.rules.skip_unstorable {
            return Err(error.into());
        }
        self.report.unstorable += 1;
        if self.report.unstorable_streams.insert(row.event.stream_id.clone()) {
            (self.notify)(&format!("stream `{}` is not copied: {error}", row.event.stream_id));
        }
        Ok(Mended::Done)
    }
}
