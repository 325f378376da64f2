//! Why a record of a file is not imported.

use std::io;

use super::limits::{SHOWN_CHARS_MAX, SHOWN_NAMES_MAX};
use crate::failure::Failure;
use crate::output::escape_control;

#[derive(Debug, thiserror::Error)]
pub enum Fault {
    /// The record is no event. An import stores the records before it.
    #[error("{0}")]
    Invalid(String),
    /// The file is ambiguous or out of order. If it can be read twice, an import stores nothing.
    #[error("{message}")]
    Refused { message: String, hint: &'static str },
    /// The input cannot be read beyond this place.
    #[error(transparent)]
    Input(#[from] io::Error),
}

/// A fault and the line on which its record begins.
#[derive(Debug)]
pub struct FaultAt {
    pub line: u64,
    pub fault: Fault,
}

impl Fault {
    pub const fn at(self, line: u64) -> FaultAt {
        FaultAt { line, fault: self }
    }

    /// Puts the name of a column before the message.
    pub fn in_column(mut self, name: &str) -> Self {
        if let Self::Invalid(message) | Self::Refused { message, .. } = &mut self {
            *message = format!("{} {message}", quoted(name));
        }
        self
    }

    /// The message with its hint.
    pub fn describe(&self) -> String {
        match self {
            Self::Refused { message, hint } => format!("{message}; {hint}"),
            other => other.to_string(),
        }
    }
}

impl FaultAt {
    /// The failure of an import that has stored `acknowledged` events of `file`.
    pub fn into_failure(self, file: &str, acknowledged: u64) -> Failure {
        let line = self.line;
        let source = match self.fault {
            Fault::Invalid(message) => Failure::usage(message),
            Fault::Input(source) => Failure::Input { name: file.to_owned(), source },
            Fault::Refused { message, hint } => {
                let stored = match acknowledged {
                    0 => "nothing is stored".to_owned(),
                    events => format!("{events} events before it are stored"),
                };
                let message = format!("line {line}: {message} ({stored})");
                return Failure::Usage { message, hint: Some(hint) };
            }
        };
        Failure::Import { line, acknowledged, source: Box::new(source) }
    }
}

/// The start of a text from the file, for a message.
pub fn quoted(text: &str) -> String {
    format!("`{}`", escape_control(&format!("{text:.SHOWN_CHARS_MAX$}")))
}

/// The first names, for a message.
pub fn listed<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let mut names = names.into_iter();
    let mut shown: Vec<_> = names.by_ref().take(SHOWN_NAMES_MAX).map(quoted).collect();
    shown.extend(names.next().map(|_| "…".to_owned()));
    shown.join(", ")
}
