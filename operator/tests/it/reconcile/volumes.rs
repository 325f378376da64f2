//! Tests of volumes that grow or move.

use super::*;

const CLASS: &str = "/apis/storage.k8s.io/v1/storageclasses/fast";

impl Cluster {
    /// A ready store of three voters with volumes of 1 GiB. `grows`: the storage class allows volume expansion.
    async fn on_class(storage: Value, grows: bool) -> Self {
        let cluster = Self::with(json!({ "replicas": 3, "storage": storage })).await;
        let class = json!({
            "metadata": { "name": "fast" },
            "provisioner": "example.com/disks",
            "allowVolumeExpansion": grows,
        });
        cluster.server.create(CLASS, class);
        cluster.reconcile_until("the store is ready", Self::ready).await;
        cluster
    }

    /// The requested size of each claim.
    fn claim_sizes(&self) -> Vec<Value> {
        let claims = self.server.list(CLAIMS);
        claims.iter().map(|it| it["spec"]["resources"]["requests"]["storage"].clone()).collect()
    }

    fn template_size(&self) -> Value {
        let set = self.server.get(SET).unwrap_or_default();
        let template = &set["spec"]["volumeClaimTemplates"][0];
        template["spec"]["resources"]["requests"]["storage"].clone()
    }
}

fn on_fast(size: &str) -> Value {
    json!({ "size": size, "storageClassName": "fast" })
}

#[tokio::test]
async fn volumes_and_template_grow_without_pod_restarts() {
    let cluster = Cluster::on_class(on_fast("1Gi"), true).await;
    let (pods, set) = (cluster.pod_uids(), cluster.server.get(SET).unwrap());
    cluster.server.change(STORE, |store| store["spec"]["storage"]["size"] = json!("2Gi"));
    let grown = |cluster: &Cluster| cluster.ready() && cluster.template_size() == "2Gi";
    cluster.reconcile_until("the volumes have grown", grown).await;
    assert_eq!(cluster.claim_sizes(), ["2Gi", "2Gi", "2Gi"]);
    assert_eq!(cluster.pod_uids(), pods, "no pod may be replaced");
    assert_ne!(cluster.server.get(SET).unwrap()["metadata"]["uid"], set["metadata"]["uid"]);
    let storage = &cluster.store().unwrap()["status"]["storage"];
    assert_eq!((&storage["size"], &storage["capacity"]), (&json!("2Gi"), &json!("2048Mi")));
    assert_eq!(cluster.reason("StorageReady"), "VolumesAsWanted");
    cluster.expect_events(&["VolumeGrown", "StatefulSetReplaced"]);

    // Pods that are added later get volumes of the new size.
    cluster.server.change(STORE, |store| store["spec"]["replicas"] = json!(5));
    cluster
        .reconcile_until("the store has grown", |it| it.ready() && it.claim_sizes().len() == 5)
        .await;
    assert_eq!(cluster.claim_sizes()[4], "2Gi");
}

#[tokio::test]
async fn class_without_expansion_changes_no_claim() {
    let cluster = Cluster::on_class(on_fast("1Gi"), false).await;
    let set = cluster.server.get(SET).unwrap()["metadata"]["uid"].clone();
    cluster.server.change(STORE, |store| store["spec"]["storage"]["size"] = json!("2Gi"));
    for _ in 0..5 {
        cluster.step().await;
    }
    assert_eq!(cluster.reason("StorageReady"), "ExpansionForbidden");
    assert_eq!(cluster.condition("Stalled").unwrap()["status"], "True");
    assert_eq!(cluster.claim_sizes(), ["1Gi", "1Gi", "1Gi"]);
    assert_eq!(cluster.server.get(SET).unwrap()["metadata"]["uid"], set);
    cluster.expect_events(&["ExpansionForbidden"]);

    cluster.server.change(CLASS, |class| class["allowVolumeExpansion"] = json!(true));
    let grown = |cluster: &Cluster| cluster.ready() && cluster.template_size() == "2Gi";
    cluster.reconcile_until("the volumes have grown", grown).await;
}

