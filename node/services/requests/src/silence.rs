//! Sends a message without news on a silent stream, so that load balancers keep it open.

use std::task::Poll;

use futures::{StreamExt as _, stream};
use reckon_api::v1;
use reckon_base::limits::STREAM_SILENCE_INTERVAL;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

use crate::answer::Pages;

/// A message of a stream without an end.
pub trait Repeat: Clone + Send + 'static {
    /// The message that may follow this one any number of times.
    #[must_use]
    fn repetition(&self) -> Self;
}

/// Adds repetitions to the silent times of a stream.
pub fn with_repetitions<T: Repeat>(mut answers: Pages<T>) -> Pages<T> {
    let mut ticks = silence_ticks();
    let (mut repetition, mut is_silent) = (None, false);
    Box::pin(stream::poll_fn(move |context| {
        if let Poll::Ready(next) = answers.poll_next_unpin(context) {
            repetition = next.as_ref().and_then(|answer| answer.as_ref().ok()).map(T::repetition);
            is_silent = false;
            return Poll::Ready(next);
        }
        while ticks.poll_tick(context).is_ready() {
            is_silent = !is_silent;
            if let Some(message) = repetition.clone().filter(|_| !is_silent) {
                return Poll::Ready(Some(Ok(message)));
            }
        }
        Poll::Pending
    }))
}

/// Ticks after each [`STREAM_SILENCE_INTERVAL`] from now on.
pub fn silence_ticks() -> Interval {
    let mut ticks = interval_at(Instant::now() + STREAM_SILENCE_INTERVAL, STREAM_SILENCE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

impl Repeat for v1::FollowResponse {
    fn repetition(&self) -> Self {
        use v1::follow_response::Message;
        let message = match &self.message {
            Some(Message::CaughtUp(v1::CaughtUp { next_position, .. })) => {
                Message::CaughtUp(v1::CaughtUp {
                    next_position: *next_position,
                    filter_failures: None,
                })
            }
            _ => Message::Events(v1::EventBatch::default()),
        };
        Self { message: Some(message) }
    }
}

impl Repeat for v1::ConsumeResponse {
    fn repetition(&self) -> Self {
        use v1::consume_response::Message;
        match self.message {
            Some(Message::CaughtUp(_)) => self.clone(),
            _ => Self {
                message: Some(Message::Deliveries(v1::Deliveries::default())),
                definition: None,
            },
        }
    }
}

impl Repeat for v1::WatchResponse {
    fn repetition(&self) -> Self {
        match self.message {
            Some(v1::watch_response::Message::CaughtUp(_)) => self.clone(),
            _ => Self::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use v1::follow_response::Message;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silent_stream_has_a_message_every_minute() {
        let caught_up =
            |filter_failures| Message::CaughtUp(v1::CaughtUp { next_position: 7, filter_failures });
        let events = |events| Message::Events(v1::EventBatch { events, ..Default::default() });
        for (last, expected) in [
            (caught_up(Some(v1::FilterFailures::default())), caught_up(None)),
            (events(vec![v1::Event::default()]), events(Vec::new())),
        ] {
            let first = stream::iter([Ok(v1::FollowResponse { message: Some(last) })]);
            let mut answers = with_repetitions(Box::pin(first.chain(stream::pending())));
            answers.next().await;
            for _ in 0..3 {
                let next = tokio::time::timeout(Duration::from_secs(59), answers.next()).await;
                assert_eq!(next.unwrap().unwrap().unwrap().message, Some(expected.clone()));
            }
        }
    }
}
