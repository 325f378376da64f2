//! Tests an application without TLS code, in another namespace than its store.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use reckon_api::{Client, client::Options};
use reckon_e2e::{
    application::pod,
    wait::wait_until,
    workload::{Ledger, RunningConsumer, is_user_event, read_everything, start_writers, verify},
};
use serde_json::Value;

use crate::{
    failures::{leader, wait_for_appends, wait_for_new_leader},
    operations::patch_store,
    security::wait_for_security,
    suite::{Fixture, READY_LIMIT, SOON, manifest},
};

const APPENDS: u64 = 100;

/// The namespace of the applications.
struct Applications<'a> {
    fixture: &'a Fixture,
    namespace: String,
}

pub async fn sidecar_survives_failover_and_rollover(fixture: Arc<Fixture>) -> Result<()> {
    let applications =
        Applications { fixture: &fixture, namespace: format!("{}-app", fixture.namespace) };
    fixture.kubectl(&["create", "namespace", &applications.namespace]).await?;
    let outcome = applications.run().await;
    fixture.kubectl(&["delete", "namespace", &applications.namespace, "--wait=false"]).await?;
    outcome
}

impl Applications<'_> {
    async fn run(&self) -> Result<()> {
        let (fixture, namespace) = (self.fixture, &self.namespace);
        let store = format!("orders.{}", fixture.namespace);
        let grant = format!(
            "  access:\n    grants: [{{to: {{serviceAccount: {namespace}/default}}, can: ['*'], scopes: ['*']}}]\n"
        );
        fixture.kubernetes.apply(&fixture.namespace, &manifest("orders", 3, &grant))?;
        fixture.kubernetes.apply(
            &fixture.namespace,
            include_str!("../../../charts/reckon/examples/consumers.yaml"),
        )?;
        fixture.wait_ready("orders").await?;
        wait_for_security(fixture, "Enforced").await?;
        fixture.kubernetes.wait_subscribed(&fixture.namespace, "audit", SOON).await?;
        self.kubectl(&[
            "label",
            "namespace",
            namespace,
            "pod-security.kubernetes.io/enforce=restricted",
        ])
        .await?;

        let refused = self
            .create_pod("wrong", "Orders", &["status"])
            .err()
            .context("a wrong label was accepted")?;
        ensure!(
            format!("{refused:#}").contains("must be <store> or <store>.<namespace>"),
            "{refused:#}"
        );
        self.create_pod("once", &store, &["streams"])?;
        self.create_pod("unknown", "absent", &["streams", "--timeout=3s"])?;
        self.create_pod("checkout", &store, &["watch"])?;
        for (pod, phase) in [("once", "Succeeded"), ("unknown", "Failed"), ("checkout", "Running")]
        {
            let phase = format!("--for=jsonpath={{.status.phase}}={phase}");
            self.kubectl(&["wait", &phase, "pod", pod, "--timeout=90s"]).await?;
        }
        let log = self.kubectl(&["logs", "unknown"]).await?;
        ensure!(log.contains("Check that the EventStore absent exists"), "{log}");
        self.check_printed_lines(&store).await?;
        self.append_and_consume().await?;

        patch_store(fixture, r#"{"spec":{"access":{"grants":[]}}}"#).await?;
        wait_until("the CA leaves the namespace with the grant", SOON, || async {
            Ok((!self.kubectl(&["get", "configmaps"]).await?.contains("reckon-ca")).then_some(()))
        })
        .await
    }

    /// The harness is the application: it connects to the loopback of the pod in plain text.
    async fn append_and_consume(&self) -> Result<()> {
        let fixture = self.fixture;
        let endpoint = fixture.kubernetes.loopback_endpoint(&self.namespace, "checkout").await?;
        let connect = || Client::new(Options::new([endpoint.address()]));
        let (client, ledger) = (connect()?, Arc::new(Ledger::default()));
        let consumer = RunningConsumer::start(&client, "audit");
        let mut writers = start_writers(&client, &ledger, "writer", 2);
        writers.during(wait_for_appends(&ledger, APPENDS)).await?;
        let before = client.members().await?;
        fixture.kubernetes.kill_pod(&fixture.namespace, &leader(&before)?.name).await?;
        wait_for_new_leader(&client, before.term).await?;
        writers.during(wait_for_appends(&ledger, APPENDS)).await?;

        patch_store(fixture, r#"{"spec":{"tls":{"rotateCA":"now","rolloverDelay":"2s"}}}"#).await?;
        let rollover = wait_until("the rollover is complete", READY_LIMIT, || async {
            let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
            let security = &store["status"]["security"];
            // A changed pod gets its new files at once. Otherwise the test would need a delay of minutes.
            let digest = format!("digest={}", security["digest"].as_str().unwrap_or_default());
            self.kubectl(&["annotate", "--overwrite", "pod", "checkout", &digest]).await?;
            Ok((security["rotatedCA"] == "now").then_some(()))
        });
        writers.during(rollover).await?;
        writers.during(wait_for_appends(&ledger, APPENDS)).await?;
        writers.finish().await?;
        // For a new client, the sidecar opens a new connection, which needs the new CA.
        let client = connect()?;
        verify(&client, &ledger).await?;
        let events = read_everything(&client).await?;
        let expected: Vec<_> = events.iter().filter(|event| is_user_event(event)).collect();
        let delivered = consumer.finish(&expected, SOON).await?;
        ensure!(delivered.missing == 0, "{delivered:?}");
        Ok(())
    }

    /// The lines for older clusters give the same pod as the policy.
    async fn check_printed_lines(&self, store: &str) -> Result<()> {
        let printed = self
            .kubectl(&["exec", "checkout", "--", "/reckon", "sidecar", store, "--print"])
            .await?;
        let mut pod = pod("pasted", store, &["streams"]);
        let printed: Value = serde_saphyr::from_str(&printed)?;
        for field in ["initContainers", "volumes"] {
            pod["spec"][field] = printed[field].clone();
        }
        self.fixture.kubernetes.apply(&self.namespace, &pod.to_string())?;
        let parts = "--output=jsonpath={.spec.initContainers} {.spec.volumes}";
        let (pasted, injected) = (
            self.kubectl(&["get", "pod/pasted", parts]).await?,
            self.kubectl(&["get", "pod/once", parts]).await?,
        );
        ensure!(pasted == injected, "printed: {pasted}\ninjected: {injected}");
        Ok(())
    }

    fn create_pod(&self, name: &str, store: &str, arguments: &[&str]) -> Result<String> {
        self.fixture.kubernetes.apply(&self.namespace, &pod(name, store, arguments).to_string())
    }

    async fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        self.fixture
            .kubernetes
            .kubectl(&[&["--namespace", &self.namespace], arguments].concat())
            .await
    }
}
