//! Walks the fields of a resource: sets each and waits for its effect, sets wrong values, reverts them, and removes the
//! field. The objects must then equal those of the new resource. The tests of `e2e` run this on a real cluster too.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail, ensure};
use k8s_openapi::ByteString;
use reckon_security::certificate;
use serde_json::{Value, json};

use super::table::{Change, Entry, Group, Revert, merge};

/// The types of the objects that the operator writes, as in the paths of the API server.
pub const COLLECTIONS: [(&str, &str, &str); 9] = [
    ("StatefulSet", "apis/apps/v1", "statefulsets"),
    ("Deployment", "apis/apps/v1", "deployments"),
    ("Service", "api/v1", "services"),
    ("ConfigMap", "api/v1", "configmaps"),
    ("Secret", "api/v1", "secrets"),
    ("ServiceAccount", "api/v1", "serviceaccounts"),
    ("PersistentVolumeClaim", "api/v1", "persistentvolumeclaims"),
    ("PodDisruptionBudget", "apis/policy/v1", "poddisruptionbudgets"),
    ("NetworkPolicy", "apis/networking.k8s.io/v1", "networkpolicies"),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource {
    Store,
    Subscription,
}

/// A namespace with an operator.
pub trait Cluster {
    /// Whether [`Snapshot::stored`] has the planner's input.
    const SHOWS_INPUT: bool;

    /// Applies a specification. Fails if the API server refuses it.
    async fn apply(&self, resource: Resource, spec: &Value) -> Result<()>;

    /// Deletes the resource if it exists, and waits until it is gone.
    async fn delete(&self, resource: Resource) -> Result<()>;

    /// Lets the operator work until a snapshot passes the check. Fails with the last error of the check.
    async fn wait(
        &self,
        resource: Resource,
        check: impl Fn(&Snapshot) -> Result<()>,
    ) -> Result<Snapshot>;
}

/// What a resource has caused.
#[derive(Default)]
pub struct Snapshot {
    pub resource: Value,
    /// By `Kind/name`.
    objects: BTreeMap<String, Value>,
    /// The debug output of what the nodes have for the resource.
    pub stored: String,
}

impl Resource {
    pub const fn kind(self) -> &'static str {
        match self {
            Self::Store => "EventStore",
            Self::Subscription => "Subscription",
        }
    }

    pub const fn name(self) -> &'static str {
        match self {
            Self::Store => "orders",
            Self::Subscription => "billing",
        }
    }

    pub fn path(self, namespace: &str) -> String {
        let plural = self.kind().to_lowercase() + "s";
        format!("/apis/reckon.dev/v1alpha1/namespaces/{namespace}/{plural}/{}", self.name())
    }

    pub fn manifest(self, spec: &Value) -> Value {
        let metadata = json!({ "name": self.name() });
        json!({ "apiVersion": "reckon.dev/v1alpha1", "kind": self.kind(), "metadata": metadata, "spec": spec })
    }

    pub fn smallest_spec(self) -> Value {
        match self {
            Self::Store => {
                json!({ "replicas": 1, "storage": { "size": "1Gi", "reclaimPolicy": "Delete" } })
            }
            Self::Subscription => {
                json!({ "storeRef": { "name": "orders" }, "selector": { "all": true } })
            }
        }
    }
}

impl Snapshot {
    /// Adds an object if it belongs to the resource, without the fields that differ between two equal objects.
    pub fn add(&mut self, resource: Resource, kind: &str, object: &Value) {
        let metadata = &object["metadata"];
        let label = if resource == Resource::Store {
            "reckon.dev/store"
        } else {
            "reckon.dev/subscription"
        };
        if metadata["labels"][label].is_null() {
            return;
        }
        let mut annotations = metadata["annotations"].as_object().cloned().unwrap_or_default();
        annotations.retain(|key, _| !key.contains("kubernetes.io/"));
        let mut spec = object["spec"].clone();
        spec.as_object_mut().map(|spec| spec.remove("volumeName"));
        let files = object["data"].as_object().into_iter().flatten();
        let files: BTreeMap<_, _> =
            files.map(|(name, file)| (name, describe_file(kind, file))).collect();
        let kept = json!({ "labels": metadata["labels"], "annotations": annotations, "spec": spec, "files": files });
        self.objects
            .insert(format!("{kind}/{}", metadata["name"].as_str().unwrap_or_default()), kept);
    }

