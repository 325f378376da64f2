//! The manifest of a backup. It lists the files of the backup by their digests.

use reckon_engine::storage::{Checkpoint, FileMeta, Sealed};
use serde::{Deserialize, Serialize};

use crate::digest;
use crate::error::BackupError;
use crate::owner::Lineage;

/// The version of manifests that this program writes and reads.
pub const FORMAT_VERSION: u32 = 1;

/// Bytes of a manifest's digest in its name.
const NAME_DIGEST_BYTES: usize = 8;

/// The manifest of one backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub format_version: u32,
    /// The id of the store.
    pub cluster_id: String,
    /// The display name of the store.
    pub store_name: String,
    pub epoch: u64,
    /// The id of the member that wrote the backup.
    pub node_id: u64,
    pub node_name: String,
    /// The number of the last seal in the backup.
    pub seal: u64,
    /// The backup has all positions below it.
    pub position: u64,
    /// The number of readable events, without those of internal streams.
    pub events: u64,
    /// The number of streams, without internal ones.
    pub streams: u64,
    /// Whether a restore needs the key table.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_keys: bool,
    /// Whether that table is in pages.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_key_pages: bool,
    /// Whether the store had moved events to archives, which no backup contains. Unknown before version 0.2.3, or if
    /// an index was damaged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uses_archives: Option<bool>,
    /// How often the folder was taken over before the backup.
    #[serde(default)]
    pub generation: u64,
    /// The last log entry that the backup includes.
    pub last_log: LastLog,
    /// The start time of the backup, in microseconds since 1970 UTC.
    pub created_us: u64,
    /// The time of the last event, in microseconds since 1970 UTC; 0 without events.
    pub last_event_us: u64,
    #[serde(default)]
    pub times: Times,
    /// The digest of the checkpoint's contents. Members of a store compare it to compare their state.
    pub digest: String,
    /// The encoded checkpoint. It is stored as a file of the backup.
    pub checkpoint: File,
    /// The sealed files.
    pub files: Vec<File>,
}

/// When the store had the state of a point, in microseconds since 1970 UTC. Releases up to 0.2.4 record none of these.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Times {
    pub sealed_us: Option<u64>,
    /// The last change before the seal. `None`: the member has restarted since.
    pub changed_us: Option<u64>,
    /// They end the quiet period after the previous increment, or after the previous backup.
    pub first_event: Option<FirstEvent>,
    pub first_change: Option<FirstChange>,
}

/// The first change of any kind that a point adds to an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirstChange {
    pub after_seal: u64,
    pub time_us: u64,
}

/// The first event that a point adds to an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirstEvent {
    pub position: u64,
    pub time_us: u64,
}

impl FirstEvent {
    /// `None`: the files have no readable event at this position.
    pub(crate) fn at(position: u64, sealed: &Sealed) -> Option<Self> {
        let layer = sealed.layers.iter().find(|layer| layer.positions.contains(&position))?;
        let stored = layer.record_at_or_after(position).ok()??;
        (stored.first_position == position).then_some(Self { position, time_us: stored.epoch_us })
    }
}

/// The position of an entry in the Raft log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastLog {
    pub term: u64,
    pub index: u64,
}

/// A file in the repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct File {
    /// The name of the file in the volume it was copied from.
    pub name: String,
    /// The SHA-256 of the file in hexadecimal digits. It is the name of the file in the repository.
    pub digest: String,
    pub bytes: u64,
}

impl File {
    pub fn of(meta: &FileMeta) -> Self {
        Self { name: meta.name.clone(), digest: digest::hex(&meta.digest), bytes: meta.bytes }
    }
}

impl Manifest {
    /// All files of the backup, including the checkpoint.
    pub fn objects(&self) -> impl Iterator<Item = &File> {
        self.files.iter().chain([&self.checkpoint])
    }

    pub const fn lineage(&self) -> Lineage {
        Lineage { generation: self.generation, epoch: self.epoch }
    }

    /// The lineage whose pages have the keys of the backup; `None`: they are in the single table.
    pub fn key_pages(&self) -> Option<Lineage> {
        self.has_key_pages.then_some(self.lineage())
    }

    /// Fails unless a checkpoint has the state and the files of the manifest. `object` names it.
    pub(crate) fn check_describes(
        &self,
        object: &str,
        checkpoint: &Checkpoint,
    ) -> Result<(), BackupError> {
        let is_equal = checkpoint.files().map(File::of).eq(self.files.iter().cloned())
            && checkpoint.end_position == self.position
            && checkpoint.seal == self.seal;
        if is_equal {
            Ok(())
        } else {
            Err(BackupError::damaged(object, "it does not match the manifest"))
        }
    }

    /// The total size of all files.
    pub fn bytes(&self) -> u64 {
        self.objects().map(|file| file.bytes).sum()
    }

    /// Returns the id of the backup and the encoded manifest. The order of the ids is the order of the states
    /// that they contain. An id ends with the first bytes of the manifest's digest.
    pub fn encode(&self) -> (String, Vec<u8>) {
        let object = serde_json::to_vec_pretty(self).expect("a manifest is plain data");
        (format!("{}-{:016}-{}", self.id_prefix(), self.created_us, name_digest(&object)), object)
    }

