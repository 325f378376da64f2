//! The subscription in the store follows its resource, from the creation to the deletion.

use super::*;

#[tokio::test]
async fn subscription_is_registered_and_reported() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({ "poolSize": 4, "name": "invoices" }));
    cluster.settle().await;
    assert_eq!(cluster.subscriptions().changes(), ["Create"]);
    let definition = cluster.subscriptions().definition("invoices").expect("a registration");
    assert_eq!(definition.pool_size, 4);
    cluster.expect("Ready", "True", "Registered");
    cluster.expect("Registered", "True", "Registered");
    cluster.expect("Stalled", "False", "Registered");
    cluster.expect("Reconciling", "False", "Registered");
    cluster.expect("Delivering", "False", "NoConsumers");
    assert_eq!(cluster.condition("SinkReady"), Value::Null, "no sink is specified");
    let subscription = cluster.subscription().unwrap();
    let status = &subscription["status"];
    assert_eq!(status["key"], "key-of-invoices");
    assert_eq!(status["type"], "stream");
    assert_eq!(status["mode"], "Idle");
    assert_eq!(status["checkpoint"]["position"], 7);
    assert_eq!(status["observedGeneration"], subscription["metadata"]["generation"]);
    assert_eq!(subscription["metadata"]["finalizers"], json!(["reckon.dev/subscription"]));
    cluster.expect_event("Normal", "Registered");
    cluster.expect_event("Normal", "Ready");
    assert!(cluster.server.get(DEPLOYMENT).is_none());
}

#[tokio::test]
async fn missing_store_is_reported() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({ "storeRef": { "name": "payments" } }));
    cluster.settle().await;
    cluster.expect("Ready", "False", "StoreNotFound");
    cluster.expect("Stalled", "False", "StoreNotFound");
    cluster.expect_event("Warning", "StoreNotFound");
}

fn health(lag_events: u64) -> v1::SubscriptionHealth {
    v1::SubscriptionHealth {
        name: "billing".to_owned(),
        lag_events,
        lag_ms: 1_500,
        consumers: 2,
        standby: 1,
        in_flight: 3,
        mode: v1::SubscriptionMode::Live.into(),
        ..v1::SubscriptionHealth::default()
    }
}

#[tokio::test]
async fn numbers_are_written_once_per_interval() {
    let cluster = Cluster::new().await;
    cluster.subscriptions().set_health(health(1_234));
    cluster.subscribe(json!({}));
    cluster.settle().await;
    let status = cluster.subscription().unwrap()["status"].clone();
    assert_eq!(status["lagEvents"], 1_200);
    assert_eq!(status["lagSeconds"], 2);
    assert_eq!(status["consumers"], 3);
    assert_eq!(status["inFlight"], 3);
    cluster.expect("Delivering", "True", "Live");
    let before = cluster.server.writes();
    for lag in [5, 77, 5_000] {
        cluster.subscriptions().set_health(health(lag));
        cluster.step().await;
    }
    assert_eq!(cluster.server.writes(), before);

    let cluster = Cluster::refreshing(Duration::ZERO).await;
    cluster.subscriptions().set_health(health(1_234));
    cluster.subscribe(json!({}));
    cluster.settle().await;
    let before = cluster.server.writes();
    // The rounded value has not changed.
    cluster.subscriptions().set_health(health(1_299));
    cluster.step().await;
    assert_eq!(cluster.server.writes(), before);
    cluster.subscriptions().set_health(health(1_300));
    cluster.step().await;
    assert_eq!(cluster.server.writes(), before + 1);
    assert_eq!(cluster.subscription().unwrap()["status"]["lagEvents"], 1_300);
}

#[tokio::test]
async fn lost_subscription_from_the_end_stays_stalled() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({ "startFrom": { "end": true } }));
    cluster.settle().await;
    cluster.subscriptions().forget("billing");
    for _ in 0..2 {
        cluster.settle().await;
        cluster.expect("Stalled", "True", "CheckpointLost");
    }
    assert_eq!(cluster.subscriptions().changes(), ["Create"]);
}

#[tokio::test]
async fn changes_in_the_store_are_reverted() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({}));
    cluster.settle().await;
    let wanted = cluster.subscriptions().definition("billing").unwrap();
    cluster.subscriptions().put(v1::SubscriptionDefinition { pool_size: 9, ..wanted.clone() });
    cluster.settle().await;
    assert_eq!(cluster.subscriptions().definition("billing"), Some(wanted.clone()));
    cluster.expect_event("Normal", "Updated");

    cluster.subscriptions().forget("billing");
    cluster.settle().await;
    assert_eq!(cluster.subscriptions().definition("billing"), Some(wanted));
    cluster.expect_event("Warning", "RegisteredAgain");
    cluster.expect("Ready", "True", "Registered");
    assert_eq!(cluster.subscriptions().changes(), ["Create", "Update", "Create"]);
}

