//! Limits a wrong `spec.config` to one voter. Only a node of the store's version can check the settings.
//!
//! Each node reads them from an annotation of its own pod, so a container restarts with those that it had. While a voter
//! fails with new settings, new pods get the previous ones.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{
    DownwardAPIVolumeFile, DownwardAPIVolumeSource, ObjectFieldSelector, Pod, PodTemplateSpec,
    Volume,
};
use kube::ResourceExt;
use reckon_crds::EventStore;
use reckon_crds::pods::NODE_CONTAINER;

use super::configuration::NODE_YAML;
use super::{ANNOTATION_CONFIGURATION, data, digest, node_yaml, pod, revision, stateful_set};

/// The annotation of a pod that has the previous settings instead of the specified ones.
pub(super) const ANNOTATION_LACKS_SETTINGS: &str = "reckon.dev/lacks-settings";

/// The annotation of a pod with its configuration file.
const ANNOTATION_SETTINGS: &str = "reckon.dev/settings";

const FOLDER: &str = "/var/run/reckon/settings";

/// The exit code of a node that reports an error. A node that is killed has another one.
const EXIT_ERROR: i32 = 1;

/// The state of a node's container, from worst to best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum NodeState {
    Failed,
    Unready,
    Ready,
}

/// The previous settings, if a node has failed with the specified ones and no node is ready with them. The rollout
/// tries them again when all voters are ready.
pub fn fallback(store: &EventStore, set: Option<&StatefulSet>, pods: &[Pod]) -> Option<String> {
    let specified = node_yaml(store).ok()?;
    let all = pods
        .iter()
        .filter_map(|pod| Some((node_state(pod), pod.annotations().get(ANNOTATION_SETTINGS)?)));
    let (new, old): (Vec<_>, Vec<_>) = all.partition(|(_, settings)| **settings == specified);
    let has_new = |wanted| new.iter().any(|(state, _)| *state == wanted);
    // The template remembers the failure, because any of the pods can be deleted.
    let template = set
        .and_then(revision::template_annotations)
        .filter(|it| it.contains_key(ANNOTATION_LACKS_SETTINGS));
    let failed_before = template.and_then(|it| it.get(ANNOTATION_CONFIGURATION))
        == Some(&digest(specified.as_bytes()));
    let has_failed = has_new(NodeState::Failed) || (failed_before && !are_all_ready(set, pods));
    if !has_failed || has_new(NodeState::Ready) {
        return None;
    }
    let of_pods = old.into_iter().max().filter(|(state, _)| *state != NodeState::Failed);
    of_pods.map(|(_, settings)| settings).or_else(|| template?.get(ANNOTATION_SETTINGS)).cloned()
}

fn are_all_ready(set: Option<&StatefulSet>, pods: &[Pod]) -> bool {
    let wanted = set.and_then(|set| usize::try_from(set.spec.as_ref()?.replicas?).ok());
    let live = pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    Some(live.filter(|pod| node_state(pod) == NodeState::Ready).count()) >= wanted
}

/// Gives each pod of a template its own copy of the settings.
pub(super) fn embed(template: &mut PodTemplateSpec, specified: &str, fallback: Option<&str>) {
    let annotations = template.metadata.get_or_insert_default().annotations.get_or_insert_default();
    annotations.insert(ANNOTATION_SETTINGS.to_owned(), fallback.unwrap_or(specified).to_owned());
    if fallback.is_some() {
        annotations.insert(ANNOTATION_LACKS_SETTINGS.to_owned(), "true".to_owned());
    }
    let file = DownwardAPIVolumeFile {
        path: NODE_YAML.to_owned(),
        field_ref: Some(ObjectFieldSelector {
            api_version: Some("v1".to_owned()),
            field_path: format!("metadata.annotations['{ANNOTATION_SETTINGS}']"),
        }),
        ..DownwardAPIVolumeFile::default()
    };
    let downward_api =
        Some(DownwardAPIVolumeSource { items: Some(vec![file]), default_mode: None });
    let spec = template.spec.get_or_insert_default();
    data::mount(
        spec,
        Volume { name: "settings".to_owned(), downward_api, ..Volume::default() },
        FOLDER,
    );
    pod::node_mut(spec).args = Some(stateful_set::arguments(FOLDER));
}

fn node_state(pod: &Pod) -> NodeState {
    let mut containers = pod.status.iter().flat_map(|it| it.container_statuses.iter().flatten());
    let Some(node) = containers.find(|it| it.name == NODE_CONTAINER) else {
        return NodeState::Unready;
    };
    let exit = node.state.iter().chain(&node.last_state).find_map(|it| it.terminated.as_ref());
    match exit {
        _ if node.ready => NodeState::Ready,
        Some(exit) if exit.exit_code == EXIT_ERROR => NodeState::Failed,
        _ => NodeState::Unready,
    }
}
