use reckon_api::v1::{ConsistencyResult, HealthState};
use reckon_engine::filter::selector::SelectorKind;
use tokio::time::Instant;

use super::*;
use crate::memory::{MemoryLevel, MemoryUsage};

fn status(reason: Reason) -> Status {
    reason.plain("for a test")
}

fn one_event() -> Vec<v1::StreamAppend> {
    let event = v1::NewEvent {
        data: vec![0; 10].into(),
        metadata: vec![0; 3].into(),
        ..Default::default()
    };
    vec![v1::StreamAppend { events: vec![event], ..Default::default() }]
}

fn view() -> RaftView {
    RaftView {
        term: 3,
        role: RaftRole::Leader,
        leader: Some(1),
        commit_index: 10,
        applied_index: 9,
        voters: 3,
        learners: 1,
    }
}

/// Metrics in which every definition has at least one value.
fn metrics_with_all_values() -> Metrics {
    let metrics = Metrics::new("orders");
    metrics.set_identity("5f1c", 1);
    metrics.observe_append(&one_event()).finish(&Ok(()));
    metrics.observe_append(&one_event()).finish::<()>(&Err(status(Reason::TooManyRequests)));
    let read = metrics.observe_read(ReadKind::All, ReadConsistency::Stale);
    read.events(7);
    read.finish(&Ok(()));
    metrics
        .observe_read(ReadKind::Stream, ReadConsistency::of(None))
        .finish::<()>(&Err(status(Reason::StreamNotFound)));
    metrics.set_raft(&view());
    metrics.observe_fsync(Duration::from_millis(2));
    metrics.set_log_bytes(64);
    metrics.set_disk_space(1_024, 512);
    metrics.set_overlay_bytes(32);
    metrics.backups().record(1_000_000, 64, Duration::from_secs(2));
    metrics.backups().count_failure(&status(Reason::BackupFailed));
    metrics.count_restart("recorder");
    for method in ["Subscriptions/Create", "Links/Stop", "Schemas/Register"] {
        metrics.changes().count_call(method);
    }
    metrics.aggregates().count_events(5);
    metrics.aggregates().count_restart();
    metrics.imports().count_events(2, 1);
    let discovery = metrics.discovery();
    discovery.set_peers(2);
    discovery.count_announcement(true);
    discovery.count_received();
    for why in Ignored::ALL {
        discovery.count_ignored(why);
    }
    let health = metrics.health();
    health.record_probe(true, 2_000);
    health.record_probe(false, 1_000_000);
    health.set_members(HealthState::Failed, 1);
    health.state_changed(HealthState::Failed);
    health.record_check(ConsistencyResult::Healthy, Duration::from_millis(3), Duration::ZERO);
    health.record_check(
        ConsistencyResult::SplitBrain,
        Duration::from_millis(3),
        Duration::from_millis(90_500),
    );
    health.count_split_brain();
    metrics.links().set_links(3, 2, 1);
    metrics.links().count_events(3, 2, 1);
    let scavenges = metrics.scavenges();
    let tally = Tally { events: 5, streams: 2, ..Tally::default() };
    scavenges.count(ScavengeCause::Request, &tally);
    scavenges.record_answer(Instant::now(), &Ok(()));
    let missing = Err(status(Reason::StreamNotFound));
    scavenges.record_answer::<()>(Instant::now(), &missing);
    scavenges.count_failed_pass();
    scavenges.set_held_back(Duration::from_secs(90));
    metrics.security().set_validity("member", Some((0, 1)));
    metrics.security().count_failed_handshake("peer");
    let snapshots = metrics.snapshots();
    snapshots.observe(SnapshotOperation::Save).finish(&Ok(()));
    let missing = Err(status(Reason::SnapshotNotFound));
    snapshots.observe(SnapshotOperation::Load).finish::<()>(&missing);
    snapshots.count_saved(2 << 20);
    snapshots.count_loaded(7);
    let subscriptions = metrics.subscriptions();
    let now = Counters { delivered: 3, late: 1, ..Counters::default() };
    subscriptions.count_deliveries(SelectorKind::Tags, &Counters::default(), &now);
    subscriptions.set_subscriptions(
        SelectorKind::Tags,
        SubscriptionsView { subscriptions: 2, stalled: 1, ..SubscriptionsView::default() },
    );
    subscriptions.count_failure(SelectorKind::All);
    drop(subscriptions.count_follower());
    metrics
}

#[test]
fn subscription_events_are_counted_by_type_and_outcome() {
    check(
        &metrics_with_all_values(),
        &[
            "reckon_subscription_events_total{outcome=\"delivered\",type=\"tags\",store=\"orders\"} 3",
            "reckon_subscription_events_total{outcome=\"late\",type=\"tags\",store=\"orders\"} 1",
            "reckon_subscriptions{type=\"tags\",store=\"orders\"} 2",
            "reckon_subscriptions_stalled{type=\"tags\",store=\"orders\"} 1",
            "reckon_subscription_failures_total{type=\"all\",store=\"orders\"} 1",
            "reckon_followers{store=\"orders\"} 0",
        ],
    );
}

