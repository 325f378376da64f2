//! Scavenges: what apply compares before it removes events of several streams, and their common notice.

use super::files::{open, reclaim, seal};
use super::snapshots::count_records;
use super::*;
use crate::engine::{SubscriptionCommand, SubscriptionTarget};

/// A store at the level of scavenges, with streams `a` (versions 0 to 2) and `b` (version 0).
fn tested() -> Tested {
    let mut tested = Tested::with_two_streams();
    tested.command(Command::RaiseLevel(FeatureLevel::SCAVENGES));
    tested
}

/// Removes the versions of a stream from `first_version` until `before_version`.
fn cut(stream: &str, first_version: u64, before_version: u64) -> StreamCut {
    StreamCut {
        stream_id: stream.to_owned(),
        first_version,
        before_version,
        first_epoch_us: None,
        needs_snapshot: false,
        holds: false,
    }
}

fn scavenge(tested: &mut Tested, cuts: Vec<StreamCut>) -> Outcome {
    tested.command(Command::Scavenge(Scavenge { subscription_changes: None, cuts }))
}

fn scavenged(outcomes: &[CutOutcome]) -> Outcome {
    Outcome::Scavenged(outcomes.to_vec())
}

/// The first version of a stream, and the time of that event.
fn beginning(tested: &Tested, stream: &str) -> (u64, u64) {
    let state = tested.reader.stream(stream).unwrap();
    let summary = state.summary().unwrap();
    (summary.first_version, summary.first_epoch_us)
}

#[test]
fn one_notice_reports_all_scavenged_streams() {
    let mut tested = tested();
    let (position, since) = (tested.next_position(), tested.reader.removals().unwrap());
    let cuts = vec![cut("b", 0, 1), cut("a", 0, 2)];
    let removed = scavenged(&[CutOutcome::Removed, CutOutcome::Removed]);
    assert_eq!(scavenge(&mut tested, cuts), removed);
    assert_eq!(tested.next_position(), position + 1);
    assert_eq!(tested.all_ids(), [3]);
    assert_eq!((tested.reader.events(), tested.reader.streams()), (1, 2));

    let notices = tested.reader.notices(position, NoticeScope::default(), 100).unwrap().notices;
    let [.., Notice::Scavenge(notice)] = notices.as_slice() else { panic!("{notices:?}") };
    assert_eq!((notice.position, notice.epoch_us), (position, 1_000));
    let expected = ["a", "b"].map(|it| tested.reader.stream(it).unwrap().summary().cloned());
    assert_eq!(notice.streams, expected.map(Option::unwrap));
    for (stream, matters) in [("a", true), ("b", true), ("c", false)] {
        let found = tested.reader.was_removed_since(since, &mut |it| Ok(it.stream_id == stream));
        assert_eq!(found.unwrap(), matters, "{stream}");
    }
}

#[test]
fn changed_streams_are_not_scavenged() {
    let mut tested = tested();
    tested.truncate("a", 1);
    tested.append_one("c", 9);
    tested.delete("b");
    tested.append_one("b", 10);
    let before = tested.next_position();
    let changed = [cut("a", 0, 2), cut("b", 0, 1), cut("unknown", 0, 1), cut("c", 0, 2)];
    for changed in changed.into_iter().chain([cut("a", 1, 1), cut("a", 1, 0)]) {
        let outcome = scavenge(&mut tested, vec![changed.clone()]);
        assert_eq!(outcome, scavenged(&[CutOutcome::Changed]), "{changed:?}");
    }
    assert_eq!(tested.next_position(), before, "there is no notice");
    let cuts = vec![cut("a", 0, 2), cut("a", 1, 2), cut("a", 1, 3), cut("c", 0, 1)];
    let expected =
        [CutOutcome::Changed, CutOutcome::Removed, CutOutcome::Changed, CutOutcome::Removed];
    assert_eq!(scavenge(&mut tested, cuts), scavenged(&expected));
    assert_eq!(tested.all_ids(), [3, 10]);
}

#[test]
fn cut_needs_a_snapshot_of_removed_events() {
    let mut tested = tested();
    let draft = SnapshotDraft {
        stream_id: "a",
        version: 1,
        schema_version: 1,
        data: b"state",
        content_type: "text/plain",
        metadata: b"",
        source: "",
    };
    let save = SnapshotCommand::Save(SaveSnapshot::new(&draft, None));
    tested.command(Command::Snapshot(save));
    let with_snapshot = |cut: StreamCut| StreamCut { needs_snapshot: true, ..cut };
    let cuts = vec![with_snapshot(cut("a", 0, 3)), with_snapshot(cut("b", 0, 1))];
    let refused = scavenged(&[CutOutcome::NoSnapshot, CutOutcome::NoSnapshot]);
    assert_eq!(scavenge(&mut tested, cuts), refused);
    let cuts = vec![with_snapshot(cut("a", 0, 2))];
    assert_eq!(scavenge(&mut tested, cuts), scavenged(&[CutOutcome::Removed]));
    let which = DeletedSnapshots::All;
    let delete = SnapshotCommand::Delete { stream_id: "a".to_owned(), which, force: false };
    let deleted = tested.command(Command::Snapshot(delete));
    assert!(matches!(deleted, Outcome::Refused(Refusal::Snapshot(_))), "{deleted:?}");
}

