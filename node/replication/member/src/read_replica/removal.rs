//! The leader removes read replicas that are silent.

use std::time::Duration;

use futures::future::BoxFuture;
use reckon_api::v1;
use reckon_base::limits;
use tokio::time::{Instant, sleep};

use crate::node::Node;

/// Removes silent read replicas while this node leads. Never returns.
pub fn remove_silent(node: Node) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        // The term and the membership, with the time since which this node has led them.
        let mut led: Option<((u64, u64), Instant)> = None;
        loop {
            sleep(limits::REPLICA_SILENCE_MAX / 20).await;
            let Some(member) = node.member() else { continue };
            let Some(term) = member.leading_term() else { continue };
            let membership = member.membership();
            let now = (term, membership.log_index);
            led.take_if(|(before, _)| *before != now);
            let led_for = led.get_or_insert_with(|| (now, Instant::now())).1.elapsed();
            for silent in membership.members.iter().filter(|it| is_silent_replica(it, led_for)) {
                // The next round repeats a failed attempt.
                if member.remove(silent.node_id, None).await.is_ok() {
                    tracing::warn!(name = silent.name, "a silent read replica is removed");
                }
            }
        }
    })
}

/// A member that has never answered this leader has been silent for at least `led_for`.
fn is_silent_replica(member: &v1::Member, led_for: Duration) -> bool {
    let silence = member.last_ack_age_ms.map_or(led_for, Duration::from_millis);
    member.read_replica && silence >= limits::REPLICA_SILENCE_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_replicas_are_removed_after_ten_minutes() {
        for (read_replica, age_minutes, led_minutes, expected) in [
            (true, Some(10), 0, true),
            (true, Some(9), 60, false),
            (true, None, 10, true),
            (true, None, 9, false),
            (false, Some(60), 60, false),
        ] {
            let last_ack_age_ms = age_minutes.map(|minutes| minutes * 60_000);
            let member = v1::Member { read_replica, last_ack_age_ms, ..Default::default() };
            assert_eq!(is_silent_replica(&member, Duration::from_mins(led_minutes)), expected);
        }
    }
}
