//! The deadline of a request: the caller's `grpc-timeout`, or the configured default. During an election a request gives
//! up earlier.

use std::time::Duration;

use reckon_base::limits;
use tokio::time::Instant;
use tonic::Status;
use tonic::metadata::MetadataMap;

/// Returns the deadline of a request. An invalid `grpc-timeout` is ignored, as in other gRPC servers.
pub fn of(metadata: &MetadataMap, default: Duration) -> Instant {
    StepDeadline::of(metadata, default).next()
}

/// Returns the time that a request has on this node, if its client waits for `asked`.
pub fn time_for(asked: Option<Duration>, default: Duration) -> Duration {
    asked.map_or(default, reserve_answer_time).min(TIMEOUT_MAX)
}

/// The deadline of work in many steps. Without a deadline of the caller, the default timeout applies to each step.
#[derive(Debug, Clone, Copy)]
pub struct StepDeadline {
    asked: Option<Instant>,
    default: Duration,
}

impl StepDeadline {
    pub fn of(metadata: &MetadataMap, default: Duration) -> Self {
        let asked = metadata.get("grpc-timeout").and_then(|value| parse(value.to_str().ok()?));
        let asked = asked.map(|it| Instant::now() + time_for(Some(it), default));
        Self { asked, default }
    }

    /// The deadline of a step that begins now.
    pub fn next(self) -> Instant {
        self.asked.unwrap_or_else(|| Instant::now() + time_for(None, self.default))
    }
}

/// Returns the client's timeout minus the time that an answer needs to reach it. Otherwise the client would not receive
/// the reason of the failure: both transports have the same timeout, and end the call without a reason.
fn reserve_answer_time(asked: Duration) -> Duration {
    asked.saturating_sub((asked / 8).min(ANSWER_TIME_MAX))
}

/// Returns when a request gives up that no leader has executed: after `LEADER_WAIT`, and not later than its deadline.
pub fn of_leader_wait(deadline: Instant) -> Instant {
    deadline.min(Instant::now() + limits::LEADER_WAIT)
}

/// Waits before the next attempt to find a leader for a request. Returns the refusal of the last attempt if the next one
/// would begin after `give_up`.
pub async fn pause_or_give_up(give_up: Instant, refused: Status) -> Result<(), Status> {
    if Instant::now() + RETRY_PAUSE >= give_up {
        return Err(refused);
    }
    tokio::time::sleep(RETRY_PAUSE).await;
    Ok(())
}

/// The time between two attempts. Meanwhile another leader may be elected.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The maximum time that is reserved for the answer.
const ANSWER_TIME_MAX: Duration = Duration::from_millis(50);

/// The maximum timeout. It prevents an overflow of the deadline; no request needs longer.
const TIMEOUT_MAX: Duration = Duration::from_hours(24);

/// Parses `TimeoutValue TimeoutUnit` of the gRPC-over-HTTP/2 specification: at most eight digits and a unit.
fn parse(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.is_empty() || digits.len() > 8 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let value: u64 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_hours(value),
        "M" => Duration::from_mins(value),
        "S" => Duration::from_secs(value),
        "m" => Duration::from_millis(value),
        "u" => Duration::from_micros(value),
        "n" => Duration::from_nanos(value),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_for_the_answer_is_reserved() {
        for (asked, answered) in [(80, 70), (400, 350), (5_000, 4_950), (0, 0)] {
            assert_eq!(
                reserve_answer_time(Duration::from_millis(asked)),
                Duration::from_millis(answered)
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_default_timeout_restarts_with_each_step() {
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        let mut metadata = MetadataMap::new();
        let default = StepDeadline::of(&metadata, 5 * second);
        metadata.insert("grpc-timeout", "5S".parse().unwrap());
        let asked = StepDeadline::of(&metadata, 5 * second);
        tokio::time::advance(4 * second).await;
        assert_eq!(default.next(), start + 9 * second);
        assert_eq!(asked.next(), start + 5 * second - ANSWER_TIME_MAX);
    }

    #[test]
    fn valid_timeouts_are_parsed_and_others_ignored() {
        let check =
            |text: &str, expected: Option<Duration>| assert_eq!(parse(text), expected, "{text}");
        check("5S", Some(Duration::from_secs(5)));
        check("250m", Some(Duration::from_millis(250)));
        check("1H", Some(Duration::from_hours(1)));
        check("99999999n", Some(Duration::from_nanos(99_999_999)));
        check("", None);
        check("S", None);
        check("-1S", None);
        check("123456789S", None);
        check("5s", None);
    }
}
