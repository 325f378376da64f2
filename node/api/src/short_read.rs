//! The events of a `ShortRead` do not repeat their stream and content types.

use crate::v1;

impl v1::ShortRead {
    /// Empties the fields that equal those of the previous event.
    pub fn omit_repetitions(&mut self) {
        let Some(v1::EventBatch { events, .. }) = &mut self.events else { return };
        for index in (1..events.len()).rev() {
            let (earlier, rest) = events.split_at_mut(index);
            for (field, previous) in repeating(&mut rest[0], &earlier[index - 1]) {
                if field == previous {
                    field.clear();
                }
            }
        }
    }

    /// Reverts [`Self::omit_repetitions`].
    pub fn restore_repetitions(&mut self) {
        let Some(v1::EventBatch { events, .. }) = &mut self.events else { return };
        for index in 1..events.len() {
            let (earlier, rest) = events.split_at_mut(index);
            for (field, previous) in repeating(&mut rest[0], &earlier[index - 1]) {
                if field.is_empty() {
                    field.clone_from(previous);
                }
            }
        }
    }
}

/// The fields that may be omitted, each with that of the previous event. None of them is empty in a stored event.
fn repeating<'a>(
    event: &'a mut v1::Event,
    previous: &'a v1::Event,
) -> [(&'a mut String, &'a String); 3] {
    [
        (&mut event.stream_id, &previous.stream_id),
        (&mut event.data_content_type, &previous.data_content_type),
        (&mut event.metadata_content_type, &previous.metadata_content_type),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(fields: [(&str, &str, &str); 4]) -> v1::ShortRead {
        let events = fields.map(|(stream, data, metadata)| v1::Event {
            stream_id: stream.to_owned(),
            data_content_type: data.to_owned(),
            metadata_content_type: metadata.to_owned(),
            ..Default::default()
        });
        let batch = v1::EventBatch { events: events.into(), ..Default::default() };
        v1::ShortRead { header: None, events: Some(batch) }
    }

    #[test]
    fn only_changes_are_sent() {
        let whole = read([("s", "a", "x"), ("s", "a", "y"), ("s", "b", "y"), ("s", "a", "y")]);
        let mut sent = whole.clone();
        sent.omit_repetitions();
        assert_eq!(sent, read([("s", "a", "x"), ("", "", "y"), ("", "b", ""), ("", "a", "")]));
        sent.restore_repetitions();
        assert_eq!(sent, whole);
    }
}
