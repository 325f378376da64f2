//! Splits a file of events into the texts of single events. The file has JSON lines, objects over several lines as
//! `jq` prints them, or arrays of objects.

use std::io::{self, BufRead, Read};

use reckon_api::text;
use serde::Deserialize as _;
use serde_json::value::RawValue;

/// The texts of events in an input.
pub struct Records<R> {
    input: R,
    bytes_max: u64,
    /// The line of the next byte, from 1.
    line: u64,
    number: u64,
    place: Place,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    /// At the start of the input, or after an array.
    Open,
    InArray,
    /// After an event that is not in an array.
    InLines,
}

impl<R: BufRead> Records<R> {
    /// A line that is longer than `bytes_max` is returned with one byte more, so that the caller can refuse it.
    pub const fn new(input: R, bytes_max: u64) -> Self {
        Self { input, bytes_max, line: 1, number: 0, place: Place::Open }
    }

    /// The line on which the last event or error begins. Events of an array that share a line count as one line each,
    /// so that a number names one event.
    pub const fn number(&self) -> u64 {
        self.number
    }

    /// Reads the next event. `None`: the input has ended.
    pub fn read(&mut self) -> io::Result<Option<String>> {
        let first = self.skip_separators();
        self.number = self.line.max(self.number + 1);
        match (first?, self.place) {
            (None, Place::InArray) => Err(invalid("the array has no closing `]`")),
            (None, _) => Ok(None),
            (Some(_), Place::InArray) => self.read_object("").map(Some),
            (Some(_), _) => {
                self.place = Place::InLines;
                let line = text::read_line(&mut self.input, self.bytes_max)?.unwrap_or_default();
                self.line += 1;
                // Files that were joined have a byte order mark each.
                match line.trim_start_matches('\u{feff}') {
                    opening if opening.trim() == "{" => self.read_object("{").map(Some),
                    whole if whole.len() < line.len() => Ok(Some(whole.to_owned())),
                    _ => Ok(Some(line)),
                }
            }
        }
    }

    /// Returns the first byte of the next event without reading it.
    fn skip_separators(&mut self) -> io::Result<Option<u8>> {
        loop {
            match (self.input.fill_buf()?.first().copied(), self.place) {
                (Some(b'\n'), _) => self.line += 1,
                (Some(b' ' | b'\t' | b'\r'), _) | (Some(b','), Place::InArray) => {}
                (Some(b'['), Place::Open) => self.place = Place::InArray,
                (Some(b']'), Place::InArray) => self.place = Place::Open,
                (first, _) => return Ok(first),
            }
            self.input.consume(1);
        }
    }

    /// Reads an object, of which `opening` is already read. The parser reads no byte after the closing brace.
    fn read_object(&mut self, opening: &str) -> io::Result<String> {
        let mut rest = Read::take(&mut self.input, self.bytes_max);
        let mut parser = serde_json::Deserializer::from_reader(opening.as_bytes().chain(&mut rest));
        let object = match Box::<RawValue>::deserialize(&mut parser) {
            Ok(object) => object,
            Err(_) if rest.limit() == 0 => {
                return Err(invalid(format!("the event is longer than {} bytes", self.bytes_max)));
            }
            Err(error) => return Err(invalid(format!("{error} of the event"))),
        };
        let line_breaks = object.get().matches('\n').count() as u64;
        self.line += line_breaks;
        let is_indented = line_breaks > 0;
        Ok(if is_indented { without_spaces(object.get()) } else { object.get().to_owned() })
    }
}

/// Removes the white space between the tokens of JSON. The indentation of a file is no part of an event's data.
fn without_spaces(json: &str) -> String {
    let (mut in_string, mut is_escaped) = (false, false);
    let is_kept = |letter: &char| {
        in_string ^= *letter == '"' && !is_escaped;
        is_escaped = *letter == '\\' && !is_escaped;
        in_string || !letter.is_ascii_whitespace()
    };
    json.chars().filter(is_kept).collect()
}

fn invalid(message: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `expect` has each event or error after its number.
    #[track_caller]
    fn check(input: &str, expect: &[&str]) {
        let (mut records, mut found) = (Records::new(input.as_bytes(), 60), Vec::new());
        while let Some(read) = records.read().transpose() {
            let text = read.as_ref().map_or_else(ToString::to_string, |it| it.trim().to_owned());
            found.push(format!("{} {text}", records.number()));
            if read.is_err() {
                break;
            }
        }
        assert_eq!(found, expect);
    }

    #[test]
    fn lines_keep_their_text_and_number() {
        check("{\"a\": 1}\r\n\n\u{feff}{}\n[x\n", &["1 {\"a\": 1}", "3 {}", "4 [x"]);
    }

    #[test]
    fn arrays_are_split_into_events() {
        check("[]", &[]);
        check("[{\"a\": \"]\"},{}]\n", &["1 {\"a\": \"]\"}", "2 {}"]);
        check("[\r\n {},\r\n {\r\n  \"a\": 1\r\n },\r\n {}\r\n]", &["2 {}", "3 {\"a\":1}", "6 {}"]);
    }

    #[test]
    fn indented_objects_lose_only_their_indentation() {
        let input = "{\n  \"a\": [1.50, \"b \\\" c\\\\\" ]\n}\n{\n}\n";
        check(input, &["1 {\"a\":[1.50,\"b \\\" c\\\\\"]}", "4 {}"]);
    }

    #[test]
    fn incomplete_array_is_an_error() {
        check("[\n{},\n", &["2 {}", "3 the array has no closing `]`"]);
        let long = format!("[{{\"a\":\"{}\"}}]", "x".repeat(60));
        check(&long, &["1 the event is longer than 60 bytes"]);
    }
}