#[test]
fn changed_subscriptions_refuse_the_whole_scavenge() {
    let mut tested = tested();
    let create = SubscriptionCommand::Create { name: "mail".to_owned(), definition: "all".into() };
    let created = tested.command(Command::Subscription(create));
    let Outcome::Subscription { state, .. } = created else { panic!("{created:?}") };
    let target = SubscriptionTarget { name: "mail".to_owned(), id: state.id };
    let seen = tested.reader.subscription_changes();
    let reset = SubscriptionCommand::Reset { target, next_position: 0 };
    tested.command(Command::Subscription(reset));
    let scavenge = |subscription_changes| {
        Command::Scavenge(Scavenge { subscription_changes, cuts: vec![cut("a", 0, 1)] })
    };
    let refused = tested.command(scavenge(Some(seen)));
    assert_eq!(refused, Outcome::Refused(Refusal::SubscriptionsChanged));
    assert_eq!(tested.stream_ids("a"), [1, 2, 3]);
    let now = tested.reader.subscription_changes();
    assert_eq!(tested.command(scavenge(Some(now))), scavenged(&[CutOutcome::Removed]));
    assert_eq!(tested.stream_ids("a"), [2, 3]);
}

#[test]
fn first_time_is_that_of_the_first_event() {
    let mut tested = tested();
    tested.append_at(2_000, vec![part(Expectation::Any, "a", &[(7, "")])]);
    let named = StreamCut { first_epoch_us: Some(1_000), ..cut("a", 0, 1) };
    scavenge(&mut tested, vec![named]);
    assert_eq!(beginning(&tested, "a"), (1, 1_000));
    // The event was appended after the cut was chosen.
    scavenge(&mut tested, vec![cut("a", 1, 3)]);
    assert_eq!(beginning(&tested, "a"), (3, 2_000));
    scavenge(&mut tested, vec![cut("a", 3, 4)]);
    assert_eq!(beginning(&tested, "a"), (4, 0));
    assert_eq!(tested.append_one("a", 8), appended_at(2_000, &[4], 8, 8));
}

#[test]
fn stream_of_notices_can_be_scavenged() {
    let mut tested = tested();
    tested.truncate("a", 1);
    tested.truncate("a", 2);
    let cuts = vec![cut("a", 2, 3), cut(NOTICES_STREAM, 0, 2)];
    let removed = scavenged(&[CutOutcome::Removed, CutOutcome::Removed]);
    assert_eq!(scavenge(&mut tested, cuts), removed);
    let state = tested.reader.stream(NOTICES_STREAM).unwrap();
    let summary = state.summary().unwrap();
    assert_eq!((summary.first_version, summary.last_version, summary.events), (2, Some(2), 1));
}

#[test]
fn scavenged_events_leave_the_files() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(&folder);
    let mut tested = tested();
    seal(&mut tested, &store);
    scavenge(&mut tested, vec![cut("a", 0, 2), cut("b", 0, 1)]);
    seal(&mut tested, &store);
    assert_eq!(tested.all_ids(), [3]);
    let before = count_records(&store);
    reclaim(&tested, &store);
    assert_eq!(tested.all_ids(), [3]);
    assert_eq!(count_records(&store), before - 1, "the record of b is gone");
}

#[test]
fn command_decodes_to_the_same_scavenge() {
    let named = StreamCut {
        first_epoch_us: Some(7),
        needs_snapshot: true,
        holds: true,
        ..cut("a", 300, 70_000)
    };
    for subscription_changes in [None, Some(0), Some(300)] {
        let cuts = vec![named.clone(), cut("b", 0, 1)];
        let command = Command::Scavenge(Scavenge { subscription_changes, cuts });
        assert_eq!(Command::decode(&command.encode()), Ok(command));
    }
    let cuts = vec![cut("a", 0, 1); crate::limits::SCAVENGE_STREAMS_MAX + 1];
    let command = Command::Scavenge(Scavenge { subscription_changes: None, cuts });
    assert!(Command::decode(&command.encode()).is_err());
}

#[test]
fn retention_rules_are_stored_but_not_restored() {
    let mut tested = Tested::default();
    tested.command(Command::RaiseLevel(FeatureLevel::SCAVENGES));
    let set = |rules: &'static str| Command::SetRetention { definition: rules.into() };
    assert_eq!(Command::decode(&set("rules").encode()), Ok(set("rules")));
    assert_eq!(tested.command(set("rules")), Outcome::RetentionSet { changed: true });
    assert_eq!(tested.command(set("rules")), Outcome::RetentionSet { changed: false });
    let state = tested.shared.read().encoded_state();
    let continued = Engine::from_checkpoint(&state, &[], Arc::default()).unwrap();
    assert_eq!(*continued.retention(), "rules");
    assert_eq!(continued.encoded_state(), state);
    let restored = restored_state(&state, true).unwrap();
    let restored = Engine::from_checkpoint(&restored, &[], Arc::default()).unwrap();
    assert!(restored.retention().is_empty());
}

#[test]
fn changed_rules_refuse_an_earlier_scavenge() {
    let mut tested = tested();
    let refused = Outcome::Refused(Refusal::SubscriptionsChanged);
    // The second time, the rules are the same as before.
    for expected in [refused, scavenged(&[CutOutcome::Removed])] {
        let subscription_changes = Some(tested.reader.subscription_changes());
        tested.command(Command::SetRetention { definition: "rules".into() });
        let chosen = Scavenge { subscription_changes, cuts: vec![cut("a", 0, 1)] };
        assert_eq!(tested.command(Command::Scavenge(chosen)), expected);
    }
}
