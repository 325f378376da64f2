//! cert-manager issues and renews the certificate of a store, while clients append.

use std::{process::Command, sync::Arc};

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use reckon_e2e::{
    command::run,
    neighbour::Neighbour,
    wait::wait_until,
    workload::{Ledger, check, read_everything, start_writers},
};

use crate::{
    failures::wait_for_appends,
    maintenance::pod_uids,
    security::{
        CA, GRANT, TOKEN, append_from_pod, check_no_call_failed, start_application,
        wait_for_security,
    },
    suite::{Fixture, READY_LIMIT, manifest},
};

/// The issuer `company`, with its own certificate authority.
const ISSUER: &str = "apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: self-signed}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: company}
spec: {isCA: true, commonName: company, duration: 8760h, secretName: company, issuerRef: {name: self-signed}}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: company}
spec: {ca: {secretName: company}}
";

/// The `Certificate` of the store, and its Secret.
const CERTIFICATE: &str = "orders-public";

/// Renews a certificate of the default 90 days after 30 seconds.
const EARLY_RENEWAL: &str = r#"--patch={"spec":{"renewBefore":"2159h59m30s"}}"#;

const RENEWALS: usize = 2;

pub async fn certificate_of_cert_manager_is_renewed(fixture: Arc<Fixture>) -> Result<()> {
    let (cluster, kubernetes) = (fixture.local_cluster()?, &fixture.kubernetes);
    let built = Neighbour::build("cert-manager", fixture.progress).await?;
    let source = built.source("github.com/cert-manager/cert-manager").await?;
    kubernetes.install_types(&[source.join("deploy/crds")]).await?;
    cluster.start_beside("cert-manager", &Command::new(built.program("cert-manager")))?;
    kubernetes.apply(&fixture.namespace, ISSUER)?;
    let fields = format!(
        "{GRANT}  tls: {{issuerRef: {{name: company, kind: Issuer}}, rolloverDelay: 2s}}\n"
    );
    kubernetes.apply(&fixture.namespace, &manifest("orders", 3, &fields))?;
    fixture.wait_ready("orders").await?;
    wait_for_security(&fixture, "Enforced").await?;
    let mut shown = wait_for_new_certificate(&fixture, "").await?;
    start_application(&fixture).await?;
    append_from_pod(&fixture, "orders-1", &[CA, TOKEN]).await?;

    let before = pod_uids(&fixture).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let mut writers = start_writers(&client, &ledger, "writer", 2);
    fixture.kubectl(&["patch", "certificate", CERTIFICATE, "--type=merge", EARLY_RENEWAL]).await?;
    for _ in 0..RENEWALS {
        shown = writers.during(wait_for_new_certificate(&fixture, &shown)).await?;
        fixture.progress.print("all nodes show the renewed certificate");
        append_from_pod(&fixture, "orders-1", &[CA, TOKEN]).await?;
        writers.during(wait_for_appends(&ledger, 100)).await?;
    }
    writers.finish().await?;
    check_no_call_failed(&ledger)?;
    let events = read_everything(&client).await?;
    let of_pod: Vec<_> = events.iter().filter(|event| event.stream_id == "orders-1").collect();
    ensure!(of_pod.len() == 1 + RENEWALS, "the events of the pod: {of_pod:?}");
    for event in of_pod {
        ledger.sent(&event.stream_id, event.event_id.parse()?);
    }
    check(&events, &ledger)?;
    ensure!(pod_uids(&fixture).await? == before, "pods were replaced");
    Ok(())
}

/// Waits until cert-manager has replaced the `previous` certificate, and all nodes show the new one. Returns it as PEM.
async fn wait_for_new_certificate(fixture: &Fixture, previous: &str) -> Result<String> {
    let (kubernetes, namespace) = (&fixture.kubernetes, &fixture.namespace);
    let secrets: Api<Secret> = Api::namespaced(kubernetes.client(), namespace);
    let service = format!("orders.{namespace}.svc");
    wait_until("all nodes show a new certificate", READY_LIMIT, || async {
        let mut files = secrets.get(CERTIFICATE).await?.data.unwrap_or_default();
        let issued = String::from_utf8(files.remove("tls.crt").context("no tls.crt")?.0)?;
        ensure!(issued != previous, "cert-manager has issued none");
        for pod in kubernetes.pods(namespace, "orders").await? {
            let node = kubernetes.pod_endpoint(&pod).await?;
            let connect = ["s_client", "-connect", node.address(), "-servername", &service];
            ensure!(run("openssl", &connect)?.contains(&issued), "{node:?} shows another one");
        }
        Ok(Some(issued))
    })
    .await
}
