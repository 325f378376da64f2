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

/// The ids of the backups that are not to be kept. `backups` is in order, oldest first.
pub fn expired(backups: &[(String, Manifest)], keep: Keep, now_us: u64) -> Vec<String> {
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

/// The states of the remaining backups whose increments stay too.
pub fn bases(
    remaining: &[(String, Manifest)],
    window_start_us: Option<u64>,
) -> Vec<(Lineage, u64)> {
    let first = window_start_us.map_or(0, |start_us| first_of_window(remaining, start_us));
    remaining[first..].iter().map(|(_, backup)| (backup.lineage(), backup.seal)).collect()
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
