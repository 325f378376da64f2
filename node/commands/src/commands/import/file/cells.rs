//! Reads the fields of an event from the cells of a record.

use reckon_api::v1;
use reckon_import::{Finding, RowTime, take_references};

use super::fault::Fault;
use super::field::Field;
use super::layout::Layout;
use super::options::{OtherColumns, ReadOptions};
use super::payload::Payload;
use super::record::{Dialect, Record, Value};
use super::times::parse_time;
use super::values::{parse_flag, parse_name, parse_tags, parse_whole};
use crate::arguments::time::check_microseconds;
use crate::event_json::{PRINTED_KEYS, payload_bytes};

/// A record whose columns have a meaning.
pub struct Cells<'a> {
    pub record: &'a Record<'a>,
    pub layout: &'a Layout,
    pub options: &'a ReadOptions,
}

impl<'a> Cells<'a> {
    /// Parses a field. `None`: it is absent, null or empty.
    pub fn get<T>(
        &self,
        field: Field,
        parse: impl FnOnce(Value<'a>) -> Result<T, Fault>,
    ) -> Result<Option<T>, Fault> {
        let Some(index) = self.layout.column(field) else { return Ok(None) };
        let cell = &self.record.cells[index];
        let is_empty = match cell.value {
            Value::Json(json) => json.get() == r#""""#,
            other => other.source().is_empty(),
        };
        let parsed = (!is_empty).then(|| parse(cell.value));
        parsed.transpose().map_err(|fault| fault.in_column(&cell.name))
    }

    /// The event without its id, its version and its recorded time.
    pub fn event(&self) -> Result<(v1::Event, Vec<Finding>), Fault> {
        let stream_id = self.required(Field::Stream)?;
        let event_type = self.required(Field::Type)?;
        let mut data = self.payload(Field::Data, Field::DataBase64, Field::ContentType)?;
        let mut metadata =
            self.payload(Field::Metadata, Field::MetadataBase64, Field::MetadataContentType)?;
        match self.layout.others_go_to {
            OtherColumns::Data => data.extend(self.layout.others(self.record))?,
            OtherColumns::Metadata => metadata.extend(self.layout.others(self.record))?,
            OtherColumns::Ignore => {}
        }
        let mut event = v1::Event {
            stream_id,
            event_type,
            data: data.bytes.into(),
            data_content_type: data.content_type,
            metadata: metadata.bytes.into(),
            metadata_content_type: metadata.content_type,
            tags: self.get(Field::Tags, parse_tags)?.unwrap_or_default(),
            causation_id: self.get(Field::CausationId, parse_name)?,
            correlation_id: self.get(Field::CorrelationId, parse_name)?,
            actor_id: self.get(Field::ActorId, parse_name)?,
            schema_version: self.get(Field::SchemaVersion, parse_whole)?.unwrap_or_default(),
            occurred_at_us: self.instant(Field::OccurredAt, Field::OccurredAtUs, true)?,
            erased: self.get(Field::Erased, parse_flag)?.unwrap_or_default(),
            encryption_key: self.get(Field::EncryptionKey, parse_name)?.unwrap_or_default(),
            ..v1::Event::default()
        };
        take_references(&mut event);
        let mut findings = [data.findings, metadata.findings].concat();
        findings.sort_unstable();
        findings.dedup();
        Ok((event, findings))
    }

    /// When the source has recorded the event. The unit of a time is checked only if it `is_stored`.
    pub fn time(&self, is_stored: bool) -> Result<RowTime, Fault> {
        Ok(self
            .instant(Field::Time, Field::EpochUs, is_stored)?
            .map_or(RowTime::Unrecorded, RowTime::At))
    }

    fn required(&self, field: Field) -> Result<String, Fault> {
        let empty = || Fault::Invalid(format!("the field `{}` is empty", field.name()));
        self.get(field, parse_name)?.ok_or_else(empty)
    }

    /// Reads a time that has a field for its text and one for its microseconds.
    fn instant(
        &self,
        as_text: Field,
        as_number: Field,
        is_stored: bool,
    ) -> Result<Option<i64>, Fault> {
        let time_us = self.get(as_text, |value| parse_time(&value.text()?, self.options))?;
        let number: Option<i64> = self.get(as_number, parse_whole)?;
        // A stored event may have any time.
        let is_printed = PRINTED_KEYS.iter().all(|key| self.record.find(key).is_some());
        if let Some(number) =
            number.and_then(|it| u64::try_from(it).ok()).filter(|_| is_stored && !is_printed)
        {
            check_microseconds(as_number.name(), number).map_err(Fault::Invalid)?;
        }
        if time_us.zip(number).is_some_and(|(one, other)| one != other) {
            return Err(Fault::Invalid(format!(
                "`{}` and `{}` have different values: remove one of them",
                as_text.name(),
                as_number.name()
            )));
        }
        Ok(time_us.or(number))
    }

    fn payload(&self, plain: Field, base64: Field, content_type: Field) -> Result<Payload, Fault> {
        let dialect = self.record.dialect;
        let mut payload = Payload::new(self.get(content_type, parse_name)?.unwrap_or_default());
        let value = self.layout.column(plain).map(|index| self.record.cells[index].value);
        let value = value.filter(|value| !value.source().is_empty());
        if let Some(encoded) = self.get(base64, Value::text)? {
            payload.bytes = payload_bytes(plain.name(), value.map(Value::source), Some(&encoded))
                .map_err(Fault::Invalid)?;
            // In JSON lines, the default content type is that of an append.
            if dialect != Dialect::Json {
                payload.declare_unless_json("application/octet-stream");
            }
        } else if let Some(value) = value {
            payload
                .read(value, dialect, self.options.decode)
                .map_err(|it| it.in_column(plain.name()))?;
        }
        Ok(payload)
    }
}
