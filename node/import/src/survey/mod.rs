//! A dry run: finds what an import would change or refuse, without a store.

mod parts;
mod versions;

use std::collections::{HashMap, HashSet};
use std::io;

use reckon_api::{canonical_id, v1};
use serde::Serialize;
use twox_hash::XxHash3_64;

use self::parts::{Entry, Parts};
use self::versions::StreamVersions;
use crate::comparison::hash_content;
use crate::count;
use crate::findings::{Finding, Findings};
use crate::limits::{OVERTAKING_POSITIONS_MAX, SAMPLE_EVENTS};
use crate::loader::{Rules, Versions};
use crate::row::{Place, Row, RowTime};
use crate::storable::find_obstacle;
use crate::timeline::{Timeline, now};

/// The rows so far. Their ids and versions are kept in temporary files, with 24 bytes for each.
#[derive(Debug)]
pub struct Survey {
    rules: Rules,
    timeline: Timeline,
    ids: Parts,
    versions: Parts,
    /// Makes a place from its number.
    place_of: fn(i64) -> Place,
    result: Surveyed,
}

/// The result of a dry run.
#[derive(Debug, Default, Serialize)]
pub struct Surveyed {
    pub events: u64,
    pub streams: u64,
    pub findings: Findings,
    /// The number of problems at which an import with the same options would stop.
    pub obstacles: u64,
    /// The first events, as they would be stored.
    #[serde(skip)]
    pub samples: Vec<v1::Event>,
    #[serde(skip)]
    rules: Rules,
}

impl Survey {
    pub fn new(rules: Rules) -> Self {
        Self {
            rules,
            timeline: Timeline::new(),
            ids: Parts::new(),
            versions: Parts::new(),
            place_of: Place::Position,
            result: Surveyed { rules, ..Surveyed::default() },
        }
    }

    /// Sets the first time that the source has, for rows before it that have none.
    pub fn begin_at(&mut self, time_us: i64) {
        self.timeline.begin_at(time_us);
    }

    /// Counts a record that the source cannot convert.
    pub fn add_unreadable(&mut self, place: Place) {
        self.result.events += 1;
        self.result.findings.add(Finding::Unreadable, place);
    }

    /// Fails if a temporary file cannot be written.
    pub fn add(&mut self, row: Row) -> io::Result<()> {
        let content = hash_content(&row);
        let is_unsorted = self.rules.refuses_redating() && self.timeline.is_unsorted(&row);
        let Row { mut event, time, place, follows_removal, mut findings, .. } = row;
        if self.rules.versions != Versions::Assigned {
            findings.extend(self.timeline.date(&mut event, time, now()).filter(|_| !is_unsorted));
        } else if let RowTime::At(time_us) = time {
            event.occurred_at_us.get_or_insert(time_us);
        }
        findings.extend(find_obstacle(&event));
        for finding in findings {
            self.result.findings.add(finding, place);
        }
        let number = self.number_of(place);
        let id = XxHash3_64::oneshot(canonical_id(&event.event_id).as_bytes());
        let stream = XxHash3_64::oneshot(event.stream_id.as_bytes());
        self.ids.add(Entry { key: id, value: content, place: number })?;
        if is_unsorted {
            self.versions.add(Entry { key: stream, value: UNSORTED, place: number })?;
        }
        if follows_removal {
            self.versions.add(Entry { key: stream, value: event.version, place: AFTER_REMOVAL })?;
        }
        self.versions.add(Entry { key: stream, value: event.version, place: number })?;
        self.result.events += 1;
        if self.result.samples.len() < SAMPLE_EVENTS {
            self.add_sample(event);
        }
        Ok(())
    }

    pub fn finish(mut self) -> io::Result<Surveyed> {
        let result = &mut self.result;
        let place_of = self.place_of;
        let is_table = matches!(place_of(0), Place::Position(_));
        let mut repeats = HashSet::new();
        self.ids.drain(|entries| {
            let mut contents = HashMap::new();
            for entry in entries {
                match *contents.entry(entry.key).or_insert((entry.value, entry.place)) {
                    (_, first) if first == entry.place => {}
                    (content, _) if content != entry.value => {
                        result.findings.add(Finding::ReusedId, place_of(entry.place));
                    }
                    _ if is_table => {
                        result.findings.add(Finding::RepeatedRow, place_of(entry.place));
                    }
                    // A file may repeat a line, which is then stored once.
                    _ => _ = repeats.insert(entry.place),
                }
            }
        })?;
        let reach = if is_table { OVERTAKING_POSITIONS_MAX } else { 0 };
        self.versions.drain(|entries| {
            let mut found = |finding, place| result.findings.add(finding, place_of(place));
            let mut streams: HashMap<_, StreamVersions> = HashMap::new();
            for entry in entries.filter(|entry| !repeats.contains(&entry.place)) {
                let stream = streams.entry(entry.key).or_default();
                match entry.place {
                    AFTER_REMOVAL => stream.skip_to(entry.value),
                    place if entry.value == UNSORTED => found(Finding::UnsortedTime, place),
                    place => stream.add(entry.value, place, reach, &mut found),
                }
            }
            result.streams += streams.len() as u64;
            for stream in streams.into_values() {
                stream.finish(&mut found);
            }
        })?;
        let obstacles = result.findings.counts().filter(|(finding, _)| result.stops_at(*finding));
        result.obstacles = obstacles.map(|(_, events)| events).sum();
        Ok(self.result)
    }

