//! Samples of a node's recent activity, for the plots of the console. They exist only in memory.

use std::collections::VecDeque;
use std::time::Duration;

use reckon_api::v1;
use reckon_base::limits;
use reckon_base::metrics::Metrics;
use reckon_member::node::Node;
use tokio::sync::watch;
use tokio::time::Instant;

/// Handle to the samples. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Activity(watch::Sender<VecDeque<v1::ActivitySample>>);

impl Activity {
    /// The oldest first.
    pub fn samples(&self) -> Vec<v1::ActivitySample> {
        self.0.borrow().iter().copied().collect()
    }

    /// Adds a sample at each interval until the node stops.
    #[expect(clippy::cast_precision_loss, reason = "a plot needs no exact number")]
    pub(super) async fn run(self, node: Node, metrics: Metrics) {
        let Some(member) = crate::wait_for_member(&node).await else { return };
        // A member that catches up applies old events.
        let totals = || {
            let position = node.ready().is_ok().then(|| member.engine_summary().next_position);
            (Instant::now(), position, metrics.append_durations())
        };
        let mut last = totals();
        while tokio::time::timeout(limits::ACTIVITY_INTERVAL, node.wait_for_drain()).await.is_err()
        {
            let (began, first, before) = std::mem::replace(&mut last, totals());
            let (Some(first), (now, Some(next), durations)) = (first, &last) else { continue };
            let sample = v1::ActivitySample {
                at_us: (node.environment().clock)(),
                events_per_second: next.saturating_sub(first) as f64 / (*now - began).as_secs_f64(),
                append_p99_us: p99_us(&before, durations),
                lag_events: metrics.subscriptions().total_lag(),
            };
            self.0.send_modify(|samples| {
                if samples.len() == limits::ACTIVITY_SAMPLES_MAX {
                    samples.pop_front();
                }
                samples.push_back(sample);
            });
        }
    }
}

/// The bound of the bucket with the 99th percentile of the appends between two readings.
fn p99_us(before: &[(f64, u64)], after: &[(f64, u64)]) -> Option<u64> {
    let mut added =
        after.iter().zip(before).map(|(after, before)| (after.0, after.1.saturating_sub(before.1)));
    let (_, total) = added.clone().next_back().filter(|(_, total)| *total > 0)?;
    let (seconds, _) = added.find(|(_, appends)| appends * 100 >= total * 99)?;
    Duration::from_secs_f64(seconds).as_micros().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentile_ignores_earlier_appends() {
        let before = [(0.5, 0), (1.0, 1000)];
        assert_eq!(p99_us(&before, &before), None);
        assert_eq!(p99_us(&before, &[(0.5, 99), (1.0, 1100)]), Some(500_000));
        assert_eq!(p99_us(&before, &[(0.5, 98), (1.0, 1100)]), Some(1_000_000));
    }
}
