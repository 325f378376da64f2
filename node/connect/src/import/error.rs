//! Why an import from PostgreSQL ends.

use reckon_api::client::{self, Outcome};
use reckon_import::{ImportError, Stop};
use tokio_postgres::error::SqlState;

use crate::problem::{Cause, Problem};

#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct MoveError {
    pub kind: Kind,
    pub message: String,
    /// What the user can do.
    pub hint: Option<String>,
}

/// The values are the exit codes, as those of `reckon`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Refused = 1,
    Usage = 2,
    Unavailable = 3,
}

impl Kind {
    pub fn with(self, message: impl Into<String>) -> MoveError {
        MoveError { kind: self, message: message.into(), hint: None }
    }
}

impl MoveError {
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }
}

impl From<Problem> for MoveError {
    fn from(Problem { cause, message }: Problem) -> Self {
        match cause {
            Cause::InvalidSetting => Kind::Usage.with(message),
            Cause::DatabaseUnavailable => Kind::Unavailable.with(message),
            Cause::MissingRight => Kind::Refused
                .with(message)
                .hint("the role needs USAGE on the schema, and SELECT on all rows of the tables"),
            _ => Kind::Refused.with(message),
        }
    }
}

impl From<tokio_postgres::Error> for MoveError {
    fn from(error: tokio_postgres::Error) -> Self {
        let hint = error.as_db_error().and_then(|it| it.hint()).map(str::to_owned);
        // For the sink, this means a standby that will be promoted.
        let is_write = error.code() == Some(&SqlState::READ_ONLY_SQL_TRANSACTION);
        let converted = Self::from(Problem::from(error));
        Self {
            kind: if is_write { Kind::Refused } else { converted.kind },
            message: format!("PostgreSQL: {}", converted.message),
            hint: hint.or(converted.hint),
        }
    }
}

impl From<client::Error> for MoveError {
    fn from(error: client::Error) -> Self {
        let reason = error.reason().map_or_default(|it| format!(" [{}]", it.as_str()));
        let message = format!("{error}{reason}");
        match error.outcome() {
            Outcome::Unavailable => Kind::Unavailable
                .with(message)
                .hint("--endpoint names the store; the same command continues"),
            Outcome::Refused | Outcome::Usage => Kind::Refused.with(message),
        }
    }
}

impl From<ImportError> for MoveError {
    fn from(ImportError { row, stop, hint, .. }: ImportError) -> Self {
        let cause = match stop {
            Stop::Store(error) => Self::from(*error),
            Stop::Source(error) => error
                .downcast()
                .map_or_else(|other| Kind::Refused.with(other.to_string()), |own| *own),
            other => Kind::Refused.with(other.to_string()),
        };
        Self {
            kind: cause.kind,
            message: format!("{row}: {}", cause.message),
            hint: hint.map(str::to_owned).or(cause.hint),
        }
    }
}
