//! Takes the cause, the correlation and the actor of an event from its metadata, as an append does.

use std::collections::HashMap;

use memchr::memmem;
use reckon_api::text::is_json;
use reckon_api::v1;
use serde_json::value::RawValue;

use crate::storable::is_name;

/// Sets the references that an event of another system lacks. A value that the store would refuse is ignored.
pub fn take_references(event: &mut v1::Event) {
    let may_have_keys = ["ation", "actor"]
        .iter()
        .any(|part| memmem::find(&event.metadata, part.as_bytes()).is_some());
    let content_type = &event.metadata_content_type;
    if !may_have_keys || !(content_type.is_empty() || is_json(content_type)) {
        return;
    }
    let Ok(fields) = serde_json::from_slice::<HashMap<String, &RawValue>>(&event.metadata) else {
        return;
    };
    let find = |keys: [&str; 3]| {
        let text = |key: &&str| serde_json::from_str::<String>(fields.get(*key)?.get()).ok();
        keys.iter().filter_map(text).find(|id| is_name(id))
    };
    for (reference, keys) in [
        (&mut event.causation_id, ["causation_id", "$causationId", "causationId"]),
        (&mut event.correlation_id, ["correlation_id", "$correlationId", "correlationId"]),
        (&mut event.actor_id, ["actor_id", "$actorId", "actorId"]),
    ] {
        if reference.is_none() {
            *reference = find(keys);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_references_fill_only_absent_fields() {
        let metadata = r#"{"correlationId": "c", "causation_id": "\n", "$actorId": "a"}"#;
        let mut event = v1::Event {
            metadata: metadata.into(),
            actor_id: Some("own".to_owned()),
            ..v1::Event::default()
        };
        take_references(&mut event);
        assert_eq!(event.correlation_id.as_deref(), Some("c"));
        assert_eq!(event.causation_id, None);
        assert_eq!(event.actor_id.as_deref(), Some("own"));
    }
}
