//! Why data cannot be aggregated.

use reckon_base::limits;

use super::decimal::Inexact;

/// Why data cannot be aggregated. The messages continue a sentence about the data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    #[error("its data has the content type {0:?}, must be JSON")]
    ContentType(String),
    #[error("its data is not valid JSON: {0}")]
    InvalidJson(String),
    #[error("its data is not a JSON object")]
    NotAnObject,
    /// A value cannot be added to a field. The name is not part of the message, because it can be as long as an event.
    #[error("{problem}")]
    Field { name: String, problem: FieldProblem },
    #[error(
        "the state has {bytes} bytes with it, the maximum is {}",
        limits::AGGREGATE_STATE_BYTES_MAX
    )]
    StateTooLarge { bytes: usize },
}

/// Why a value cannot be added to a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FieldProblem {
    #[error("is {0}, must be a number")]
    NotANumber(&'static str),
    #[error("is {0} in the state, so no number can be added")]
    StateNotANumber(&'static str),
    #[error("cannot be added exactly: {0}")]
    InexactNumber(Inexact),
    #[error("has no exact sum: {0}")]
    InexactSum(Inexact),
}

impl FieldProblem {
    pub(super) fn in_field(self, name: &str) -> Problem {
        Problem::Field { name: name.to_owned(), problem: self }
    }
}
