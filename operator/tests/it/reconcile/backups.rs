//! Tests of scheduled backups, and of stores that are restored from a backup.

use reckon_api::Reason;

use super::*;

fn backed_up() -> Value {
    let mut spec = three_replicas();
    spec["backup"] = json!({
        "url": "s3://backups/orders",
        "schedule": "0 3 * * *",
        "keep": { "last": 3, "within": "24h" },
        "credentials": "backup-keys",
    });
    spec
}

impl Cluster {
    fn backup(&self) -> Value {
        self.store().expect("a store")["status"]["backup"].clone()
    }

    /// Sets the time of an entry of the backup status to long ago.
    fn backdate(&self, what: &'static str) {
        self.server.change(STORE, |store| {
            store["status"]["backup"][what]["time"] = json!("2026-01-01T00:00:00Z");
        });
    }
}

#[tokio::test]
async fn followers_make_backups_immediately_and_on_schedule() {
    let cluster = Cluster::with(backed_up()).await;
    cluster
        .reconcile_until("there is a backup", |it| it.has_reason("BackedUp", "RecentBackup"))
        .await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let backup = cluster.backup();
    assert_eq!(backup["url"], "s3://backups/orders");
    let made = &backup["lastSuccess"];
    assert_eq!((&made["id"], &made["position"]), (&json!("backup-1"), &json!(7)));
    assert_eq!(made["sizeBytes"], 70);
    assert!(backup["nextAt"].as_str().unwrap().ends_with("T03:00:00Z"), "{backup}");
    assert_eq!((&backup["running"], &backup["lastFailure"]), (&Value::Null, &Value::Null));
    let pruned = cluster.nodes.backups.pruned();
    assert_eq!((pruned[0].keep_last, pruned[0].keep_within_ms), (3, 86_400_000));
    cluster.expect_events(&["BackupMade"]);
    for _ in 0..5 {
        cluster.step().await;
    }
    assert_eq!(cluster.nodes.backups.ids().len(), 1, "the next one is not due");

    // Only one backup follows after several missed ones. A follower makes it.
    cluster.backdate("lastSuccess");
    let two = |cluster: &Cluster| cluster.backup()["lastSuccess"]["id"] == "backup-2";
    cluster.reconcile_until("there is another backup", two).await;
    for _ in 0..5 {
        cluster.step().await;
    }
    assert_eq!(cluster.nodes.backups.ids().len(), 2);
    assert_ne!(cluster.nodes.backups.backup_ordinals()[1], 0, "a follower must make the backup");
    let metrics = cluster.context.metrics.text();
    assert!(metrics.contains("reckon_operator_backups_total{outcome=\"made\"} 2"), "{metrics}");

    let forget = |store: &mut Value| drop(store["spec"].as_object_mut().unwrap().remove("backup"));
    cluster.server.change(STORE, forget);
    cluster
        .reconcile_until("the backup condition is removed", |it| it.condition("BackedUp").is_none())
        .await;
    assert_eq!(cluster.backup(), Value::Null);
}

