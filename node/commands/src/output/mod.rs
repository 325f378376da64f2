//! The output of commands: text or JSON, with colours only on terminals.

pub mod answers;
pub mod confirmation;
pub mod events;
pub mod failures;
pub mod member_health;
pub mod memory;
pub mod progress;
pub mod removed;
pub mod report;
pub mod uncovered;
pub mod words;

use std::io::{self, BufWriter, IsTerminal as _, Write};
use std::sync::Once;

use anstyle::Style;
use comfy_table::{Cell, CellAlignment, ContentArrangement, Table, presets};
use reckon_api::Reason;
pub use reckon_program::logging;
use serde::Serialize;

use self::confirmation::Confirmation;
use crate::failure::Failure;
use crate::format::{FAINT, Format, STRONG, paint, wants_colour};

/// The destination of a command's output.
pub struct Output {
    pub confirmation: Confirmation,
    format: Format,
    colour: bool,
    is_terminal: bool,
    to: Box<dyn Write>,
    completeness: Completeness,
}

/// What missing events mean for a command.
#[derive(Debug)]
enum Completeness {
    /// They cause a notice.
    Optional,
    Required,
    /// The command must fail, with this message.
    Violated(String),
}

impl Output {
    pub fn to_stdout(format: Format) -> Self {
        let stdout = io::stdout();
        let is_terminal = stdout.is_terminal();
        let colour = format == Format::Text && wants_colour(is_terminal);
        // A terminal shows each line of slow work at once.
        let to: Box<dyn Write> =
            if is_terminal { Box::new(stdout) } else { Box::new(BufWriter::new(stdout)) };
        Self {
            confirmation: Confirmation::Unattended,
            format,
            colour,
            is_terminal,
            to,
            completeness: Completeness::Optional,
        }
    }

    #[cfg(test)]
    pub fn to_memory(format: Format) -> (Self, Written) {
        let written = Written::default();
        let confirmation = Confirmation::Unattended;
        (
            Self {
                confirmation,
                format,
                colour: false,
                is_terminal: false,
                to: Box::new(written.clone()),
                completeness: Completeness::Optional,
            },
            written,
        )
    }

    pub fn format(&self) -> Format {
        self.format
    }

    pub fn is_json(&self) -> bool {
        self.format == Format::Json
    }

    /// Prints one line.
    pub fn line(&mut self, line: &str) -> Result<(), Failure> {
        progress::record_line();
        writeln!(self.to, "{line}").map_err(Failure::Output)
    }

    /// Prints one value as one line of JSON.
    pub fn json(&mut self, value: &impl Serialize) -> Result<(), Failure> {
        let failed = |error: serde_json::Error| Failure::Output(error.into());
        if self.is_terminal {
            self.bytes(&serde_json::to_vec(value).map_err(failed)?)?;
        } else {
            serde_json::to_writer(&mut self.to, value).map_err(failed)?;
        }
        self.line("")
    }

    /// Prints bytes unchanged, except the control characters that a terminal would execute.
    pub fn bytes(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        let escaped = self.is_terminal.then(|| escape_document(&String::from_utf8_lossy(bytes)));
        self.to.write_all(escaped.as_ref().map_or(bytes, String::as_bytes)).map_err(Failure::Output)
    }

    /// Prints a table. Columns whose header is in `numbers` are aligned to the right.
    pub fn table(
        &mut self,
        header: &[&str],
        numbers: &[&str],
        rows: impl IntoIterator<Item = Vec<String>>,
    ) -> Result<(), Failure> {
        let mut table = Table::new();
        table
            .load_style(presets::NOTHING)
            .set_content_arrangement(ContentArrangement::Disabled)
            .set_header(header.iter().map(Cell::new));
        for row in rows {
            table.add_row(row.iter().map(|cell| escape_control(cell)));
        }
        for (index, name) in header.iter().enumerate() {
            let Some(column) = table.column_mut(index) else { continue };
            column.set_padding((0, 2));
            if numbers.contains(name) {
                column.set_cell_alignment(CellAlignment::Right);
            }
        }
        for (number, line) in table.lines().enumerate() {
            let line = line.trim_end();
            let line = if number == 0 { self.paint(line, STRONG) } else { line.to_owned() };
            self.line(&line)?;
        }
        Ok(())
    }

    /// Applies a style to the text, if colours are enabled.
    pub fn paint(&self, text: &str, style: Style) -> String {
        paint(text, style, self.colour)
    }

    /// Says on standard error what an answer lacks, after the output so far.
    pub fn notice(&mut self, text: &str) -> Result<(), Failure> {
        self.flush()?;
        print_notice(text);
        Ok(())
    }

    /// Prints several notices.
    pub fn notices(&mut self, texts: impl IntoIterator<Item = String>) -> Result<(), Failure> {
        texts.into_iter().try_for_each(|text| self.notice(&text))
    }

