//! Errors of expressions.

use cel::common::value::Val;

use super::super::error::{FilterError, FilterErrorKind};

/// Why an expression cannot be compiled.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ExpressionError {
    /// The expression is malformed, or its names or types are invalid.
    #[error("{reason} (at byte {offset})")]
    Invalid {
        /// In bytes from 0.
        offset: usize,
        /// Follows the field's name in the message.
        reason: String,
    },
    #[error("has {value} {unit}, must have at most {maximum}")]
    LimitExceeded {
        /// The name of the limit's constant in lower case.
        limit: &'static str,
        /// At least this many.
        value: usize,
        maximum: usize,
        /// What the value counts.
        unit: &'static str,
    },
}

impl ExpressionError {
    pub(super) fn invalid(offset: usize, reason: impl Into<String>) -> Self {
        Self::Invalid { offset, reason: reason.into() }
    }

    /// Converts the error to an error of a filter's field.
    pub fn in_field(self, field: String) -> FilterError {
        let sentence = self.to_string();
        let kind = match self {
            Self::Invalid { offset, .. } => FilterErrorKind::InvalidExpression { offset },
            Self::LimitExceeded { limit, value, maximum, .. } => {
                FilterErrorKind::LimitExceeded { limit, value, maximum }
            }
        };
        FilterError { field, kind, sentence }
    }
}

/// The evaluation was stopped because it needed too many steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OverBudget {
    /// The maximum number of steps for this event.
    pub steps_max: u64,
}

/// Why a rule or transform has failed for an event. The message follows the name of the expression. It contains no
/// value of the event, so it can be stored and logged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TransformError {
    /// A field is missing, or an operator or function does not accept its arguments.
    #[error("cannot be evaluated: {0}")]
    Failed(String),
    #[error("needs more than {steps_max} steps")]
    TooCostly { steps_max: u64 },
    /// The result has the wrong type, or exceeds a limit of events.
    #[error("returns {0}")]
    InvalidResult(String),
}

impl TransformError {
    pub(super) fn wrong_type(part: &str, value: &dyn Val, wanted: &str) -> Self {
        Self::InvalidResult(format!("{part} of type {}, must be {wanted}", value.get_type().name()))
    }
}