#[tokio::test]
async fn each_request_gets_a_later_backup() {
    let mut spec = backed_up();
    spec["backup"]["request"] = json!("first");
    let mut cluster = Cluster::with(spec).await;
    let request = |it: &Cluster, text: &str| {
        it.server.change(STORE, |store| store["spec"]["backup"]["request"] = json!(text));
    };
    cluster
        .reconcile_until("the first request is met", |it| it.backup()["request"] == "first")
        .await;
    cluster.server.change(STORE, |store| store["spec"]["backup"]["suspend"] = json!(true));

    // A running backup has begun too early for the next request.
    cluster.nodes.backups.hold_jobs();
    request(&cluster, "second");
    cluster
        .reconcile_until("a backup runs", |it| it.nodes.backups.backup_ordinals().len() == 2)
        .await;
    assert!(cluster.has_reason("BackedUp", "BackupRequested"));
    request(&cluster, "third");
    cluster.nodes.backups.finish_jobs(1);
    cluster
        .reconcile_until("the second request is met", |it| it.backup()["request"] == "second")
        .await;
    cluster.nodes.backups.refuse(&[Reason::InvalidArgument]);
    cluster.nodes.backups.finish_jobs(100);
    cluster.reconcile_until("a backup fails", |it| it.has_reason("BackedUp", "BackupFailed")).await;
    assert_eq!(cluster.backup()["request"], "second");

    // A new request waits for no backoff, also in a new operator.
    cluster.context = Cluster::operator(&cluster.server, &cluster.nodes);
    request(&cluster, "fourth");
    cluster
        .reconcile_until("the last request is met", |it| it.backup()["request"] == "fourth")
        .await;
    cluster
        .reconcile_until("the schedule is suspended", |it| {
            it.has_reason("BackedUp", "BackupsSuspended")
        })
        .await;
    assert_eq!(cluster.nodes.backups.ids(), ["backup-1", "backup-2", "backup-4"]);
}

#[tokio::test]
async fn hibernated_store_has_no_overdue_backup() {
    let cluster = Cluster::with(backed_up()).await;
    cluster
        .reconcile_until("there is a backup", |it| it.has_reason("BackedUp", "RecentBackup"))
        .await;
    cluster.server.change(STORE, |store| store["spec"]["hibernate"] = json!(true));
    cluster.backdate("lastSuccess");
    cluster
        .reconcile_until("the store hibernates", |it| it.has_reason("Ready", "Hibernated"))
        .await;
    assert!(cluster.has_reason("BackedUp", "RecentBackup"));
}

#[tokio::test]
async fn store_is_ready_without_its_backup_credentials() {
    let cluster = Cluster::with(backed_up()).await;
    cluster.server.delete(SECRET);
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    assert!(cluster.has_reason("BackedUp", "CredentialsMissing"));
    cluster.server.create(SECRET, json!({ "metadata": { "name": "backup-keys" } }));
    cluster
        .reconcile_until("there is a backup", |it| it.has_reason("BackedUp", "RecentBackup"))
        .await;
}

#[tokio::test]
async fn store_is_ready_without_its_backup_claim() {
    let mut spec = three_replicas();
    spec["backup"] = json!({
        "url": "file:///backups/orders", "schedule": "0 3 * * *", "volume": "backups",
    });
    let cluster = Cluster::with(spec).await;
    let claim = format!("{CLAIMS}/backups");
    let mounts = |cluster: &Cluster| {
        let set = cluster.server.get(SET).expect("a StatefulSet");
        set["spec"]["template"]["spec"]["volumes"].to_string().contains("\"backups\"")
    };
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    assert!(cluster.has_reason("BackedUp", "BackupVolumeMissing") && !mounts(&cluster));

    let before = cluster.pod_uids();
    cluster.server.create(&claim, json!({ "metadata": { "name": "backups" } }));
    cluster
        .reconcile_until("there is a backup", |it| it.has_reason("BackedUp", "RecentBackup"))
        .await;
    let replaced = |cluster: &Cluster| {
        cluster.ready() && cluster.pod_uids().iter().all(|uid| !before.contains(uid))
    };
    cluster.reconcile_until("all pods mount the claim", replaced).await;
    assert!(mounts(&cluster));

    // Pods that have the claim are not replaced when it is deleted.
    let before = cluster.pod_uids();
    cluster.server.delete(&claim);
    let missing = |cluster: &Cluster| cluster.has_reason("BackedUp", "BackupVolumeMissing");
    cluster.reconcile_until("the missing claim is reported", missing).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    assert_eq!(cluster.pod_uids(), before);
}

