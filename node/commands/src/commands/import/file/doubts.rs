//! The questions about a file that one record raises, and that any other record can answer.

use super::copy_text::Backslashes;
use super::fault::{Fault, FaultAt};
use super::field::find_column;
use super::layout::{COLUMN_HINT, describe_absent};
use super::options::ReadOptions;
use super::record::{Dialect, Record};

/// What the records so far have shown. The second pass over a file begins with the result of the first one.
#[derive(Debug)]
pub struct Doubts {
    escapes: Escapes,
    /// The names of `--column` that no record has had.
    unseen_columns: Vec<String>,
    /// The line and the columns of the first record.
    first_record: Option<(u64, Vec<String>)>,
}

/// Whether the file is in the text form of `COPY`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Escapes {
    /// No record has had a backslash.
    Unseen,
    Doubtful {
        line: u64,
        dialect: Dialect,
    },
    /// An option or a record has answered the question.
    Known,
}

impl Doubts {
    pub fn new(options: &ReadOptions) -> Self {
        Self {
            escapes: if options.format.is_some() { Escapes::Known } else { Escapes::Unseen },
            unseen_columns: options.columns.iter().filter_map(|it| it.column.clone()).collect(),
            first_record: None,
        }
    }

    pub fn knows_escapes(&self) -> bool {
        self.escapes == Escapes::Known
    }

    pub fn note_backslashes(&mut self, found: Backslashes, line: u64, dialect: Dialect) {
        match (found, self.escapes) {
            (Backslashes::Plain, _) => self.escapes = Escapes::Known,
            (Backslashes::Ambiguous, Escapes::Unseen) => {
                self.escapes = Escapes::Doubtful { line, dialect };
            }
            _ => {}
        }
    }

    pub fn note_columns(&mut self, record: &Record<'_>, line: u64) {
        self.unseen_columns.retain(|name| find_column(record.names(), name).is_none());
        self.first_record
            .get_or_insert_with(|| (line, record.names().map(str::to_owned).collect()));
    }

    /// The refusal for an open question.
    pub fn find_open(&self) -> Option<FaultAt> {
        if let (Some(name), Some((line, names))) = (self.unseen_columns.first(), &self.first_record)
        {
            let message = describe_absent(name, names.iter().map(String::as_str));
            return Some(Fault::Refused { message, hint: COLUMN_HINT }.at(*line));
        }
        let Escapes::Doubtful { line, dialect } = self.escapes else { return None };
        let hint = if dialect == Dialect::Table {
            "use `--format copy` if COPY has written the file without FORMAT csv, and `--format csv` otherwise"
        } else {
            "use `--format copy` if COPY has written the file, and `--format json` otherwise"
        };
        let message = "its backslashes may be content, or escapes of PostgreSQL's COPY".to_owned();
        Some(Fault::Refused { message, hint }.at(line))
    }
}
