//! Observes the volume claims of a store. Their storage classes are read only if a claim is pending or volumes may
//! have to grow, and their volumes only if a member is away.
//!
//! Storage classes, volumes and machines are cluster-wide objects that the operator may not be allowed to read. Then
//! they are unknown, and the planner does not act on them.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use k8s_openapi::api::core::v1::{
    Node, NodeSelectorTerm, PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimCondition,
};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};
use reckon_crds::EventStore;

use super::bounded;
use crate::store::plan::{ClaimClass, ClaimView, PendingClaim, PodView, Resize};
use crate::store::resources::{LABEL_STORE_UID, Names, bytes, had_store, wanted_size};

/// The names, without a prefix, of the labels by which drivers pin volumes to single machines, such as
/// `topology.topolvm.io/node`. A zone, in contrast, may get new machines later.
const MACHINE_LABELS: [&str; 4] = ["hostname", "node", "nodeid", "nodename"];
/// The annotation of a claim with the machine for which its volume was created.
const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";
const HOSTNAME: &str = "kubernetes.io/hostname";
const NODE_NAME: &str = "metadata.name";

/// The maximum length of a message from a claim's condition.
const MESSAGE_CHARS_MAX: usize = 160;

/// The storage classes that could be read, by name; `None`: the class does not exist.
type Classes = BTreeMap<String, Option<StorageClass>>;

/// The claims of a store, in the order of their ordinals.
pub(crate) async fn claims(
    client: &Client,
    store: &EventStore,
    pods: &[PodView],
    claims: &[PersistentVolumeClaim],
) -> Vec<ClaimView> {
    let name = store.name_any();
    let mut seen: Vec<(ClaimView, &PersistentVolumeClaim)> =
        claims.iter().filter_map(|claim| Some((claim_view(&name, claim)?, claim))).collect();
    seen.sort_by_key(|(view, _)| view.ordinal);
    let wanted_bytes = bytes(&wanted_size(store)).unwrap_or(0);
    let needs_classes = store.spec.storage.auto_grow.is_some()
        || seen
            .iter()
            .any(|(view, _)| view.requested_bytes < wanted_bytes || view.pending.is_some());
    let classes = if needs_classes { classes(client, claims).await } else { Classes::new() };
    let lost = join_all(seen.iter().map(|(view, claim)| async {
        is_away(store, pods, view.ordinal) && is_lost(client, claim).await
    }));
    let lost = lost.await;
    let views = seen.into_iter().zip(lost).map(|((view, claim), lost)| {
        let class = storage_class(claim).and_then(|class| classes.get(class)?.as_ref());
        let expandable = class.map(|class| class.allow_volume_expansion.unwrap_or(false));
        ClaimView { expandable, pending: pending_state(claim, &classes), lost, ..view }
    });
    views.collect()
}

/// `store` is the name of the `StatefulSet`.
pub(super) fn claim_view(store: &str, claim: &PersistentVolumeClaim) -> Option<ClaimView> {
    let name = claim.name_any();
    let ordinal = name.strip_prefix(&Names::claim_prefix(store))?.parse().ok()?;
    let requested = claim
        .spec
        .as_ref()
        .and_then(|spec| spec.resources.as_ref()?.requests.as_ref()?.get("storage"));
    let capacity =
        claim.status.as_ref().and_then(|status| status.capacity.as_ref()?.get("storage"));
    Some(ClaimView {
        uid: claim.uid()?,
        ordinal,
        deleting: claim.metadata.deletion_timestamp.is_some(),
        made_for: claim.labels().get(LABEL_STORE_UID).cloned(),
        had_store: had_store(&claim.metadata),
        requested_bytes: requested.and_then(bytes).unwrap_or(0),
        capacity_bytes: capacity.and_then(bytes).unwrap_or(0),
        class: claim.spec.as_ref().and_then(|spec| spec.storage_class_name.clone()),
        resize: resize_state(claim),
        expandable: None,
        pending: pending_state(claim, &Classes::new()),
        lost: false,
        name,
    })
}

fn pending_state(claim: &PersistentVolumeClaim, classes: &Classes) -> Option<PendingClaim> {
    if claim.status.as_ref()?.phase.as_deref() != Some("Pending") {
        return None;
    }
    let spec = claim.spec.as_ref()?;
    let class = match spec.storage_class_name.clone() {
        _ if spec.volume_name.is_some() => ClaimClass::Static,
        None => ClaimClass::Unset,
        Some(name) if name.is_empty() => ClaimClass::Static,
        Some(name) => match classes.get(&name) {
            None => ClaimClass::Unread(name),
            Some(None) => ClaimClass::Missing(name),
            Some(Some(class)) => ClaimClass::Found { name, provisioner: class.provisioner.clone() },
        },
    };
    Some(PendingClaim { created_at: claim.creation_timestamp().map(|time| time.0), class })
}

