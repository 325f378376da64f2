//! The limits that follow from the options of a consumer and the definition of its subscription.

use std::time::Duration;

use crate::client::consumer::limits::{ACK_TIMEOUT_DIVISOR, PREFETCH_WAIT_MAX, TICK_MAX};
use crate::v1;

/// How a consumer runs its handler. Batches need a concurrency of 1.
#[derive(Debug, Clone, Copy)]
pub struct Handling {
    pub concurrency: usize,
    pub batch_max: usize,
    /// The most events that are requested or unsettled.
    pub events_max: usize,
    pub key_window_max: u32,
    pub extend_for: Duration,
}

#[derive(Debug, Clone, Copy)]
pub struct Terms {
    pub ack_timeout: Duration,
    /// After this time a handler counts as hanging.
    pub run_max: Duration,
    /// The longest wait for a free handler, and the interval of extensions.
    pub wait_max: Duration,
    pub tick: Duration,
    pub prefetch_max: usize,
    pub key_window: u32,
    pub holds_keys: bool,
    pub pool_size: u32,
}

impl Terms {
    pub fn new(definition: &v1::SubscriptionDefinition, handling: Handling) -> Self {
        let ack_timeout = match definition.ack_timeout_ms {
            0 => Duration::MAX,
            ms => Duration::from_millis(ms),
        };
        let wait_max = (ack_timeout / ACK_TIMEOUT_DIVISOR).min(PREFETCH_WAIT_MAX);
        let share = (definition.max_in_flight / definition.pool_size.max(1)) as usize;
        // Without retries, a frozen process would let the store park all prefetched events.
        let prefetches = definition.max_retries() > 0 && handling.batch_max == 1;
        Self {
            ack_timeout,
            run_max: ack_timeout.saturating_add(handling.extend_for),
            wait_max,
            tick: (wait_max / 2).min(TICK_MAX),
            prefetch_max: if prefetches { share.saturating_sub(handling.concurrency) } else { 0 },
            key_window: choose_key_window(definition, handling),
            holds_keys: definition.hold_key(),
            pool_size: definition.pool_size,
        }
    }
}

/// Under a low `max_in_flight`, the events of one key must leave room for the keys of other handlers.
fn choose_key_window(definition: &v1::SubscriptionDefinition, handling: Handling) -> u32 {
    let handlers = handling.concurrency.saturating_mul(definition.pool_size as usize);
    if handlers <= 1 || definition.max_in_flight >= definition.buffer_size {
        return handling.key_window_max;
    }
    ((definition.max_in_flight as usize / handlers) as u32).clamp(1, handling.key_window_max)
}
