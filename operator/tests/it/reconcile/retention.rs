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

#[tokio::test]
async fn new_rules_wait_for_an_unregistered_subscription() {
    let mut spec = three_replicas();
    spec["retention"] = json!({ "rules": [{ "pattern": "*", "maxEvents": 10 }] });
    let cluster = Cluster::with(spec).await;
    let path = "/apis/reckon.dev/v1alpha1/namespaces/shop/subscriptions/mail";
    cluster.server.create(
        path,
        json!({
            "apiVersion": "reckon.dev/v1alpha1",
            "kind": "Subscription",
            "metadata": { "name": "mail" },
            "spec": { "storeRef": { "name": "orders" }, "selector": { "stream": "a" } },
        }),
    );
    let waits = |it: &Cluster| {
        let condition = it.condition("RetentionApplied").unwrap_or_default();
        condition["message"].to_string().contains("Subscription mail is not registered")
    };
    cluster.reconcile_until("the rules wait", waits).await;
    assert_eq!(cluster.nodes.retention.rules()[0].events_max, 0);

    let registered = json!({
        "type": "Registered", "status": "True", "reason": "Registered", "message": "",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    });
    cluster.server.change(path, |it| it["status"] = json!({ "conditions": [registered] }));
    let applied = |it: &Cluster| it.has_reason("RetentionApplied", "RetentionRulesApplied");
    cluster.reconcile_until("the rules are applied", applied).await;
    assert_eq!(cluster.nodes.retention.rules()[0].events_max, 10);
}

#[tokio::test]
async fn new_rules_wait_for_the_whole_commit() {
    let mut spec = three_replicas();
    spec["retention"] = json!({ "rules": [{ "pattern": "*", "maxEvents": 10 }] });
    let mut cluster = Cluster::with(spec).await;
    Arc::get_mut(&mut cluster.context).unwrap().commit_delay = std::time::Duration::MAX;
    cluster
        .reconcile_until("the store has rules", |it| !it.nodes.retention.rules().is_empty())
        .await;
    cluster.step().await;
    assert_eq!(cluster.reason("RetentionApplied"), "RetentionRulesDelayed");
    assert_eq!(cluster.nodes.retention.rules()[0].events_max, 0);
}
