//! Splits CSV into rows.
//!
//! The parser gets one cell at a time, because its spelling matters: `""` is an empty text where nothing is a null, and
//! a quote that is not closed would merge the following rows into one cell.

use std::borrow::Cow;
use std::io::{self, BufRead};

use csv_core::ReadFieldResult;
use reckon_api::text;

use super::copy_text::{self, Backslashes};
use super::fault::Fault;
use super::limits::COLUMNS_MAX;
use super::record::{Cell, Dialect, Record, Value};
use crate::input::lines::LINE_BYTES_MAX;
use crate::output::words::count;

/// How a table is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TableStyle {
    pub delimiter: u8,
    /// The line `sep=;` precedes the header.
    pub has_delimiter_line: bool,
    /// Spaces follow each delimiter, and are no part of the values.
    pub is_padded: bool,
    /// The text form of `COPY` has escapes in place of quotes.
    pub is_copy: bool,
}

/// The rows of an input.
pub struct Table<R> {
    input: R,
    parser: Box<csv_core::Reader>,
    style: TableStyle,
    header: Vec<TableCell>,
    row: Vec<TableCell>,
    /// The bytes of the row as the file has them.
    spelling: Vec<u8>,
    /// The line on which the row begins, from 1.
    number: u64,
    lines: LineCount,
}

#[derive(Debug)]
struct TableCell {
    text: String,
    is_quoted: bool,
}

/// Counts the line breaks LF, CRLF and CR.
#[derive(Debug, Default)]
struct LineCount {
    breaks: u64,
    last_byte: u8,
}

impl LineCount {
    fn add(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            self.breaks += u64::from(byte == b'\r' || (byte == b'\n' && self.last_byte != b'\r'));
            self.last_byte = byte;
        }
    }
}

impl<R: BufRead> Table<R> {
    pub fn new(input: R, style: TableStyle) -> Self {
        let parser = csv_core::ReaderBuilder::new()
            .delimiter(style.delimiter)
            .quoting(!style.is_copy)
            .build();
        Self {
            input,
            parser: Box::new(parser),
            style,
            header: Vec::new(),
            row: Vec::new(),
            spelling: Vec::new(),
            number: 1,
            lines: LineCount::default(),
        }
    }

    /// The line on which the last row or error begins.
    pub const fn number(&self) -> u64 {
        self.number
    }

