//! Limits of follower streams and subscriptions.

use std::time::Duration;

use super::{
    DELIVERY_KEY_BYTES_MAX, EVENT_BYTES_MAX, EXPRESSION_NODES_MAX, EXPRESSION_STEPS_MAX,
    EXPRESSION_STEPS_PER_EVENT_BYTE, FILTER_TAGS_MAX, SELECTOR_JSON_BYTES_MAX, STREAM_ID_BYTES_MAX,
    TAGS_MAX,
};

// ---- Delivery: to follower streams and to consumers ----

/// New records that are read under the engine's lock to find the follower streams and subscriptions to
/// notify.
pub const NOTIFY_RECORDS_MAX: usize = 256;

/// Most events on a page that is read on a request thread instead of a blocking thread. Also how far a reader
/// of all events may be behind for that. Such a page takes well under a millisecond.
pub const LIVE_PAGE_EVENTS_MAX: usize = 256;

/// Time between two checks for new events. Under load, each notified reader finds several events at once;
/// without load, an event is not delayed. It is too short for a user or a service to notice.
pub const NOTIFY_PAUSE: Duration = Duration::from_millis(2);

/// The pause grows while the threads that serve requests work for more than this share of the time.
pub const NOTIFY_BUSY_SHARE: f64 = 0.35;
/// The shortest time over which that share is measured.
pub const NOTIFY_PACE_INTERVAL: Duration = Duration::from_millis(25);
/// The pause grows to at most this for each notified task, so a few subscriptions are not delayed.
pub const NOTIFY_PAUSE_PER_TASK: Duration = Duration::from_millis(1);
/// The longest pause.
pub const NOTIFY_PAUSE_MAX: Duration = Duration::from_millis(400);

const _: () = {
    // The key may be a stream id.
    assert!(DELIVERY_KEY_BYTES_MAX >= STREAM_ID_BYTES_MAX);
    // A selector can name the longest values that an event can have.
    assert!(SELECTOR_JSON_BYTES_MAX >= 2 * STREAM_ID_BYTES_MAX);
};

const _: () = {
    assert!(FILTER_TAGS_MAX >= TAGS_MAX);
    // One event takes a reader at most about a second.
    assert!(
        EXPRESSION_STEPS_MAX + EXPRESSION_STEPS_PER_EVENT_BYTE * EVENT_BYTES_MAX as u64
            <= 10_000_000
    );
    assert!(EXPRESSION_NODES_MAX as u64 <= EXPRESSION_STEPS_MAX / 10);
};

// ---- Subscriptions: their stored state and their delivery; `reckon_api::definition` has the limits of settings ----

/// Ordering keys that are blocked by parked events. At this number the subscription stops reading until some
/// keys are released, since every checkpoint contains them. It equals the most events that can be replayed at
/// once.
pub const SUBSCRIPTION_HELD_KEYS_MAX: usize = 10_000;

/// Parked events of a subscription that are replayed at the same time. Apply enforces the same number.
pub const SUBSCRIPTION_REPLAYS_MAX: usize = 10_000;

/// Bytes of replayed events after which no further held events are released. The rest of the buffer is for other keys.
pub const SUBSCRIPTION_REPLAYS_BYTES: usize = SUBSCRIPTION_BYTES_MAX / 2;

/// Time between a failed release of held events and the next attempt.
pub const SUBSCRIPTION_RELEASE_RETRY: Duration = Duration::from_secs(1);

/// If the buffer has at most this many keys and all wait for a service, their events may be the cause. The subscription
/// then reads beyond its buffer to find other keys.
pub const SUBSCRIPTION_SUSPECT_KEYS_MAX: usize = 64;

/// An event is not parked before this many of its consumers were lost, even if the subscription allows fewer
/// retries: connections can break for other reasons than the event.
pub const SUBSCRIPTION_LOSSES_MIN: u32 = 3;

/// Most unprocessed events that a subscription checkpoint lists below processed ones. Processed events after
/// the last listed one are delivered again after a change of the leader.
pub const SUBSCRIPTION_PENDING_MAX: usize = 4_096;

