//! One term of a filter, compiled.

use reckon_api::v1;
use reckon_api::v1::filter_term::Kind;
use regex::Regex;

use super::error::FilterError;
use super::expression::{EventValues, Expression, ExpressionError, OverBudget};
use super::fields::Fields;
use super::partition::{InvalidPartition, Partition};
use super::pattern::Pattern;
use super::payload::{Payload, Selectivity};
use super::query;
use super::stream_names::{check_affix, compile_pattern, compile_regex};
use crate::engine::{HasKey, Posting, QueryItem, all_of, any_of};
use crate::event::EventView;

/// A condition on events, which may be negated.
#[derive(Debug)]
pub(crate) struct Term {
    pub(super) negate: bool,
    pub(super) condition: Condition,
}

/// The condition of a term. Sorted by cost.
#[derive(Debug)]
pub(super) enum Condition {
    Partition(Partition),
    StreamPrefix(String),
    StreamSuffix(String),
    StreamPattern(Pattern),
    /// Sorted and distinct.
    Types(Vec<String>),
    /// Sorted and distinct.
    AnyTag(Vec<String>),
    /// Sorted and distinct.
    AllTags(Vec<String>),
    Query(Vec<QueryItem>),
    StreamRegex(Regex),
    Fields(Fields),
    Payload(Payload),
    Expression(Box<Expression>),
}

impl Term {
    /// Compiles a term. `field` is its path in the request.
    pub fn compile(field: &str, term: &v1::FilterTerm) -> Result<Self, FilterError> {
        let Some(kind) = &term.kind else {
            return Err(FilterError::empty(field, "a term must have a condition"));
        };
        Ok(Self { negate: term.negate, condition: Condition::compile(field, kind)? })
    }

    /// Selects events of one type. `field` is the term's path in the request, here and in the functions below.
    pub fn event_type(field: &str, event_type: &str) -> Result<Self, FilterError> {
        Ok(Self::of(Condition::Types(vec![query::event_type(field, event_type)?])))
    }

    pub fn tags(field: &str, named: &v1::Tags) -> Result<Self, FilterError> {
        Condition::compile_tags(field, named).map(Self::of)
    }

    pub fn stream_pattern(field: &str, pattern: &str) -> Result<Self, FilterError> {
        if pattern.is_empty() {
            return Err(FilterError::empty(field, "`*` matches every stream"));
        }
        Ok(Self::of(Condition::StreamPattern(compile_pattern(field, pattern)?)))
    }

    pub fn expression(field: &str, expression: &str) -> Result<Self, FilterError> {
        Condition::of_expression(field, Expression::compile(expression)).map(Self::of)
    }

    pub fn partition(field: &str, partition: v1::Partition) -> Result<Self, FilterError> {
        compile_partition(field, partition).map(Condition::Partition).map(Self::of)
    }

    pub fn payload(field: &str, condition: &v1::PayloadCondition) -> Result<Self, FilterError> {
        Payload::compile(field, condition).map(Condition::Payload).map(Self::of)
    }

    /// Compiles an object that must be a subset of the event. Returns a term for the object and further terms that
    /// the indexes can answer. Also returns the stream id if the object contains one.
    pub fn fields(field: &str, object: &str) -> Result<(Vec<Self>, Option<String>), FilterError> {
        let fields = Fields::compile(field, object)?;
        let indexed = fields.indexed();
        let mut terms = vec![Self::of(Condition::Fields(fields))];
        if let Some(event_type) = indexed.event_type {
            terms.push(Self::of(Condition::Types(vec![event_type])));
        }
        if !indexed.tags.is_empty() {
            terms.push(Self::of(Condition::AllTags(indexed.tags)));
        }
        Ok((terms, indexed.stream_id))
    }

    const fn of(condition: Condition) -> Self {
        Self { negate: false, condition }
    }

    /// Whether the term holds. `view` and `values` must be of the same event.
    pub fn holds(
        &self,
        stream_id: &str,
        view: &EventView<'_>,
        values: &EventValues<'_>,
    ) -> Result<bool, OverBudget> {
        Ok(self.condition.holds(stream_id, view, values)? != self.negate)
    }

    /// See [`crate::engine::Select::selects_by_keys`].
    pub fn holds_by_keys(&self, stream_id: Option<&str>, has_key: &HasKey<'_>) -> Option<bool> {
        let has_tag = |tag: &String| has_key(Posting::Tag(tag));
        let has_type = |types: &[String]| {
            any_of(
                types.iter().map(|it| has_key(Posting::Type(it))).chain([Some(types.is_empty())]),
            )
        };
        let holds = match &self.condition {
            Condition::Types(types) => has_type(types),
            Condition::AnyTag(tags) => any_of(tags.iter().map(has_tag)),
            Condition::AllTags(tags) => all_of(tags.iter().map(has_tag)),
            Condition::Query(items) => any_of(items.iter().map(|it| it.matches_by_keys(has_key))),
            other => other.holds_for_stream(stream_id?),
        };
        Some(holds? != self.negate)
    }
}

