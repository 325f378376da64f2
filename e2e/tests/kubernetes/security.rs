//! Tests grants, the rollover of a store's certificate authority, and the move of a plain store to TLS and tokens.

use std::{fs, sync::Arc, time::Instant};

use anyhow::{Context, Result, ensure};
use reckon_api::{Client, Reason, client::Options, connect::tls::Tls};
use reckon_e2e::{
    command::run_async,
    images::{Release, VERSION, VERSION_WITHOUT_TLS},
    login::read_authorities,
    wait::wait_until,
    workload::{Ledger, start_writers, verify},
};
use serde_json::Value;
use tokio::process::Command;

use crate::{
    failures::{report_append_gap, wait_for_appends},
    maintenance::{kill_operators, pod_uids, wait_for_ready_members},
    operations::{condition_reason, patch_store},
    suite::{Fixture, READY_LIMIT, SOON, manifest},
};

/// The number of acknowledged appends to wait for between two steps.
const APPENDS: u64 = 100;

/// The only right of the application in `checkout.yaml`.
pub const GRANT: &str = "  access:
    grants:
      - to: {serviceAccount: checkout}
        can: [stream/append]
        scopes: ['stream/orders-*']
";

/// The flags for the files that it mounts.
pub const CA: &str = "--ca-file=/var/run/orders/ca.crt";
pub const TOKEN: &str = "--token-file=/var/run/orders/token";

/// A claim as release 0.1.0 leaves it: without security settings. The operator treats its store as an existing one.
const EARLIER_CLAIM: &str = "apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-orders-0
  labels:
    reckon.dev/store: orders
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 1Gi
";

