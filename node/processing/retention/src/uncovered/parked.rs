//! Finds plain reasons and keys in the journals of subscriptions. Their events were parked before their encryption rule,
//! or by a version before 0.3.0.

use std::sync::Arc;

use reckon_api::v1::DataPlace;
use reckon_delivery::definition::Definition;
use reckon_delivery::group::LINK_TYPE;
use reckon_delivery::links::definition::source_of;
use reckon_delivery::protected::{is_protected, split_origin};
use reckon_delivery::quotes::{may_quote_data, origin};
use reckon_delivery::replay::is_held;
use reckon_engine::engine::keys::RuleTarget;
use reckon_engine::engine::links::LINK_STREAM_PREFIX;
use reckon_engine::engine::{
    JournalEntry, PageWork, ReadError, Select as _, StateReader, StreamRead, SubscriptionState,
    journal_stream,
};
use reckon_engine::filter::selector::Selector;

use super::{Search, includes};

/// What the texts of a subscription can quote, apart from the data of their own event in a reason.
#[derive(Debug, Clone, Copy, Default)]
struct Quoting {
    has_keys_from_data: bool,
    /// A group of KurrentDB may have resolved links when it parked an event, whatever its setting is now.
    resolves_links: bool,
}

impl Search<'_> {
    pub(super) async fn examine_journals(&mut self, targets: Arc<Vec<RuleTarget>>) {
        let subscriptions = self.member.reader().subscriptions();
        for (name, state) in subscriptions.iter() {
            let journal = journal_stream(name);
            let found = self.has_plain_texts(&journal, state, &targets).await;
            self.note(DataPlace::Copies, &journal, found);
        }
    }

    /// A journal also keeps the entries of events that are no longer parked.
    async fn has_plain_texts(
        &self,
        journal: &str,
        state: &Arc<SubscriptionState>,
        targets: &Arc<Vec<RuleTarget>>,
    ) -> Option<bool> {
        let mut next = Some(0);
        while let Some(from) = next {
            let journal = journal.to_owned();
            let state = Arc::clone(state);
            let targets = Arc::clone(targets);
            let examining = self.read(move |reader| {
                let page = reader.read_stream(&StreamRead { from, ..StreamRead::of(&journal) })?;
                let mut quoting = None;
                let mut work = PageWork::default();
                for entry in page.events.iter().filter_map(JournalEntry::of_event) {
                    if work.is_spent() {
                        return Ok((false, Some(entry.version)));
                    }
                    let quoting = *quoting.get_or_insert_with(|| Quoting::of(&state));
                    if may_quote_targets(reader, &entry, quoting, &targets, &mut work)? {
                        return Ok((true, None));
                    }
                }
                Ok((false, page.next))
            });
            let (is_found, rest) = examining.await?;
            if is_found {
                return Some(true);
            }
            next = rest;
        }
        Some(false)
    }
}

impl Quoting {
    fn of(state: &SubscriptionState) -> Self {
        Definition::of(state).map_or_default(|definition| Self {
            has_keys_from_data: definition.has_keys_from_data(),
            resolves_links: definition.group.is_some(),
        })
    }
}

/// Whether an entry has a plain text about an event of these streams, or about an event that stands for one. If that is
/// unknown, it may have.
fn may_quote_targets(
    reader: &StateReader,
    entry: &JournalEntry,
    quoting: Quoting,
    targets: &[RuleTarget],
    work: &mut PageWork,
) -> Result<bool, ReadError> {
    let parked = &entry.parked;
    let with_origin = split_origin(&parked.reason);
    let has_reason = match &with_origin {
        Some((_, text)) => may_quote_data(text),
        None => !is_protected(&parked.reason) && may_quote_data(&parked.reason),
    };
    let has_key =
        quoting.has_keys_from_data && !is_protected(&parked.key) && parked.key != parked.stream_id;
    if !has_reason && !has_key {
        return Ok(false);
    }
    let link = parked.stream_id.strip_prefix(LINK_STREAM_PREFIX);
    if link.is_none() {
        if includes(targets, &parked.stream_id) {
            return Ok(true);
        }
        if !(has_reason && quoting.resolves_links && parked.event_type == LINK_TYPE) {
            return Ok(false);
        }
    }
    if let Some((origin, _)) = with_origin {
        return Ok(includes(targets, &origin));
    }
    let event = reader.event_at(parked.position)?;
    work.add_bytes(event.as_ref().map_or(0, |event| event.record().bytes().len()));
    Ok(match (event, link) {
        (Some(event), _) if link.is_some() || event.key_id().is_none() => {
            origin(&event).is_some_and(|it| includes(targets, &it))
        }
        // A held event has the key of a failed one, whose own entry decides.
        (None, Some(link)) => {
            !is_held(parked) && may_have_derived(reader, link, entry.epoch_us, targets)
        }
        // The `$>` event is removed or encrypted.
        _ => true,
    })
}

/// Whether the link that had this name at a time may have read one of these streams.
fn may_have_derived(reader: &StateReader, link: &str, at_us: u64, targets: &[RuleTarget]) -> bool {
    let link = reader.link(link).filter(|it| it.created_at_us <= at_us);
    let source = link.and_then(|it| source_of(&it).ok());
    source.is_none_or(|source| targets.iter().any(|target| may_select(&source, target)))
}

