//! The commands that change schemas, their results, and their binary form.
//!
//! ```text
//! kind (1) | event type | register:        version, definition, enforcement (1; 0: unchanged)
//!                       | unregister:      nothing
//!                       | set enforcement: enforcement (1)
//! ```

use bytes::{BufMut as _, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

use crate::engine::CorruptCommand;
use crate::event::Malformed;
use crate::event::codec::{Reader, put_prefixed, put_varint};

const REGISTER: u8 = 1;
const UNREGISTER: u8 = 2;
const SET_ENFORCEMENT: u8 = 3;

/// A change of the schemas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SchemaCommand {
    /// Adds a version. `definition` has the encoding of the service. Without `enforcement`, that of the type stays.
    Register {
        event_type: String,
        version: u32,
        definition: Bytes,
        enforcement: Option<Enforcement>,
    },
    /// Removes all versions of a type.
    Unregister {
        event_type: String,
    },
    SetEnforcement {
        event_type: String,
        enforcement: Enforcement,
    },
}

/// How the leader treats events that violate their schema.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Enforcement {
    #[default]
    None = 1,
    Warn = 2,
    Reject = 3,
}

/// The result of a [`SchemaCommand`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SchemaOutcome {
    Registered { created: bool, registered_at_us: u64, enforcement: Enforcement },
    Unregistered { versions: u32 },
    EnforcementSet { changed: bool },
}

/// Why a [`SchemaCommand`] was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SchemaRefusal {
    #[error("event type {event_type:?} has no schema")]
    NotFound { event_type: String },
    #[error("version {version} of {event_type:?} exists with another definition")]
    Exists { event_type: String, version: u32 },
    /// `current` is 0 if the type has no version.
    #[error(
        "version {version} of {event_type:?} is too low: a new version must be above {current}"
    )]
    InvalidVersion { event_type: String, version: u32, current: u32 },
    #[error("the schema exceeds {limit}: it needs {value}, the maximum is {maximum}")]
    Limit { limit: &'static str, value: usize, maximum: usize },
}

impl Enforcement {
    pub(super) const fn from_byte(byte: u8) -> Result<Self, Malformed> {
        match byte {
            1 => Ok(Self::None),
            2 => Ok(Self::Warn),
            3 => Ok(Self::Reject),
            _ => Err(Malformed::NumberTooLarge),
        }
    }
}

impl SchemaCommand {
    pub(super) fn event_type(&self) -> &str {
        let (Self::Register { event_type, .. }
        | Self::Unregister { event_type }
        | Self::SetEnforcement { event_type, .. }) = self;
        event_type
    }

    /// Writes the command after the header that all commands have.
    pub(in crate::engine) fn put(&self, buf: &mut BytesMut) {
        match self {
            Self::Register { event_type, version, definition, enforcement } => {
                buf.put_u8(REGISTER);
                put_prefixed(buf, event_type.as_bytes());
                put_varint(buf, u64::from(*version));
                put_prefixed(buf, definition);
                buf.put_u8(enforcement.map_or(0, |enforcement| enforcement as u8));
            }
            Self::Unregister { event_type } => {
                buf.put_u8(UNREGISTER);
                put_prefixed(buf, event_type.as_bytes());
            }
            Self::SetEnforcement { event_type, enforcement } => {
                buf.put_u8(SET_ENFORCEMENT);
                put_prefixed(buf, event_type.as_bytes());
                buf.put_u8(*enforcement as u8);
            }
        }
    }

    pub(in crate::engine) fn read(
        _bytes: &Bytes,
        reader: &mut Reader<'_>,
    ) -> Result<Self, CorruptCommand> {
        let kind = reader.u8()?;
        let event_type = reader.text()?.to_owned();
        Ok(match kind {
            REGISTER => Self::Register {
                event_type,
                version: reader.varint_u32()?,
                // Copied, because the definition is kept longer than the group that contained it.
                definition: Bytes::copy_from_slice(reader.prefixed()?),
                enforcement: match reader.u8()? {
                    0 => None,
                    byte => Some(Enforcement::from_byte(byte)?),
                },
            },
            UNREGISTER => Self::Unregister { event_type },
            SET_ENFORCEMENT => Self::SetEnforcement {
                event_type,
                enforcement: Enforcement::from_byte(reader.u8()?)?,
            },
            _ => return Err(CorruptCommand::Invalid("unknown kind of schema command")),
        })
    }
}