#[tokio::test]
async fn changed_specification_updates_the_subscription() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({}));
    cluster.settle().await;
    cluster.change(|subscription| subscription["spec"]["ackTimeout"] = json!("1m"));
    cluster.settle().await;
    assert_eq!(cluster.subscriptions().definition("billing").unwrap().ack_timeout_ms, 60_000);
    assert_eq!(cluster.subscriptions().changes(), ["Create", "Update"]);
    cluster.expect("Ready", "True", "Registered");
}

#[tokio::test]
async fn existing_subscription_is_adopted_or_reported_as_conflict() {
    let cluster = Cluster::new().await;
    let kind = v1::selector::Kind::Stream("orders-1".to_owned());
    let existing = v1::SubscriptionDefinition {
        name: "billing".to_owned(),
        selector: Some(v1::Selector { kind: Some(kind) }),
        ..v1::SubscriptionDefinition::default()
    };
    cluster.subscriptions().put(existing.clone());
    cluster.subscribe(json!({}));
    cluster.settle().await;
    assert!(
        cluster.subscriptions().changes().is_empty(),
        "an equal subscription is adopted without changes"
    );
    cluster.expect("Ready", "True", "Registered");

    let key_expression = "event.data.customer".to_owned();
    cluster.subscriptions().put(v1::SubscriptionDefinition { key_expression, ..existing });
    cluster.settle().await;
    cluster.expect("Ready", "False", "Conflict");
    cluster.expect("Stalled", "True", "Conflict");
    let message = cluster.condition("Registered")["message"].clone();
    assert!(message.as_str().unwrap().contains("keyExpression cannot be changed"), "{message}");
    cluster.expect_event("Warning", "Conflict");
    cluster.server.delete(&path("subscriptions", "billing"));
    cluster.settle().await;
    assert!(cluster.subscription().is_none());
    assert!(
        cluster.subscriptions().definition("billing").is_some(),
        "a foreign subscription is kept"
    );
    assert!(cluster.subscriptions().changes().is_empty());
}

#[tokio::test]
async fn refused_definition_stalls_the_subscription() {
    let cluster = Cluster::new().await;
    cluster.subscriptions().set_refuses(true);
    cluster.subscribe(json!({ "keyExpression": "(" }));
    let error = cluster.try_step("billing").await.expect_err("a refusal");
    assert!(!error.retryable());
    cluster.expect("Ready", "False", "Refused");
    cluster.expect("Stalled", "True", "Refused");
    let message = cluster.condition("Registered")["message"].clone();
    assert!(message.as_str().unwrap().contains("INVALID_EXPRESSION"), "{message}");
    // It can be deleted although it was never registered.
    cluster.server.delete(&path("subscriptions", "billing"));
    cluster.settle().await;
    assert!(cluster.subscription().is_none());
}

#[tokio::test]
async fn start_before_removed_events_needs_consent() {
    let cluster = Cluster::new().await;
    cluster.subscriptions().remove_events();
    cluster.subscribe(json!({}));
    cluster.try_step("billing").await.expect_err("a refusal");
    cluster.expect("Stalled", "True", "Refused");
    let message = cluster.condition("Registered")["message"].clone();
    assert!(message.as_str().unwrap().contains("EVENTS_MISSING"), "{message}");

    cluster.change(|subscription| subscription["spec"]["acceptIncomplete"] = json!(true));
    cluster.settle().await;
    cluster.expect("Ready", "True", "Registered");
}

#[tokio::test]
async fn ignored_update_is_retried_with_backoff() {
    let cluster = Cluster::new().await;
    cluster.subscriptions().force_pool_size_one();
    cluster.subscribe(json!({ "poolSize": 4 }));
    for change in ["Create", "Update"] {
        let error = cluster.try_step("billing").await.expect_err("a failure with a backoff");
        assert!(error.retryable());
        assert_eq!(cluster.subscriptions().changes().last(), Some(&change));
        cluster.expect("Ready", "False", "Refused");
        let message = cluster.condition("Registered")["message"].clone();
        assert!(message.as_str().unwrap().contains("poolSize"), "{message}");
    }
}