#[test]
fn scavenges_are_counted_by_cause_and_outcome() {
    check(
        &metrics_with_all_values(),
        &[
            "reckon_scavenged_events_total{cause=\"request\",store=\"orders\"} 5",
            "reckon_scavenged_streams_total{cause=\"request\",store=\"orders\"} 2",
            "reckon_scavenge_duration_seconds_count{outcome=\"refused\",store=\"orders\"} 1",
            "reckon_scavenge_failures_total{reason=\"STREAM_NOT_FOUND\",store=\"orders\"} 1",
            "reckon_retention_failures_total{store=\"orders\"} 1",
            "reckon_retention_holding_idle_seconds{store=\"orders\"} 90",
        ],
    );
}

#[test]
fn snapshots_are_counted_by_operation_and_outcome() {
    check(
        &metrics_with_all_values(),
        &[
            "reckon_snapshot_duration_seconds_count{operation=\"save\",outcome=\"ok\",store=\"orders\"} 1",
            "reckon_snapshot_duration_seconds_count{operation=\"load\",outcome=\"refused\",store=\"orders\"} 1",
            "reckon_snapshot_bytes_total{operation=\"save\",store=\"orders\"} 2097152",
            "reckon_snapshot_bytes_total{operation=\"load\",store=\"orders\"} 7",
            "reckon_snapshots_large_total{store=\"orders\"} 1",
            "reckon_snapshot_failures_total{operation=\"load\",reason=\"SNAPSHOT_NOT_FOUND\",store=\"orders\"} 1",
        ],
    );
}

#[test]
fn consistency_check_has_one_result_at_a_time() {
    check(
        &metrics_with_all_values(),
        &[
            "reckon_probe_duration_seconds_count{outcome=\"answered\",store=\"orders\"} 1",
            "reckon_probe_duration_seconds_count{outcome=\"failed\",store=\"orders\"} 1",
            "reckon_probed_members{state=\"failed\",store=\"orders\"} 1",
            "reckon_member_state_changes_total{state=\"failed\",store=\"orders\"} 1",
            "reckon_consistency{result=\"healthy\",store=\"orders\"} 0",
            "reckon_consistency{result=\"split_brain\",store=\"orders\"} 1",
            "reckon_consistency_check_duration_seconds_count{store=\"orders\"} 2",
            "reckon_split_brains_total{store=\"orders\"} 1",
            "reckon_clock_ahead_seconds{store=\"orders\"} 90",
        ],
    );
}

#[track_caller]
fn check(metrics: &Metrics, expect: &[&str]) {
    let text = metrics.encode();
    for line in expect {
        assert!(text.lines().any(|found| found == *line), "no line {line} in:\n{text}");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "the metrics of the process need Linux")]
fn scrape_describes_exactly_the_documented_metrics() {
    let text = metrics_with_all_values().encode();
    let mut described: Vec<&str> = text.lines().filter(|line| line.starts_with('#')).collect();
    let mut documented: Vec<String> = Metrics::definitions()
        .into_iter()
        .flat_map(|definition| {
            let name = definition.name;
            let help = format!("# HELP {name} {}", definition.help());
            [help, format!("# TYPE {name} {}", definition.type_name())]
        })
        .collect();
    described.sort_unstable();
    documented.sort_unstable();
    assert_eq!(described, documented);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "the metrics of the process need Linux")]
fn every_metric_has_a_value_and_the_store() {
    let text = metrics_with_all_values().encode();
    let values: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
    for line in &values {
        assert!(line.contains("store=\"orders\""), "{line}");
    }
    for Definition { name, .. } in Metrics::definitions() {
        assert!(values.iter().any(|line| line.starts_with(name)), "{name} has no value");
    }
}

#[test]
fn node_has_one_memory_level_at_a_time() {
    let metrics = Metrics::new("orders");
    let level =
        |level, value| format!("reckon_memory_level{{level=\"{level}\",store=\"orders\"}} {value}");
    check(&metrics, &[&level("normal", 1), &level("critical", 0)]);
    metrics.memory().record(MemoryUsage { used: 9, total: 10 }, MemoryLevel::Critical);
    check(&metrics, &["reckon_memory_usage_ratio{store=\"orders\"} 0.9"]);
    check(&metrics, &[&level("normal", 0), &level("elevated", 0), &level("critical", 1)]);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "the metrics of the process need Linux")]
