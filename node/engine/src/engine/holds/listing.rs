//! Lists the holds in the order in which they began.

use std::ops::{ControlFlow, Range};

use crate::engine::{FeatureLevel, ReadError, StateReader};
use crate::storage::keys;

/// The position at which a hold began, and its stream.
pub type HoldId = (u64, String);

/// A stream with held events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldStream {
    pub stream_id: String,
    pub versions: Range<u64>,
    pub began_at: u64,
}

/// Some holds. It may be empty although more follow.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HoldPage {
    pub streams: Vec<HeldStream>,
    /// Where the next page begins; `None`: this is the last one.
    pub next: Option<HoldId>,
}

impl StateReader {
    /// Whether the store has the feature level of holds.
    pub fn supports_holds(&self) -> bool {
        self.engine.read().level() >= FeatureLevel::HOLDS
    }

    /// The number of streams with held events.
    pub fn held_streams(&self) -> u64 {
        self.engine.read().state.held_streams
    }

    /// The held events of a stream; `None` if it has none.
    pub fn held_stream(&self, stream_id: &str) -> Result<Option<HeldStream>, ReadError> {
        let Some(head) = self.stored_head(stream_id)? else { return Ok(None) };
        Ok(head.hold.map(|hold| HeldStream {
            stream_id: stream_id.to_owned(),
            versions: hold.first_version..head.first_version,
            began_at: hold.began_at,
        }))
    }

    /// Examines at most `holds_max` holds, from this one on. A layer lists those that began in it and outlasted it.
    pub fn holds(&self, from: &HoldId, holds_max: usize) -> Result<HoldPage, ReadError> {
        let engine = self.engine.read();
        let overlays = engine.layers.frozen().iter().map(AsRef::as_ref).chain([&engine.active]);
        let recent: Vec<_> =
            overlays.flat_map(|it| it.holds_from(from)).take(holds_max + 1).cloned().collect();
        let layers = engine.layers.clone();
        drop(engine);

        let mut ids = Vec::new();
        for layer in layers.files().layers.iter().filter(|it| it.positions.end > from.0) {
            layer.run.visit_from(&keys::hold(from.0, &from.1), &mut |key, _value| {
                let Some(id) = keys::read_hold(key).filter(|_| ids.len() <= holds_max) else {
                    return ControlFlow::Break(());
                };
                ids.push(id);
                ControlFlow::Continue(())
            })?;
        }
        let (mut ids, mut streams) = (ids.into_iter().chain(recent), Vec::new());
        for (began_at, stream_id) in ids.by_ref().take(holds_max) {
            streams.extend(self.held_stream(&stream_id)?.filter(|it| it.began_at == began_at));
        }
        Ok(HoldPage { streams, next: ids.next() })
    }
}
