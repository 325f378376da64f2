//! Key tables with late writers, lost keys, and other histories of a store.

use std::sync::Arc;

use object_store::memory::InMemory;
use reckon_engine::encryption::{DataKey, KeyId, MasterKey, MasterKeys};
use reckon_engine::engine::keys::{KEY_PAGE_KEYS, Key, KeyCommand, KeyRule, NewKey, RuleTarget};
use reckon_engine::engine::{
    Command, Expectation, FeatureLevel, Incarnation, SharedEngine, StreamAppend, encode_group,
};
use reckon_engine::event::{EventDraft, encode_record};
use reckon_engine::storage::LogPosition;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::versions::{Versions, name_of, parse_name};
use super::*;
use crate::{Job, Repository};

const SINGLE: FeatureLevel = FeatureLevel::DATA;
const PAGED: FeatureLevel = FeatureLevel::SEALED_KEYS;

#[derive(Debug, Clone, Copy)]
enum Change {
    /// The number in the name, and that of the key.
    Create(u64, u64),
    Erase(u64),
    Rotate,
}
use Change::{Create, Erase, Rotate};

fn master(number: u8) -> MasterKey {
    MasterKey::new(&[number; 32])
}

fn store(level: FeatureLevel, epoch: u64, changes: &[Change]) -> KeySource {
    let rule = KeyRule { target: RuleTarget::Prefix(String::new()), key: None };
    let mut commands = vec![Command::RaiseLevel(level), Command::Key(KeyCommand::SetRule(rule))];
    for change in changes {
        match *change {
            Create(name, number) => {
                let (name, id) = (name.to_string(), KeyId(number.to_be_bytes()));
                let draft = EventDraft::new(Uuid::from_u128(number.into()), "T", b"");
                let record = DataKey::new(id, &[9; 32])
                    .encrypt_record(&encode_record(&name, &[draft]).unwrap());
                let key = NewKey { name, id, wrapped: master(1).wrap(id, &[9; 32]) };
                let appends = vec![StreamAppend { expectation: Expectation::Any, record }];
                commands.extend([
                    Command::Key(KeyCommand::Create(vec![key])),
                    Command::Append { appends, condition: None, checks: Vec::new() },
                ]);
            }
            Erase(name) => {
                let id = KeyId((u64::MAX - name).to_be_bytes());
                commands.push(Command::Key(KeyCommand::Erase { name: name.to_string(), id }));
            }
            Rotate => commands.push(Command::Key(KeyCommand::UseMaster(master(2).id()))),
        }
    }
    let (engine, commands) =
        (SharedEngine::default(), commands.iter().map(Command::encode).collect::<Vec<_>>());
    engine
        .write()
        .apply_group(&encode_group(1, &commands), LogPosition { term: 1, index: 1 })
        .unwrap();
    let keyring = Keyring::new(MasterKeys::new(vec![master(1), master(2)]));
    KeySource {
        reader: StateReader::new(engine),
        keyring,
        lineage: Lineage { generation: 0, epoch },
    }
}

fn folder() -> Folder {
    Repository::of(Arc::new(InMemory::new())).folder("store")
}

async fn back_up(folder: &Folder, source: &KeySource) -> Result<(), BackupError> {
    if !source.reader.keys().are_sealed() {
        return folder.write_single_table(source).await.map(drop);
    }
    folder
        .write_pages(source, &Job::new(CancellationToken::new(), watch::Sender::default(), 0))
        .await
}

fn first_table(folder: &Folder, level: FeatureLevel, epoch: u64) -> Versions<'_> {
    if level == SINGLE {
        folder.single_table()
    } else {
        folder.page(Lineage { generation: 0, epoch }, 0)
    }
}

/// Which keys are erased in the only version of a table.
async fn erased(table: &Versions<'_>) -> Vec<bool> {
    assert_eq!(table.list().await.unwrap().len(), 1);
    table.require().await.unwrap().1.keys.iter().map(Key::is_erased).collect()
}

