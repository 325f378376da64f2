//! Converts events to the form of the protocol.

use reckon_kurrentdb_api as api;
use tonic::Request;
use uuid::Uuid;

use super::event::{Event, Fields};
use super::page::{PageBuilder, Presented};
use super::targets::Targets;
use crate::Store;
use crate::source::{Index, Source};

/// Converts the events of one call.
pub struct Presenter {
    pub targets: Targets,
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
            targets: Targets::new(store.clone(), request.extensions().get().cloned()),
            has_encrypted_targets: false,
            resolves_links: resolves_links && !has_names,
            has_text_ids: id_form.is_some_and(|form| form.text.is_some()),
            view,
        }
    }

    /// Whether the event is a link that [`Self::targets`] must resolve before it is presented. The page should end
    /// before it: no share covers that page meanwhile.
    pub fn lacks_target(&self, event: &Event) -> bool {
        let stored = self.resolves_links.then(|| event.fields());
        stored.is_some_and(|stored| self.resolves(&stored) && !self.targets.has(stored.position))
    }

    /// Adds an event to a page. Returns the id by which a consumer settles it.
    pub fn present(
        &mut self,
        stored: &Fields<'_>,
        retries: Option<u32>,
        page: &mut PageBuilder,
    ) -> Uuid {
        let is_resolved = self.resolves(stored);
        let target = if is_resolved { self.targets.take().map(Event::Stored) } else { None };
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
        of_view.map_or(stored.id, |link| link.id)
    }

    fn resolves(&self, stored: &Fields<'_>) -> bool {
        self.resolves_links && stored.event_type == api::LINK_TYPE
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
