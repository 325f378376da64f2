//! Says for how many events a filter or an upcast has failed, or the data was erased.

use std::num::NonZeroU64;

use reckon_api::v1;
use serde::Serialize;

use crate::failure::Failure;
use crate::output::Output;
use crate::output::words::count;

/// The failures of one answer. In the JSON format they are fields, unless there are none.
#[derive(Debug, Default, Serialize)]
pub struct Failures {
    #[serde(rename = "filter_failures", skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "filter_events")]
    pub filter: Option<v1::FilterFailures>,
    #[serde(rename = "upcast_failures", skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "upcast_events")]
    pub upcast: Option<v1::UpcastFailures>,
    #[serde(rename = "erased_events", skip_serializing_if = "Option::is_none")]
    pub erased: Option<NonZeroU64>,
}

impl Failures {
    pub const fn of_filter(filter: Option<v1::FilterFailures>) -> Self {
        Self { filter, upcast: None, erased: None }
    }

    /// Counts the event if it lacks its upcast.
    pub fn add_event(&mut self, event: &v1::Event) {
        if event.upcast_error.is_empty() {
            return;
        }
        let failures = self.upcast.get_or_insert_with(|| v1::UpcastFailures {
            events: 0,
            first_position: event.position,
            first_error: event.upcast_error.clone(),
        });
        failures.events += 1;
    }

    /// Prints a notice for each kind of failure. A value that the filter cannot use may hide a selected event.
    pub fn report(&self, output: &mut Output) -> Result<(), Failure> {
        let mut notices = self.notices();
        if self.filter.is_some_and(|it| it.unusable_values() > 0)
            && let Some(of_filter) = notices.next()
        {
            output.report_lack(&of_filter)?;
        }
        notices.try_for_each(|notice| output.notice(&notice))
    }

    pub fn notices(&self) -> impl Iterator<Item = String> {
        let filter = self.filter.map(|it| {
            let why = match it.missing_fields {
                0 => "a value has another type or is invalid".to_owned(),
                missing if missing == it.events => "a field is missing or null; check its name, or test it with has()".to_owned(),
                missing => format!("a field is missing in {missing}, and a value has another type or is invalid in the others"),
            };
            let (events, position) = (count(it.events, "event"), it.first_position);
            format!("the expression failed and counted as false for {events}, first at position {position}: {why}")
        });
        let upcast = self.upcast.as_ref().map(|it| {
            let (events, position) = (count(it.events, "event"), it.first_position);
            format!("{events} did not reach the current schema version, first at position {position}: {}", it.first_error)
        });
        let erased = self
            .erased
            .map(|it| format!("the answer lacks {} with erased data", count(it.get(), "event")));
        filter.into_iter().chain(upcast).chain(erased)
    }
}

#[allow(clippy::ref_option, reason = "serde passes a reference to the field")]
fn filter_events<S: serde::Serializer>(
    of: &Option<v1::FilterFailures>,
    to: S,
) -> Result<S::Ok, S::Error> {
    of.map(|failures| failures.events).serialize(to)
}

#[allow(clippy::ref_option, reason = "serde passes a reference to the field")]
fn upcast_events<S: serde::Serializer>(
    of: &Option<v1::UpcastFailures>,
    to: S,
) -> Result<S::Ok, S::Error> {
    of.as_ref().map(|failures| failures.events).serialize(to)
}
