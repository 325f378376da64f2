//! Applies committed groups. Every node gets the same outcomes.

use bytes::Bytes;

use super::Engine;
use super::append::{self, Decision};
use super::command::{Command, StreamAppend};
use super::error::{ApplyError, ReadError};
use super::group::{CorruptGroup, Group};
use super::head::{Head, StreamStatus};
use super::incarnation::IncarnationCommand;
use super::layer::record_at;
use super::level::FeatureLevel;
use super::outcome::{Appended, Outcome};
use super::refusal::Refusal;
use super::stamp::split_stamp;
use crate::event::{RecordView, StoredRecord};
use crate::storage::LogPosition;

impl Engine {
    /// Applies one committed group and returns one outcome per command, in order. The overlay keeps slices of the
    /// group's bytes. A group that cannot be decoded changes nothing. If a command needs a file that cannot be read,
    /// the commands before it take effect, and the engine refuses every later group.
    pub fn apply_group(
        &mut self,
        group: &Bytes,
        applied: LogPosition,
    ) -> Result<Vec<Outcome>, ApplyError> {
        if self.poisoned {
            return Err(ApplyError::Poisoned);
        }
        let (epoch_us, commands) = decode(group)?;
        self.layers
            .expect_commands(&commands, |stream_id| self.active.head_here(stream_id).is_some());
        let ids_in_files = self.layers.ids_in_files(&commands);
        let position_before = self.state.next_position;
        self.state.epoch_us = self.state.epoch_us.max(epoch_us);
        let mut outcomes = Vec::with_capacity(commands.len());
        let mut seals = false;
        let mut changes = false;
        for (index, (command, schema_revision)) in commands.into_iter().enumerate() {
            if let Command::RaiseLevel(level) = command
                && level > self.level_max
            {
                self.poisoned = true;
                return Err(ApplyError::Level { level, known: self.level_max });
            }
            let seal = command == Command::Seal;
            seals |= seal;
            self.changed |= !seal;
            changes |= !seal;
            match self.apply(command, schema_revision, &ids_in_files) {
                Ok(outcome) => outcomes.push(outcome),
                Err(source) => {
                    self.poisoned = true;
                    return Err(ApplyError::Read { index, source });
                }
            }
        }
        if self.state.next_position > position_before {
            self.active.add_record_bytes(group.len());
        }
        if changes {
            self.change_times.record(self.state.seals + 1, self.state.epoch_us);
        }
        if seals {
            self.seal(applied);
            let sealed =
                Outcome::Sealed { seal: self.state.seals, position: self.state.next_position };
            for outcome in &mut outcomes {
                if matches!(outcome, Outcome::Sealed { .. }) {
                    *outcome = sealed.clone();
                }
            }
        }
        Ok(outcomes)
    }

    /// `ids_in_files`: see [`super::Layers::ids_in_files`].
    fn apply(
        &mut self,
        command: Command,
        schema_revision: u64,
        ids_in_files: &[[u8; 16]],
    ) -> Result<Outcome, ReadError> {
        if self.is_replaced() && !command.is_upkeep() {
            return Ok(Outcome::Refused(Refusal::Replaced));
        }
        Ok(match command {
            Command::Append { appends, condition, checks } => {
                let condition = condition.as_ref();
                match append::decide(
                    self,
                    &appends,
                    condition,
                    &checks,
                    schema_revision,
                    ids_in_files,
                )? {
                    Decision::Assign(heads) => Outcome::Appended(self.assign(appends, heads)),
                    Decision::Repeated(appended) => Outcome::Appended(appended),
                    Decision::Refused(refusal) => Outcome::Refused(refusal),
                }
            }
            Command::Delete { stream_id, expectation } => self.delete(&stream_id, expectation)?,
            Command::Tombstone { stream_id, expectation } => {
                self.tombstone(&stream_id, expectation)?
            }
            Command::Truncate { stream_id, before_version, expectation } => {
                self.truncate(&stream_id, before_version, expectation)?
            }
            // The number and position of the seal are set at the end of the group.
            Command::Seal => Outcome::Sealed { seal: 0, position: 0 },
            Command::Activate => {
                self.state.activated = true;
                Outcome::Activated
            }
            Command::Close { generation } => {
                self.state.closed_generation = Some(generation);
                Outcome::Closed
            }
            Command::Subscription(command) => self.apply_subscription(command)?,
            Command::Snapshot(command) => self.apply_snapshot(command)?,
            Command::Scavenge(scavenge) => self.scavenge(&scavenge)?,
            Command::Release(release) => self.release(release)?,
            Command::Schema(command) => self.apply_schema(command)?,
            Command::Link(command) => self.apply_link(command)?,
            Command::Archive(command) => self.apply_archive(command)?,
            Command::Import(command) => {
                self.apply_import(command, schema_revision, ids_in_files)?
            }
            Command::Key(command) => self.apply_key(command)?,
            Command::Incarnation(command) => {
                if matches!(command, IncarnationCommand::TakeOver(_)) {
                    self.state.closed_generation = None;
                }
                let incarnation = command.apply(self.state.incarnation);
                self.state.incarnation = Some(incarnation);
                Outcome::Incarnation(incarnation)
            }
            Command::SetRetention { definition } => {
                let changed = self.state.retention != definition;
                if changed {
                    self.state.subscriptions.invalidate_scavenges();
                }
                self.state.retention = definition;
                Outcome::RetentionSet { changed }
            }
            Command::AllocateNodeId { volume_id } => self.state.allocate_node_id(&volume_id),
            Command::RaiseLevel(level) => {
                self.state.level = self.state.level.max(level);
                if self.state.level >= FeatureLevel::SEALED_KEYS {
                    self.state.keys.begin_sealing();
                }
                Outcome::Level(self.state.level)
            }
        })
    }

