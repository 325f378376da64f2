//! Selectors choose the events of a follower or a subscription. A selector is compiled once and applied to every event.
//!
//! A selector is a filter with two additions. It may select a single stream, which is then read through the index of
//! that stream. And it excludes the server's own streams, unless it names one of them exactly or includes them
//! explicitly.

mod error;
mod kind;
#[cfg(test)]
mod tests;

use memchr::memmem::Finder;
use reckon_api::selector::ALL_STREAM;
use reckon_api::v1;
use reckon_api::v1::event_pattern::Kind as PatternKind;
use reckon_api::v1::selector::Kind;

pub use error::SelectorError;
pub use kind::SelectorKind;

use crate::engine::{
    HasKey, NOTICES_STREAM, PageWork, QueryItem, RecordedEvent, SUBSCRIPTIONS_STREAM, Select,
    SelectError, all_of, tombstoned_stream,
};
use crate::event::{described_stream, is_system_stream};
use crate::filter::{Filter, FilterError, Limit, Term, check_constants, check_name};
use crate::limits;

const STREAM_ID: Limit =
    Limit { name: "stream_id_bytes_max", maximum: limits::STREAM_ID_BYTES_MAX };
const CONDITIONS: Limit =
    Limit { name: "payload_conditions_max", maximum: limits::PAYLOAD_CONDITIONS_MAX };

/// Chooses the events of a follower or of a subscription.
#[derive(Debug)]
pub struct Selector {
    kind: SelectorKind,
    stream: Option<String>,
    system: SystemEvents,
    filter: Filter,
}

/// The events of the server's own streams that a selector includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SystemEvents {
    None,
    All,
    /// The metadata of streams, tombstones, and the notice at this position.
    OfGroup {
        created_at: u64,
    },
}

/// The new records about which a task is notified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Interest {
    /// Every record; with `system`, also those of the server's own streams.
    Everything { system: bool },
    /// Records of this stream, which may be one of the server's own.
    Stream(String),
    /// Records of the streams whose names begin with this text, without the server's own.
    Prefix(String),
    /// Records with an event of any of these types.
    Types(Vec<String>),
    /// Records with an event that carries any of these tags.
    Tags(Vec<String>),
    /// The notice about the tombstone of this stream.
    Tombstone(String),
    /// Records that a watch may report: those that create a stream, and those of the server's own streams.
    Notices,
}

impl Selector {
    /// Compiles a selector. An event must meet the type, the selector, the partition and the filter. An empty type is
    /// derived from the selector; without type and selector, every event is selected. Parsing expressions takes long:
    /// do not call this on a thread that drives requests.
    pub fn compile(
        type_name: &str,
        selector: Option<&v1::Selector>,
        partition: Option<v1::Partition>,
        filter: Option<&v1::Filter>,
    ) -> Result<Self, SelectorError> {
        let declared = SelectorKind::declared(type_name).map_err(SelectorError::Selector)?;
        let Parts { kind, stream, mut terms } =
            parts(declared, selector).map_err(SelectorError::Selector)?;
        if let Some(partition) = partition {
            let partition = Term::partition("partition", partition);
            terms.push(partition.map_err(SelectorError::Selector)?);
        }
        if let Some(filter) = filter {
            terms.extend(Filter::terms(filter).map_err(SelectorError::Filter)?);
        }
        Ok(Self { kind, stream, system: SystemEvents::None, filter: Filter::of(terms) })
    }

    /// Refuses a new selector whose expression has a constant that cannot be evaluated. Takes as long as compiling.
    pub fn check_constants(selector: Option<&v1::Selector>) -> Result<(), SelectorError> {
        let Some(Kind::EventPayload(payload)) = selector.and_then(|it| it.kind.as_ref()) else {
            return Ok(());
        };
        check_constants("selector.event_payload.expression", &payload.expression)
            .map_err(SelectorError::Selector)
    }

    /// The events since the last call for which an expression could not be evaluated. `None`: there are none.
    pub fn take_failures(&self) -> Option<v1::FilterFailures> {
        self.filter.take_failures()
    }

    /// Like [`Self::take_failures`], but the count continues.
    pub fn failures(&self) -> Option<v1::FilterFailures> {
        self.filter.failures()
    }

    /// This selector with or without the events of the server's own streams.
    #[must_use]
    pub fn including_system(self, includes_system: bool) -> Self {
        Self {
            system: if includes_system { SystemEvents::All } else { SystemEvents::None },
            ..self
        }
    }

