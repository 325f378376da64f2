//! The settings of a subscription's definition that control the delivery of its events.

use reckon_api::v1;
use reckon_base::limits;

use crate::group::{GroupSettings, GroupStrategy};

/// Settings for the delivery of events to consumers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// Maximum number of active consumers; others are on standby.
    pub pool_size: usize,
    /// Time within which a consumer must settle the next event of a key.
    pub ack_timeout_ms: u64,
    /// Maximum number of retries after a failure; then the event is parked.
    pub max_retries: u32,
    /// An event is parked if more consumers than this were lost while it was pending.
    pub losses_max: u32,
    /// Pause before the first retry. It doubles with each further retry, up to `backoff_ms_max`.
    pub backoff_ms_min: u64,
    pub backoff_ms_max: u64,
    /// Maximum number of pending events of all consumers.
    pub max_in_flight: usize,
    /// Maximum number of events that wait for delivery.
    pub buffer_size: usize,
    pub strategy: Overflow,
    /// Whether later events of a key are parked too while one of its events is parked.
    pub hold_key: bool,
    /// Set for a group of KurrentDB. Each of its events fails and times out alone.
    pub group: Option<GroupStrategy>,
}

/// What happens to live events while the buffer is full.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Overflow {
    Block,
    DropOldest,
    DropNewest,
    Error,
}

impl From<&v1::SubscriptionDefinition> for Settings {
    /// Every default of the definition must be filled in.
    fn from(definition: &v1::SubscriptionDefinition) -> Self {
        let size = |number: u32| usize::try_from(number).unwrap_or(usize::MAX);
        let backoff = |ms: u64| if definition.is_of_kurrentdb() { 0 } else { ms };
        Self {
            pool_size: size(definition.pool_size),
            ack_timeout_ms: definition.ack_timeout_ms,
            max_retries: definition.max_retries(),
            losses_max: definition.max_retries().max(limits::SUBSCRIPTION_LOSSES_MIN),
            backoff_ms_min: backoff(definition.retry_backoff_ms_min),
            backoff_ms_max: backoff(definition.retry_backoff_ms_max),
            max_in_flight: size(definition.max_in_flight),
            buffer_size: size(definition.buffer_size),
            strategy: match definition.strategy() {
                v1::BufferStrategy::Unspecified | v1::BufferStrategy::Block => Overflow::Block,
                v1::BufferStrategy::DropOldest => Overflow::DropOldest,
                v1::BufferStrategy::DropNewest => Overflow::DropNewest,
                v1::BufferStrategy::Error => Overflow::Error,
            },
            hold_key: definition.hold_key(),
            group: GroupSettings::of(definition).map(|group| group.strategy),
        }
    }
}

impl Settings {
    /// The pause before the next retry of an event that has failed this many times, at least once.
    pub fn backoff_ms(&self, failures: u32) -> u64 {
        let doublings = failures.saturating_sub(1).min(u64::BITS - 1);
        let factor = 1_u64 << doublings;
        self.backoff_ms_min.saturating_mul(factor).min(self.backoff_ms_max.max(self.backoff_ms_min))
    }
}