#[tokio::test]
async fn running_backup_does_not_block_scaling() {
    let cluster = Cluster::with(backed_up()).await;
    cluster.nodes.backups.hold_jobs();
    let runs = |cluster: &Cluster| cluster.backup()["running"]["pod"].is_string();
    cluster.reconcile_until("a backup is being made", runs).await;
    assert!(cluster.has_reason("BackedUp", "NoBackupYet"));
    cluster.server.change(STORE, |store| store["spec"]["replicas"] = json!(5));
    let grown = |cluster: &Cluster| cluster.ready() && cluster.nodes.members().len() == 5;
    cluster.reconcile_until("the store has five members", grown).await;
    assert_eq!(
        cluster.nodes.backups.backup_ordinals().len(),
        1,
        "two backups must not run at once"
    );
    assert!(runs(&cluster));
    cluster.nodes.backups.finish_jobs(1);
    cluster
        .reconcile_until("there is a backup", |it| it.has_reason("BackedUp", "RecentBackup"))
        .await;
}

#[tokio::test]
async fn failed_backup_is_retried_after_the_backoff() {
    let cluster = Cluster::with(backed_up()).await;
    cluster.nodes.backups.refuse(&[Reason::BackupFailed]);
    cluster
        .reconcile_until("the backup has failed", |it| it.has_reason("BackedUp", "BackupFailed"))
        .await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let failure = cluster.backup()["lastFailure"].clone();
    assert_eq!(failure["attempts"], 1);
    assert!(failure["message"].as_str().unwrap().contains("the object store refuses"), "{failure}");
    for _ in 0..5 {
        cluster.step().await;
    }
    assert_eq!(cluster.nodes.backups.backup_ordinals().len(), 1, "the retry waits for the backoff");
    cluster.expect_events(&["BackupFailed"]);

    cluster.backdate("lastFailure");
    cluster
        .reconcile_until("there is a backup", |it| it.has_reason("BackedUp", "RecentBackup"))
        .await;
    assert_eq!(cluster.backup()["lastFailure"], Value::Null);
}

#[tokio::test]
async fn backup_completed_during_operator_restart_is_found() {
    let mut cluster = Cluster::with(backed_up()).await;
    cluster.nodes.backups.hold_jobs();
    let runs = |cluster: &Cluster| cluster.backup()["running"]["pod"].is_string();
    cluster.reconcile_until("a backup is being made", runs).await;
    cluster.context = Cluster::operator(&cluster.server, &cluster.nodes);
    let now = k8s_openapi::jiff::Timestamp::now().as_microsecond();
    cluster.nodes.backups.put("made-meanwhile", u64::try_from(now).unwrap());
    cluster
        .reconcile_until("there is a backup", |it| it.has_reason("BackedUp", "RecentBackup"))
        .await;
    assert_eq!(cluster.backup()["lastSuccess"]["id"], "made-meanwhile");
    assert_eq!(cluster.backup()["running"], Value::Null);
    assert_eq!(cluster.nodes.backups.backup_ordinals().len(), 1);
}

#[tokio::test]
async fn invalid_schedule_is_reported() {
    let mut spec = backed_up();
    spec["backup"]["schedule"] = json!("61 3 * * *");
    let cluster = Cluster::with(spec).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    assert_eq!(cluster.reason("BackedUp"), "ScheduleInvalid");
    assert_eq!(cluster.condition("BackedUp").unwrap()["status"], "False");
    assert_eq!(cluster.nodes.backups.backup_ordinals().len(), 0);
}

fn restored() -> Value {
    let mut spec = three_replicas();
    spec["restoreFrom"] = json!({ "url": "s3://backups/before", "position": 40 });
    spec
}

