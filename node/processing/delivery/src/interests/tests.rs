//! Which tasks are notified, and that no task misses a notification.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::FutureExt as _;
use proptest::prelude::*;
use reckon_base::limits;
use reckon_engine::engine::{
    Command, Expectation, LogPosition, SharedEngine, StateReader, StreamAppend, encode_group,
};
use reckon_engine::event::{EventDraft, encode_record};
use reckon_raft::state_machine::Applied;
use tokio::sync::watch;
use uuid::Uuid;

use super::*;

/// One event, by its type and tags.
type Event = (&'static str, Vec<&'static str>);

/// Runs one round of the dispatcher.
fn notify(interests: &Interests, records: &[RecordView]) {
    let mut round = interests.begin_round();
    interests.find(&Recent { records: records.to_vec(), ..Recent::default() }, &mut round);
    round.finish();
}

fn record(stream_id: &str, events: &[Event]) -> RecordView {
    let drafts: Vec<_> = events
        .iter()
        .map(|(event_type, tags)| {
            let mut draft = EventDraft::new(Uuid::now_v7(), event_type, b"{}");
            draft.set_tags(tags.iter().copied());
            draft
        })
        .collect();
    encode_record(stream_id, &drafts).unwrap()
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|&name| name.to_owned()).collect()
}

/// Whether there was a notification since the last call. Consumes it.
fn was_notified(registered: &Registered) -> bool {
    registered.notified().now_or_never().is_some()
}

#[test]
fn only_interested_tasks_are_notified() {
    let interests = Interests::default();
    let register = |interest| interests.register(interest);
    let everything = register(Interest::Everything { system: false });
    let with_system = register(Interest::Everything { system: true });
    let stream = register(Interest::Stream("a".to_owned()));
    let other = register(Interest::Stream("b".to_owned()));
    let notices = register(Interest::Stream("$streams".to_owned()));
    let types = register(Interest::Types(names(&["t", "u"])));
    let tags = register(Interest::Tags(names(&["x", "y"])));
    let all = [&everything, &with_system, &stream, &other, &notices, &types, &tags];
    let notified = |records: &[RecordView]| {
        notify(&interests, records);
        all.map(was_notified)
    };
    assert_eq!(
        notified(&[record("a", &[("v", vec![])])]),
        [true, true, true, false, false, false, false]
    );
    assert_eq!(
        notified(&[record("c", &[("v", vec!["z"]), ("u", vec!["y", "z"])])]),
        [true, true, false, false, false, true, true]
    );
    assert_eq!(
        notified(&[record("$streams", &[("t", vec!["x"])])]),
        [false, true, false, false, true, false, false]
    );
    assert_eq!(
        notified(&[record("a", &[("v", vec![])]), record("b", &[("t", vec![])])]),
        [true, true, true, true, false, true, false]
    );
    assert_eq!(notified(&[]), [false; 7]);
    interests.notify_all();
    assert_eq!(all.map(was_notified), [true; 7]);
}

#[test]
fn dropped_registrations_leave_no_entries() {
    let interests = Interests::default();
    let kept = interests.register(Interest::Stream("a".to_owned()));
    for interest in [
        Interest::Everything { system: false },
        Interest::Everything { system: true },
        Interest::Stream("a".to_owned()),
        Interest::Types(names(&["t", "t", "u"])),
        Interest::Tags(names(&["x", "y"])),
    ] {
        drop(interests.register(interest));
    }
    assert_eq!(interests.len(), 1);
    assert_eq!(interests.0.lock().names(), 1);
    notify(&interests, &[record("a", &[("t", vec!["x"])])]);
    assert!(was_notified(&kept));
    drop(kept);
    assert!(interests.is_empty());
}

/// An engine, the channel that announces its progress, and its last log index.
#[derive(Debug)]
struct Store {
    engine: SharedEngine,
    progress: watch::Sender<Applied>,
    index: u64,
}

impl Store {
    fn new() -> Self {
        let engine = SharedEngine::default();
        Self { engine, progress: watch::Sender::default(), index: 0 }
    }

    fn reader(&self) -> StateReader {
        StateReader::new(Arc::clone(&self.engine))
    }

    fn append(&mut self, records: Vec<RecordView>) {
        let append = |record| StreamAppend { expectation: Expectation::Any, record };
        let appends = records.into_iter().map(append).collect();
        let command = Command::Append { appends, condition: None, checks: Vec::new() }.encode();
        self.index += 1;
        let applied = LogPosition { term: 1, index: self.index };
        let group = encode_group(1_000, &[command]);
        self.engine.write().apply_group(&group, applied).unwrap();
        self.announce();
    }

    fn announce(&self) {
        let next_position = self.engine.read().next_position();
        self.progress.send_replace(Applied { next_index: self.index + 1, next_position });
    }
}

#[tokio::test(start_paused = true)]
async fn dispatcher_notifies_for_applied_records_and_at_end() {
    let mut store = Store::new();
    let interests = Interests::default();
    let (reader, applied) = (store.reader(), store.progress.subscribe());
    let dispatching = tokio::spawn(dispatch(interests.clone(), reader, applied));
    let wanted = interests.register(Interest::Stream("a".to_owned()));
    let other = interests.register(Interest::Stream("b".to_owned()));
    // The dispatcher starts with a notification to all tasks.
    wanted.notified().await;
    other.notified().await;
    for _ in 0..3 {
        store.append(vec![record("a", &[("t", vec![])])]);
        wanted.notified().await;
    }
    // More records than the dispatcher checks in one step.
    let many = 3 * limits::NOTIFY_RECORDS_MAX;
    for _ in 0..many {
        store.append(vec![record("c", &[("t", vec![])])]);
    }
    store.append(vec![record("a", &[("t", vec![])])]);
    wanted.notified().await;
    assert!(!was_notified(&other));
    drop(store);
    dispatching.await.unwrap();
    assert!(was_notified(&wanted) && was_notified(&other));
}