#[tokio::test]
async fn automatic_growth_keeps_the_specification() {
    const GIB: u64 = 1 << 30;
    let mut storage = on_fast("1Gi");
    storage["autoGrow"] = json!({ "step": "50%", "maxSize": "1600Mi" });
    let cluster = Cluster::on_class(storage, true).await;
    let spec = cluster.store().unwrap()["spec"].clone();
    cluster.nodes.fill(GIB, GIB / 10);
    cluster
        .reconcile_until("the volumes are asked to grow", |it| it.claim_sizes()[0] == "1536Mi")
        .await;
    cluster.nodes.fill(GIB * 3 / 2, GIB / 2);
    let grown = |cluster: &Cluster| cluster.ready() && cluster.template_size() == "1536Mi";
    cluster.reconcile_until("the volumes have grown", grown).await;
    assert_eq!(cluster.claim_sizes(), ["1536Mi", "1536Mi", "1536Mi"]);
    assert_eq!(
        cluster.store().unwrap()["spec"],
        spec,
        "the operator must not change the specification"
    );
    assert_eq!(cluster.store().unwrap()["status"]["storage"]["grownTo"], "1536Mi");
    let storage = cluster.store().unwrap()["status"]["storage"].clone();
    assert_eq!(storage["recentGrowths"], json!([storage["grownAt"]]));
    cluster.expect_events(&["VolumesGrow", "VolumeGrown"]);

    // The next growth waits for the cooldown, and growth stops at the limit.
    cluster.nodes.fill(GIB * 3 / 2, GIB / 10);
    for _ in 0..3 {
        cluster.step().await;
    }
    assert_eq!(cluster.reason("StorageReady"), "GrowthDelayed");
    let long_ago = |store: &mut Value| {
        store["status"]["storage"]["grownAt"] = json!("2026-01-01T00:00:00Z");
    };
    cluster.server.change(STORE, long_ago);
    cluster
        .reconcile_until("the volumes are as large as they may be", |it| {
            it.claim_sizes()[0] == "1600Mi"
        })
        .await;
    cluster.nodes.fill(1_600 << 20, 1 << 20);
    cluster.server.change(STORE, long_ago);
    let limited = |cluster: &Cluster| cluster.reason("StorageReady") == "GrowthLimitReached";
    cluster.reconcile_until("the limit is reported", limited).await;
    assert!(cluster.ready(), "the store stays ready");
    cluster.expect_events(&["GrowthLimitReached"]);
}

#[tokio::test]
async fn volumes_shrink_only_if_the_data_fits() {
    let cluster = Cluster::on_class(on_fast("4Gi"), true).await;
    let pods = cluster.pod_uids();
    cluster.nodes.set_data_bytes(1 << 30);
    cluster.server.change(STORE, |store| store["spec"]["storage"]["size"] = json!("1Gi"));
    for _ in 0..5 {
        cluster.step().await;
    }
    let stalled = cluster.condition("Stalled").unwrap();
    assert_eq!(
        stalled["message"],
        "spec.storage.size is 1Gi, but the data needs at least 1463Mi, so no member moves."
    );
    assert_eq!((cluster.pod_uids(), cluster.template_size()), (pods, json!("4Gi")));

    cluster.server.change(STORE, |store| store["spec"]["storage"]["size"] = json!("2Gi"));
    let moved = |it: &Cluster| it.ready() && it.claim_sizes() == ["2Gi", "2Gi", "2Gi"];
    cluster.reconcile_until("the members have moved", moved).await;
    assert_eq!(cluster.nodes.members(), [(5, true), (6, true), (7, true)]);
}

#[tokio::test]
async fn volumes_grow_despite_a_refused_smaller_size() {
    const GIB: u64 = 1 << 30;
    let mut storage = on_fast("4Gi");
    storage["autoGrow"] = json!({ "step": "50%", "maxSize": "9Gi" });
    let cluster = Cluster::on_class(storage, true).await;
    let pods = cluster.pod_uids();
    cluster.nodes.set_data_bytes(3 * GIB);
    cluster.server.change(STORE, |store| store["spec"]["storage"]["size"] = json!("1Gi"));
    let refused = |it: &Cluster| it.reason("StorageReady") == "VolumeTooSmall";
    cluster.reconcile_until("the size is refused", refused).await;

    cluster.nodes.fill(4 * GIB, GIB / 10);
    cluster.reconcile_until("the volumes grow", |it| it.claim_sizes() == ["6144Mi"; 3]).await;
    cluster.nodes.fill(6 * GIB, 2 * GIB);
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    assert_eq!(cluster.pod_uids(), pods);
}

#[tokio::test]
async fn move_waits_for_data_that_is_set_aside() {
    let cluster = Cluster::on_class(on_fast("4Gi"), true).await;
    cluster.nodes.set_aside(Some(0));
    cluster.server.change(STORE, |store| store["spec"]["storage"]["size"] = json!("2Gi"));
    let halted = |it: &Cluster| it.reason("Ready") == "DataSetAside";
    cluster.reconcile_until("the move waits", halted).await;
    for _ in 0..5 {
        cluster.step().await;
    }
    let message = cluster.condition("Stalled").unwrap()["message"].to_string();
    assert!(message.contains("orders-0 has the folder aside/2-0-fence"), "{message}");
    assert_eq!(cluster.claim_sizes(), ["4Gi", "4Gi", "4Gi", "2Gi"]);

    cluster.nodes.set_aside(None);
    let moved = |it: &Cluster| it.ready() && it.claim_sizes() == ["2Gi", "2Gi", "2Gi"];
    cluster.reconcile_until("the members have moved", moved).await;
    assert_eq!(cluster.store().unwrap()["status"]["storage"].get("vacatedClaim"), None);
}