#[tokio::test]
async fn restored_store_is_never_initialised() {
    let mut cluster = Cluster::with(restored()).await;
    cluster.nodes.backups.hold_jobs();
    let at_work = |cluster: &Cluster| {
        let ready = cluster.condition("Ready").unwrap_or_default();
        let message = ready["message"].as_str().unwrap_or_default().to_owned();
        ready["reason"] == "Restoring" && message.contains("25 % of 4 MiB")
    };
    cluster.reconcile_until("the restore is in progress", at_work).await;
    assert_eq!(cluster.nodes.backups.restored().len(), 1);
    cluster.expect_events(&["RestoreBegun"]);

    // The next operator process repeats the request.
    cluster.context = Cluster::operator(&cluster.server, &cluster.nodes);
    cluster
        .reconcile_until("the request is repeated", |it| it.nodes.backups.restored().len() == 2)
        .await;
    cluster.nodes.backups.finish_jobs(2);
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let uid = cluster.store().unwrap()["metadata"]["uid"].clone();
    assert_eq!(cluster.store().unwrap()["status"]["clusterID"], uid);
    for request in cluster.nodes.backups.restored() {
        assert_eq!(request.cluster_id, uid);
        assert_eq!(request.volume_id, "volume-0-0");
        let position = reckon_api::v1::restore_request::Point::Position(40);
        assert_eq!(request.point, Some(position));
        assert!(!request.activate, "the store is activated only after the latch");
    }
    assert_eq!(cluster.nodes.backups.restored().len(), 2, "no request after the latch");
    assert_eq!(cluster.nodes.initialised().len(), 0);
    assert!(cluster.nodes.activated());
    assert_eq!(cluster.nodes.members().len(), 3);
    cluster.expect_events(&["Restored", "Activated"]);
    assert!(!cluster.condition("Ready").unwrap().to_string().contains("restore"));
}

#[tokio::test]
async fn notice_of_restore_is_shown_and_published() {
    let cluster = Cluster::with(restored()).await;
    cluster.nodes.backups.give_notice("the point may lack events");
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let notices = cluster.store().unwrap()["status"]["restored"]["notices"].clone();
    assert_eq!(notices, json!(["the point may lack events"]));
    assert!(cluster.condition("Ready").unwrap().to_string().contains("status.restored.notices"));
    cluster.expect_events(&["RestoreNotice"]);
}

#[tokio::test]
async fn id_from_a_notice_selects_its_point() {
    let mut spec = three_replicas();
    spec["restoreFrom"] = json!({ "url": "s3://backups/before", "backupID": "id:000001-7" });
    let cluster = Cluster::with(spec).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let id = reckon_api::v1::restore_request::Point::BackupId("000001-7".to_owned());
    assert_eq!(cluster.nodes.backups.restored()[0].point, Some(id));
}

#[tokio::test]
async fn missing_backup_stalls_the_restored_store() {
    let cluster = Cluster::with(restored()).await;
    cluster.nodes.backups.refuse(&[Reason::BackupNotFound]);
    cluster
        .reconcile_until("the restore has failed", |it| it.has_reason("Ready", "RestoreFailed"))
        .await;
    assert_eq!(cluster.condition("Stalled").unwrap()["status"], "True");
    for _ in 0..5 {
        cluster.step().await;
    }
    assert_eq!(
        cluster.nodes.backups.restored().len(),
        1,
        "the restore is not repeated immediately"
    );
    assert_eq!(cluster.nodes.initialised().len(), 0);
    assert_eq!(cluster.store().unwrap()["status"]["clusterID"], Value::Null);
    cluster.expect_events(&["RestoreFailed"]);
}

#[tokio::test]
async fn ready_pods_need_nothing_of_their_restore() {
    for (from, replicas, replaced) in [
        (json!({ "url": "s3://old", "credentials": "finished" }), 3, 3),
        (json!({ "url": "file:///restore/old", "volume": "finished" }), 1, 1),
        (json!({ "url": "s3://old" }), 3, 0),
    ] {
        let spec =
            json!({ "replicas": replicas, "storage": { "size": "1Gi" }, "restoreFrom": from });
        let cluster = Cluster::with(spec).await;
        cluster.reconcile_until("the pods exist", |it| it.server.get(SET).is_some()).await;
        let first = cluster.pod_uids();
        cluster.reconcile_until("the store is ready", Cluster::ready).await;
        assert!(!json!(cluster.server.list(PODS)).to_string().contains("finished"), "{from}");
        assert_eq!(cluster.pod_uids().iter().filter(|uid| !first.contains(uid)).count(), replaced);
    }
}
