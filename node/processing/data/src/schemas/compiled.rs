//! The compiled forms of definitions: the checks of one version, and the upcasts of an event type.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use prost::Message as _;
use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::RecordedEvent;
use reckon_engine::engine::schemas::SchemaType;
use reckon_engine::event::{DEFAULT_CONTENT_TYPE, EventDraft, EventView, encode_record, is_json};
use reckon_engine::filter::{Input, Rule, Transform, check_constants};

use super::error::{DefinitionError, JSON_SCHEMA, Violation, check_limit, check_memory};
use super::json_schema::{self, JsonSchema};
use super::meter::Budget;
use super::revision;

pub(super) const UPCASTS: &str = "definition.upcasts";

/// The steps that convert events of one type to its current version.
#[derive(Debug)]
pub struct Upcasts {
    pub current: u32,
    /// Changes with `current` and the steps. Empty: no event is converted.
    pub revision: String,
    /// By the version that each step converts: the version of its result, and its transform.
    steps: BTreeMap<u32, (u32, Transform)>,
    /// The versions that have a step, also one that does not compile.
    sources: BTreeSet<u32>,
}

/// The JSON Schema and the rules of one version.
#[derive(Debug)]
pub(super) struct Checks {
    json_schema: Option<JsonSchema>,
    rules: Vec<(String, Rule)>,
}

/// Checks the sizes of a definition and returns it as it is stored. White space and the order of keys and steps do not
/// make definitions differ.
pub fn normalise_definition(
    version: u32,
    mut definition: v1::SchemaDefinition,
) -> Result<v1::SchemaDefinition, DefinitionError> {
    let v1::SchemaDefinition { json_schema: text, rules, upcasts, .. } = &mut definition;
    check_limit(JSON_SCHEMA, "schema_text_bytes_max", text.len(), limits::SCHEMA_TEXT_BYTES_MAX)?;
    check_limit("definition.rules", "schema_rules_max", rules.len(), limits::SCHEMA_RULES_MAX)?;
    check_limit(UPCASTS, "schema_upcasts_max", upcasts.len(), limits::SCHEMA_UPCASTS_MAX)?;
    if !text.is_empty() {
        let mut schema = json_schema::parse(text.trim_start_matches('\u{feff}'))?;
        schema.sort_all_objects();
        *text = schema.to_string();
    }
    upcasts.sort_by_key(|step| step.from_version);
    let mut previous = 0;
    for from in upcasts.iter().map(|step| step.from_version) {
        if from == previous || from >= version {
            let what =
                format!("each from_version must occur once, and be at least 1 and below {version}");
            return Err(DefinitionError::Invalid { field: UPCASTS, value: from.to_string(), what });
        }
        previous = from;
    }
    check_limit(
        "definition",
        "schema_bytes_max",
        definition.encoded_len(),
        limits::SCHEMA_BYTES_MAX,
    )?;
    Ok(definition)
}

/// Blocks. Refuses a constant that cannot be evaluated. Definitions that earlier releases have stored may have one.
pub fn check_new_definition(definition: &v1::SchemaDefinition) -> Result<(), DefinitionError> {
    for (index, rule) in definition.rules.iter().enumerate() {
        check_constants(&rule_field(index), rule)?;
    }
    for step in &definition.upcasts {
        check_constants(&step_field(step.from_version), &step.transform)?;
    }
    Ok(())
}

/// An event as expressions see it before it is stored: its position, version and time are 0.
pub fn unstored_event(stream_id: &str, event: &EventView<'_>) -> RecordedEvent {
    let record = encode_record(stream_id, &[EventDraft::from(event)]);
    RecordedEvent::from_record(
        record.expect("the stream and the event are those of a record"),
        0,
        0,
        0,
    )
}

impl Upcasts {
    /// Blocks. Returns the steps that compile within the limit of memory, and the first error.
    pub(super) fn compile(schema: &SchemaType) -> (Self, Option<DefinitionError>) {
        let mut failure = None;
        let mut texts = BTreeMap::new();
        for version in schema.versions.values() {
            match decode(&version.definition) {
                Ok(definition) => {
                    texts.extend(
                        definition
                            .upcasts
                            .into_iter()
                            .map(|step| (step.from_version, step.transform)),
                    );
                }
                Err(error) => failure = failure.or(Some(error)),
            }
        }
        let mut upcasts = Self {
            current: schema.current(),
            revision: String::new(),
            steps: BTreeMap::new(),
            sources: texts.keys().copied().collect(),
        };
        let mut steps = Vec::new();
        for (&from, text) in &texts {
            // A chain passes a version that is not registered only if that has a step, so it never ends there.
            let later = (Bound::Excluded(from), Bound::Unbounded);
            let registered =
                schema.versions.range(later).next().map_or(upcasts.current, |it| *it.0);
            let to = texts.range(later).next().map_or(registered, |it| registered.min(*it.0));
            failure = failure.or(upcasts.add_step(from, to, text).err());
            steps.push((from, to, text.as_str()));
        }
        upcasts.revision = revision::of_type(upcasts.current, &steps);
        (upcasts, failure)
    }

