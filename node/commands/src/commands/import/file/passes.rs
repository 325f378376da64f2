//! Reads a file while the store works on earlier events. A regular file of another system is read twice, so that it is
//! refused before anything is stored.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek as _, SeekFrom};
use std::os::fd::AsFd as _;

use reckon_api::text;
use reckon_import::{Place, Row};
use tokio::sync::mpsc;

use super::convert::{Entry, Origin};
use super::doubts::Doubts;
use super::entries::{Entries, Reading};
use super::fault::{Fault, FaultAt};
use super::limits::LEADING_FAULTS_MAX;
use super::time_order::TimeOrder;
use crate::failure::Failure;
use crate::input::STDIN;
use crate::input::lines::LINES_AHEAD_MAX;

/// Starts to read the entries of a file. A fault is the last item.
pub fn read_ahead(reading: Reading) -> Result<mpsc::Receiver<Result<Entry, FaultAt>>, Failure> {
    let (sender, receiver) = mpsc::channel(LINES_AHEAD_MAX);
    let file = open(&reading.file)?;
    // Reading from a terminal or pipe can block forever, so a separate thread does it. The process does not wait for
    // this thread when it ends.
    std::thread::spawn(move || {
        let send = |entry| sender.blocking_send(Ok(entry)).is_ok();
        if let Err(fault) = read_file(&file, &reading, send) {
            // Without a receiver, the import has already ended.
            let _ = sender.blocking_send(Err(fault));
        }
    });
    Ok(receiver)
}

/// Opens a file, or standard input.
pub fn open(name: &str) -> Result<File, Failure> {
    let file = match name {
        STDIN => io::stdin().as_fd().try_clone_to_owned().map(File::from),
        _ => File::open(name),
    };
    file.map_err(|source| Failure::Input { name: name.to_owned(), source })
}

pub fn decode(file: &File) -> impl BufRead {
    BufReader::new(text::decoded(file))
}

pub fn line_of(row: &Row) -> u64 {
    let Place::Line(line) = row.place else { unreachable!("each row of a file has a line") };
    line
}

/// Passes each entry to `accept` until that returns false, or up to the first fault.
pub fn read_file(
    mut file: &File,
    reading: &Reading,
    accept: impl FnMut(Entry) -> bool,
) -> Result<(), FaultAt> {
    let mut doubts = Doubts::new(&reading.options);
    if file.metadata().is_ok_and(|it| it.is_file()) {
        let unseekable = |error| Fault::Input(error).at(1);
        let start = file.stream_position().map_err(unseekable)?;
        doubts = check(decode(file), reading)?;
        file.seek(SeekFrom::Start(start)).map_err(unseekable)?;
    }
    read_once(decode(file), reading, doubts, accept)
}

/// Like [`read_file`], for an input of which only `doubts` is known.
fn read_once(
    input: impl BufRead,
    reading: &Reading,
    doubts: Doubts,
    mut accept: impl FnMut(Entry) -> bool,
) -> Result<(), FaultAt> {
    let mut entries = Entries::new(input, reading)?;
    entries.doubts = doubts;
    while let Some(entry) = entries.next() {
        let entry = refuse_disorder(entry?)?;
        if let Some(doubt) = entries.doubts.find_open().filter(|_| entry.origin == Origin::Foreign)
        {
            return Err(doubt);
        }
        if !accept(entry) {
            break;
        }
    }
    Ok(())
}

/// The first pass. It leaves invalid lines to the second one, and ends at once if the file begins as an export.
pub(super) fn check(input: impl BufRead, reading: &Reading) -> Result<Doubts, FaultAt> {
    let mut entries = Entries::new(input, reading)?;
    let mut order = TimeOrder::default();
    let mut has_valid_entry = false;
    for (index, entry) in entries.by_ref().enumerate() {
        has_valid_entry |= entry.is_ok();
        match entry.and_then(refuse_disorder) {
            Ok(entry) if index == 0 && entry.origin == Origin::Export => break,
            Ok(entry) if reading.preserves && !reading.redates => order.check(&entry.row)?,
            Err(refusal @ FaultAt { fault: Fault::Refused { .. }, .. }) => return Err(refusal),
            // The second pass then fails at the first entry.
            Err(_) if !has_valid_entry && index >= LEADING_FAULTS_MAX => break,
            _ => {}
        }
    }
    entries.doubts.find_open().map_or(Ok(entries.doubts), Err)
}

fn refuse_disorder(mut entry: Entry) -> Result<Entry, FaultAt> {
    match entry.disorder.take() {
        Some(fault) => Err(fault.at(line_of(&entry.row))),
        None => Ok(entry),
    }
}
