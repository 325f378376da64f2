//! Sets aside all data of a volume, so that its node starts with an empty volume. Only an administrator
//! deletes set-aside data.
//!
//! The files of an open store cannot be moved, so there are two steps: a request writes a marker, and the
//! next start moves all files into a new folder before it opens any. After a crash in between, the next start
//! moves the remaining files.

use std::io;

use super::volume::Volume;

/// The parent of the folders with set-aside data.
pub const FOLDER: &str = "aside";
/// The marker. It contains the name of the folder to move the files to.
const MARKER: &str = "set-aside";
/// The name of the marker while it is written.
const NEW_MARKER: &str = "set-aside.new";
/// Some file systems create it in their root. It is not moved.
const LOST_AND_FOUND: &str = "lost+found";
/// The longest name of a folder, in bytes.
const NAME_BYTES_MAX: usize = 200;

/// Requests that the next start moves all files into `aside/<name>`. The request is durable when this
/// returns. The name consists of letters, digits and `-`.
pub(super) fn request_set_aside(volume: &dyn Volume, name: &str) -> io::Result<()> {
    check_name(name)?;
    if volume.list("")?.iter().any(|there| there == NEW_MARKER) {
        volume.remove(NEW_MARKER)?;
    }
    let file = volume.create(NEW_MARKER)?;
    file.write_at(0, name.as_bytes())?;
    file.sync_data()?;
    volume.rename(NEW_MARKER, MARKER)?;
    volume.sync_folder("")
}

/// Moves all files if that was requested, and returns their new folder. Must be called before any file of the
/// volume is opened.
pub(super) fn execute_request(volume: &dyn Volume) -> io::Result<Option<String>> {
    let names = volume.list("")?;
    if !names.iter().any(|name| name == MARKER) {
        return Ok(None);
    }
    let marker = volume.open(MARKER)?;
    let length = usize::try_from(marker.bytes()?).unwrap_or(usize::MAX).min(NAME_BYTES_MAX + 1);
    let mut name = vec![0; length];
    marker.read_at(0, &mut name)?;
    let name = String::from_utf8(name).map_err(io::Error::other)?;
    check_name(&name)?;
    let folder = format!("{FOLDER}/{name}");
    volume.make_folder(&folder)?;
    let stays = [FOLDER, MARKER, NEW_MARKER, LOST_AND_FOUND];
    for there in names.iter().filter(|there| !stays.contains(&there.as_str())) {
        volume.rename(there, &format!("{folder}/{there}"))?;
    }
    // The moves must be durable before the marker is removed.
    volume.sync_folder(&folder)?;
    volume.sync_folder(FOLDER)?;
    volume.sync_folder("")?;
    volume.remove(MARKER)?;
    volume.sync_folder("")?;
    Ok(Some(folder))
}

/// A folder with set-aside data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetAside {
    /// The name of the folder: node id, epoch and nonce.
    pub name: String,
    /// The total size of its files.
    pub bytes: u64,
}

/// All folders with set-aside data, ordered by name.
pub(super) fn list(volume: &dyn Volume) -> io::Result<Vec<SetAside>> {
    if !volume.list("")?.iter().any(|there| there == FOLDER) {
        return Ok(Vec::new());
    }
    let names = volume.list(FOLDER)?.into_iter();
    names
        .map(|name| Ok(SetAside { bytes: bytes(volume, &format!("{FOLDER}/{name}"))?, name }))
        .collect()
}

/// Deletes a folder with set-aside data and returns its size in bytes; `None` if it does not exist. After a
/// crash in between, the remaining files can be deleted in the same way.
pub(super) fn delete(volume: &dyn Volume, name: &str) -> io::Result<Option<u64>> {
    let Some(found) = list(volume)?.into_iter().find(|folder| folder.name == name) else {
        return Ok(None);
    };
    delete_all(volume, &format!("{FOLDER}/{name}"))?;
    volume.sync_folder(FOLDER)?;
    Ok(Some(found.bytes))
}

fn bytes(volume: &dyn Volume, path: &str) -> io::Result<u64> {
    match list_folder(volume, path)? {
        None => volume.open(path)?.bytes(),
        Some(names) => names
            .iter()
            .map(|name| bytes(volume, &format!("{path}/{name}")))
            .sum::<io::Result<u64>>(),
    }
}

