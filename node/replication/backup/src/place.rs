//! Detects that a data folder is a copy. The folder records its place: properties of its catalogue that a copy of the
//! files does not keep, and the host name that a clone of the whole volume does not keep.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::digest;

const FILE_NAME: &str = "place.json";
const NEW_FILE_NAME: &str = "place.json.new";
/// The catalogue. It is created once for each volume id, and never replaced.
const MEASURED_FILE_NAME: &str = "store.redb";

/// The place of a data folder that has recorded another one.
#[derive(Debug, Clone)]
pub struct NewPlace {
    folder: PathBuf,
    place: Place,
    /// All clones write the same temporary file.
    recording: Arc<Mutex<()>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Place {
    volume_id: String,
    host: Option<String>,
    /// Not every file system has this time.
    created: Option<SystemTime>,
    inode: u64,
}

impl NewPlace {
    /// Compares the place of a data folder with the recorded one; `None`: the folder is no copy. `host`: the name under
    /// which other members reach this one, if it has one that is stable.
    pub fn detect(
        folder: &Path,
        volume_id: String,
        host: Option<String>,
    ) -> io::Result<Option<Self>> {
        let measured = fs::metadata(folder.join(MEASURED_FILE_NAME))?;
        let place =
            Place { volume_id, host, created: measured.created().ok(), inode: measured.ino() };
        let recorded = match fs::read(folder.join(FILE_NAME)) {
            Ok(bytes) => serde_json::from_slice::<Place>(&bytes).ok(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        let new = Self { folder: folder.to_owned(), place, recording: Arc::default() };
        match recorded {
            Some(recorded) if recorded == new.place => Ok(None),
            Some(recorded) if new.place.is_copy_of(&recorded) => Ok(Some(new)),
            _ => new.record().map(|()| None),
        }
    }

    /// A number that differs for each copy.
    pub fn id(&self) -> u64 {
        let digest = digest::of(&self.encode());
        u64::from_le_bytes(*digest.first_chunk().expect("a digest has more than 8 bytes"))
    }

    /// Records the place. From the next start on, the folder is no copy.
    pub fn record(&self) -> io::Result<()> {
        let _turn = self.recording.lock();
        let new = self.folder.join(NEW_FILE_NAME);
        let mut file = File::create(&new)?;
        file.write_all(&self.encode())?;
        file.sync_all()?;
        fs::rename(new, self.folder.join(FILE_NAME))?;
        File::open(&self.folder)?.sync_all()
    }

    fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(&self.place).expect("a place is plain data")
    }
}

impl Place {
    fn is_copy_of(&self, recorded: &Self) -> bool {
        // Network file systems may change the inode of a file.
        let times = self.created.zip(recorded.created);
        let other_file = times.map_or(self.inode != recorded.inode, |(own, other)| own != other);
        let hosts = self.host.as_ref().zip(recorded.host.as_ref());
        self.volume_id == recorded.volume_id
            && (other_file || hosts.is_some_and(|(own, other)| own != other))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn concurrent_callers_all_record_the_place() {
        let folder = tempfile::tempdir().unwrap();
        File::create(folder.path().join(MEASURED_FILE_NAME)).unwrap();
        let at =
            |host: &str| NewPlace::detect(folder.path(), "v".to_owned(), Some(host.to_owned()));
        assert!(at("original").unwrap().is_none());
        let copy = at("copy").unwrap().unwrap();
        std::thread::scope(|threads| {
            for copy in vec![copy; 8] {
                threads.spawn(move || copy.record().unwrap());
            }
        });
        assert!(at("copy").unwrap().is_none());
    }

    #[test]
    fn copy_differs_in_file_or_host() {
        let (created, host) = (Some(SystemTime::UNIX_EPOCH), Some("orders-0.shop".to_owned()));
        let recorded = Place { volume_id: "v".to_owned(), host, created, inode: 1 };
        let later = Some(SystemTime::UNIX_EPOCH + Duration::from_secs(1));
        for (place, is_copy) in [
            (Place { inode: 2, ..recorded.clone() }, false),
            (Place { created: None, host: None, ..recorded.clone() }, false),
            (Place { volume_id: "emptied".to_owned(), created: later, ..recorded.clone() }, false),
            (Place { created: later, ..recorded.clone() }, true),
            (Place { created: None, inode: 2, ..recorded.clone() }, true),
            (Place { host: Some("orders-0.test".to_owned()), ..recorded.clone() }, true),
        ] {
            assert_eq!(place.is_copy_of(&recorded), is_copy, "{place:?}");
        }
    }
}
