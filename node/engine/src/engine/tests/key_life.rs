//! Rules, and the life of keys from creation to erasure, also across backups.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::encrypted::{OUTDATED, erase, key_id, master, new_key, prefix_rule, secret};
use super::*;
use crate::engine::keys::{
    KeyCommand, KeyRule, KeyTable, KeyTableError, Keys, Rewrapped, RuleTarget,
};

#[derive(Debug, Clone, Copy)]
enum Step {
    Create,
    Append,
    Erase,
    Renew,
    Rotate,
    Rewrap,
}

const STEPS: [Step; 6] =
    [Step::Create, Step::Append, Step::Erase, Step::Renew, Step::Rotate, Step::Rewrap];

/// Keys are identified by the number of the step that created them.
#[derive(Debug, Default)]
struct Model {
    names: BTreeMap<String, u64>,
    /// The master key of each live key.
    live: BTreeMap<u64, u8>,
    master: u8,
    /// Each event as it was read after its append, with its key.
    events: Vec<(RecordedEvent, u64)>,
}

impl Model {
    fn take_step(&mut self, tested: &mut Tested, step: Step, name: &str, number: u64) {
        let is_new = !self.names.contains_key(name);
        let key = self.names.get(name).copied().unwrap_or(number);
        let is_live = self.live.contains_key(&key);
        let (command, changes) = match step {
            Step::Append => {
                let outcome = tested.append(secret(name, u128::from(number), key));
                assert_eq!(outcome != OUTDATED, is_live);
                let found = tested.reader.event(Uuid::from_u128(u128::from(number))).unwrap();
                self.events.extend(found.map(|found| (found, key)));
                return;
            }
            Step::Create => {
                if is_new {
                    self.names.insert(name.to_owned(), key);
                    self.live.insert(key, self.master);
                }
                (KeyCommand::Create(vec![new_key(name, number, &master(self.master))]), is_new)
            }
            Step::Erase => {
                self.names.insert(name.to_owned(), key);
                self.live.remove(&key);
                (erase(name, number), is_new || is_live)
            }
            Step::Renew => {
                let changes = !is_live && self.names.remove(name).is_some();
                (KeyCommand::Renew { name: name.to_owned() }, changes)
            }
            Step::Rotate => {
                self.master ^= 1;
                (KeyCommand::UseMaster(master(self.master).id()), true)
            }
            Step::Rewrap => {
                let changes = is_live && self.live.insert(key, self.master) != Some(self.master);
                let wrapped = new_key(name, key, &master(self.master)).wrapped;
                let from = master(self.master ^ 1).id();
                (KeyCommand::Rewrap(vec![Rewrapped { id: key_id(key), from, wrapped }]), changes)
            }
        };
        assert_eq!(tested.change_keys(command), changes);
    }

