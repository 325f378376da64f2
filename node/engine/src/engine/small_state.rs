//! The small state is everything that belongs to no stream: counters, node ids, subscriptions, retention rules, schemas,
//! links, keys and the feature level. Every checkpoint contains all of it.
//!
//! ```text
//! format version (1): 1 without subscriptions, 2 with them, 3 above the first feature level
//! | [level] | next position | epoch_us | seals | activated (1) | events | streams | system events | next node id
//! | node id count, per node id: volume id, node id | since version 2: subscriptions
//! | since the feature level of scavenges: retention rules, and in a restored store the time of the restore
//! | since feature level 5: the time of the restore in every store, schemas, links, imports, keys
//! | since feature level 7: incarnation
//! | since feature level 8: held streams, the newest claim, the claim of each link,
//!   and in a closed store the generation of its promotion
//! ```

use std::collections::BTreeMap;

use bytes::{BufMut as _, Bytes, BytesMut};

use super::holds::Claim;
use super::import::Imported;
use super::incarnation::Incarnation;
use super::keys::{KeyState, Keys, OriginLocation};
use super::level::FeatureLevel;
use super::links::Links;
use super::outcome::Outcome;
use super::refusal::Refusal;
use super::schemas::Schemas;
use super::subscriptions::Subscriptions;
use super::succession::{Predecessor, Succession};
use crate::event::codec::{Reader, put_prefixed, put_varint};
use crate::event::{Malformed, is_system_stream};

/// The format of a state without subscriptions. Members of the first release can read it.
const STATE_FORMAT_VERSION: u8 = 1;
/// The same format, followed by the subscriptions.
const STATE_FORMAT_VERSION_SUBSCRIPTIONS: u8 = 2;
/// The same format, preceded by the feature level, which determines what else the state contains.
const STATE_FORMAT_VERSION_LEVEL: u8 = 3;

/// Precedes the succession, which is optional like the generation after it. No generation has this number.
const SUCCESSION_MARK: u64 = u64::MAX;

/// The first id that is assigned. The member that initialises the store has the id 1.
const FIRST_ALLOCATED_NODE_ID: u64 = 2;

/// Why bytes cannot be decoded as a small state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CorruptState {
    #[error(
        "the state has format version {0}, this build supports versions up to {STATE_FORMAT_VERSION_LEVEL}"
    )]
    UnknownVersion(u8),
    #[error(
        "the store has feature level {level}, this program supports levels up to {known}: run a newer version"
    )]
    UnknownLevel { level: FeatureLevel, known: FeatureLevel },
    #[error("the state is malformed: {0}")]
    Malformed(#[from] Malformed),
}

/// The small state of the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SmallState {
    /// Determines the limits that apply enforces.
    pub level: FeatureLevel,
    /// The position of the next event.
    pub next_position: u64,
    /// Time of the newest group, in microseconds since 1970 UTC. Never decreases.
    pub epoch_us: u64,
    /// The number of the last seal.
    pub seals: u64,
    /// Whether the store is open to clients.
    pub activated: bool,
    /// Set while the store is closed: the generation of the backup location in which a standby was promoted.
    pub closed_generation: Option<u64>,
    /// Number of readable events, without those of system streams.
    pub events: u64,
    /// Number of existing streams, without system streams.
    pub streams: u64,
    /// Number of readable events in system streams.
    pub system_events: u64,
    pub subscriptions: Subscriptions,
    /// The retention rules in the encoding of the service; empty: there are none.
    pub retention: Bytes,
    /// When the store was restored from a backup, in microseconds since 1970 UTC; 0: never.
    pub restored_us: u64,
    /// `None`: no promotion has founded the store, or one below [`FeatureLevel::SUCCESSION`].
    succession: Option<Succession>,
    pub schemas: Schemas,
    pub links: Links,
    pub imported: Imported,
    pub keys: KeyState,
    pub incarnation: Option<Incarnation>,
    /// Number of streams with a hold.
    pub held_streams: u64,
    pub newest_claim: Claim,
    next_node_id: u64,
    node_ids: BTreeMap<String, u64>,
}

/// A summary of a store, from the small state of a checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateSummary {
    /// The feature level. A program that does not support it cannot read the store.
    pub level: FeatureLevel,
    /// Every position below it is assigned.
    pub next_position: u64,
    /// Number of readable events, without those of system streams.
    pub events: u64,
    /// Number of existing streams, without system streams.
    pub streams: u64,
}

