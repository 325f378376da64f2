//! Appends and reads of encrypted streams, and stamps.

use super::*;
use crate::encryption::{DataKey, KeyId, Keyring, MasterKey, MasterKeys};
use crate::engine::keys::{KeyCommand, KeyRule, NewKey, RuleTarget};
use crate::event::RecordView;

pub(super) const OUTDATED: Outcome = Outcome::Refused(Refusal::Outdated);

pub(super) fn master(number: u8) -> MasterKey {
    MasterKey::new(&[number; 32])
}

pub(super) const fn key_id(number: u64) -> KeyId {
    KeyId(number.to_le_bytes())
}

pub(super) fn new_key(name: &str, number: u64, master: &MasterKey) -> NewKey {
    let id = key_id(number);
    NewKey { name: name.to_owned(), id, wrapped: master.wrap(id, &[number as u8; 32]) }
}

pub(super) fn prefix_rule(prefix: &str, key: Option<&str>) -> KeyCommand {
    let target = RuleTarget::Prefix(prefix.to_owned());
    KeyCommand::SetRule(KeyRule { target, key: key.map(str::to_owned) })
}

pub(super) fn erase(name: &str, number: u64) -> KeyCommand {
    KeyCommand::Erase { name: name.to_owned(), id: key_id(number) }
}

impl Tested {
    /// A store with the master keys 0 and 1, in which each stream `user-*` has its own key.
    pub(super) fn encrypting() -> Self {
        let Self { shared, reader, applied } = Self::default();
        let reader = reader.with_keyring(Keyring::new(MasterKeys::new(vec![master(0), master(1)])));
        let mut tested = Self { shared, reader, applied };
        tested.command(Command::RaiseLevel(FeatureLevel::DATA));
        tested.change_keys(prefix_rule("user-", None));
        tested
    }

    /// Also has the stream `user-1` with key 1 and one event, which has the id 1 and the data `secret`.
    pub(super) fn with_secret() -> Self {
        let mut tested = Self::encrypting();
        tested.change_keys(KeyCommand::Create(vec![new_key("user-1", 1, &master(0))]));
        assert_eq!(tested.append(secret("user-1", 1, 1)), appended(&[0], 0, 0));
        tested
    }

    /// Returns whether the command changed anything.
    pub(super) fn change_keys(&mut self, command: KeyCommand) -> bool {
        let outcome = self.command(Command::Key(command));
        let Outcome::Key(outcome) = outcome else { panic!("{outcome:?}") };
        outcome.changed
    }
}

/// An append of one event with the data `secret`, encrypted by the key with this number.
pub(super) fn secret(stream: &str, id: u128, key: u64) -> Vec<StreamAppend> {
    let plain = part(Expectation::Any, stream, &[(id, "secret")]);
    vec![StreamAppend { record: data_key(key).encrypt_record(&plain.record), ..plain }]
}

pub(super) fn data_key(number: u64) -> DataKey {
    DataKey::new(key_id(number), &[number as u8; 32])
}

pub(super) fn has_secret(bytes: &[u8]) -> bool {
    memchr::memmem::find(bytes, b"secret").is_some()
}

#[derive(Debug)]
struct Secrets;

impl Select for Secrets {
    fn candidates(&self) -> Option<&[QueryItem]> {
        None
    }

    fn rules_out_stream(&self, stream_id: &str) -> bool {
        stream_id == "user-2"
    }

    fn rules_out(&self, event: &[u8]) -> bool {
        !has_secret(event)
    }

    fn evaluate(&self, event: &RecordedEvent, _work: &mut PageWork) -> Result<bool, SelectError> {
        Ok(has_secret(event.event().data))
    }
}

#[test]
fn all_reads_decrypt_before_filters() {
    let reader = Tested::with_secret().reader;
    let read = AllRead { select: Some(&Secrets), ..AllRead::default() };
    assert_eq!(reader.count(&read).unwrap().events, 1);
    let stored = reader.without_decryption().event_at(0).unwrap().unwrap();
    assert!(!has_secret(stored.encoded()));
    for found in [
        reader.read_all(&read).unwrap().events.remove(0),
        reader.read_stream(&StreamRead::of("user-1")).unwrap().events.remove(0),
        reader.event(Uuid::from_u128(1)).unwrap().unwrap(),
        reader.decrypt(stored.clone()).unwrap(),
    ] {
        assert_eq!(found.event().data, b"secret");
        assert_eq!((found.key_name(), found.stored()), (Some("user-1"), stored.encoded()));
    }
}

#[test]
fn missing_master_key_is_no_damage() {
    let reader = StateReader::new(Tested::with_secret().shared);
    let error = reader.event_at(0).unwrap_err();
    assert!(matches!(error, ReadError::KeyUnavailable(_)) && error.damaged_file().is_none());
    assert_eq!(reader.any(&AllRead::default()).unwrap().position, Some(0));
}

#[test]
fn excluded_streams_need_no_master_key() {
    let mut tested = Tested::encrypting();
    tested.change_keys(KeyCommand::Create(vec![new_key("user-2", 1, &master(0))]));
    assert_eq!(tested.append(secret("user-2", 1, 1)), appended(&[0], 0, 0));
    tested.append(vec![part(Expectation::Any, "plain", &[(2, "secret")])]);
    let read = AllRead { select: Some(&Secrets), ..AllRead::default() };
    assert_eq!(ids(&StateReader::new(tested.shared).read_all(&read).unwrap()), [2]);
}

