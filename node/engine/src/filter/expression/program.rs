//! The evaluation that rules and transforms share. Unlike a filter, it reports why it has failed.

use std::cell::Cell;
use std::sync::Arc;

use cel::common::value::Val;
use cel::{Context, ExecutionError, Value};

use super::environment::ENVIRONMENT;
use super::functions::Dialect;
use super::meter::Meter;
use super::values::Bindings;
use super::weave::Instrumented;
use super::{EventValues, ExpressionError, StaticType, TransformError, instrument_text, tree};
use crate::engine::RecordedEvent;
use crate::event::EventView;
use crate::limits;

/// Maximum number of steps of a rule or transform, also for the largest event. A step creates about 64 bytes at most,
/// so all values of an evaluation together have about 32 MB at most.
pub const TRANSFORM_STEPS_MAX: u64 = 500_000;

/// The estimated memory of a node of an expression.
const NODE_BYTES: usize = 256;

/// One event for several rules and transforms. Its data and metadata are parsed once, on first use.
#[derive(Debug)]
pub struct Input<'a> {
    pub(super) values: EventValues<'a>,
    steps: Cell<u64>,
}

impl<'a> Input<'a> {
    /// `view` must be that of the event.
    pub fn new(event: &'a RecordedEvent, view: &'a EventView<'a>) -> Self {
        let steps = Cell::new((event.bytes() / limits::PARSED_BYTES_PER_STEP) as u64);
        Self { values: EventValues::keeping_numbers(event, view), steps }
    }

    /// The steps of parsing the event and of all evaluations so far, including failed ones.
    pub fn steps(&self) -> u64 {
        self.steps.get()
    }
}

/// A compiled expression that can call all functions.
#[derive(Debug)]
pub(super) struct Program {
    pub compiled: Instrumented,
    text: String,
    nodes: usize,
}

impl Program {
    /// Compiles an expression whose result may have the type `wanted`.
    pub fn compile(text: &str, wanted: StaticType) -> Result<Self, ExpressionError> {
        let compiled = instrument_text(text, Dialect::Extended)?;
        if !compiled.result_type.may_be(wanted) {
            let reason = format!("returns {}; it must return {wanted}", compiled.result_type);
            return Err(ExpressionError::invalid(0, reason));
        }
        let nodes = tree::size(&compiled.root).nodes;
        Ok(Self { compiled, text: text.to_owned(), nodes })
    }

    pub fn memory_bytes(&self) -> usize {
        2 * self.text.len()
            + self.nodes * NODE_BYTES
            + self.compiled.regexes.len() * limits::REGEX_PROGRAM_BYTES_MAX
    }

    /// Evaluates the expression and converts its result, which may borrow from the event.
    pub fn evaluate<T>(
        &self,
        input: &Input<'_>,
        convert: impl FnOnce(&dyn Val) -> Result<T, TransformError>,
    ) -> Result<T, TransformError> {
        let values = &input.values;
        let steps_max = values.steps_max().min(TRANSFORM_STEPS_MAX);
        let meter = Meter::new(steps_max.saturating_sub(self.nodes as u64));
        let bindings = Bindings { values, meter, regexes: &self.compiled.regexes };
        let mut context = Context::with_env(Arc::clone(&ENVIRONMENT));
        context.set_variable_resolver(&bindings);
        let result = Value::resolve_val(&self.compiled.root, &context);
        input.steps.set(input.steps() + steps_max - bindings.meter.unused());
        if bindings.meter.exhausted() {
            return Err(TransformError::TooCostly { steps_max });
        }
        let value = result.map_err(|error| TransformError::Failed(describe(&error, &self.text)))?;
        convert(value.as_ref())
    }
}

/// Whether the cause of an error is a field that is absent or null, or whose parent is no object.
pub(super) fn lacks_value(error: &ExecutionError) -> bool {
    match error {
        ExecutionError::NoSuchKey(_) => true,
        ExecutionError::NoSuchOverload(overload) => {
            overload.function() == "_._"
                || overload.argument_types().iter().any(|it| it == "null_type")
        }
        ExecutionError::ValuesNotComparable(left, right)
        | ExecutionError::UnsupportedBinaryOperator(_, left, right) => {
            matches!((left, right), (Value::Null, _) | (_, Value::Null))
        }
        _ => false,
    }
}

/// Describes an error without the values in it, which may come from the event. `text` is the expression.
pub(super) fn describe(error: &ExecutionError, text: &str) -> String {
    match error {
        ExecutionError::NoSuchKey(key) if text.contains(&format!(".{key}")) => {
            format!("the field {key} is missing")
        }
        ExecutionError::NoSuchKey(_) => "a key is missing".to_owned(),
        // Contains only the names of a function and of types.
        ExecutionError::NoSuchOverload(overload) => overload.to_string(),
        ExecutionError::FunctionError { function, .. } => {
            format!("an argument of {function} is invalid")
        }
        ExecutionError::UnsupportedBinaryOperator(name, left, right) => {
            format!("the operator {name} cannot combine {} and {}", left.type_of(), right.type_of())
        }
        ExecutionError::DivisionByZero(_) | ExecutionError::RemainderByZero(_) => {
            "a number is divided by zero".to_owned()
        }
        ExecutionError::Overflow(name, ..) => format!("the operator {name} overflows"),
        ExecutionError::IndexOutOfBounds(_) => "an index is out of range".to_owned(),
        ExecutionError::DuplicateKey(_) => "a map has the same key twice".to_owned(),
        _ => "a value has the wrong type".to_owned(),
    }
}