    /// This selector with the system events that a persistent subscription of KurrentDB on `$all` receives: the
    /// metadata of streams, tombstones, and the notice of its own creation.
    #[must_use]
    pub fn including_events_of_group(self, created_at: u64) -> Self {
        Self { system: SystemEvents::OfGroup { created_at }, ..self }
    }

    /// The type of the selector.
    pub const fn kind(&self) -> SelectorKind {
        self.kind
    }

    /// The canonical name of the type.
    pub const fn type_name(&self) -> &'static str {
        self.kind.as_str()
    }

    /// The stream, if the selector selects a single one.
    pub fn stream(&self) -> Option<&str> {
        self.stream.as_deref()
    }

    /// Whether events of the server's own streams are included.
    pub const fn includes_system(&self) -> bool {
        !matches!(self.system, SystemEvents::None)
    }

    /// Whether the check of an event takes time in proportion to the size of the event, or more. Such a selector must
    /// not run on a thread that drives requests.
    pub fn is_costly(&self) -> bool {
        self.filter.parses_json()
    }

    /// Whether the selector accepts every event of its streams.
    pub fn selects_every_event(&self) -> bool {
        self.filter.is_empty() && !matches!(self.system, SystemEvents::OfGroup { .. })
    }

    /// Whether the selector selects every event of a stream, or none. `None`: it depends on the event.
    pub fn selects_stream(&self, stream_id: &str) -> Option<bool> {
        match self.includes_stream(stream_id) {
            Some(true) => self.filter.selects_stream(stream_id),
            other => other,
        }
    }

    /// Like [`Self::selects_stream`], without the filter.
    fn includes_stream(&self, stream_id: &str) -> Option<bool> {
        match (&self.stream, self.system) {
            (Some(stream), _) => Some(stream == stream_id),
            _ if !is_system_stream(stream_id) => Some(true),
            (None, SystemEvents::None | SystemEvents::All) => Some(self.includes_system()),
            _ if [NOTICES_STREAM, SUBSCRIPTIONS_STREAM].contains(&stream_id) => None,
            _ => Some(described_stream(stream_id).is_some()),
        }
    }

    /// The interest that covers all new records with selected events.
    pub fn interest(&self) -> Interest {
        if let Some(stream) = &self.stream {
            return Interest::Stream(stream.clone());
        }
        let by_name = match self.stream_prefix() {
            prefix if !prefix.is_empty() && !self.includes_system() => {
                Interest::Prefix(prefix.to_owned())
            }
            _ => Interest::Everything { system: self.includes_system() },
        };
        // The indexes include the server's own records, but notifications about them go only to interests in
        // everything.
        let Some(items) = self.filter.candidates().filter(|_| !self.includes_system()) else {
            return by_name;
        };
        // An event has all tags of an item, so an interest in one tag is enough. The longest tag is likely to be the
        // rarest.
        let tags = items.iter().map(|item| item.tags.iter().max_by_key(|tag| tag.len()).cloned());
        if let Some(tags) = tags.collect::<Option<Vec<_>>>() {
            return Interest::Tags(tags);
        }
        if items.iter().all(|item| !item.types.is_empty()) {
            return Interest::Types(items.iter().flat_map(|item| item.types.clone()).collect());
        }
        by_name
    }
}

impl Select for Selector {
    fn candidates(&self) -> Option<&[QueryItem]> {
        self.filter.candidates()
    }

    fn stream_prefix(&self) -> &str {
        self.filter.stream_prefix()
    }

    fn rules_out_stream(&self, stream_id: &str) -> bool {
        self.selects_stream(stream_id) == Some(false)
    }

    fn common_name(&self) -> Option<&Finder<'static>> {
        self.filter.common_name()
    }

    fn rules_out(&self, event: &[u8]) -> bool {
        self.filter.rules_out(event)
    }

    fn selects_by_keys(&self, stream_id: Option<&str>, has_key: &HasKey<'_>) -> Option<bool> {
        let is_included = self.stream().map_or(Some(true), |own| Some(own == stream_id?));
        all_of([is_included, self.filter.selects_by_keys(stream_id, has_key)])
    }

    fn evaluate(&self, event: &RecordedEvent, work: &mut PageWork) -> Result<bool, SelectError> {
        let is_stream_included = match &self.stream {
            Some(stream) => event.stream_id() == stream,
            None if !event.is_system() => true,
            None => self.includes_stream(event.stream_id()).unwrap_or_else(|| {
                self.system == SystemEvents::OfGroup { created_at: event.position }
                    || tombstoned_stream(&event.event()).is_some_and(|it| !is_system_stream(&it))
            }),
        };
        Ok(is_stream_included && self.filter.evaluate(event, work)?)
    }
}

