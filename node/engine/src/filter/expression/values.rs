//! The variable `event` of expressions.

use std::borrow::Cow;
use std::fmt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use cel::common::types::{CelInt, CelList, CelNull, CelString};
use cel::common::value::{CowVal, Val};
use cel::context::VariableResolver;

use super::environment::RegexValue;
use super::json::{self, Kept};
use super::meter::Meter;
use super::types::StaticType;
use crate::engine::RecordedEvent;
use crate::event::{EventView, is_json};
use crate::filter::failures::Failure;
use crate::limits;

/// The only variable.
pub(super) const EVENT: &str = "event";
/// The variable from which the inserted calls charge steps.
pub(super) const METER: &str = "@meter";
/// The variables with the regular expressions of an expression, followed by a number.
pub(super) const REGEX: &str = "@regex";

/// The fields of `event` and their types. An optional id has the type `dyn`, because it may be null.
pub(super) const FIELDS: [(&str, StaticType); 16] = [
    ("event_id", StaticType::String),
    ("stream_id", StaticType::String),
    ("version", StaticType::Int),
    ("position", StaticType::Int),
    ("event_type", StaticType::String),
    ("data", StaticType::Dyn),
    ("data_content_type", StaticType::String),
    ("metadata", StaticType::Dyn),
    ("metadata_content_type", StaticType::String),
    ("tags", StaticType::List),
    ("causation_id", StaticType::Dyn),
    ("correlation_id", StaticType::Dyn),
    ("actor_id", StaticType::Dyn),
    ("schema_version", StaticType::Int),
    ("occurred_at_us", StaticType::Dyn),
    ("epoch_us", StaticType::Int),
];

/// Whether the field contains an id that may be a UUID. Events have such ids in the canonical spelling.
pub fn is_id_field(name: &str) -> bool {
    matches!(name, "event_id" | "causation_id" | "correlation_id")
}

/// The values of one event, for all expressions that are evaluated on it. Expensive values are created on first use.
pub struct EventValues<'a> {
    event: &'a RecordedEvent,
    view: &'a EventView<'a>,
    /// The parts of the data that are decoded.
    kept: Kept<'a>,
    data: OnceLock<Box<dyn Val + 'a>>,
    metadata: OnceLock<Box<dyn Val + 'a>>,
    tags: OnceLock<Box<dyn Val + 'a>>,
    /// Atomic, because the library of CEL requires `Sync`.
    steps: AtomicU64,
    /// Why the first condition could not be evaluated.
    pub(in crate::filter) failure: OnceLock<Failure>,
}

impl<'a> EventValues<'a> {
    /// `view` must be that of the event.
    pub const fn new(event: &'a RecordedEvent, view: &'a EventView<'a>) -> Self {
        Self {
            event,
            view,
            kept: Kept::Values,
            data: OnceLock::new(),
            metadata: OnceLock::new(),
            tags: OnceLock::new(),
            steps: AtomicU64::new(0),
            failure: OnceLock::new(),
        }
    }

    /// Like [`Self::new`], for expressions whose results are written as JSON.
    pub(super) fn keeping_numbers(event: &'a RecordedEvent, view: &'a EventView<'a>) -> Self {
        Self { kept: Kept::ValuesAndNumberTexts, ..Self::new(event, view) }
    }

    /// Like [`Self::new`], for conditions that read only these fields of the data. `None`: they may read all.
    pub fn with_data_fields(
        event: &'a RecordedEvent,
        view: &'a EventView<'a>,
        fields: Option<&'a [String]>,
    ) -> Self {
        Self { kept: fields.map_or(Kept::Values, Kept::Fields), ..Self::new(event, view) }
    }

    pub(super) const fn view(&self) -> &'a EventView<'a> {
        self.view
    }

    /// The number of steps that an evaluation on this event may take.
    pub(super) fn steps_max(&self) -> u64 {
        limits::EXPRESSION_STEPS_MAX
            + limits::EXPRESSION_STEPS_PER_EVENT_BYTE * self.event.bytes() as u64
    }

    /// The steps of parsing, and of the evaluations of conditions and keys so far.
    pub fn steps(&self) -> u64 {
        self.steps.load(Ordering::Relaxed)
    }

    pub(super) fn add_steps(&self, steps: u64) {
        self.steps.fetch_add(steps, Ordering::Relaxed);
    }

    /// The decoded data; null if it is not JSON.
    pub fn data(&self) -> &dyn Val {
        let view = self.view;
        self.data.get_or_init(|| self.decode(view.data, view.data_content_type, self.kept)).as_ref()
    }