    /// Reads up to the next row with values. Returns false at the end of the input.
    pub fn advance(&mut self) -> io::Result<bool> {
        while self.read_row()? {
            let is_empty = self.row.iter().all(|cell| cell.text.trim().is_empty());
            if is_empty || std::mem::take(&mut self.style.has_delimiter_line) {
                continue;
            }
            if self.header.is_empty() {
                self.header = std::mem::take(&mut self.row);
            } else if !self.repeats_header() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// What the backslashes of the row say about the file. By default, `COPY` writes tabs and no quotes.
    pub fn backslashes(&self) -> impl Iterator<Item = Backslashes> {
        self.row.iter().map(|cell| match self.style.delimiter {
            b'\t' => Backslashes::of_cell(&cell.text),
            _ => Backslashes::Plain,
        })
    }

    /// The current row with the names of the header. Call it once for each row.
    pub fn record(&mut self) -> Result<Record<'_>, Fault> {
        if self.row.len() != self.header.len() {
            return Err(Fault::Invalid(format!(
                "the row has {}, but the header has {}; the first row must have the names of the columns, and a \
                 value with {:?} needs quotes",
                count(self.row.len() as u64, "column"),
                self.header.len(),
                char::from(self.style.delimiter)
            )));
        }
        if self.style.is_copy {
            self.row.iter_mut().try_for_each(TableCell::unescape)?;
        }
        let mut cells = Vec::with_capacity(self.row.len());
        for (index, (name, cell)) in self.header.iter().zip(&self.row).enumerate() {
            let value = cell.value();
            let name = match text::trimmed(&name.text) {
                // A delimiter at the end of each line makes no column.
                "" if value.source().is_empty() => continue,
                "" => Cow::Owned(format!("column_{}", index + 1)),
                name => Cow::Borrowed(name),
            };
            cells.push(Cell { name, value });
        }
        Ok(Record { dialect: Dialect::Table, cells })
    }

    /// Files that were joined have a header each, and perhaps a byte order mark.
    fn repeats_header(&self) -> bool {
        fn name(cell: &TableCell) -> &str {
            text::trimmed(&cell.text).trim_matches('"')
        }
        self.row.iter().map(name).eq(self.header.iter().map(name))
    }

    fn read_row(&mut self) -> io::Result<bool> {
        self.row.clear();
        self.spelling.clear();
        let has_more = self.skip(b"\r\n");
        self.number = self.lines.breaks + 1;
        if !has_more? {
            return Ok(false);
        }
        while !self.read_cell()? {
            if self.row.len() == COLUMNS_MAX {
                return Err(invalid(format!("the row has more than {COLUMNS_MAX} columns")));
            }
        }
        Ok(true)
    }

    /// Skips these bytes. Returns whether another one follows.
    fn skip(&mut self, skipped: &[u8]) -> io::Result<bool> {
        loop {
            match self.input.fill_buf()?.first() {
                Some(byte) if skipped.contains(byte) => self.lines.add(&[*byte]),
                next => return Ok(next.is_some()),
            }
            self.input.consume(1);
        }
    }

    /// Adds a cell to the row. Returns whether it is the last one.
    fn read_cell(&mut self) -> io::Result<bool> {
        if self.style.is_padded && !self.row.is_empty() {
            self.skip(b" ")?;
        }
        let start = self.spelling.len();
        let mut content = Vec::new();
        let mut buffer = [0; 256];
        loop {
            let input = self.input.fill_buf()?;
            let is_at_end = input.is_empty();
            let (result, read, written) = self.parser.read_field(input, &mut buffer);
            self.spelling.extend(&input[..read]);
            self.lines.add(&input[..read]);
            self.input.consume(read);
            content.extend(&buffer[..written]);
            if self.spelling.len() as u64 > LINE_BYTES_MAX {
                let message =
                    format!("the row is longer than {LINE_BYTES_MAX} bytes; check its quotes");
                return Err(invalid(message));
            }
            let is_last = match result {
                ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull => continue,
                ReadFieldResult::Field { record_end } => record_end,
                ReadFieldResult::End => return Ok(true),
            };
            let end = self.spelling.len() - usize::from(!is_at_end);
            let cell = self.check_cell(content, &self.spelling[start..end])?;
            self.row.push(cell);
            return Ok(is_last);
        }
    }

    fn check_cell(&self, content: Vec<u8>, spelling: &[u8]) -> io::Result<TableCell> {
        let Some(mut text) = String::from_utf8(content).ok().filter(|it| !it.contains('\0')) else {
            let cause = text::read(self.spelling.as_slice()).err();
            return Err(cause.unwrap_or_else(|| invalid("the text is not in UTF-8".to_owned())));
        };
        let is_quoted = !self.style.is_copy && spelling.starts_with(b"\"");
        if is_quoted {
            let unpadded = spelling.trim_ascii_end();
            let is_closed = spelling.len() == text.len() + text.matches('"').count() + 2;
            if !is_closed || !unpadded.ends_with(b"\"") {
                return Err(invalid(format!(
                    "the quote of column {} is not closed at the end of the value; write a quote in a value as \"\"",
                    self.row.len() + 1
                )));
            }
            text.truncate(text.len().saturating_sub(spelling.len() - unpadded.len()));
        }
        Ok(TableCell { text, is_quoted })
    }
}

impl TableCell {
    fn value(&self) -> Value<'_> {
        match self {
            Self { text, is_quoted: false } if text.is_empty() => Value::Null,
            Self { text, is_quoted } => Value::Text { text, is_quoted: *is_quoted },
        }
    }

    /// Converts a cell of the text form of `COPY`, in which every value is exact.
    fn unescape(&mut self) -> Result<(), Fault> {
        self.is_quoted = self.text != copy_text::NULL;
        self.text = if self.is_quoted {
            copy_text::unescape(&self.text)?.into_owned()
        } else {
            String::new()
        };
        Ok(())
    }
}

fn invalid(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}
