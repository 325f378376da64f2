//! Seeded mutations of valid bytes. Each decoder must refuse them, or return a value that survives another encoding.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::encrypted::{erase, master, new_key, prefix_rule, secret};
use super::*;
use crate::engine::keys::{KeyCommand, KeyTable, Rewrapped};
use crate::event::RecordView;
use crate::storage::Checkpoint;

/// Calls `check` with mutations of `valid`. It returns whether they were accepted; both results must occur.
fn fuzz(valid: &[u8], mut check: impl FnMut(Bytes) -> bool) {
    let mut random = StdRng::seed_from_u64(5);
    let mut seen = [false; 2];
    for _ in 0..2_000 {
        let mut bytes = valid.to_vec();
        for _ in 0..random.random_range(1..=3_u8) {
            let at = random.random_range(0..bytes.len());
            match random.random_range(0..5_u8) {
                0 => bytes.truncate(at + 1),
                1 => bytes.insert(at, random.random()),
                2 => bytes[at] = random.random(),
                3 => bytes[at] = 0,
                _ => bytes[at] ^= 1,
            }
        }
        seen[usize::from(check(bytes.into()))] = true;
    }
    assert_eq!(seen, [true; 2]);
}

/// Appends the checksum, so that a mutation reaches the code after its check.
fn with_checksum(body: &[u8]) -> Bytes {
    [body, crc32c::crc32c(body).to_le_bytes().as_slice()].concat().into()
}

fn valid_commands() -> Vec<Bytes> {
    let key = new_key("user-2", 2, &master(0));
    let rewrapped = Rewrapped { id: key.id, from: master(1).id(), wrapped: key.wrapped.clone() };
    let of_keys = [
        prefix_rule("order-", Some("orders")),
        KeyCommand::Create(vec![key]),
        KeyCommand::Rewrap(vec![rewrapped]),
        erase("user-2", 3),
        KeyCommand::Renew { name: "user-2".to_owned() },
        KeyCommand::AddLocation("file:///backups".to_owned()),
    ];
    let append =
        Command::Append { appends: secret("user-1", 2, 1), condition: None, checks: Vec::new() }
            .encode();
    let mut commands = vec![with_schema_revision(&append, 300), append];
    commands.extend(of_keys.map(|command| Command::Key(command).encode()));
    commands
}

fn valid_state() -> Bytes {
    let tested = Tested::with_secret();
    let mut engine = tested.shared.write();
    engine.apply_group(&encode_group(1, &valid_commands()), LogPosition::default()).unwrap();
    engine.encoded_state()
}

#[test]
fn fuzzed_commands_are_refused_or_applied() {
    let mut tested = Tested::with_secret();
    for valid in valid_commands() {
        fuzz(&valid, |bytes| {
            let Ok(command) = Command::decode(&bytes) else { return false };
            assert_eq!(Command::decode(&command.encode()).as_ref(), Ok(&command));
            if matches!(command, Command::Key(_) | Command::Append { .. }) {
                tested.command(command);
            }
            true
        });
    }
    let engine = tested.shared.read();
    // The numbers of keys in the small state are not stored.
    let [decoded, state] =
        [SmallState::decode(&engine.encoded_state()).unwrap(), engine.state.clone()].map(
            |mut state| {
                state.keys.begin_sealing();
                state
            },
        );
    assert_eq!(decoded, state);
}

#[test]
fn fuzzed_groups_are_refused_or_canonical() {
    fuzz(&encode_group(1, &valid_commands())[5..], |body| {
        let mut bytes = vec![1_u8];
        bytes.extend(crc32c::crc32c(&body).to_le_bytes());
        bytes.extend_from_slice(&body);
        let bytes = Bytes::from(bytes);
        has_scavenge(&bytes);
        let Ok(group) = Group::decode(&bytes) else { return false };
        assert_eq!(encode_group(group.epoch_us, &group.commands), bytes);
        true
    });
}

#[test]
fn fuzzed_records_never_decrypt_to_other_data() {
    let reader = Tested::with_secret().reader;
    fuzz(secret("user-1", 1, 1)[0].record.bytes(), |bytes| {
        let Ok(record) = RecordView::new(bytes) else { return false };
        let drafts: Vec<_> = record.events().map(|view| EventDraft::from(&view)).collect();
        assert_eq!(encode_record(record.stream_id(), &drafts).unwrap(), record);
        assert_eq!(record.key_id(record.first_span()), drafts[0].key_id);
        if let Ok(found) = reader.decrypt(RecordedEvent::from_record(record.clone(), 0, 0, 0)) {
            assert!(found.key_name().is_none() || found.event().data == b"secret");
        }
        true
    });
}

#[test]
fn fuzzed_small_states_are_refused_or_usable() {
    fuzz(&valid_state(), |bytes| {
        let Ok((state, _)) = split_keys(&bytes) else { return false };
        assert_eq!(SmallState::decode(&state).unwrap().encode(), state);
        true
    });
}

#[test]
fn fuzzed_key_tables_are_refused_or_usable() {
    let (state, valid) = split_keys(&valid_state()).unwrap();
    let valid = valid.encode();
    assert!(KeyTable::decode(&valid[1..]).is_err());
    fuzz(&valid[..valid.len() - 4], |body| {
        let Ok(table) = KeyTable::decode(&with_checksum(&body)) else { return false };
        assert_eq!(KeyTable::decode(&table.encode()).unwrap(), table);
        with_keys(&state, &table).is_ok()
    });
}

#[test]
fn fuzzed_checkpoints_are_refused_or_canonical() {
    let valid = Checkpoint {
        seal: 1,
        end_position: 0,
        applied: LogPosition { term: 1, index: 5 },
        membership: Bytes::new(),
        state: Tested::encrypting().shared.read().encoded_state(),
        local_state: Engine::removals_mark(),
        digest: [1; 32],
        records: Vec::new(),
        runs: Vec::new(),
        key_runs: Vec::new(),
        traces: None,
    }
    .encode();
    fuzz(&valid[..valid.len() - 4], |body| {
        let bytes = with_checksum(&body);
        let Ok(found) = Checkpoint::decode(&bytes) else { return false };
        assert_eq!(found.encode(), bytes);
        CheckpointState::read(&found.state, &found.local_state, found.end_position).is_ok()
    });
}
