//! Tests the ranges of reads with an engine.

mod scan;
mod stream_part;

use std::sync::Arc;

use parking_lot::RwLock;
use reckon_engine::engine::{
    Command, Engine, Expectation, Outcome, SharedEngine, StateReader, StreamAppend, encode_group,
};
use reckon_engine::event::{EventDraft, encode_record};
use reckon_engine::storage::LogPosition;
use uuid::Uuid;

/// An engine for tests.
pub(crate) struct Tested {
    shared: SharedEngine,
    pub reader: StateReader,
    index: u64,
}

impl Tested {
    pub fn new() -> Self {
        let shared: SharedEngine = Arc::new(RwLock::new(Engine::default()));
        let reader = StateReader::new(Arc::clone(&shared));
        Self { shared, reader, index: 0 }
    }

    pub fn apply(&mut self, epoch_us: u64, command: &Command) -> Outcome {
        self.index += 1;
        let applied = LogPosition { term: 1, index: self.index };
        let group = encode_group(epoch_us, &[command.encode()]);
        self.shared.write().apply_group(&group, applied).unwrap().remove(0)
    }

    /// Appends one event to a stream at the time `epoch_us`.
    pub fn append(&mut self, epoch_us: u64, stream_id: &str) {
        let event_id = Uuid::from_u128(u128::from(self.index) + 1);
        let draft = EventDraft::new(event_id, "happened", b"{}");
        let record = encode_record(stream_id, &[draft]).unwrap();
        let appends = vec![StreamAppend { expectation: Expectation::Any, record }];
        let outcome =
            self.apply(epoch_us, &Command::Append { appends, condition: None, checks: Vec::new() });
        assert!(matches!(outcome, Outcome::Appended(_)), "{outcome:?}");
    }
}
