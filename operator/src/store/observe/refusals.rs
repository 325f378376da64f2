//! Finds out why a `StatefulSet` lacks pods. Its controller reports a refused pod only in an event.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::events::v1::Event;
use kube::api::ListParams;
use kube::{Client, ResourceExt as _};
use tracing::debug;

use super::views::set_view;
use crate::requests::{api, bounded};
use crate::store::plan::{PodView, SetView};

/// The view of a set, with its last refusal if it lacks pods.
pub(super) async fn view_with_refusal(
    client: &Client,
    set: Option<&StatefulSet>,
    pods: &[PodView],
) -> Option<SetView> {
    let set = set?;
    let mut view = set_view(set);
    let missing =
        (0..view.replicas).filter(|ordinal| pods.iter().all(|pod| pod.ordinal != *ordinal));
    let missing: Vec<_> =
        missing.map(|ordinal| format!("Pod {}-{ordinal} ", set.name_any())).collect();
    if !missing.is_empty() {
        let namespace = set.namespace().unwrap_or_default();
        let last = find_last_refusal(client, &namespace, &view.uid).await;
        // An event outlasts its cause. The deletion of a claim ends by itself.
        view.pod_refusal = last.filter(|note| {
            missing.iter().any(|pod| note.contains(pod)) && !note.ends_with("is being deleted")
        });
    }
    Some(view)
}

/// A failed request only leaves the explanation out.
async fn find_last_refusal(client: &Client, namespace: &str, set_uid: &str) -> Option<String> {
    let refusals =
        ListParams::default().fields(&format!("regarding.uid={set_uid},reason=FailedCreate"));
    let events = bounded(api::<Event>(client, namespace).list(&refusals)).await;
    let events = events.inspect_err(|error| debug!(%error, namespace, "events cannot be listed"));
    let is_of_set =
        |it: &Event| it.regarding.as_ref().is_some_and(|set| set.uid.as_deref() == Some(set_uid));
    let own = events.ok()?.into_iter().filter(is_of_set);
    own.max_by_key(|it| it.deprecated_last_timestamp.clone())?.note
}