/// The feature level in the state of a checkpoint. Does not decode the rest.
pub(crate) fn level_of_state(state: &[u8]) -> Result<FeatureLevel, CorruptState> {
    Ok(read_level(&mut Reader::new(state))?.1)
}

/// Reads the format version and the feature level.
fn read_level(reader: &mut Reader<'_>) -> Result<(u8, FeatureLevel), CorruptState> {
    let version = reader.u8()?;
    let level = match version {
        STATE_FORMAT_VERSION | STATE_FORMAT_VERSION_SUBSCRIPTIONS => FeatureLevel::FIRST,
        STATE_FORMAT_VERSION_LEVEL => FeatureLevel::from_number(reader.varint_u32()?),
        unknown => return Err(CorruptState::UnknownVersion(unknown)),
    };
    Ok((version, level))
}

impl StateSummary {
    /// Decodes the summary from the state of a checkpoint.
    pub fn of(state: &[u8]) -> Result<Self, CorruptState> {
        let SmallState { level, next_position, events, streams, .. } = SmallState::decode(state)?;
        Ok(Self { level, next_position, events, streams })
    }
}

/// Converts the state of a checkpoint to the first state of another store, with the same events, counters and
/// subscriptions. New node ids continue after the last one, and only volumes of the new store have any. The terms of
/// the new store restart. Therefore the terms in which old leaders reported delivery results are removed;
/// otherwise the reports of new leaders would be ignored. The retention rules are removed too: they could delete the
/// old events for which the backup is restored. So are the incarnation and the locations of copies of the keys, which
/// belong to the old store. `activated`: whether the new store is open to clients.
pub fn restored_state(state: &[u8], activated: bool) -> Result<Bytes, CorruptState> {
    let mut state = SmallState::decode(state)?;
    state.activated = activated;
    state.closed_generation = None;
    state.node_ids.clear();
    state.subscriptions.clear_terms();
    state.retention = Bytes::new();
    state.keys.forget_locations();
    state.incarnation = None;
    state.succession = None;
    Ok(state.encode())
}

/// Adds the time of the restore, in microseconds since 1970 UTC, to the first state of a restored store. A state below
/// the feature level of scavenges has no field for it and stays unchanged.
pub fn with_restore_time(state: &[u8], restored_us: u64) -> Result<Bytes, CorruptState> {
    Ok(SmallState { restored_us, ..SmallState::decode(state)? }.encode())
}

/// Adds the retention rules of the source to the first state of a promoted standby, which continues that store.
pub fn with_retention_of(state: &[u8], source: &[u8]) -> Result<Bytes, CorruptState> {
    let retention = SmallState::decode(source)?.retention;
    Ok(SmallState { retention, ..SmallState::decode(state)? }.encode())
}

/// Records the source in the first state of a promoted standby. `loss_us`: the time of the promotion, unless it loses
/// nothing. A state below [`FeatureLevel::SUCCESSION`] has no field for this and stays unchanged.
pub fn with_succession_of(
    state: &[u8],
    source: &[u8],
    source_id: &str,
    loss_us: Option<u64>,
) -> Result<Bytes, CorruptState> {
    let mut succession = SmallState::decode(source)?.succession();
    succession
        .predecessors
        .push(Predecessor { cluster_id: source_id.to_owned(), sealed_us: time_of_state(source)? });
    succession.last_loss_us = loss_us.unwrap_or(succession.last_loss_us);
    let mut state = SmallState::decode(state)?;
    state.succession = (state.level >= FeatureLevel::SUCCESSION).then_some(succession);
    Ok(state.encode())
}

/// Records where the predecessors of a promoted standby have backups, so that erasures reach their keys.
pub fn with_inherited_locations(state: &[u8], urls: Vec<String>) -> Result<Bytes, CorruptState> {
    let mut state = SmallState::decode(state)?;
    if state.succession.is_some() {
        state.keys.inherit_locations(urls);
    }
    Ok(state.encode())
}

