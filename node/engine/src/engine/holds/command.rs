//! The command that ends or shortens holds, and its binary form.
//!
//! ```text
//! subscription changes | stream count, then per stream:
//!   stream id | first version | end version | count, then per holder: name, first position, last position, events
//! ```

use std::ops::Range;

use bytes::BytesMut;

use crate::engine::Dropped;
use crate::event::Malformed;
use crate::event::codec::{Reader, put_prefixed, put_varint};

/// Gives up held events, so that their space can be reclaimed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Release {
    /// The counter of the changes of subscriptions when the leader chose the events. The command is refused if it has
    /// changed.
    pub subscription_changes: u64,
    pub streams: Vec<StreamRelease>,
}

/// The oldest held events of a stream. It has no effect if the hold begins elsewhere by now, so each skip counts once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamRelease {
    pub stream_id: String,
    pub versions: Range<u64>,
    pub skipped: Vec<Skipped>,
}

/// Released events that a subscription or link has not processed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Skipped {
    /// The name of the subscription, or that of the link's stream.
    pub holder: String,
    pub events: Dropped,
}

impl Release {
    /// Writes the command after the header that all commands have.
    pub(in crate::engine) fn put(&self, buf: &mut BytesMut) {
        put_varint(buf, self.subscription_changes);
        put_varint(buf, self.streams.len() as u64);
        for StreamRelease { stream_id, versions, skipped } in &self.streams {
            put_prefixed(buf, stream_id.as_bytes());
            for number in [versions.start, versions.end, skipped.len() as u64] {
                put_varint(buf, number);
            }
            for Skipped { holder, events } in skipped {
                put_prefixed(buf, holder.as_bytes());
                for number in [events.first_position, events.last_position, events.events] {
                    put_varint(buf, number);
                }
            }
        }
    }

    /// The lists grow as they are read, because their counts are untrusted.
    pub(in crate::engine) fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let mut release = Self { subscription_changes: reader.varint()?, streams: Vec::new() };
        for _ in 0..reader.varint()? {
            let stream_id = reader.text()?.to_owned();
            let (versions, mut skipped) = (reader.varint()?..reader.varint()?, Vec::new());
            for _ in 0..reader.varint()? {
                let holder = reader.text()?.to_owned();
                let (first_position, last_position) = (reader.varint()?, reader.varint()?);
                let events = Dropped { first_position, last_position, events: reader.varint()? };
                skipped.push(Skipped { holder, events });
            }
            release.streams.push(StreamRelease { stream_id, versions, skipped });
        }
        Ok(release)
    }
}
