//! Remembers the calls that clients have retried, to refuse their earlier attempts.
//!
//! TCP delivers the bytes of a given-up attempt when a cut network heals. By then the retry has its answer, and the client
//! has made further changes. A late append could reopen a deleted stream, and a late deletion remove new events.

use std::collections::{HashMap, VecDeque};

use reckon_api::Reason;
use reckon_api::attempt::Attempt;
use reckon_base::limits;
use tonic::Status;

/// The calls that were retried most recently.
#[derive(Debug, Default)]
pub(crate) struct RetriedCalls {
    /// The highest number of an attempt, by call id.
    latest: HashMap<u64, u32>,
    /// The call ids, oldest first.
    order: VecDeque<u64>,
}

impl RetriedCalls {
    /// Refuses an attempt if a later one of its call has arrived. The same attempt may arrive again: a declined item is
    /// sent as a single call.
    pub fn admit(&mut self, Attempt { call_id, number }: Attempt) -> Result<(), Status> {
        match self.latest.get_mut(&call_id) {
            Some(latest) if *latest > number => return Err(superseded(number, *latest)),
            Some(latest) => *latest = number,
            None if number > 1 => self.remember(call_id, number),
            None => {}
        }
        Ok(())
    }

    fn remember(&mut self, call_id: u64, number: u32) {
        if self.order.len() == limits::RETRIED_CALLS_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.latest.remove(&oldest);
        }
        self.order.push_back(call_id);
        self.latest.insert(call_id, number);
    }
}

fn superseded(number: u32, latest: u32) -> Status {
    let message = format!(
        "attempt {number} of this call has arrived after attempt {latest}, and was not executed; \
         give each call its own random id"
    );
    let values = [("attempt", number.to_string()), ("latest", latest.to_string())];
    Reason::AttemptSuperseded.status(message, values)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admits(calls: &mut RetriedCalls, call_id: u64, number: u32) -> bool {
        calls.admit(Attempt { call_id, number }).is_ok()
    }

    #[test]
    fn only_earlier_attempt_of_same_call_is_refused() {
        let mut calls = RetriedCalls::default();
        for (call_id, number, is_admitted) in [
            (7, 1, true),
            (7, 1, true),
            (7, 2, true),
            (7, 1, false),
            (8, 1, true),
            (7, 4, true),
            (7, 3, false),
            (7, 4, true),
        ] {
            assert_eq!(admits(&mut calls, call_id, number), is_admitted, "{call_id}-{number}");
        }
    }

    #[test]
    fn only_retries_displace_the_oldest_call() {
        let mut calls = RetriedCalls::default();
        let maximum = limits::RETRIED_CALLS_MAX as u64;
        for call_id in 0..maximum {
            assert!(admits(&mut calls, call_id, 2));
        }
        assert!(admits(&mut calls, maximum, 1));
        assert!(!admits(&mut calls, 0, 1));

        assert!(admits(&mut calls, maximum, 2));
        assert!(admits(&mut calls, 0, 1));
        assert!(!admits(&mut calls, 1, 1));
        assert_eq!(calls.latest.len(), limits::RETRIED_CALLS_MAX);
    }
}
