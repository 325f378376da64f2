//! CEL expressions over an event. They are compiled once and evaluated for every event, with a limited number of
//! steps.
//!
//! The `cel` library parses and evaluates them. This module adds size limits before and after parsing, a check of
//! names and types that needs no event, a restriction to deterministic functions with linear cost, parsing of an
//! event's data on first use, and a count of steps.

mod arithmetic;
mod comparisons;
mod constants;
mod copying;
mod environment;
mod error;
mod extended;
mod functions;
mod ids;
mod json;
mod meter;
mod number;
mod output;
mod parse;
mod program;
mod rule;
mod time;
mod transform;
mod tree;
mod types;
mod values;
mod weave;

use std::sync::Arc;
use std::thread;

use cel::common::ast::operators::{LOGICAL_AND, LOGICAL_NOT, LOGICAL_OR};
use cel::common::ast::{Expr, IdedExpr};
use cel::{Context, Value};

use comparisons::Comparisons;
use environment::{ENVIRONMENT, RegexValue};
pub use error::{ExpressionError, OverBudget, TransformError};
use functions::Dialect;
#[cfg(test)]
pub use functions::{extended_names, names as function_names};
use meter::Meter;
use parse::Parsed;
pub use program::{Input, TRANSFORM_STEPS_MAX};
pub use rule::Rule;
pub use transform::{Transform, Transformed};
pub use types::StaticType;
use values::Bindings;
pub use values::{EventValues, is_id_field};
use weave::{Instrumented, instrument};

use super::FilterError;
use super::failures::Failure;
use crate::limits;

/// The properties of an expression that do not depend on an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checked {
    /// The type of its result.
    pub result_type: StaticType,
    /// Whether it can be used as a filter: its result is a bool, or may be one.
    pub filter: bool,
    /// The fields that it uses, such as `event.data`, in order.
    pub variables: Vec<String>,
}

/// Checks an expression as compiling does, and returns its type.
pub fn check_expression(text: &str) -> Result<Checked, ExpressionError> {
    let instrumented = instrument_text(text, Dialect::Filter)?;
    if let Some(error) = instrumented.invalid_constant {
        return Err(error);
    }
    Ok(Checked {
        result_type: match instrumented.result_type {
            StaticType::Number => StaticType::Dyn,
            known => known,
        },
        filter: instrumented.result_type.may_be(StaticType::Bool),
        variables: instrumented.variables.iter().map(|name| format!("event.{name}")).collect(),
    })
}

/// Refuses a new expression, rule or transform with a constant that cannot be evaluated. Compiling accepts it, because
/// earlier releases have stored such expressions. An empty text is no expression.
pub fn check_constants(field: &str, text: &str) -> Result<(), FilterError> {
    if text.is_empty() {
        return Ok(());
    }
    // Compiling reports all other errors.
    let invalid = instrument_text(text, Dialect::Extended).ok().and_then(|it| it.invalid_constant);
    invalid.map_or(Ok(()), |error| Err(error.in_field(field.to_owned())))
}

/// Parses an expression and inserts the calls that charge steps. Runs on a thread of its own, because an expression
/// at the nesting limit needs more stack than other threads have. So does a long chain of operators, whose depth is
/// only known after parsing.
fn instrument_text(text: &str, dialect: Dialect) -> Result<Instrumented, ExpressionError> {
    let text = text.to_owned();
    let worker = thread::Builder::new()
        .name("parse-expression".to_owned())
        .stack_size(limits::EXPRESSION_PARSE_STACK_BYTES)
        .spawn(move || instrument(Parsed::new(&text)?, dialect));
    match worker.map(thread::JoinHandle::join) {
        Ok(Ok(instrumented)) => instrumented,
        // The parser panicked. The text is refused, and the node continues.
        Ok(Err(_panicked)) => Err(ExpressionError::invalid(0, "is not a valid expression")),
        Err(error) => Err(ExpressionError::invalid(
            0,
            format!("was not checked, because the node could not start a thread; retry: {error}"),
        )),
    }
}

/// A compiled expression: a condition on events, or a text that is computed from an event.
#[derive(Debug)]
pub struct Expression {
    root: IdedExpr,
    comparisons: Option<Comparisons>,
    regexes: Vec<RegexValue>,
    /// Number of nodes: the steps of an evaluation without data.
    nodes: u64,
    invalid_constant: Option<ExpressionError>,
}

