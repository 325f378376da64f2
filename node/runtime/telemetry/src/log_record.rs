//! Converts a log line to a record of OTLP. The bridge of the library cannot hide secrets in the fields.

use std::fmt;

use opentelemetry::logs::{AnyValue, LogRecord, Severity};
use tracing::field::{Field, Visit};
use tracing::{Event, Level};

/// Returns a text without its secrets.
pub type Hide = fn(&str) -> String;

pub(crate) fn fill(record: &mut impl LogRecord, event: &Event<'_>, hide: Hide) {
    let metadata = event.metadata();
    record.set_target(metadata.target());
    record.set_event_name(metadata.name());
    record.set_severity_text(metadata.level().as_str());
    record.set_severity_number(match *metadata.level() {
        Level::TRACE => Severity::Trace,
        Level::DEBUG => Severity::Debug,
        Level::INFO => Severity::Info,
        Level::WARN => Severity::Warn,
        Level::ERROR => Severity::Error,
    });
    event.record(&mut Fields { record, hide });
}

struct Fields<'a, R> {
    record: &'a mut R,
    hide: Hide,
}

impl<R: LogRecord> Visit for Fields<'_, R> {
    fn record_str(&mut self, field: &Field, value: &str) {
        let shown = AnyValue::from((self.hide)(value));
        match field.name() {
            "message" => self.record.set_body(shown),
            name => self.record.add_attribute(name, shown),
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }

    fn record_error(&mut self, _: &Field, error: &(dyn std::error::Error + 'static)) {
        self.record.add_attribute("exception.message", (self.hide)(&error.to_string()));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.record.add_attribute(field.name(), value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.record.add_attribute(field.name(), value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.record.add_attribute(field.name(), value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        match i64::try_from(value) {
            Ok(value) => self.record_i64(field, value),
            Err(_) => self.record_debug(field, &value),
        }
    }

    fn record_u128(&mut self, field: &Field, value: u128) {
        match u64::try_from(value) {
            Ok(value) => self.record_u64(field, value),
            Err(_) => self.record_debug(field, &value),
        }
    }
}
