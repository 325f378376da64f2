//! Copies the usable entries of a damaged log to a new one.
//!
//! The copy may lack votes and acknowledged entries, so its member must abstain or be fenced.

use std::io;

use bytes::Bytes;
use openraft::storage::{IOFlushed, RaftLogStorage as _};

use crate::files::Disk;
use crate::frame::{
    ALIGNMENT, CONTINUED, FILE_HEADER_BYTES, FRAME_HEADER_BYTES, FileHeader, FrameHeader, Kind,
    frame_bytes,
};
use crate::recovery::{Window, last_written, open_file, unknown};
use crate::state::OpenFile;
use crate::types::{Entry, LogId, Membership, Payload, Vote};
use crate::{LogStore, OpenError, entry};

/// The intact entries that follow a checkpoint without a gap.
#[derive(Debug)]
pub struct Salvage {
    checkpoint: Option<LogId>,
    entries: Vec<Entry>,
    highest_index: u64,
    last_sequence: u64,
    /// Whether frames are lost since the last entry. One of them may have been a truncation.
    has_gap: bool,
}

impl Salvage {
    /// The usable entries of a log that recovery has refused. `checkpoint` is the last entry that the sealed state covers.
    pub fn after(
        damage: &OpenError,
        disk: &dyn Disk,
        checkpoint: Option<LogId>,
    ) -> Result<Self, OpenError> {
        match damage {
            // The entries may be those of another store.
            OpenError::Foreign => Ok(Self::empty(checkpoint)),
            _ => Self::read(disk, checkpoint),
        }
    }

    const fn empty(checkpoint: Option<LogId>) -> Self {
        Self { checkpoint, entries: Vec::new(), highest_index: 0, last_sequence: 0, has_gap: false }
    }

    /// Reads the log of `disk`, and changes nothing.
    pub(crate) fn read(disk: &dyn Disk, checkpoint: Option<LogId>) -> Result<Self, OpenError> {
        let mut salvage = Self::empty(checkpoint);
        for number in disk.list().map_err(OpenError::io("listing the files of the log"))? {
            salvage.read_file(&open_file(disk, number)?)?;
        }
        Ok(salvage)
    }

    /// The last entry, or the checkpoint if no entry follows it.
    pub fn last_log_id(&self) -> Option<LogId> {
        self.entries.last().map(|entry| entry.log_id).or(self.checkpoint)
    }

    /// The size of the entries in a log.
    pub fn bytes(&self) -> u64 {
        self.entries.iter().map(|it| frame_bytes(entry::encoded_bytes(it))).sum()
    }

    /// The last membership among the entries.
    pub fn membership(&self) -> Option<&Membership> {
        self.entries.iter().rev().find_map(|entry| match &entry.payload {
            Payload::Membership(membership) => Some(membership),
            _ => None,
        })
    }

    /// The highest index of an intact entry, also behind a gap.
    pub const fn highest_index(&self) -> u64 {
        self.highest_index
    }

    /// Writes the entries durably to the empty log of a member.
    pub async fn write(self, mut log: LogStore, node_id: u64) -> io::Result<()> {
        let term = self.last_log_id().map_or(0, |last| last.committed_leader_id().term);
        if let Some(checkpoint) = self.checkpoint {
            log.purge(checkpoint).await?;
        }
        log.append(self.entries, IOFlushed::noop()).await?;
        log.save_vote(&Vote::new(term, node_id)).await
    }

    fn read_file(&mut self, file: &OpenFile) -> Result<(), OpenError> {
        const HEADER_BYTES: u64 = FRAME_HEADER_BYTES as u64;
        let mut window = Window::new(file);
        let Some(header) = window.get(0, FILE_HEADER_BYTES)? else { return Ok(()) };
        let nonce = FileHeader::unchecked_nonce(header);
        let mut offset = FILE_HEADER_BYTES;
        let end = last_written(file, offset)?.unwrap_or_default();
        while offset < end {
            if let Some(bytes) = window.get(offset, HEADER_BYTES)?
                && let Some(frame) = FrameHeader::read(bytes, nonce)
                && let Some(body) = window.get(offset + HEADER_BYTES, frame.filled_bytes())?
                && frame.matches(body)
            {
                let body = &body[..frame.body_bytes as usize];
                self.add_frame(&frame, body).map_err(|what| unknown(&file.name, offset, what))?;
                offset += frame.frame_bytes();
            } else {
                offset += ALIGNMENT as u64;
            }
        }
        Ok(())
    }

    /// The error names what only a newer version can read.
    fn add_frame(&mut self, frame: &FrameHeader, body: &[u8]) -> Result<(), String> {
        if frame.sequence <= self.last_sequence || frame.sequence == CONTINUED {
            return Ok(());
        }
        self.has_gap |= frame.sequence != self.last_sequence + 1;
        self.last_sequence = frame.sequence;
        match (frame.kind.map_err(|what| format!("the frame {what}"))?, frame.log_id) {
            (Kind::Entry, Some(log_id)) => {
                self.highest_index = self.highest_index.max(log_id.index);
                // An index that repeats proves a truncation, also if the frame of that is lost.
                self.entries
                    .truncate(self.entries.partition_point(|it| it.log_id.index < log_id.index));
                if !self.is_next(log_id) {
                    return Ok(());
                }
                let entry = entry::decode(Bytes::copy_from_slice(body));
                self.entries.push(entry.map_err(|error| error.to_string())?);
                self.has_gap = false;
            }
            (Kind::Truncate, after) => {
                self.entries.retain(|it| Some(it.log_id.index) <= after.map(|after| after.index));
            }
            _ => {}
        }
        Ok(())
    }

    fn is_next(&self, log_id: LogId) -> bool {
        let Some(last) = self.last_log_id() else { return log_id.index == 0 };
        // Consecutive entries of one leader belong together, whatever was written between them.
        let has_same_leader = last.committed_leader_id() == log_id.committed_leader_id();
        let is_linked = has_same_leader || !self.has_gap || self.entries.is_empty();
        log_id.index == last.index + 1 && log_id > last && is_linked
    }
}