pub async fn projected_token_has_only_granted_rights(fixture: Arc<Fixture>) -> Result<()> {
    const OTHER_TOKEN: &str = "--token-file=/var/run/orders/other-token";
    fixture.kubernetes.apply(&fixture.namespace, &manifest("orders", 1, GRANT))?;
    fixture.wait_ready("orders").await?;
    wait_for_security(&fixture, "Enforced").await?;
    start_application(&fixture).await?;

    append_from_pod(&fixture, "orders-1", &[CA, TOKEN]).await?;
    check_refusal(&fixture, "carts-1", &[CA, TOKEN], "INSUFFICIENT_PERMISSIONS").await?;
    check_refusal(&fixture, "orders-1", &[CA, OTHER_TOKEN], "INVALID_DELEGATION").await?;
    check_refusal(&fixture, "orders-1", &[CA], "CREDENTIALS_REQUIRED").await?;
    check_refusal(&fixture, "orders-1", &[], "TLS_REQUIRED").await?;
    wait_until("the audit log names the refused caller", SOON, || async {
        let log = fixture.kubectl(&["logs", "orders-0"]).await?;
        let parts = [r#""log":"audit""#, "checkout", "carts-1"];
        let found = log.lines().any(|line| parts.iter().all(|part| line.contains(part)));
        Ok(found.then_some(()))
    })
    .await?;

    let before = pod_uids(&fixture).await?;
    let changed = GRANT.replace("orders-*", "carts-*");
    fixture.kubernetes.apply(&fixture.namespace, &manifest("orders", 1, &changed))?;
    wait_for_security(&fixture, "Enforced").await?;
    append_from_pod(&fixture, "carts-1", &[CA, TOKEN]).await?;
    check_refusal(&fixture, "orders-1", &[CA, TOKEN], "INSUFFICIENT_PERMISSIONS").await?;
    ensure!(pod_uids(&fixture).await? == before, "pods were replaced");
    Ok(())
}

pub async fn authority_rollover_loses_no_append(fixture: Arc<Fixture>) -> Result<()> {
    fixture.ready_store("orders", 3).await?;
    wait_for_security(&fixture, "Enforced").await?;
    let before = pod_uids(&fixture).await?;
    let published = || read_authorities(&fixture.kubernetes, &fixture.namespace, "orders");
    let (old_login, old_authority) = (fixture.login("orders").await?, published().await?);
    let folder = tempfile::tempdir()?;
    let (file, next_file) = (folder.path().join("ca.crt"), folder.path().join("next.crt"));
    fs::write(&file, &old_authority)?;
    let endpoint = fixture.kubernetes.endpoint(&fixture.namespace, "orders").await?;
    let client = old_login.client_trusting(Tls::from_file(&file)?, [endpoint.address()])?;
    let ledger = Arc::new(Ledger::default());
    let mut writers = start_writers(&client, &ledger, "writer", 2);
    writers.during(wait_for_appends(&ledger, APPENDS)).await?;

    let from = Instant::now();
    patch_store(&fixture, r#"{"spec":{"tls":{"rotateCA":"now","rolloverDelay":"2s"}}}"#).await?;
    let rollover = wait_until("the rollover is complete", READY_LIMIT, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        // Each of the three steps changes the published authorities. Another operator must complete the step.
        let authorities = published().await?;
        if authorities != fs::read_to_string(&file)? {
            kill_operators(&fixture).await?;
            // Replace the file of the writers atomically, as kubelet does in the volume of an application.
            fs::write(&next_file, authorities)?;
            fs::rename(&next_file, &file)?;
        }
        let status = &store["status"];
        let enforced = condition_reason(&store, "Secured") == Some("Enforced");
        ensure!(enforced && status["security"]["rotatedCA"] == "now", "its status is {status}");
        Ok(Some(()))
    });
    writers.during(rollover).await?;
    writers.during(wait_for_appends(&ledger, APPENDS)).await?;
    let what = format!("authority replaced in {:.0} s", from.elapsed().as_secs_f64());
    report_append_gap(&fixture, &what, &ledger, from);
    writers.finish().await?;
    check_no_call_failed(&ledger)?;

    ensure!(
        !published().await?.contains(old_authority.trim()),
        "the old authority is still published"
    );
    let login = fixture.login("orders").await?;
    for pod in fixture.kubernetes.pods(&fixture.namespace, "orders").await? {
        let node = fixture.kubernetes.pod_endpoint(&pod).await?;
        verify(&login.client([node.address()])?, &ledger).await?;
    }
    ensure!(pod_uids(&fixture).await? == before, "pods were replaced");
    Ok(())
}

pub async fn plain_store_is_secured_without_refused_appends(fixture: Arc<Fixture>) -> Result<()> {
    secure_plain_store(fixture, None).await
}

/// With an `earlier` release, the store begins with this release and is upgraded while the writer runs.
pub async fn secure_plain_store(fixture: Arc<Fixture>, earlier: Option<&Release>) -> Result<()> {
    create_plain_store(&fixture, earlier).await?;
    let endpoint = fixture.kubernetes.endpoint(&fixture.namespace, "orders").await?;
    let plain = Client::new(Options::new([endpoint.address()]))?;
    let ledger = Arc::new(Ledger::default());
    let mut plain_writers = start_writers(&plain, &ledger, "plain", 1);
    plain_writers.during(wait_for_appends(&ledger, APPENDS)).await?;
    if earlier.is_some() {
        plain_writers.during(upgrade_store(&fixture, &ledger)).await?;
    }
    let security = plain_writers.during(wait_for_security(&fixture, "MembersPlain")).await?;
    ensure!(security["members"] == "Accept", "{security}");
    let before = pod_uids(&fixture).await?;
    let client = fixture.login("orders").await?.client([endpoint.address()])?;
    let mut writers = start_writers(&client, &ledger, "secured", 1);

    let from = Instant::now();
    patch_store(&fixture, r#"{"spec":{"updates":{"holdFeatureLevel":false}}}"#).await?;
    let security = plain_writers.during(wait_for_security(&fixture, "OpenToClients")).await?;
    ensure!(security["members"] == "Required", "{security}");
    let counted = wait_until("the status counts the plain client", SOON, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let is_counted = |field: &str| store["status"]["security"][field].as_u64() > Some(0);
        Ok((is_counted("plainConnections") && is_counted("anonymousCalls")).then_some(()))
    });
    plain_writers.during(counted).await?;
    plain_writers.during(wait_for_appends(&ledger, APPENDS)).await?;
    plain_writers.finish().await?;
    if let Some(release) = earlier {
        let mut command = Command::new(release.command_line()?);
        command.args(["--endpoint", endpoint.address(), "streams"]);
        let listed = run_async(&mut command).await?;
        ensure!(listed.contains("plain-0"), "the earlier command line lists: {listed}");
    }

    let strict = r#"{"spec":{"tls":{"plainText":"Refused"},"access":{"mode":"Required"}}}"#;
    patch_store(&fixture, strict).await?;
    writers.during(wait_for_security(&fixture, "Enforced")).await?;
    writers.during(wait_for_appends(&ledger, APPENDS)).await?;
    let what = format!("store secured in {:.0} s", from.elapsed().as_secs_f64());
    report_append_gap(&fixture, &what, &ledger, from);
    writers.finish().await?;
    check_no_call_failed(&ledger)?;
    let refused = plain.members().await.err().context("a call in plain text was accepted")?;
    ensure!(refused.reason() == Some(Reason::TlsRequired), "{refused}");
    verify(&client, &ledger).await?;
    ensure!(pod_uids(&fixture).await? == before, "pods were replaced");
    Ok(())
}

/// Creates a ready store whose members connect in plain text, with the `earlier` release if it is given.
async fn create_plain_store(fixture: &Fixture, earlier: Option<&Release>) -> Result<()> {
    let image = if let Some(release) = earlier {
        let reference = fixture.load_image(|folder| release.node_image(folder)).await?;
        format!("  image: {reference}\n")
    } else {
        fixture.kubernetes.apply(&fixture.namespace, EARLIER_CLAIM)?;
        String::new()
    };
    // Members connect in plain text as long as the store can return to a version without TLS.
    let held = format!("{image}  updates:\n    holdFeatureLevel: true\n");
    fixture.kubernetes.apply(&fixture.namespace, &manifest("orders", 3, &held))?;
    fixture.wait_ready("orders").await
}

/// Upgrades a store of the earlier release to the image of the operator.
async fn upgrade_store(fixture: &Fixture, ledger: &Ledger) -> Result<()> {
    wait_for_security(fixture, "Unsupported").await?;
    let from = Instant::now();
    patch_store(fixture, r#"{"spec":{"image":null}}"#).await?;
    // The reason appears when all pods have loaded their security files, which the earlier release cannot do.
    wait_for_security(fixture, "MembersPlain").await?;
    wait_for_ready_members(fixture, 3).await?;
    wait_for_appends(ledger, APPENDS).await?;
    let seconds = from.elapsed().as_secs_f64();
    let what = format!("upgraded from {VERSION_WITHOUT_TLS} in {seconds:.0} s");
    report_append_gap(fixture, &what, ledger, from);
    Ok(())
}

/// Writers repeat calls that fail with a temporary error. An application would have received this error.
pub fn check_no_call_failed(ledger: &Ledger) -> Result<()> {
    let error = ledger.first_error();
    ensure!(error.is_none(), "a writer received an error: {error:?}");
    Ok(())
}

/// Waits until the condition `Secured` has this reason for the latest specification. Returns `status.security`.
pub async fn wait_for_security(fixture: &Fixture, reason: &str) -> Result<Value> {
    wait_until(&format!("`Secured` has the reason {reason}"), READY_LIMIT, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let status = &store["status"];
        ensure!(condition_reason(&store, "Secured") == Some(reason), "its status is {status}");
        Ok(Some(status["security"].clone()))
    })
    .await
}

/// Starts the pod of `checkout.yaml`.
pub async fn start_application(fixture: &Fixture) -> Result<()> {
    let application = include_str!("checkout.yaml")
        .replace("VERSION", VERSION)
        .replace("NAMESPACE", &fixture.namespace);
    fixture.kubernetes.apply(&fixture.namespace, &application)?;
    fixture.kubectl(&["wait", "--for=condition=Ready", "pod/checkout", "--timeout=60s"]).await?;
    Ok(())
}

/// Appends an event with the command line in the pod of the application.
pub async fn append_from_pod(fixture: &Fixture, stream: &str, flags: &[&str]) -> Result<()> {
    let endpoint = format!("--endpoint=orders.{}.svc:7430", fixture.namespace);
    let append =
        ["exec", "checkout", "--", "/reckon", &endpoint, "append", stream, "--type=Placed"];
    fixture.kubectl(&[&append[..], flags].concat()).await.map(drop)
}

async fn check_refusal(
    fixture: &Fixture,
    stream: &str,
    flags: &[&str],
    reason: &str,
) -> Result<()> {
    let refused = append_from_pod(fixture, stream, flags).await.err();
    let refused =
        refused.with_context(|| format!("an append to {stream} with {flags:?} was accepted"))?;
    let message = format!("{refused:#}");
    ensure!(message.contains(reason), "{reason} is not in: {message}");
    Ok(())
}
