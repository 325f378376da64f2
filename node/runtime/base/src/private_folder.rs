//! Closes folders with events to the other users of a machine.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

const OTHERS: u32 = 0o007;
const GROUP: u32 = 0o070;
/// Marks a folder that a group shares. Kubernetes sets it for `fsGroup`, and changes all files if the group loses access.
const SET_GROUP_ID: u32 = 0o2000;
/// Marks a folder that all users share, such as `/tmp`.
const STICKY: u32 = 0o1000;

/// Closes a folder. If it belongs to another user, as the root of a volume may, it closes the entries instead.
pub fn close(folder: &Path) {
    let closed = restrict(folder).or_else(|_| close_entries(folder));
    if let Err(error) = closed {
        tracing::warn!(folder = %folder.display(), %error, "other users may read this folder");
    }
}

fn close_entries(folder: &Path) -> io::Result<()> {
    let entries: Vec<_> = fs::read_dir(folder)?.collect::<Result<_, _>>()?;
    let results: Vec<_> = entries.iter().map(|entry| restrict(&entry.path())).collect();
    results.into_iter().collect()
}

fn restrict(path: &Path) -> io::Result<()> {
    let mode = fs::metadata(path)?.permissions().mode();
    let private = private_mode(mode);
    if private == mode {
        Ok(())
    } else {
        fs::set_permissions(path, Permissions::from_mode(private))
    }
}

const fn private_mode(mode: u32) -> u32 {
    if mode & STICKY != 0 {
        mode
    } else if mode & SET_GROUP_ID != 0 {
        mode & !OTHERS
    } else {
        mode & !(GROUP | OTHERS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_shared_folders_stay_open() {
        for (mode, expected) in [(0o755, 0o700), (0o2775, 0o2770), (0o1777, 0o1777)] {
            assert_eq!(private_mode(mode), expected, "{mode:o}");
        }
    }
}
