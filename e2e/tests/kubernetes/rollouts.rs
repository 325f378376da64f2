//! Tests that no working pod is given up for one that cannot work, and that changed keys reach the pods.

use std::sync::Arc;

use anyhow::{Result, ensure};
use reckon_e2e::{
    kubernetes::condition,
    wait::wait_until,
    workload::{Ledger, start_writers, verify},
};
use reckon_testkit::S3Server;
use serde_json::json;

use crate::{
    backups::start_object_store,
    failures::wait_for_appends,
    lifecycle::wait_for_reason,
    maintenance::pod_uids,
    operations::patch_store,
    suite::{Fixture, READY_LIMIT, SOON, manifest},
};

pub async fn sole_voter_outlasts_a_refused_replacement(fixture: Arc<Fixture>) -> Result<()> {
    fixture.kubectl(&["create", "quota", "team", "--hard=pods=1,requests.memory=256Mi"]).await?;
    fixture.ready_store("orders", 1).await?;
    let before = pod_uids(&fixture).await?;
    for (field, cause) in [
        ("resources: {requests: {memory: 257Mi}}", "exceeded quota: team"),
        ("scheduling: {priorityClassName: absent}", "no PriorityClass with name absent"),
    ] {
        fixture
            .kubernetes
            .apply(&fixture.namespace, &manifest("orders", 1, &format!("  {field}\n")))?;
        wait_until("the conditions quote the refusal", SOON, || async {
            let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
            let is_quoted = store["status"]["conditions"].to_string().contains(cause);
            Ok((is_quoted && condition(&store, "Stalled") == Some("True")).then_some(()))
        })
        .await?;
        ensure!(pod_uids(&fixture).await? == before, "the pod was given up for {field}");
    }
    // The quota has room for this pod only without the old one.
    let fitting = manifest("orders", 1, "  resources: {requests: {memory: 256Mi}}\n");
    fixture.kubernetes.apply(&fixture.namespace, &fitting)?;
    fixture.wait_ready("orders").await?;
    ensure!(pod_uids(&fixture).await? != before, "the pod was not replaced");
    Ok(())
}

pub async fn restore_and_backup_use_their_own_keys(fixture: Arc<Fixture>) -> Result<()> {
    let object_store = start_object_store(&fixture).await?;
    let url = S3Server::url();
    let backup = |url: &str, secret: &str| {
        format!("  backup: {{url: '{url}', schedule: '@yearly', credentials: {secret}}}\n")
    };
    fixture
        .kubernetes
        .apply(&fixture.namespace, &manifest("source", 3, &backup(&url, "backup-keys")))?;
    fixture.wait_ready("source").await?;
    let (client, _endpoint) = fixture.client("source").await?;
    let ledger = Arc::new(Ledger::default());
    let writers = start_writers(&client, &ledger, "writer", 2);
    wait_for_appends(&ledger, 100).await?;
    writers.finish().await?;
    let request = r#"{"spec":{"backup":{"request":"now"}}}"#;
    fixture.kubectl(&["patch", "evs", "source", "--type=merge", "--patch", request]).await?;
    fixture
        .kubectl(&[
            "wait",
            "evs/source",
            "--for=jsonpath={.status.backup.request}=now",
            "--timeout=120s",
        ])
        .await?;

    // The keys for the backups of the new store are wrong, so only those of the restore can succeed.
    let set_key = |secret_key: Option<&str>| {
        let mut keys = json!(
            object_store.environment().into_iter().collect::<std::collections::BTreeMap<_, _>>()
        );
        if let Some(key) = secret_key {
            keys["AWS_SECRET_ACCESS_KEY"] = json!(key);
        }
        let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "new-keys" }, "stringData": keys });
        fixture.kubernetes.apply(&fixture.namespace, &secret.to_string())
    };
    set_key(Some("wrong"))?;
    let backups = backup(&format!("{url}-restored"), "new-keys");
    let restore = format!("{backups}  restoreFrom: {{url: '{url}', credentials: backup-keys}}\n");
    fixture.kubernetes.apply(&fixture.namespace, &manifest("orders", 3, &restore))?;
    fixture.wait_ready("orders").await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    verify(&client, &ledger).await?;
    let before = pod_uids(&fixture).await?;
    for fields in [&backups, &restore, &backups] {
        fixture.kubernetes.apply(&fixture.namespace, &manifest("orders", 3, fields))?;
        fixture.wait_ready("orders").await?;
    }
    ensure!(pod_uids(&fixture).await? == before, "restoreFrom must leave without a restart");

    set_key(None)?;
    patch_store(&fixture, request).await?;
    wait_until("the new keys make a backup", READY_LIMIT, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        Ok((condition(&store, "BackedUp") == Some("True")).then_some(()))
    })
    .await?;
    fixture.wait_ready("orders").await?;

    let before = pod_uids(&fixture).await?;
    set_key(Some("wrong again"))?;
    wait_for_reason(&fixture, "orders", "ReplacementRefused").await?;
    let kept = pod_uids(&fixture).await?.iter().filter(|uid| before.contains(uid)).count();
    ensure!(kept == 2, "wrong keys must reach one pod only, but {kept} of 3 are kept");
    set_key(None)?;
    wait_for_reason(&fixture, "orders", "AllMembersReady").await
}
