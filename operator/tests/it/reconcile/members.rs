//! Tests of members and their pods: formation, scaling, and replacement of lost members.

use reckon_api::v1::ConsistencyResult;

use super::*;

#[tokio::test]
async fn store_is_initialised_exactly_once() {
    let cluster = Cluster::with(three_replicas()).await;
    cluster.step().await;
    let ready = cluster.condition("Ready").expect("conditions from the first reconcile");
    assert_eq!(ready["status"], "False");
    assert!(!cluster.nodes.activated());

    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let store = cluster.store().unwrap();
    let status = &store["status"];
    assert_eq!(status["clusterID"], store["metadata"]["uid"]);
    assert_eq!(status["membersReady"], "3/3");
    assert_eq!(status["leader"], "orders-0");
    assert_eq!(status["version"], "9.9.9");
    assert_eq!(status["members"].as_array().unwrap().len(), 3);
    assert_eq!(status["operation"], Value::Null);
    assert_eq!(cluster.condition("Quorum").unwrap()["status"], "True");
    assert_eq!(cluster.condition("Stalled").unwrap()["status"], "False");
    assert_eq!(cluster.condition("Reconciling").unwrap()["status"], "False");

    let initialised = cluster.nodes.initialised();
    assert_eq!(initialised.len(), 1);
    assert_eq!(store["metadata"]["uid"], initialised[0].cluster_id);
    assert!(!initialised[0].activate, "the store is activated only after the latch");
    assert!(cluster.nodes.activated());
    assert_eq!(cluster.roles(), ["leader", "follower", "follower"]);
    let reasons = cluster.event_reasons();
    for reason in ["Initialised", "MemberAdded", "MemberPromoted", "LeaderElected", "Ready"] {
        assert!(reasons.iter().any(|seen| seen == reason), "{reason} is not among {reasons:?}");
    }
}

#[tokio::test]
async fn settled_store_causes_no_writes() {
    let cluster = Cluster::with(three_replicas()).await;
    let is_settled = |cluster: &Cluster| {
        cluster.ready() && cluster.has_reason("FeatureLevelRaised", "NewestFeatureLevel")
    };
    cluster.reconcile_until("nothing is left to do", is_settled).await;
    let before = cluster.server.writes();
    for _ in 0..5 {
        cluster.step().await;
    }
    assert_eq!(cluster.server.writes(), before);
}

#[tokio::test]
async fn store_scales_up_and_down() {
    let cluster = Cluster::with(json!({
        "replicas": 1,
        "storage": { "size": "1Gi", "reclaimPolicy": "Delete" },
    }))
    .await;
    cluster.reconcile_until("one member is ready", Cluster::ready).await;
    for replicas in [3, 5, 3] {
        cluster.server.change(STORE, |store| store["spec"]["replicas"] = json!(replicas));
        cluster.reconcile_until("the store has another size", Cluster::ready).await;
        let count = cluster.nodes.members().iter().filter(|(_, voter)| *voter).count();
        assert_eq!(count, replicas);
        assert_eq!(cluster.server.list(PODS).len(), replicas);
        cluster
            .reconcile_until("claims that are not used are gone", |cluster| {
                cluster.server.list(CLAIMS).len() == replicas
            })
            .await;
    }
    assert_eq!(cluster.nodes.initialised().len(), 1);
}

#[tokio::test]
async fn leader_label_follows_the_leader() {
    let cluster = Cluster::with(three_replicas()).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let leader = cluster.nodes.elect_another();
    cluster.step().await;
    let roles = cluster.roles();
    assert_eq!(roles[leader], "leader");
    assert_eq!(roles.iter().filter(|role| *role == "leader").count(), 1);
}

#[tokio::test]
async fn changed_image_reaches_every_pod() {
    let cluster = Cluster::with(three_replicas()).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let before: Vec<Value> =
        cluster.server.list(PODS).iter().map(|pod| pod["metadata"]["uid"].clone()).collect();
    cluster.server.change(STORE, |store| store["spec"]["image"] = json!("reckon.dev/node:2"));
    cluster.reconcile_until("all pods are new", Cluster::ready).await;
    for (pod, before) in cluster.server.list(PODS).iter().zip(before) {
        assert_ne!(pod["metadata"]["uid"], before);
        assert_eq!(pod["metadata"]["labels"]["controller-revision-hash"], "reckon.dev-node-2");
    }
    assert_eq!(cluster.nodes.initialised().len(), 1);
}

