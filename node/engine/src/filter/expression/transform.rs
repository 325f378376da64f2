//! Transforms of links and upcasts: expressions that return new parts of an event.

use cel::common::ast::{EntryExpr, Expr, IdedExpr, LiteralValue, operators};
use cel::common::types::{CelList, CelMap, CelMapKey, CelNull, CelString};
use cel::common::value::Val;

use super::constants::Constants;
use super::copying::copies_data_elsewhere;
use super::environment::CHARGE;
use super::extended::rearranges;
use super::output::to_json;
use super::parse::is_ident;
use super::program::{Input, Program};
use super::values::EVENT;
use super::{ExpressionError, StaticType, TransformError};
use crate::engine::RecordedEvent;
use crate::event::{SYSTEM_PREFIX, plain_json};
use crate::limits;

/// A compiled expression that returns a map with new parts of an event.
#[derive(Debug)]
pub struct Transform {
    program: Program,
    shape: Shape,
    copies_data_elsewhere: bool,
}

/// The parts that a transform has returned. `None`: the part stays as it is. Each part is within its limits; the caller
/// must check the size of the whole event.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Transformed {
    /// JSON in UTF-8, with sorted keys.
    pub data: Option<Vec<u8>>,
    /// JSON in UTF-8, with sorted keys.
    pub metadata: Option<Vec<u8>>,
    pub event_type: Option<String>,
    /// Sorted and distinct.
    pub tags: Option<Vec<String>>,
}

impl Transform {
    /// Compiles the transform of a link, which returns any of `data`, `metadata`, `event_type` and `tags`. Blocks while
    /// another thread parses it.
    pub fn compile(text: &str) -> Result<Self, ExpressionError> {
        Self::with_shape(text, Shape::Link)
    }

    /// Compiles the step of an upcast, which returns `data` and optionally `metadata`.
    pub fn compile_upcast(text: &str) -> Result<Self, ExpressionError> {
        Self::with_shape(text, Shape::Upcast)
    }

    /// Computes the new parts of an event. The same event always gives the same bytes.
    pub fn apply(&self, event: &RecordedEvent) -> Result<Transformed, TransformError> {
        self.apply_input(&Input::new(event, &event.event()))
    }

    /// Like [`Self::apply`], for an event that several expressions share.
    pub fn apply_input(&self, input: &Input<'_>) -> Result<Transformed, TransformError> {
        let mut parts = self.program.evaluate(input, |value| self.shape.convert(value))?;
        // Expressions see content that is not JSON as null. A value that is derived from this null must not replace it.
        let (values, used) = (&input.values, &self.program.compiled.variables);
        if parts.data.is_some() && used.contains("data") {
            require_json("data", values.view().data, values.data())?;
        }
        if parts.metadata.is_some() && used.contains("metadata") {
            require_json("metadata", values.view().metadata, values.metadata())?;
        }
        // Empty content is null too, and stays empty.
        parts.data.take_if(|data| values.view().data.is_empty() && data == b"null");
        parts.metadata.take_if(|metadata| values.view().metadata.is_empty() && metadata == b"null");
        Ok(parts)
    }

    /// Whether the result may depend on a field of the event, such as `metadata`.
    pub fn reads(&self, field: &str) -> bool {
        self.program.compiled.variables.contains(field)
    }

    /// Whether a result may have values of the data in a part that is never encrypted.
    pub const fn exposes_data(&self, parts: &Transformed) -> bool {
        self.copies_data_elsewhere
            && (parts.metadata.is_some() || parts.event_type.is_some() || parts.tags.is_some())
    }

    /// Refuses a constant type or constant tags that are invalid. Links that earlier releases have stored may have them.
    pub fn check_constant_parts(&self) -> Result<(), ExpressionError> {
        self.shape.check_literals(&self.program.compiled.root, Some(&Constants::new()))
    }

    /// The estimated size of the compiled transform.
    pub fn memory_bytes(&self) -> usize {
        self.program.memory_bytes()
    }

    fn with_shape(text: &str, shape: Shape) -> Result<Self, ExpressionError> {
        let program = Program::compile(text, StaticType::Map)?;
        shape.check_literals(&program.compiled.root, None)?;
        let copies_data_elsewhere = copies_data_elsewhere(&program.compiled.root);
        Ok(Self { program, shape, copies_data_elsewhere })
    }
}

/// The keys that a result can have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shape {
    Link,
    Upcast,
}

impl Shape {
    fn allows(self, key: &str) -> bool {
        matches!((self, key), (_, "data" | "metadata") | (Self::Link, "event_type" | "tags"))
    }

