//! Tests the upgrade from the real programs of an earlier release. `.ci/release` builds them and runs this test.

use std::sync::Arc;

use anyhow::{Result, ensure};
use reckon_api::client::{Client, Options};
use reckon_e2e::{
    images::{Programs, VERSION, VERSION_WITHOUT_TLS},
    kubernetes::{OPERATOR_NAMESPACE, condition},
    wait::wait_until,
    workload::read_everything,
};

use crate::{
    backups::start_object_store,
    maintenance::pod_uids,
    security::secure_plain_store,
    subscriptions::{subscription, upgrade_under_load},
    suite::{Fixture, READY_LIMIT, manifest},
};

/// Fails without `EARLIER_RECKON_NODE`.
pub async fn upgrade_from_earlier_release_loses_nothing(fixture: Arc<Fixture>) -> Result<()> {
    let release = Programs::of_earlier_release()?;
    fixture.progress.print(format_args!("the store begins with release {}", release.version));
    if release.version == VERSION_WITHOUT_TLS {
        return secure_plain_store(fixture, Some(&release)).await;
    }
    let image = fixture.load_image(|folder| release.node_image(folder)).await?;
    upgrade_under_load(fixture, &format!("  image: {image}\n")).await
}

/// Fails without `EARLIER_RECKON_NODE`.
pub async fn open_store_of_earlier_release_keeps_serving(fixture: Arc<Fixture>) -> Result<()> {
    let release = Programs::of_earlier_release()?;
    let image = fixture.load_image(|folder| release.node_image(folder)).await?;
    let open = "  tls: {plainText: Allowed}\n  access: {mode: Disabled}\n";
    upgrade_under_load(Arc::clone(&fixture), &format!("  image: {image}\n{open}")).await?;
    let endpoint = fixture.kubernetes.endpoint(&fixture.namespace, "orders").await?;
    let anonymous = Client::new(Options::new([endpoint.address()]))?;
    ensure!(!read_everything(&anonymous).await?.is_empty(), "the store has no events");
    Ok(())
}

/// Needs the operator of the earlier release beside `EARLIER_RECKON_NODE`.
pub async fn operator_adopts_stores_of_earlier_release(fixture: Arc<Fixture>) -> Result<()> {
    let release = Programs::of_earlier_release()?;
    let image = fixture.load_image(|folder| release.node_image(folder)).await?;
    run_operator(&fixture, &fixture.load_image(|folder| release.operator_image(folder)).await?)
        .await?;
    let _object_store = start_object_store(&fixture).await?;
    let url = reckon_testkit::S3Server::url();
    let fields = format!(
        "  image: {image}
  readReplicas: {{count: 1}}
  protocols: {{kurrentdb: true}}
  serviceAccount: {{annotations: {{role: backups}}}}
  backup: {{url: '{url}', schedule: '@daily', credentials: backup-keys, continuous: {{}}}}
"
    );
    fixture.kubernetes.apply(&fixture.namespace, &manifest("orders", 3, &fields))?;
    fixture.kubernetes.apply(
        &fixture.namespace,
        &subscription("billing", "orders", "  sink: {url: 'http://receiver/'}\n"),
    )?;
    let is_complete = || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let conditions = ["Ready", "BackedUp", "ReadReplicasReady"];
        ensure!(
            conditions.iter().all(|it| condition(&store, it) == Some("True")),
            "{}",
            store["status"]
        );
        Ok(Some(()))
    };
    wait_until("the earlier operator has completed the store", READY_LIMIT, is_complete).await?;
    fixture.kubernetes.wait_subscribed(&fixture.namespace, "billing", READY_LIMIT).await?;
    let all_pods =
        || fixture.kubectl(&["get", "pods", "--output=jsonpath={.items[*].metadata.uid}"]);
    let before = all_pods().await?;

    run_operator(&fixture, &format!("reckon.dev/operator:{VERSION}")).await?;
    wait_until("all members have the new revision", READY_LIMIT, || async {
        let pods = fixture.kubernetes.pods(&fixture.namespace, "orders").await?;
        Ok(pods
            .iter()
            .all(|pod| kube::ResourceExt::annotations(pod).contains_key("reckon.dev/pod"))
            .then_some(()))
    })
    .await?;
    // Only a reconcile of the new operator meets a request.
    fixture
        .kubectl(&[
            "patch",
            "evs/orders",
            "--type=merge",
            r#"--patch={"spec":{"backup":{"request":"a"}}}"#,
        ])
        .await?;
    fixture
        .kubectl(&["patch", "rsub/billing", "--type=merge", r#"--patch={"spec":{"poolSize":2}}"#])
        .await?;
    wait_until("the new operator has completed the store", READY_LIMIT, is_complete).await?;
    fixture.kubernetes.wait_subscribed(&fixture.namespace, "billing", READY_LIMIT).await?;
    ensure!(all_pods().await? == before, "the new operator has replaced a pod");

    let before = pod_uids(&fixture).await?;
    let rotation = r#"--patch={"stringData":{"AWS_REGION":"eu-west-1"}}"#;
    fixture.kubectl(&["patch", "secret/backup-keys", rotation]).await?;
    wait_until("a changed Secret replaces the adopted pods", READY_LIMIT, || async {
        Ok(pod_uids(&fixture).await?.iter().all(|uid| !before.contains(uid)).then_some(()))
    })
    .await?;
    wait_until("the store is complete again", READY_LIMIT, is_complete).await
}

async fn run_operator(fixture: &Fixture, image: &str) -> Result<()> {
    let namespace = format!("--namespace={OPERATOR_NAMESPACE}");
    let operator = "deployment/reckon-operator";
    fixture
        .kubernetes
        .kubectl(&["set", "image", &namespace, operator, &format!("*={image}")])
        .await?;
    fixture
        .kubernetes
        .kubectl(&["rollout", "status", &namespace, operator, "--timeout=120s"])
        .await?;
    // A stopping pod may still hold the lease.
    wait_until("the other operators have ended", READY_LIMIT, || async {
        let images = [
            "get",
            "pods",
            &namespace,
            "--selector=app.kubernetes.io/component=operator",
            "--output=jsonpath={..spec..image}",
        ];
        Ok(fixture
            .kubernetes
            .kubectl(&images)
            .await?
            .split_whitespace()
            .all(|it| it == image)
            .then_some(()))
    })
    .await
}