impl Expression {
    /// Compiles an expression whose result is a bool, or may be one.
    pub fn compile(text: &str) -> Result<Self, ExpressionError> {
        let Instrumented { root, result_type, regexes, invalid_constant, .. } =
            instrument_text(text, Dialect::Filter)?;
        if !result_type.may_be(StaticType::Bool) {
            let reason = format!("returns {result_type}; a filter must return bool");
            return Err(ExpressionError::invalid(0, reason));
        }
        let nodes = tree::size(&root).nodes as u64;
        Ok(Self { comparisons: Comparisons::of(&root), root, regexes, nodes, invalid_constant })
    }

    /// Like [`Self::compile`], for an expression that is never stored. Refuses a constant that cannot be evaluated.
    pub fn compile_new(text: &str) -> Result<Self, ExpressionError> {
        let mut compiled = Self::compile(text)?;
        compiled.invalid_constant.take().map_or(Ok(compiled), Err)
    }

    /// Compiles an expression whose result is a string, int, uint or bool, or may be one.
    pub fn compile_text(text: &str) -> Result<Self, ExpressionError> {
        let Instrumented { root, result_type, regexes, invalid_constant, .. } =
            instrument_text(text, Dialect::Filter)?;
        let texts = [StaticType::String, StaticType::Int, StaticType::Uint, StaticType::Bool];
        if !texts.iter().any(|&text| result_type.may_be(text)) {
            let reason =
                format!("returns {result_type}; it must return a string, an int, a uint or a bool");
            return Err(ExpressionError::invalid(0, reason));
        }
        let nodes = tree::size(&root).nodes as u64;
        Ok(Self { comparisons: None, root, regexes, nodes, invalid_constant })
    }

    /// Whether the result may depend on `event.data`.
    pub fn reads_data(&self) -> bool {
        copying::reads_data(&self.root)
    }

    /// Whether the expression returns `true` for the event. A missing field, a value of another type and every other
    /// error of the evaluation count as `false`, and are recorded in `values`.
    pub fn holds(&self, values: &EventValues<'_>) -> Result<bool, OverBudget> {
        if let Some(holds) = self.comparisons.as_ref().and_then(|it| it.decide(values)) {
            return Ok(holds);
        }
        let failure = match self.evaluate(&self.root, values)? {
            Ok(Value::Bool(holds)) => return Ok(holds),
            failed => self.classify(&self.root, &failed, values)?,
        };
        values.failure.get_or_init(|| failure);
        Ok(false)
    }

    /// The fields of the data that the expression reads. `None`: it may read all.
    pub fn data_fields(&self) -> Option<Vec<String>> {
        let mut fields = Vec::new();
        tree::add_data_fields(&self.root, &mut fields).then_some(fields)
    }

    /// The result of the expression for the event, as text; `None` if it has another type or cannot be evaluated.
    pub fn text(&self, values: &EventValues<'_>) -> Result<Option<String>, OverBudget> {
        Ok(match self.evaluate(&self.root, values)?.ok() {
            Some(Value::String(text)) => Some(Arc::unwrap_or_clone(text)),
            Some(Value::Int(number)) => Some(number.to_string()),
            Some(Value::UInt(number)) => Some(number.to_string()),
            Some(Value::Bool(value)) => Some(value.to_string()),
            _ => None,
        })
    }

    /// Finds the cause of a failed condition. If both operands of `||` or `&&` fail, the library returns only the right
    /// error.
    fn classify(
        &self,
        condition: &IdedExpr,
        failed: &cel::ResolveResult,
        values: &EventValues<'_>,
    ) -> Result<Failure, OverBudget> {
        if !failed.as_ref().is_err_and(program::lacks_value) {
            return Ok(Failure::Other);
        }
        let Expr::Call(call) = &condition.expr else { return Ok(Failure::MissingField) };
        if [LOGICAL_OR, LOGICAL_AND, LOGICAL_NOT].contains(&call.func_name.as_str()) {
            for operand in &call.args {
                let result = self.evaluate(operand, values)?;
                if result.is_err() && self.classify(operand, &result, values)? == Failure::Other {
                    return Ok(Failure::Other);
                }
            }
        }
        Ok(Failure::MissingField)
    }

    fn evaluate(
        &self,
        node: &IdedExpr,
        values: &EventValues<'_>,
    ) -> Result<cel::ResolveResult, OverBudget> {
        let steps_max = values.steps_max();
        let meter = Meter::new(steps_max.saturating_sub(self.nodes));
        let bindings = Bindings { values, meter, regexes: &self.regexes };
        let mut context = Context::with_env(Arc::clone(&ENVIRONMENT));
        context.set_variable_resolver(&bindings);
        let value = Value::resolve(node, &context);
        values.add_steps(steps_max - bindings.meter.unused());
        if bindings.meter.exhausted() { Err(OverBudget { steps_max }) } else { Ok(value) }
    }
}
