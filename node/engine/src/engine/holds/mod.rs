//! Holds keep removed events for subscriptions and links.
//!
//! A removal hides its events from reads at once. If the store has a subscription or a link, the head of the stream also
//! gets a [`Hold`], and no reclaim touches these events. Apply evaluates no selector, so the leader finds out when they
//! are delivered, and proposes a [`Release`].

mod apply;
mod command;
mod listing;

use bytes::BytesMut;
pub use command::{Release, Skipped, StreamRelease};
pub use listing::{HeldStream, HoldId, HoldPage};

use super::Head;
use crate::event::Malformed;
use crate::event::codec::{Reader, put_varint};

/// The removed events of a stream that are kept. They end at its first readable version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hold {
    pub first_version: u64,
    /// The position of the notice with which the hold began. Later removals extend it.
    pub began_at: u64,
    /// A holder from this position on came after the first removals, and gets only the versions from `late_version` on.
    /// Only the newest such border is kept, so a holder between two of them gets too many events rather than too few.
    pub late_from: u64,
    pub late_version: u64,
}

/// The position at which a subscription or link was created. It gets the held events that were removed since.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Claim(pub(super) u64);

impl Claim {
    /// All held events.
    pub const ALL: Self = Self(0);

    /// The first held version of a stream that the holder gets; `None`: it came after the last removal.
    pub(super) fn first_version(self, head: &Head) -> Option<u64> {
        let hold = head.hold.filter(|_| head.noticed_at >= Some(self.0))?;
        Some(hold.first_version.max(if self.0 >= hold.late_from { hold.late_version } else { 0 }))
    }
}

impl Hold {
    pub(super) fn put(self, buf: &mut BytesMut) {
        for number in [self.first_version, self.began_at, self.late_from, self.late_version] {
            put_varint(buf, number);
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let (first_version, began_at) = (reader.varint()?, reader.varint()?);
        Ok(Self {
            first_version,
            began_at,
            late_from: reader.varint()?,
            late_version: reader.varint()?,
        })
    }
}
