//! The values of an event that a move must not change, in the form that source and store share.

use std::borrow::Cow;

use reckon_api::{canonical_id, v1};
use twox_hash::XxHash3_64;

use super::Recorded;
use crate::ids::{id_before_replacement, replacement_of};
use crate::printed::JSON;
use crate::row::{Row, RowTime};
use crate::timeline::{UNDATED_TAG, is_time_tag, tagged_time};

/// Names the first value in which a stored event differs from its row.
pub fn find_difference(row: &Row, stored: &v1::Event) -> Option<&'static str> {
    let recorded = recorded_in(row);
    let expected = Fields::of_row(row, recorded).hashes();
    let stored = Fields::of_stored(stored, recorded).hashes();
    expected.into_iter().zip(stored).find(|(own, other)| own != other).map(|((name, _), _)| name)
}

/// Equal for rows of which a store keeps only the first.
pub(crate) fn hash_content(row: &Row) -> u64 {
    Fields::of_row(row, recorded_in(row)).hash()
}

/// Whether the event has the time of the row.
pub(crate) fn has_time_of(row: &Row, stored: &v1::Event) -> bool {
    let recorded = recorded_in(row);
    Fields::of_row(row, recorded).time_us == Fields::of_stored(stored, recorded).time_us
}

fn recorded_in(row: &Row) -> Recorded {
    Recorded {
        versions: row.version().is_some(),
        times: row.time != RowTime::Unrecorded,
        occurrences: row.event.occurred_at_us.is_some(),
        schema_versions: row.event.schema_version > 0,
    }
}

#[derive(Debug)]
pub(super) struct Fields<'a> {
    pub stream_id: &'a str,
    event: &'a v1::Event,
    version: Option<u64>,
    schema_version: Option<u32>,
    /// When the source has recorded the event. The time in the store may be that of an earlier event.
    time_us: Option<i64>,
    occurred_at_us: Option<i64>,
}

impl<'a> Fields<'a> {
    pub fn of_row(row: &'a Row, recorded: Recorded) -> Self {
        let time_us = match row.time {
            RowTime::At(time_us) => Some(time_us),
            RowTime::Missing | RowTime::Unrecorded => None,
        };
        Self::new(&row.event, recorded, time_us)
    }

    pub fn of_stored(event: &'a v1::Event, recorded: Recorded) -> Self {
        let is_dated = recorded.times && !event.tags.iter().any(|tag| tag == UNDATED_TAG);
        Self::new(event, recorded, is_dated.then_some(event.epoch_us.cast_signed()))
    }

    fn new(event: &'a v1::Event, recorded: Recorded, time_us: Option<i64>) -> Self {
        let (time_us, occurred_at_us) = if recorded.occurrences {
            (tagged_time(event).filter(|_| recorded.times).or(time_us), event.occurred_at_us)
        } else {
            (event.occurred_at_us.or(time_us), None)
        };
        Self {
            stream_id: &event.stream_id,
            event,
            version: recorded.versions.then_some(event.version),
            schema_version: recorded.schema_versions.then_some(event.schema_version),
            time_us,
            occurred_at_us,
        }
    }

    pub const fn has_version(&self) -> bool {
        self.version.is_some()
    }

    /// Covers the values that the placeholder of an event keeps.
    pub fn hash_identity(&self) -> u64 {
        let id = canonical_id(id_before_replacement(self.event));
        let identity = format!("{id} {:?} {:?} {}", self.version, self.time_us, self.stream_id);
        XxHash3_64::oneshot(identity.as_bytes())
    }

    pub fn hash(&self) -> u64 {
        XxHash3_64::oneshot(self.hashes().map(|(_, hash)| hash.to_le_bytes()).as_flattened())
    }

    fn hashes(&self) -> [(&'static str, u64); 15] {
        let event = self.event;
        let text = |text: &str| XxHash3_64::oneshot(text.as_bytes());
        let content_type = |name: &str| text(if name.is_empty() { JSON } else { name });
        let reference = |id: Option<Cow<'_, str>>| id.map_or(0, |id| text(&id));
        let time = |time_us: Option<i64>| time_us.map_or(u64::MAX / 2, i64::cast_unsigned);
        let is_own = |tag: &&String| !is_time_tag(tag) && replacement_of(tag).is_none();
        let mut tags: Vec<_> =
            event.tags.iter().filter(is_own).map(|tag| text(tag).to_le_bytes()).collect();
        tags.sort_unstable();
        tags.dedup();
        [
            ("id", text(&canonical_id(id_before_replacement(event)))),
            ("stream", text(self.stream_id)),
            ("version", self.version.unwrap_or_default()),
            ("type", text(&event.event_type)),
            ("data", XxHash3_64::oneshot(&event.data)),
            ("metadata", XxHash3_64::oneshot(&event.metadata)),
            ("content type", content_type(&event.data_content_type)),
            ("content type of the metadata", content_type(&event.metadata_content_type)),
            ("tags", XxHash3_64::oneshot(tags.as_flattened())),
            ("cause", reference(event.causation_id.as_deref().map(canonical_id))),
            ("correlation", reference(event.correlation_id.as_deref().map(canonical_id))),
            ("actor", reference(event.actor_id.as_deref().map(Cow::from))),
            ("schema version", self.schema_version.unwrap_or_default().into()),
            ("time", time(self.time_us)),
            ("occurred_at", time(self.occurred_at_us)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(change: fn(&mut v1::Event), expect: Option<&str>) {
        let mut row = Row::numbered(1, "a", 4, 50);
        row.event.tags = vec!["y".to_owned(), "x".to_owned(), "y".to_owned()];
        row.event.schema_version = 2;
        let mut stored = v1::Event { epoch_us: 50, ..row.event.clone() };
        change(&mut stored);
        assert_eq!(find_difference(&row, &stored), expect);
    }

    #[test]
    fn forms_of_the_store_are_no_difference() {
        check(|it| it.tags = vec!["x".to_owned(), "y".to_owned()], None);
        check(|it| it.data_content_type = JSON.to_owned(), None);
        check(|it| (it.epoch_us, it.occurred_at_us) = (70, Some(50)), None);
    }

    #[test]
    fn each_changed_value_is_named() {
        check(|it| it.event_id.replace_range(..1, "x"), Some("id"));
        check(|it| it.version = 5, Some("version"));
        check(|it| it.event_type.push('2'), Some("type"));
        check(|it| it.data = "1".into(), Some("data"));
        check(|it| it.metadata = "1".into(), Some("metadata"));
        check(|it| it.tags.truncate(1), Some("tags"));
        check(|it| it.correlation_id = Some("c".to_owned()), Some("correlation"));
        check(|it| it.schema_version = 3, Some("schema version"));
        check(|it| it.epoch_us = 51, Some("time"));
    }

    #[test]
    fn time_and_occurrence_both_count() {
        let mut row = Row::numbered(1, "a", 4, 50);
        row.event.occurred_at_us = Some(7);
        let mut stored = v1::Event { epoch_us: 90, ..row.event.clone() };
        assert_eq!(find_difference(&row, &stored), Some("time"));
        stored.tags = vec!["imported_time_us:50".to_owned()];
        assert_eq!(find_difference(&row, &stored), None);
        stored.occurred_at_us = Some(8);
        assert_eq!(find_difference(&row, &stored), Some("occurred_at"));
    }
}
