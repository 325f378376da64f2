//! Finds the data of streams that a rule does not encrypt, or that an erasure leaves readable: in events, snapshots,
//! archives, links, the texts of parked events, and streams into which an archive was restored.

mod parked;

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use reckon_api::v1::{DataPlace, UncoveredData};
use reckon_base::limits;
use reckon_delivery::quotes::origin;
use reckon_engine::encryption::KeyId;
use reckon_engine::engine::holds::Claim;
use reckon_engine::engine::keys::{KeyLookUp as _, RuleTarget};
use reckon_engine::engine::links::LINK_STREAM_PREFIX;
use reckon_engine::engine::{Listing, ReadError, RecordedEvent, StateReader, StreamRead};
use reckon_raft::Member;
use tokio::time::{Instant, timeout_at};

use crate::archive::{Archiver, streams_with_copy};

/// Which data a search finds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    /// Data without a key.
    Plain,
    /// Data without a key, or with a live one.
    Readable,
}

/// One search. It names each place that it cannot examine in its time and its limits.
#[derive(Debug)]
pub struct Search<'a> {
    member: &'a Member,
    archiver: &'a Archiver,
    wanted: Wanted,
    give_up: Instant,
    /// Whether the limits on streams and events apply.
    is_bounded: bool,
    events_left: usize,
    found: Vec<UncoveredData>,
    /// The streams that had wanted events, or may have had. Links may have copied these.
    sources: BTreeSet<String>,
    /// The streams into which archives of examined streams were restored.
    copies: BTreeSet<String>,
}

impl<'a> Search<'a> {
    pub fn new(
        member: &'a Member,
        archiver: &'a Archiver,
        wanted: Wanted,
        give_up: Instant,
    ) -> Self {
        let events_left = limits::EXAMINED_EVENTS_MAX;
        Self {
            member,
            archiver,
            wanted,
            give_up,
            is_bounded: true,
            events_left,
            found: Vec::new(),
            sources: BTreeSet::new(),
            copies: BTreeSet::new(),
        }
    }

    /// Examines any number of streams and events.
    #[must_use]
    pub const fn unbounded(mut self) -> Self {
        self.is_bounded = false;
        self
    }

    /// Examines the streams of these targets.
    pub async fn run(mut self, targets: Vec<RuleTarget>) -> Vec<UncoveredData> {
        for (index, target) in targets.iter().enumerate() {
            if self.examine_target(target, &targets[..index]).await.is_break() {
                break;
            }
        }
        let mut seen = BTreeSet::new();
        while let Some(stream_id) = self.copies.pop_first() {
            if !includes(&targets, &stream_id) && seen.insert(stream_id.clone()) {
                self.examine(&stream_id, DataPlace::Copies).await;
            }
        }
        if !self.sources.is_empty() {
            self.examine_links().await;
        }
        self.examine_journals(Arc::new(targets)).await;
        self.found
    }

    /// Breaks if the search has enough findings, or no more time.
    async fn examine_target(
        &mut self,
        target: &RuleTarget,
        earlier: &[RuleTarget],
    ) -> ControlFlow<()> {
        let mut after = None;
        loop {
            let (streams, rest) = match target {
                RuleTarget::Stream(stream_id) => (vec![stream_id.clone()], None),
                RuleTarget::Prefix(prefix) => self.list(prefix, after).await,
            };
            for stream_id in streams.into_iter().filter(|it| !includes(earlier, it)) {
                if self.found.len() >= limits::UNCOVERED_PLACES_MAX
                    || Instant::now() >= self.give_up
                {
                    self.note(DataPlace::FurtherStreams, &stream_id, None);
                    return ControlFlow::Break(());
                }
                self.examine(&stream_id, DataPlace::Events).await;
            }
            after = self.continue_after(rest);
            if after.is_none() {
                return ControlFlow::Continue(());
            }
        }
    }

    /// The name after which the next page begins. A bounded search notes it instead.
    fn continue_after(&mut self, rest: Option<String>) -> Option<String> {
        if self.is_bounded {
            self.note(DataPlace::FurtherStreams, &rest?, None);
            return None;
        }
        rest
    }

    async fn examine(&mut self, stream_id: &str, place_of_events: DataPlace) {
        let events = self.has_events(stream_id, None).await;
        self.note(place_of_events, stream_id, events);
        let (name, wanted) = (stream_id.to_owned(), self.wanted);
        let snapshots = self.read(move |reader| {
            for entry in reader.snapshots(&name)?.entries() {
                if reader
                    .stored_snapshot_key(entry)?
                    .is_some_and(|key| key.is_none() || wanted == Wanted::Readable)
                {
                    return Ok(true);
                }
            }
            Ok(false)
        });
        let snapshots = snapshots.await;
        self.note(DataPlace::Snapshots, stream_id, snapshots);
        let archives = self.examine_archives(stream_id).await;
        self.note(DataPlace::Archives, stream_id, archives.map(|(found, _)| found));
        let name = stream_id.to_owned();
        let removed = self.read(move |reader| {
            Ok(reader.stream(&name)?.summary().map_or(0, |it| it.first_version))
        });
        let removed = removed.await;
        // Otherwise each event that the stream ever had was examined.
        if events != Some(false) || removed.is_none_or(|removed| archives != Some((false, removed)))
        {
            self.sources.insert(stream_id.to_owned());
        }
    }