/// Records where the origin of a restored store has backups, so that erasures examine them: at the locations in its
/// state `source`, and at that of the restore.
pub fn with_origin_locations(
    state: &[u8],
    cluster_id: &str,
    source: &[u8],
    restored_url: String,
) -> Result<Bytes, CorruptState> {
    let urls = Keys::of_state(source)?.locations().into_iter().chain([restored_url]);
    let mut state = SmallState::decode(state)?;
    let entry = |url| OriginLocation { url, cluster_id: cluster_id.to_owned() };
    state.keys.inherit_locations(urls.map(|url| entry(url).to_string()).collect());
    Ok(state.encode())
}

/// When the state of a checkpoint was sealed, in microseconds since 1970 UTC. Does not decode the rest.
pub fn time_of_state(state: &[u8]) -> Result<u64, CorruptState> {
    let mut reader = Reader::new(state);
    read_level(&mut reader)?;
    let _next_position = reader.varint()?;
    Ok(reader.varint()?)
}

/// The generation of the promotion that has closed a store; `None` if the state is that of an open store.
pub fn closed_generation(state: &[u8]) -> Result<Option<u64>, CorruptState> {
    Ok(SmallState::decode(state)?.closed_generation)
}

impl Default for SmallState {
    fn default() -> Self {
        Self {
            level: FeatureLevel::FIRST,
            next_position: 0,
            epoch_us: 0,
            seals: 0,
            activated: false,
            closed_generation: None,
            events: 0,
            streams: 0,
            system_events: 0,
            subscriptions: Subscriptions::default(),
            retention: Bytes::new(),
            restored_us: 0,
            succession: None,
            schemas: Schemas::default(),
            links: Links::default(),
            imported: Imported::default(),
            keys: KeyState::default(),
            incarnation: None,
            held_streams: 0,
            newest_claim: Claim::ALL,
            next_node_id: FIRST_ALLOCATED_NODE_ID,
            node_ids: BTreeMap::new(),
        }
    }
}

impl SmallState {
    pub fn succession(&self) -> Succession {
        self.succession.clone().unwrap_or_else(|| Succession::since_restore(self.restored_us))
    }

    pub fn last_loss_us(&self) -> u64 {
        self.succession.as_ref().map_or(self.restored_us, |succession| succession.last_loss_us)
    }

    /// Counts appended events. `creates`: the stream did not exist before.
    pub fn count_appended(&mut self, stream_id: &str, events: u64, creates: bool) {
        if is_system_stream(stream_id) {
            self.system_events += events;
        } else {
            self.events += events;
            self.streams += u64::from(creates);
        }
    }

    /// Subtracts events that are not readable any more. `ends`: the stream existed until this removal.
    pub fn count_removed(&mut self, stream_id: &str, events: u64, ends: bool) {
        if is_system_stream(stream_id) {
            self.system_events -= events;
        } else {
            self.events -= events;
            self.streams -= u64::from(ends);
        }
    }

    /// Returns the node id of the volume, and assigns the next one if it has none. Two volumes never have the same
    /// id.
    pub fn allocate_node_id(&mut self, volume_id: &str) -> Outcome {
        if volume_id.is_empty() || volume_id.len() > self.level.rules().volume_id_bytes_max {
            return Outcome::Refused(Refusal::InvalidVolumeId { bytes: volume_id.len() });
        }
        if let Some(&node_id) = self.node_ids.get(volume_id) {
            return Outcome::NodeIdAllocated(node_id);
        }
        let node_id = self.next_node_id;
        self.next_node_id += 1;
        self.node_ids.insert(volume_id.to_owned(), node_id);
        Outcome::NodeIdAllocated(node_id)
    }

