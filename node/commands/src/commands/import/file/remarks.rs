//! The notices about a file as a whole.

use reckon_import::{Finding, Findings, RowTime};

use super::convert::{Entry, Origin};
use super::entries::Reading;
use super::versions::LateStreams;
use crate::input::lines::describe_empty;

/// What the entries so far give cause to say.
#[derive(Debug)]
pub struct Remarks<'a> {
    reading: &'a Reading,
    notices: Vec<String>,
    late: LateStreams,
    has_entries: bool,
    has_foreign_times: bool,
}

impl<'a> Remarks<'a> {
    pub fn new(reading: &'a Reading) -> Self {
        Self {
            reading,
            notices: Vec::new(),
            late: LateStreams::default(),
            has_entries: false,
            has_foreign_times: false,
        }
    }

    pub fn add(&mut self, entry: &mut Entry) {
        self.notices.extend(entry.notice.take());
        self.late.add(&entry.row);
        self.has_entries = true;
        self.has_foreign_times |=
            entry.origin == Origin::Foreign && matches!(entry.row.time, RowTime::At(_));
    }

    /// The notices about the events so far. `has_new_events`: the store lacked some of them.
    pub fn take(&mut self, findings: &Findings, has_new_events: bool) -> Vec<String> {
        let mut notices = std::mem::take(&mut self.notices);
        if findings
            .counts()
            .any(|(it, _)| matches!(it, Finding::JsonInString | Finding::HexInString))
        {
            notices.push("with --decode, an import stores the content of such strings".to_owned());
        }
        if self.has_foreign_times && has_new_events && !self.reading.preserves {
            notices.push(
                "the times of the file are kept only as occurred_at_us, and reads by time use the time of the import; \
                 with --preserve, an empty store records the events at their own times"
                    .to_owned(),
            );
        }
        notices
    }

    /// Like [`Self::take`], at the end of the file.
    pub fn finish(mut self, findings: &Findings, has_new_events: bool) -> Vec<String> {
        let Reading { file, from_line, preserves, .. } = self.reading;
        let mut notices = self.take(findings, has_new_events);
        if !self.has_entries {
            notices.push(describe_empty(file, *from_line));
        }
        notices.extend(self.late.describe().filter(|_| *from_line <= 1));
        notices.extend(self.late.describe_gap().filter(|_| !preserves));
        notices
    }
}
