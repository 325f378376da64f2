//! Finds and reads the security folder.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use reckon_base::limits;
use reckon_security::files::DEFAULT_FOLDER;

/// The contents of files by their names. Contains private keys.
pub(super) type Files = BTreeMap<String, Vec<u8>>;

/// Why the security folder was not loaded.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error("{} cannot be read: {cause}", path.display())]
    Read { path: PathBuf, cause: io::Error },
    #[error("with {file}, the security folder exceeds the limit of {limit} bytes")]
    TooLarge { file: String, limit: u64 },
    #[error("the security folder has no file {0}")]
    Missing(String),
    #[error("{file}: {why}")]
    Invalid { file: String, why: String },
}

impl LoadError {
    pub(super) fn invalid<E: Display>(file: &str) -> impl FnOnce(E) -> Self {
        move |why| Self::Invalid { file: file.to_owned(), why: why.to_string() }
    }

    fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |cause| Self::Read { path: path.to_owned(), cause }
    }
}

/// The security folder for this value of `security.dir`. `None`: the node has none.
pub fn find_folder(configured: &Path) -> Option<&Path> {
    if !configured.as_os_str().is_empty() {
        return Some(configured);
    }
    // A folder that cannot be examined counts as present: an error must not open the store.
    let default = Path::new(DEFAULT_FOLDER);
    default.try_exists().unwrap_or(true).then_some(default)
}

/// Reads all files whose names do not begin with a dot.
pub(super) fn read(folder: &Path) -> Result<Files, LoadError> {
    // The kubelet replaces the link `..data`. It is resolved once, so that all files are of one version.
    let folder = fs::canonicalize(folder.join("..data"))
        .or_else(|_| fs::canonicalize(folder))
        .map_err(LoadError::unreadable(folder))?;
    let limit = limits::SECURITY_FOLDER_BYTES_MAX;
    let (mut files, mut left) = (Files::new(), limit);
    for entry in fs::read_dir(&folder).map_err(LoadError::unreadable(&folder))? {
        let entry = entry.map_err(LoadError::unreadable(&folder))?;
        let (name, path) = (entry.file_name().to_string_lossy().into_owned(), entry.path());
        if name.starts_with('.')
            || !path.metadata().map_err(LoadError::unreadable(&path))?.is_file()
        {
            continue;
        }
        let mut bytes = Vec::new();
        let length = File::open(&path)
            .and_then(|file| file.take(left + 1).read_to_end(&mut bytes))
            .map_err(LoadError::unreadable(&path))? as u64;
        if length > left {
            return Err(LoadError::TooLarge { file: name, limit });
        }
        left -= length;
        files.insert(name, bytes);
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hidden_files_and_folders_are_ignored() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("ca.crt"), "a").unwrap();
        fs::write(folder.path().join(".ca.crt.swp"), "b").unwrap();
        fs::create_dir(folder.path().join("old")).unwrap();
        let expected = Files::from([("ca.crt".to_owned(), b"a".to_vec())]);
        assert_eq!(read(folder.path()).unwrap(), expected);
    }

    #[test]
    fn too_large_folder_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let file = File::create(folder.path().join("large")).unwrap();
        file.set_len(limits::SECURITY_FOLDER_BYTES_MAX + 1).unwrap();
        assert!(matches!(read(folder.path()), Err(LoadError::TooLarge { .. })));
    }
}