    fn check(&self, tested: &Tested) {
        let keys = tested.reader.keys();
        assert_eq!(Keys::of_state(&tested.shared.read().encoded_state()).unwrap(), keys);
        let (named, _) = tested.reader.keys_by_name("", "", usize::MAX).unwrap();
        assert!(named.iter().map(|key| key.id).eq(self.names.values().copied().map(key_id)));
        assert_eq!(keys.live(), self.live.len() as u64);
        let masters: BTreeSet<_> = self.live.values().map(|number| master(*number).id()).collect();
        assert!(keys.masters().keys().eq(&masters));
        for (earlier, key) in &self.events {
            let now = tested.reader.event_at(earlier.position).unwrap().unwrap();
            let erased = !self.live.contains_key(key);
            assert_eq!((earlier.is_erased(), now.is_erased()), (erased, erased));
            let expected = if erased { "" } else { "secret" };
            assert_eq!(now.event().data, expected.as_bytes());
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn key_life_follows_the_model(
        steps in prop::collection::vec((0..STEPS.len(), "user-[abc]"), 1..50),
    ) {
        let (mut tested, mut model) = (Tested::encrypting(), Model::default());
        let mut backups = Vec::new();
        for (number, (step, name)) in (1_u64..).zip(&steps) {
            model.take_step(&mut tested, STEPS[*step], name, number);
            model.check(&tested);
            backups.push(split_keys(&tested.shared.read().encoded_state()).unwrap().0);
        }
        let newest = KeyTable::decode(&tested.reader.key_table().unwrap().encode()).unwrap();
        for backup in backups {
            prop_assert!(Keys::of_state(&backup).unwrap().masters().is_empty());
            let restored = split_keys(&with_keys(&backup, &newest).unwrap()).unwrap().1;
            for key in restored.keys {
                let is_live = model.live.contains_key(&u64::from_le_bytes(key.id.0));
                prop_assert_eq!((key.wrapped.is_some(), key.is_erased()), (is_live, !is_live));
            }
        }
    }

    #[test]
    fn longest_prefix_wins(
        prefixes in prop::collection::vec("[aäö]{0,3}", 0..12),
        stream in "[aäö]{1,4}",
    ) {
        let mut tested = Tested::encrypting();
        for prefix in &prefixes {
            tested.change_keys(prefix_rule(prefix, None));
        }
        let matching = prefixes.iter().map(String::as_str).filter(|it| stream.starts_with(*it));
        let keys = tested.reader.keys();
        prop_assert_eq!(keys.rule_of(&stream).map(|rule| rule.target.text()), matching.max());
        prop_assert!(keys.rule_of("$streams").is_none());
    }
}

#[test]
fn exact_rule_wins_until_it_is_removed() {
    let mut tested = Tested::encrypting();
    let target = RuleTarget::Stream("user-1".to_owned());
    let rule = KeyCommand::SetRule(KeyRule { target: target.clone(), key: Some("own".to_owned()) });
    assert!(tested.change_keys(rule.clone()) && !tested.change_keys(rule));
    assert_eq!(tested.reader.keys().key_name_of("user-1"), Some("own"));
    assert!(tested.change_keys(KeyCommand::RemoveRule(target)));
    assert_eq!(tested.reader.keys().key_name_of("user-1"), Some("user-1"));
}

#[test]
fn refused_key_command_changes_nothing() {
    let mut tested = Tested::with_secret();
    let before = tested.reader.keys();
    let create = |second| KeyCommand::Create(vec![new_key("user-2", 2, &master(0)), second]);
    for command in [
        prefix_rule("$", None),
        prefix_rule("a", Some("")),
        erase("unknown", 9),
        erase("user-2", 1),
        create(new_key("user-3", 0, &master(0))),
        create(new_key("user-3", 2, &master(0))),
        create(new_key("user-3", 3, &master(1))),
    ] {
        let command = Command::Key(command);
        assert_eq!(level_needed(&command.encode()), FeatureLevel::DATA);
        assert!(matches!(tested.command(command), Outcome::Refused(_)));
        assert_eq!(tested.reader.keys(), before);
    }
}

#[test]
fn merged_table_keeps_lost_keys_until_erasure() {
    let (backup, older) = split_keys(&Tested::with_secret().shared.read().encoded_state()).unwrap();
    let mut new_epoch = Tested::encrypting();
    let mut table = new_epoch.reader.key_table().unwrap();
    assert_eq!(with_keys(&backup, &table), Err(KeyTableError::Missing(key_id(1))));
    table.merge(&older);
    assert_eq!(table.get(key_id(1)), older.get(key_id(1)));
    new_epoch.change_keys(erase("user-1", 9));
    let mut erased = new_epoch.reader.key_table().unwrap();
    erased.merge(&table);
    table.merge(&erased);
    assert!(erased.masters().is_empty() && table.masters().is_empty());
}

#[test]
fn restored_state_forgets_locations() {
    let mut tested = Tested::with_secret();
    assert!(tested.change_keys(KeyCommand::AddLocation("file:///backups".to_owned())));
    let state = tested.shared.read().encoded_state();
    assert_eq!(Keys::of_state(&state).unwrap().locations().len(), 1);
    assert!(Keys::of_state(&restored_state(&state, true).unwrap()).unwrap().locations().is_empty());
}
