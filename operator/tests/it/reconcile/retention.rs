//! Tests of retention rules.

use reckon_api::v1::RetentionStatus;

use super::*;

#[tokio::test]
async fn rules_follow_the_specification() {
    let mut spec = three_replicas();
    spec["retention"] = json!({ "rules": [{ "pattern": "*", "maxAge": "30d" }] });
    let cluster = Cluster::with(spec).await;
    let rules = &cluster.nodes.retention;
    let applied = |it: &Cluster| it.has_reason("RetentionApplied", "RetentionRulesApplied");
    cluster.reconcile_until("the rules are applied", applied).await;
    assert_eq!(rules.rules()[0].age_ms_max, 30 * 86_400_000);
    cluster.expect_events(&["RetentionChanged"]);

    cluster.server.change(STORE, |store| {
        store["spec"].as_object_mut().unwrap().remove("retention");
    });
    let removed = |it: &Cluster| it.condition("RetentionApplied").is_none();
    cluster.reconcile_until("the rules are removed", removed).await;
    assert!(rules.rules().is_empty());
    assert_eq!(cluster.store().unwrap()["status"]["retention"], Value::Null);
}

#[tokio::test]
async fn forgotten_subscription_causes_a_warning() {
    let mut spec = three_replicas();
    spec["retention"] = json!({ "rules": [{ "pattern": "*", "maxEvents": 10 }] });
    let cluster = Cluster::with(spec).await;
    let applied = |it: &Cluster| it.has_reason("RetentionApplied", "RetentionRulesApplied");
    cluster.reconcile_until("the rules are applied", applied).await;
    cluster.nodes.retention.report(RetentionStatus {
        finished_at_us: 7_200_000_000,
        events: 5,
        holding_subscription: "mail".to_owned(),
        ..RetentionStatus::default()
    });
    cluster.step().await;
    assert_eq!(cluster.reason("RetentionApplied"), "EventsHeldBack");
    cluster.expect_events(&["EventsHeldBack"]);
    let retention = &cluster.store().unwrap()["status"]["retention"];
    assert_eq!(
        (&retention["events"], &retention["held"]["subscription"]),
        (&json!(5), &json!("mail"))
    );
}