/// The compiled parts of a selector.
struct Parts {
    kind: SelectorKind,
    stream: Option<String>,
    terms: Vec<Term>,
}

impl Parts {
    const fn of(kind: SelectorKind, terms: Vec<Term>) -> Self {
        Self { kind, stream: None, terms }
    }
}

fn parts(
    declared: Option<SelectorKind>,
    selector: Option<&v1::Selector>,
) -> Result<Parts, FilterError> {
    let kind = match selector.map(|selector| selector.kind.as_ref()) {
        // An empty selector may be of a kind that this build does not support.
        Some(None) if declared != Some(SelectorKind::All) => {
            return Err(FilterError::empty("selector", "set the field that chooses the events"));
        }
        Some(Some(kind)) => kind,
        None | Some(None) => match declared {
            None | Some(SelectorKind::All) => return Ok(Parts::of(SelectorKind::All, Vec::new())),
            Some(declared) => {
                let what = format!("the type {declared} requires a selector of that type");
                return Err(FilterError::empty("selector", &what));
            }
        },
    };
    let parts = compile(kind)?;
    match declared {
        // The selector for the stream `$all` may have either type.
        Some(declared) if declared != parts.kind && declared != SelectorKind::of(kind) => {
            let sentence = format!("contradicts the selector, which is of the type {}", parts.kind);
            Err(FilterError::invalid_field("type", declared.as_str(), sentence))
        }
        _ => Ok(parts),
    }
}

fn compile(kind: &Kind) -> Result<Parts, FilterError> {
    let of = SelectorKind::of(kind);
    Ok(match kind {
        Kind::All(true) => Parts::of(of, Vec::new()),
        Kind::All(false) => {
            let sentence = "is false, must be true or absent";
            return Err(FilterError::invalid_field("selector.all", "false", sentence));
        }
        Kind::Stream(stream) if stream == ALL_STREAM => Parts::of(SelectorKind::All, Vec::new()),
        Kind::Stream(stream) => {
            check_name("selector.stream", stream, STREAM_ID)?;
            Parts { kind: of, stream: Some(stream.clone()), terms: Vec::new() }
        }
        Kind::EventType(event_type) => {
            Parts::of(of, vec![Term::event_type("selector.event_type", event_type)?])
        }
        Kind::EventPattern(pattern) => {
            let field = "selector.event_pattern";
            match &pattern.kind {
                None => {
                    let what = "set a stream pattern or an object of fields";
                    return Err(FilterError::empty(field, what));
                }
                Some(PatternKind::Stream(pattern)) => {
                    let field = format!("{field}.stream");
                    Parts::of(of, vec![Term::stream_pattern(&field, pattern)?])
                }
                Some(PatternKind::Fields(object)) => {
                    let (terms, stream) = Term::fields(&format!("{field}.fields"), object)?;
                    // The server's own streams can only be chosen with the selector `stream`.
                    let stream = stream.filter(|stream| !is_system_stream(stream));
                    Parts { kind: of, stream, terms }
                }
            }
        }
        Kind::EventPayload(payload) => Parts::of(of, payload_terms(payload)?),
        Kind::Tags(tags) => Parts::of(of, vec![Term::tags("selector.tags", tags)?]),
    })
}

fn payload_terms(payload: &v1::EventPayload) -> Result<Vec<Term>, FilterError> {
    let field = "selector.event_payload";
    let v1::EventPayload { conditions, expression } = payload;
    if conditions.is_empty() && expression.is_empty() {
        return Err(FilterError::empty(field, "set conditions, an expression, or both"));
    }
    let at = format!("{field}.conditions");
    CONDITIONS.check(&at, conditions.len(), "conditions; use an expression")?;
    let conditions = conditions.iter().enumerate();
    let terms =
        conditions.map(|(index, condition)| Term::payload(&format!("{at}[{index}]"), condition));
    let expression = (!expression.is_empty())
        .then(|| Term::expression(&format!("{field}.expression"), expression));
    terms.chain(expression).collect()
}
