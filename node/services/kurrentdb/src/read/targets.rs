//! Resolves links. Their targets can be much larger than the page that had the links, so they are read as pages of their own.

use std::collections::VecDeque;
use std::sync::Arc;

use reckon_base::budget::{Fitted, Part, Room, Share};
use reckon_base::limits;
use reckon_base::offload::Lane;
use reckon_engine::engine::{ReadError, RecordedEvent, StateReader, StreamRead};
use reckon_kurrentdb_api as api;
use reckon_requests::admission;
use reckon_requests::callers::Caller;
use reckon_retention::stream_metadata::{self, StreamLimits};
use reckon_security::right::{Action, Resource};
use tonic::Status;

use crate::Store;
use crate::source::own_stream;

/// The memory of an event that waits for its presentation, without its data.
const UNSENT_EVENT_BYTES: usize = 512;

/// The rest of a page, from a link on.
#[derive(Debug, Default)]
pub struct Upcoming {
    /// Only the first ones.
    links: Vec<Link>,
    bytes: usize,
}

/// An event of the type `$>`.
#[derive(Debug)]
struct Link {
    position: u64,
    /// The stream and the version that it names. `None`: it names none, or one that the caller may not read.
    target: Option<(String, u64)>,
}

/// The targets of the next links of one call.
pub struct Targets {
    store: Store,
    /// `None`: the node checks no rights.
    caller: Option<Arc<Caller>>,
    found: VecDeque<Found>,
    fitted: Fitted,
    /// The share of the rest of the page, while it has unresolved links.
    upcoming: Option<Share>,
}

/// The position of a link, and its target if that is readable.
type Found = (u64, Option<RecordedEvent>);

impl Upcoming {
    /// Adds the next event of the page.
    pub fn add(&mut self, position: u64, event_type: &str, data: &[u8]) {
        self.bytes += data.len() + UNSENT_EVENT_BYTES;
        // One more shows that a further page of targets follows.
        if event_type == api::LINK_TYPE && self.links.len() <= limits::KURRENTDB_TARGETS_MAX {
            let parts = str::from_utf8(data).ok().and_then(|text| text.split_once('@'));
            let target =
                parts.and_then(|(version, name)| Some((name.to_owned(), version.parse().ok()?)));
            self.links.push(Link { position, target });
        }
    }
}

impl Targets {
    pub fn new(store: Store, caller: Option<Arc<Caller>>) -> Self {
        Self { store, caller, found: VecDeque::new(), fitted: Fitted::default(), upcoming: None }
    }

    /// Whether the link at this position is the next one that is resolved.
    pub fn has(&self, position: u64) -> bool {
        self.found.front().is_some_and(|(next, _)| *next == position)
    }

    /// The target of that link.
    pub fn take(&mut self) -> Option<RecordedEvent> {
        let (_position, target) = self.found.pop_front()?;
        if self.found.is_empty() {
            self.found.shrink_to_fit();
            self.fitted = Fitted::default();
        }
        target
    }

    /// Resolves the first links, as far as the budget has room, and at least one.
    pub async fn resolve(&mut self, Upcoming { mut links, bytes }: Upcoming) -> Result<(), Status> {
        self.found.clear();
        let holder = &self.store.holder;
        self.upcoming = (bytes > limits::SMALL_PAGE_BYTES_MAX)
            .then(|| holder.budget().charge(Part::Ahead, bytes));
        self.upcoming.iter().for_each(|share| holder.adopt(share));
        for link in &mut links {
            if let Some((stream_id, _)) = &link.target
                && !self.may_read(stream_id).await
            {
                link.target = None;
            }
        }
        let links = Arc::new(links);
        let member = self.store.admission.open_store()?;
        while self.found.is_empty() && !links.is_empty() {
            let room = self.store.holder.room_after(std::mem::take(&mut self.fitted)).await;
            let links = Arc::clone(&links);
            let now_us = self.store.now_us();
            let read = move |reader: &StateReader| read_targets(reader, &links, &room, now_us);
            (self.found, self.fitted) =
                admission::read_in(Lane::Reads, &member, self.store.step_deadline(), read).await?;
        }
        self.upcoming.take_if(|_| self.found.len() == links.len());
        Ok(())
    }

    async fn may_read(&self, stream_id: &str) -> bool {
        let Some(own) = own_stream(stream_id) else { return false };
        let Some(caller) = &self.caller else { return true };
        self.store.guard.allows(caller, Action::StreamRead, Resource::Stream(own)).await
    }
}

fn read_targets(
    reader: &StateReader,
    links: &[Link],
    room: &Room,
    now_us: u64,
) -> Result<(VecDeque<Found>, Fitted), ReadError> {
    let bytes_of = |(_, target): &Found| target.as_ref().map_or(0, RecordedEvent::bytes);
    let mut found = VecDeque::new();
    let mut bytes = 0;
    for link in links.iter().take(room.events_max.min(limits::KURRENTDB_TARGETS_MAX)) {
        let target = match &link.target {
            Some((stream_id, version)) => shown_event(reader, stream_id, *version, now_us),
            None => Ok(None),
        };
        // The reader gets the links before a failure first.
        if target.is_err() && !found.is_empty() {
            break;
        }
        let resolved = (link.position, target?);
        bytes += bytes_of(&resolved);
        found.push_back(resolved);
        if bytes >= room.bytes_max {
            break;
        }
    }
    let (count, fitted) = room.fit(found.iter().map(bytes_of));
    found.truncate(count);
    Ok((found, fitted))
}

/// The event with a version, unless the metadata of its stream hides it.
fn shown_event(
    reader: &StateReader,
    stream_id: &str,
    version: u64,
    now_us: u64,
) -> Result<Option<RecordedEvent>, ReadError> {
    let read =
        StreamRead { from: version, last: version, events_max: 1, ..StreamRead::of(stream_id) };
    let Some(event) = reader.read_stream(&read)?.events.pop() else { return Ok(None) };
    let Some(metadata) = stream_metadata::current(reader, stream_id)? else {
        return Ok(Some(event));
    };
    let limits = StreamLimits::stored_in(&metadata);
    let last =
        reader.stream(stream_id)?.summary().and_then(|it| it.last_version).unwrap_or(version);
    let is_shown = version >= limits.first_shown(last + 1)
        && Some(event.epoch_us) >= limits.shown_since_us(now_us);
    Ok(is_shown.then_some(event))
}