    /// The step that converts a version, and the version of its result.
    pub fn step(&self, from: u32) -> Option<(u32, &Transform)> {
        self.steps.get(&from).map(|(to, transform)| (*to, transform))
    }

    /// Whether a step lies between two versions, so that their events have different forms.
    pub fn has_step_between(&self, lower: u32, higher: u32) -> bool {
        self.sources.range(lower..).next().is_some_and(|from| *from < higher)
    }

    fn add_step(&mut self, from: u32, to: u32, text: &str) -> Result<(), DefinitionError> {
        let step =
            Transform::compile_upcast(text).map_err(|error| error.in_field(step_field(from)))?;
        check_memory(UPCASTS, self.memory_bytes() + step.memory_bytes())?;
        self.steps.insert(from, (to, step));
        Ok(())
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.steps.values().map(|(_, transform)| transform.memory_bytes()).sum()
    }
}

impl Checks {
    /// Blocks. Compiles an encoded definition.
    pub fn compile(definition: &[u8]) -> Result<Self, DefinitionError> {
        let v1::SchemaDefinition { json_schema: schema, rules, .. } = decode(definition)?;
        let json_schema = (!schema.is_empty()).then(|| JsonSchema::compile(&schema)).transpose()?;
        let mut checks = Self { json_schema, rules: Vec::new() };
        for (index, text) in rules.into_iter().enumerate() {
            let rule = Rule::compile(&text).map_err(|error| error.in_field(rule_field(index)))?;
            checks.rules.push((text, rule));
        }
        check_memory("definition", checks.memory_bytes())?;
        Ok(checks)
    }

    pub fn memory_bytes(&self) -> usize {
        let rules: usize =
            self.rules.iter().map(|(text, rule)| text.len() + rule.memory_bytes()).sum();
        rules + self.json_schema.as_ref().map_or(0, |schema| schema.memory_bytes)
    }

    /// Whether little work proves the event valid. Otherwise [`Self::validate`] decides.
    pub fn accepts(&self, event: &EventView<'_>, budget: &mut Budget) -> bool {
        self.rules.is_empty()
            && self.json_schema.as_ref().is_none_or(|schema| {
                event.data.len() <= limits::VALIDATION_INLINE_BYTES_MAX
                    && !budget.is_spent()
                    && has_json(event)
                    && schema.accepts(event.data, budget)
            })
    }

    /// Blocks. Returns the first violation.
    pub fn validate(&self, stream_id: &str, event: &EventView<'_>) -> Result<(), Violation> {
        if let Some(schema) = &self.json_schema {
            if !has_json(event) {
                let message = format!("the content type {:?} is not JSON", event.data_content_type);
                return Err(Violation::new("", &message));
            }
            schema.validate(event.data)?;
        }
        if self.rules.is_empty() {
            return Ok(());
        }
        let recorded = unstored_event(stream_id, event);
        let view = recorded.event();
        let input = Input::new(&recorded, &view);
        for (index, (text, rule)) in self.rules.iter().enumerate() {
            let message = match rule.check_input(&input) {
                Ok(true) => continue,
                Ok(false) => format!("rules[{index}] is false: {text}"),
                Err(error) => format!("rules[{index}] {error}: {text}"),
            };
            return Err(Violation::new("", &message));
        }
        Ok(())
    }
}

fn rule_field(index: usize) -> String {
    format!("definition.rules[{index}]")
}

fn step_field(from_version: u32) -> String {
    format!("{UPCASTS}[from_version={from_version}].transform")
}

fn has_json(event: &EventView<'_>) -> bool {
    // The comparison saves an allocation for most events.
    event.data_content_type == DEFAULT_CONTENT_TYPE || is_json(event.data_content_type)
}

/// Whether an encoded definition adds or replaces a step.
pub(super) fn has_steps(definition: &[u8]) -> bool {
    decode(definition).is_ok_and(|definition| !definition.upcasts.is_empty())
}

fn decode(definition: &[u8]) -> Result<v1::SchemaDefinition, DefinitionError> {
    v1::SchemaDefinition::decode(definition).map_err(|error| DefinitionError::Invalid {
        field: "definition",
        value: String::new(),
        what: error.to_string(),
    })
}