/// The state of a volume resize.
fn resize_state(claim: &PersistentVolumeClaim) -> Resize {
    let Some(status) = &claim.status else { return Resize::None };
    let allocated = status.allocated_resource_statuses.as_ref();
    let allocated = allocated.and_then(|map| map.get("storage")).map_or("", String::as_str);
    let condition = |type_: &str| {
        let mut conditions = status.conditions.iter().flatten();
        conditions.find(|one| one.type_ == type_ && one.status == "True")
    };
    let message = |condition: Option<&PersistentVolumeClaimCondition>| {
        let message = condition.and_then(|one| one.message.clone()).unwrap_or_default();
        let message: String = message.chars().take(MESSAGE_CHARS_MAX).collect();
        if message.is_empty() { allocated.to_owned() } else { message }
    };
    let error = condition("ControllerResizeError").or_else(|| condition("NodeResizeError"));
    // API servers before 1.31 report `…Failed` instead of `…Infeasible`.
    match allocated {
        "ControllerResizeInfeasible"
        | "NodeResizeInfeasible"
        | "ControllerResizeFailed"
        | "NodeResizeFailed" => return Resize::Failed(message(error)),
        _ => {}
    }
    if let Some(pending) = condition("FileSystemResizePending") {
        let since = pending.last_transition_time.as_ref().map(|time| time.0);
        return Resize::WaitingForPod { since };
    }
    let resizing = condition("Resizing").is_some() || !allocated.is_empty();
    if resizing { Resize::UnderWay } else { Resize::None }
}

async fn classes(client: &Client, claims: &[PersistentVolumeClaim]) -> Classes {
    let api: Api<StorageClass> = Api::all(client.clone());
    let names: BTreeSet<&str> = claims.iter().filter_map(storage_class).collect();
    let asked = names.into_iter().map(|name| {
        let api = &api;
        async move {
            let class = ignore_read_error("class", bounded(api.get_opt(name)).await.map(Some))?;
            Some((name.to_owned(), class))
        }
    });
    join_all(asked).await.into_iter().flatten().collect()
}

fn storage_class(claim: &PersistentVolumeClaim) -> Option<&str> {
    let class = claim.spec.as_ref()?.storage_class_name.as_deref()?;
    Some(class).filter(|class| !class.is_empty())
}

/// Whether no node answers for this ordinal, and the status already shows that. So pods that are just starting do not
/// count.
fn is_away(store: &EventStore, pods: &[PodView], ordinal: i32) -> bool {
    let Some(status) = store.status.as_ref().filter(|status| status.cluster_id.is_some()) else {
        return false;
    };
    let name = format!("{}-{ordinal}", store.name_any());
    let answers = pods.iter().any(|pod| pod.ordinal == ordinal && pod.node.is_some());
    let mut members = status.members.iter().filter(|member| member.name == name).peekable();
    let is_recorded = match members.peek() {
        None => ordinal < store.spec.replicas,
        Some(_) => members.any(|member| member.away_since.is_some()),
    };
    !answers && is_recorded
}

/// Whether the volume of a claim is lost: it was deleted, or no machine can mount it.
async fn is_lost(client: &Client, claim: &PersistentVolumeClaim) -> bool {
    let phase = claim.status.as_ref().and_then(|status| status.phase.as_deref());
    if phase == Some("Lost") {
        return true;
    }
    let Some(volume) = claim.spec.as_ref().and_then(|spec| spec.volume_name.as_deref()) else {
        return false;
    };
    let volumes: Api<PersistentVolume> = Api::all(client.clone());
    let Some(volume) = ignore_read_error("volume", bounded(volumes.get_opt(volume)).await) else {
        return false;
    };
    let required = volume.spec.and_then(|spec| spec.node_affinity?.required);
    let terms = required.map_or_default(|required| required.node_selector_terms);
    let selected = claim.annotations().get(SELECTED_NODE).map(String::as_str);
    let selectors: Option<Vec<_>> =
        terms.iter().map(|term| machine_selectors(term, selected)).collect();
    let Some(selectors) = selectors.filter(|selectors| !selectors.is_empty()) else { return false };
    let machines: Api<Node> = Api::all(client.clone());
    for selector in selectors.concat() {
        match bounded(machines.list_metadata(&selector)).await {
            Ok(found) if found.items.is_empty() => {}
            Ok(_) => return false,
            Err(error) => {
                tracing::debug!(%error, "machines cannot be listed");
                return false;
            }
        }
    }
    true
}

