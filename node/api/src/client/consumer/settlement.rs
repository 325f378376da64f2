//! The result of handling an event.

use std::any::Any;
use std::fmt::Display;
use std::time::Duration;

use super::limits::{REASON_BYTES_MAX, REASON_ERRORS_MAX};
use crate::v1;

/// The result of handling an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Settlement {
    /// The event is processed.
    Ack,
    /// The event is redelivered, and later events of its key wait for it. After the subscription's maximum number of
    /// retries it is parked.
    Retry {
        /// Why the event failed, for people.
        reason: String,
        /// The minimum delay before the redelivery. `None`: the subscription's backoff.
        after: Option<Duration>,
    },
    /// Like `Retry`, but the service to which the handler passes the event has failed. This uses up no retry.
    Unavailable {
        /// What has failed, for people. The health of the subscription shows the part before the first `: `.
        reason: String,
        /// The minimum delay before the redelivery, if it is longer than the subscription's backoff.
        after: Option<Duration>,
        /// False: the event may be the cause, as of a timeout. The failure then uses up a retry if other events succeed.
        is_certain: bool,
    },
    /// The event is parked until a person replays or discards it.
    Park {
        /// Why the event is parked, for people.
        reason: String,
    },
    /// The event is processed, but was not handled. The store counts such events separately.
    Skip,
}

impl Settlement {
    /// Creates a retry with the subscription's backoff.
    pub fn retry(reason: impl Into<String>) -> Self {
        Self::Retry { reason: reason.into(), after: None }
    }

    /// Creates a settlement that parks the event.
    pub fn park(reason: impl Into<String>) -> Self {
        Self::Park { reason: reason.into() }
    }

    /// Writes an error and its sources as a reason. A long message does not displace its causes.
    pub fn explain(error: &(dyn std::error::Error + 'static)) -> String {
        const SEPARATOR: &str = "; caused by ";
        let chain = std::iter::successors(Some(error), |&error| error.source());
        let mut parts: Vec<_> = chain.take(REASON_ERRORS_MAX).map(ToString::to_string).collect();
        let room = REASON_BYTES_MAX - SEPARATOR.len() * (parts.len() - 1);
        if parts.iter().map(String::len).sum::<usize>() > room {
            let share = room / parts.len();
            for part in &mut parts {
                part.truncate(part.floor_char_boundary(share));
            }
        }
        parts.join(SEPARATOR)
    }

    /// Creates a retry for a handler that panicked.
    pub(super) fn of_panic(panic: &(dyn Any + Send)) -> Self {
        let text = panic
            .downcast_ref::<&str>()
            .copied()
            .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
            .unwrap_or("no message");
        Self::retry(format!("the handler panicked: {text}"))
    }

    /// Adds this result for the delivery `id` to a message.
    pub(super) fn add_to(self, message: &mut v1::Settle, id: u64) {
        match self {
            Self::Ack => message.ack.push(id),
            Self::Skip => message.skip.push(id),
            Self::Park { reason } => {
                message.park.push(v1::Park { id, reason: shortened(reason) });
            }
            Self::Retry { reason, after } => message.retry.push(retry(id, reason, after)),
            Self::Unavailable { reason, after, is_certain } => {
                let outage = if is_certain { v1::Outage::Certain } else { v1::Outage::Possible };
                message.retry.push(v1::Retry { outage: outage.into(), ..retry(id, reason, after) });
            }
        }
    }
}

fn retry(id: u64, reason: String, after: Option<Duration>) -> v1::Retry {
    let after_ms = after.map(|after| u64::try_from(after.as_millis()).unwrap_or(u64::MAX));
    v1::Retry { id, reason: shortened(reason), after_ms, ..v1::Retry::default() }
}

fn shortened(mut reason: String) -> String {
    reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
    reason
}

/// A return value of a handler: a settlement, `()` for an ack, or a `Result`. An `Err` causes a retry with the error's
/// message as the reason.
pub trait IntoSettlement {
    /// Converts the value to a settlement.
    fn into_settlement(self) -> Settlement;
}

impl IntoSettlement for Settlement {
    fn into_settlement(self) -> Settlement {
        self
    }
}

impl IntoSettlement for () {
    fn into_settlement(self) -> Settlement {
        Settlement::Ack
    }
}

impl<T: IntoSettlement, E: Display> IntoSettlement for Result<T, E> {
    fn into_settlement(self) -> Settlement {
        match self {
            Ok(settlement) => settlement.into_settlement(),
            // The alternate form includes the causes if the error type supports it.
            Err(error) => Settlement::retry(format!("{error:#}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handler_results_convert_to_settlements() {
        assert_eq!(().into_settlement(), Settlement::Ack);
        assert_eq!(Ok::<_, &str>(Settlement::Skip).into_settlement(), Settlement::Skip);
        assert_eq!(Err::<(), _>("no").into_settlement(), Settlement::retry("no"));
    }

    #[test]
    fn long_reason_is_cut_at_character_boundary() {
        let mut message = v1::Settle::default();
        Settlement::park("€".repeat(REASON_BYTES_MAX)).add_to(&mut message, 7);
        assert_eq!(message.park[0].reason.chars().count(), REASON_BYTES_MAX / 3);
        assert_eq!(message.park[0].id, 7);
    }
}
