//! Converts the errors of the database to problems.

use tokio_postgres::Error;
use tokio_postgres::error::DbError;

use crate::problem::{Cause, Problem};

/// The SQLSTATE of `reckon_refuse`.
pub const REFUSAL: &str = "RK100";

/// Frequent codes and classes, from appendix A of the manual of PostgreSQL. The first match applies.
const MEANINGS: [(&str, &str); 20] = [
    ("22003", "number out of range"),
    ("22012", "division by zero"),
    ("22P02", "invalid text for a type"),
    ("22", "invalid data"),
    ("23502", "null in a NOT NULL column"),
    ("23503", "foreign key violated"),
    ("23505", "duplicate key"),
    ("23", "constraint violated"),
    ("25006", "the database is read-only"),
    ("40", "deadlock or serialization failure"),
    ("42501", "permission denied"),
    ("42703", "unknown column"),
    ("42883", "unknown function or operator"),
    ("42P01", "unknown table"),
    ("42", "invalid statement"),
    ("53", "out of disk space, memory or connections"),
    ("55P03", "another transaction keeps a lock"),
    ("57014", "statement cancelled or timed out"),
    ("57", "the server has ended the connection"),
    ("P0", "raised exception"),
];

/// For a statement without data of events.
impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        match error.as_db_error() {
            Some(refusal) => cause_of(refusal, Cause::DatabaseRefused).with(format!(
                "{} (SQLSTATE {})",
                refusal.message(),
                refusal.code().code()
            )),
            None if error.to_string() == "invalid configuration" => {
                Cause::InvalidSetting.with(with_sources(&error))
            }
            None => Cause::DatabaseUnavailable.with(with_sources(&error)),
        }
    }
}

/// For a statement that runs triggers. Leaves the message out, because it can quote personal data.
pub fn without_data(error: Error) -> Problem {
    let Some(refusal) = error.as_db_error() else { return error.into() };
    let code = refusal.code().code();
    if code == REFUSAL {
        return Cause::TriggerFailed.with(refusal.message());
    }
    let mut parts = vec![format!("SQLSTATE {code}")];
    parts.extend(
        MEANINGS
            .iter()
            .find(|(start, _)| code.starts_with(start))
            .map(|(_, text)| (*text).to_owned()),
    );
    let objects = [
        ("table", refusal.table()),
        ("column", refusal.column()),
        ("constraint", refusal.constraint()),
    ];
    parts.extend(objects.into_iter().filter_map(|(kind, name)| Some(format!("{kind} {}", name?))));
    let mut context = refusal.where_().unwrap_or_default().lines().rev();
    parts.extend(
        context
            .find(|line| line.starts_with("PL/pgSQL function ") && !line.contains("reckon_"))
            .map(|line| format!("in {line}")),
    );
    cause_of(refusal, Cause::TriggerFailed)
        .with(format!("{}; the log of PostgreSQL has the message", parts.join(", ")))
}

/// For a statement on one of the sink's tables that must change `expected` rows.
pub fn check_count(
    changed: Result<u64, Error>,
    expected: usize,
    table: &str,
) -> Result<(), Problem> {
    if changed.map_err(without_data)? < expected as u64 {
        return Err(Cause::TriggerFailed.with(format!(
            "a trigger, rule or policy skips a row of {table}; a BEFORE trigger must return NEW"
        )));
    }
    Ok(())
}

/// An error and its causes in one line.
pub fn with_sources(error: &Error) -> String {
    let chain = std::iter::successors(Some(error as &dyn std::error::Error), |it| it.source());
    chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

fn cause_of(refusal: &DbError, otherwise: Cause) -> Cause {
    match refusal.code().code() {
        "42501" => Cause::MissingRight,
        code if ["08", "25006", "40", "53", "55P03", "57P", "58"]
            .iter()
            .any(|start| code.starts_with(start)) =>
        {
            Cause::DatabaseUnavailable
        }
        _ => otherwise,
    }
}
