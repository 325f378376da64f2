//! A group of commands: the payload of a log entry. The proposer encodes it and computes its checksum once. The disk,
//! the peers, apply and the overlay use the same bytes.
//!
//! ```text
//! format version (1) | crc32c of the rest (4) | epoch_us (8) | command count (4) | commands
//! ```
//!
//! Each command has a length prefix (4). Numbers are little-endian.

use bytes::{BufMut as _, Bytes, BytesMut};

use super::command::{self, CorruptCommand};
use crate::event::Malformed;
use crate::event::codec::Reader;
use crate::limits::{GROUP_COMMAND_HEADER_BYTES, GROUP_HEADER_BYTES};

/// The only version of the group format that this build reads and writes.
const GROUP_FORMAT_VERSION: u8 = 1;

/// Offset of the checksummed bytes, after the version and the checksum.
const CHECKSUMMED_FROM: usize = 1 + 4;
/// Offset of the command count.
const COUNT_FROM: usize = CHECKSUMMED_FROM + 8;
/// Offset of the first command.
const COMMANDS_FROM: usize = COUNT_FROM + 4;

/// Why a committed group cannot be applied. The whole group is refused and changes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CorruptGroup {
    #[error("the group has format version {0}, this build supports {GROUP_FORMAT_VERSION}")]
    UnknownVersion(u8),
    #[error("the group's checksum is {actual:#010x}, its header says {expected:#010x}")]
    Checksum { expected: u32, actual: u32 },
    #[error("the group is malformed: {0}")]
    Malformed(#[from] Malformed),
    #[error("command {index} of the group cannot be decoded: {source}")]
    Command { index: usize, source: CorruptCommand },
}

/// A decoded group with a correct checksum. The commands are slices of its bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// Time at which the proposer created the group, in microseconds since 1970 UTC. Apply ensures that time never
    /// decreases.
    pub epoch_us: u64,
    /// The commands, each encoded by [`super::Command::encode`].
    pub commands: Vec<Bytes>,
}

/// Encodes commands as one group with the proposer's time.
pub fn encode_group(epoch_us: u64, commands: &[Bytes]) -> Bytes {
    let commands_bytes: usize =
        commands.iter().map(|command| GROUP_COMMAND_HEADER_BYTES + command.len()).sum();
    let mut buf = BytesMut::with_capacity(GROUP_HEADER_BYTES + commands_bytes);
    buf.put_u8(GROUP_FORMAT_VERSION);
    buf.put_u32_le(0);
    buf.put_u64_le(epoch_us);
    buf.put_u32_le(u32::try_from(commands.len()).expect("a group's commands fit in memory"));
    for command in commands {
        let len = u32::try_from(command.len()).expect("COMMAND_BYTES_MAX is below 4 GiB");
        buf.put_u32_le(len);
        buf.put_slice(command);
    }
    let checksum = crc32c::crc32c(&buf[CHECKSUMMED_FROM..]);
    buf[1..CHECKSUMMED_FROM].copy_from_slice(&checksum.to_le_bytes());
    buf.freeze()
}

/// The command count in a group's header; 0 if the bytes are too short.
pub fn commands_in(group: &[u8]) -> u32 {
    let count = group.get(COUNT_FROM..).and_then(|rest| rest.first_chunk());
    count.map_or(0, |count| u32::from_le_bytes(*count))
}

/// The checksum in a group's header; `None` if the bytes are too short.
pub fn checksum_of(group: &[u8]) -> Option<u32> {
    group.get(1..)?.first_chunk().copied().map(u32::from_le_bytes)
}

/// Whether a group has a scavenge, a command about archives or an import. Apply then looks up many streams that did not
/// change recently, so it may have to wait for a disk.
pub fn has_scavenge(group: &[u8]) -> bool {
    let mut rest = group.get(COMMANDS_FROM..).unwrap_or_default();
    while let Some((len, after)) = rest.split_first_chunk::<4>() {
        let len = u32::from_le_bytes(*len) as usize;
        let Some((command, next)) = after.split_at_checked(len) else { return false };
        if command::has_many_streams(command) {
            return true;
        }
        rest = next;
    }
    false
}

impl Group {
    /// Verifies the checksum and splits the group into commands. Copies none of them.
    pub fn decode(bytes: &Bytes) -> Result<Self, CorruptGroup> {
        let mut reader = Reader::new(bytes);
        match reader.u8()? {
            GROUP_FORMAT_VERSION => {}
            unknown => return Err(CorruptGroup::UnknownVersion(unknown)),
        }
        let expected = u32::from_le_bytes(reader.byte_array()?);
        let actual = crc32c::crc32c(&bytes[CHECKSUMMED_FROM..]);
        if expected != actual {
            return Err(CorruptGroup::Checksum { expected, actual });
        }
        let epoch_us = u64::from_le_bytes(reader.byte_array()?);
        let count = u32::from_le_bytes(reader.byte_array()?);
        // The list grows as commands are read, because the count is untrusted.
        let mut commands = Vec::new();
        for _ in 0..count {
            let len = u32::from_le_bytes(reader.byte_array()?) as usize;
            reader.take(len)?;
            commands.push(bytes.slice(reader.at() - len..reader.at()));
        }
        reader.finish()?;
        Ok(Self { epoch_us, commands })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::{Command, Scavenge};

    #[test]
    fn command_count_is_readable_before_decoding() {
        for count in [0_u8, 1, 3, 200] {
            let commands: Vec<Bytes> = (0..count).map(|number| vec![number; 7].into()).collect();
            let group = encode_group(u64::MAX, &commands);
            assert_eq!(commands_in(&group), u32::from(count));
            assert_eq!(Group::decode(&group).unwrap().commands, commands);
        }
        assert_eq!(commands_in(b"too short"), 0);
    }

    #[test]
    fn scavenge_is_found_before_decoding() {
        let scavenge = Command::Scavenge(Scavenge { subscription_changes: None, cuts: Vec::new() });
        let [scavenge, seal] = [scavenge, Command::Seal].map(|command| command.encode());
        let group = |commands: &[Bytes]| encode_group(1, commands);
        assert!(!has_scavenge(&group(&[])) && !has_scavenge(&group(&[seal.clone(), seal.clone()])));
        let group = group(&[seal.clone(), scavenge, seal]);
        assert!(has_scavenge(&group));
        assert!(!has_scavenge(&group[..COMMANDS_FROM + 8]) && !has_scavenge(b"too short"));
    }
}
