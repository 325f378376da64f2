//! Tests that the API server accepts the manifests of the charts, with their default values and with each value
//! changed.

use std::{collections::BTreeSet, fs, sync::Arc};

use anyhow::{Context, Result, ensure};
use reckon_e2e::{images::workspace, monitoring};
use serde_json::Value;

use crate::suite::Fixture;

/// Each value of the chart `reckon` with another value than its default, in the format of `helm --set-json`.
const VALUES: [(&str, &str); 61] = [
    ("global.imageRegistry", r#""mirror.example:5000/team""#),
    ("fullnameOverride", r#""events""#),
    ("image.digest", DIGEST),
    ("nodeImage.digest", DIGEST),
    ("connectImage.digest", DIGEST),
    ("connectImage.repository", r#""registry.example/sinks""#),
    ("connectImage.tag", r#""1.2.3""#),
    ("extraEnv", r#"[{"name":"EXTRA","value":"1"}]"#),
    (
        "topologySpreadConstraints",
        r#"[{"maxSkew":1,"topologyKey":"rack","whenUnsatisfiable":"DoNotSchedule"}]"#,
    ),
    ("global.imagePullSecrets", r#"["mirror",{"name":"registry"}]"#),
    ("replicas", "3"),
    ("image.repository", r#""registry.example/operator""#),
    ("image.tag", r#""1.2.3""#),
    ("image.pullPolicy", r#""Always""#),
    ("imagePullSecrets", r#"[{"name":"registry"}]"#),
    ("nodeImage.repository", r#""registry.example/node""#),
    ("nodeImage.tag", r#""1.2.3""#),
    ("podUser", r#""none""#),
    ("secureNewStores", "false"),
    ("watchNamespaces", r#"["default","kube-public"]"#),
    ("subscriptions.refreshSeconds", "60"),
    ("sidecar.inject", "false"),
    ("sidecar.resources.requests.cpu", "1"),
    ("sidecar.resources.requests.memory", r#""32Mi""#),
    ("sidecar.resources.limits.memory", "null"),
    ("gateway.enabled", "true"),
    ("gateway.replicas", "3"),
    ("gateway.secretName", r#""events-tls""#),
    ("gateway.domains", r#"["events.example.com"]"#),
    ("gateway.openStores", "true"),
    ("gateway.service.type", r#""LoadBalancer""#),
    ("gateway.service.appProtocol", r#""grpc""#),
    ("gateway.service.port", "443"),
    ("gateway.service.annotations", r#"{"example.com/internal":"yes"}"#),
    ("gateway.resources.requests.cpu", r#""100m""#),
    ("gateway.resources.requests.memory", r#""64Mi""#),
    ("gateway.resources.limits.memory", r#""1Gi""#),
    ("log.format", r#""json""#),
    ("log.filter", r#""debug""#),
    ("serviceAccount.name", r#""another""#),
    ("serviceAccount.annotations", r#"{"example.com/role":"reckon"}"#),
    ("rbac.aggregateToUsers", "false"),
    ("rbac.readClusterObjects", "false"),
    ("metrics.service.annotations", r#"{"example.com/scrape":"yes"}"#),
    ("monitoring.labels", r#"{"release":"prometheus"}"#),
    ("monitoring.monitors.enabled", "false"),
    ("monitoring.monitors.interval", r#""15s""#),
    ("monitoring.alerts.enabled", "false"),
    ("monitoring.dashboard.enabled", "true"),
    ("monitoring.dashboard.labels.grafana_dashboard", r#""2""#),
    ("deletionProtection.enforce", "false"),
    ("deletionProtection.resourceTypes", "true"),
    ("uninstall.removeFinalizers", "false"),
    ("networkPolicy.enabled", "true"),
    ("networkPolicy.metricsFrom", r#"[{"podSelector":{}}]"#),
    ("podDisruptionBudget.enabled", "false"),
    ("resources.requests.cpu", r#""20m""#),
    ("resources.requests.memory", r#""64Mi""#),
    ("resources.limits.memory", r#""256Mi""#),
    ("priorityClassName", r#""system-cluster-critical""#),
    ("tolerations", r#"[{"operator":"Exists"}]"#),
];

/// The same for values that are maps with keys of the user.
const MAPS: [(&str, &str); 5] = [
    ("commonLabels", r#"{"team":"platform","component":"operator"}"#),
    ("podLabels", r#"{"team":"events"}"#),
    ("podAnnotations", r#"{"example.com/note":"it"}"#),
    ("nodeSelector", r#"{"kubernetes.io/os":"linux"}"#),
    ("affinity", r#"{"nodeAffinity":{}}"#),
];

/// The values of a group are set together. Neighbours in the lists, which can hide each other, are in different groups.
const VALUE_GROUPS: usize = 16;

const DIGEST: &str = r#""sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef""#;

const MUTATING_POLICY: &str = "admissionregistration.k8s.io/v1/MutatingAdmissionPolicy";

pub async fn api_server_accepts_charts_with_every_value(fixture: Arc<Fixture>) -> Result<()> {
    let charts = workspace().join("charts");
    let defaults = fs::read_to_string(charts.join("reckon/values.yaml"))?;
    let mut in_chart = BTreeSet::new();
    collect_paths("", &serde_saphyr::from_str(&defaults)?, &mut in_chart);
    let tested: BTreeSet<String> =
        VALUES.iter().chain(&MAPS).map(|(path, _)| (*path).to_owned()).collect();
    ensure!(
        in_chart == tested,
        "these values are only in values.yaml or only in this test: {:?}",
        in_chart.symmetric_difference(&tested)
    );

    // First without the types of the Prometheus operator, like all other tests, then with them.
    let seen = &mut BTreeSet::new();
    check_chart(&fixture, &[], seen).await.context("default values")?;
    let monitoring = Monitoring::install(&fixture).await?;
    check_chart(&fixture, &[&monitoring.flag], seen).await.context("monitors")?;
    for group in 0..VALUE_GROUPS {
        let values = VALUES.iter().chain(&MAPS).skip(group).step_by(VALUE_GROUPS);
        let has_gateway = values.clone().any(|(path, _)| path.starts_with("gateway."));
        let mut flags =
            vec![format!("--set=gateway.enabled={has_gateway}"), monitoring.flag.clone()];
        flags.extend(values.map(|(path, value)| format!("--set-json={path}={value}")));
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        check_chart(&fixture, &flags, seen).await.with_context(|| flags.join(" "))?;
    }
    let production = format!("--values={}", chart("production/values.yaml"));
    check_chart(&fixture, &[&production, &monitoring.flag], seen).await.context("production")?;
    check_common_values(&fixture, &monitoring.flag).await.context("common values")?;
    check_repeated_keys(&fixture, &monitoring.flag).await.context("repeated keys")?;
    monitoring.remove(&fixture).await?;
    check_refused_values(&fixture).await?;
    check_reused_values(&fixture).await?;
    let crds = fixture.kubernetes.helm(&["template", "reckon-crds", &chart("reckon-crds")]).await?;
    dry_run(&fixture, &crds).await.context("custom resource definitions")?;
    // Helm passes this value on if a parent chart names it as the `condition` of the dependency.
    for name in ["reckon", "reckon-crds"] {
        let path = chart(name);
        let manifest =
            fixture.kubernetes.helm(&["template", name, &path, "--set=enabled=true"]).await;
        let manifest = manifest.with_context(|| format!("{name} as a dependency"))?;
        ensure!(manifest.contains("kind:"), "{name} has no objects as a dependency");
    }
    let examples = fs::read_dir(charts.join("reckon/examples"))?;
    for example in examples.chain(fs::read_dir(charts.join("production/store"))?) {
        let path = example?.path();
        // A dry run does not create the namespace.
        let manifest = fs::read_to_string(&path)?.replace("  namespace: shop\n", "");
        dry_run(&fixture, &manifest).await.with_context(|| path.display().to_string())?;
    }
    Ok(())
}

pub async fn chart_sets_no_user_on_openshift(fixture: Arc<Fixture>) -> Result<()> {
    let chart = chart("reckon");
    let openshift = "--api-versions=security.openshift.io/v1";
    let cases: [(&[&str], &str); 3] =
        [(&[], "65532"), (&[openshift], "none"), (&[openshift, "--set=podUser=1234"], "1234")];
    for (flags, user) in cases {
        let template = ["template", "reckon", &chart];
        let manifest = fixture.kubernetes.helm(&[&template[..], flags].concat()).await?;
        let argument = format!("--pod-user={user}");
        ensure!(manifest.contains(&argument), "{flags:?}: the operator lacks {argument}");
        let expected = BTreeSet::from_iter((user != "none").then_some(user));
        for field in ["runAsUser: ", "runAsGroup: ", "fsGroup: "] {
            let found: BTreeSet<&str> =
                manifest.lines().filter_map(|line| line.trim().strip_prefix(field)).collect();
            ensure!(found == expected, "{flags:?}: {field}{found:?}");
        }
    }
    Ok(())
}

/// After `helm upgrade --reuse-values`, values that the earlier release did not have are absent.
async fn check_reused_values(fixture: &Fixture) -> Result<()> {
    let absent = "--set=podUser=null,uninstall=null,gateway=null,global=null,commonLabels=null,\
                  fullnameOverride=null,image.digest=null,nodeImage.digest=null,connectImage=null,extraEnv=null,\
                  topologySpreadConstraints=null,deletionProtection.resourceTypes=null";
    let chart = chart("reckon");
    let defaults = fixture.kubernetes.helm(&["template", "reckon", &chart]).await?;
    let reused = fixture.kubernetes.helm(&["template", "reckon", &chart, absent]).await?;
    ensure!(reused == defaults, "absent values differ from their defaults:\n{reused}");
    Ok(())
}

/// Checks that the values which most charts have reach every object, pod and image, and no selector.
async fn check_common_values(fixture: &Fixture, types: &str) -> Result<()> {
    let paths = [
        "global.imageRegistry",
        "fullnameOverride",
        "image.tag",
        "image.digest",
        "nodeImage.tag",
        "nodeImage.digest",
        "extraEnv",
        "topologySpreadConstraints",
        "commonLabels",
        "podLabels",
        "gateway.enabled",
        "monitoring.dashboard.enabled",
    ];
    let values = VALUES.iter().chain(&MAPS).filter(|(path, _)| paths.contains(path));
    let flags: Vec<_> = values.map(|(path, value)| format!("--set-json={path}={value}")).collect();
    let chart = chart("reckon");
    let mut arguments = vec!["template", "reckon", &chart, "--namespace=reckon-system", types];
    arguments.extend(flags.iter().map(String::as_str));
    let manifest = fixture.kubernetes.helm(&arguments).await?;
    // The operator, the gateway and the uninstall Job; the nodes and the sidecar.
    for (name, count) in [("operator", 3), ("node", 2)] {
        let image = format!("mirror.example:5000/team/{name}:1.2.3@{}", DIGEST.trim_matches('"'));
        ensure!(manifest.matches(&image).count() == count, "{image} is not used {count} times");
    }
    for document in manifest.split("\n---") {
        // The parser refuses duplicate keys.
        let object: Value = serde_saphyr::from_str(document)?;
        let (metadata, pod) = (&object["metadata"], &object["spec"]["template"]);
        ensure!(metadata["name"].to_string().contains("events"), "name: {document}");
        ensure!(metadata["labels"]["component"] == "operator", "labels: {document}");
        let selector = &object["spec"]["selector"];
        ensure!(!selector.to_string().contains("team"), "selector: {document}");
        if !pod.is_null() {
            ensure!(pod["metadata"]["labels"]["component"] == "operator", "pod: {document}");
            let variables = pod["spec"]["containers"][0]["env"].to_string();
            ensure!(variables.contains("EXTRA"), "variables: {document}");
        }
        if object["kind"] == "Deployment" {
            ensure!(pod["metadata"]["labels"]["team"] == "events", "podLabels: {document}");
            let spread = &pod["spec"]["topologySpreadConstraints"][0];
            let is_own = spread["topologyKey"] == "rack" && spread["labelSelector"] == *selector;
            ensure!(is_own, "spread: {document}");
        }
    }
    dry_run(fixture, &manifest).await
}

/// Sets keys that the chart also sets, in a release whose name and namespace look like numbers.
async fn check_repeated_keys(fixture: &Fixture, types: &str) -> Result<()> {
    let values = concat!(
        r"--set=gateway.enabled=true,monitoring.dashboard.enabled=true,",
        r"podLabels.app\.kubernetes\.io/instance=other,",
        r"podAnnotations.kubectl\.kubernetes\.io/default-container=other,",
        r"monitoring.labels.app\.kubernetes\.io/instance=other,",
        r"monitoring.dashboard.labels.app\.kubernetes\.io/instance=other",
    );
    let chart = chart("reckon");
    let arguments = ["template", "1", &chart, "--namespace=2", types, values];
    let manifest = fixture.kubernetes.helm(&arguments).await?;
    for document in manifest.split("\n---") {
        // The parser refuses duplicate keys.
        let object: Value = serde_saphyr::from_str(document)?;
        ensure!(!object["metadata"]["namespace"].is_number(), "namespace: {document}");
        let (metadata, instance) = match object["kind"].as_str() {
            Some("Deployment") => (&object["spec"]["template"]["metadata"], "1"),
            Some("PodMonitor" | "ConfigMap") => (&object["metadata"], "other"),
            _ => continue,
        };
        ensure!(metadata["labels"]["app.kubernetes.io/instance"] == instance, "{document}");
    }
    Ok(())
}

async fn check_refused_values(fixture: &Fixture) -> Result<()> {
    let chart = chart("reckon");
    for (value, reason) in [
        (r"commonLabels.app\.kubernetes\.io/name=a", "sets this label"),
        (r"commonLabels.rbac\.authorization\.k8s\.io/aggregate-to-view=a", "sets this label"),
        ("extraEnv[0].name=RECKON_OPERATOR_IDENTITY", "sets this variable"),
        ("extraEnv[0].name=A,extraEnv[1].name=A", "twice"),
        ("extraEnv[0].name=A,extraEnv[0].value=1", "string"),
        ("podLabels.a=true", "string"),
        ("image.repository=registry.example:5000/operator:1.2.3", "must have no tag"),
        ("image.repository=https://registry.example/operator", "is invalid"),
        ("nodeImage.repository=registry.example/Node", "is invalid"),
        ("image.tag=1.2.3+build", "is invalid"),
    ] {
        let result = fixture.kubernetes.helm(&["template", "reckon", &chart, "--set", value]).await;
        let error = result.err().with_context(|| format!("{value} is accepted"))?;
        ensure!(format!("{error:#}").contains(reason), "{value}: {error:#}");
    }
    Ok(())
}

/// Checks that the API server accepts the objects of the chart `reckon` with these flags of helm. A dry run judges each
/// object on its own, so it omits the objects that an earlier one has `seen`.
async fn check_chart(fixture: &Fixture, flags: &[&str], seen: &mut BTreeSet<String>) -> Result<()> {
    let chart = chart("reckon");
    let template = ["template", "reckon", &chart, "--namespace=reckon-system"];
    let manifest = fixture.kubernetes.helm(&[&template[..], flags].concat()).await?;
    let new: Vec<&str> = manifest.split("\n---").filter(|&it| seen.insert(it.into())).collect();
    if new.is_empty() { Ok(()) } else { dry_run(fixture, &new.join("\n---")).await }
}

/// The custom resource definitions of the Prometheus operator, installed for a part of the test.
struct Monitoring {
    files: Vec<String>,
    /// The flag that declares these types to `helm template`, which does not ask the API server.
    flag: String,
}

impl Monitoring {
    async fn install(fixture: &Fixture) -> Result<Self> {
        let files = monitoring::definitions().await?;
        fixture.kubernetes.install_types(&files).await?;
        let files: Vec<String> =
            files.iter().map(|file| format!("--filename={}", file.display())).collect();
        let flag = format!("--api-versions={},{MUTATING_POLICY}", monitoring::TYPES.join(","));
        Ok(Self { files, flag })
    }

    async fn remove(self, fixture: &Fixture) -> Result<()> {
        let files: Vec<&str> = self.files.iter().map(String::as_str).collect();
        fixture.kubernetes.kubectl(&[&["delete"], &files[..]].concat()).await.map(drop)
    }
}

async fn dry_run(fixture: &Fixture, manifest: &str) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("manifest.yaml");
    fs::write(&file, manifest)?;
    let file = format!("--filename={}", file.display());
    fixture.kubernetes.kubectl(&["apply", "--dry-run=server", &file]).await.map(drop)
}

pub fn chart(name: &str) -> String {
    workspace().join("charts").join(name).display().to_string()
}

/// Collects the paths of all values that do not contain other values.
fn collect_paths(path: &str, value: &Value, found: &mut BTreeSet<String>) {
    match value.as_object().filter(|map| !map.is_empty()) {
        Some(map) => {
            for (name, value) in map {
                let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
                collect_paths(&path, value, found);
            }
        }
        None => {
            found.insert(path.to_owned());
        }
    }
}
