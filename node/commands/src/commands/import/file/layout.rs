//! Decides which column of a record has which field.

use super::cloud_event::ATTEMPT;
use super::fault::{Fault, listed, quoted};
use super::field::{Field, find_column};
use super::options::{OtherColumns, ReadOptions};
use super::record::{Cell, Dialect, Record};

/// The keys of a printed event that describe its place in the old store.
const PRINTED_KEYS: [&str; 3] = ["position", "upcast_error", "traceparent"];

pub const COLUMN_HINT: &str = "`--column FIELD=NAME` names the column of a field; the first row of a table must have \
     the names of its columns";
const OTHERS_HINT: &str = "`--other-columns metadata` keeps such columns, `--other-columns ignore` leaves them out, \
     and `--column FIELD=NAME` gives one to a field";

/// The meaning of the columns in all records that have the same names.
#[derive(Debug)]
pub struct Layout {
    dialect: Dialect,
    names: Vec<String>,
    columns: [Option<usize>; Field::COUNT],
    /// The columns without a field, sorted by name so that their order in the file changes no event.
    others: Vec<usize>,
    pub others_go_to: OtherColumns,
}

impl Layout {
    pub fn new(record: &Record<'_>, options: &ReadOptions) -> Result<Self, Fault> {
        let mut layout = Self {
            dialect: record.dialect,
            names: record.names().map(str::to_owned).collect(),
            columns: [None; Field::COUNT],
            others: Vec::new(),
            others_go_to: OtherColumns::Ignore,
        };
        let mut sorted: Vec<_> = (0..layout.names.len()).collect();
        sorted.sort_by_key(|index| &layout.names[*index]);
        let is_twice = |pair: &&[usize]| layout.names[pair[0]] == layout.names[pair[1]];
        if let Some(pair) = sorted.windows(2).find(is_twice) {
            let message = format!("two columns have the name {}", quoted(&layout.names[pair[0]]));
            return Err(layout.fault(message, "rename one of them"));
        }
        layout.assign_columns(options)?;
        sorted.retain(|index| !layout.columns.contains(&Some(*index)));
        layout.others = sorted;
        layout.place_others(options)?;
        Ok(layout)
    }

    pub fn fits(&self, record: &Record<'_>) -> bool {
        self.dialect == record.dialect && record.names().eq(self.names.iter().map(String::as_str))
    }

    /// The index of the column that has a field.
    pub const fn column(&self, field: Field) -> Option<usize> {
        self.columns[field as usize]
    }

    /// The cells without a field.
    pub fn others<'a>(&self, record: &'a Record<'a>) -> impl Iterator<Item = &'a Cell<'a>> {
        self.others.iter().map(|index| &record.cells[*index])
    }

    /// Says which columns become the data without an option. One of them may be meant as a field.
    pub fn describe_default(&self, options: &ReadOptions) -> Option<String> {
        let is_default = options.other_columns.is_none() && self.others_go_to == OtherColumns::Data;
        is_default.then(|| format!("the data are an object of the columns {}", self.list_others()))
    }

    fn assign_columns(&mut self, options: &ReadOptions) -> Result<(), Fault> {
        let names = self.names.iter().map(String::as_str);
        for choice in &options.columns {
            let Some(name) = &choice.column else { continue };
            let column = find_column(names.clone(), name);
            let is_required = matches!(choice.field, Field::Stream | Field::Type);
            // An object may lack a key that others have.
            if column.is_none() && (is_required || self.dialect == Dialect::Table) {
                return Err(self.fault(describe_absent(name, names), COLUMN_HINT));
            }
            self.columns[choice.field as usize] = column;
        }
        let chosen = self.columns;
        let free = (0..).zip(names.clone());
        let free = free.map(|(index, name)| if chosen.contains(&Some(index)) { "" } else { name });
        for field in Field::all().filter(|field| !is_chosen(*field, options)) {
            let mut defaults = field.names(self.dialect).iter();
            self.columns[field as usize] = defaults.find_map(|it| find_column(free.clone(), it));
        }
        let Some(field) =
            [Field::Stream, Field::Type].into_iter().find(|it| self.column(*it).is_none())
        else {
            return Ok(());
        };
        let message = match self.dialect {
            Dialect::CloudEvent => format!(
                "the CloudEvent has no `{}` for the field `{}`; it has",
                field.names(self.dialect)[0],
                field.name()
            ),
            _ => format!("missing field `{}`; the columns are", field.name()),
        };
        Err(self.fault(format!("{message} {}", listed(names)), COLUMN_HINT))
    }

    fn place_others(&mut self, options: &ReadOptions) -> Result<(), Fault> {
        let is_data = |field| matches!(field, Field::Data | Field::DataBase64);
        let has_data = Field::all().any(|field| is_data(field) && self.column(field).is_some())
            || options.columns.iter().any(|it| is_data(it.field) && it.column.is_some());
        let target = options.other_columns.or(match self.dialect {
            Dialect::CloudEvent => Some(OtherColumns::Metadata),
            // An unknown key is more likely a misspelt field.
            Dialect::Json if options.columns.is_empty() => None,
            Dialect::Json | Dialect::Table => Some(OtherColumns::Data),
        });
        let target = target.filter(|target| !(has_data && *target == OtherColumns::Data));
        let unstored: &[&str] = match (self.dialect, target) {
            (Dialect::Json, None) => &PRINTED_KEYS,
            (Dialect::CloudEvent, _) => &[ATTEMPT],
            _ => &[],
        };
        self.others.retain(|index| !unstored.contains(&self.names[*index].as_str()));
        if self.others.is_empty() {
            return Ok(());
        }
        self.others_go_to = target.ok_or_else(|| {
            let others = self.list_others();
            let message = format!("unknown field {others}; the fields are {}", Field::list());
            self.fault(message, OTHERS_HINT)
        })?;
        Ok(())
    }

    fn list_others(&self) -> String {
        listed(self.others.iter().map(|index| self.names[*index].as_str()))
    }

    /// The header of a table applies to the whole file, and the keys of an object to one line.
    fn fault(&self, message: String, hint: &'static str) -> Fault {
        let refused = Fault::Refused { message, hint };
        if self.dialect == Dialect::Table { refused } else { Fault::Invalid(refused.describe()) }
    }
}

/// Whether `--column` names the field.
pub fn is_chosen(field: Field, options: &ReadOptions) -> bool {
    options.columns.iter().any(|choice| choice.field == field)
}

pub fn describe_absent<'a>(name: &str, columns: impl IntoIterator<Item = &'a str>) -> String {
    format!("no column has the name {}; the columns are {}", quoted(name), listed(columns))
}