    /// Assigns a version and a position to every event of an accepted append. Cannot fail.
    fn assign(&mut self, appends: Vec<StreamAppend>, heads: Vec<Option<Head>>) -> Appended {
        let first_position = self.state.next_position;
        let mut last_versions = Vec::with_capacity(appends.len());
        for (StreamAppend { record, .. }, mut head) in appends.into_iter().zip(heads) {
            if !last_versions.is_empty() {
                // An earlier record may belong to the same stream.
                head = self.active.head_here(record.stream_id()).copied().or(head);
            }
            last_versions.push(self.push(record, head));
        }
        let last_position = self.state.next_position - 1;
        Appended { last_versions, first_position, last_position, epoch_us: self.state.epoch_us }
    }

    /// Appends a record to its stream, whose current head is `head`. Returns the version of the record's last event.
    pub(super) fn push(&mut self, record: RecordView, head: Option<Head>) -> u64 {
        self.create_offered_key(record.stream_id(), &record);
        let mut head = head.unwrap_or(Head::unused());
        let creates = head.next_version == 0 || head.status == StreamStatus::Deleted;
        let stored = StoredRecord {
            first_position: self.state.next_position,
            first_version: head.next_version,
            epoch_us: self.state.epoch_us,
            removed: 0,
            record,
        };
        let last_version = stored.last_version();
        if head.events() == 0 {
            head.first_epoch_us = stored.epoch_us;
        }
        head.status = StreamStatus::Live;
        head.next_version = last_version + 1;
        head.last_position = stored.end_position() - 1;
        head.last_epoch_us = stored.epoch_us;
        self.state.count_appended(stored.record.stream_id(), stored.events_len(), creates);
        self.state.next_position = stored.end_position();
        self.active.push(stored, head, creates);
        last_version
    }

    /// The readable event with this id: its record and its index in the record.
    pub(super) fn find_event(
        &self,
        event_id: &[u8; 16],
    ) -> Result<Option<(StoredRecord, u32)>, ReadError> {
        self.find_event_in_newest(usize::MAX, event_id)
    }

    /// Like [`Self::find_event`], but searches the sealed layers only for one of [`super::Layers::ids_in_files`].
    pub(super) fn find_event_among(
        &self,
        event_id: &[u8; 16],
        ids_in_files: &[[u8; 16]],
    ) -> Result<Option<(StoredRecord, u32)>, ReadError> {
        match ids_in_files.binary_search(event_id) {
            Ok(_) => self.find_event(event_id),
            Err(_) => self.find_event_in_newest(1 + self.layers.frozen().len(), event_id),
        }
    }

    fn find_event_in_newest(
        &self,
        layers: usize,
        event_id: &[u8; 16],
    ) -> Result<Option<(StoredRecord, u32)>, ReadError> {
        for layer in self.ascending().rev().take(layers) {
            let Some(location) = layer.event_location(event_id)? else { continue };
            // An id can be used again only after its event was removed, so the newest event with the id decides.
            // Nodes may differ in whether they still have the bytes of a removed event, but not in the stream's head.
            let Some(stored) = record_at(layer, location.record_position)? else { return Ok(None) };
            let version = stored.first_version + u64::from(location.index);
            let readable = version >= self.first_readable(stored.record.stream_id())?;
            return Ok(readable.then_some((stored, location.index)));
        }
        Ok(None)
    }

    /// The record that contains a version of a stream.
    pub(super) fn stream_record(
        &self,
        stream_id: &str,
        version: u64,
    ) -> Result<Option<StoredRecord>, ReadError> {
        for layer in self.ascending().rev() {
            if let Some(stored) = layer.stream_record_to(stream_id, version)? {
                return Ok((stored.last_version() >= version).then_some(stored));
            }
        }
        Ok(None)
    }
}

/// Decodes the time and all commands of a group, each with the schema revision of its stamp.
pub(super) fn decode(group: &Bytes) -> Result<(u64, Vec<(Command, u64)>), CorruptGroup> {
    let Group { epoch_us, commands } = Group::decode(group)?;
    let commands = commands
        .iter()
        .enumerate()
        .map(|(index, command)| {
            Command::decode(command)
                .map(|decoded| (decoded, split_stamp(command).0))
                .map_err(|source| CorruptGroup::Command { index, source })
        })
        .collect::<Result<Vec<_>, _>>()?;
    Ok((epoch_us, commands))
}