    const fn expected(self) -> &'static str {
        match self {
            Self::Link => "a map with any of the keys data, metadata, event_type and tags",
            Self::Upcast => "a map with the key data, and optionally metadata",
        }
    }

    /// Refuses results whose keys are known without an event, and are wrong. With `constants`, also such values.
    fn check_literals(
        self,
        result: &IdedExpr,
        constants: Option<&Constants>,
    ) -> Result<(), ExpressionError> {
        let refuse = |what: &str| {
            let reason = format!("returns {what}; it must return {}", self.expected());
            Err(ExpressionError::invalid(0, reason))
        };
        match &result.expr {
            Expr::Call(call) if call.func_name == operators::CONDITIONAL => call
                .args
                .iter()
                .skip(1)
                .try_for_each(|branch| self.check_literals(branch, constants)),
            Expr::Map(map) => {
                let mut may_have_data = false;
                for entry in &map.entries {
                    let EntryExpr::MapEntry(entry) = &entry.expr else { continue };
                    match &entry.key.expr {
                        Expr::Literal(LiteralValue::String(key)) if self.allows(key.inner()) => {
                            may_have_data |= key.inner() == "data";
                            let convert = |value: &dyn Val| match key.inner() {
                                "event_type" => event_type(value).err(),
                                "tags" => tags(value).err(),
                                _ => None,
                            };
                            let error = constants.and_then(|it| it.evaluate(&entry.value, convert));
                            if let Some(error) = error.flatten() {
                                return Err(ExpressionError::invalid(0, error.to_string()));
                            }
                        }
                        Expr::Literal(LiteralValue::String(key)) => {
                            return refuse(&format!("the key {:.64}", key.inner()));
                        }
                        Expr::Literal(_) => return refuse("a key that is not a string"),
                        _ => may_have_data = true,
                    }
                }
                if may_have_data || self == Self::Link { Ok(()) } else { refuse("no data") }
            }
            Expr::Literal(_) | Expr::List(_) => refuse("a value that is not a map"),
            _ if is_content(result) => refuse("the content itself instead of {'data': …}"),
            _ => Ok(()),
        }
    }

    fn convert(self, result: &dyn Val) -> Result<Transformed, TransformError> {
        let Some(map) = result.downcast_ref::<CelMap>() else {
            return Err(TransformError::wrong_type("a result", result, self.expected()));
        };
        let refuse = |what: &str| {
            TransformError::InvalidResult(format!("{what}; it must return {}", self.expected()))
        };
        let mut parts = Transformed::default();
        // The order decides which of several errors is returned.
        let mut entries: Vec<_> = map.inner().iter().collect();
        entries.sort_unstable_by_key(|entry| entry.0);
        for (key, value) in entries {
            let key = match key {
                CelMapKey::String(key) if self.allows(key.inner()) => key.inner(),
                _ => return Err(refuse("an unknown key")),
            };
            match key {
                "data" => parts.data = Some(to_json("data", value.as_ref())?),
                "metadata" => parts.metadata = Some(to_json("metadata", value.as_ref())?),
                "event_type" => parts.event_type = Some(event_type(value.as_ref())?),
                _ => parts.tags = Some(tags(value.as_ref())?),
            }
        }
        if self == Self::Upcast && parts.data.is_none() {
            return Err(refuse("no data"));
        }
        Ok(parts)
    }
}

/// Whether the expression is `event.data` or `event.metadata`, possibly changed by `merge`, `omit` and `rename`.
fn is_content(expr: &IdedExpr) -> bool {
    match &expr.expr {
        Expr::Select(select) => is_ident(&select.operand, EVENT),
        // The first argument of these functions is the meter.
        Expr::Call(call) if call.func_name == CHARGE || rearranges(&call.func_name) => {
            call.args.get(1).is_some_and(is_content)
        }
        _ => false,
    }
}

fn require_json(part: &str, stored: &[u8], parsed: &dyn Val) -> Result<(), TransformError> {
    if parsed.downcast_ref::<CelNull>().is_none()
        || matches!(plain_json(stored).trim_ascii(), b"" | b"null")
    {
        return Ok(());
    }
    Err(TransformError::Failed(format!("the {part} of the event is not JSON")))
}

fn event_type(value: &dyn Val) -> Result<String, TransformError> {
    let text = name("an event_type", value, limits::EVENT_TYPE_BYTES_MAX)?;
    if text.starts_with(SYSTEM_PREFIX) {
        let what = format!("an event_type that starts with {SYSTEM_PREFIX}, which is reserved");
        return Err(TransformError::InvalidResult(what));
    }
    Ok(text)
}

fn tags(value: &dyn Val) -> Result<Vec<String>, TransformError> {
    let Some(list) = value.downcast_ref::<CelList>() else {
        return Err(TransformError::wrong_type("tags", value, "a list"));
    };
    let mut names = Vec::new();
    for tag in list.inner() {
        names.push(name("a tag", tag.as_ref(), limits::TAG_BYTES_MAX)?);
    }
    names.sort_unstable();
    names.dedup();
    if names.len() > limits::TAGS_MAX {
        let what = format!("{} tags, the maximum is {}", names.len(), limits::TAGS_MAX);
        return Err(TransformError::InvalidResult(what));
    }
    Ok(names)
}

fn name(part: &str, value: &dyn Val, bytes_max: usize) -> Result<String, TransformError> {
    let Some(text) = value.downcast_ref::<CelString>() else {
        return Err(TransformError::wrong_type(part, value, "a string"));
    };
    let text = text.inner();
    if text.is_empty() || text.len() > bytes_max {
        let what = format!("{part} of {} bytes, must have 1 to {bytes_max}", text.len());
        return Err(TransformError::InvalidResult(what));
    }
    if text.contains(char::is_control) {
        return Err(TransformError::InvalidResult(format!("{part} with a control character")));
    }
    Ok(text.to_owned())
}
