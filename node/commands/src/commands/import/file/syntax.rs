//! Finds out from its first lines whether a file has JSON or a table.

use std::io::{self, BufRead, Cursor, Read};
use std::path::Path;

use super::fault::{Fault, FaultAt};
use super::limits::{HEAD_LINES, HEAD_LINES_MAX};
use super::options::{FileFormat, ReadOptions};
use super::record::Record;
use super::table::TableStyle;
use crate::input::lines::LINE_BYTES_MAX;

const DELIMITERS: [u8; 4] = *b",;\t|";
/// The first line by which a file tells Excel its delimiter.
const DELIMITER_LINE: &str = "sep=";

/// An input whose first bytes are read again.
pub type Peeked<R> = io::Chain<Cursor<Vec<u8>>, R>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Syntax {
    Json,
    Table(TableStyle),
}

impl Syntax {
    /// Also returns the complete input. Does not wait for the end of a line that begins with JSON.
    pub fn detect<R: BufRead>(
        mut input: R,
        file: &str,
        from_line: u64,
        options: &ReadOptions,
    ) -> Result<(Self, Peeked<R>), FaultAt> {
        let mut head = Vec::new();
        let may_be_json = options.format != Some(FileFormat::Csv) && options.delimiter.is_none();
        let syntax = match read_spaces(&mut input, &mut head) {
            Ok(None) => Ok(Self::Json),
            Ok(Some(b'{' | b'[')) if may_be_json => Ok(Self::Json),
            Ok(Some(_)) => {
                let lines = (from_line as usize).clamp(HEAD_LINES, HEAD_LINES_MAX);
                read_lines(&mut input, &mut head, lines).map_err(Fault::from).and_then(|()| {
                    Self::of_head(&String::from_utf8_lossy(&head), file, from_line, options)
                })
            }
            Err(error) => Err(error.into()),
        };
        Ok((syntax.map_err(|fault| fault.at(1))?, Cursor::new(head).chain(input)))
    }

    fn of_head(
        head: &str,
        file: &str,
        from_line: u64,
        options: &ReadOptions,
    ) -> Result<Self, Fault> {
        let lines: Vec<_> = head.split(['\r', '\n']).filter(|it| !it.trim().is_empty()).collect();
        let is_object = |line: &&str| Record::parse_json(line).is_ok_and(|it| !it.cells.is_empty());
        let has_object = lines.iter().any(is_object);
        if is_aligned(&lines) && !(has_object && from_line > 1) {
            return Err(Fault::Refused {
                message: "the file is a table that is aligned for reading, as psql prints it, which pads and wraps values"
                    .to_owned(),
                hint: "export it with `psql --csv`, or with `\\copy (SELECT …) TO 'events.csv' CSV HEADER`",
            });
        }
        let has_json_name = Path::new(file).extension().is_some_and(|extension| {
            ["json", "jsonl", "ndjson"].iter().any(|it| extension.eq_ignore_ascii_case(it))
        });

        let is_copy = options.format == Some(FileFormat::Copy);
        match options.format {
            Some(FileFormat::Json | FileFormat::Cloudevents) => return Ok(Self::Json),
            None | Some(FileFormat::Copy)
                if options.delimiter.is_none() && (has_json_name || has_object) =>
            {
                return Ok(Self::Json);
            }
            _ => {}
        }
        let declared =
            lines.first().and_then(|line| line.trim_matches('"').strip_prefix(DELIMITER_LINE));
        let declared = declared.and_then(|rest| rest.bytes().next());
        let header = lines.get(usize::from(declared.is_some())).copied().unwrap_or_default();
        let delimiter = match options.delimiter.or(declared) {
            Some(delimiter) => delimiter,
            None if is_copy => b'\t',
            None => find_delimiter(header)?,
        };
        let mut later_names =
            header.split(char::from(delimiter)).skip(1).filter(|it| !it.is_empty()).peekable();
        Ok(Self::Table(TableStyle {
            delimiter,
            has_delimiter_line: declared.is_some(),
            is_padded: later_names.peek().is_some() && later_names.all(|it| it.starts_with(' ')),
            is_copy,
        }))
    }
}

/// Moves white space to `head`. Returns the next byte without reading it.
fn read_spaces(input: &mut impl BufRead, head: &mut Vec<u8>) -> io::Result<Option<u8>> {
    loop {
        match input.fill_buf()?.first().copied() {
            Some(space) if space.is_ascii_whitespace() && (head.len() as u64) < LINE_BYTES_MAX => {
                head.push(space);
            }
            other => return Ok(other),
        }
        input.consume(1);
    }
}

fn read_lines(input: &mut impl BufRead, head: &mut Vec<u8>, lines: usize) -> io::Result<()> {
    let mut input = Read::take(input, LINE_BYTES_MAX);
    (0..lines).try_for_each(|_| input.read_until(b'\n', head).map(drop))
}

/// Whether one of the first lines is a rule, or begins a record in the expanded form of psql.
fn is_aligned(lines: &[&str]) -> bool {
    let is_rule = |line: &str| {
        (line.contains("--") || line.contains("──"))
            && line.chars().all(|it| "-+|: ─┼┬┌┐".contains(it))
    };
    lines.iter().take(HEAD_LINES).any(|line| is_rule(line) || line.starts_with("-[ RECORD"))
}

/// The most frequent delimiter outside of quotes.
fn find_delimiter(header: &str) -> Result<u8, Fault> {
    let unquoted: String = header.split('"').step_by(2).collect();
    let mut counts = DELIMITERS.map(|it| (unquoted.matches(char::from(it)).count(), it));
    counts.sort_unstable();
    match counts {
        [.., (0, _)] => Ok(b','),
        [.., (fewer, _), (most, delimiter)] if fewer < most => Ok(delimiter),
        [.., (_, one), (_, other)] => Err(Fault::Refused {
            message: format!(
                "the header has {:?} as often as {:?}",
                char::from(one),
                char::from(other)
            ),
            hint: "--delimiter says which of them separates the columns",
        }),
    }
}
