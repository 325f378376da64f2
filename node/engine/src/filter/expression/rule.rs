//! Conditions of links and schemas.

use cel::common::types::CelBool;

use super::program::{Input, Program};
use super::{ExpressionError, StaticType, TransformError};
use crate::engine::RecordedEvent;

/// A condition on an event. Unlike a filter, it has the functions of transforms, and tells a failure from `false`.
#[derive(Debug)]
pub struct Rule(Program);

impl Rule {
    /// Compiles an expression whose result is a bool, or may be one. Blocks while another thread parses it.
    pub fn compile(text: &str) -> Result<Self, ExpressionError> {
        Program::compile(text, StaticType::Bool).map(Self)
    }

    /// Whether the event meets the condition.
    pub fn check(&self, event: &RecordedEvent) -> Result<bool, TransformError> {
        self.check_input(&Input::new(event, &event.event()))
    }

    /// Like [`Self::check`], for an event that several expressions share.
    pub fn check_input(&self, input: &Input<'_>) -> Result<bool, TransformError> {
        self.0.evaluate(input, |value| match value.downcast_ref::<CelBool>() {
            Some(result) => Ok(*result.inner()),
            None => Err(TransformError::wrong_type("a result", value, "a bool")),
        })
    }

    /// Whether the result may depend on a field of the event.
    pub fn reads(&self, field: &str) -> bool {
        self.0.compiled.variables.contains(field)
    }

    /// The estimated size of the compiled rule.
    pub fn memory_bytes(&self) -> usize {
        self.0.memory_bytes()
    }
}
