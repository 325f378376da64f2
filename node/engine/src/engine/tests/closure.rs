//! A store that a standby has replaced.

use super::super::keys::KeyCommand;
use super::*;

const REPLACED: Outcome = Outcome::Refused(Refusal::Replaced);

fn closed() -> Tested {
    let mut tested = Tested::default();
    tested.command(Command::RaiseLevel(FeatureLevel::INCREMENTS));
    tested.command(Command::SetRetention { definition: "rules".into() });
    let append = |id| Command::Append {
        appends: vec![part(Expectation::Any, "a", &[(id, "")])],
        condition: None,
        checks: Vec::new(),
    };
    let outcomes = tested.group(1, &[append(1), Command::Close { generation: 3 }, append(2)]);
    assert!(matches!(
        outcomes[..],
        [Outcome::Appended(_), Outcome::Closed, Outcome::Refused(Refusal::Replaced)]
    ));
    tested
}

#[test]
fn closed_store_changes_nothing_until_a_take_over() {
    let mut tested = closed();
    assert_eq!(level_needed(&Command::Close { generation: 0 }.encode()), FeatureLevel::INCREMENTS);
    assert_eq!(tested.command(Command::Activate), Outcome::Activated);
    tested.command(Command::Incarnation(IncarnationCommand::Copied(7)));
    assert_eq!((tested.append_one("a", 2), tested.delete("a")), (REPLACED, REPLACED));
    assert_eq!(tested.command(Command::Key(KeyCommand::Renew { name: "a".to_owned() })), REPLACED);
    tested.command(Command::Incarnation(IncarnationCommand::TakeOver(7)));
    tested.append_one("a", 2);
    assert_eq!(tested.stream_ids("a"), [1, 2]);
}

#[test]
fn successor_is_open_and_keeps_the_rules() {
    let state = closed().shared.read().encoded_state();
    assert_eq!(closed_generation(&state), Ok(Some(3)));
    let successor = with_retention_of(&restored_state(&state, true).unwrap(), &state).unwrap();
    let successor = SmallState::decode(&successor).unwrap();
    assert_eq!((successor.closed_generation, &successor.retention[..]), (None, &b"rules"[..]));
}

#[test]
fn succession_grows_until_a_restore() {
    let restore = |state: &[u8], time_us| {
        with_restore_time(&restored_state(state, true).unwrap(), time_us).unwrap()
    };
    let promote = |source: &[u8], id, loss_us| {
        with_succession_of(&restore(source, 99), source, id, loss_us).unwrap()
    };
    let inherited = |state: &[u8]| {
        let it = SmallState::decode(state).unwrap().succession();
        (
            it.branched_us,
            it.last_loss_us,
            it.predecessors.into_iter().map(|it| it.cluster_id).collect::<String>(),
        )
    };
    let mut first = SmallState::decode(&closed().shared.read().encoded_state()).unwrap();
    first.level = FeatureLevel::INCREMENTS;
    assert_eq!(inherited(&promote(&first.encode(), "a", None)), (99, 99, String::new()));

    first.level = FeatureLevel::SUCCESSION;
    let second = promote(&restore(&first.encode(), 1), "a", Some(2));
    let mut second = SmallState::decode(&second).unwrap();
    second.closed_generation = Some(0);
    assert_eq!(closed_generation(&second.encode()), Ok(Some(0)));
    let third = promote(&second.encode(), "b", None);
    assert_eq!(inherited(&third), (1, 2, "ab".to_owned()));
    assert_eq!(inherited(&restore(&third, 3)), (3, 3, String::new()));
}
