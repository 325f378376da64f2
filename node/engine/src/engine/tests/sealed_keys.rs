//! Keys in key runs: their move out of the small state, offers, and the cost of a seal.

use proptest::prelude::*;

use super::encrypted::{OUTDATED, erase, key_id, master, new_key, secret};
use super::files::{open, seal};
use super::*;
use crate::engine::keys::{KEY_PAGE_KEYS, KeyCommand, KeyLookUp as _, KeyRestore, Keys, Rewrapped};
use crate::storage::Store;

const RAISE: Command = Command::RaiseLevel(FeatureLevel::SEALED_KEYS);

impl Tested {
    fn with_sealed_keys() -> Self {
        let mut tested = Self::encrypting();
        tested.command(RAISE);
        tested
    }

    /// Offers a key with this number, and uses it if the name has no other key.
    fn add_user(&mut self, name: &str, number: u64, master_number: u8) {
        self.change_keys(KeyCommand::Create(vec![new_key(name, number, &master(master_number))]));
        self.append(secret(name, u128::from(number), number));
    }

    /// Seals, merges the key runs, and continues from the checkpoint.
    fn restart(&mut self, store: &Store, purge: bool) {
        self.command(Command::Activate);
        seal(self, store);
        let due = store.key_merge_due(purge).unwrap();
        if !due.is_empty() {
            store.merge_key_runs(&due).unwrap();
        }
        let checkpoint = store.checkpoint().unwrap();
        let opened =
            Engine::from_checkpoint(&checkpoint.state, &checkpoint.local_state, store.sealed());
        drop(self.shared.write().replace(opened.unwrap()));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn sealed_keys_equal_those_in_small_state(
        steps in prop::collection::vec((0..8_u8, "user-[a-e]"), 1..60),
        raised_at in 1..30_u64,
    ) {
        let folder = tempfile::tempdir().unwrap();
        let (store, mut sealed, mut small, mut current) = (open(&folder), Tested::encrypting(), Tested::encrypting(), 0);
        for (number, (step, name)) in (1_u64..).zip(&steps) {
            if number == raised_at {
                sealed.command(RAISE);
            }
            current += u8::from(*step == 4);
            for tested in [&mut sealed, &mut small] {
                let known = tested.reader.key_named(name).unwrap().and_then(|key| Some((key.id, key.wrapped?)));
                match (step, known) {
                    (0 | 1, _) => tested.add_user(name, number, current),
                    (2, _) => drop(tested.change_keys(erase(name, number))),
                    (3, _) => drop(tested.change_keys(KeyCommand::Renew { name: name.clone() })),
                    (4, _) => drop(tested.change_keys(KeyCommand::UseMaster(master(current).id()))),
                    (5, Some((id, old))) => {
                        let wrapped = master(current).wrap(id, &[0; 32]);
                        tested.change_keys(KeyCommand::Rewrap(vec![Rewrapped { id, from: old.master, wrapped }]));
                    }
                    _ => {}
                }
            }
            if *step >= 6 {
                sealed.restart(&store, *step == 7);
            }
            let contents = |Tested { reader, .. }: &Tested| {
                let (keys, table) = (reader.keys(), reader.key_table().unwrap().keys);
                let by_id: Vec<_> = table.iter().map(|key| reader.key_with_id(key.id).unwrap()).collect();
                (keys.live(), keys.erased(), keys.masters().clone(), table, by_id)
            };
            prop_assert_eq!(contents(&sealed), contents(&small));
            prop_assert_eq!(sealed.reader.key_named(name).unwrap(), small.reader.key_named(name).unwrap());
        }
    }
}

#[test]
fn members_number_old_keys_alike() {
    let (folder, mut restarted, mut running) =
        (tempfile::tempdir().unwrap(), Tested::encrypting(), Tested::encrypting());
    for tested in [&mut restarted, &mut running] {
        for number in [3, 1, 2] {
            tested.add_user(&format!("user-{number}"), number, 0);
        }
        tested.change_keys(erase("user-3", 9));
    }
    restarted.restart(&open(&folder), false);
    let entries = [restarted, running].map(|mut tested| {
        tested.group(1_000, &[RAISE, Command::Seal]);
        tested.shared.write().take_sealing().unwrap().keys
    });
    assert_eq!((entries[0].len(), &entries[0]), (10, &entries[1]));
}

#[test]
fn refused_append_creates_no_key() {
    let (folder, mut tested) = (tempfile::tempdir().unwrap(), Tested::with_sealed_keys());
    let store = open(&folder);
    let offers = [1, 2].map(|number| new_key(&format!("user-{number}"), number, &master(0)));
    tested.change_keys(KeyCommand::Create(offers.into()));
    let mut unexpected = secret("user-1", 1, 1);
    unexpected[0].expectation = Expectation::StreamExists;
    assert!(matches!(
        tested.append(unexpected),
        Outcome::Refused(Refusal::WrongExpectedVersion { .. })
    ));
    assert_eq!(
        (tested.reader.keys().count(), tested.reader.key_named("user-1").unwrap()),
        (0, None)
    );
    // An offer outlasts one seal.
    tested.restart(&store, false);
    assert_eq!(tested.append(secret("user-2", 2, 2)), appended(&[0], 0, 0));
    tested.restart(&store, false);
    assert_eq!(tested.append(secret("user-1", 1, 1)), OUTDATED);
    assert_eq!(tested.reader.event_at(0).unwrap().unwrap().event().data, b"secret");
    assert_eq!(tested.reader.keys().count(), 1);
}

#[test]
fn seal_writes_only_changed_keys() {
    let (folder, mut tested) = (tempfile::tempdir().unwrap(), Tested::with_sealed_keys());
    let store = open(&folder);
    (1..=KEY_PAGE_KEYS + 5)
        .for_each(|number| tested.add_user(&format!("user-{number:04}"), number, 0));
    tested.restart(&store, false);
    assert!(store.checkpoint().unwrap().state_bytes() < 200);
    tested.append_one("plain", 9_999);
    tested.restart(&store, true);
    assert_eq!(store.checkpoint().unwrap().key_runs.len(), 1);

    let wrapping =
        tested.reader.key_with_id(key_id(1_003)).unwrap().unwrap().wrapped.unwrap().bytes;
    let has_wrapping = || {
        let mut entries =
            store.sealed().key_runs.clone().into_iter().flat_map(|run| run.entries().unwrap());
        entries.any(|entry| entry.unwrap().1.ends_with(&wrapping))
    };
    tested.change_keys(erase("user-1003", 9));
    tested.restart(&store, false);
    assert_eq!(store.sealed().key_runs[1].len().unwrap(), 2);
    let revision = tested.reader.keys().revision();
    assert_eq!(tested.reader.changed_key_pages(0).unwrap(), [(1, revision)].into());
    assert!(tested.reader.changed_key_pages(revision + 1).unwrap().is_empty());
    assert!(has_wrapping());
    tested.restart(&store, true);
    assert!(!has_wrapping());

    let (first, last) = tested.reader.keys_by_name("user-100", "", 4).unwrap();
    assert_eq!((first.len(), last.as_deref()), (4, Some("user-1003")));
    let (rest, last) = tested.reader.keys_by_name("user-100", "user-1003", 4).unwrap();
    assert_eq!((rest.len(), last), (2, None));
}

#[test]
fn replaced_master_key_stays_retired() {
    let mut tested = Tested::with_sealed_keys();
    for number in [0, 1] {
        tested.change_keys(KeyCommand::UseMaster(master(number).id()));
    }
    let keys = Keys::of_state(&tested.shared.read().encoded_state()).unwrap();
    let renamed = crate::encryption::MasterKeys::new(vec![master(1), master(0)]);
    assert_eq!(keys.newest_master(&renamed).unwrap().id(), master(1).id());
}

#[test]
fn restored_state_takes_later_master_key() {
    let (mut backed_up, mut later) = (Tested::with_sealed_keys(), Tested::with_sealed_keys());
    backed_up.add_user("user-1", 1, 0);
    later.add_user("user-1", 1, 1);
    let offered = new_key("user-2", 2, &master(0));
    backed_up.change_keys(KeyCommand::Create(vec![offered.clone()]));
    let (state, _) = split_keys(&backed_up.shared.read().encoded_state()).unwrap();
    assert!(memchr::memmem::find(&state, &offered.wrapped.bytes).is_none());
    let mut restore = KeyRestore::new(&state).unwrap();
    restore.add(&later.reader.key_page(0).unwrap().keys);
    assert_eq!(restore.take_entries().len(), 3);
    let keys = Keys::of_state(&restore.finish()).unwrap();
    assert_eq!((keys.live(), keys.master()), (1, Some(master(1).id())));
}

#[test]
fn incarnation_commands_can_be_repeated() {
    use IncarnationCommand::{Begin, Copied, TakeOver};
    let mut tested = Tested::with_sealed_keys();
    for (command, id, is_copy) in [
        (Begin(1), 1, false),
        (Begin(2), 1, false),
        (Copied(3), 3, true),
        (TakeOver(4), 3, false),
        (Copied(3), 3, false),
    ] {
        let command = Command::Incarnation(command);
        assert_eq!(level_needed(&command.encode()), FeatureLevel::SEALED_KEYS);
        assert_eq!(tested.command(command), Outcome::Incarnation(Incarnation { id, is_copy }));
    }
    let state = tested.shared.read().encoded_state();
    let incarnation =
        |state: &[u8]| Engine::from_checkpoint(state, &[], Arc::default()).unwrap().incarnation();
    assert!(
        incarnation(&state).is_some()
            && incarnation(&restored_state(&state, true).unwrap()).is_none()
    );
}
