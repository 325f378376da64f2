//! The feature level: how it rises, which commands need it, and that its limits never change.

use super::super::level::Rules;
use super::*;

const UNKNOWN: FeatureLevel = FeatureLevel::NEWEST.next();

fn raise(level: FeatureLevel) -> Command {
    Command::RaiseLevel(level)
}

#[test]
fn level_rises_and_never_falls() {
    let mut tested = Tested::default();
    assert_eq!(tested.shared.read().level(), FeatureLevel::FIRST);
    for asked in [FeatureLevel::FIRST, FeatureLevel::LEVELS, FeatureLevel::FIRST] {
        let in_force = tested.shared.read().level().max(asked);
        assert_eq!(tested.command(raise(asked)), Outcome::Level(in_force));
    }
    assert_eq!(tested.shared.read().level(), FeatureLevel::LEVELS);
}

#[test]
fn seal_hash_follows_the_level() {
    use crate::storage::SealHash::{Blake3, Blake3WithHeads, Sha256};
    let mut tested = Tested::default();
    for (level, hash) in [
        (FeatureLevel::SEALED_KEYS, Sha256),
        (FeatureLevel::HOLDS, Blake3),
        (FeatureLevel::COMPARED_HEADS, Blake3WithHeads),
    ] {
        tested.command(raise(level));
        tested.command(Command::Seal);
        let sealing = tested.shared.write().take_sealing().unwrap();
        assert_eq!(sealing.input(bytes::Bytes::new()).hash, hash);
    }
}

#[test]
fn member_stops_at_unsupported_level() {
    let mut engine = Engine::default().with_level_max(FeatureLevel::FIRST).unwrap();
    let at = LogPosition { term: 1, index: 1 };
    let group = encode_group(1, &[raise(FeatureLevel::LEVELS).encode()]);
    let refused = engine.apply_group(&group, at).unwrap_err().to_string();
    assert!(refused.contains("feature level 2") && refused.contains("up to 1"), "{refused}");
    assert!(matches!(engine.apply_group(&group, at), Err(ApplyError::Poisoned)));
}

#[test]
fn first_level_state_keeps_first_format() {
    let mut tested = Tested::default();
    tested.command(Command::Activate);
    let first = tested.shared.read().encoded_state();
    assert_eq!(first[0], 1, "members of the first release can read it");
    tested.command(raise(FeatureLevel::LEVELS));
    let raised = tested.shared.read().encoded_state();
    assert_eq!((raised[0], raised[1]), (3, 2));
    for (state, level) in [(&first, FeatureLevel::FIRST), (&raised, FeatureLevel::LEVELS)] {
        let continued = Engine::from_checkpoint(state, &[], Arc::default()).unwrap();
        assert_eq!((continued.level(), &continued.encoded_state()), (level, state));
        assert_eq!(StateSummary::of(state).unwrap().level, level);
    }
    let continued = Engine::from_checkpoint(&raised, &[], Arc::default()).unwrap();
    assert!(continued.with_level_max(FeatureLevel::FIRST).is_err());
}

#[test]
fn state_of_unknown_level_is_refused() {
    let mut tested = Tested::default();
    tested.command(raise(FeatureLevel::LEVELS));
    let mut state = tested.shared.read().encoded_state().to_vec();
    state[1] = u8::try_from(UNKNOWN.number()).unwrap();
    let refused = Engine::from_checkpoint(&state, &[], Arc::default()).unwrap_err().to_string();
    let known = FeatureLevel::NEWEST;
    let expected = format!("feature level {UNKNOWN}, this program supports levels up to {known}");
    assert!(refused.contains(&expected), "{refused}");
}