    /// The beginning of the id of a backup or an increment with this state.
    pub(crate) fn id_prefix(&self) -> String {
        let Self { generation, epoch, seal, .. } = self;
        // A letter sorts after the ids of the first generation.
        let generation =
            if *generation == 0 { String::new() } else { format!("f{generation:04}-") };
        format!("{generation}{epoch:06}-{seal:010}")
    }

    /// Decodes a manifest. Fails if its digest does not match the id.
    pub fn decode(id: &str, object: &[u8]) -> Result<Self, BackupError> {
        #[derive(Deserialize)]
        struct Versioned {
            format_version: u32,
        }

        let kind = if is_increment(id) { "increment" } else { "manifest" };
        let name = format!("the {kind} {id}");
        if !id.ends_with(&name_digest(object)) {
            return Err(BackupError::damaged(&name, "it does not match the digest in its name"));
        }
        let unreadable = |error: serde_json::Error| BackupError::damaged(&name, error.to_string());
        let parsed = serde_json::from_slice::<Self>(object);
        let format_version = match &parsed {
            Ok(manifest) => manifest.format_version,
            // Another format may have other fields.
            Err(_) => {
                serde_json::from_slice::<Versioned>(object).map_err(unreadable)?.format_version
            }
        };
        if format_version != FORMAT_VERSION {
            let (found, known) = (format_version, FORMAT_VERSION);
            return Err(BackupError::Version { object: name, found, known });
        }
        let manifest = parsed.map_err(unreadable)?;
        if manifest.objects().any(|file| digest::parse(&file.digest).is_none()) {
            return Err(BackupError::damaged(&name, "it has a file with an invalid digest"));
        }
        Ok(manifest)
    }
}

/// Whether an id is that of an increment, which has two more numbers.
pub fn is_increment(id: &str) -> bool {
    id.split('-').skip(usize::from(id.starts_with('f'))).count() == 6
}

/// The lineage and the seal of the backup or increment with an id.
pub fn state_of(id: &str) -> Option<(Lineage, u64)> {
    let first = (!id.starts_with('f')).then_some("0");
    let mut numbers = first
        .into_iter()
        .chain(id.trim_start_matches('f').split('-'))
        .map_while(|it| it.parse().ok());
    Some((Lineage { generation: numbers.next()?, epoch: numbers.next()? }, numbers.next()?))
}

/// Whether a text can be the id of a backup. Only valid ids are used in the names of objects.
pub fn is_id(text: &str) -> bool {
    let plain = |byte: u8| byte == b'-' || byte.is_ascii_digit() || matches!(byte, b'a'..=b'f');
    !text.is_empty() && text.len() <= ID_BYTES_MAX && text.bytes().all(plain)
}

const ID_BYTES_MAX: usize = 128;

pub(crate) fn name_digest(object: &[u8]) -> String {
    digest::hex(&digest::of(object)[..NAME_DIGEST_BYTES])
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub fn manifest(seal: u64, created_us: u64) -> Manifest {
        let file = |name: &str| File { name: name.to_owned(), digest: "0".repeat(64), bytes: 3 };
        Manifest {
            format_version: FORMAT_VERSION,
            cluster_id: "c".to_owned(),
            store_name: "s".to_owned(),
            epoch: 1,
            node_id: 2,
            node_name: "n".to_owned(),
            seal,
            position: 7,
            events: 6,
            streams: 1,
            needs_keys: false,
            has_key_pages: false,
            uses_archives: None,
            generation: 0,
            last_log: LastLog { term: 3, index: 9 },
            created_us,
            last_event_us: 5,
            times: Times::default(),
            digest: "d".to_owned(),
            checkpoint: file("checkpoint"),
            files: vec![file("records/a")],
        }
    }

    #[test]
    fn changed_manifest_is_reported_as_damaged() {
        let written = manifest(4, 1_000);
        let (id, mut object) = written.encode();
        assert!(is_id(&id), "{id}");
        assert_eq!(Manifest::decode(&id, &object).unwrap(), written);
        let digit = object.iter().rposition(u8::is_ascii_digit).unwrap();
        object[digit] ^= 1;
        let refused = Manifest::decode(&id, &object).unwrap_err();
        assert!(matches!(refused, BackupError::Damaged { .. }), "{refused}");
    }

    #[test]
    fn newer_format_is_not_reported_as_damage() {
        let newer = Manifest { format_version: FORMAT_VERSION + 1, ..manifest(4, 1_000) };
        for object in [newer.encode().1, br#"{"format_version": 2, "seal": "other"}"#.to_vec()] {
            let refused = Manifest::decode(&name_digest(&object), &object).unwrap_err();
            assert!(matches!(refused, BackupError::Version { found: 2, .. }), "{refused}");
        }
    }

    #[test]
    fn ids_sort_by_seal_and_time() {
        let ids: Vec<_> =
            [(9, 5), (10, 1), (10, 20)].map(|(seal, at)| manifest(seal, at).encode().0).into();
        assert!(ids.is_sorted(), "{ids:?}");
    }

    #[test]
    fn ids_with_path_characters_are_invalid() {
        for text in ["", "../x", "a/b", "x.json", "00%2e"] {
            assert!(!is_id(text), "{text}");
        }
    }
}
