//! No working pod is given up for one that cannot do its work, and each change of a pod reaches it.

use http::StatusCode;

use super::*;

const MASTER_KEYS: &str = "/api/v1/namespaces/shop/secrets/master-keys";

impl Cluster {
    /// A ready store with backups and encryption.
    async fn with_secrets() -> Self {
        let mut spec = three_replicas();
        spec["backup"] =
            json!({ "url": "s3://b", "schedule": "@daily", "credentials": "backup-keys" });
        spec["encryption"] = json!({ "masterKeySecret": "master-keys" });
        let cluster = Self::with(spec).await;
        cluster.nodes.set_level(9);
        cluster.server.create(MASTER_KEYS, json!({ "metadata": { "name": "master-keys" } }));
        let is_complete = |it: &Self| it.ready() && it.has_reason("BackedUp", "RecentBackup");
        cluster.reconcile_until("the store is ready", is_complete).await;
        cluster
    }

    async fn steps(&self, count: usize) {
        for _ in 0..count {
            self.step().await;
        }
    }

    fn count_kept(&self, pods: &[Value]) -> usize {
        self.pod_uids().iter().filter(|uid| pods.contains(uid)).count()
    }

    async fn wait_for_new_pods(&self, before: &[Value]) {
        self.reconcile_until("all pods are new", |it| it.ready() && it.count_kept(before) == 0)
            .await;
    }

    /// Checks that the rollout stops for this cause, with this number of old pods.
    async fn expect_refusal(&self, cause: &str, before: &[Value], kept: usize) {
        self.steps(20).await;
        let ready = self.condition("Ready").expect("a condition");
        assert_eq!(ready["reason"], "ReplacementRefused", "{cause}: {ready}");
        assert!(ready["message"].to_string().contains(cause), "{ready}");
        assert_eq!(self.count_kept(before), kept, "{cause}");
    }

    fn rotate_backup_keys(&self) {
        self.server.change(SECRET, |it| it["data"] = json!({ "AWS_ACCESS_KEY_ID": "bmV3" }));
    }
}

#[tokio::test]
async fn refused_dry_run_keeps_all_pods() {
    let cluster = Cluster::with_secrets().await;
    let before = cluster.pod_uids();
    cluster.server.change(STORE, |store| store["spec"]["restart"] = json!("now"));
    for (code, message, stalled) in [
        (StatusCode::FORBIDDEN, "no PriorityClass with name high was found", "True"),
        (StatusCode::INTERNAL_SERVER_ERROR, "failed calling webhook", "False"),
    ] {
        cluster.server.refuse_dry_runs(Some((code, message)));
        cluster.expect_refusal(message, &before, 3).await;
        assert_eq!(cluster.condition("Stalled").unwrap()["status"], stalled);
    }
    // The role of an earlier chart does not stop rollouts.
    cluster.server.refuse_dry_runs(Some((
        StatusCode::FORBIDDEN,
        "User \"a\" cannot create resource \"pods\"",
    )));
    cluster.wait_for_new_pods(&before).await;
}

#[tokio::test]
async fn misspelt_secret_keeps_all_pods() {
    let cluster = Cluster::with_secrets().await;
    let before = cluster.pod_uids();
    let spec = cluster.store().unwrap()["spec"].clone();
    for (part, field) in [("backup", "credentials"), ("encryption", "masterKeySecret")] {
        cluster.server.change(STORE, |store| store["spec"][part][field] = json!("misspelt"));
        let cause = format!("Secret misspelt, named in spec.{part}.{field}, does not exist");
        cluster.expect_refusal(&cause, &before, 3).await;
        cluster.server.change(STORE, |store| store["spec"] = spec.clone());
        cluster.reconcile_until("the revert is complete", Cluster::ready).await;
        assert_eq!(cluster.pod_uids(), before);
    }
}

#[tokio::test]
async fn wrong_master_key_reaches_one_pod() {
    let cluster = Cluster::with_secrets().await;
    let before = cluster.pod_uids();
    cluster.nodes.definitions.set_master_key_missing(&["orders-2"]);
    cluster.server.change(STORE, |store| {
        store["spec"]["encryption"]["masterKeySecret"] = json!("backup-keys");
    });
    cluster.expect_refusal("orders-2 lacks master key first", &before, 2).await;
}

#[tokio::test]
async fn missing_master_key_stalls_the_store() {
    let cluster = Cluster::with_secrets().await;
    cluster.nodes.definitions.set_master_key_missing(&["orders-0", "orders-1", "orders-2"]);
    cluster
        .reconcile_until("the key is missed", |it| it.reason("Stalled") == "MasterKeyMissing")
        .await;
    let message = cluster.condition("Ready").unwrap()["message"].to_string();
    assert!(message.contains("Master key first is missing on orders-0, orders-1"), "{message}");
}

#[tokio::test]
async fn rotated_keys_replace_pods_if_they_work() {
    let cluster = Cluster::with_secrets().await;
    let before = cluster.pod_uids();
    cluster.server.change(SECRET, |it| it["metadata"]["labels"] = json!({ "refreshed": "today" }));
    cluster.steps(5).await;
    assert_eq!(cluster.pod_uids(), before, "only the contents count");
    cluster.nodes.backups.lock_out(Some(2));
    cluster.rotate_backup_keys();
    cluster
        .expect_refusal("orders-2 cannot read the backups: the access key is unknown", &before, 2)
        .await;
    cluster.nodes.backups.lock_out(None);
    cluster.wait_for_new_pods(&before).await;

    let before = cluster.pod_uids();
    cluster.server.delete(SECRET);
    cluster.steps(5).await;
    assert_eq!((cluster.pod_uids(), cluster.ready()), (before, true));
}

#[tokio::test]
async fn pods_of_earlier_operator_stay_until_changed() {
    let cluster = Cluster::with_secrets().await;
    let before = cluster.pod_uids();
    for ordinal in 0..3 {
        cluster.server.change(&format!("{PODS}/orders-{ordinal}"), |pod| {
            let annotations = pod["metadata"]["annotations"].as_object_mut().unwrap();
            assert!(
                annotations
                    .remove("reckon.dev/pod")
                    .and(annotations.remove("reckon.dev/secrets"))
                    .is_some()
            );
        });
    }
    cluster.steps(5).await;
    assert_eq!((cluster.pod_uids(), cluster.ready()), (before.clone(), true));
    cluster.rotate_backup_keys();
    cluster.wait_for_new_pods(&before).await;
}

#[tokio::test]
async fn new_protocol_replaces_the_pods() {
    let cluster = Cluster::with_secrets().await;
    let before = cluster.pod_uids();
    cluster.server.change(STORE, |store| store["spec"]["protocols"] = json!({ "kurrentdb": true }));
    cluster.wait_for_new_pods(&before).await;
}

#[tokio::test]
async fn no_object_shows_the_key_of_a_digest() {
    let cluster = Cluster::with_secrets().await;
    let uid = cluster.server.get(SECRET).unwrap()["metadata"]["uid"].to_string();
    let mut showing = cluster.server.paths();
    showing.retain(|path| cluster.server.get(path).unwrap().to_string().contains(&uid));
    assert_eq!(showing, [SECRET]);
}
