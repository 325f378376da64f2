//! Compiles the definition of a link. This can take long: do not call it on a thread that drives requests.

use std::sync::Arc;

use prost::Message as _;
use reckon_api::v1;
use reckon_api::v1::link_definition::Source;
use reckon_engine::engine::links::LinkState;
use reckon_engine::filter::selector::{Selector, SelectorError};
use reckon_engine::filter::{FilterError, Rule, Transform, check_constants};

/// A compiled definition.
#[derive(Debug)]
pub struct Definition {
    pub source: Arc<Selector>,
    pub filter: Option<Rule>,
    pub transform: Option<Transform>,
    pub skip_failed: bool,
    pub accept_uncovered: bool,
}

/// Why a definition cannot be compiled.
#[derive(Debug, thiserror::Error)]
pub enum DefinitionError {
    #[error("the definition cannot be decoded: {0}")]
    Decode(#[from] prost::DecodeError),
    #[error("the definition has no source that this version supports")]
    NoSource,
    #[error(transparent)]
    Field(#[from] FilterError),
}

impl Definition {
    pub fn compile(definition: &v1::LinkDefinition) -> Result<Self, DefinitionError> {
        let v1::LinkDefinition { filter, transform, skip_failed, accept_uncovered, .. } =
            definition;
        let source = compile_source(definition)?;
        let filter = (!filter.is_empty()).then(|| Rule::compile(filter)).transpose();
        let filter = filter.map_err(|error| error.in_field("definition.filter".to_owned()))?;
        let transform = (!transform.is_empty()).then(|| Transform::compile(transform)).transpose();
        let transform =
            transform.map_err(|error| error.in_field("definition.transform".to_owned()))?;
        Ok(Self {
            source,
            filter,
            transform,
            skip_failed: *skip_failed,
            accept_uncovered: *accept_uncovered,
        })
    }
}

/// Refuses a constant that fails for every event. Links that earlier releases have stored may have one.
pub fn check_new(
    definition: &v1::LinkDefinition,
    compiled: &Definition,
) -> Result<(), FilterError> {
    check_constants("definition.filter", &definition.filter)?;
    check_constants("definition.transform", &definition.transform)?;
    let parts = compiled.transform.as_ref().map_or(Ok(()), Transform::check_constant_parts);
    parts.map_err(|error| error.in_field("definition.transform".to_owned()))
}

/// Decodes the stored definition of a link.
pub fn decode(state: &LinkState) -> Result<v1::LinkDefinition, DefinitionError> {
    Ok(v1::LinkDefinition::decode(state.definition.clone())?)
}

/// Compiles only the source of a link.
pub fn source_of(state: &LinkState) -> Result<Arc<Selector>, DefinitionError> {
    compile_source(&decode(state)?)
}

/// The selector with the same events as the source of a link.
pub fn source_selector(source: &Source) -> v1::Selector {
    use v1::selector::Kind;
    let kind = match source.clone() {
        Source::StreamId(stream_id) => Kind::Stream(stream_id),
        Source::Pattern(pattern) => Kind::EventPattern(v1::EventPattern {
            kind: Some(v1::event_pattern::Kind::Stream(pattern)),
        }),
        Source::All(all) => Kind::All(all),
    };
    v1::Selector { kind: Some(kind) }
}

/// The path of a source in the request that creates a link.
pub const fn source_field(source: &Source) -> &'static str {
    match source {
        Source::StreamId(_) => "definition.stream_id",
        Source::Pattern(_) => "definition.pattern",
        Source::All(_) => "definition.all",
    }
}

/// Compiles only the source of a definition.
pub fn compile_source(definition: &v1::LinkDefinition) -> Result<Arc<Selector>, DefinitionError> {
    let source = definition.source.as_ref().ok_or(DefinitionError::NoSource)?;
    match Selector::compile("", Some(&source_selector(source)), None, None) {
        Ok(selector) => Ok(Arc::new(selector)),
        Err(SelectorError::Selector(error) | SelectorError::Filter(error)) => {
            Err(FilterError { field: source_field(source).to_owned(), ..error }.into())
        }
    }
}
