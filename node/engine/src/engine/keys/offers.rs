//! Offered keys. The leader needs a key before it can encrypt a request, but a request that is refused must not leave
//! one. So a new key is only an offer, until the first data that use it are stored.
//!
//! ```text
//! offer count, per offer: key | revision | seals
//! ```

use std::collections::BTreeMap;

use bytes::BytesMut;

use super::{KEY_OFFERS_MAX, Key};
use crate::event::Malformed;
use crate::event::codec::{Reader, put_varint};

/// The offers by the names of their keys.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Offers(BTreeMap<String, Offer>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Offer {
    key: Key,
    /// The revision of the keys when the key was last offered.
    revision: u64,
    /// The number of the last seal at that time.
    seals: u64,
}

impl Offers {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn get(&self, name: &str) -> Option<&Key> {
        self.0.get(name).map(|offer| &offer.key)
    }

    pub fn remove(&mut self, name: &str) -> Option<Key> {
        self.0.remove(name).map(|offer| offer.key)
    }

    /// Adds offers, or renews them.
    pub fn extend(&mut self, keys: Vec<Key>, revision: u64, seals: u64) {
        if self.0.len() + keys.len() > KEY_OFFERS_MAX {
            let mut revisions: Vec<_> = self.0.values().map(|offer| offer.revision).collect();
            let (_, &mut median, _) = revisions.select_nth_unstable(self.0.len() / 2);
            self.0.retain(|_, offer| offer.revision > median);
        }
        self.0
            .extend(keys.into_iter().map(|key| (key.name.clone(), Offer { key, revision, seals })));
    }

    /// Drops the offers that have already outlasted a seal before this one.
    pub fn expire(&mut self, seal: u64) {
        self.0.retain(|_, offer| offer.seals + 1 >= seal);
    }

    pub fn put(&self, buf: &mut BytesMut) {
        put_varint(buf, self.0.len() as u64);
        for Offer { key, revision, seals } in self.0.values() {
            key.put(buf);
            put_varint(buf, *revision);
            put_varint(buf, *seals);
        }
    }

    pub fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let mut offers = BTreeMap::new();
        for _ in 0..reader.varint()? {
            let key = Key::read(reader)?;
            let offer = Offer { key, revision: reader.varint()?, seals: reader.varint()? };
            offers.insert(offer.key.name.clone(), offer);
        }
        Ok(Self(offers))
    }
}
