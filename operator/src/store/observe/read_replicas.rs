//! Observes the read replicas of a store. A store without any causes no request.

use std::sync::Arc;

use futures::future::join_all;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use reckon_api::v1;
use reckon_crds::EventStore;
use reckon_crds::pods::{LABEL_COMPONENT, read_replica_labels};

use super::views::{node_view, pod_view, set_view};
use super::{Error, address, bounded, volumes};
use crate::nodes::{Address, Credentials};
use crate::store::context::Context;
use crate::store::plan::ReplicasView;
use crate::store::resources::Names;
use crate::{ownership, requests};

/// The observation of the read replicas.
#[derive(Debug)]
pub(super) struct Seen {
    pub view: ReplicasView,
    pub addresses: Vec<Address>,
    /// The answers of the nodes at `addresses`.
    pub answers: Vec<Option<v1::StatusResponse>>,
    pub set: Option<StatefulSet>,
}

/// Takes the pods of read replicas from those of all members.
pub(super) fn take_pods(store: &str, all: &mut Vec<Pod>) -> Vec<Pod> {
    let own = read_replica_labels(store);
    all.extract_if(.., |pod| pod.labels().get(LABEL_COMPONENT) == own.get(LABEL_COMPONENT))
        .collect()
}

pub(super) async fn observe(
    context: &Context,
    store: &EventStore,
    pods: &[Pod],
    claims: &[PersistentVolumeClaim],
    access: Option<Arc<Credentials>>,
) -> Result<Seen, Error> {
    let (name, namespace) =
        (Names::read_replicas(&store.name_any()), store.namespace().unwrap_or_default());
    let count = store.spec.read_replicas.as_ref().map(|wanted| wanted.count);
    let had_some = store.status.as_ref().is_some_and(|status| status.read_replicas.is_some());
    let mut set = None;
    if count.is_some() || had_some || !pods.is_empty() {
        let sets = requests::api::<StatefulSet>(&context.client, &namespace);
        set =
            bounded(sets.get_opt(&name)).await?.filter(|it| ownership::is_own(&it.metadata, store));
    }
    let addresses: Vec<Address> =
        pods.iter().filter_map(|pod| address(pod, &namespace, access.clone())).collect();
    let answers = join_all(addresses.iter().map(|address| context.nodes.status(address))).await;
    let node = |pod: &Pod| {
        let position = addresses.iter().position(|address| address.pod == pod.name_any())?;
        answers[position].as_ref().map(node_view)
    };
    let view = ReplicasView {
        count,
        set: set.as_ref().map(set_view),
        pods: pods
            .iter()
            .filter_map(|pod| pod_view(store, &name, set.as_ref(), pod, node(pod)))
            .collect(),
        claims: claims.iter().filter_map(|claim| volumes::claim_view(&name, claim)).collect(),
        name,
    };
    Ok(Seen { view, addresses, answers, set })
}