    /// Writes all buffered output.
    pub fn flush(&mut self) -> Result<(), Failure> {
        self.to.flush().map_err(Failure::Output)
    }

    /// Turns later reports of missing events into a failure of the command.
    pub fn require_complete(&mut self) {
        self.completeness = Completeness::Required;
    }

    /// Reports that the output lacks events.
    pub fn report_lack(&mut self, text: &str) -> Result<(), Failure> {
        match self.completeness {
            Completeness::Optional => return self.notice(text),
            Completeness::Required => self.completeness = Completeness::Violated(text.to_owned()),
            Completeness::Violated(_) => {}
        }
        Ok(())
    }

    /// Fails if the output lacks events that the command requires.
    pub fn check_complete(&mut self) -> Result<(), Failure> {
        let Completeness::Violated(message) = &self.completeness else { return Ok(()) };
        let failure = Failure::refused(Reason::EventsMissing, message.clone());
        self.flush().and(Err(failure))
    }

    pub fn finish(&mut self) -> Result<(), Failure> {
        self.flush()?;
        self.check_complete()
    }
}

/// Escapes control characters, so that the content of an event cannot control the terminal.
pub fn escape_control(text: &str) -> String {
    text.chars()
        .flat_map(|c| if c.is_control() { c.escape_default().collect() } else { vec![c] })
        .collect()
}

/// Like [`escape_control`], for several lines. The escapes are those of JSON, so a string in it keeps its value.
fn escape_document(text: &str) -> String {
    let escape = |c: char| {
        let is_executed = c.is_control() && c != '\n' && c != '\t';
        if is_executed { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() }
    };
    text.replace("\r\n", "\n").chars().map(escape).collect()
}

/// Formats a time in microseconds since 1970 in RFC 3339. If it is out of range, returns the number.
pub fn time(epoch_us: u64) -> String {
    i64::try_from(epoch_us)
        .ok()
        .and_then(|us| jiff::Timestamp::from_microsecond(us).ok())
        .map_or_else(|| epoch_us.to_string(), |time| format!("{time:.3}"))
}

/// The output that a test has captured.
#[cfg(test)]
#[derive(Debug, Clone, Default)]
pub struct Written(std::rc::Rc<std::cell::RefCell<Vec<u8>>>);

#[cfg(test)]
impl Written {
    pub fn text(&self) -> String {
        String::from_utf8(self.0.borrow().clone()).unwrap()
    }
}

#[cfg(test)]
impl Write for Written {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.borrow_mut().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Prints a status line to standard error if it is a terminal. Programs that read the output do not need it.
pub fn print_status_line(text: &str) {
    let mut stderr = io::stderr().lock();
    if stderr.is_terminal() {
        progress::record_interaction();
        let text = escape_control(&reckon_security::secrets::hide(text));
        let line = paint(&text, FAINT, wants_colour(true));
        // A status line that cannot be written must not end the command.
        let _ = writeln!(stderr, "{line}");
    }
}

/// Shows why a command that follows the store has to wait. A replaced store does not return, so that is a notice, which
/// also a log gets, once.
pub fn print_wait(error: &reckon_api::client::Error) {
    static REPLACED: Once = Once::new();
    let text = format!("waiting for the store: {error}");
    if error.reason() == Some(Reason::StoreReplaced) && !io::stderr().is_terminal() {
        REPLACED.call_once(|| print_notice(&text));
    }
    print_status_line(&text);
}

pub fn print_notice(text: &str) {
    let text = &reckon_security::secrets::hide(text);
    // A notice that cannot be written must not end the command.
    let _ = writeln!(io::stderr().lock(), "notice: {}", escape_control(text));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_is_aligned_and_escapes_control_characters() {
        let (mut output, written) = Output::to_memory(Format::Text);
        let rows =
            [vec!["a".to_owned(), "10".to_owned()], vec!["b\u{1b}[2J".to_owned(), "7".to_owned()]];
        output.table(&["NAME", "COUNT"], &["COUNT"], rows).unwrap();
        assert_eq!(written.text(), "NAME        COUNT\na              10\nb\\u{1b}[2J      7\n");
    }

    #[test]
    fn times_are_printed_in_rfc_3339() {
        assert_eq!(time(1_700_000_000_123_456), "2023-11-14T22:13:20.123Z");
        assert_eq!(time(u64::MAX), u64::MAX.to_string());
    }

    #[test]
    fn only_terminal_gets_escaped_documents() {
        let data = "a\u{1b}[2J\r\n\tb\u{9b}\r";
        for (is_terminal, expected) in [(false, data), (true, "a\\u001b[2J\n\tb\\u009b\\u000d")] {
            let (output, written) = Output::to_memory(Format::Text);
            Output { is_terminal, ..output }.bytes(data.as_bytes()).unwrap();
            assert_eq!(written.text(), expected);
        }
    }
}
