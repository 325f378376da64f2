//! What a scavenge removes from which streams, and the choice for one stream.

use bytes::Bytes;
use reckon_engine::engine::{
    PageWork, ReadError, StateReader, StreamCut, StreamRead, StreamSummary,
};
use reckon_engine::filter::StreamNameFilter;
use uuid::Uuid;

use super::cut::{Cut, Kept, Removal, Versions};
use super::needs::Needs;
use crate::snapshot_content::Content;
use crate::stream_metadata::{self, StreamLimits};

/// A scavenge.
#[derive(Debug)]
pub struct Job {
    pub streams: Streams,
    /// The first rule that matches a stream's name applies to the stream.
    pub rules: Vec<Rule>,
    /// Whether the events remain that subscriptions have still to deliver.
    pub holding: Holding,
    /// The events that remain because clients may still retry their appends. `None`: they are removed.
    pub recent: Option<Recent>,
    /// Chooses the events but removes none.
    pub dry_run: bool,
    /// The encoded retention rules that the job applies. `None`: it does not depend on them.
    pub retention: Option<Bytes>,
}

/// The events that are at or after both a time and a position. The time alone does not suffice: after a clock was
/// ahead, new events have times in the future.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Recent {
    /// In microseconds since 1970 UTC.
    pub since_us: u64,
    pub position: u64,
}

/// The streams of a job.
#[derive(Debug)]
pub enum Streams {
    /// Only this stream, which may be a system stream.
    One(String),
    /// The stream of a link, unless the link was deleted, created again or updated.
    Link { name: String, creation: Uuid, definition: Bytes },
    /// All streams that a rule matches, without system streams.
    Matching,
    /// All streams with metadata of the KurrentDB protocol. Its limits at this time replace those of the rules.
    WithMetadata { now_us: u64 },
}

/// What is removed from the streams with these names.
#[derive(Debug)]
pub struct Rule {
    pub names: StreamNameFilter,
    pub removal: Removal,
    /// Whether events remain that no snapshot of their stream includes.
    pub needs_snapshot: bool,
    /// Whether the events are archived before they are removed.
    pub archive: bool,
}

/// Whether the events remain that subscriptions have still to deliver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Holding {
    /// They are removed.
    Ignored,
    /// They remain, except those stored before this time, in microseconds since 1970 UTC. 0: all remain.
    Since(u64),
}

/// The choice for one stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Choice {
    pub stream_id: String,
    pub versions: Versions,
    pub cut: Cut,
    needs_snapshot: bool,
    archive: bool,
    /// Whether the cut may take events that a subscription needs.
    pub holds: bool,
    /// Time of the first event that remains, in microseconds since 1970 UTC; `None`: there is none yet.
    pub first_epoch_us: Option<u64>,
}

impl Job {
    /// Whether the job applies retention rules that are not in force any more.
    pub(super) fn is_outdated(&self, reader: &StateReader) -> bool {
        if let Streams::Link { name, creation, definition } = &self.streams
            && reader
                .link(name)
                .is_none_or(|link| link.run.creation != *creation || link.definition != *definition)
        {
            return true;
        }
        self.retention.as_ref().is_some_and(|applied| *applied != reader.retention())
    }

    /// The text with which the names of all streams of the job begin.
    pub(super) fn literal_prefix(&self) -> &str {
        match self.rules.as_slice() {
            [rule] => rule.names.literal_prefix(),
            _ => "",
        }
    }

    pub(super) fn rule_of(&self, stream_id: &str) -> Option<&Rule> {
        self.rules.iter().find(|rule| rule.names.matches(stream_id))
    }

    /// The rule that removes the events that the metadata of a stream hides. `None`: it has no metadata, the metadata is
    /// recent, or a rule without limits keeps its events.
    fn rule_of_metadata(
        &self,
        reader: &StateReader,
        stream_id: &str,
        next_version: u64,
        now_us: u64,
    ) -> Result<Option<Rule>, ReadError> {
        let Some(event) = stream_metadata::current(reader, stream_id)? else { return Ok(None) };
        let matching = self.rule_of(stream_id);
        let is_recent = |it: Recent| event.epoch_us >= it.since_us && event.position >= it.position;
        let keeps_all = Removal::Expired { time_us: None, events_max: None };
        if self.recent.is_some_and(is_recent) || matching.is_some_and(|it| it.removal == keeps_all)
        {
            return Ok(None);
        }
        let limits = StreamLimits::stored_in(&event);
        let shown = next_version.saturating_sub(limits.first_shown(next_version));
        Ok(Some(Rule {
            names: StreamNameFilter::default(),
            removal: Removal::Expired {
                time_us: limits.shown_since_us(now_us),
                events_max: Some(shown),
            },
            needs_snapshot: false,
            archive: matching.is_some_and(|rule| rule.archive),
        }))
    }