#[tokio::test(start_paused = true)]
async fn late_upload_omits_key_that_successor_erased() {
    let folder = folder();
    let source = store(PAGED, 1, &[Create(1, 1), Create(2, 2), Create(3, 3)]);
    let successor = store(PAGED, 2, &[Create(1, 1), Create(2, 9), Erase(2)]);
    let mut names = erased_names::ErasedNames::default();
    successor.reader.key_page(0).unwrap().keys.iter().for_each(|key| names.add(key));
    folder.write_erased_names(0, &names).await.unwrap();
    folder.write_erased_names(0, &erased_names::ErasedNames::default()).await.unwrap();
    back_up(&folder, &source).await.unwrap();
    assert_eq!(erased(&first_table(&folder, PAGED, 1)).await, [false, true, false]);

    let reopened = KeySource { lineage: Lineage { generation: 1, epoch: 1 }, ..source };
    back_up(&folder, &reopened).await.unwrap();
    assert_eq!(erased(&folder.page(reopened.lineage, 0)).await, [false; 3]);
}

#[tokio::test(start_paused = true)]
async fn late_writer_does_not_bring_key_back() {
    for level in [SINGLE, PAGED] {
        let (folder, changes) = (folder(), [Create(1, 1), Erase(1)]);
        let (late, current) = (store(level, 1, &changes[..1]), store(level, 1, &changes));
        folder.update_keys(&current, None).await.unwrap();
        let (table, old) = (first_table(&folder, level, 1), late.reader.key_page(0).unwrap());
        assert!(table.write((1, old.revision(), 0), &old).await.unwrap().1.keys[0].is_erased());
        assert_eq!(back_up(&folder, &late).await.is_ok(), level == SINGLE);
        folder.update_keys(&current, None).await.unwrap();
        assert_eq!(erased(&table).await, [true]);
    }
}

#[tokio::test]
async fn upload_keeps_concurrent_erasure_of_successor() {
    let folder = folder();
    back_up(&folder, &store(PAGED, 1, &[Create(1, 1)])).await.unwrap();
    let source = store(PAGED, 1, &[Create(1, 1), Create(2, 2)]);
    let mut pages = GrowingPages::new(folder.clone(), source);
    pages.examine(1).await.unwrap();

    // A later epoch erases in an earlier table as a successor does.
    folder.update_keys(&store(PAGED, 2, &[Create(1, 1), Erase(1)]), None).await.unwrap();
    let table = first_table(&folder, PAGED, 1);
    assert_eq!(erased(&table).await, [true]);

    pages.write(1..2, &Job::unobserved()).await.unwrap();
    pages.confirm().await.unwrap();
    assert_eq!(erased(&table).await, [true, false]);
}

#[tokio::test]
async fn reused_cluster_id_writes_keys_and_erasures() {
    let folder = folder();
    back_up(&folder, &store(SINGLE, 2, &[Create(1, 1), Create(2, 2), Create(3, 3)])).await.unwrap();
    let second = [Create(1, 1), Create(4, 4), Erase(1)];
    // The last writer is late.
    for (applied, is_erased) in [(2, false), (3, true), (2, true)] {
        back_up(&folder, &store(SINGLE, 2, &second[..applied])).await.unwrap();
        assert_eq!(erased(&folder.single_table()).await, [is_erased, false, false, false]);
    }
}

#[test]
fn other_files_are_not_tables() {
    assert_eq!(parse_name(&name_of((1, 2, 3))), Some((1, 2, 3)));
    for name in ["", "2026-01-31", "000001-000000000002-00000003-copy"] {
        assert_eq!(parse_name(name), None, "{name}");
    }
}

#[tokio::test]
async fn lost_keys_are_rewrapped_and_erased() {
    for (before, after) in [(SINGLE, SINGLE), (SINGLE, PAGED), (PAGED, PAGED)] {
        let (folder, old) =
            (folder(), store(before, 1, &[Create(1, 1), Create(2, 2), Create(3, 3)]));
        back_up(&folder, &old).await.unwrap();
        let new = store(after, 2, &[Create(1, 1), Erase(1), Erase(3), Rotate]);
        assert_eq!(folder.update_keys(&new, None).await.unwrap(), BTreeSet::from([master(2).id()]));
        assert_eq!(erased(&first_table(&folder, before, 1)).await[..3], [true, false, true]);
        assert!(before != after || folder.update_keys(&old, None).await.is_err());
    }
}

#[tokio::test]
async fn erasure_replaces_only_its_page() {
    let (folder, mut changes) =
        (folder(), (1..=2 * KEY_PAGE_KEYS + 1).map(|it| Create(it, it)).collect::<Vec<_>>());
    let before = store(PAGED, 1, &changes);
    back_up(&folder, &before).await.unwrap();
    let written = folder.list_pages(before.lineage).await.unwrap();
    changes.push(Erase(KEY_PAGE_KEYS + 1));
    folder
        .update_keys(&store(PAGED, 1, &changes), Some(before.reader.keys().revision()))
        .await
        .unwrap();
    let now = folder.list_pages(before.lineage).await.unwrap();
    assert_eq!([0, 1, 2].map(|page| now[&page] == written[&page]), [true, false, true]);
}

