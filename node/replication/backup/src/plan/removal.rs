//! Decides which backups and increments a prune keeps. Pure.

use crate::manifest::Manifest;
use crate::owner::Lineage;

/// The backups to keep. A backup is kept if one of the rules applies. The newest backup is always kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Keep {
    /// The number of newest backups to keep.
    pub last: u64,
    /// The highest age of backups to keep, in microseconds.
    pub within_us: u64,
    /// All points of this time stay, in microseconds. Increments before the last backup before it are removed. 0: none.
    pub window_us: u64,
}

impl Keep {
    pub(crate) fn window_start_us(self, now_us: u64) -> Option<u64> {
        (self.window_us > 0).then(|| now_us.saturating_sub(self.window_us))
    }
}

/// What a prune keeps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// The ids of the other backups, oldest first.
    pub expired: Vec<String>,
    /// The states of the remaining backups whose increments stay too.
    pub bases: Vec<(Lineage, u64)>,
}

/// `backups` is in order, oldest first. `is_intact`: whether the folder has all files of a backup.
pub fn plan(
    backups: &[(String, Manifest)],
    keep: Keep,
    now_us: u64,
    is_intact: &dyn Fn(&Manifest) -> bool,
) -> Plan {
    let mut expired = expired(backups, keep, now_us);
    let in_window = keep.window_start_us(now_us).map_or(0, |it| first_of_window(backups, it));
    let oldest_base =
        (in_window..backups.len()).find(|index| !expired.contains(&backups[*index].0));
    let needed =
        oldest_base.map_or(0..0, |index| start_of_restore(backups, index, is_intact)..index);
    expired.retain(|id| backups[needed.clone()].iter().all(|(needed, _)| needed != id));
    let bases = backups[needed.start..].iter().filter(|(id, _)| !expired.contains(id));
    let bases = bases.map(|(_, backup)| (backup.lineage(), backup.seal)).collect();
    Plan { expired, bases }
}

/// The backup at which a restore of the one at `index` begins: the increments of an earlier one lead past damage. Damage
/// to the newest backup stops the whole prune instead.
fn start_of_restore(
    backups: &[(String, Manifest)],
    index: usize,
    is_intact: &dyn Fn(&Manifest) -> bool,
) -> usize {
    if index + 1 == backups.len() {
        return index;
    }
    let lineage = backups[index].1.lineage();
    let is_usable = |(_, it): &(String, Manifest)| it.lineage() == lineage && is_intact(it);
    backups[..=index].iter().rposition(is_usable).unwrap_or(index)
}

/// The ids of the backups to which no rule applies.
fn expired(backups: &[(String, Manifest)], keep: Keep, now_us: u64) -> Vec<String> {
    let counted = usize::try_from(keep.last.max(1)).unwrap_or(usize::MAX);
    let in_window = keep.window_start_us(now_us).map(|start_us| first_of_window(backups, start_us));
    let old = backups.len().saturating_sub(counted).min(in_window.unwrap_or(usize::MAX));
    let too_old = |manifest: &Manifest| now_us.saturating_sub(manifest.created_us) > keep.within_us;
    // In a folder that two stores have shared, the backup that was made last may have the lower seal.
    let last_made =
        backups.iter().max_by_key(|(_, manifest)| manifest.created_us).map(|(id, _)| id);
    let removing =
        backups[..old].iter().filter(|(id, manifest)| too_old(manifest) && Some(id) != last_made);
    removing.map(|(id, _)| id.clone()).collect()
}

/// The index of the first backup that a point from `start_us` on needs.
fn first_of_window(backups: &[(String, Manifest)], start_us: u64) -> usize {
    let before = backups.iter().take_while(|(_, manifest)| manifest.created_us <= start_us);
    before.count().saturating_sub(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::tests::manifest;

    fn backup(created_us: u64) -> (String, Manifest) {
        (created_us.to_string(), manifest(created_us, created_us))
    }

    #[test]
    fn last_made_backup_stays_despite_its_seal() {
        let backups: Vec<_> = [10, 40, 20, 30].map(backup).into();
        assert_eq!(
            expired(&backups, Keep { last: 1, within_us: 0, window_us: 0 }, 50),
            ["10", "20"]
        );
    }

    #[test]
    fn window_keeps_the_last_backup_before_it() {
        let backups: Vec<_> = [10, 20, 30, 40].map(backup).into();
        for (window_us, removed) in [(5, 3), (20, 2), (21, 1), (45, 0)] {
            let removing = expired(&backups, Keep { last: 0, within_us: 0, window_us }, 50);
            assert_eq!(removing, ["10", "20", "30"][..removed], "a window of {window_us}");
        }
    }

    #[test]
    fn damaged_backup_keeps_the_chain_before_it() {
        let backups: Vec<_> = [10, 20, 30, 40].map(backup).into();
        for (last, window_us, damaged, removed, bases) in [
            (0, 15, &[][..], 2, 2),
            (0, 15, &[30], 1, 3),
            (0, 15, &[20, 30], 0, 4),
            (0, 15, &[10, 20, 30], 2, 2),
            (2, 0, &[30], 1, 3),
            (4, 15, &[30], 0, 3),
        ] {
            let keep = Keep { last, within_us: 0, window_us };
            let planned = plan(&backups, keep, 50, &|it| !damaged.contains(&it.seal));
            assert_eq!(planned.expired, ["10", "20"][..removed], "{keep:?}, {damaged:?}");
            assert_eq!(planned.bases.len(), bases, "{keep:?}, {damaged:?}");
        }
    }

    #[test]
    fn backups_are_kept_by_either_rule() {
        let backups: Vec<_> = [10, 20, 30, 40].map(backup).into();
        for (last, within_us, expected) in [
            (0, 0, vec!["10", "20", "30"]),
            (1, 0, vec!["10", "20", "30"]),
            (3, 0, vec!["10"]),
            (9, 0, vec![]),
            (0, 25, vec!["10", "20"]),
            (1, 30, vec!["10"]),
            (3, 15, vec!["10"]),
        ] {
            let removing = expired(&backups, Keep { last, within_us, window_us: 0 }, 50);
            assert_eq!(removing, expected, "the last {last}, within {within_us}");
        }
    }
}