    /// Whether an archive has a wanted event, and the number of archived events. Notes where they were restored.
    async fn examine_archives(&mut self, stream_id: &str) -> Option<(bool, u64)> {
        let (mut found, mut count, mut from) = (false, 0, 0);
        loop {
            let name = stream_id.to_owned();
            let Some(next) = self.read(move |reader| reader.archives(&name, from, 1)).await?.pop()
            else {
                return Some((found, count));
            };
            let Ok(mut rest) = self.archiver.download(&next.entry, from, self.give_up).await else {
                return found.then_some((true, count));
            };
            while !rest.is_finished() {
                let (page, wanted) = (rest.take_page(), self.wanted);
                count += page.len() as u64;
                let examined = self.read(move |reader| {
                    let mut copies = BTreeSet::new();
                    // A truncation leaves the last events of a copy, and an interrupted restore the first ones.
                    for event in page.first().into_iter().chain(page.last()) {
                        copies.extend(streams_with_copy(reader, event)?);
                    }
                    Ok((first_wanted(reader, &page, wanted, |_| true)?.is_some(), copies))
                });
                let (is_wanted, copies) = examined.await?;
                found |= is_wanted;
                self.copies.extend(copies);
            }
            from = rest.next_version();
        }
    }

    async fn examine_links(&mut self) {
        let sources = Arc::new(std::mem::take(&mut self.sources));
        let mut after = None;
        loop {
            let (streams, rest) = self.list(LINK_STREAM_PREFIX, after).await;
            for stream_id in streams {
                let copies = self.has_events(&stream_id, Some(&sources)).await;
                self.note(DataPlace::Copies, &stream_id, copies);
            }
            after = self.continue_after(rest);
            if after.is_none() {
                return;
            }
        }
    }

    /// Whether a stream has a wanted event. With `sources`, the event must be derived from one of these streams.
    async fn has_events(
        &mut self,
        stream_id: &str,
        sources: Option<&Arc<BTreeSet<String>>>,
    ) -> Option<bool> {
        let mut next = Some(0);
        while let Some(from) = next {
            let (name, wanted, sources) = (stream_id.to_owned(), self.wanted, sources.cloned());
            let examined = self.read(move |reader| {
                let page = reader.read_stream(&StreamRead { from, ..StreamRead::of(&name) })?;
                let is_derived = |event: &RecordedEvent| {
                    sources
                        .as_ref()
                        .is_none_or(|sources| origin(event).is_some_and(|it| sources.contains(&it)))
                };
                let found = first_wanted(reader, &page.events, wanted, is_derived)?.is_some();
                Ok((found, page.events.len(), page.next))
            });
            let (found, events, rest) = examined.await?;
            if found {
                return Some(true);
            }
            self.events_left = self.events_left.saturating_sub(events);
            if self.is_bounded && self.events_left == 0 && rest.is_some() {
                return None;
            }
            next = rest;
        }
        Some(false)
    }

    /// A page of the streams with a prefix, and the name after which there are more. Notes a page that cannot be read.
    async fn list(&mut self, prefix: &str, after: Option<String>) -> (Vec<String>, Option<String>) {
        let unlisted = after.clone().unwrap_or_else(|| prefix.to_owned());
        let start = prefix.to_owned();
        let listed = self.read(move |reader| {
            reader.list_streams(&Listing {
                prefix: &start,
                after: after.as_deref(),
                include_system: start == LINK_STREAM_PREFIX,
                include_deleted: true,
                streams_max: limits::EXAMINED_STREAMS_MAX,
                ..Listing::default()
            })
        });
        let Some(page) = listed.await else {
            self.note(DataPlace::FurtherStreams, &unlisted, None);
            return (Vec::new(), None);
        };
        (page.streams.into_iter().map(|stream| stream.stream_id).collect(), page.next_after)
    }

    /// `None`: the read failed, or took too long.
    async fn read<T: Send + 'static, F>(&self, read: F) -> Option<T>
    where
        F: FnOnce(&StateReader) -> Result<T, ReadError> + Send + 'static,
    {
        // Subscriptions can still read held events.
        let reader = self.member.reader().without_decryption().with_claim(Claim::ALL);
        timeout_at(self.give_up, self.member.offload().run(move || read(&reader))).await.ok()?.ok()
    }

    /// `found`: whether the place has wanted data; `None` if that is unknown.
    fn note(&mut self, place: DataPlace, stream_id: &str, found: Option<bool>) {
        let data = UncoveredData {
            place: place.into(),
            stream_id: stream_id.to_owned(),
            unexamined: found.is_none(),
        };
        if found != Some(false) && !self.found.contains(&data) {
            self.found.push(data);
        }
    }
}

fn includes(targets: &[RuleTarget], stream_id: &str) -> bool {
    targets.iter().any(|target| match target {
        RuleTarget::Stream(name) => name == stream_id,
        RuleTarget::Prefix(prefix) => stream_id.starts_with(prefix),
    })
}

fn first_wanted<'a>(
    reader: &StateReader,
    events: &'a [RecordedEvent],
    wanted: Wanted,
    accepts: impl Fn(&RecordedEvent) -> bool,
) -> Result<Option<&'a RecordedEvent>, ReadError> {
    let mut erased = KeyId::ERASED;
    for event in events {
        match event.event().key_id {
            Some(id) if wanted == Wanted::Plain || id == erased => {}
            _ if !accepts(event) => {}
            Some(id) if !reader.is_live_key(id)? => erased = id,
            _ => return Ok(Some(event)),
        }
    }
    Ok(None)
}
