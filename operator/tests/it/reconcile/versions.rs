//! Tests of image changes and feature levels.

use super::*;
use crate::support::nodes::LEVEL_MAX;

#[tokio::test]
async fn refused_version_is_reported_and_changes_no_object() {
    let mut spec = three_replicas();
    spec["image"] = json!("reckon.dev/node:9.9.9");
    let cluster = Cluster::with(spec).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let (pods, set) = (cluster.pod_uids(), cluster.server.get(SET));
    let image =
        |image: &'static str| move |store: &mut Value| store["spec"]["image"] = json!(image);
    cluster.server.change(STORE, image("reckon.dev/node:9.11.0"));
    for _ in 0..5 {
        cluster.step().await;
    }
    assert_eq!(cluster.reason("Ready"), "VersionRefused");
    assert_eq!(cluster.condition("Stalled").unwrap()["status"], "True");
    assert_eq!(cluster.condition("Quorum").unwrap()["status"], "True");
    assert_eq!((cluster.pod_uids(), cluster.server.get(SET)), (pods.clone(), set));
    cluster.expect_events(&["VersionRefused"]);

    cluster.server.change(STORE, image("reckon.dev/node:9.10.0"));
    cluster.reconcile_until("the next minor version runs", Cluster::ready).await;
    let pods_now = cluster.pod_uids();
    assert!(pods_now.iter().all(|uid| !pods.contains(uid)), "{pods_now:?}");
}

#[tokio::test]
async fn released_level_is_raised_without_restarts() {
    let mut spec = three_replicas();
    spec["updates"] = json!({ "holdFeatureLevel": true });
    let cluster = Cluster::with(spec).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    cluster.step().await;
    let pods = cluster.pod_uids();
    let level = |cluster: &Cluster| cluster.store().unwrap()["status"]["featureLevel"].clone();
    assert_eq!((cluster.nodes.level(), level(&cluster)), (1, json!(1)));
    assert_eq!(cluster.reason("FeatureLevelRaised"), "FeatureLevelHeld");

    let hold = |hold: bool| {
        move |store: &mut Value| store["spec"]["updates"]["holdFeatureLevel"] = json!(hold)
    };
    cluster.server.change(STORE, hold(false));
    cluster.step().await;
    assert_eq!((cluster.nodes.level(), level(&cluster)), (LEVEL_MAX, json!(LEVEL_MAX)));
    assert!(cluster.ready(), "the store stays ready");
    cluster.expect_events(&["FeatureLevelRaised"]);
    cluster.step().await;
    assert_eq!(cluster.condition("FeatureLevelRaised").unwrap()["status"], "True");
    assert_eq!(cluster.pod_uids(), pods);
}

#[tokio::test]
async fn member_of_previous_version_keeps_the_level() {
    let cluster = Cluster::with(three_replicas()).await;
    cluster.nodes.downgrade([1]);
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    cluster.step().await;
    assert_eq!(cluster.reason("FeatureLevelRaised"), "MemberOutdated");
    let message = cluster.condition("FeatureLevelRaised").unwrap()["message"].to_string();
    assert!(message.contains("orders-1"), "{message}");
    assert_eq!(cluster.nodes.level(), 1);
    cluster.nodes.downgrade([]);
    cluster
        .reconcile_until("the feature level is raised", |it| it.nodes.level() == LEVEL_MAX)
        .await;
}

#[tokio::test]
async fn next_operator_repeats_a_failed_raise() {
    let mut cluster = Cluster::with(three_replicas()).await;
    cluster.nodes.refuse_raise();
    while cluster.try_step().await.is_ok() {}
    assert_eq!(cluster.reason("Ready"), "ReconcileFailed");
    // The level is recorded first: the store may have it already, and no version that does not support it may start.
    let noted = cluster.store().unwrap()["status"]["featureLevel"].clone();
    assert_eq!((cluster.nodes.level(), noted), (1, json!(LEVEL_MAX)));
    cluster.context = Cluster::operator(&cluster.server, &cluster.nodes);
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    assert_eq!(cluster.nodes.level(), LEVEL_MAX);
}
