//! What a store has inherited. A restored store is a new store beside its origin. A promoted standby continues its source.
//!
//! ```text
//! branched (time) | last loss (time) | number of predecessors | each: cluster id | sealed (time)
//! ```

use bytes::BytesMut;

use crate::event::Malformed;
use crate::event::codec::{Reader, put_prefixed, put_varint};

/// The line of stores that promotions have connected. Times are in microseconds since 1970 UTC; 0: never.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Succession {
    /// When the first store of the line was restored. Archives and rules from before then belong to its origin.
    pub branched_us: u64,
    /// The last restore, or promotion with a loss. The store may lack revocations from before then.
    pub last_loss_us: u64,
    /// Oldest first.
    pub predecessors: Vec<Predecessor>,
}

/// A store that a promotion has replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Predecessor {
    pub cluster_id: String,
    /// The time of the seal that its successor began with.
    pub sealed_us: u64,
}

impl Succession {
    pub fn has_replaced(&self, cluster_id: &str) -> bool {
        self.predecessors.iter().any(|it| it.cluster_id == cluster_id)
    }

    /// That of a store without a predecessor.
    pub(super) const fn since_restore(restored_us: u64) -> Self {
        Self { branched_us: restored_us, last_loss_us: restored_us, predecessors: Vec::new() }
    }

    pub(super) fn put(&self, buf: &mut BytesMut) {
        put_varint(buf, self.branched_us);
        put_varint(buf, self.last_loss_us);
        put_varint(buf, self.predecessors.len() as u64);
        for Predecessor { cluster_id, sealed_us } in &self.predecessors {
            put_prefixed(buf, cluster_id.as_bytes());
            put_varint(buf, *sealed_us);
        }
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let branched_us = reader.varint()?;
        let last_loss_us = reader.varint()?;
        let mut predecessors = Vec::new();
        for _ in 0..reader.varint()? {
            predecessors.push(Predecessor {
                cluster_id: reader.text()?.to_owned(),
                sealed_us: reader.varint()?,
            });
        }
        Ok(Self { branched_us, last_loss_us, predecessors })
    }
}
