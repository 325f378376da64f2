//! Lists and copies folders.

use std::path::{Path, PathBuf};

/// The sorted paths in a folder. Empty when the folder does not exist.
pub fn sorted_entries(folder: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(folder) else { return Vec::new() };
    let mut paths: Vec<_> = entries.map(|entry| entry.expect("an entry").path()).collect();
    paths.sort();
    paths
}

pub fn only_folder(path: &Path) -> PathBuf {
    let mut folders = sorted_entries(path);
    // MinIO also has a folder for each object, such as the tombstone of a replaced store.
    folders.retain(|entry| entry.extension().is_none_or(|it| it != "json"));
    assert_eq!(folders.len(), 1, "{folders:?}");
    folders.remove(0)
}

/// Copies a folder with all its contents.
pub fn copy_folder(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a folder");
    for entry in std::fs::read_dir(from).expect("a folder") {
        let entry = entry.expect("an entry");
        let target = to.join(entry.file_name());
        if entry.file_type().expect("a type").is_dir() {
            copy_folder(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).expect("a copy");
        }
    }
}
