//! Converts events to the form of the protocol, and resolves links.

use std::sync::Arc;

use reckon_base::limits;
use reckon_engine::engine::{ReadError, RecordedEvent, StateReader, StreamRead};
use reckon_kurrentdb_api as api;
use reckon_requests::callers::Caller;
use reckon_requests::{admission, wire};
use reckon_retention::stream_metadata::{self, StreamLimits};
use reckon_security::right::{Action, Resource};
use tokio::time::Instant;
use tonic::{Request, Status};
use uuid::Uuid;

use super::event::{Event, Fields};
use super::page::{PageBuilder, Presented};
use crate::Store;
use crate::source::{Index, Source, own_stream};

/// Converts the events of one call.
pub struct Presenter {
    store: Store,
    /// `None`: the node checks no rights.
    caller: Option<Arc<Caller>>,
    /// Whether the target of a presented link was encrypted.
    pub has_encrypted_targets: bool,
    resolves_links: bool,
    has_text_ids: bool,
    view: Option<View>,
}

/// Creates the links of a view.
struct View {
    name: String,
    /// The bits by which the ids of links differ from those of their events.
    mask: u128,
    /// The view lists the names of streams, which are not resolved.
    has_names: bool,
    /// The data of the latest link.
    data: String,
}

impl Presenter {
    pub fn new<M>(
        store: &Store,
        request: &Request<M>,
        source: &Source,
        resolves_links: bool,
        id_form: Option<api::IdForm>,
    ) -> Self {
        let has_names = matches!(source, Source::View { index: Index::Streams(prefix), .. } if !prefix.is_empty());
        let view = if let Source::View { name, .. } = source {
            let mask = Uuid::new_v5(&Uuid::NAMESPACE_URL, name.as_bytes()).as_u128();
            Some(View { name: name.clone(), mask, has_names, data: String::new() })
        } else {
            None
        };
        Self {
            store: store.clone(),
            caller: request.extensions().get::<Arc<Caller>>().cloned(),
            has_encrypted_targets: false,
            resolves_links: resolves_links && !has_names,
            has_text_ids: id_form.is_some_and(|form| form.text.is_some()),
            view,
        }
    }

    /// Adds an event to a page. Returns the id by which a consumer settles it.
    pub async fn present(
        &mut self,
        stored: &Fields<'_>,
        retries: Option<u32>,
        page: &mut PageBuilder,
    ) -> Result<Uuid, Status> {
        let is_resolved = self.resolves_links && stored.event_type == api::LINK_TYPE;
        let target =
            if is_resolved { Box::pin(self.resolve(stored.data, page)).await? } else { None };
        self.has_encrypted_targets |=
            matches!(&target, Some(Event::Stored(event)) if event.key_id().is_some());
        let of_view = self.view.as_mut().map(|view| view.link_to(stored));
        let (event, link) = match of_view {
            Some(_) if !self.resolves_links => (of_view, None),
            _ if is_resolved => (target.as_ref().map(Event::fields), of_view.or(Some(*stored))),
            _ => (Some(*stored), of_view),
        };
        let (position, has_text_ids) = (stored.position, self.has_text_ids);
        page.add_event(&Presented { event, link, position, retries, has_text_ids });
        Ok(of_view.map_or(stored.id, |link| link.id))
    }

    /// The target of a link. `None`: it is not readable, or the caller may not read it.
    async fn resolve(&self, data: &[u8], page: &mut PageBuilder) -> Result<Option<Event>, Status> {
        let parts = str::from_utf8(data).ok().and_then(|text| text.split_once('@'));
        let Some((Ok(version), stream_id)) = parts.map(|(version, name)| (version.parse(), name))
        else {
            return Ok(None);
        };
        let Some(own) = own_stream(stream_id) else { return Ok(None) };
        if let Some(caller) = &self.caller
            && !self.store.guard.allows(caller, Action::StreamRead, Resource::Stream(own)).await
        {
            return Ok(None);
        }
        let (stream_id, now_us) = (stream_id.to_owned(), self.store.now_us());
        let find = move |reader: &StateReader| shown_event(reader, &stream_id, version, now_us);
        if page.cover_targets(&self.store.holder) {
            return Ok(self.store.look_up(find).await?.map(Event::Stored));
        }
        let find_with_size = move |reader: &StateReader| {
            let found = find(reader).map_err(wire::read_failed)?;
            let bytes = found.as_ref().map_or(0, RecordedEvent::bytes);
            Ok((found, bytes))
        };
        let member = self.store.admission.open_store()?;
        let deadline = Instant::now() + limits::KURRENTDB_TURN_WAIT_MAX;
        let (found, fitted) =
            admission::read_in_turn(&member, &self.store.holder, deadline, find_with_size).await?;
        page.end_with_target(fitted);
        Ok(found.map(Event::Stored))
    }
}

impl View {
    fn link_to(&mut self, event: &Fields<'_>) -> Fields<'_> {
        self.data.clear();
        if !self.has_names {
            self.data.extend([itoa::Buffer::new().format(event.version), "@"]);
        }
        self.data.push_str(event.stream_id);
        Fields {
            id: Uuid::from_u128(event.id.as_u128() ^ self.mask),
            stream_id: &self.name,
            version: event.position,
            position: event.position,
            event_type: if self.has_names { "$@" } else { api::LINK_TYPE },
            is_json: false,
            epoch_us: event.epoch_us,
            metadata: &[],
            data: self.data.as_bytes(),
        }
    }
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