#[test]
fn commands_need_the_expected_level() {
    let stream = || "s".to_owned();
    let first = [
        Command::Append {
            appends: vec![part(Expectation::Any, "s", &[(1, "")])],
            condition: None,
            checks: Vec::new(),
        },
        Command::Delete { stream_id: stream(), expectation: Expectation::Any },
        Command::Tombstone { stream_id: stream(), expectation: Expectation::Any },
        Command::Truncate { stream_id: stream(), before_version: 1, expectation: Expectation::Any },
        Command::Seal,
        Command::Activate,
        Command::AllocateNodeId { volume_id: stream() },
        Command::Subscription(SubscriptionCommand::Advance { advances: Vec::new() }),
    ];
    for command in first {
        assert_eq!(level_needed(&command.encode()), FeatureLevel::FIRST, "{command:?}");
    }
    assert_eq!(level_needed(&raise(FeatureLevel::LEVELS).encode()), FeatureLevel::LEVELS);
    let delete =
        SnapshotCommand::Delete { stream_id: stream(), which: DeletedSnapshots::All, force: false };
    assert_eq!(level_needed(&Command::Snapshot(delete).encode()), FeatureLevel::SNAPSHOTS);
    let scavenge = Scavenge { subscription_changes: None, cuts: Vec::new() };
    let retention = Command::SetRetention { definition: "".into() };
    for command in [Command::Scavenge(scavenge), retention] {
        assert_eq!(level_needed(&command.encode()), FeatureLevel::SCAVENGES, "{command:?}");
    }
}

/// Apply compares retries by these spellings. The parser is that of a library, which may accept others after an update.
#[test]
fn spellings_of_released_levels_never_change() {
    const PLAIN: &str = "67e55044-10b1-426f-9247-bb680e5fe0c8";
    let (simple, upper) = (PLAIN.replace('-', ""), PLAIN.to_uppercase());
    let spellings = [
        (upper.clone(), true),
        (simple.clone(), true),
        (simple.to_uppercase(), true),
        (format!("{{{upper}}}"), true),
        (format!("urn:uuid:{PLAIN}"), true),
        (format!("URN:UUID:{PLAIN}"), true),
        (format!("{{{simple}}}"), false),
        (format!("urn:uuid:{simple}"), false),
        (format!("({PLAIN})"), false),
        (format!(" {PLAIN}"), false),
        (PLAIN.replace('-', "_"), false),
        (format!("{}-{}", &simple[..16], &simple[16..]), false),
    ];
    for (spelling, is_uuid) in spellings {
        let expected = if is_uuid { PLAIN } else { spelling.as_str() };
        assert_eq!(reckon_api::canonical_id(&spelling), expected);
    }
}

/// The limits of a released level are part of stored data: with a changed limit, replicas would differ.
#[test]
fn rules_of_released_levels_never_change() {
    let rules = Rules {
        subscriptions_max: 10_000,
        subscription_name_bytes_max: 256,
        subscription_replays_max: 10_000,
        volume_id_bytes_max: 256,
        stream_snapshots_max: 1_000,
    };
    let levels = [
        FeatureLevel::FIRST,
        FeatureLevel::LEVELS,
        FeatureLevel::SNAPSHOTS,
        FeatureLevel::SCAVENGES,
        FeatureLevel::DATA,
        FeatureLevel::DEFINITION_NOTICES,
        FeatureLevel::SEALED_KEYS,
    ];
    for level in levels {
        assert_eq!(*level.rules(), rules, "level {level}");
    }
}

#[test]
fn restore_time_is_stored_from_level_four() {
    for (level, expected) in
        [(FeatureLevel::SNAPSHOTS, 0), (FeatureLevel::SCAVENGES, 77), (FeatureLevel::DATA, 77)]
    {
        let mut tested = Tested::default();
        tested.command(Command::RaiseLevel(level));
        let state = with_restore_time(&tested.shared.read().encoded_state(), 77).unwrap();
        let restored = Engine::from_checkpoint(&state, &[], Arc::default()).unwrap();
        assert_eq!(restored.restored_us(), expected);
        assert_eq!(restored.encoded_state(), state);
    }
}
