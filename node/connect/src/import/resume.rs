//! Finds where an import continues. The store is its only state.
//!
//! The table is read again from the oldest of the store's last events on. That also finds the rows that were committed
//! late while no import ran.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};

use futures::TryStreamExt as _;
use reckon_api::{Client, v1};
use reckon_import::comparison::{Compared as _, prefix_filter};
use reckon_import::ids::id_before_replacement;
use reckon_import::{GAP_TYPE, Row};

use super::error::{Kind, MoveError};
use super::table::Table;
use crate::limits::{RECHECKED_BYTES, RECHECKED_ROWS};

/// The last events that the store has of a table.
#[derive(Debug, Default)]
pub struct Tail {
    /// The position from which the table is read. `None`: from its first row.
    pub start: Option<i64>,
    /// The position and the time in the store of the last event.
    pub last: Option<(i64, u64)>,
    /// How many of the events have each hash of stream and id. Ids can be reused.
    counts: HashMap<u64, u32>,
    hasher: RandomState,
}

impl Tail {
    pub async fn read(client: &Client, table: &Table) -> Result<Self, MoveError> {
        let request = v1::ReadAllRequest {
            direction: v1::Direction::Backward.into(),
            filter: prefix_filter(table.stream_prefix()),
            ..Default::default()
        };
        let mut events = client.read_all(request).await?;
        let mut tail = Self::default();
        let mut newest = None;
        let mut oldest = None;
        let mut count = 0;
        let mut bytes = 0;
        while let Some(event) = events.try_next().await? {
            if event.erased && event.event_type == GAP_TYPE {
                continue;
            }
            *tail.counts.entry(tail.key(&event)).or_default() += 1;
            newest.get_or_insert_with(|| event.clone());
            count += 1;
            bytes += event.data.len() + event.metadata.len();
            if count >= RECHECKED_ROWS || bytes >= RECHECKED_BYTES {
                oldest = Some(event);
                break;
            }
        }
        drop(events);
        if let Some(newest) = newest {
            let position = table.find_position(&newest).await?.ok_or_else(|| foreign(&newest))?;
            tail.last = Some((position, newest.epoch_us));
        }
        if let Some(oldest) = oldest {
            tail.start = Some(table.find_position(&oldest).await?.ok_or_else(|| foreign(&oldest))?);
        }
        Ok(tail)
    }

    /// Whether the row is one of the events. Each event matches one row.
    pub fn take(&mut self, row: &Row) -> bool {
        if self.counts.is_empty() {
            return false;
        }
        let key = self.key(&row.event);
        let Some(count) = self.counts.remove(&key) else { return false };
        if count > 1 {
            self.counts.insert(key, count - 1);
        }
        true
    }

    /// Whether the store has a row with a higher position, but lacks this one unless [`Self::take`] finds it.
    pub fn has_passed(&self, position: i64) -> bool {
        self.start <= Some(position) && self.last.is_some_and(|(last, _)| position < last)
    }

    fn key(&self, event: &v1::Event) -> u64 {
        self.hasher.hash_one((&event.stream_id, id_before_replacement(event)))
    }
}

fn foreign(event: &v1::Event) -> MoveError {
    let v1::Event { version, stream_id, .. } = event;
    Kind::Refused.with(format!("version {version} of stream `{stream_id}` is in the store, but not in the table")).hint(
        "import into an empty store, with the same options in each run, and let no client write to it before --finish; \
         a second table needs --stream-prefix",
    )
}