#[tokio::test(start_paused = true)]
async fn backup_refuses_keys_of_another_history() {
    let own = [Create(1, 1), Create(2, 2), Create(3, 3)];
    for other in [
        &[Create(1, 1), Erase(1)][..],
        &[Create(1, 1), Create(2, 7)],
        &[1, 2, 3, 4].map(|it| Create(it, it)),
    ] {
        let folder = folder();
        back_up(&folder, &store(PAGED, 1, other)).await.unwrap();
        let refused = back_up(&folder, &store(PAGED, 1, &own)).await;
        assert!(matches!(refused, Err(BackupError::OtherHistory { .. })), "{other:?}");
    }
}

#[tokio::test]
async fn erasure_of_another_history_does_not_count() {
    let folder = folder();
    let after_erasure = |name| store(PAGED, 1, &[Create(1, 1), Create(2, 2), Erase(name)]);
    back_up(&folder, &after_erasure(1)).await.unwrap();
    folder.update_keys(&after_erasure(1), None).await.unwrap();
    let refused = folder.update_keys(&after_erasure(2), None).await;
    assert!(matches!(refused, Err(BackupError::OtherHistory { .. })), "{refused:?}");
}

#[tokio::test]
async fn backup_replaces_a_damaged_page() {
    let (folder, source) = (folder(), store(PAGED, 1, &[Create(1, 1)]));
    back_up(&folder, &source).await.unwrap();
    let table = first_table(&folder, PAGED, 1);
    folder
        .put(&table.path_of(table.require().await.unwrap().0), b"damaged".to_vec())
        .await
        .unwrap();
    back_up(&folder, &source).await.unwrap();
    assert_eq!(erased(&table).await, [false]);
}

#[tokio::test]
async fn only_the_owner_changes_a_folder() {
    let folder = folder();
    let [original, other, copy] =
        [(1, false), (2, false), (3, true)].map(|(id, is_copy)| Incarnation { id, is_copy });
    folder.claim(None).await.unwrap();
    for (own, permitted) in
        [(Some(copy), false), (Some(original), true), (Some(other), false), (None, false)]
    {
        assert_eq!(folder.claim(own).await.is_ok(), permitted, "{own:?}");
    }
    folder.take_over(copy).await.unwrap();
    assert_eq!(folder.claim(Some(copy)).await.unwrap(), 1);
    assert!(folder.claim(Some(original)).await.is_err());
}

#[tokio::test]
async fn only_the_successor_owns_the_archives() {
    let folder = folder();
    let [original, successor] = [1, 2].map(|id| Incarnation { id, is_copy: false });
    assert!(folder.has_lost_archives(Some(original)).await.is_ok_and(|lost| !lost));
    folder.take_archives(successor).await.unwrap();
    for (own, lost) in [(Some(original), true), (None, true), (Some(successor), false)] {
        assert_eq!(folder.has_lost_archives(own).await.unwrap(), lost, "{own:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn growing_page_keeps_erasures_and_other_histories() {
    let (folder, job) = (folder(), Job::unobserved());
    let changes = [Create(1, 1), Create(2, 2), Create(3, 3), Erase(1)];
    let examine = async |changes: &[Change], saved| {
        let mut pages = GrowingPages::new(folder.clone(), store(PAGED, 1, changes));
        pages.examine(saved).await.unwrap();
        pages
    };
    for count in 1..=2 {
        let mut pages = examine(&changes[..count as usize], count - 1).await;
        pages.write(count - 1..count, &job).await.unwrap();
        pages.confirm().await.unwrap();
    }
    assert_eq!(erased(&first_table(&folder, PAGED, 1)).await, [false, false]);

    let mut other = examine(&[Create(7, 7), Create(8, 8), Create(9, 9)], 2).await;
    assert!(matches!(other.write(2..3, &job).await, Err(BackupError::OtherHistory { .. })));

    let mut late = examine(&changes[..3], 2).await;
    folder.update_keys(&store(PAGED, 1, &changes), None).await.unwrap();
    late.write(2..3, &job).await.unwrap();
    late.confirm().await.unwrap();
    assert_eq!(erased(&first_table(&folder, PAGED, 1)).await, [true, false, false]);
}