    /// Encodes the state for a checkpoint. Equal states have equal bytes.
    pub fn encode(&self) -> Bytes {
        let mut buf = BytesMut::new();
        let plain =
            self.level == FeatureLevel::FIRST && self.subscriptions == Subscriptions::default();
        if self.level > FeatureLevel::FIRST {
            buf.put_u8(STATE_FORMAT_VERSION_LEVEL);
            put_varint(&mut buf, u64::from(self.level.number()));
        } else {
            buf.put_u8(if plain {
                STATE_FORMAT_VERSION
            } else {
                STATE_FORMAT_VERSION_SUBSCRIPTIONS
            });
        }
        put_varint(&mut buf, self.next_position);
        put_varint(&mut buf, self.epoch_us);
        put_varint(&mut buf, self.seals);
        buf.put_u8(u8::from(self.activated));
        put_varint(&mut buf, self.events);
        put_varint(&mut buf, self.streams);
        put_varint(&mut buf, self.system_events);
        put_varint(&mut buf, self.next_node_id);
        put_varint(&mut buf, self.node_ids.len() as u64);
        for (volume_id, node_id) in &self.node_ids {
            put_prefixed(&mut buf, volume_id.as_bytes());
            put_varint(&mut buf, *node_id);
        }
        if !plain {
            self.subscriptions.put(&mut buf);
        }
        if self.level >= FeatureLevel::SCAVENGES {
            put_prefixed(&mut buf, &self.retention);
            if self.restored_us > 0 || self.level >= FeatureLevel::DATA {
                put_varint(&mut buf, self.restored_us);
            }
        }
        if self.level >= FeatureLevel::DATA {
            self.schemas.put(&mut buf);
            self.links.put(&mut buf);
            self.imported.put(&mut buf);
            self.keys.put(&mut buf);
        }
        if self.level >= FeatureLevel::SEALED_KEYS {
            Incarnation::put(self.incarnation, &mut buf);
        }
        if self.level >= FeatureLevel::HOLDS {
            put_varint(&mut buf, self.held_streams);
            put_varint(&mut buf, self.newest_claim.0);
            self.links.iter().for_each(|(_, state)| put_varint(&mut buf, state.claim.0));
            if let Some(succession) = &self.succession {
                put_varint(&mut buf, SUCCESSION_MARK);
                succession.put(&mut buf);
            }
            if let Some(generation) = self.closed_generation {
                put_varint(&mut buf, generation);
            }
        }
        buf.freeze()
    }

    /// Decodes a state from exactly its bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self, CorruptState> {
        let mut reader = Reader::new(bytes);
        let (version, level) = read_level(&mut reader)?;
        if level > FeatureLevel::NEWEST {
            return Err(CorruptState::UnknownLevel { level, known: FeatureLevel::NEWEST });
        }
        let mut state = Self {
            level,
            next_position: reader.varint()?,
            epoch_us: reader.varint()?,
            seals: reader.varint()?,
            activated: match reader.u8()? {
                0 => false,
                1 => true,
                _ => return Err(Malformed::NumberTooLarge.into()),
            },
            closed_generation: None,
            events: reader.varint()?,
            streams: reader.varint()?,
            system_events: reader.varint()?,
            subscriptions: Subscriptions::default(),
            retention: Bytes::new(),
            restored_us: 0,
            succession: None,
            schemas: Schemas::default(),
            links: Links::default(),
            imported: Imported::default(),
            keys: KeyState::default(),
            incarnation: None,
            held_streams: 0,
            newest_claim: Claim::ALL,
            next_node_id: reader.varint()?,
            node_ids: BTreeMap::new(),
        };
        let count = reader.varint()?;
        for _ in 0..count {
            let volume_id = reader.text()?.to_owned();
            state.node_ids.insert(volume_id, reader.varint()?);
        }
        if version != STATE_FORMAT_VERSION {
            state.subscriptions = Subscriptions::read(&mut reader)?;
        }
        if level >= FeatureLevel::SCAVENGES {
            state.retention = Bytes::copy_from_slice(reader.prefixed()?);
            if reader.at() < bytes.len() {
                state.restored_us = reader.varint()?;
            }
        }
        if level >= FeatureLevel::DATA {
            state.schemas = Schemas::read(&mut reader)?;
            state.links = Links::read(&mut reader)?;
            state.imported = Imported::read(&mut reader)?;
            state.keys = KeyState::read(&mut reader, level >= FeatureLevel::SEALED_KEYS)?;
        }
        if level >= FeatureLevel::SEALED_KEYS {
            state.incarnation = Incarnation::read(&mut reader)?;
        }
        if level >= FeatureLevel::HOLDS {
            state.held_streams = reader.varint()?;
            for claim in [&mut state.newest_claim].into_iter().chain(state.links.claims_mut()) {
                *claim = Claim(reader.varint()?);
            }
            while reader.at() < bytes.len() && state.closed_generation.is_none() {
                match reader.varint()? {
                    SUCCESSION_MARK => state.succession = Some(Succession::read(&mut reader)?),
                    generation => state.closed_generation = Some(generation),
                }
            }
        }
        reader.finish()?;
        Ok(state)
    }
}