#[tokio::test]
async fn older_of_two_resources_keeps_the_subscription() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({ "poolSize": 2 }));
    cluster.settle().await;
    let later = "2026-01-02T00:00:00Z";
    for pool_size in [2, 3] {
        cluster.subscribe_as("again", later, json!({ "name": "billing", "poolSize": pool_size }));
        for _ in 0..3 {
            cluster.try_step("again").await.unwrap();
            let again = cluster.get("subscriptions", "again").unwrap();
            assert_eq!(condition_in(&again, "Stalled").unwrap()["reason"], "NameTaken");
            assert_eq!(again["status"]["key"], Value::Null);
        }
        cluster.server.delete(&path("subscriptions", "again"));
        cluster.try_step("again").await.unwrap();
        assert!(cluster.get("subscriptions", "again").is_none());
    }
    assert_eq!(cluster.subscriptions().definition("billing").unwrap().pool_size, 2);
    assert_eq!(cluster.subscriptions().changes(), ["Create"]);

    // The newer resource gets the subscription after the older one is deleted.
    cluster.subscribe_as("again", later, json!({ "name": "billing", "poolSize": 3 }));
    cluster.try_step("again").await.unwrap();
    cluster.server.delete(&path("subscriptions", "billing"));
    cluster.settle().await;
    cluster.try_step("again").await.unwrap();
    assert_eq!(cluster.subscriptions().changes(), ["Create", "Update"]);
    assert_eq!(cluster.subscriptions().definition("billing").unwrap().pool_size, 3);
}

#[tokio::test]
async fn deletion_follows_the_deletion_policy() {
    for (policy, kept) in [("Delete", false), ("Retain", true)] {
        let cluster = Cluster::new().await;
        cluster.subscribe(json!({ "deletionPolicy": policy, "sink": { "url": "http://a" } }));
        cluster.settle().await;
        assert!(cluster.server.get(DEPLOYMENT).is_some());
        cluster.server.delete(&path("subscriptions", "billing"));
        assert!(cluster.subscription().is_some(), "the finalizer delays the deletion");
        cluster.settle().await;
        assert!(cluster.subscription().is_none());
        assert_eq!(cluster.subscriptions().definition("billing").is_some(), kept, "{policy}");
        assert!(cluster.server.get(DEPLOYMENT).is_none());
    }
}

#[tokio::test]
async fn deletion_waits_only_for_existing_stores() {
    for gone in [true, false] {
        let cluster = Cluster::new().await;
        cluster.subscribe(json!({}));
        cluster.settle().await;
        cluster.subscriptions().set_unreachable(true);
        cluster.server.delete(&path("subscriptions", "billing"));
        cluster.settle().await;
        cluster.expect("Ready", "False", "Deleting");
        let message = cluster.condition("Ready")["message"].clone();
        assert!(message.as_str().unwrap().contains("No leader is known"), "{message}");

        // The finalizer keeps the store until its pods have stopped.
        cluster.server.delete(&path("eventstores", "orders"));
        if gone {
            cluster.server.change(&path("eventstores", "orders"), |store| {
                store["metadata"]["finalizers"] = json!([]);
            });
            assert!(cluster.get("eventstores", "orders").is_none());
        }
        cluster.settle().await;
        assert!(cluster.subscription().is_none());
        assert!(!cluster.subscriptions().changes().contains(&"Delete"));
    }
}

#[tokio::test]
async fn unreachable_store_makes_ready_unknown() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({}));
    cluster.settle().await;
    cluster.subscriptions().set_unreachable(true);
    cluster.settle().await;
    cluster.expect("Ready", "Unknown", "StoreUnready");
    cluster.expect("Stalled", "False", "StoreUnready");
    cluster.expect_event("Warning", "StoreUnready");
    assert_eq!(cluster.subscription().unwrap()["status"]["key"], "key-of-billing");
    cluster.subscriptions().set_unreachable(false);
    cluster.settle().await;
    cluster.expect("Ready", "True", "Registered");
    assert_eq!(cluster.subscriptions().changes(), ["Create"]);
}

#[tokio::test]
async fn node_of_another_store_gets_no_changes() {
    let cluster = Cluster::new().await;
    cluster.server.change(&path("eventstores", "orders"), |store| {
        store["status"]["clusterID"] = json!("another-store");
    });
    cluster.subscribe(json!({}));
    cluster.settle().await;
    cluster.expect("Ready", "Unknown", "StoreUnready");
    assert!(cluster.subscriptions().changes().is_empty());
}
