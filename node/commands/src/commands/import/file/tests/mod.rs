//! Reads files as an import does, without a store.

mod csv;
mod json;

use std::fmt::Write as _;
use std::fs::File;
use std::io::{Seek as _, Write as _};
use std::os::fd::OwnedFd;

use clap::Parser as _;
use reckon_import::{Row, RowTime};

use super::fault::FaultAt;
use super::limits::{COLUMNS_MAX, LEADING_FAULTS_MAX};
use super::passes::read_file;
use crate::commands::import::Import;

#[derive(clap::Parser)]
struct Command {
    #[command(flatten)]
    import: Import,
}

/// The rows that an import would store, and the fault that ends it.
struct Outcome {
    rows: Vec<Row>,
    fault: Option<FaultAt>,
}

fn read_from(file: &File, options: &str) -> Outcome {
    let words = ["import", "events"].into_iter().chain(options.split_whitespace());
    let import = Command::parse_from(words).import;
    let reading = import.file.reading(import.redate);
    let mut rows = Vec::new();
    let accept = |entry: super::convert::Entry| {
        rows.push(entry.row);
        true
    };
    let fault = read_file(file, &reading, accept).err();
    Outcome { rows, fault }
}

fn read(input: impl AsRef<[u8]>, options: &str) -> Outcome {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(input.as_ref()).unwrap();
    file.rewind().unwrap();
    read_from(&file, options)
}

fn read_pipe(input: &str, options: &str) -> Outcome {
    let (reader, mut writer) = std::io::pipe().unwrap();
    writer.write_all(input.as_bytes()).unwrap();
    drop(writer);
    read_from(&File::from(OwnedFd::from(reader)), options)
}

impl Outcome {
    #[track_caller]
    fn rows(self) -> Vec<Row> {
        assert!(self.fault.is_none(), "{:?}", self.fault);
        self.rows
    }

    #[track_caller]
    fn ids(self) -> Vec<String> {
        self.rows().into_iter().map(|row| row.event.event_id).collect()
    }

    #[track_caller]
    fn assert_rows(self, expect: &[&str]) {
        assert_eq!(self.rows().iter().map(describe).collect::<Vec<_>>(), expect);
    }

    /// Asserts the number of rows before the fault, its line, and a part of its message.
    #[track_caller]
    fn assert_fault(self, rows: usize, line: u64, part: &str) {
        let FaultAt { line: found, fault } = self.fault.expect("a fault");
        assert!(fault.describe().contains(part), "{}", fault.describe());
        assert_eq!((self.rows.len(), found), (rows, line), "{fault}");
    }
}

/// The fields that a row has, except its id.
fn describe(row: &Row) -> String {
    let event = &row.event;
    let time = match row.time {
        RowTime::At(time_us) => jiff::Timestamp::from_microsecond(time_us).unwrap().to_string(),
        _ => String::new(),
    };
    let findings: Vec<_> = row.findings.iter().map(|it| format!("{it:?}")).collect();
    let mut text = format!("{} {}", event.stream_id, event.event_type);
    for (name, value) in [
        ("version", row.version().map_or_default(|it| it.to_string())),
        ("time", time),
        ("data", String::from_utf8_lossy(&event.data).into_owned()),
        ("as", event.data_content_type.clone()),
        ("metadata", String::from_utf8_lossy(&event.metadata).into_owned()),
        ("tags", event.tags.join("+")),
        ("correlation", event.correlation_id().to_owned()),
        ("found", findings.join("+").replace("+MissingId", "").replace("MissingId", "")),
    ] {
        if !value.is_empty() {
            write!(text, " {name}={value}").unwrap();
        }
    }
    text
}

#[test]
fn options_of_files_conflict_with_a_database() {
    for option in ["--dry-run", "--renumber", "--column=stream=a", "--time-zone=UTC", "--decode"] {
        assert!(Command::try_parse_from(["import", "events", option]).is_ok(), "{option}");
        assert!(
            Command::try_parse_from(["import", "--from=esdb://a", option]).is_err(),
            "{option}"
        );
    }
    assert!(Command::try_parse_from(["import", "--from=esdb://a", "--preserve"]).is_ok());
}

#[test]
fn first_pass_leaves_a_wrong_file_early() {
    let import = Command::parse_from(["import", "events.json"]).import;
    let reading = import.file.reading(import.redate);
    let wrong = "{ a line of a log\n".repeat(10 * LEADING_FAULTS_MAX);
    let mut rest = wrong.as_bytes();
    assert!(super::passes::check(&mut rest, &reading).is_ok());
    assert!(rest.len() > wrong.len() / 2);
    assert!(read(&wrong, "").fault.is_some());
}

#[test]
fn row_of_countless_columns_is_refused() {
    let fault = read("a,".repeat(2 * COLUMNS_MAX), "").fault;
    assert!(format!("{fault:?}").contains("more than 16384 columns"), "{fault:?}");
}
