//! The options that say how a file is read.

use jiff::tz::TimeZone;

use super::field::ColumnChoice;
use super::time_format::TimeFormat;
use super::times::parse_zone;

#[derive(Debug, Clone, Default, clap::Args)]
#[group(conflicts_with = "from")]
pub struct ReadOptions {
    /// The format of the file. Default: by its content.
    #[arg(long)]
    pub format: Option<FileFormat>,
    /// The character between the columns of CSV, or `tab`. Default: by the header.
    #[arg(long, value_name = "CHARACTER", value_parser = parse_delimiter)]
    pub delimiter: Option<u8>,
    /// Take a field from the column or key with this name, or from none if the name is empty. Can be repeated.
    #[arg(long = "column", value_name = "FIELD=NAME")]
    pub columns: Vec<ColumnChoice>,
    /// Where the columns go that belong to no field. Default: they become the data, if no column has that.
    #[arg(long, value_name = "TARGET")]
    pub other_columns: Option<OtherColumns>,
    /// Put this text before the name of each stream.
    #[arg(long, value_name = "TEXT")]
    pub stream_prefix: Option<String>,
    /// A name for this file. Its rows without id and version then differ from equal rows of other files.
    #[arg(long, value_name = "NAME", conflicts_with = "from", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub source: Option<String>,
    /// The version of the first event of a stream in the file. Default: 0.
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    pub first_version: Option<i64>,
    /// Ignore the versions of the file. The store numbers the events of each stream in their order.
    #[arg(long, conflicts_with_all = ["first_version", "fill_gaps"])]
    pub renumber: bool,
    /// The zone of times that have none, such as UTC, +02:00 or Europe/Berlin.
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true, value_parser = parse_zone)]
    pub time_zone: Option<TimeZone>,
    /// The form of times that are not in ISO 8601, as for strftime, such as '%d/%m/%Y %H:%M'. %{TEXT} skips a text.
    #[arg(long, value_name = "FORMAT")]
    pub time_format: Option<TimeFormat>,
    /// Store the content of data and metadata that are strings with JSON or with the hexadecimal form of bytea.
    #[arg(long)]
    pub decode: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum FileFormat {
    /// JSON lines, or an array of objects.
    #[value(alias = "jsonl", alias = "ndjson")]
    Json,
    /// CloudEvents 1.0 as JSON lines, or as a batch.
    Cloudevents,
    /// A table with a header.
    #[value(alias = "tsv")]
    Csv,
    /// The text form of PostgreSQL's COPY: JSON lines, or a table with a header.
    Copy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum OtherColumns {
    /// They become a JSON object.
    Data,
    /// They are added to the metadata.
    Metadata,
    /// They are not stored.
    Ignore,
}

impl ReadOptions {
    /// Whether the lines of an export mean what they meant to the exporting store.
    pub fn reads_exports(&self) -> bool {
        self.columns.is_empty() && !self.decode && self.format != Some(FileFormat::Cloudevents)
    }
}

fn parse_delimiter(text: &str) -> Result<u8, &'static str> {
    match text.as_bytes() {
        b"tab" | br"\t" => Ok(b'\t'),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err("must be one ASCII character other than a quote, or `tab`"),
    }
}
