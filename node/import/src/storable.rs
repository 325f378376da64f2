//! The checks of an event that need no store.

use reckon_api::v1;

use crate::findings::Finding;
use crate::limits::{EVENT_BYTES_MAX, NAME_BYTES_MAX, TAG_BYTES_MAX, TAGS_MAX};

/// At least what the store adds to the texts of an event: its id, its flags and two lengths.
const EVENT_HEADER_BYTES: usize = 19;

/// Why every store refuses an event.
pub(crate) fn find_obstacle(event: &v1::Event) -> Option<Finding> {
    let references = [&event.causation_id, &event.correlation_id, &event.actor_id];
    let names = || references.into_iter().flatten().chain([&event.event_type]);
    let name_bytes: usize = names().chain(&event.tags).map(String::len).sum();
    if !is_stream_name(&event.stream_id) {
        Some(Finding::InvalidStream)
    } else if !names().all(|name| is_name(name)) || !are_tags(&event.tags) {
        Some(Finding::InvalidName)
    } else {
        let bytes = EVENT_HEADER_BYTES + name_bytes + event.data.len() + event.metadata.len();
        (bytes > EVENT_BYTES_MAX).then_some(Finding::TooLarge)
    }
}

/// Of the system streams, only the metadata `$$…` of other streams can be imported.
pub(crate) fn is_stream_name(name: &str) -> bool {
    is_name(name) && !name.strip_prefix("$$").unwrap_or(name).starts_with('$')
}

pub(crate) fn is_name(name: &str) -> bool {
    is_text(name, NAME_BYTES_MAX)
}

pub(crate) fn are_tags(tags: &[String]) -> bool {
    let has_too_many = tags.len() > TAGS_MAX
        && tags.iter().collect::<std::collections::HashSet<_>>().len() > TAGS_MAX;
    !has_too_many && tags.iter().all(|tag| is_text(tag, TAG_BYTES_MAX))
}

fn is_text(text: &str, bytes_max: usize) -> bool {
    (1..=bytes_max).contains(&text.len()) && !text.contains(char::is_control)
}
