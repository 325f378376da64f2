//! `Read`: a read of a number of events, or a catch-up subscription.

mod counted;
mod cursor;
mod event;
mod firsts;
mod page;
mod presenter;
mod skips;
mod subscription;
mod targets;

pub use event::{Event, Fields};
pub use page::PageBuilder;
pub use presenter::Presenter;
use reckon_base::limits::KURRENTDB_LAST_EVENT_TIMEOUT;
use reckon_engine::engine::StateReader;
use reckon_kurrentdb_api::read_options::{Extent, Source as Given};
use reckon_kurrentdb_api::read_response::Content;
use reckon_kurrentdb_api::{self as api, in_all, in_stream};
use reckon_requests::answer::Pages;
use reckon_requests::budgeted::hand_over_pages;
use reckon_security::right::Action;
pub use targets::Upcoming;
use tokio::time::timeout;
use tonic::{Request, Response, Status};

use self::cursor::{Cursor, Range};
use self::event::ORIGIN;
use crate::filter::{Filter, Matcher};
use crate::needs::Needs;
use crate::refusal::{beyond_end, invalid, missing, translate_end};
use crate::source::{Source, own_stream, stream_name};
use crate::{Store, wire_position};

/// A place as a client names it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    Start,
    /// A revision, or a position on the wire.
    At(u64),
    End,
}

/// A source with its compiled filter.
#[derive(Debug, Clone)]
struct Selection {
    source: Source,
    matcher: Option<Matcher>,
}

type Page = Vec<api::ReadResponse>;

impl Place {
    /// Clients use both highest numbers for the end.
    pub const fn at(number: u64) -> Self {
        if number >= i64::MAX.cast_unsigned() { Self::End } else { Self::At(number) }
    }

    pub fn in_stream(given: &api::InStream) -> Result<Self, Status> {
        Ok(match given.from.ok_or_else(|| missing("the revision at which to begin"))? {
            in_stream::From::Revision(revision) => Self::at(revision),
            in_stream::From::Start(_) => Self::Start,
            in_stream::From::End(_) => Self::End,
        })
    }

    pub fn in_all(given: &api::InAll) -> Result<Self, Status> {
        Ok(match given.from.ok_or_else(|| missing("the position at which to begin"))? {
            in_all::From::Position(position) => Self::at(position.commit),
            in_all::From::Start(_) => Self::Start,
            in_all::From::End(_) => Self::End,
        })
    }
}

impl Selection {
    /// Whether the events of metadata streams, and tombstones, are among the selected ones.
    fn includes_system_events(&self) -> bool {
        matches!(self.source, Source::All(_))
            && self.matcher.as_ref().is_none_or(Matcher::may_match_system_events)
    }

    fn shows_origin(&self) -> bool {
        matches!(self.source, Source::All(_))
            && self
                .matcher
                .as_ref()
                .is_none_or(|it| it.matches(ORIGIN.stream_id, ORIGIN.event_type))
    }

    /// The unsent events that clients see, if the first one is a link without its target.
    fn unresolved(&self, unsent: &[Event], presenter: &Presenter) -> Option<Upcoming> {
        let lacks_target =
            |first: &&Event| presenter.lacks_target(first) && self.shows(&first.fields());
        unsent.first().filter(lacks_target)?;
        let mut upcoming = Upcoming::default();
        for event in unsent.iter().map(Event::fields).filter(|event| self.shows(event)) {
            upcoming.add(event.position, event.event_type, event.data);
        }
        Some(upcoming)
    }

    /// Whether clients see an event that the store has returned for the source.
    fn shows(&self, event: &Fields<'_>) -> bool {
        own_stream(event.stream_id).is_some()
            && self.matcher.as_ref().is_none_or(|it| it.matches(event.stream_id, event.event_type))
    }
}

