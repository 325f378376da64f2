//! Creates the volume that is left after a crash.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{Contents, FaultyVolume, FileId, Image, Names, State, Survival, parent};

impl Image {
    /// The volume after a crash at the time of this image.
    pub fn crash(&self, survival: Survival) -> FaultyVolume {
        let mut chance = StdRng::seed_from_u64(match survival {
            Survival::Some(seed) | Survival::Torn(seed) => seed,
            Survival::Nothing | Survival::Everything => 0,
            Survival::Process => {
                let state = State { frozen: false, ..self.state.clone() };
                return FaultyVolume { state: Arc::new(Mutex::new(state)) };
            }
        });
        let State { live, durable, .. } = &self.state;
        let keep = |chance: &mut StdRng| match survival {
            Survival::Nothing => false,
            Survival::Everything | Survival::Torn(_) | Survival::Process => true,
            Survival::Some(_) => chance.random(),
        };
        let mut names = Names::default();
        for folder in live.folders.union(&durable.folders) {
            if durable.folders.contains(folder) || keep(&mut chance) {
                names.folders.insert(folder.clone());
            }
        }
        let paths: BTreeSet<_> = live.files.keys().chain(durable.files.keys()).collect();
        for path in paths {
            let (new, old) = (live.files.get(path), durable.files.get(path));
            let file = if new == old || keep(&mut chance) { new } else { old };
            let folder = parent(path);
            if let Some(file) = file
                && (folder.is_empty() || names.folders.contains(folder))
            {
                names.files.insert(path.clone(), *file);
            }
        }
        let mut files = BTreeMap::new();
        for file in names.files.values() {
            let contents = &self.state.files[file];
            let bytes = match survival {
                Survival::Torn(_) => self.torn(*file, &mut chance),
                _ => contents.survivors(|| keep(&mut chance)),
            };
            files.insert(*file, Contents::synced(bytes));
        }
        let state = State {
            files,
            live: names.clone(),
            durable: names,
            next_file: self.state.next_file,
            capacity: self.state.capacity,
            ..State::default()
        };
        FaultyVolume { state: Arc::new(Mutex::new(state)) }
    }

    /// The bytes of a file after a crash in the middle of the last write.
    fn torn(&self, file: FileId, chance: &mut StdRng) -> Arc<Vec<u8>> {
        let live = self.state.files[&file].live();
        let Some(last) = self.state.last_write.as_ref().filter(|last| last.file == file) else {
            return Arc::clone(live);
        };
        let kept = chance.random_range(0..=last.bytes);
        let mut bytes = last.before.to_vec();
        bytes.resize(bytes.len().max(last.offset + kept), 0);
        bytes[last.offset..last.offset + kept]
            .copy_from_slice(&live[last.offset..last.offset + kept]);
        Arc::new(bytes)
    }
}
