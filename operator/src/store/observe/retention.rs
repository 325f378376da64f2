//! Retention rules: converts them from the specification, and asks the leader for those of the store.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::core::Duration;
use reckon_api::v1;
use reckon_crds::{EventStore, HeldEvent, RetentionSpec, RetentionStatus};

use super::leader;
use crate::nodes::Address;
use crate::store::context::Context;
use crate::store::plan::{RetentionView, whole_seconds};

/// Asks the leader for the retention rules of the store, if the operator manages them.
pub(super) async fn ask_for_retention(
    context: &Context,
    store: &EventStore,
    addresses: &[Address],
    answers: &[Option<v1::StatusResponse>],
) -> Option<RetentionView> {
    let status = store.status.as_ref()?;
    if store.spec.retention.is_none() && status.retention.is_none() {
        return None;
    }
    let (address, _) = leader(status.cluster_id.as_deref()?, addresses, answers)?;
    context.nodes.retention(address).await.ok().map(retention_view)
}

fn retention_view(answer: v1::GetRetentionResponse) -> RetentionView {
    let report = answer.status.unwrap_or_default();
    let held = (!report.holding_subscription.is_empty()).then(|| HeldEvent {
        stored_at: time(report.held_since_us),
        progress_at: time(report.progress_at_us),
        subscription: report.holding_subscription,
    });
    let status = RetentionStatus {
        last_pass: (report.finished_at_us > 0).then(|| time(report.finished_at_us)),
        events: report.events,
        streams: report.streams,
        streams_without_snapshot: report.streams_without_snapshot,
        streams_held: report.streams_held,
        held,
    };
    RetentionView {
        rules: answer.retention.unwrap_or_default(),
        status,
        error: report.error,
        clock_problem: report.clock_problem,
        awaited: None,
    }
}

/// Converts microseconds since 1970 UTC.
fn time(microseconds: u64) -> Time {
    let moment = Timestamp::from_microsecond(microseconds.cast_signed());
    whole_seconds(moment.unwrap_or(Timestamp::MAX))
}

/// The rules in the specification, with the defaults that the nodes return too.
pub(super) fn rules(spec: &RetentionSpec) -> v1::Retention {
    let window = spec.window.as_ref();
    let rules = spec.rules.iter().map(|rule| v1::RetentionRule {
        pattern: rule.pattern.clone(),
        age_ms_max: rule.max_age.map_or(0, milliseconds),
        events_max: rule.max_events.map_or(0, i64::unsigned_abs),
        require_snapshot: Some(rule.require_snapshot),
        archive: rule.archive == Some(true),
    });
    v1::Retention {
        rules: rules.collect(),
        schedule: window.map_or_default(|window| window.schedule.clone()),
        window_ms: window.map_or(0, |window| milliseconds(window.duration)),
        hold_ms_max: spec.max_hold.map_or(0, milliseconds),
    }
}

pub(crate) fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(std::time::Duration::from(duration).as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn specified_rules_have_all_defaults() {
        let spec = json!({
            "rules": [{ "pattern": "audit-*" }, { "pattern": "*", "maxAge": "1h", "maxEvents": 7 }],
            "window": { "schedule": "0 2 * * *", "duration": "4h" },
            "maxHold": "1d",
        });
        let rule = |pattern: &str, age_ms_max: u64, events_max: u64| v1::RetentionRule {
            pattern: pattern.to_owned(),
            age_ms_max,
            events_max,
            require_snapshot: Some(true),
            archive: false,
        };
        let expected = v1::Retention {
            rules: vec![rule("audit-*", 0, 0), rule("*", 3_600_000, 7)],
            schedule: "0 2 * * *".to_owned(),
            window_ms: 4 * 3_600_000,
            hold_ms_max: 24 * 3_600_000,
        };
        assert_eq!(rules(&serde_json::from_value(spec).unwrap()), expected);
    }

    #[test]
    fn report_without_a_pass_is_empty() {
        assert_eq!(retention_view(v1::GetRetentionResponse::default()), RetentionView::default());
        let report = v1::RetentionStatus {
            finished_at_us: 9_500_000,
            events: 3,
            holding_subscription: "mail".to_owned(),
            held_since_us: 2_000_000,
            progress_at_us: 1_000_000,
            ..v1::RetentionStatus::default()
        };
        let answer = v1::GetRetentionResponse { status: Some(report), ..Default::default() };
        let RetentionStatus { last_pass, events, held, .. } = retention_view(answer).status;
        assert_eq!((last_pass, events), (Some(time(9_000_000)), 3));
        let held = held.unwrap();
        assert_eq!(held.subscription, "mail");
        assert_eq!((held.stored_at, held.progress_at), (time(2_000_000), time(1_000_000)));
    }
}