impl Condition {
    fn compile(term: &str, kind: &Kind) -> Result<Self, FilterError> {
        Ok(match kind {
            Kind::Types(named) => {
                let field = format!("{term}.types");
                if named.types.is_empty() {
                    return Err(FilterError::empty(field, "name at least one event type"));
                }
                Self::Types(query::types(&format!("{field}.types"), &named.types)?)
            }
            Kind::Tags(named) => Self::compile_tags(&format!("{term}.tags"), named)?,
            Kind::Query(query) => {
                Self::Query(query::query_items(format_args!("{term}.query"), query)?)
            }
            Kind::StreamPattern(pattern) => {
                let field = &not_empty(format!("{term}.stream_pattern"), pattern)?;
                Self::StreamPattern(compile_pattern(field, pattern)?)
            }
            Kind::StreamPrefix(prefix) => {
                check_affix(&not_empty(format!("{term}.stream_prefix"), prefix)?, prefix)?;
                Self::StreamPrefix(prefix.clone())
            }
            Kind::StreamSuffix(suffix) => {
                check_affix(&not_empty(format!("{term}.stream_suffix"), suffix)?, suffix)?;
                Self::StreamSuffix(suffix.clone())
            }
            Kind::StreamRegex(regex) => {
                let field = &not_empty(format!("{term}.stream_regex"), regex)?;
                Self::StreamRegex(compile_regex(field, regex)?)
            }
            Kind::Expression(expression) => {
                let field = not_empty(format!("{term}.expression"), expression)?;
                Self::of_expression(&field, Expression::compile_new(expression))?
            }
            Kind::Partition(partition) => {
                Self::Partition(compile_partition(&format!("{term}.partition"), *partition)?)
            }
        })
    }

    fn compile_tags(field: &str, named: &v1::Tags) -> Result<Self, FilterError> {
        if named.tags.is_empty() {
            return Err(FilterError::empty(field, "name at least one tag"));
        }
        let tags = query::tags(&format!("{field}.tags"), &named.tags)?;
        Ok(if named.all { Self::AllTags(tags) } else { Self::AnyTag(tags) })
    }

    fn of_expression(
        field: &str,
        compiled: Result<Expression, ExpressionError>,
    ) -> Result<Self, FilterError> {
        let compiled = compiled.map_err(|error| error.in_field(field.to_owned()))?;
        Ok(Self::Expression(Box::new(compiled)))
    }

    fn holds(
        &self,
        stream_id: &str,
        view: &EventView<'_>,
        values: &EventValues<'_>,
    ) -> Result<bool, OverBudget> {
        Ok(match self {
            Self::Partition(_)
            | Self::StreamPrefix(_)
            | Self::StreamSuffix(_)
            | Self::StreamPattern(_)
            | Self::StreamRegex(_) => self.holds_for_stream(stream_id) == Some(true),
            Self::Types(types) => query::is_of(view, types),
            Self::AnyTag(tags) => query::carries_any(view, tags),
            Self::AllTags(tags) => query::carries_all(view, tags),
            Self::Query(items) => items.iter().any(|item| query::fulfils(view, item)),
            Self::Fields(fields) => fields.holds(values),
            Self::Payload(payload) => payload.holds(values),
            Self::Expression(expression) => expression.holds(values)?,
        })
    }

    /// Whether the condition holds for every event of a stream, or for none. `None`: it depends on the event.
    pub fn holds_for_stream(&self, stream_id: &str) -> Option<bool> {
        match self {
            Self::Partition(partition) => Some(partition.holds(stream_id)),
            Self::StreamPrefix(prefix) => Some(stream_id.starts_with(prefix)),
            Self::StreamSuffix(suffix) => Some(stream_id.ends_with(suffix)),
            Self::StreamPattern(pattern) => Some(pattern.matches(stream_id)),
            Self::StreamRegex(regex) => Some(regex.is_match(stream_id)),
            _ => None,
        }
    }

    /// A JSON string that every event contains for which the condition holds, unless the event escapes characters of
    /// it.
    pub fn json_string(&self) -> Option<(Selectivity, String)> {
        match self {
            Self::Fields(fields) => fields.json_string(),
            Self::Payload(payload) => payload.json_string(),
            _ => None,
        }
    }

    /// Whether the condition parses JSON, which takes time in proportion to the size of the event.
    pub fn parses_json(&self) -> bool {
        match self {
            Self::Payload(_) | Self::Expression(_) => true,
            Self::Fields(fields) => !fields.is_cheap(),
            _ => false,
        }
    }

    /// The fields of the data that the condition reads. `None`: it may read all.
    pub fn data_fields(&self) -> Option<Vec<String>> {
        match self {
            Self::Payload(payload) => Some(vec![payload.data_field().to_owned()]),
            Self::Expression(expression) => expression.data_fields(),
            _ => (!self.parses_json()).then(Vec::new),
        }
    }

    /// Cheap terms are evaluated first, because most events fail early.
    pub fn cost_rank(&self) -> u8 {
        match self {
            Self::Partition(_) | Self::StreamPrefix(_) | Self::StreamSuffix(_) => 0,
            Self::Types(_) | Self::AnyTag(_) | Self::AllTags(_) | Self::StreamPattern(_) => 1,
            Self::Query(_) => 2,
            Self::Fields(fields) if fields.is_cheap() => 2,
            Self::StreamRegex(_) => 3,
            Self::Fields(_) | Self::Payload(_) => 4,
            Self::Expression(_) => 5,
        }
    }
}

fn compile_partition(field: &str, partition: v1::Partition) -> Result<Partition, FilterError> {
    let v1::Partition { index, count } = partition;
    Partition::new(index, count).map_err(|error| {
        let (name, value) = match error {
            InvalidPartition::ZeroCount => ("count", count),
            InvalidPartition::IndexTooLarge { .. } => ("index", index),
        };
        FilterError::invalid_field(format!("{field}.{name}"), &value.to_string(), error.to_string())
    })
}

/// Refuses an empty text, which would select every event or none.
fn not_empty(field: String, text: &str) -> Result<String, FilterError> {
    if text.is_empty() {
        return Err(FilterError::empty(field, "remove the term if it is not needed"));
    }
    Ok(field)
}