fn delete_all(volume: &dyn Volume, path: &str) -> io::Result<()> {
    let Some(names) = list_folder(volume, path)? else { return volume.remove(path) };
    for name in names {
        delete_all(volume, &format!("{path}/{name}"))?;
    }
    volume.remove_folder(path)
}

/// The names in a folder; `None` for a file.
fn list_folder(volume: &dyn Volume, path: &str) -> io::Result<Option<Vec<String>>> {
    match volume.list(path) {
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => Ok(None),
        listed => listed.map(Some),
    }
}

fn check_name(name: &str) -> io::Result<()> {
    let known = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(known) {
        return Ok(());
    }
    let what = format!("`{name}` must consist of 1 to {NAME_BYTES_MAX} letters, digits and `-`");
    Err(io::Error::new(io::ErrorKind::InvalidInput, what))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tempfile::TempDir;

    use super::super::volume::DirectoryVolume;
    use super::*;

    fn filled() -> (TempDir, DirectoryVolume) {
        let folder = TempDir::new().unwrap();
        fs::create_dir_all(folder.path().join("log")).unwrap();
        fs::write(folder.path().join("log/1"), "entries").unwrap();
        fs::write(folder.path().join("store.redb"), "catalogue").unwrap();
        let volume = DirectoryVolume::open(folder.path()).unwrap();
        (folder, volume)
    }

    #[test]
    fn all_files_are_moved_once() {
        let (folder, volume) = filled();
        assert_eq!(execute_request(&volume).unwrap(), None, "nothing was requested");
        request_set_aside(&volume, "2-1-abc").unwrap();
        assert_eq!(execute_request(&volume).unwrap(), Some("aside/2-1-abc".to_owned()));
        assert_eq!(volume.list("").unwrap(), ["aside"]);
        let kept = folder.path().join("aside/2-1-abc");
        assert_eq!(fs::read(kept.join("log/1")).unwrap(), b"entries");
        assert_eq!(fs::read(kept.join("store.redb")).unwrap(), b"catalogue");
        assert_eq!(execute_request(&volume).unwrap(), None, "new files are not moved");
    }

    #[test]
    fn files_left_by_crash_are_moved() {
        let (folder, volume) = filled();
        request_set_aside(&volume, "1-1-x").unwrap();
        volume.make_folder("aside/1-1-x").unwrap();
        volume.rename("store.redb", "aside/1-1-x/store.redb").unwrap();
        execute_request(&volume).unwrap();
        assert_eq!(volume.list("aside/1-1-x").unwrap(), ["log", "store.redb"]);
        assert!(!folder.path().join(MARKER).exists());
    }

    #[test]
    fn set_aside_folders_are_listed_and_deleted() {
        let (folder, volume) = filled();
        assert_eq!(list(&volume).unwrap(), []);
        for name in ["1-1-x", "2-1-y"] {
            request_set_aside(&volume, name).unwrap();
            execute_request(&volume).unwrap();
            fs::write(folder.path().join("store.redb"), "another").unwrap();
        }
        let set_aside = |name: &str, bytes| SetAside { name: name.to_owned(), bytes };
        assert_eq!(list(&volume).unwrap(), [set_aside("1-1-x", 16), set_aside("2-1-y", 7)]);
        assert_eq!(delete(&volume, "3-1-z").unwrap(), None);
        assert_eq!(delete(&volume, "1-1-x").unwrap(), Some(16));
        assert_eq!(list(&volume).unwrap(), [set_aside("2-1-y", 7)]);
        assert_eq!(
            volume.list("").unwrap(),
            ["aside", "store.redb"],
            "files in use are not deleted"
        );
    }

    #[test]
    fn invalid_folder_names_are_refused() {
        let (_folder, volume) = filled();
        for name in ["", "..", "a/b", "a b", &"x".repeat(201)] {
            assert!(request_set_aside(&volume, name).is_err(), "{name}");
            assert_eq!(delete(&volume, name).unwrap(), None, "{name}");
        }
        assert_eq!(volume.list("").unwrap(), ["log", "store.redb"]);
    }
}