impl Store {
    pub(crate) async fn answer_read(
        &self,
        path: &'static str,
        request: Request<api::ReadRequest>,
    ) -> Result<Response<Pages<api::ReadResponse>>, Status> {
        let store = &self.for_call(&request);
        let (metadata, extensions, message) = request.into_parts();
        let options = message.options.ok_or_else(|| missing("the source of the read"))?;
        let (source, place) = source_of(&options)?;
        let extent = options.extent.ok_or_else(|| missing("the number of events"))?;
        let is_backward = match (options.direction, extent) {
            (0, _) => false,
            (1, Extent::Count(_)) => true,
            (other, _) => {
                return Err(invalid(
                    "the direction",
                    &other.to_string(),
                    "must be 0, or 1 outside of subscriptions",
                ));
            }
        };
        let is_counted = matches!(extent, Extent::Count(_));
        let action = if is_counted { Action::StreamRead } else { Action::StreamSubscribe };
        let request = Request::from_parts(metadata, extensions, Needs::of_source(action, &source));
        let read = |request: Request<Needs>| async move {
            let presenter =
                Presenter::new(self, &request, &source, options.resolve_links, options.id_form);
            // A program may page through a stream by adding its page size to the revision.
            let may_pass_end = is_backward || (is_counted && source.has_revisions());
            if !may_pass_end {
                self.check_start(&source, place, is_counted).await?;
            }
            let selection = self.select(source).await?;
            match extent {
                Extent::Count(count) => {
                    let tells_end = options.control.is_some_and(|it| it.compatibility >= 1);
                    let asked = counted::Asked { place, is_backward, count, tells_end };
                    counted::open(store, selection, asked, presenter).await
                }
                Extent::Subscription(_) => {
                    Box::pin(subscription::open(
                        store,
                        selection,
                        place,
                        options.filter.as_ref(),
                        presenter,
                    ))
                    .await
                }
            }
        };
        Ok(hand_over_pages(self.guard.streamed(path, request, read).await?.map(translate_end)))
    }

    /// Refuses a start beyond the end of the store. Its reader would miss all events until the store has grown that far.
    pub(crate) async fn check_start(
        &self,
        source: &Source,
        place: Place,
        is_inclusive: bool,
    ) -> Result<(), Status> {
        let (field, given, position) = match (source, place) {
            (Source::Stream(_), _) | (_, Place::Start | Place::At(0) | Place::End) => return Ok(()),
            (Source::View { .. }, Place::At(revision)) => {
                ("the revision", revision, wire_position(revision))
            }
            (_, Place::At(position)) => ("the position", position, position),
        };
        let first = position.saturating_sub(is_inclusive.into());
        let check = async {
            // Only a start that this node has not applied needs a confirmation by the leader.
            if first <= self.look_up(StateReader::try_next_position).await? {
                return Ok(());
            }
            let end = self.look_up_latest(StateReader::try_next_position).await?;
            if first <= end { Ok(()) } else { Err(beyond_end(field, given, end)) }
        };
        Box::pin(check).await
    }

    /// The position in Reckon of the last event of a view, or of `$all`, up to a position. `None`: it has none.
    async fn find_last(&self, source: Source, from: u64) -> Result<Option<u64>, Status> {
        let range = Range { from, is_backward: true, events_max: 1 };
        let mut cursor = Cursor::open(self, self.select(source).await?, range).await?;
        while let Some(batch) = cursor.next().await? {
            if let Some(event) =
                batch.events.iter().map(Event::fields).find(|it| cursor.selection.shows(it))
            {
                return Ok(Some(event.position));
            }
        }
        Ok(None)
    }

    /// Like [`Self::find_last`], for callers that only report the result. It is `from` after a long or failed search.
    pub(crate) async fn estimate_last(&self, source: Source, from: u64) -> Option<u64> {
        let found =
            timeout(KURRENTDB_LAST_EVENT_TIMEOUT, Box::pin(self.find_last(source, from))).await;
        found.ok().and_then(Result::ok).unwrap_or(Some(from))
    }

    async fn select(&self, source: Source) -> Result<Selection, Status> {
        let Source::All(Some(filter)) = &source else {
            return Ok(Selection { source, matcher: None });
        };
        let offload = &self.admission.node().environment().offload;
        let matcher = Box::pin(self.regexes.compile(filter.clone(), offload)).await?;
        Ok(Selection { source, matcher: Some(matcher) })
    }
}

fn source_of(options: &api::ReadOptions) -> Result<(Source, Place), Status> {
    let filter = options.filter.as_ref().map(Filter::of).transpose()?;
    match options.source.as_ref().ok_or_else(|| missing("the source of the read"))? {
        Given::Stream(_) if filter.is_some() => {
            Err(Status::invalid_argument("only a read of $all can have a filter"))
        }
        Given::Stream(it) => {
            Ok((Source::named(stream_name(it.stream.as_ref())?)?, Place::in_stream(it)?))
        }
        Given::All(it) => Ok((Source::all(filter)?, Place::in_all(it)?)),
    }
}

pub const fn message(content: Content) -> api::ReadResponse {
    api::ReadResponse { content: Some(content) }
}
