//! What an import prints: results on standard output, and notices and progress on standard error.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::Instant;

use reckon_program::process::hide_secrets;
use serde::Serialize;

use super::error::MoveError;
use super::options::Format;
use crate::limits::{PROGRESS_INTERVAL_IN_LOG, PROGRESS_INTERVAL_ON_TERMINAL};

/// Prints a result as lines of text, or as one line of JSON.
pub fn print_result(format: Format, lines: &[String], value: &impl Serialize) {
    match format {
        Format::Text => lines.iter().for_each(|line| print_line(&escaped(line))),
        Format::Json => print_json(value),
    }
}

pub fn print_json(value: &impl Serialize) {
    print_line(&serde_json::to_string(value).expect("texts and numbers are always JSON"));
}

pub fn print_notice(text: &str) {
    print_labelled("notice", text);
}

pub fn print_error(error: &MoveError) {
    print_labelled("error", &hide_secrets(&error.message));
    if let Some(hint) = &error.hint {
        print_labelled("hint", hint);
    }
}

/// Limits how often the progress is printed.
#[derive(Debug)]
pub struct ProgressLine {
    next: Instant,
}

impl ProgressLine {
    pub fn start() -> Self {
        Self { next: Instant::now() + PROGRESS_INTERVAL_ON_TERMINAL }
    }

    pub fn show(&mut self, line: impl FnOnce() -> String) {
        let now = Instant::now();
        if now >= self.next {
            let is_terminal = io::stderr().is_terminal();
            self.next = now
                + if is_terminal {
                    PROGRESS_INTERVAL_ON_TERMINAL
                } else {
                    PROGRESS_INTERVAL_IN_LOG
                };
            print_labelled("progress", &line());
        }
    }
}

/// A closed output must not end a move. The exit code still tells its result.
fn print_line(line: &str) {
    let _ = writeln!(io::stdout().lock(), "{line}");
}

fn print_labelled(label: &str, text: &str) {
    let _ = writeln!(io::stderr().lock(), "{label}: {}", escaped(text));
}

/// The names of streams must not control the terminal.
fn escaped(text: &str) -> String {
    let escape = |letter: char| {
        if letter.is_control() { letter.escape_default().to_string() } else { letter.to_string() }
    };
    text.chars().map(escape).collect()
}
