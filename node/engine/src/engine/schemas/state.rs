//! The schemas in the small state.
//!
//! ```text
//! revision | type count, then per type:
//!   name | enforcement (1) | version count, then per version: number | time | definition
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{BufMut as _, Bytes, BytesMut};
use ring::digest::{SHA256, digest};

use super::{
    Enforcement, SCHEMA_TYPES_MAX, SCHEMA_VERSIONS_MAX, SCHEMAS_BYTES_MAX, SchemaCommand,
    SchemaOutcome, SchemaRefusal,
};
use crate::event::Malformed;
use crate::event::codec::{Reader, put_prefixed, put_varint};

/// Each version counts this much towards [`SCHEMAS_BYTES_MAX`] in addition to its definition.
const VERSION_BYTES: usize = 128;

/// All schemas of a store. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Schemas {
    revision: u64,
    types: Arc<BTreeMap<String, Arc<SchemaType>>>,
}

/// An event type with at least one version.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SchemaType {
    pub enforcement: Enforcement,
    pub versions: BTreeMap<u32, SchemaVersion>,
}

/// One version of an event type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SchemaVersion {
    /// In the encoding of the service.
    pub definition: Bytes,
    /// The SHA-256 of the definition. It identifies the compiled form in caches.
    pub digest: [u8; 32],
    /// Microseconds since 1970 UTC.
    pub registered_at_us: u64,
}

impl SchemaType {
    /// The highest version.
    pub fn current(&self) -> u32 {
        self.versions.last_key_value().map_or(0, |(version, _)| *version)
    }

    /// Whether appended events of this type are validated.
    pub fn is_enforced(&self) -> bool {
        self.enforcement != Enforcement::None
    }
}

impl SchemaVersion {
    fn new(definition: Bytes, registered_at_us: u64) -> Self {
        let digest = sha256(&definition);
        Self { definition, digest, registered_at_us }
    }
}

/// The digest that identifies definitions and their parts.
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    digest(&SHA256, bytes).as_ref().try_into().expect("SHA-256 has 32 bytes")
}

impl Schemas {
    /// Rises whenever the validation of an append could have another result. 0: no type was ever enforced.
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    pub fn is_empty(&self) -> bool {
        self.types.is_empty()
    }

    pub fn get(&self, event_type: &str) -> Option<&SchemaType> {
        self.types.get(event_type).map(Arc::as_ref)
    }

    /// All types, ordered by name.
    pub fn types(&self) -> impl Iterator<Item = (&str, &SchemaType)> {
        self.types.iter().map(|(name, schema)| (name.as_str(), schema.as_ref()))
    }

    /// The schemas without the versions that were registered after a time.
    #[must_use]
    pub fn as_of(&self, time_us: u64) -> Self {
        let earlier = self.types().filter_map(|(name, schema)| {
            let mut schema = schema.clone();
            schema.versions.retain(|_, version| version.registered_at_us <= time_us);
            (!schema.versions.is_empty()).then(|| (name.to_owned(), Arc::new(schema)))
        });
        Self { revision: self.revision, types: Arc::new(earlier.collect()) }
    }

    /// Executes a command at the time `epoch_us`. A refused command changes nothing.
    pub fn apply(
        &mut self,
        command: SchemaCommand,
        epoch_us: u64,
    ) -> Result<SchemaOutcome, SchemaRefusal> {
        match command {
            SchemaCommand::Register { event_type, version, definition, enforcement } => {
                let mut schema = self.get(&event_type).cloned().unwrap_or_default();
                let (created, registered_at_us) = match schema.versions.get(&version) {
                    Some(known) if known.definition == definition => {
                        (false, known.registered_at_us)
                    }
                    Some(_) => return Err(SchemaRefusal::Exists { event_type, version }),
                    None if version <= schema.current() => {
                        let current = schema.current();
                        return Err(SchemaRefusal::InvalidVersion { event_type, version, current });
                    }
                    None => {
                        self.check_limits(&schema, &definition)?;
                        schema.versions.insert(version, SchemaVersion::new(definition, epoch_us));
                        (true, epoch_us)
                    }
                };
                let enforcement = enforcement.unwrap_or(schema.enforcement);
                self.replace(event_type, SchemaType { enforcement, ..schema });
                Ok(SchemaOutcome::Registered { created, registered_at_us, enforcement })
            }
            SchemaCommand::Unregister { event_type } => {
                let removed =
                    Arc::make_mut(&mut self.types).remove(&event_type).unwrap_or_default();
                self.revision += u64::from(removed.is_enforced());
                Ok(SchemaOutcome::Unregistered { versions: removed.versions.len() as u32 })
            }
            SchemaCommand::SetEnforcement { event_type, enforcement } => {
                let Some(schema) = self.get(&event_type).cloned() else {
                    return Err(SchemaRefusal::NotFound { event_type });
                };
                let changed = schema.enforcement != enforcement;
                self.replace(event_type, SchemaType { enforcement, ..schema });
                Ok(SchemaOutcome::EnforcementSet { changed })
            }
        }
    }

    fn replace(&mut self, event_type: String, schema: SchemaType) {
        let before = self.get(&event_type);
        if before == Some(&schema) {
            return;
        }
        if schema.is_enforced() || before.is_some_and(SchemaType::is_enforced) {
            self.revision += 1;
        }
        Arc::make_mut(&mut self.types).insert(event_type, Arc::new(schema));
    }

    /// Checks that one more version can be added to `schema`.
    fn check_limits(&self, schema: &SchemaType, definition: &[u8]) -> Result<(), SchemaRefusal> {
        let types = self.types.len() + usize::from(schema.versions.is_empty());
        let versions = self.types.values().flat_map(|known| known.versions.values());
        let bytes: usize = versions.map(|known| known.definition.len() + VERSION_BYTES).sum();
        for (limit, value, maximum) in [
            ("schema_types_max", types, SCHEMA_TYPES_MAX),
            ("schema_versions_max", schema.versions.len() + 1, SCHEMA_VERSIONS_MAX),
            ("schemas_bytes_max", bytes + definition.len() + VERSION_BYTES, SCHEMAS_BYTES_MAX),
        ] {
            if value > maximum {
                return Err(SchemaRefusal::Limit { limit, value, maximum });
            }
        }
        Ok(())
    }

    pub(in crate::engine) fn put(&self, buf: &mut BytesMut) {
        put_varint(buf, self.revision);
        put_varint(buf, self.types.len() as u64);
        for (name, schema) in self.types() {
            put_prefixed(buf, name.as_bytes());
            buf.put_u8(schema.enforcement as u8);
            put_varint(buf, schema.versions.len() as u64);
            for (number, version) in &schema.versions {
                put_varint(buf, u64::from(*number));
                put_varint(buf, version.registered_at_us);
                put_prefixed(buf, &version.definition);
            }
        }
    }

    pub(in crate::engine) fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let revision = reader.varint()?;
        let mut types = BTreeMap::new();
        for _ in 0..reader.varint()? {
            let name = reader.text()?.to_owned();
            let enforcement = Enforcement::from_byte(reader.u8()?)?;
            let mut versions = BTreeMap::new();
            for _ in 0..reader.varint()? {
                let (number, registered_at_us) = (reader.varint_u32()?, reader.varint()?);
                let definition = Bytes::copy_from_slice(reader.prefixed()?);
                versions.insert(number, SchemaVersion::new(definition, registered_at_us));
            }
            types.insert(name, Arc::new(SchemaType { enforcement, versions }));
        }
        Ok(Self { revision, types: Arc::new(types) })
    }
}
