//! Searches volumes and archives for the text of encrypted events. Finds of other text show that the search works.

use std::io::Read as _;

use futures::TryStreamExt as _;
use memchr::memmem;
use object_store::{ObjectMeta, ObjectStore as _, ObjectStoreExt as _};

use super::events::{PLAIN_TEXT, SECRET_TEXT};
use super::{Data, Effect};

/// The first bytes of a zstd frame.
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

impl Data {
    /// Searches all files of all machines.
    pub fn search_volumes(&self) {
        if self.scenario.data.is_none() {
            return;
        }
        for name in self.machines.names() {
            let volume = self.machines.with(&name, |machine| machine.volume.clone());
            for (path, _) in volume.files() {
                self.search(
                    &format!("{path} on {name}"),
                    &volume.contents(&path),
                    Effect::TextInFile,
                );
            }
        }
    }

    /// Searches all objects, and the decompressed frames in them.
    pub(super) async fn search_objects(&self) {
        let objects = &*self.machines.objects;
        let listed: Vec<ObjectMeta> =
            objects.list(None).try_collect().await.expect("a list in memory");
        for ObjectMeta { location, .. } in listed {
            let Ok(object) = objects.get(&location).await else { continue };
            let stored = object.bytes().await.expect("an object in memory");
            let mut bytes = stored.to_vec();
            for start in memmem::find_iter(&stored, &ZSTD_MAGIC) {
                let frame = zstd::Decoder::with_buffer(&stored[start..]).expect("a decoder");
                // The same bytes can occur outside of a header.
                let _ = frame.single_frame().read_to_end(&mut bytes);
            }
            self.search(&format!("the object {location}"), &bytes, Effect::TextInObject);
        }
    }

    fn search(&self, place: &str, bytes: &[u8], effect: Effect) {
        if memmem::find(bytes, SECRET_TEXT.as_bytes()).is_some() {
            self.add_violation(
                "no-plaintext",
                format!("{place} has the data of an encrypted event"),
            );
        }
        self.count(effect, usize::from(memmem::find(bytes, PLAIN_TEXT.as_bytes()).is_some()));
    }
}