#[tokio::test]
async fn paused_store_is_reported_but_not_changed() {
    let cluster = Cluster::with(json!({
        "replicas": 3, "paused": true, "storage": { "size": "1Gi" },
    }))
    .await;
    for _ in 0..3 {
        cluster.step().await;
    }
    assert_eq!(cluster.condition("Ready").unwrap()["reason"], "Paused");
    assert_eq!(cluster.server.get(SET), None);
}

#[tokio::test]
async fn split_brain_is_reported_and_stops_membership_changes() {
    let cluster = Cluster::with(three_replicas()).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    assert_eq!(cluster.store().unwrap()["status"]["consistency"], "Healthy");
    assert_eq!(cluster.condition("Consistent").unwrap()["status"], "True");

    cluster.nodes.health.says(Ok(ConsistencyResult::SplitBrain));
    cluster.server.change(STORE, |store| store["spec"]["replicas"] = json!(5));
    let stalled = |cluster: &Cluster| cluster.condition("Stalled").unwrap()["status"] == "True";
    cluster.reconcile_until("the store is stalled", stalled).await;
    for _ in 0..5 {
        cluster.step().await;
    }
    assert_eq!(cluster.condition("Ready").unwrap()["reason"], "SplitBrain");
    assert_eq!(cluster.store().unwrap()["status"]["consistency"], "SplitBrain");
    assert_eq!(cluster.condition("Consistent").unwrap()["status"], "False");
    assert_eq!(cluster.nodes.members().len(), 3, "no member may be added during a split brain");

    // A degraded check result does not stop the operator.
    cluster.nodes.health.says(Ok(ConsistencyResult::Degraded));
    cluster
        .reconcile_until("the store has grown", |it| it.ready() && it.nodes.members().len() == 5)
        .await;
}

#[tokio::test]
async fn only_members_on_deleted_machines_are_replaced() {
    check_replacement("kubernetes.io/hostname").await;
}

/// The machine lacks the label while its driver is not registered.
#[tokio::test]
async fn member_pinned_by_driver_label_is_replaced() {
    check_replacement("topology.topolvm.io/node").await;
}

async fn check_replacement(key: &str) {
    let cluster = Cluster::with(json!({
        "replicas": 3,
        "storage": { "size": "1Gi" },
        "remediation": { "replaceAfter": "1h" },
    }))
    .await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let hosts = json!([{ "key": key, "operator": "In", "values": ["m2"] }]);
    cluster.server.create(
        "/api/v1/persistentvolumes/pv-2",
        json!({
            "metadata": { "name": "pv-2" },
            "spec": { "nodeAffinity": { "required": {
                "nodeSelectorTerms": [{ "matchExpressions": hosts }],
            } } },
        }),
    );
    let labels = json!({ "kubernetes.io/hostname": "m2" });
    cluster
        .server
        .create("/api/v1/nodes/m2", json!({ "metadata": { "name": "m2", "labels": labels } }));
    let claim = format!("{CLAIMS}/data-orders-2");
    cluster.server.change(&claim, |claim| claim["spec"]["volumeName"] = json!("pv-2"));
    let uid = |path: &str| cluster.server.get(path).unwrap_or_default()["metadata"]["uid"].clone();
    let claim_uid = uid(&claim);
    cluster.nodes.disconnect(2);
    let away = |cluster: &Cluster| {
        !cluster.store().expect("a store")["status"]["members"][2]["awaySince"].is_null()
    };
    cluster.reconcile_until("the member is away", away).await;
    let long_ago = |store: &mut Value| {
        store["status"]["members"][2]["awaySince"] = json!("2026-01-01T00:00:00Z");
    };
    cluster.server.change(STORE, long_ago);
    for _ in 0..5 {
        cluster.step().await;
    }
    assert_eq!(cluster.reason("Ready"), "MembersUnready");
    assert_eq!(cluster.nodes.members().len(), 3, "the machine still exists, so the member is kept");

    let before = cluster.nodes.members()[2].0;
    cluster.server.delete("/api/v1/nodes/m2");
    cluster
        .reconcile_until("the claim is replaced", |_| {
            uid(&claim) != claim_uid && !uid(&claim).is_null()
        })
        .await;
    assert_eq!(cluster.nodes.members().len(), 2, "the member is removed before its claim");
    cluster.nodes.restart_on_empty_volume(2);
    cluster
        .reconcile_until("the store has three members again", |it| {
            it.ready() && it.nodes.members().len() == 3
        })
        .await;
    assert!(cluster.nodes.members().iter().all(|(id, voter)| *voter && *id != before));
    cluster.expect_events(&["MemberRemoved", "VolumeDeleted", "PodRestarted", "MemberAdded"]);
}
