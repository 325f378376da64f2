//! Reads and parses the lines of a file of events, while the store works on earlier lines.

use std::fs::File;
use std::io::{self, BufRead, BufReader};

use reckon_api::text;
use tokio::sync::mpsc;

use super::records::Records;
use crate::failure::Failure;
use crate::input::STDIN;

/// The longest line in bytes: an event's 1 MiB with every character escaped, and its other fields.
pub const LINE_BYTES_MAX: u64 = 8 * 1024 * 1024;

/// The most lines that are read ahead of the request in progress.
pub const LINES_AHEAD_MAX: usize = 1_000;

/// A parsed line and its number.
#[derive(Debug)]
pub struct NumberedLine<T> {
    pub line: u64,
    pub read: T,
}

/// A line, or the number and the error of the line that ends the import.
pub type ReadLine<T> = Result<NumberedLine<T>, (u64, Failure)>;

/// Parses one line. The error is a message for the user.
pub type Parse<T> = fn(&str) -> Result<T, String>;

/// Starts to read a file or standard input, from a line on.
pub fn read_ahead<T: Send + 'static>(
    file: &str,
    from_line: u64,
    parse: Parse<T>,
) -> Result<mpsc::Receiver<ReadLine<T>>, Failure> {
    let (lines, read) = mpsc::channel(LINES_AHEAD_MAX);
    let input = open_input(file)?;
    let name = file.to_owned();
    // Reading from a terminal or pipe can block forever, so a separate thread does it. The process does not wait for
    // this thread when it ends.
    std::thread::spawn(move || read_lines(input, &name, from_line, parse, &lines));
    Ok(read)
}

/// The notice about an import that found no event.
pub fn describe_empty(file: &str, from_line: u64) -> String {
    format!("`{file}` has no events from line {from_line} on")
}

/// Reads lines until the end, the first invalid line, or until the receiver is dropped.
pub fn read_lines<T>(
    input: impl BufRead,
    name: &str,
    from_line: u64,
    parse: Parse<T>,
    lines: &mpsc::Sender<ReadLine<T>>,
) {
    let mut records = Records::new(input, LINE_BYTES_MAX);
    loop {
        let (record, number) = (records.read(), records.number());
        let read = match record {
            Ok(None) => return,
            Ok(Some(line)) if line.len() as u64 > LINE_BYTES_MAX => {
                Err(Failure::usage(format!("the line is longer than {LINE_BYTES_MAX} bytes")))
            }
            Ok(Some(line)) if number < from_line || line.trim().is_empty() => continue,
            Ok(Some(line)) => {
                parse(&line).map(|read| NumberedLine { line: number, read }).map_err(Failure::usage)
            }
            Err(source) => Err(Failure::Input { name: name.to_owned(), source }),
        };
        let is_last = read.is_err();
        let is_closed = lines.blocking_send(read.map_err(|failure| (number, failure))).is_err();
        if is_last || is_closed {
            return;
        }
    }
}

fn open_input(file: &str) -> Result<Box<dyn BufRead + Send>, Failure> {
    if file == STDIN {
        return Ok(Box::new(BufReader::new(text::decoded(io::stdin()))));
    }
    let opened =
        File::open(file).map_err(|source| Failure::Input { name: file.to_owned(), source })?;
    Ok(Box::new(BufReader::new(text::decoded(opened))))
}
