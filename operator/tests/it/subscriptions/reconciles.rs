//! What a reconcile reads and writes, and when it must not act.

use super::*;

#[tokio::test]
async fn replica_without_lease_changes_nothing() {
    let mut cluster = Cluster::new().await;
    let leases: Api<Lease> = Api::namespaced(cluster.server.client(), "reckon");
    let (_candidate, standby) = Candidate::new(leases, "operator".into(), "second".into());
    let operator = operator(&cluster.server, &cluster.store, standby, NODE_IMAGE);
    cluster.context = context(operator, NEVER);
    cluster.subscribe(json!({}));
    let before = cluster.server.writes();
    cluster.step().await;
    assert_eq!(cluster.server.writes(), before);
    assert!(cluster.subscriptions().changes().is_empty());
    let finalizer = subscription::observe::FINALIZER;
    assert!(!cluster.subscription().unwrap().to_string().contains(finalizer));
}

#[tokio::test]
async fn first_status_of_new_subscription_is_ready() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({}));
    cluster.step().await;
    cluster.expect("Ready", "True", "Registered");
}

#[tokio::test]
async fn refresh_reads_no_single_object_again() {
    let mut cluster = Cluster::new().await;
    Arc::get_mut(&mut cluster.context).unwrap().store_age_max = NEVER;
    cluster.subscribe(json!({}));
    cluster.settle().await;
    for path in [&path("subscriptions", "billing"), &path("eventstores", "orders"), DEPLOYMENT] {
        cluster.server.forbid(path);
    }
    cluster.try_step("billing").await.unwrap();
    cluster.expect("Ready", "True", "Registered");
}

#[tokio::test]
async fn late_watch_registers_no_deleted_subscription() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({}));
    cluster.settle().await;
    let watched = serde_json::from_value(cluster.subscription().unwrap()).unwrap();
    cluster.server.delete(&path("subscriptions", "billing"));
    cluster.settle().await;
    reconcile(Arc::new(watched), Arc::clone(&cluster.context)).await.unwrap();
    assert_eq!(cluster.subscriptions().changes(), ["Create", "Delete"]);
}

#[tokio::test]
async fn only_changed_objects_are_applied_again() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({ "sink": { "url": "http://a" } }));
    cluster.settle().await;
    let uid = cluster.subscription().unwrap()["metadata"]["uid"].take();
    let count_writes = async || {
        let before = cluster.server.writes();
        cluster.context.sinks.forget(uid.as_str().unwrap());
        cluster.step().await;
        cluster.server.writes() - before
    };
    // The status of the deployment has changed its version.
    count_writes().await;
    assert_eq!(count_writes().await, 0);
    cluster.server.change(DEPLOYMENT, |it| it["metadata"]["labels"]["team"] = json!("shop"));
    assert_eq!(count_writes().await, 1);
}
