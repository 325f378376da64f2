//! The form in which a read returns its events. Another protocol need not pay for the messages of `reckon.v1`.

use reckon_api::v1;
use reckon_engine::engine::RecordedEvent;
use reckon_requests::wire;

/// An event of a read. An upcast event arrives as a message.
pub trait EventForm: From<v1::Event> + Send + 'static {
    fn of(stored: RecordedEvent) -> Self;

    fn position(&self) -> u64;
}

/// A [`v1::EventBatch`] with events of any form.
#[derive(Debug)]
pub struct ReadBatch<E> {
    pub events: Vec<E>,
    /// The other fields of the batch.
    pub notes: v1::EventBatch,
}

impl EventForm for v1::Event {
    fn of(stored: RecordedEvent) -> Self {
        wire::event(&stored)
    }

    fn position(&self) -> u64 {
        self.position
    }
}

impl From<ReadBatch<v1::Event>> for v1::EventBatch {
    fn from(ReadBatch { events, notes }: ReadBatch<v1::Event>) -> Self {
        Self { events, ..notes }
    }
}
