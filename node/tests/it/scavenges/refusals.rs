//! The refusals of all calls.

use reckon_api::client::Error;
use reckon_api::v1::scavenge_request::Streams;
use reckon_api::{Reason, v1};
use reckon_node::limits;
use reckon_testkit::{Store, one_node};

use super::{below, matching, scavenge, try_scavenge};
use crate::client_calls::append_events;

/// Asserts that a call was refused because of a field.
#[track_caller]
fn refused_field<T: std::fmt::Debug>(answer: Result<T, Error>, reason: Reason, field: &str) {
    let error = answer.expect_err("a refusal");
    assert_eq!((error.reason(), error.value("field")), (Some(reason), Some(field)), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_scavenge_is_refused_with_field() {
    use Reason::{InvalidArgument, InvalidPattern, LimitExceeded};
    let (_store, client) = one_node(&[]).await;
    let unbounded = v1::ScavengeRequest { before_version: None, ..below("s", 0) };
    for (request, reason, field) in [
        (v1::ScavengeRequest { streams: None, ..below("s", 1) }, InvalidArgument, "stream_id"),
        (below("", 1), InvalidArgument, "stream_id"),
        (below("$streams", 1), InvalidArgument, "stream_id"),
        (below(&"s".repeat(513), 1), LimitExceeded, "stream_id"),
        (matching("", 1), InvalidArgument, "pattern"),
        (matching("a\\", 1), InvalidPattern, "pattern"),
        (unbounded, InvalidArgument, "before_time_us"),
        (
            v1::ScavengeRequest { page_token: "a\n".to_owned(), ..matching("*", 1) },
            InvalidArgument,
            "page_token",
        ),
    ] {
        refused_field(try_scavenge(&client, request).await, reason, field);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_streams_are_refused_by_name_only() {
    let (_store, client) = one_node(&[]).await;
    let reason = |answer: Result<Vec<_>, Error>| answer.expect_err("a refusal").reason();
    let refused = try_scavenge(&client, below("s", 1)).await;
    assert_eq!(reason(refused), Some(Reason::StreamNotFound));
    append_events(&client, "s", 1).await;
    let request = v1::DeleteRequest { stream_id: "s".to_owned(), expectation: None };
    client.delete(request).await.expect("a deletion");
    let refused = try_scavenge(&client, below("s", 1)).await;
    assert_eq!(reason(refused), Some(Reason::StreamDeleted));
    let request = v1::TombstoneRequest { stream_id: "s".to_owned(), expectation: None };
    client.tombstone(request).await.expect("a tombstone");
    let refused = try_scavenge(&client, below("s", 1)).await;
    assert_eq!(reason(refused), Some(Reason::StreamTombstoned));
    assert!(scavenge(&client, matching("*", 1)).await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_retention_is_refused_with_field() {
    use Reason::{InvalidArgument, InvalidPattern, LimitExceeded};
    let (_store, client) = one_node(&[]).await;
    let rule = |pattern: &str, age_ms_max| v1::RetentionRule {
        pattern: pattern.to_owned(),
        age_ms_max,
        ..v1::RetentionRule::default()
    };
    let window = |schedule: &str, window_ms| v1::Retention {
        schedule: schedule.to_owned(),
        window_ms,
        ..v1::Retention::default()
    };
    let rules = |rules| v1::Retention { rules, ..v1::Retention::default() };
    let many = vec![rule("*", 0); limits::RETENTION_RULES_MAX + 1];
    let hold = v1::Retention { hold_ms_max: 5, ..v1::Retention::default() };
    for (retention, reason, field) in [
        (rules(many), LimitExceeded, "retention.rules"),
        (rules(vec![rule("a", 0), rule("", 0)]), InvalidArgument, "retention.rules[1].pattern"),
        (rules(vec![rule("a\\", 0)]), InvalidPattern, "retention.rules[0].pattern"),
        (rules(vec![rule("a", 59_999)]), LimitExceeded, "retention.rules[0].age_ms_max"),
        (rules(vec![rule("*", 0), rule("a", 0)]), InvalidArgument, "retention.rules[1].pattern"),
        (hold, LimitExceeded, "retention.hold_ms_max"),
        (window("0 2 * * *", 1), LimitExceeded, "retention.window_ms"),
        (window("0 2 * * *", 0), InvalidArgument, "retention.window_ms"),
        (window("", 60_000), InvalidArgument, "retention.schedule"),
        (window("@every 6h", 60_000), InvalidArgument, "retention.schedule"),
    ] {
        let request = v1::SetRetentionRequest { retention: Some(retention) };
        refused_field(client.set_retention(request).await, reason, field);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_calls_need_the_feature_level() {
    let store = Store::start_with(1, &["updates.hold_feature_level=true"]);
    store.ready().await;
    let client = store.connect();
    append_events(&client, "s", 2).await;
    let refused = |error: Error| {
        assert_eq!(error.reason(), Some(Reason::FeatureLevel), "{error}");
        assert_eq!((error.value("needed"), error.value("known")), (Some("4"), Some("1")));
    };
    refused(try_scavenge(&client, below("s", 1)).await.expect_err("a refusal"));
    let request = v1::SetRetentionRequest::default();
    refused(client.set_retention(request).await.expect_err("a refusal"));
    refused(client.retention(v1::GetRetentionRequest {}).await.expect_err("a refusal"));
    client.raise_feature_level().await.expect("the only member supports the newest level");
    let request =
        v1::ScavengeRequest { streams: Some(Streams::Pattern("*".to_owned())), ..below("s", 1) };
    assert_eq!(scavenge(&client, request).await.len(), 1);
}