fn may_select(source: &Selector, target: &RuleTarget) -> bool {
    match (target, source.stream()) {
        (RuleTarget::Stream(name), _) => source.selects_stream(name) != Some(false),
        (RuleTarget::Prefix(prefix), Some(name)) => name.starts_with(prefix),
        (RuleTarget::Prefix(prefix), None) => {
            let common = source.stream_prefix();
            common.starts_with(prefix) || prefix.starts_with(common)
        }
    }
}

#[cfg(test)]
mod tests {
    use reckon_api::v1;
    use reckon_api::v1::link_definition::Source;
    use reckon_delivery::links::definition::compile_source;
    use reckon_delivery::protected::Protector;
    use reckon_delivery::quotes::REASON_NOT_KEPT;
    use reckon_engine::engine::{
        Command, Expectation, LogPosition, Parked, RecordedEvent, SharedEngine, StreamAppend,
        encode_group,
    };
    use reckon_engine::event::{EventDraft, RecordView, encode_record};
    use uuid::Uuid;

    use super::*;

    const REMOVED: u64 = 99;

    /// An event that stands for one of `user-1`, as the event of a link or as a `$>` event.
    fn record(stream_id: &str) -> RecordView {
        let mut draft = EventDraft::new(Uuid::nil(), LINK_TYPE, b"0@user-1");
        draft.metadata = br#"{"source_stream": "user-1"}"#;
        encode_record(stream_id, &[draft]).unwrap()
    }

    /// A store with a `$>` event at position 0.
    fn store() -> StateReader {
        let engine = SharedEngine::default();
        let appends = vec![StreamAppend { expectation: Expectation::Any, record: record("picks") }];
        let command = Command::Append { appends, condition: None, checks: Vec::new() }.encode();
        let applied = LogPosition { term: 1, index: 1 };
        engine.write().apply_group(&encode_group(1_000, &[command]), applied).unwrap();
        StateReader::new(engine)
    }

    /// Whether the searches for `user-1` and for `user-2` find an entry.
    fn finds(stream_id: &str, position: u64, reason: &str, resolves_links: bool) -> [bool; 2] {
        let parked = Parked {
            position,
            stream_id: stream_id.to_owned(),
            version: 0,
            event_type: LINK_TYPE.to_owned(),
            key: stream_id.to_owned(),
            reason: reason.to_owned(),
            attempts: 1,
            holds_key: false,
        };
        let entry = JournalEntry { version: 0, epoch_us: 0, parked };
        let quoting = Quoting { has_keys_from_data: false, resolves_links };
        ["user-1", "user-2"].map(|name| {
            let targets = [RuleTarget::Stream(name.to_owned())];
            may_quote_targets(&store(), &entry, quoting, &targets, &mut PageWork::default())
                .unwrap()
        })
    }

    #[test]
    fn plain_reason_counts_for_each_possible_origin() {
        for (stream_id, position, reason, resolves_links, expected) in [
            ("picks", 0, "Lovelace", true, [true, false]),
            ("picks", 0, "Lovelace", false, [false, false]),
            ("picks", 0, REASON_NOT_KEPT, true, [false, false]),
            ("picks", 0, "not settled within 30000 ms", true, [false, false]),
            ("picks", REMOVED, "Lovelace", true, [true, true]),
            ("$link:deleted", REMOVED, "Lovelace", false, [true, true]),
            ("user-1", REMOVED, "4111111111111111", false, [true, false]),
        ] {
            let found = finds(stream_id, position, reason, resolves_links);
            assert_eq!(found, expected, "{stream_id} {position} {reason} {resolves_links}");
        }
    }

    #[test]
    fn new_reason_keeps_origin_of_removed_event() {
        let reader = store();
        let protector = Protector { reader: &reader, subscription: "mail" };
        for stream_id in ["picks", "$link:deleted"] {
            let event = RecordedEvent::from_record(record(stream_id), 0, REMOVED, 0);
            let stored = protector.protect_reason("name: Lovelace", &event).unwrap();
            assert_eq!(protector.reveal(&stored).unwrap().unwrap(), "name: Lovelace");
            assert_eq!(finds(stream_id, REMOVED, &stored, true), [true, false], "{stream_id}");
        }
    }

    #[test]
    fn link_of_other_streams_is_no_origin() {
        for (source, expected) in [
            (Source::All(true), true),
            (Source::StreamId("user-1".to_owned()), true),
            (Source::StreamId("order-1".to_owned()), false),
            (Source::Pattern("u*".to_owned()), true),
            (Source::Pattern("order-*".to_owned()), false),
        ] {
            let definition = v1::LinkDefinition { source: Some(source), ..Default::default() };
            let source = compile_source(&definition).unwrap();
            for target in [RuleTarget::Stream("user-1".into()), RuleTarget::Prefix("user-".into())]
            {
                assert_eq!(may_select(&source, &target), expected, "{definition:?} {target:?}");
            }
        }
    }
}