#[tokio::test(start_paused = true)]
async fn watch_is_notified_only_of_new_streams() {
    let mut store = Store::new();
    let interests = Interests::default();
    tokio::spawn(dispatch(interests.clone(), store.reader(), store.progress.subscribe()));
    let follower = interests.register(Interest::Everything { system: false });
    let watch = interests.register(Interest::Notices);
    follower.notified().await;
    watch.notified().await;
    for (stream_id, is_new) in [("a", true), ("a", false), ("b", true), ("a", false)] {
        store.append(vec![record(stream_id, &[("t", vec![])])]);
        follower.notified().await;
        assert_eq!(was_notified(&watch), is_new, "{stream_id}");
    }
}

/// The streams, types and tags of records and interests.
const STREAMS: [&str; 4] = ["a", "b", "$a", "$b"];
const NAMES: [&str; 3] = ["x", "y", "z"];

fn some_names() -> impl Strategy<Value = Vec<&'static str>> {
    prop::collection::vec(prop::sample::select(NAMES.to_vec()), 0..3)
}

fn interest() -> impl Strategy<Value = Interest> {
    prop_oneof![
        any::<bool>().prop_map(|system| Interest::Everything { system }),
        prop::sample::select(STREAMS.to_vec()).prop_map(|name| Interest::Stream(name.to_owned())),
        prop::sample::select(STREAMS.to_vec()).prop_map(|name| Interest::Prefix(name.to_owned())),
        Just(Interest::Notices),
        some_names().prop_map(|some| Interest::Types(names(&some))),
        some_names().prop_map(|some| Interest::Tags(names(&some))),
    ]
}

fn appended() -> impl Strategy<Value = (&'static str, Vec<Event>)> {
    let event = (prop::sample::select(NAMES.to_vec()), some_names());
    let events = prop::collection::vec(event, 1..4);
    (prop::sample::select(STREAMS.to_vec()), events)
}

fn wants(interest: &Interest, stream_id: &str, events: &[Event]) -> bool {
    let system = stream_id.starts_with('$');
    match interest {
        Interest::Everything { system: with_system } => *with_system || !system,
        Interest::Tombstone(_) => false,
        Interest::Notices => system,
        Interest::Stream(name) => name == stream_id,
        Interest::Prefix(prefix) => !system && stream_id.starts_with(prefix),
        Interest::Types(types) => {
            !system && events.iter().any(|(of_type, _)| types.iter().any(|name| name == of_type))
        }
        Interest::Tags(tags) => {
            let carried: BTreeSet<_> = events.iter().flat_map(|(_, tags)| tags).collect();
            !system && tags.iter().any(|tag| carried.contains(&tag.as_str()))
        }
    }
}

proptest! {
    #[test]
    fn notified_tasks_are_exactly_the_interested_ones(
        wanted in prop::collection::vec((interest(), any::<bool>()), 1..20),
        appends in prop::collection::vec(appended(), 0..10),
    ) {
        let interests = Interests::default();
        let mut registered: Vec<_> = wanted
            .iter()
            .map(|(interest, stays)| (interests.register(interest.clone()), interest, *stays))
            .collect();
        // Dropping some registrations must not remove others.
        registered.retain(|(_, _, stays)| *stays);
        let records: Vec<_> =
            appends.iter().map(|(stream_id, events)| record(stream_id, events)).collect();
        notify(&interests, &records);
        for (registered, interest, _) in &registered {
            let expected =
                appends.iter().any(|(stream_id, events)| wants(interest, stream_id, events));
            prop_assert_eq!(was_notified(registered), expected, "{:?}", interest);
        }
    }
}

/// Tasks register, read and wait while others append. Each waiting task must be notified about its records.
#[test]
fn no_waiting_task_misses_a_record() {
    const READERS: usize = 8;
    const APPENDS: u64 = 300;
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(4).enable_all().build().unwrap();
    runtime.block_on(async {
        let mut store = Store::new();
        let interests = Interests::default();
        let (reader, applied) = (store.reader(), store.progress.subscribe());
        tokio::spawn(dispatch(interests.clone(), reader, applied));
        let readers: Vec<_> = (0..READERS)
            .map(|number| {
                let (interests, reader) = (interests.clone(), store.reader());
                tokio::spawn(async move {
                    let stream = format!("s-{}", number % 4);
                    // Like followers that reconnect, each of which continues where the last one ended.
                    let mut seen = 0;
                    while seen < APPENDS {
                        let registered = interests.register(Interest::Stream(stream.clone()));
                        for _ in 0..3 {
                            let summary = reader.stream(&stream).unwrap();
                            seen = summary.summary().map_or(0, |it| it.last_version.unwrap() + 1);
                            if seen == APPENDS {
                                break;
                            }
                            registered.notified().await;
                        }
                    }
                })
            })
            .collect();
        for _ in 0..APPENDS {
            for stream in 0..4 {
                store.append(vec![record(&format!("s-{stream}"), &[("t", vec![])])]);
            }
            tokio::task::yield_now().await;
        }
        for reader in readers {
            tokio::time::timeout(std::time::Duration::from_mins(1), reader)
                .await
                .expect("every reader is notified")
                .unwrap();
        }
    });
}
