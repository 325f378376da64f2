//! Asks the leader for the kinds of definitions that the operator manages.

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use reckon_crds::EventStore;
use tonic::Status;

use super::plan::{Observed, Stored, owned_links};
use crate::nodes::{Address, Nodes};
use crate::ownership;
use crate::requests;
use crate::store::context::Context;
use crate::store::observe::{Error, Observation};
use crate::store::plan::FEATURE_LEVEL_OF_DATA;

/// Observes the definitions of a store; `None`, without any request, if the operator manages none.
pub(crate) async fn observe(
    context: &Context,
    seen: &Observation,
    awaited: Option<String>,
) -> Result<Option<Observed>, Error> {
    let store = &seen.store;
    let is_managed =
        store.spec.encryption.is_some() || !store.spec.schemas.is_empty() || manages_links(store);
    if !is_managed || ownership::is_deleted(store) {
        return Ok(None);
    }
    let mut missing_secret = None;
    if let Some(encryption) = &store.spec.encryption {
        let (namespace, name) =
            (store.namespace().unwrap_or_default(), &encryption.master_key_secret);
        let found = requests::metadata::<Secret>(&context.client, &namespace, name).await?;
        missing_secret = found.is_none().then(|| name.clone());
    }
    let feature_level = seen.observed.feature_level();
    let reported = match leader(seen).filter(|_| feature_level >= Some(FEATURE_LEVEL_OF_DATA)) {
        Some(leader) => {
            let answer = read_stored(&context.nodes, leader, store).await;
            answer.map_err(|status| status.message().to_owned())
        }
        None => Err("the store has no leader".to_owned()),
    };
    let attempts = context.attempts.of(store);
    // A running store that has lost its status is not new.
    let mut nodes = seen.observed.pods.iter().filter_map(|pod| pod.node.as_ref());
    let is_new = seen.observed.status.cluster_id.is_none() && !nodes.any(|node| node.activated);
    Ok(Some(Observed {
        is_new,
        now: seen.observed.now,
        feature_level,
        missing_secret,
        stored: reported,
        attempts,
        awaited,
    }))
}

/// The address of the leader, if the planner of members accepts its answers.
pub(super) fn leader(seen: &Observation) -> Option<&Address> {
    let pod = seen.observed.leader().filter(|_| seen.observed.membership.is_some())?;
    seen.address(&pod.name)
}

fn manages_links(store: &EventStore) -> bool {
    !store.spec.links.is_empty() || !owned_links(store).is_empty()
}

async fn read_stored(
    nodes: &Nodes,
    leader: &Address,
    store: &EventStore,
) -> Result<Stored, Status> {
    let mut found = Stored::default();
    if store.spec.encryption.as_ref().is_some_and(|it| !it.streams.is_empty()) {
        found.rules = nodes.encryption_rules(leader).await?;
    }
    if store.spec.encryption.is_some() {
        // The leader asks all members, so this call can fail while the others work.
        found.master_keys = nodes.key_status(leader).await.map_or_default(|it| it.master_keys);
    }
    if !store.spec.schemas.is_empty() {
        found.schemas = nodes.schemas(leader).await?;
    }
    if manages_links(store) {
        found.links = nodes.links(leader).await?;
    }
    Ok(found)
}