    fn number_of(&mut self, place: Place) -> i64 {
        match place {
            Place::Position(position) => position,
            Place::Line(number) | Place::Revision(number) => {
                self.place_of = |number| Place::Line(number.cast_unsigned());
                number.cast_signed()
            }
        }
    }

    fn add_sample(&mut self, mut event: v1::Event) {
        let samples = &mut self.result.samples;
        if event.version == Row::NO_VERSION || self.rules.versions == Versions::Assigned {
            event.version =
                samples.iter().filter(|it| it.stream_id == event.stream_id).count() as u64;
        }
        event.position = samples.len() as u64;
        event.schema_version = event.schema_version.max(1);
        for content_type in [&mut event.data_content_type, &mut event.metadata_content_type] {
            if content_type.is_empty() {
                crate::printed::JSON.clone_into(content_type);
            }
        }
        samples.push(event);
    }
}

/// In place of a place: the versions below that of the entry were removed.
const AFTER_REMOVAL: i64 = i64::MIN;
/// In place of a version: the time of the row steps back too far. That counts only if the row repeats no other.
const UNSORTED: u64 = Row::NO_VERSION - 1;

impl Surveyed {
    /// A line for each finding, and a summary.
    pub fn lines(&self) -> Vec<String> {
        let label = |finding| if self.stops_at(finding) { "problem" } else { "change" };
        let findings = self.findings.describe();
        let mut lines: Vec<_> =
            findings.map(|(it, text)| format!("{}: {text}", label(it))).collect();
        lines.push(format!(
            "{} in {}, {}; nothing is stored, and the schemas, keys and events of a store are not considered",
            count(self.events, "event"),
            count(self.streams, "stream"),
            count(self.obstacles, "problem")
        ));
        lines
    }

    fn stops_at(&self, finding: Finding) -> bool {
        let Rules { versions, fill_gaps, replace_reused_ids, skip_unstorable, .. } = self.rules;
        match finding {
            Finding::FutureTime
            | Finding::InvalidStream
            | Finding::InvalidName
            | Finding::TooLarge => !skip_unstorable,
            Finding::ReusedId => !replace_reused_ids,
            Finding::LateBeginning => versions == Versions::Whole && !fill_gaps,
            Finding::VersionGap => versions != Versions::Assigned && !fill_gaps,
            Finding::GuessedTime => self.rules.refuses_redating(),
            Finding::UnsortedTime
            | Finding::RepeatedRow
            | Finding::VersionOrder
            | Finding::Unreadable => true,
            Finding::EarlierTime
            | Finding::MissingTime
            | Finding::ForeignId
            | Finding::MissingId
            | Finding::DecodedData
            | Finding::JsonInString
            | Finding::HexInString
            | Finding::DataNotJson
            | Finding::LateCommit
            | Finding::OvertakenVersion => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn survey(rules: Rules, rows: impl IntoIterator<Item = Row>) -> Surveyed {
        let mut survey = Survey::new(Rules { versions: Versions::Whole, ..rules });
        for row in rows {
            survey.add(row).unwrap();
        }
        survey.finish().unwrap()
    }

    fn faulty_rows() -> Vec<Row> {
        let places = [("a", 0), ("a", 2), ("a", 0), ("late", 4), ("$a", 0), ("b", 0), ("b", 1)];
        let row = |((stream, version), number)| Row::numbered(number, stream, version, 9 - number);
        let mut rows: Vec<_> = places.into_iter().zip(1..).map(row).collect();
        rows[5].event.event_id = rows[0].event.event_id.clone();
        rows[6].event.data = vec![0; 1 << 20].into();
        rows
    }

    #[test]
    fn each_kind_of_problem_is_counted() {
        let result = survey(Rules::default(), faulty_rows());
        let expected = r#"{"events":7,"streams":4,"findings":{"earlier_time":6,"reused_id":1,"late_beginning":1,"version_gap":1,"version_order":1,"invalid_stream":1,"too_large":1},"obstacles":6}"#;
        assert_eq!(serde_json::to_string(&result).unwrap(), expected);
    }

    #[test]
    fn options_leave_only_the_wrong_order() {
        let rules = Rules {
            fill_gaps: true,
            replace_reused_ids: true,
            skip_unstorable: true,
            ..Rules::default()
        };
        let lines = survey(rules, faulty_rows()).lines();
        let problems: Vec<_> = lines.iter().filter(|it| it.starts_with("problem")).collect();
        assert_eq!(problems.len(), 1);
        assert!(problems[0].contains("1 event at position 3"), "{problems:?}");
    }

    #[test]
    fn equal_rows_are_a_problem_despite_options() {
        let row = Row::numbered(1, "a", Row::NO_VERSION, 1);
        let again = Row { place: Place::Position(2), ..row.clone() };
        let result = survey(Rules { replace_reused_ids: true, ..Rules::default() }, [row, again]);
        assert_eq!(result.findings.counts().collect::<Vec<_>>(), [(Finding::RepeatedRow, 1)]);
        assert_eq!(result.obstacles, 1);
    }

    #[test]
    fn long_stream_passes_through_the_temporary_file() {
        let rows = (0..5_000)
            .map(|it| Row::numbered(it, "a", it.cast_unsigned() + u64::from(it > 4_000), 1));
        let result = survey(Rules::default(), rows);
        assert_eq!(result.findings.counts().collect::<Vec<_>>(), [(Finding::VersionGap, 1)]);
    }
}
