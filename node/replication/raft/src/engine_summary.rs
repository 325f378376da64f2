//! Reads of the engine that do not wait for apply.
//!
//! Apply holds the engine's lock while it applies a group, and may read files. The threads of heartbeats and votes must
//! not wait for it: they use the values that were read last.

use parking_lot::Mutex;
use reckon_base::limits;
use reckon_engine::engine::{Engine, FeatureLevel};
use reckon_engine::storage::blocking;

use super::state_machine::SharedEngine;

/// A summary of the engine's state.
#[derive(Debug, Clone, Copy)]
pub struct EngineSummary {
    pub events: u64,
    pub streams: u64,
    pub next_position: u64,
    /// The time of the newest event, microseconds since 1970 UTC.
    pub epoch_us: u64,
    pub last_loss_us: u64,
    pub activated: bool,
    pub level: FeatureLevel,
    pub overlay_bytes: u64,
    /// The first seal that includes all applied commands. It may not be proposed yet.
    pub covering_seal: u64,
}

impl EngineSummary {
    fn of(engine: &Engine) -> Self {
        Self {
            events: engine.events(),
            streams: engine.streams(),
            next_position: engine.next_position(),
            epoch_us: engine.epoch_us(),
            last_loss_us: engine.last_loss_us(),
            activated: engine.activated(),
            level: engine.level(),
            overlay_bytes: engine.overlay_bytes(),
            covering_seal: engine.seals() + u64::from(engine.has_changed()),
        }
    }
}

/// The last summary, which is renewed whenever the engine's lock is free.
#[derive(Debug, Default)]
pub struct LastSummary(Mutex<Option<EngineSummary>>);

impl LastSummary {
    /// Returns the newest summary available. Waits for the engine only at the first call.
    pub fn take(&self, engine: &SharedEngine) -> EngineSummary {
        // No caller holds the mutex while it waits, or the waits of all would add up.
        let renew = |engine: &Engine| *self.0.lock().insert(EngineSummary::of(engine));
        let newest = read_briefly(engine, renew).or_else(|| *self.0.lock());
        newest.unwrap_or_else(|| renew(&blocking::read(engine)))
    }
}

/// Reads the engine if its lock is free within [`limits::ENGINE_LOCK_WAIT`].
pub fn read_briefly<T>(engine: &SharedEngine, read: impl FnOnce(&Engine) -> T) -> Option<T> {
    engine.try_read_for(limits::ENGINE_LOCK_WAIT).map(|engine| read(&engine))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_does_not_wait_for_apply() {
        let engine = SharedEngine::default();
        let last = LastSummary::default();
        assert_eq!(last.take(&engine).next_position, 0);
        let applying = engine.write();
        assert_eq!(last.take(&engine).next_position, 0);
        assert!(read_briefly(&engine, Engine::events).is_none());
        drop(applying);
        assert_eq!(read_briefly(&engine, Engine::events), Some(0));
    }
}