/// Bytes of pending events and of events read ahead, after which a subscription reads no more.
pub const SUBSCRIPTION_BYTES_MAX: usize = 32 << 20;

/// Longest stored reason for a retry or for parking, in bytes. Longer ones are cut.
pub const PARK_REASON_BYTES_MAX: usize = 1_024;

/// Time between two log entries with the progress of a subscription. Progress since the last one is lost when
/// the leader changes: its events are delivered again.
pub const SUBSCRIPTION_REPORT_INTERVAL: Duration = Duration::from_millis(100);

/// Processed events after which the progress is written at once.
pub const SUBSCRIPTION_REPORT_EVENTS: u64 = 10_000;

/// Positions without a matching event after which the progress is written.
pub const SUBSCRIPTION_UNWRITTEN_POSITIONS_MAX: u64 = 100_000;

/// Parked events after which a subscription reads no more until they are in the log.
pub const SUBSCRIPTION_UNREPORTED_MAX: usize = 1_000;

/// Most progress reports of subscriptions in one command.
pub const SUBSCRIPTION_REPORTS_MAX: usize = 1_000;

/// Bytes of reports after which a command gets no more of them.
pub const SUBSCRIPTION_REPORTS_BYTES: usize = 1 << 20;

/// Most deliveries in one message to a consumer.
pub const DELIVERIES_MAX: usize = 256;

/// Bytes of events after which such a message gets no more deliveries.
pub const DELIVERIES_BYTES: usize = 256 << 10;

/// Most requests of a subscription's consumers that wait in its queue.
pub const CONSUMER_ORDERS_MAX: usize = 1_024;

/// Time after which a silent call of `Changes.Follow` looks for removals and erasures, or else sends an empty batch.
pub const CHANGES_TICK: Duration = Duration::from_secs(1);
/// Most pages of keys that one listing of erasures reads.
pub const ERASURE_PAGES_MAX: usize = 10;
/// Time for which a reader of changes counts as a consumer after its report. It sends none while it processes a batch.
pub const READER_SILENCE_MAX: Duration = Duration::from_secs(15);
/// The same for a reader that has reported a problem. Its process may have been replaced.
pub const READER_PROBLEM_AGE_MAX: Duration = Duration::from_secs(5);
/// Time after which the health names a late report or erasure of a reader. A reader needs up to three ticks for both.
pub const READER_DELAY_MAX: Duration = Duration::from_secs(5);
/// Most readers of changes that the health of one subscription counts.
pub const SUBSCRIPTION_READERS_MAX: usize = 16;
/// Longest name of a reader, and longest reason of its problem, in bytes.
pub const READER_NAME_BYTES_MAX: usize = 256;
/// Longest message of a reader's problem, in bytes.
pub const READER_MESSAGE_BYTES_MAX: usize = 4_096;

/// Idle timeout after which a subscription without consumers is stopped.
pub const SUBSCRIPTION_IDLE: Duration = Duration::from_secs(5);

/// Default number of subscriptions on a page of a list.
pub const SUBSCRIPTIONS_PAGE_DEFAULT: u32 = 100;
/// Most subscriptions, or parked events, on a page.
pub const SUBSCRIPTIONS_PAGE_MAX: u32 = 1_000;
/// Bytes of definitions after which such a page ends. By default, clients accept messages of up to 4 MiB.
pub const SUBSCRIPTIONS_PAGE_BYTES: usize = 2 << 20;

/// Longest URL of a sink, in bytes.
pub const SINK_URL_BYTES_MAX: usize = 2_048;
/// Most headers that a definition adds to the requests to its sink.
pub const SINK_HEADERS_MAX: usize = 64;
/// Longest name or value of such a header, in bytes.
pub const SINK_HEADER_BYTES_MAX: usize = 4_096;

/// How often a node that forwards a consumer shows the leader that the call still works.
pub const FORWARDED_PULSE_INTERVAL: Duration = Duration::from_secs(1);
/// The leader detaches a forwarded consumer after this time without a message, so that another one gets its events.
pub const FORWARDED_SILENCE_MAX: Duration = Duration::from_secs(4);
