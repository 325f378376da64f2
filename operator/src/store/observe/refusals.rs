//! Finds out why a `StatefulSet` lacks pods. Its controller reports a refused pod only in an event.

use k8s_openapi::api::events::v1::Event;
use kube::Client;
use kube::api::ListParams;
use tracing::debug;

use crate::requests::{api, bounded};
use crate::store::plan::{PodView, SetView};

/// Adds the last refusal to a set that lacks pods. A failed request only leaves it out.
pub(super) async fn add_pod_refusal(
    client: &Client,
    namespace: &str,
    set: &mut SetView,
    pods: &[PodView],
) {
    if (0..set.replicas).all(|ordinal| pods.iter().any(|pod| pod.ordinal == ordinal)) {
        return;
    }
    let refusals =
        ListParams::default().fields(&format!("regarding.uid={},reason=FailedCreate", set.uid));
    match bounded(api::<Event>(client, namespace).list(&refusals)).await {
        Ok(events) => {
            let is_of_set = |it: &Event| {
                it.regarding.as_ref().is_some_and(|object| object.uid.as_ref() == Some(&set.uid))
            };
            let own = events.items.into_iter().filter(is_of_set);
            let last = own.max_by_key(|it| it.deprecated_last_timestamp.clone());
            set.pod_refusal = last.and_then(|it| it.note);
        }
        Err(error) => debug!(%error, namespace, "the events of a StatefulSet cannot be listed"),
    }
}
