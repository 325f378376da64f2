//! A log beside the checkpoint of another member.

use super::disk::Survival;
use super::*;

/// Aligns a log with entries of these terms, from index 1 on, with a checkpoint at term 2 and index 3. Returns its number
/// of entries and its end after a loss of power, also with a refusal.
fn align(terms: &[u64], committed: Option<LogId>) -> Result<(usize, LogId), (usize, LogId)> {
    let disk = ForgetfulDisk::default();
    let (mut store, mut driver) = open(&disk).unwrap();
    let own = terms.iter().zip(1..).map(|(term, index)| group(*term, index, 10));
    append_durably(&store, &mut driver, own.collect());
    now(store.save_committed(committed)).unwrap();
    let aligned = drive(&mut driver, store.align_with(log_id(2, 3)));
    let (store, _driver) = open(&disk.crash(Survival::Nothing)).unwrap();
    let left = (log_ids(&store).len(), store.last_log_id().unwrap());
    aligned.map(|()| left).map_err(|_| left)
}

#[test]
fn entries_behind_the_checkpoint_stay() {
    for committed in [None, Some(log_id(2, 2)), Some(log_id(2, 3)), Some(log_id(3, 4))] {
        assert_eq!(align(&[1, 2, 2, 3], committed), Ok((4, log_id(3, 4))));
    }
}

#[test]
fn short_or_other_log_continues_at_checkpoint() {
    for terms in [&[1][..], &[1, 3], &[1, 3, 3], &[1, 1, 1, 1], &[1, 3, 3, 3]] {
        assert_eq!(align(terms, Some(log_id(1, 1))), Ok((0, log_id(2, 3))), "{terms:?}");
    }
}

#[test]
fn committed_entries_of_another_history_stay() {
    assert_eq!(align(&[1, 1, 1, 1], Some(log_id(1, 3))), Err((4, log_id(1, 4))));
    assert_eq!(align(&[1, 3], Some(log_id(3, 2))), Err((2, log_id(3, 2))));
}

#[test]
fn log_that_continued_behind_replaced_entries_opens() {
    assert_eq!(align(&[1, 3, 3, 4], Some(log_id(4, 4))), Ok((4, log_id(4, 4))));
}
