//! Commands that change keys. A command is its kind (1), followed by its fields in order.

use bytes::{BufMut as _, BytesMut};

use super::{KEY_BATCH_MAX, KeyRule, RuleTarget};
use crate::encryption::{MasterKeyId, WrappedKey};
use crate::engine::command::CorruptCommand;
use crate::event::codec::{Reader, put_prefixed, put_varint};
use crate::event::{KeyId, Malformed};

const KIND_SET_RULE: u8 = 1;
const KIND_REMOVE_RULE: u8 = 2;
const KIND_CREATE: u8 = 3;
const KIND_ERASE: u8 = 4;
const KIND_RENEW: u8 = 5;
const KIND_USE_MASTER: u8 = 6;
const KIND_REWRAP: u8 = 7;
const KIND_ADD_LOCATION: u8 = 8;
const KIND_FORGET_LOCATION: u8 = 9;

/// A change to the keys. Repeating it changes nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyCommand {
    /// Adds a rule, or replaces the rule with the same target. Existing events keep their keys.
    SetRule(KeyRule),
    RemoveRule(RuleTarget),
    /// Creates at most [`KEY_BATCH_MAX`] keys. Skips names that have a key, live or erased. Refused as outdated if an id
    /// is taken, or a key is not wrapped by the store's master key. The first key sets that, if the store has none.
    /// In a store with sealed keys, they are only offered: the first data that use a key create it.
    Create(Vec<NewKey>),
    /// Erases the key of a name. A name that has no key but is covered by a rule gets an erased key with the random `id`.
    Erase {
        name: String,
        id: KeyId,
    },
    /// Allows a new key for an erased name.
    Renew {
        name: String,
    },
    /// Sets the master key that must wrap new keys.
    UseMaster(MasterKeyId),
    /// Replaces the wrapping of at most [`KEY_BATCH_MAX`] keys. Skips keys that are erased or have changed, and wrappings
    /// by another than the store's master key.
    Rewrap(Vec<Rewrapped>),
    /// Registers a backup location, before a copy of the keys is written there.
    AddLocation(String),
    ForgetLocation(String),
}

/// A key to create.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewKey {
    pub name: String,
    pub id: KeyId,
    pub wrapped: WrappedKey,
}

/// The new wrapping of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rewrapped {
    pub id: KeyId,
    /// The master key of the wrapping to replace.
    pub from: MasterKeyId,
    pub wrapped: WrappedKey,
}

impl KeyCommand {
    pub(in crate::engine) fn put(&self, buf: &mut BytesMut) {
        match self {
            Self::SetRule(rule) => {
                buf.put_u8(KIND_SET_RULE);
                rule.put(buf);
            }
            Self::RemoveRule(target) => {
                buf.put_u8(KIND_REMOVE_RULE);
                target.put(buf);
            }
            Self::Create(keys) => {
                buf.put_u8(KIND_CREATE);
                put_varint(buf, keys.len() as u64);
                for key in keys {
                    put_prefixed(buf, key.name.as_bytes());
                    buf.put_slice(&key.id.0);
                    key.wrapped.put(buf);
                }
            }
            Self::Erase { name, id } => {
                put_text(buf, KIND_ERASE, name);
                buf.put_slice(&id.0);
            }
            Self::Renew { name } => put_text(buf, KIND_RENEW, name),
            Self::UseMaster(master) => {
                buf.put_u8(KIND_USE_MASTER);
                buf.put_slice(&master.0);
            }
            Self::Rewrap(keys) => {
                buf.put_u8(KIND_REWRAP);
                put_varint(buf, keys.len() as u64);
                for key in keys {
                    buf.put_slice(&key.id.0);
                    buf.put_slice(&key.from.0);
                    key.wrapped.put(buf);
                }
            }
            Self::AddLocation(location) => put_text(buf, KIND_ADD_LOCATION, location),
            Self::ForgetLocation(location) => put_text(buf, KIND_FORGET_LOCATION, location),
        }
    }

    pub(in crate::engine) fn read(reader: &mut Reader<'_>) -> Result<Self, CorruptCommand> {
        Ok(match reader.u8()? {
            KIND_SET_RULE => Self::SetRule(KeyRule::read(reader)?),
            KIND_REMOVE_RULE => Self::RemoveRule(RuleTarget::read(reader)?),
            KIND_CREATE => Self::Create(read_list(reader, |reader| {
                let (name, id) = (reader.text()?.to_owned(), KeyId(reader.byte_array()?));
                Ok(NewKey { name, id, wrapped: WrappedKey::read(reader)? })
            })?),
            KIND_ERASE => {
                Self::Erase { name: reader.text()?.to_owned(), id: KeyId(reader.byte_array()?) }
            }
            KIND_RENEW => Self::Renew { name: reader.text()?.to_owned() },
            KIND_USE_MASTER => Self::UseMaster(MasterKeyId(reader.byte_array()?)),
            KIND_REWRAP => Self::Rewrap(read_list(reader, |reader| {
                let (id, from) = (KeyId(reader.byte_array()?), MasterKeyId(reader.byte_array()?));
                Ok(Rewrapped { id, from, wrapped: WrappedKey::read(reader)? })
            })?),
            KIND_ADD_LOCATION => Self::AddLocation(reader.text()?.to_owned()),
            KIND_FORGET_LOCATION => Self::ForgetLocation(reader.text()?.to_owned()),
            _ => return Err(CorruptCommand::Invalid("unknown kind of key command")),
        })
    }

    /// Whether the command has more than [`KEY_BATCH_MAX`] keys.
    pub(super) const fn is_too_large(&self) -> bool {
        match self {
            Self::Create(keys) => keys.len() > KEY_BATCH_MAX,
            Self::Rewrap(keys) => keys.len() > KEY_BATCH_MAX,
            _ => false,
        }
    }
}

fn put_text(buf: &mut BytesMut, kind: u8, text: &str) {
    buf.put_u8(kind);
    put_prefixed(buf, text.as_bytes());
}

/// The list grows as items are read, because the count is untrusted.
fn read_list<T>(
    reader: &mut Reader<'_>,
    read: impl Fn(&mut Reader<'_>) -> Result<T, Malformed>,
) -> Result<Vec<T>, Malformed> {
    let mut items = Vec::new();
    for _ in 0..reader.varint()? {
        items.push(read(reader)?);
    }
    Ok(items)
}