#[test]
fn append_needs_exactly_the_demanded_key() {
    let mut tested = Tested::with_secret();
    assert_eq!(tested.append_one("user-1", 2), OUTDATED);
    for (stream, key) in [("user-1", 2), ("user-2", 1), ("plain", 1)] {
        assert_eq!(tested.append(secret(stream, 2, key)), OUTDATED);
    }
    assert_eq!(tested.append_one("plain", 2), appended(&[0], 1, 1));
}

#[test]
fn copies_need_any_live_key() {
    let mut tested = Tested::with_secret();
    let copy = secret("other", 2, 1).remove(0).record;
    let shared = Arc::clone(&tested.shared);
    let accepts = |record: &RecordView| shared.read().accepts_copies(record).unwrap();
    assert!(accepts(&copy));
    tested.change_keys(erase("user-1", 9));
    assert!(!accepts(&copy));
    assert!(!accepts(&part(Expectation::Any, "user-1", &[(2, "")]).record));
    assert!(accepts(tested.reader.event_at(0).unwrap().unwrap().record()));
}

#[test]
fn retry_is_recognised_after_erasure() {
    let mut tested = Tested::with_secret();
    let reader = tested.reader.clone();
    let retry = |stream: &str, data: &str| {
        let again = part(Expectation::Any, stream, &[(1, data)]);
        reader.first_result(&[again]).unwrap().map(Outcome::Appended)
    };
    assert_eq!(retry("user-1", "secret"), Some(appended(&[0], 0, 0)));
    assert_eq!(retry("user-1", "other"), None);
    tested.change_keys(erase("user-1", 9));
    assert_eq!(retry("user-1", "secret"), Some(appended(&[0], 0, 0)));
    assert_eq!(retry("user-2", "secret"), None);
    assert_eq!(tested.append(secret("user-1", 1, 1)), appended(&[0], 0, 0));
}

#[test]
fn waiting_event_notices_erasure_in_installed_checkpoint() {
    let (follower, mut leader) = (Tested::with_secret(), Tested::with_secret());
    let waiting = follower.reader.event_at(0).unwrap().unwrap().with_data(b"upcast", 2);
    leader.change_keys(erase("user-1", 9));
    assert!(!waiting.is_erased());
    let installed = std::mem::take(&mut *leader.shared.write());
    drop(follower.shared.write().replace(installed));
    assert!(waiting.is_erased());
}

#[test]
fn snapshot_is_encrypted_and_erased() {
    let mut tested = Tested::with_secret();
    let draft = SnapshotDraft {
        stream_id: "user-1",
        version: 0,
        schema_version: 1,
        data: b"secret",
        content_type: "",
        metadata: b"",
        source: "",
    };
    let plain = SaveSnapshot::new(&draft, None);
    let encrypted = Command::Snapshot(SnapshotCommand::Save(plain.encrypted(&data_key(1))));
    assert!(!has_secret(&encrypted.encode()));
    assert_eq!(tested.command(Command::Snapshot(SnapshotCommand::Save(plain))), OUTDATED);
    tested.command(encrypted);
    let loaded = tested.reader.load_snapshot("user-1", SnapshotAt::Latest, None).unwrap().unwrap();
    assert_eq!((loaded.data, loaded.info.entry.data_bytes), (Bytes::from("secret"), 6));
    tested.change_keys(erase("user-1", 9));
    assert_eq!(tested.reader.load_snapshot("user-1", SnapshotAt::Latest, None).unwrap(), None);
}

#[test]
fn stale_stamp_refuses_only_new_user_events() {
    let tested = Tested::with_two_streams();
    for (stream, id, expected) in
        [("b", 5, OUTDATED), ("b", 4, appended(&[0], 3, 3)), ("$own", 5, appended(&[0], 4, 4))]
    {
        let appends = vec![part(Expectation::Any, stream, &[(id, "4")])];
        let stamped = with_schema_revision(
            &Command::Append { appends, condition: None, checks: Vec::new() }.encode(),
            7,
        );
        let group = encode_group(1_000, &[stamped]);
        let outcomes = tested.shared.write().apply_group(&group, LogPosition::default()).unwrap();
        assert_eq!(outcomes, [expected]);
    }
}

#[test]
fn condition_is_changed_under_the_stamp() {
    let item = QueryItem { types: vec!["happened".to_owned()], tags: Vec::new() };
    let condition = Some(AppendCondition {
        query: Query { items: vec![item] },
        after_position: None,
        accept_incomplete: false,
    });
    let bare = Command::Append {
        appends: secret("s", 1, 1),
        condition: condition.clone(),
        checks: Vec::new(),
    }
    .encode();
    let stamped = with_schema_revision(&bare, 300);
    assert_eq!(condition_of(&stamped), condition);
    assert_eq!(with_schema_revision(&stamped, 0), bare);
    let expected = with_schema_revision(&with_condition_from(&bare, 5).unwrap(), 300);
    assert_eq!(with_condition_from(&stamped, 5), Ok(expected));
}
