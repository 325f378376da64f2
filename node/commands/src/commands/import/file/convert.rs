//! Converts the records of a file to rows: gives them ids, and checks their versions against earlier records.

use reckon_import::{Place, Row, RowTime};

use super::cells::Cells;
use super::cloud_event;
use super::fault::{Fault, quoted};
use super::field::Field;
use super::history::{Fingerprint, History};
use super::layout::{Layout, is_chosen};
use super::options::{FileFormat, ReadOptions};
use super::record::{Dialect, Record};
use super::values::{parse_flag, parse_name, parse_whole};
use crate::event_json::Line;

/// The event of a record.
#[derive(Debug)]
pub struct Entry {
    pub row: Row,
    pub origin: Origin,
    /// The version does not follow that of an earlier record.
    pub disorder: Option<Fault>,
    /// A remark about the file, which this record is the first to cause.
    pub notice: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// A store has printed the line, so its fields are exact and need no checks.
    Export,
    Foreign,
}

/// Converts the records of one pass over a file.
#[derive(Debug)]
pub struct Converter<'a> {
    options: &'a ReadOptions,
    /// The option `--preserve`.
    preserves: bool,
    /// That of the last record.
    layout: Option<Layout>,
    history: History,
    has_described_data: bool,
    has_described_versions: bool,
}

impl<'a> Converter<'a> {
    pub fn new(options: &'a ReadOptions, preserves: bool) -> Self {
        Self {
            options,
            preserves,
            layout: None,
            history: History::default(),
            has_described_data: false,
            has_described_versions: false,
        }
    }

    pub fn convert_export(&self, exported: Line, line: u64) -> Result<Entry, Fault> {
        exported.check_times().map_err(Fault::Invalid)?;
        let follows_removal = exported.is_first_readable();
        let mut event = exported.into_recorded().map_err(Fault::Invalid)?;
        if self.options.renumber {
            event.version = Row::NO_VERSION;
        } else if self.options.first_version.is_some() {
            event.version = self.shift(event.version.cast_signed())?;
        }
        self.add_prefix(&mut event.stream_id);
        let time = match event.epoch_us {
            0 => RowTime::Missing,
            time_us => RowTime::At(time_us.cast_signed()),
        };
        let follows_removal = follows_removal && !self.options.renumber;
        let row = Row { follows_removal, ..Row::new(event, time, Place::Line(line)) };
        Ok(Entry { row, origin: Origin::Export, disorder: None, notice: None })
    }

    pub fn convert(&mut self, record: &Record<'_>, line: u64) -> Result<Entry, Fault> {
        let options = self.options;
        if record.dialect == Dialect::CloudEvent || options.format == Some(FileFormat::Cloudevents)
        {
            cloud_event::check_version(record)?;
        }
        let layout = match self.layout.take().filter(|layout| layout.fits(record)) {
            Some(layout) => layout,
            None => Layout::new(record, options)?,
        };
        let entry = self.convert_cells(&Cells { record, layout: &layout, options }, line);
        self.layout = Some(layout);
        entry
    }

    fn convert_cells(&mut self, cells: &Cells<'_>, line: u64) -> Result<Entry, Fault> {
        let (mut event, findings) = cells.event()?;
        self.add_prefix(&mut event.stream_id);
        let time = cells.time(self.preserves || event.occurred_at_us.is_none())?;
        if self.preserves && time == RowTime::Unrecorded {
            return Err(Fault::Invalid(
                "--preserve needs a time in the field `time` or `epoch_us`; `--column time=NAME` names its column"
                    .to_owned(),
            ));
        }
        let version = self.read_version(cells)?;
        let ordered = version.filter(|_| !self.options.renumber);
        event.version = ordered.map_or(Ok(Row::NO_VERSION), |version| self.shift(version))?;
        let mut row = Row { findings, ..Row::new(event, time, Place::Line(line)) };
        row.follows_removal =
            cells.get(Field::FirstReadable, parse_flag)? == Some(true) && ordered.is_some();
        let id = cells.get(Field::Id, parse_name)?;
        match &id {
            Some(id) if cells.record.dialect == Dialect::CloudEvent => {
                cloud_event::set_id(&mut row, cells.record, id)?;
            }
            Some(id) => row.set_id(id),
            None => self.derive_id(&mut row, version, cells),
        }
        let mut entry = Entry { row, origin: Origin::Foreign, disorder: None, notice: None };
        if let Some(version) = ordered {
            self.check_order(&mut entry, version, id.is_some(), cells);
        }
        if !self.has_described_data && entry.notice.is_none() {
            entry.notice = cells.layout.describe_default(self.options);
            self.has_described_data = entry.notice.is_some();
        }
        Ok(entry)
    }

    /// The version as the file has it. Unless an option needs it, a key `version` of JSON may have any value.
    fn read_version(&self, cells: &Cells<'_>) -> Result<Option<i64>, Fault> {
        let version = cells.get(Field::Version, parse_whole::<i64>);
        let is_needed = self.preserves
            || self.options.first_version.is_some()
            || is_chosen(Field::Version, self.options)
            || cells.record.dialect != Dialect::Json;
        if is_needed && !self.options.renumber {
            return version.map_err(|fault| {
                Fault::Invalid(format!("{fault}; --renumber ignores the versions"))
            });
        }
        Ok(version.ok().flatten().filter(|version| self.options.renumber || *version >= 0))
    }

    fn shift(&self, version: i64) -> Result<u64, Fault> {
        let first = self.options.first_version.unwrap_or_default();
        u64::try_from(version.saturating_sub(first)).map_err(|_negative| Fault::Refused {
            message: format!("the version is {version}, but streams begin at {first}"),
            hint: "set --first-version to the version of the first event of a stream",
        })
    }

    fn add_prefix(&self, stream: &mut String) {
        if let Some(prefix) = &self.options.stream_prefix {
            stream.insert_str(0, prefix);
        }
    }

    /// Equal records get different ids, unless their version shows that they are one event.
    fn derive_id(&mut self, row: &mut Row, version: Option<i64>, cells: &Cells<'_>) {
        let Some(version) = version else {
            let content = Fingerprint::of(cells.record, cells.layout);
            let earlier = self.history.count_earlier(content);
            row.is_anonymous = !matches!(row.time, RowTime::At(_));
            let source = self.options.source.as_ref().map_or_default(|name| format!("/{name}"));
            return row.derive_id(format_args!("{:032x}/{earlier}{source}", content.0));
        };
        let earlier = if self.options.renumber {
            let place = format!("{version}@{}", row.event.stream_id);
            self.history.count_earlier(Fingerprint::of_bytes(place.as_bytes()))
        } else {
            0
        };
        match earlier {
            0 => row.derive_id(version),
            _ => row.derive_id(format_args!("{version}/{earlier}")),
        }
    }

    fn check_order(&mut self, entry: &mut Entry, version: i64, has_id: bool, cells: &Cells<'_>) {
        if self.history.count_earlier(Fingerprint::of(cells.record, cells.layout)) > 0 {
            return;
        }
        let stream = &entry.row.event.stream_id;
        let Some(last) = self.history.find_conflict(stream, version) else { return };
        let message =
            format!("stream {} has version {version} after version {last}", quoted(stream));
        if last > version || self.preserves || !has_id {
            entry.disorder = Some(Fault::Refused {
                message,
                hint: "sort the file by version, and check that no two streams share a name; --renumber ignores the \
                       versions and keeps the order of the file",
            });
        } else if !std::mem::replace(&mut self.has_described_versions, true) {
            entry.notice = Some(format!("{message}; such events keep the order of the file"));
        }
    }
}