    /// The decoded metadata; null if it is not JSON.
    pub fn metadata(&self) -> &dyn Val {
        let view = self.view;
        let kept = if let Kept::Fields(_) = self.kept { Kept::Values } else { self.kept };
        self.metadata
            .get_or_init(|| self.decode(view.metadata, view.metadata_content_type, kept))
            .as_ref()
    }

    /// The type of an event's field; `None` if there is no field with this name.
    pub fn field_type(name: &str) -> Option<StaticType> {
        FIELDS.iter().find(|(field, _)| *field == name).map(|&(_, of_type)| of_type)
    }

    /// A field by its name in expressions, without `event.`.
    pub fn field(&self, name: &str) -> Option<CowVal<'_, '_>> {
        let view = self.view;
        Some(match name {
            "event_id" => CowVal::owned(CelString::from(view.event_id.to_string())),
            "stream_id" => text(self.event.stream_id()),
            "version" => number(self.event.version),
            "position" => number(self.event.position),
            "event_type" => text(view.event_type),
            "data" => CowVal::Borrowed(self.data()),
            "data_content_type" => text(view.data_content_type),
            "metadata" => CowVal::Borrowed(self.metadata()),
            "metadata_content_type" => text(view.metadata_content_type),
            "tags" => CowVal::Borrowed(self.tags.get_or_init(|| tags(view)).as_ref()),
            "causation_id" => optional_id(view.causation_id),
            "correlation_id" => optional_id(view.correlation_id),
            "actor_id" => optional_text(view.actor_id),
            "schema_version" => number(u64::from(view.schema_version)),
            "occurred_at_us" => match view.occurred_at_us {
                Some(time_us) => CowVal::owned(CelInt::from(time_us)),
                None => CowVal::owned(CelNull),
            },
            "epoch_us" => number(self.event.epoch_us),
            _ => return None,
        })
    }

    fn decode(&self, bytes: &'a [u8], content_type: &str, kept: Kept<'_>) -> Box<dyn Val + 'a> {
        if !is_json(content_type) {
            return Box::new(CelNull);
        }
        self.add_steps((bytes.len() / limits::PARSED_BYTES_PER_STEP) as u64);
        json::parse(bytes, kept).unwrap_or_else(|| Box::new(CelNull))
    }
}

impl fmt::Debug for EventValues<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EventValues").field("event", self.event).finish_non_exhaustive()
    }
}

fn tags<'a>(view: &EventView<'a>) -> Box<dyn Val + 'a> {
    let tags: Vec<Box<dyn Val + 'a>> =
        view.tags.iter().map(|tag| Box::new(CelString::from(tag)) as Box<dyn Val + 'a>).collect();
    Box::new(CelList::from(tags))
}

fn text(text: &str) -> CowVal<'_, '_> {
    CowVal::owned(CelString::from(text))
}

fn optional_text(value: Option<&str>) -> CowVal<'_, '_> {
    match value {
        Some(value) => text(value),
        None => CowVal::owned(CelNull),
    }
}

/// The id of a cause or a correlation. Old events may have a UUID in another spelling than the canonical one.
fn optional_id(id: Option<&str>) -> CowVal<'_, '_> {
    match id.map(reckon_api::canonical_id) {
        Some(Cow::Borrowed(id)) => text(id),
        Some(Cow::Owned(id)) => CowVal::owned(CelString::from(id)),
        None => CowVal::owned(CelNull),
    }
}

/// Versions, positions and times are far below the maximum of `int`, and literals are `int`.
fn number<'a>(number: u64) -> CowVal<'a, 'a> {
    CowVal::owned(CelInt::from(i64::try_from(number).unwrap_or(i64::MAX)))
}

/// All variables of one evaluation.
pub(super) struct Bindings<'a, 'e> {
    pub values: &'a EventValues<'e>,
    pub meter: Meter,
    pub regexes: &'a [RegexValue],
}

impl VariableResolver for Bindings<'_, '_> {
    /// CEL asks for the whole qualified name first, and then for shorter parts of it: `event.data.total`,
    /// `event.data`.
    fn resolve<'b>(&'b self, name: &str) -> Option<CowVal<'b, 'b>> {
        if let Some(field) = name.strip_prefix("event.") {
            return self.values.field(field);
        }
        if name == METER {
            return Some(CowVal::Borrowed(&self.meter));
        }
        let number: usize = name.strip_prefix(REGEX)?.parse().ok()?;
        self.regexes.get(number).map(|regex| CowVal::Borrowed(regex as &dyn Val))
    }
}
