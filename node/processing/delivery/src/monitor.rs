//! The monitor checks the health of every subscription at each interval while this node is the leader. It updates the
//! metrics, and logs which subscriptions stall or make progress again. It only observes.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use reckon_api::v1;
use reckon_base::environment::Clock;
use reckon_base::metrics::{SubscriptionMetrics, SubscriptionsView};
use reckon_engine::filter::selector::SelectorKind;

use crate::emitters::Emitters;

/// Checks all subscriptions at each interval. Never returns.
pub async fn run(
    emitters: Emitters,
    metrics: SubscriptionMetrics,
    clock: Clock,
    interval: Duration,
) {
    let mut stalled = BTreeSet::new();
    loop {
        tokio::time::sleep(interval).await;
        let reports =
            if emitters.leads() { check_all(&emitters, &clock).await } else { Vec::new() };
        metrics
            .set_total_lag(emitters.leads().then(|| reports.iter().map(|it| it.lag_events).sum()));
        let mut views: HashMap<&str, SubscriptionsView> = HashMap::new();
        for health in &reports {
            add(views.entry(health.r#type.as_str()).or_default(), health);
        }
        for kind in SelectorKind::ALL {
            metrics.set_subscriptions(kind, views.get(kind.as_str()).copied().unwrap_or_default());
        }
        let now = reports.iter().filter(|health| health.stalled);
        let now: BTreeSet<String> = now.map(|health| health.name.clone()).collect();
        for health in reports.iter().filter(|health| now.contains(&health.name)) {
            if !stalled.contains(&health.name) {
                let (subscription, lag_events) = (&health.name, health.lag_events);
                tracing::warn!(
                    subscription,
                    lag_events,
                    why = health.reason,
                    "subscription is stalled"
                );
            }
        }
        for subscription in stalled.difference(&now) {
            tracing::info!(subscription, "subscription is no longer stalled");
        }
        stalled = now;
    }
}

async fn check_all(emitters: &Emitters, clock: &Clock) -> Vec<v1::SubscriptionHealth> {
    let subscriptions = emitters.registered();
    let mut reports = Vec::with_capacity(subscriptions.len());
    for (name, state) in subscriptions.iter() {
        match emitters.health(name, state, clock()).await {
            Ok(health) => reports.push(health),
            Err(error) => {
                tracing::warn!(%error, subscription = name, "the health of a subscription cannot be determined");
            }
        }
    }
    reports
}

fn add(view: &mut SubscriptionsView, health: &v1::SubscriptionHealth) {
    view.subscriptions += 1;
    view.consumers += u64::from(health.consumers) + u64::from(health.standby);
    view.lag_events += health.lag_events;
    view.lag_seconds_max = view.lag_seconds_max.max(health.lag_ms / 1_000);
    view.in_flight += health.in_flight;
    view.buffered += health.buffered;
    view.buffer_warnings += u64::from(health.buffer_warning);
    view.parked += health.parked;
    view.stalled += u64::from(health.stalled);
}