    /// Chooses the events to remove from a stream. `None`: no event is to be removed. May read files.
    pub(super) fn choose(
        &self,
        reader: &StateReader,
        needs: Option<&Needs>,
        stream: StreamSummary,
        work: &mut PageWork,
    ) -> Result<Option<Choice>, ReadError> {
        let next = stream.last_version.map_or(0, |last| last + 1);
        let versions = Versions { first: stream.first_version, next };
        let of_metadata;
        let rule = if let Streams::WithMetadata { now_us } = self.streams {
            of_metadata = self.rule_of_metadata(reader, &stream.stream_id, next, now_us)?;
            of_metadata.as_ref()
        } else {
            self.rule_of(&stream.stream_id)
        };
        let Some(rule) = rule else { return Ok(None) };
        let at_time = rule.removal.time_us().map(|time_us| first_since(reader, &stream, time_us));
        let mut cut = rule.removal.cut(versions, at_time.transpose()?);
        let is_requested = cut.before > versions.first;
        if rule.needs_snapshot && is_requested {
            cut.keep_without_snapshot(versions, usable_snapshot(reader, &stream.stream_id)?);
        }
        if let Some(recent) = self.recent.filter(|_| cut.before > versions.first) {
            let by_time = first_since(reader, &stream, recent.since_us)?;
            if by_time < cut.before {
                let by_position = reader.first_version_from(&stream.stream_id, recent.position)?;
                cut.keep_from(versions, by_time.max(by_position), Kept::Recent);
            }
        }
        let mut holds = true;
        if let (Some(needs), Holding::Since(time_us)) = (needs, self.holding) {
            let released = first_since(reader, &stream, time_us)?.max(versions.first);
            holds = released > versions.first;
            if released < cut.before
                && let Some(needed) =
                    needs.first_in(reader, &stream.stream_id, released..cut.before, work)?
            {
                cut.keep_from(versions, needed.version, Kept::Subscription(needed.subscription));
            }
        }
        if !is_requested && matches!(self.streams, Streams::Matching | Streams::WithMetadata { .. })
        {
            return Ok(None);
        }
        let first_epoch_us = time_of_version(reader, &stream.stream_id, cut.before)?;
        let (stream_id, needs_snapshot) = (stream.stream_id, rule.needs_snapshot);
        Ok(Some(Choice {
            stream_id,
            versions,
            cut,
            needs_snapshot,
            archive: rule.archive,
            holds: holds && reader.supports_holds(),
            first_epoch_us,
        }))
    }
}

impl Choice {
    pub const fn events_to_archive(&self) -> u64 {
        if self.archive { self.cut.events(self.versions) } else { 0 }
    }

    /// The part of the command for this stream; `None` if nothing is removed from it.
    pub fn to_cut(&self) -> Option<StreamCut> {
        (self.cut.before > self.versions.first).then(|| StreamCut {
            stream_id: self.stream_id.clone(),
            first_version: self.versions.first,
            before_version: self.cut.before,
            first_epoch_us: self.first_epoch_us,
            needs_snapshot: self.needs_snapshot,
            holds: self.holds,
        })
    }
}

/// Whether each cut that needs a snapshot still has a usable one. May read files.
pub(super) fn have_snapshots(reader: &StateReader, cuts: &[StreamCut]) -> Result<bool, ReadError> {
    for cut in cuts.iter().filter(|cut| cut.needs_snapshot) {
        if usable_snapshot(reader, &cut.stream_id)?.is_none_or(|at| at + 1 < cut.before_version) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The version of the latest snapshot of a stream, if this node can load a state from it. Earlier snapshots do not
/// count, because programs load the latest one.
fn usable_snapshot(reader: &StateReader, stream_id: &str) -> Result<Option<u64>, ReadError> {
    let snapshots = reader.snapshots(stream_id)?;
    let Some(latest) = snapshots.entries().last() else { return Ok(None) };
    Ok((Content::of(reader, stream_id, latest)? == Content::State).then_some(latest.version))
}

/// The first version of a stream that is not older than a time. Reads no file if the times of the first and the last
/// event suffice.
fn first_since(
    reader: &StateReader,
    stream: &StreamSummary,
    time_us: u64,
) -> Result<u64, ReadError> {
    if time_us <= stream.first_epoch_us {
        return Ok(stream.first_version);
    }
    reader.first_version_at(&stream.stream_id, time_us)
}

fn time_of_version(
    reader: &StateReader,
    stream_id: &str,
    version: u64,
) -> Result<Option<u64>, ReadError> {
    let read = StreamRead { from: version, events_max: 1, ..StreamRead::of(stream_id) };
    let page = reader.without_decryption().read_stream(&read)?;
    let first = page.events.first().filter(|event| event.version == version);
    Ok(first.map(|event| event.epoch_us))
}
