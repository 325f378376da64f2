//! The fields of an event that a column can fill, and their names.

use std::str::FromStr;

use super::record::Dialect;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Field {
    Stream,
    Type,
    Id,
    Version,
    Time,
    EpochUs,
    OccurredAt,
    OccurredAtUs,
    Data,
    DataBase64,
    ContentType,
    Metadata,
    MetadataBase64,
    MetadataContentType,
    Tags,
    CausationId,
    CorrelationId,
    ActorId,
    SchemaVersion,
    FirstReadable,
    Erased,
    EncryptionKey,
}

type Names = &'static [&'static str];

/// Each field in the order of its declaration, with its names and its attribute in CloudEvents. Of two columns with
/// such names, that with the earlier name has the field.
const FIELDS: [(Field, Names, Names); 22] = [
    (Field::Stream, &["stream"], &["subject"]),
    (Field::Type, &["type"], &["type"]),
    (Field::Id, &["event_id", "id"], &["id"]),
    (Field::Version, &["version"], &["reckonversion"]),
    (Field::Time, &["time"], &["time"]),
    (Field::EpochUs, &["epoch_us"], &[]),
    (Field::OccurredAt, &["occurred_at"], &[]),
    (Field::OccurredAtUs, &["occurred_at_us"], &[]),
    (Field::Data, &["data"], &["data"]),
    (Field::DataBase64, &["data_base64"], &["data_base64"]),
    (Field::ContentType, &["data_content_type", "content_type"], &["datacontenttype"]),
    (Field::Metadata, &["metadata"], &[]),
    (Field::MetadataBase64, &["metadata_base64"], &[]),
    (Field::MetadataContentType, &["metadata_content_type"], &[]),
    (Field::Tags, &["tags"], &[]),
    (Field::CausationId, &["causation_id"], &["causationid"]),
    (Field::CorrelationId, &["correlation_id"], &["correlationid"]),
    (Field::ActorId, &["actor_id"], &[]),
    (Field::SchemaVersion, &["schema_version"], &["reckonschemaversion"]),
    (Field::FirstReadable, &["first_readable"], &[]),
    (Field::Erased, &["erased"], &["reckonerased"]),
    (Field::EncryptionKey, &["encryption_key"], &[]),
];

impl Field {
    pub const COUNT: usize = FIELDS.len();

    pub fn all() -> impl Iterator<Item = Self> {
        FIELDS.iter().map(|(field, ..)| *field)
    }

    pub const fn name(self) -> &'static str {
        self.names(Dialect::Json)[0]
    }

    /// The columns that have this field without `--column`.
    pub const fn names(self, dialect: Dialect) -> Names {
        let (_, own, attribute) = FIELDS[self as usize];
        match dialect {
            Dialect::Json | Dialect::Table => own,
            Dialect::CloudEvent => attribute,
        }
    }

    /// All names, for a message.
    pub fn list() -> String {
        let names: Vec<_> =
            Self::all().flat_map(|field| field.names(Dialect::Json)).copied().collect();
        names.join(", ")
    }
}

/// The value of `--column`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ColumnChoice {
    pub field: Field,
    /// `None`: no column has the field.
    pub column: Option<String>,
}

impl FromStr for ColumnChoice {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, column) =
            text.split_once('=').ok_or("must be FIELD=NAME, such as stream=case_id")?;
        let field = Field::all()
            .find(|field| field.names(Dialect::Json).contains(&name.trim()))
            .ok_or_else(|| format!("`{name}` is no field; the fields are {}", Field::list()))?;
        Ok(Self { field, column: Some(column.trim().to_owned()).filter(|it| !it.is_empty()) })
    }
}

/// Finds a column by its exact name, or else regardless of letter case and of spaces in place of underscores.
pub fn find_column<'a>(
    mut columns: impl Iterator<Item = &'a str> + Clone,
    name: &str,
) -> Option<usize> {
    let fold = |byte: u8| if byte == b' ' { b'_' } else { byte.to_ascii_lowercase() };
    let is_alike =
        |it: &str| it.len() == name.len() && it.bytes().map(fold).eq(name.bytes().map(fold));
    columns.clone().position(|column| column == name).or_else(|| columns.position(is_alike))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_has_the_order_of_the_fields() {
        assert!(Field::all().enumerate().all(|(index, field)| field as usize == index));
    }

    #[test]
    fn misspelt_field_is_refused_with_known_names() {
        let error = "steam=a".parse::<ColumnChoice>().unwrap_err();
        assert!(error.starts_with("`steam` is no field; the fields are stream, type,"), "{error}");
    }
}
