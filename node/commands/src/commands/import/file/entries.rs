//! One pass over a file: the events of its records, or their faults.

use std::borrow::Cow;
use std::io::BufRead;

use super::convert::{Converter, Entry};
use super::copy_text::{self, Backslashes};
use super::doubts::Doubts;
use super::fault::{Fault, FaultAt, quoted};
use super::options::{FileFormat, ReadOptions};
use super::record::{Dialect, Record};
use super::syntax::{Peeked, Syntax};
use super::table::Table;
use crate::event_json::Line;
use crate::input::lines::LINE_BYTES_MAX;
use crate::input::records::Records;

/// What is read, and how.
#[derive(Debug, Clone)]
pub struct Reading {
    pub file: String,
    pub from_line: u64,
    /// The option `--preserve`.
    pub preserves: bool,
    /// The option `--redate`.
    pub redates: bool,
    pub options: ReadOptions,
}

/// Yields each record from `from_line` on. Continues after a fault, unless the input cannot be read.
pub struct Entries<'a, R> {
    reading: &'a Reading,
    /// `None` after the end.
    source: Option<Source<Peeked<R>>>,
    converter: Converter<'a>,
    pub doubts: Doubts,
}

enum Source<R> {
    Json(Records<R>),
    Table(Table<R>),
}

/// A line with its event or its fault. No result: the line is blank, or an export before `from_line`.
type Read = (u64, Option<Result<Entry, Fault>>);

impl<'a, R: BufRead> Entries<'a, R> {
    pub fn new(input: R, reading: &'a Reading) -> Result<Self, FaultAt> {
        let Reading { file, from_line, preserves, options, .. } = reading;
        let source = match Syntax::detect(input, file, *from_line, options)? {
            (Syntax::Json, input) => Source::Json(Records::new(input, LINE_BYTES_MAX)),
            (Syntax::Table(style), input) => Source::Table(Table::new(input, style)),
        };
        Ok(Self {
            reading,
            source: Some(source),
            converter: Converter::new(options, *preserves),
            doubts: Doubts::new(options),
        })
    }

    /// Records before `from_line` are converted too, because the ids and the checks of later ones depend on them.
    fn read(&mut self) -> Option<Read> {
        match self.source.as_mut()? {
            Source::Json(records) => {
                let text = records.read().transpose()?;
                let line = records.number();
                Some(match text {
                    Ok(text) => (line, self.read_json(&text, line)),
                    Err(error) => (line, Some(Err(error.into()))),
                })
            }
            Source::Table(table) => {
                let advanced = table.advance();
                let line = table.number();
                match advanced {
                    Ok(true) => {}
                    Ok(false) => return None,
                    Err(error) => return Some((line, Some(Err(error.into())))),
                }
                if !self.doubts.knows_escapes() {
                    for found in table.backslashes() {
                        self.doubts.note_backslashes(found, line, Dialect::Table);
                    }
                }
                let entry = table.record().and_then(|record| self.converter.convert(&record, line));
                Some((line, Some(entry)))
            }
        }
    }

    fn read_json(&mut self, text: &str, line: u64) -> Option<Result<Entry, Fault>> {
        if text.len() as u64 > LINE_BYTES_MAX {
            let message = format!("the line is longer than {LINE_BYTES_MAX} bytes");
            return Some(Err(std::io::Error::other(message).into()));
        }
        let is_skipped = line < self.reading.from_line;
        let reads_exports = self.reading.options.reads_exports();
        if text.trim().is_empty() || (is_skipped && reads_exports && Line::has_keys_of_export(text))
        {
            return None;
        }
        Some(self.convert_json(text, line))
    }

    fn convert_json(&mut self, text: &str, line: u64) -> Result<Entry, Fault> {
        let options = &self.reading.options;
        let text = match options.format {
            Some(FileFormat::Copy) => copy_text::unescape(text)?,
            _ => Cow::Borrowed(text),
        };
        if options.reads_exports()
            && let Some(exported) = Line::parse_export(&text)
        {
            return self.converter.convert_export(exported, line);
        }
        let record = Record::parse_json(&text).map_err(|error| self.explain(&text, &error))?;
        if !self.doubts.knows_escapes() {
            self.doubts.note_backslashes(Backslashes::of_json(&text), line, Dialect::Json);
        }
        self.doubts.note_columns(&record, line);
        self.converter.convert(&record, line)
    }

    /// Names the cause for which a line is no JSON object.
    fn explain(&self, text: &str, error: &serde_json::Error) -> Fault {
        if !text.trim_start().starts_with('{') {
            Fault::Invalid(format!("expected a JSON object, but found {}", quoted(text.trim())))
        } else if !self.doubts.knows_escapes() && copy_text::is_copied_json(text) {
            Fault::Refused {
                message: "the line is JSON in the text form of PostgreSQL's COPY, which doubles each backslash"
                    .to_owned(),
                hint: "`--format copy` reads this form",
            }
        } else if text.contains("}\r{") {
            Fault::Invalid("the lines end in CR alone: save the file with LF or CRLF".to_owned())
        } else {
            Fault::Invalid(error.to_string())
        }
    }
}

impl<R: BufRead> Iterator for Entries<'_, R> {
    type Item = Result<Entry, FaultAt>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match self.read()? {
                (line, Some(Err(fault @ Fault::Input(_)))) => {
                    self.source = None;
                    return Some(Err(fault.at(line)));
                }
                (line, Some(read)) if line >= self.reading.from_line => {
                    return Some(read.map_err(|fault| fault.at(line)));
                }
                _ => {}
            }
        }
    }
}
