//! Reads a whole file without a store, and shows what an import would store, change and refuse.

use std::io::{self, BufRead};

use reckon_import::{Finding, Place, Row, Rules, Survey, Surveyed};

use super::convert::Entry;
use super::entries::{Entries, Reading};
use super::fault::FaultAt;
use super::limits::DESCRIBED_FAULTS_MAX;
use super::passes::{decode, line_of, open};
use super::remarks::Remarks;
use super::versions::{may_count_from_one, refuse_first_version};
use crate::event_json::Printed;
use crate::failure::Failure;
use crate::output::Output;
use crate::output::progress::ProgressLine;
use crate::output::words::count;

pub fn run(reading: &Reading, rules: Rules, output: &mut Output) -> Result<(), Failure> {
    let file = open(&reading.file)?;
    let entries =
        Entries::new(decode(&file), reading).map_err(|it| it.into_failure(&reading.file, 0))?;
    let Outcome { surveyed, faults, notices } = DryRun::new(reading, rules)
        .survey(entries)
        .map_err(|source| Failure::Input { name: "a temporary file".to_owned(), source })?;
    if output.is_json() {
        output.json(&surveyed)?;
    } else {
        surveyed.samples.iter().try_for_each(|event| output.json(&Printed::from(event)))?;
        surveyed.lines().iter().try_for_each(|line| output.line(line))?;
    }
    let mut faults = faults.into_iter().map(|(line, text)| format!("line {line}: {text}"));
    let example = faults.next().map_or_default(|text| format!(", such as in {text}"));
    output.notices(notices.into_iter().chain(faults))?;
    output.flush()?;
    if surveyed.obstacles == 0 {
        return Ok(());
    }
    let message = format!("the file has {}{example}", count(surveyed.obstacles, "problem"));
    Err(Failure::Source { message, retryable: false })
}

/// The result of a dry run.
struct Outcome {
    surveyed: Surveyed,
    faults: Vec<(u64, String)>,
    notices: Vec<String>,
}

struct DryRun<'a> {
    reading: &'a Reading,
    survey: Survey,
    remarks: Remarks<'a>,
    /// The first faults, each with its line.
    faults: Vec<(u64, String)>,
    /// The lines with a fault whose rows the survey has accepted.
    refused_lines: Vec<u64>,
}

impl<'a> DryRun<'a> {
    fn new(reading: &'a Reading, rules: Rules) -> Self {
        Self {
            reading,
            survey: Survey::new(rules),
            remarks: Remarks::new(reading),
            faults: Vec::new(),
            refused_lines: Vec::new(),
        }
    }

    fn survey(mut self, mut entries: Entries<'_, impl BufRead>) -> io::Result<Outcome> {
        let mut progress = ProgressLine::start();
        for (index, read) in entries.by_ref().enumerate() {
            match read {
                Ok(entry) => self.add(entry, index == 0)?,
                Err(fault) => {
                    self.survey.add_unreadable(Place::Line(fault.line));
                    self.describe(&fault);
                }
            }
            progress.show(|| format!("{} read", count(index as u64, "record")));
        }
        if let Some(doubt) = entries.doubts.find_open() {
            self.refuse(&doubt);
        }
        let mut surveyed = self.survey.finish()?;
        for line in self.refused_lines {
            surveyed.findings.add(Finding::Unreadable, Place::Line(line));
            surveyed.obstacles += 1;
        }

        let notices = self.remarks.finish(&surveyed.findings, true);
        Ok(Outcome { surveyed, faults: self.faults, notices })
    }

    fn add(&mut self, mut entry: Entry, is_first: bool) -> io::Result<()> {
        self.remarks.add(&mut entry);
        if is_first && may_count_from_one(&entry, self.reading) {
            self.refuse(&refuse_first_version(&entry.row));
        }
        let Entry { mut row, disorder, .. } = entry;
        // The survey checks versions as a store does that preserves them.
        if !self.reading.preserves {
            row.event.version = Row::NO_VERSION;
            row.event.epoch_us = 0;
            row.follows_removal = false;
            row.findings.extend(disorder.is_some().then_some(Finding::VersionOrder));
        }
        if let Some(fault) = disorder {
            self.describe(&fault.at(line_of(&row)));
        }
        self.survey.add(row)
    }

    fn refuse(&mut self, fault: &FaultAt) {
        self.refused_lines.push(fault.line);
        self.faults.push((fault.line, fault.fault.describe()));
    }

    fn describe(&mut self, FaultAt { line, fault }: &FaultAt) {
        if self.faults.len() < DESCRIBED_FAULTS_MAX {
            let text = fault.describe();
            if self.faults.iter().all(|(_, earlier)| *earlier != text) {
                self.faults.push((*line, text));
            }
        }
    }
}
