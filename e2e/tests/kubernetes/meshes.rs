//! Tests pods whose first container is injected, as the proxy of a service mesh is.

use std::sync::Arc;

use anyhow::{Result, ensure};
use kube::ResourceExt;
use reckon_e2e::wait::wait_until;

use crate::{
    charts::chart,
    subscriptions::subscription,
    suite::{Fixture, READY_LIMIT, SOON},
};

/// The kubelet sorts the statuses of containers by name, so this one is the first there too.
const PROXY: &str = "mesh-proxy";

const STORES: [&str; 2] = ["orders", "payments"];

pub async fn injected_container_hides_no_rollout_or_failure(fixture: Arc<Fixture>) -> Result<()> {
    check_chart(&fixture).await?;
    let (_, programs) = fixture.local_programs()?;
    let image = fixture.load_image(|folder| programs.receiver_image(folder)).await?;
    fixture.kubernetes.apply(&fixture.namespace, &policy(&fixture.namespace, &image))?;
    let outcome = async {
        wait_for_policy(&fixture).await?;
        check_rollouts(&fixture).await?;
        check_sink_failure(&fixture).await
    }
    .await;
    let kinds = "mutatingadmissionpolicybinding,mutatingadmissionpolicy";
    outcome.and(fixture.kubectl(&["delete", kinds, &fixture.namespace]).await.map(drop))
}

async fn check_chart(fixture: &Fixture) -> Result<()> {
    let values =
        "--set=gateway.enabled=true,gateway.service.appProtocol=grpc,networkPolicy.enabled=true";
    let manifest =
        fixture.kubernetes.helm(&["template", "reckon", &chart("reckon"), values]).await?;
    for line in [r#"appProtocol: "grpc""#, "port: 15008", "linkerd.io/inject: disabled"] {
        ensure!(manifest.contains(line), "the chart lacks `{line}`");
    }
    Ok(())
}

async fn wait_for_policy(fixture: &Fixture) -> Result<()> {
    wait_until("the API server injects the container", SOON, || async {
        let arguments = ["run", "probe", "--image=absent", "--dry-run=server", "--output=yaml"];
        Ok(fixture.kubectl(&arguments).await?.contains(PROXY).then_some(()))
    })
    .await
}

/// A store that seems to run another image than the operator's would block the rollout of the next store.
async fn check_rollouts(fixture: &Fixture) -> Result<()> {
    for store in STORES {
        fixture.apply_store(store, 1)?;
    }
    for store in STORES {
        fixture.wait_ready(store).await?;
        let patch = r#"--patch={"spec":{"restart":"now"}}"#;
        fixture.kubectl(&["patch", "evs", store, "--type=merge", patch]).await?;
        fixture.wait_ready(store).await?;
        let pods = fixture.kubernetes.pods(&fixture.namespace, store).await?;
        ensure!(pods.len() == 1, "{store} has {} pods", pods.len());
        ensure!(
            pods[0].annotations().contains_key("reckon.dev/restart"),
            "{store} has its old pod"
        );
        let first = pods[0].spec.as_ref().map(|spec| spec.containers[0].name.as_str());
        ensure!(first == Some(PROXY), "the first container is {first:?}");
    }
    // Only the container of the node has this program.
    fixture.kubectl(&["exec", "orders-0", "--", "/reckon", "--version"]).await.map(drop)
}

async fn check_sink_failure(fixture: &Fixture) -> Result<()> {
    fixture
        .kubectl(&["create", "secret", "generic", "header", "--from-literal=value=two\nlines"])
        .await?;
    let sink = "  sink:
    url: http://unreachable.invalid/
    headersFrom: [{name: x-key, secretKeyRef: {name: header, key: value}}]
";
    fixture.kubernetes.apply(&fixture.namespace, &subscription("billing", "orders", sink))?;
    wait_until("the subscription reports the error of its sink", READY_LIMIT, || async {
        let shown = fixture.kubernetes.subscription(&fixture.namespace, "billing").await?;
        let conditions = shown["status"]["conditions"].to_string();
        ensure!(
            conditions.contains("The sink exited") && conditions.contains("x-key"),
            "{conditions}"
        );
        Ok(Some(()))
    })
    .await
}

/// A policy that puts an idle container first in each pod of one namespace.
fn policy(namespace: &str, image: &str) -> String {
    format!(
        r#"apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: {namespace}
spec:
  failurePolicy: Fail
  reinvocationPolicy: Never
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {namespace}
    resourceRules:
      - {{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}}
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        # The receiver ignores SIGTERM, so each pod would use its whole grace period.
        expression: >-
          [
            JSONPatch{{op: "add", path: "/spec/terminationGracePeriodSeconds", value: 3}},
            JSONPatch{{op: "add", path: "/spec/containers/0", value: {{
              "name": dyn("{PROXY}"),
              "image": dyn("{image}"),
              "imagePullPolicy": dyn("Never"),
              "args": dyn(["127.0.0.1:8080", "/dev/null"])
            }}}}
          ]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: {namespace}
spec:
  policyName: {namespace}
"#
    )
}