    fn has(&self, text: &str) -> bool {
        // A refusal can quote the value.
        let mut status = self.resource["status"].clone();
        let conditions =
            status.get_mut("conditions").and_then(Value::as_array_mut).into_iter().flatten();
        conditions.filter(|it| it["status"] == "False").for_each(|it| it["message"] = Value::Null);
        let all = format!("{} {status} {}", json!(self.objects), self.stored);
        all.contains(text) || all.replace("\\\"", "\"").contains(text)
    }

    fn conditions(&self) -> String {
        self.resource["status"]["conditions"].to_string()
    }

    fn check_current(&self) -> Result<()> {
        let generation = &self.resource["metadata"]["generation"];
        ensure!(
            self.resource["status"]["observedGeneration"] == *generation,
            "the status is outdated"
        );
        Ok(())
    }

    fn check_settled(&self) -> Result<()> {
        self.check_current()?;
        let status = &self.resource["status"];
        let mut conditions = status["conditions"].as_array().into_iter().flatten();
        let is_ready = conditions.any(|it| it["type"] == "Ready" && it["status"] == "True");
        let awaits_level = self.conditions().contains("FeatureLevelDelayed")
            || self.conditions().contains("Raising");
        ensure!(is_ready && !awaits_level, "the resource is not ready: {status}");
        Ok(())
    }
}

/// Tries the fields of a group. Returns a line for each field that fails.
pub async fn walk(
    cluster: &impl Cluster,
    resource: Resource,
    group: &Group,
) -> Result<Vec<String>> {
    let mut base = resource.smallest_spec();
    merge(&mut base, group.base.clone());
    let (mut new, mut failures) = (None, Vec::new());
    for (path, entry) in &group.fields {
        let before = if let Some(before) = new.take() {
            before
        } else {
            create(cluster, resource, &base).await?
        };
        let trial = Trial { cluster, resource, base: &base, before: &before, path, entry };
        match trial.run().await {
            Ok(Leaves::Base) => new = Some(before),
            Ok(Leaves::Other) => {}
            Err(error) => failures.push(format!("{path}: {error:#}")),
        }
    }
    cluster.delete(resource).await?;
    Ok(failures)
}

async fn create(cluster: &impl Cluster, resource: Resource, spec: &Value) -> Result<Snapshot> {
    cluster.delete(resource).await?;
    cluster.apply(resource, spec).await?;
    cluster
        .wait(resource, Snapshot::check_settled)
        .await
        .with_context(|| format!("the new resource {spec}"))
}

/// The resource after a trial.
enum Leaves {
    Base,
    Other,
}

struct Trial<'a, C> {
    cluster: &'a C,
    resource: Resource,
    base: &'a Value,
    /// The snapshot of the new resource.
    before: &'a Snapshot,
    path: &'a str,
    entry: &'a Entry,
}