fn resident_memory_of_the_process_is_served() {
    let text = Metrics::new("orders").encode();
    let name = "process_resident_memory_bytes{store=\"orders\"} ";
    let bytes = text.lines().find_map(|line| line.strip_prefix(name)).expect("the metric");
    assert!(bytes.parse::<u64>().unwrap() > 0, "{bytes}");
}

#[test]
fn histogram_buckets_keep_their_bounds() {
    check(
        &metrics_with_all_values(),
        &[
            "reckon_log_fsync_duration_seconds_bucket{store=\"orders\",le=\"0.0001\"} 0",
            "reckon_log_fsync_duration_seconds_bucket{store=\"orders\",le=\"3.2768\"} 1",
            "reckon_probe_duration_seconds_bucket{outcome=\"answered\",store=\"orders\",le=\"0.00025\"} 0",
            "reckon_probe_duration_seconds_bucket{outcome=\"answered\",store=\"orders\",le=\"8.192\"} 1",
        ],
    );
}

#[test]
fn appends_count_events_bytes_and_failure_reasons() {
    check(
        &metrics_with_all_values(),
        &[
            "reckon_append_events_total{store=\"orders\"} 1",
            "reckon_append_bytes_total{store=\"orders\"} 13",
            "reckon_append_duration_seconds_count{outcome=\"ok\",store=\"orders\"} 1",
            "reckon_append_duration_seconds_count{outcome=\"failed\",store=\"orders\"} 1",
            "reckon_append_failures_total{reason=\"TOO_MANY_REQUESTS\",store=\"orders\"} 1",
            "reckon_refusals_total{reason=\"TOO_MANY_REQUESTS\",store=\"orders\"} 1",
            "reckon_appends_in_flight{store=\"orders\"} 0",
        ],
    );
}

#[test]
fn reads_are_counted_by_kind_consistency_and_outcome() {
    check(
        &metrics_with_all_values(),
        &[
            "reckon_read_events_total{kind=\"all\",store=\"orders\"} 7",
            "reckon_read_duration_seconds_count{consistency=\"stale\",kind=\"all\",outcome=\"ok\",store=\"orders\"} 1",
            "reckon_read_duration_seconds_count{consistency=\"linearizable\",kind=\"stream\",outcome=\"refused\",store=\"orders\"} 1",
            "reckon_read_failures_total{kind=\"stream\",reason=\"STREAM_NOT_FOUND\",store=\"orders\"} 1",
            "reckon_reads_in_flight{kind=\"all\",store=\"orders\"} 0",
        ],
    );
}

#[test]
fn dropped_request_counts_as_cancelled() {
    let metrics = Metrics::new("orders");
    let append = metrics.observe_append(&one_event());
    let read = metrics.observe_read(ReadKind::All, ReadConsistency::Linearizable);
    check(
        &metrics,
        &[
            "reckon_appends_in_flight{store=\"orders\"} 1",
            "reckon_reads_in_flight{kind=\"all\",store=\"orders\"} 1",
        ],
    );
    drop((append, read));
    check(
        &metrics,
        &[
            "reckon_appends_in_flight{store=\"orders\"} 0",
            "reckon_reads_in_flight{kind=\"all\",store=\"orders\"} 0",
            "reckon_append_duration_seconds_count{outcome=\"cancelled\",store=\"orders\"} 1",
            "reckon_append_events_total{store=\"orders\"} 0",
        ],
    );
}

#[test]
fn only_a_different_leader_counts_as_change() {
    let metrics = Metrics::new("orders");
    for leader in [Some(1), Some(1), None, Some(1), None, Some(2)] {
        metrics.set_raft(&RaftView { leader, ..view() });
    }
    check(&metrics, &["reckon_raft_leader_changes_total{store=\"orders\"} 2"]);
}

#[test]
fn node_has_one_role_at_a_time() {
    let metrics = Metrics::new("orders");
    metrics.set_raft(&view());
    metrics.set_raft(&RaftView { role: RaftRole::Follower, ..view() });
    check(
        &metrics,
        &[
            "reckon_raft_role{role=\"leader\",store=\"orders\"} 0",
            "reckon_raft_role{role=\"follower\",store=\"orders\"} 1",
            "reckon_members{role=\"voter\",store=\"orders\"} 3",
        ],
    );
}

#[test]
fn error_without_reason_code_is_labelled_other() {
    let metrics = Metrics::new("orders");
    metrics.observe_append(&[]).finish::<()>(&Err(Status::internal("orders-17 is broken")));
    check(&metrics, &["reckon_append_failures_total{reason=\"OTHER\",store=\"orders\"} 1"]);
    assert!(!metrics.encode().contains("orders-17"));
}

#[test]
fn metrics_reference_is_up_to_date() {
    reckon_testkit::generated::check("docs/metrics.md", &Metrics::reference());
}