/// The selectors of the machines that a term pins a volume to; `None` if the term does not pin it to single machines. Any
/// label pins it whose value is the name of the `selected` machine.
fn machine_selectors(term: &NodeSelectorTerm, selected: Option<&str>) -> Option<Vec<ListParams>> {
    let named = |name: &str| ListParams::default().fields(&format!("{NODE_NAME}={name}"));
    let fields = term.match_fields.iter().flatten();
    let mut by_name = fields.filter(|one| one.key == NODE_NAME && one.operator == "In");
    if let Some([name]) = by_name.next().and_then(|one| one.values.as_deref()) {
        return Some(vec![named(name)]);
    }
    let labels = term.match_expressions.iter().flatten().filter(|one| one.operator == "In");
    let (key, values) = labels.filter_map(|one| Some((&one.key, one.values.as_deref()?))).find(
        |(key, values)| match values {
            [] => false,
            [value] if value == "true" => false,
            [value] if Some(value.as_str()) == selected => true,
            _ => key.rsplit('/').next().is_some_and(|name| MACHINE_LABELS.contains(&name)),
        },
    )?;
    let mut selectors =
        vec![ListParams::default().labels(&format!("{key} in ({})", values.join(",")))];
    if key != HOSTNAME {
        // A machine lacks the label of a driver until the driver has registered there.
        let machines: BTreeSet<_> = values.iter().map(String::as_str).chain(selected).collect();
        selectors.extend(machines.into_iter().map(named));
    }
    Some(selectors)
}

/// The object that was read; `None` if it does not exist or may not be read.
fn ignore_read_error<T>(what: &str, read: Result<Option<T>, super::Error>) -> Option<T> {
    read.unwrap_or_else(|error| {
        tracing::debug!(%error, what, "an object cannot be read");
        None
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Checks the resize state that a claim's status gives.
    #[track_caller]
    fn check(status: &Value, expect: &Resize) {
        let claim =
            json!({ "metadata": { "name": "data-orders-0", "uid": "1" }, "status": status });
        let claim = serde_json::from_value(claim).expect("a claim");
        assert_eq!(resize_state(&claim), *expect, "{status}");
    }

    #[test]
    fn claim_status_gives_the_resize_state() {
        let condition = |type_: &str| {
            json!({ "type": type_, "status": "True", "message": "message",
                    "lastTransitionTime": "2026-11-28T10:00:00Z" })
        };
        let since = Some("2026-11-28T10:00:00Z".parse().unwrap());
        check(&json!({}), &Resize::None);
        check(&json!({ "conditions": [condition("Resizing")] }), &Resize::UnderWay);
        let allocated = |status: &str| json!({ "storage": status });
        for under_way in ["ControllerResizeInProgress", "NodeResizePending", "NodeResizeInProgress"]
        {
            check(&json!({ "allocatedResourceStatuses": allocated(under_way) }), &Resize::UnderWay);
        }
        check(
            &json!({
                "allocatedResourceStatuses": allocated("NodeResizePending"),
                "conditions": [condition("FileSystemResizePending")],
            }),
            &Resize::WaitingForPod { since },
        );
        for failed in ["ControllerResizeInfeasible", "NodeResizeInfeasible"] {
            check(
                &json!({ "allocatedResourceStatuses": allocated(failed) }),
                &Resize::Failed(failed.to_owned()),
            );
        }
        check(
            &json!({
                "allocatedResourceStatuses": allocated("ControllerResizeInfeasible"),
                "conditions": [condition("ControllerResizeError"), condition("Resizing")],
            }),
            &Resize::Failed("message".to_owned()),
        );
    }

    /// Checks the selectors for the machines of a term, of a volume that was created for `m1`.
    #[track_caller]
    fn check_pin(term: Value, expect: &[&str]) {
        let found = machine_selectors(&serde_json::from_value(term).expect("a term"), Some("m1"));
        let found =
            found.into_iter().flatten().filter_map(|it| it.label_selector.or(it.field_selector));
        assert_eq!(found.collect::<Vec<_>>(), expect);
    }

    #[test]
    fn only_volumes_on_single_machines_can_be_lost() {
        let label = |key: &str, values: Value| json!({ "matchExpressions": [{ "key": key, "operator": "In", "values": values }] });
        let m1 = "metadata.name=m1";
        check_pin(label(HOSTNAME, json!(["m1", "m2"])), &["kubernetes.io/hostname in (m1,m2)"]);
        check_pin(
            label("openebs.io/nodeid", json!(["7"])),
            &["openebs.io/nodeid in (7)", "metadata.name=7", m1],
        );
        check_pin(label("example.com/server", json!(["m1"])), &["example.com/server in (m1)", m1]);
        check_pin(label("topology.kubernetes.io/zone", json!(["z1"])), &[]);
        check_pin(label("openebs.io/csi-node", json!(["mayastor"])), &[]);
        check_pin(label("example.com/node", json!(["true"])), &[]);
        let field = json!({ "key": NODE_NAME, "operator": "In", "values": ["m1"] });
        check_pin(json!({ "matchFields": [field] }), &[m1]);
        let not = json!({ "key": HOSTNAME, "operator": "NotIn", "values": ["m1"] });
        check_pin(json!({ "matchExpressions": [not] }), &[]);
    }
}