impl<C: Cluster> Trial<'_, C> {
    async fn run(&self) -> Result<Leaves> {
        let Entry { set, change, revert, .. } = self.entry;
        ensure!(
            !self.texts().any(|text| self.before.has(text)),
            "the effect is there without the field"
        );
        let spec = self.entry.specify(self.base, self.path, set);
        if *change == Change::Refused {
            ensure!(self.apply(&spec).await.is_err(), "the change is accepted");
            self.cluster.delete(self.resource).await?;
            self.try_wrong_values(None).await?;
        }
        self.apply(&spec).await.context("the value is refused")?;
        let after = self.wait(|now| self.check_effect(now)).await?;
        if *change == Change::Refused {
            return Ok(Leaves::Other);
        }
        self.check_revisions(&after)?;
        self.try_wrong_values(Some(&spec)).await?;
        let removed = self.apply(self.base).await;
        if *revert == Revert::Refused {
            ensure!(removed.is_err(), "the removal is accepted");
            return Ok(Leaves::Other);
        }
        removed.context("the removal is refused")?;
        self.wait(|now| self.check_removal(now)).await?;
        Ok(if *revert == Revert::KeepsObjects { Leaves::Other } else { Leaves::Base })
    }

    /// `right`: the specification to revert to.
    async fn try_wrong_values(&self, right: Option<&Value>) -> Result<()> {
        let specify = |value| self.entry.specify(self.base, self.path, value);
        let of_wrong_type = json!([[true]]);
        ensure!(
            self.entry.any_type || self.apply(&specify(&of_wrong_type)).await.is_err(),
            "any type is accepted"
        );
        let Some(wrong) = &self.entry.wrong else { return Ok(()) };
        let (says, right) =
            match (self.apply(&specify(wrong)).await, self.entry.says.as_ref().zip(right)) {
                (Err(_), None) => return Ok(()),
                (Ok(()), Some(expected)) => expected,
                (Ok(()), None) => bail!("{wrong} is accepted"),
                (Err(error), Some(_)) => return Err(error.context(format!("{wrong} is refused"))),
            };
        let check_conditions = |now: &Snapshot, is_expected: bool| {
            now.check_current()?;
            ensure!(
                now.conditions().contains(says) == is_expected,
                "`{says}` in {}",
                now.conditions()
            );
            Ok(())
        };
        self.wait(|now| check_conditions(now, true))
            .await
            .context("no condition explains the wrong value")?;
        self.apply(right).await.context("the revert is refused")?;
        self.wait(|now| check_conditions(now, false).and_then(|()| self.check_effect(now))).await?;
        Ok(())
    }

    fn check_effect(&self, now: &Snapshot) -> Result<()> {
        now.check_current()?;
        if let Some(name) = &self.entry.changes {
            ensure!(
                now.objects.get(name) != self.before.objects.get(name),
                "{name} has not changed"
            );
        }
        let has_effect = self.texts().next().is_none() || self.texts().any(|text| now.has(text));
        ensure!(
            has_effect,
            "no effect; the store has {}, and the conditions are {}",
            now.stored,
            now.conditions()
        );
        Ok(())
    }

    /// Pods are replaced only for another revision.
    fn check_revisions(&self, now: &Snapshot) -> Result<()> {
        for (name, set) in now.objects.iter().filter(|(name, _)| name.starts_with("StatefulSet/")) {
            let Some(before) = self.before.objects.get(name) else { continue };
            let (old, new) = (&before["spec"]["template"], &set["spec"]["template"]);
            let revision =
                |template: &Value| template["metadata"]["annotations"]["reckon.dev/pod"].clone();
            ensure!(
                old["spec"] == new["spec"] || revision(old) != revision(new),
                "the pods of {name} are not replaced"
            );
        }
        Ok(())
    }

    fn check_removal(&self, now: &Snapshot) -> Result<()> {
        now.check_settled()?;
        let revert = self.entry.revert;
        ensure!(
            revert != Revert::Complete || !self.texts().any(|text| now.has(text)),
            "the effect stays"
        );
        let names = now.objects.keys().chain(self.before.objects.keys());
        for name in names.filter(|_| revert != Revert::KeepsObjects) {
            let (old, new) = (json!(self.before.objects.get(name)), json!(now.objects.get(name)));
            ensure!(
                old == new,
                "{name} differs from that of the new resource: {}",
                describe_difference(&old, &new)
            );
        }
        Ok(())
    }

    /// The texts of which one shows the effect.
    fn texts(&self) -> impl Iterator<Item = &String> {
        self.entry.effect.iter().chain(self.entry.input.iter().filter(|_| C::SHOWS_INPUT))
    }

    async fn apply(&self, spec: &Value) -> Result<()> {
        self.cluster.apply(self.resource, spec).await
    }

    async fn wait(&self, check: impl Fn(&Snapshot) -> Result<()>) -> Result<Snapshot> {
        self.cluster.wait(self.resource, check).await
    }
}

/// The text of a file. Certificates are issued again with other keys, so only their names count.
fn describe_file(kind: &str, file: &Value) -> String {
    let mut text = file.as_str().unwrap_or_default().to_owned();
    if kind == "Secret" {
        let bytes: ByteString = serde_json::from_value(file.clone()).expect("base64");
        text = String::from_utf8_lossy(&bytes.0).into_owned();
    }
    if !text.starts_with("-----BEGIN") {
        return text;
    }
    let blocks = text.split_inclusive("-----END CERTIFICATE-----");
    let describe = |pem: &str| {
        let found = certificate::describe(pem.as_bytes()).ok()?;
        // The certificates of the table begin at 0, and differ by their ends.
        let end = (found.validity.not_before == 0).then_some(found.validity.not_after);
        Some(format!("{:?} until {}", found.names, end.unwrap_or_default()))
    };
    blocks.filter_map(describe).collect::<Vec<_>>().join(", ")
}

fn describe_difference(old: &Value, new: &Value) -> String {
    let keys = [old, new].into_iter().filter_map(Value::as_object).flat_map(|fields| fields.keys());
    match keys
        .into_iter()
        .find(|key| old[key] != new[key])
        .filter(|_| old.is_object() && new.is_object())
    {
        Some(key) => format!("{key}/{}", describe_difference(&old[key], &new[key])),
        None => format!(" was {old}, is {new}"),
    }
}
