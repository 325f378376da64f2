//! Which data the reason of a parked event may quote.

use reckon_engine::engine::RecordedEvent;
use reckon_engine::engine::links::LINK_STREAM_PREFIX;
use serde::Deserialize;

use crate::dispatch::KEY_IS_HELD;
use crate::group::link_target;

/// Replaces the reason that the consumer of a group has given.
pub const REASON_NOT_KEPT: &str = "(not kept: it may quote another, encrypted event)";

/// A reason that the store gives by itself: two texts around a number. Journals have them, so they must not change.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OwnReason(&'static str, &'static str);

impl OwnReason {
    pub const TIMED_OUT: Self = Self("not settled within ", " ms");
    pub const CONSUMERS_LOST: Self = Self("", " consumers were lost while this event was pending");
    pub const TOO_COSTLY: Self = Self("the selector's expression needs more than ", " steps");

    pub fn with(self, number: impl Into<u64>) -> String {
        format!("{}{}{}", self.0, number.into(), self.1)
    }

    fn matches(self, reason: &str) -> bool {
        let number = reason.strip_prefix(self.0).and_then(|it| it.strip_suffix(self.1));
        number.is_some_and(|it| it.parse::<u64>().is_ok())
    }
}

/// Whether a reason is the text of a consumer or of a failed expression.
pub fn may_quote_data(reason: &str) -> bool {
    let own = [OwnReason::TIMED_OUT, OwnReason::CONSUMERS_LOST, OwnReason::TOO_COSTLY];
    !["", KEY_IS_HELD, REASON_NOT_KEPT].contains(&reason)
        && !own.iter().any(|it| it.matches(reason))
}

/// The other stream whose data an event stands for: the source of a link's event, or the target of a `$>` event.
pub fn origin(event: &RecordedEvent) -> Option<String> {
    #[derive(Deserialize)]
    struct Derived {
        source_stream: String,
    }

    if event.stream_id().starts_with(LINK_STREAM_PREFIX) {
        let derived = serde_json::from_slice::<Derived>(event.event().metadata);
        return derived.ok().map(|it| it.source_stream);
    }
    link_target(event).map(|(_, stream_id)| stream_id.to_owned())
}