#[tokio::test]
async fn move_and_revert_keep_a_retained_claim() {
    let cluster = Cluster::on_class(on_fast("4Gi"), true).await;
    cluster.server.change(STORE, |store| store["spec"]["replicas"] = json!(1));
    cluster.reconcile_until("one voter is left", |it| it.ready() && it.pod_uids().len() == 1).await;
    let retained = || {
        cluster.server.get(&format!("{CLAIMS}/data-orders-1")).unwrap()["metadata"]["uid"].clone()
    };
    let before = retained();
    cluster.nodes.set_aside(Some(1));
    cluster.server.change(STORE, |store| store["spec"]["storage"]["size"] = json!("2Gi"));
    cluster.reconcile_until("the move waits", |it| it.reason("Ready") == "DataSetAside").await;

    cluster.server.change(STORE, |store| store["spec"]["storage"]["size"] = json!("4Gi"));
    let is_reverted = |it: &Cluster| {
        it.ready() && it.store().unwrap()["status"]["storage"].get("spareClaim").is_none()
    };
    cluster.reconcile_until("the move is reverted", is_reverted).await;
    assert_eq!(retained(), before);
}

#[tokio::test]
async fn member_stays_while_a_quota_refuses_its_claim() {
    let cluster = Cluster::on_class(on_fast("4Gi"), true).await;
    let refuse = |class: &str| {
        let claims = format!("{class}.storageclass.storage.k8s.io/persistentvolumeclaims");
        let refusal = format!(
            "exceeded quota: team, requested: {claims}=1, used: {claims}=4, limited: {claims}=4"
        );
        cluster.server.refuse_dry_runs(Some((http::StatusCode::FORBIDDEN, &refusal)));
    };
    refuse("other");
    cluster.server.change(STORE, |store| store["spec"]["storage"]["size"] = json!("2Gi"));
    for _ in 0..30 {
        cluster.step().await;
    }
    let message = cluster.condition("Stalled").unwrap()["message"].to_string();
    assert!(
        message.contains("data-orders-0 is kept") && message.contains("exceeded quota: team"),
        "{message}"
    );
    assert_eq!(cluster.claim_sizes(), ["4Gi", "4Gi", "4Gi", "2Gi"]);

    // The old claim makes room in the quota of its own class.
    refuse("fast");
    cluster
        .reconcile_until("the members have moved", |it| {
            it.ready() && it.claim_sizes() == ["2Gi"; 3]
        })
        .await;
}

#[tokio::test]
async fn claims_that_a_person_changed_stay() {
    let cluster = Cluster::on_class(on_fast("1Gi"), true).await;
    let pods = cluster.pod_uids();
    cluster.server.change(&format!("{CLAIMS}/data-orders-0"), |claim| {
        claim["spec"]["storageClassName"] = json!("other");
        claim["spec"]["resources"]["requests"]["storage"] = json!("9Gi");
    });
    // As in the status of an earlier operator.
    cluster.server.change(STORE, |store| store["status"]["storage"] = json!({ "size": "1Gi" }));
    for _ in 0..10 {
        cluster.step().await;
    }
    assert_eq!((cluster.pod_uids(), cluster.ready()), (pods, true));
    assert!(
        cluster.condition("StorageReady").unwrap()["message"]
            .to_string()
            .contains("data-orders-0 is larger")
    );
}

#[tokio::test]
async fn corrected_class_replaces_pending_claims() {
    let cluster = Cluster::with(json!({ "replicas": 3, "storage": on_fast("1Gi") })).await;
    cluster.server.withhold_volumes(true);
    for _ in 0..5 {
        cluster.step().await;
    }
    cluster
        .server
        .change(STORE, |store| store["spec"]["storage"]["storageClassName"] = json!("right"));
    let are_new = |it: &Cluster| {
        it.server.list(CLAIMS).iter().all(|claim| claim["spec"]["storageClassName"] == "right")
    };
    cluster.reconcile_until("the claims have the class", are_new).await;
    cluster.server.withhold_volumes(false);
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    assert_eq!(cluster.nodes.members(), [(1, true), (2, true), (3, true)]);
}

#[tokio::test]
async fn existing_claims_are_protected_from_pruning() {
    let cluster = Cluster::with(three_replicas()).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    cluster
        .server
        .change(&format!("{CLAIMS}/data-orders-0"), |it| it["metadata"]["annotations"] = json!({}));
    cluster.step().await;
    for claim in cluster.server.list(CLAIMS) {
        let annotations = &claim["metadata"]["annotations"];
        assert_eq!(annotations["argocd.argoproj.io/sync-options"], "Prune=false,Delete=false");
        assert_eq!(annotations["kustomize.toolkit.fluxcd.io/prune"], "disabled");
    }
    let set = cluster.server.get(SET).unwrap();
    assert_eq!(set["spec"]["volumeClaimTemplates"][0]["metadata"]["annotations"], Value::Null);
}
