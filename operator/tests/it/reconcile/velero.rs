//! Tests of stores whose Kubernetes objects are restored to another cluster.

use super::*;

impl Cluster {
    /// A cluster with empty volumes and the objects below these paths. It drops the same fields as Velero.
    async fn restore_objects(&self, paths: &[&str]) -> Self {
        let restored = Self::with(three_replicas()).await;
        for path in self.server.paths() {
            if paths.iter().any(|prefix| path.starts_with(prefix)) {
                let mut object = self.server.get(&path).expect("an object");
                object["status"] = Value::Null;
                for field in ["uid", "resourceVersion", "ownerReferences"] {
                    object["metadata"][field] = Value::Null;
                }
                restored.server.create(&path, object);
            }
        }
        restored.server.change(STORE, |store| store["metadata"]["uid"] = json!("restored"));
        restored
    }

    async fn expect_lost_volumes(&self) {
        let has_ended = |it: &Self| it.ready() || it.has_reason("Ready", "VolumesLost");
        self.reconcile_until("the operator has decided", has_ended).await;
        self.step().await;
        assert_eq!(self.reason("Ready"), "VolumesLost");
        assert!(self.nodes.initialised().is_empty() && self.nodes.backups.restored().is_empty());
    }
}

async fn original() -> Cluster {
    let cluster = Cluster::with(three_replicas()).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    cluster
}

#[tokio::test]
async fn objects_restored_without_data_stall_the_store() {
    let original = original().await;
    for paths in [&[STORE][..], &[CLAIMS], &["/"]] {
        original.restore_objects(paths).await.expect_lost_volumes().await;
    }
}

#[tokio::test]
async fn volumes_are_not_lost_until_all_have_answered() {
    let restored = original().await.restore_objects(&[STORE]).await;
    restored.nodes.disconnect(2);
    for _ in 0..5 {
        restored.step().await;
    }
    assert_eq!(restored.reason("Ready"), "AdoptingVolumes");
}

#[tokio::test]
async fn velero_label_marks_stores_of_older_operators() {
    let cluster = Cluster::with(three_replicas()).await;
    let labels = json!({ "velero.io/restore-name": "shop" });
    cluster.server.change(STORE, |store| store["metadata"]["labels"] = labels);
    cluster.expect_lost_volumes().await;
}

#[tokio::test]
async fn only_new_resource_restores_to_emptied_claims() {
    let original = original().await;
    let from = json!({ "url": "s3://old", "credentials": "finished" });
    let from = |store: &mut Value| store["spec"]["restoreFrom"] = from.clone();
    let old = original.restore_objects(&[STORE, CLAIMS]).await;
    old.server.change(STORE, from);
    old.expect_lost_volumes().await;
    assert!(!old.pod("orders-0").to_string().contains("finished"));
    let new = original.restore_objects(&[CLAIMS]).await;
    new.server.change(STORE, from);
    new.reconcile_until("the backup is restored", Cluster::ready).await;
}

#[tokio::test]
async fn objects_restored_with_data_are_adopted() {
    let restored = original().await.restore_objects(&["/"]).await;
    restored.nodes.form(0, "original", "volume-0-0".to_owned());
    restored.reconcile_until("the store is ready", Cluster::ready).await;
    assert_eq!(restored.store().unwrap()["status"]["clusterID"], "original");
}

#[tokio::test]
async fn restore_to_used_volumes_is_reported_as_skipped() {
    let new = original().await.restore_objects(&[CLAIMS]).await;
    new.server.change(STORE, |store| store["spec"]["restoreFrom"] = json!({ "url": "s3://old" }));
    new.nodes.form(0, "original", "volume-0-0".to_owned());
    let is_skipped =
        |it: &Cluster| it.condition("Stalled").is_some_and(|it| it["reason"] == "RestoreSkipped");
    new.reconcile_until("the store is stalled", is_skipped).await;
    assert!(!new.ready());
    assert!(new.nodes.backups.restored().is_empty());
    assert!(new.condition("Ready").unwrap().to_string().contains("Nothing was restored"));
    new.expect_events(&["RestoreSkipped"]);
    new.server.change(STORE, |store| store["spec"]["restoreFrom"] = Value::Null);
    new.reconcile_until("the store is ready", Cluster::ready).await;
}

#[tokio::test]
async fn outdated_pod_stays_while_velero_restores_files() {
    let restored = original().await.restore_objects(&[STORE, CLAIMS, PODS]).await;
    restored.server.change(STORE, |store| store["spec"]["restart"] = json!("outdates the pods"));
    restored.nodes.disconnect(0);
    restored.server.change(&format!("{PODS}/orders-0"), |pod| {
        pod["spec"]["initContainers"] = json!([{ "name": "restore-wait" }]);
    });
    let before = restored.pod_uids();
    for _ in 0..5 {
        restored.step().await;
    }
    assert_eq!(restored.pod_uids(), before);
    let ended = json!({ "terminated": { "exitCode": 0 } });
    restored.report_container("orders-0", "initContainerStatuses", "restore-wait", &ended);
    restored.step().await;
    assert_ne!(restored.pod_uids(), before);
}
